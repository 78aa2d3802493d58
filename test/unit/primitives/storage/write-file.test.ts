import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, readlinkSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { ClearKey } from '../../../../src/primitives/keys/clear-key.ts';
import { type NewFile, writeWholeFile, writeWholeFolder } from '../../../../src/primitives/storage/write-file.ts';
import { REPOSITORY } from '../../../support/cli/built-cli.ts';
import { act } from '../../../support/files/file-actions.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const { link } = fs;

/** The next file that is linked in this process is linked by `replacement`. */
function replaceNextLink(replacement: typeof link): void {
  const setLink = (to: typeof link): void => {
    fs.link = to;
    syncBuiltinESMExports();
  };
  onTestFinished(() => setLink(link));
  setLink((from, to) => {
    setLink(link);
    return replacement(from, to);
  });
}

let folder: string;
let path: string;

beforeEach(async () => {
  folder = folderOfTest();
  path = join(folder, 'a.key');
});

/** What link(2) returns on exFAT and other file systems without hard links. */
const noLinks = () => Promise.reject(Object.assign(new Error('no links'), { code: 'EPERM' }));

describe('writeWholeFile', () => {
  test('replaces a file in one step, with its mode whatever the umask', async () => {
    writeFileSync(path, 'old');
    const umask = process.umask(0o077);
    try {
      await writeWholeFile(path, 'new', { mode: 0o644 });
    } finally {
      process.umask(umask);
    }
    expect(readFileSync(path, 'utf8')).toBe('new');
    expect(statSync(path).mode & 0o777).toBe(0o644);
    expect(readdirSync(folder)).toEqual(['a.key']);
  });

  test('never replaces a device or a link, such as /dev/null', async () => {
    writeFileSync(path, 'old');
    const link = join(folder, 'link');
    symlinkSync(path, link);
    await expect(writeWholeFile(link, 'new')).rejects.toThrow('not a regular file');
    expect(readlinkSync(link)).toBe(path);
    expect(readdirSync(folder)).toEqual(['a.key', 'link']);
  });

  test('leaves nothing behind when it fails', async () => {
    await expect(writeWholeFile(folder, 'text')).rejects.toMatchObject({ code: 'EISDIR' });
    expect(readdirSync(join(folder, '..')).filter((name) => name.endsWith('.tmp'))).toEqual([]);
  });

  test('deletes what a process has left that was killed while it wrote the same file', async () => {
    const script = `
      import { writeWholeFile } from ${JSON.stringify(join(REPOSITORY, 'dist/primitives/storage/write-file.js'))};
      function* text() { yield 'half'; process.kill(process.pid, 'SIGKILL'); yield 'whole'; }
      await writeWholeFile(process.argv[1], text());`;
    const killed = spawnSync(process.execPath, ['--input-type=module', '-e', script, path]);
    expect([killed.signal, String(killed.stderr)]).toEqual(['SIGKILL', '']);
    expect(readdirSync(folder)).toEqual([expect.stringMatching(/^\.a\.key\..*\.tmp$/)]);
    await writeWholeFile(join(folder, 'other'), 'other');
    expect(readdirSync(folder)).toHaveLength(2);
    // Two processes may write the same file at the same time. Here, both are this process.
    const texts = ['one', 'two'];
    await Promise.all(texts.map((text) => writeWholeFile(path, text)));
    expect(texts).toContain(readFileSync(path, 'utf8'));
    expect(readdirSync(folder)).toEqual(['a.key', 'other']);
  });

  test.each([
    ['with hard links', link],
    ['without hard links', noLinks],
  ])('does not replace a file that appears at the last moment, %s', async (_, answer) => {
    replaceNextLink((from, to) => {
      writeFileSync(path, 'of somebody else');
      return answer(from, to);
    });
    await expect(writeWholeFile(path, 'mine', { replace: false })).rejects.toMatchObject({ code: 'EEXIST' });
    expect(readFileSync(path, 'utf8')).toBe('of somebody else');
    expect(readdirSync(folder)).toEqual(['a.key']);
  });

  test('writes a new file without hard links', async () => {
    replaceNextLink(noLinks);
    await writeWholeFile(path, 'mine', { replace: false });
    expect(readFileSync(path, 'utf8')).toBe('mine');
    expect(readdirSync(folder)).toEqual(['a.key']);
  });
});

test('a key file is written again if a crash left only its reserved name', async () => {
  writeFileSync(path, '');
  writeFileSync(`${path}.keyferry-part`, 'whole or not');
  const data = new ClearKey('aes', new Uint8Array(32).fill(7));
  await act('write-plaintext', { path, data });
  expect(readFileSync(path)).toEqual(Buffer.alloc(32, 7));
  expect(readdirSync(folder)).toEqual(['a.key']);
});

describe('on a file system whose mount sets all permissions', () => {
  /** Every new file gets the mode 0755, and chmod fails with `code`. */
  async function mountWithoutChmod(code: string): Promise<void> {
    const file = await fs.open(folder);
    const handles = Object.getPrototypeOf(file) as typeof file;
    await file.close();
    const { chmod } = handles;
    onTestFinished(() => {
      handles.chmod = chmod;
    });
    handles.chmod = async function (this: typeof file) {
      await chmod.call(this, 0o755);
      throw Object.assign(new Error('no chmod'), { code, syscall: 'fchmod' });
    };
  }

  test.each(['EPERM', 'ENOTSUP', 'ENOSYS'])('a file is written although chmod fails with %s', async (code) => {
    await mountWithoutChmod(code);
    await writeWholeFile(path, 'wrapped');
    expect(readFileSync(path, 'utf8')).toBe('wrapped');
  });

  test('another error of chmod fails the write', async () => {
    await mountWithoutChmod('EIO');
    await expect(writeWholeFile(path, 'wrapped')).rejects.toMatchObject({ code: 'EIO' });
    expect(readdirSync(folder)).toEqual([]);
  });

  test('a key in plaintext is not written', async () => {
    await mountWithoutChmod('EPERM');
    const data = new ClearKey('aes', new Uint8Array(32).fill(7));
    await expect(act('write-plaintext', { path, data })).rejects.toMatchObject({ code: 'file-unsafe' });
    expect(readdirSync(folder)).toEqual([]);
  });
});

describe('writeWholeFolder', () => {
  const isBroken = new Error('the second file cannot be made');
  async function* files(count: number): AsyncIterable<NewFile> {
    yield { name: 'inner/first', content: 'one' };
    if (count > 1) throw isBroken;
  }

  test('gives the folder its name when all files are in it, also in place of an empty folder', async () => {
    mkdirSync(path);
    await writeWholeFolder(path, files(1));
    expect(readFileSync(join(path, 'inner/first'), 'utf8')).toBe('one');
    expect(statSync(path).mode & 0o777).toBe(0o700);
    expect(readdirSync(folder)).toEqual(['a.key']);
  });

  test('leaves nothing if a file cannot be made, and an older folder as it was', async () => {
    await expect(writeWholeFolder(path, files(2))).rejects.toBe(isBroken);
    expect(readdirSync(folder)).toEqual([]);
    mkdirSync(path);
    writeFileSync(join(path, 'old'), 'old');
    await expect(writeWholeFolder(path, files(1))).rejects.toThrow(/ENOTEMPTY|EEXIST/);
    expect(readdirSync(folder, { recursive: true })).toEqual(['a.key', 'a.key/old']);
  });
});
