/**
 * Applications write the new manifest while keyferry replaces it. The application here acts before each call of the
 * replacement in turn. Whatever it has written must be in the manifest afterwards, or be named with a way on.
 */

import { createCipheriv } from 'node:crypto';
import {
  appendFileSync,
  closeSync,
  cpSync,
  existsSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { ListedFileOwner } from '../../../src/adapters/files/listed/owner.ts';
import { NO_RENAMES } from '../../../src/device/built-in/file-record.ts';
import { lastJson } from '../../support/cli/built-cli.ts';
import { betweenCalls, type FileSystem } from '../../support/files/between-calls.ts';
import type { EncryptedFiles } from '../../support/files/encrypted-files.ts';
import { act } from '../../support/files/file-actions.ts';
import { filesToReencrypt, PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';
import { everyNth } from '../../support/runner/sizes.ts';
import { folderOfFile } from '../../support/runner/test-folders.ts';

const TEXT = Buffer.from('an invoice, with some text that is not random. '.repeat(4));
const KEY = 'payments-0001';
const NEW = 'files.csv.new';
const KEPT = `${NEW}.replaced`;
const IV = 'cd'.repeat(16);
const OTHER_IV = 'ef'.repeat(16);
const SYSTEMS: readonly FileSystem[] = ['local', 'plain', 'no-links'];

type Snapshot = ReadonlyMap<string, Buffer>;

let fixture: PlaybookFixture;
let files: EncryptedFiles;
/** Both files are in place, and the new manifest still has the old row of file-b. */
let behind: Snapshot;

const at = (name: string): string => join(files.dir, name);
const textOf = (name: string): string => (existsSync(at(name)) ? readFileSync(at(name), 'utf8') : '');
const ivOf = (file: string, manifest = NEW): string | undefined =>
  textOf(manifest)
    .split('\n')
    .findLast((line) => line.startsWith(`${file},`))
    ?.split(',')[3];
const ivOfResult = (file: string): string => JSON.parse(textOf(`${file}.reencrypted.json`)).result.iv;
const rowWith = (iv: string, file = 'file-a'): string => `${file},${KEY},aes-cbc,${iv},,\n`;
const withIv = (text: string, iv = IV): string => text.replace(/^file-a,.*\n/m, rowWith(iv));
const update = (path = NEW) => act('write-manifest', { manifest: at('files.csv'), path: at(path) });
const lateWrites = () => new ListedFileOwner('once', NO_RENAMES).lateWritesIn(at(NEW));

const ownNames = (): readonly string[] => readdirSync(files.dir).filter((name) => /^file(-|s\.csv)/.test(name));
const leftovers = (): readonly string[] => ownNames().filter((name) => name.startsWith(`${NEW}.`));

function snapshot(): Snapshot {
  const kept = existsSync(at(KEPT)) ? readdirSync(at(KEPT)).map((name) => join(KEPT, name)) : [];
  const names = [...ownNames().filter((name) => name !== KEPT && !name.endsWith('-lock')), ...kept];
  return new Map(names.map((name) => [name, readFileSync(at(name))]));
}

function restore(state: Snapshot): void {
  for (const name of ownNames()) rmSync(at(name), { recursive: true });
  if ([...state.keys()].some((name) => name.startsWith(KEPT))) mkdirSync(at(KEPT));
  for (const [name, bytes] of state) writeFileSync(at(name), bytes);
  // The manifest is younger than the cut-over of the files.
  if (state.has(NEW)) writeFileSync(at(NEW), state.get(NEW) ?? '');
}

function rewriteFile(iv = IV): void {
  const cipher = createCipheriv('aes-256-cbc', files.keys.get(KEY)?.new ?? '', Buffer.from(iv, 'hex'));
  writeFileSync(at('file-a'), Buffer.concat([cipher.update(TEXT), cipher.final()]));
}

function writeThrough(descriptor: number, text: string): void {
  ftruncateSync(descriptor);
  writeSync(descriptor, text, 0);
}

async function succeed(...args: readonly string[]): Promise<string> {
  const result = await fixture.keyferry(...args, '--yes', '--json');
  expect(result.code, result.stderr + result.stdout).toBe(0);
  return String(lastJson(result).run);
}

async function cutOver(name: string): Promise<string> {
  files.add(name, 'aes-cbc', TEXT, { key: KEY });
  files.writeManifest();
  await succeed('run', 'reencrypt-data', '-i', 'manifest=files.csv', '--allow-plaintext');
  return await succeed('run', 'commit-data', '-i', 'manifest=files.csv');
}

async function newFixture(): Promise<void> {
  fixture = new PlaybookFixture();
  files = await filesToReencrypt(fixture);
  files.clear();
}

/** Calls `check` after each update in which `application` has acted before another call. Returns their number. */
async function atEachCall(system: FileSystem, application: () => void, check: () => Promise<void>): Promise<number> {
  for (let moment = 0; ; moment += 1) {
    restore(behind);
    let calls = 0;
    await betweenCalls({ name: NEW, system }, () => calls++ === moment && application(), update);
    if (calls <= moment) return moment;
    await check();
  }
}

/** Opens the manifest as an application does, and lets keyferry replace it. */
async function withOldDescriptor(flags: string, use: (descriptor: number, text: string) => Promise<void>) {
  const [descriptor, text] = [openSync(at(NEW), flags), textOf(NEW)];
  await update();
  await use(descriptor, text).finally(() => closeSync(descriptor));
}

describe('the update of a manifest', () => {
  const prepared = folderOfFile();

  // The runs store absolute paths, so each test gets the copy in the place of the first fixture.
  beforeEach(async () => {
    if (readdirSync(prepared).length > 0) {
      const { dir } = fixture;
      cpSync(prepared, dir, { recursive: true, preserveTimestamps: true });
      onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
      return restore(behind);
    }
    await newFixture();
    await cutOver('file-a');
    await cutOver('file-b');
    const oldRow = /^file-b,.*\n/m.exec(textOf('files.csv'))?.[0] ?? '';
    writeFileSync(at(NEW), textOf(NEW).replace(/^file-b,.*\n/m, oldRow));
    behind = snapshot();
    cpSync(fixture.dir, prepared, { recursive: true, preserveTimestamps: true });
  });

  /** An application that finds no manifest goes by the rows that it knows. */
  const nextText = (): string => withIv(textOf(NEW) || String(behind.get(NEW)));
  const WAYS = {
    'in place': () => writeFileSync(at(NEW), nextText()),
    'by a rename': () => {
      writeFileSync(at('next'), nextText());
      renameSync(at('next'), at(NEW));
    },
    'by appending a row': () => appendFileSync(at(NEW), rowWith(IV)),
  };

  test.each(
    everyNth(
      4,
      SYSTEMS.flatMap((system) => Object.entries(WAYS).map(([way, write]) => [way, system, write] as const)),
    ),
  )(
    'an IV that is written %s at any moment stays, on a %s file system',
    async (_way, system, write) => {
      const application = (): void => {
        rewriteFile();
        write();
      };
      const moments = await atEachCall(system, application, async () => {
        expect([ivOf('file-a'), ivOf('file-b'), await lateWrites()]).toEqual([IV, ivOfResult('file-b'), null]);
        expect(leftovers()).toEqual(system === 'local' ? [] : [KEPT]);
      });
      expect(moments).toBeGreaterThan(8);
    },
    120_000,
  );

  test('a row that is written at any moment stays, although its file follows only later', async () => {
    await atEachCall('local', WAYS['in place'], async () => expect(ivOf('file-a')).toBe(IV));
  });

  test('the manifest exists at every moment on a local file system', async () => {
    await betweenCalls({ name: NEW }, () => expect(textOf(NEW)).toContain('file-b'), update);
    expect(files.wrongFiles(NEW)).toEqual([]);
  });

  test.each(everyNth(2, SYSTEMS))(
    'a kill at any moment loses no IV of the last moment, on a %s file system',
    async (system) => {
      const states: Snapshot[] = [];
      const descriptor = openSync(at(NEW), 'a');
      let hasWritten = false;
      const look = (): void => {
        // The draft is complete, and keyferry has compared the manifest for the last time.
        if (!hasWritten && existsSync(at(`${KEPT}/1.draft`))) {
          rewriteFile();
          writeSync(descriptor, rowWith(IV));
          hasWritten = true;
        }
        states.push(snapshot());
      };
      await betweenCalls({ name: NEW, system }, look, update).finally(() => closeSync(descriptor));
      expect(hasWritten).toBe(true);
      for (const state of states) {
        restore(state);
        const isWritten = [...state.values()].some((bytes) => bytes.includes(IV));
        if (isWritten && ivOf('file-a') !== IV) expect((await lateWrites())?.rows).toBeGreaterThan(0);
        await update();
        expect([files.wrongFiles(NEW), ivOf('file-a') === IV, leftovers()]).toEqual([[], isWritten, []]);
      }
    },
    120_000,
  );

  test('each write through an old descriptor is reported, and the next update merges it', async () => {
    await withOldDescriptor('r+', async (descriptor, text) => {
      expect(await lateWrites()).toBeNull();
      for (const iv of [IV, OTHER_IV]) {
        rewriteFile(iv);
        writeThrough(descriptor, withIv(text, iv) + rowWith(iv, 'file-added'));
        expect(await lateWrites()).toMatchObject({ rows: 2, reason: expect.stringContaining('newest row of file-a') });
        await update();
        expect([ivOf('file-a'), ivOf('file-added'), await lateWrites()]).toEqual([iv, iv, null]);
      }
    });
    await update();
    expect(leftovers()).toEqual([]);
  });

  test('a column of the application is merged without the outdated IV beside it', async () => {
    await withOldDescriptor('r+', async (descriptor, text) => {
      rewriteFile();
      WAYS['in place']();
      writeThrough(descriptor, text.replace('\n', ',owner\n').replace(/^(file-a,.*)$/m, '$1,admin1'));
    });
    await update();
    expect(textOf(NEW)).toContain(`${rowWith(IV).trim()},admin1\n`);
  });

  test.each(
    everyNth(2, [
      ['changed both in', (text: string) => withIv(text, OTHER_IV)],
      ['cannot read', () => ''],
      ['cannot read (files.csv.new:4', (text: string) => `${text}file-c,${KEY},aes-cbc,xyz,,\n`],
      ['its last row is cut off', () => `path,key,algorithm,iv\nfile-a,${KEY},aes-cbc,abcd`],
    ]),
  )('a person decides about a kept version: %s', async (reason, late) => {
    await withOldDescriptor('r+', async (descriptor, text) => writeThrough(descriptor, late(text)));
    rewriteFile();
    WAYS['in place']();
    expect(await lateWrites()).toEqual({ rows: 0, reason: expect.stringContaining(reason) });
    await expect(update()).rejects.toThrow(`rm ${at(`${KEPT}/1`)}`);
    const plan = await fixture.keyferry('plan', 'commit-data', '-i', 'manifest=files.csv');
    expect([plan.code, ivOf('file-a')]).toEqual([3, IV]);
    rmSync(at(`${KEPT}/1`));
    await update();
    expect([await lateWrites(), leftovers(), files.wrongFiles(NEW)]).toEqual([null, [], []]);
  });

  test('a manifest of which a power failure has left only the beginning is completed', async () => {
    rewriteFile();
    WAYS['in place']();
    let state = behind;
    const look = (call: string): void => {
      if (call === 'writeFile')
        state = new Map([...snapshot(), [NEW, readFileSync(at(`${KEPT}/1.draft`)).subarray(0, 77)]]);
    };
    await betweenCalls({ name: NEW, system: 'no-links' }, look, update);
    restore(state);
    expect([textOf(NEW).length, (await lateWrites())?.rows]).toEqual([77, 2]);
    await update();
    expect([files.wrongFiles(NEW), leftovers()]).toEqual([[], []]);
  });

  test('a kept version without its record counts as unread', async () => {
    await withOldDescriptor('a', async (descriptor) => void writeSync(descriptor, rowWith(IV)));
    rmSync(at(`${KEPT}/1.read`));
    expect((await lateWrites())?.reason).toContain('changed both in');
  });

  test('an IV that keyferry corrects stays in the kept version, and counts once its file is written', async () => {
    WAYS['in place']();
    await update();
    expect([files.wrongFiles(NEW), ivOf('file-a', `${KEPT}/1`), await lateWrites()]).toEqual([[], IV, null]);
    await update();
    rewriteFile();
    expect((await lateWrites())?.reason).toContain('file-a has been written since keyferry corrected its row');
    WAYS['in place']();
    await update();
    expect([files.wrongFiles(NEW), leftovers()]).toEqual([[], []]);
  });

  test.each(
    everyNth(2, [
      ['nothing', () => 0],
      ['the heading', (text: string) => text.indexOf('\n') + 1],
      ['half an IV', (text: string) => text.indexOf(IV) + 16],
    ]),
  )('keyferry waits for an application that has written only %s', async (_part, lengthOf) => {
    const text = nextText();
    rewriteFile();
    const descriptor = openSync(at(NEW), 'w');
    writeSync(descriptor, text.slice(0, lengthOf(text)));
    setTimeout(() => {
      writeSync(descriptor, text.slice(lengthOf(text)));
      closeSync(descriptor);
    }, 600);
    await update();
    expect([files.wrongFiles(NEW), leftovers()]).toEqual([[], []]);
  });

  test('a manifest that stays half written is left as it is', async () => {
    rewriteFile();
    const descriptor = openSync(at(NEW), 'w');
    writeSync(descriptor, 'path,key,algorithm,iv\n');
    await expect(update().finally(() => closeSync(descriptor))).rejects.toThrow('has it open for writing');
    expect(textOf(NEW)).toBe('path,key,algorithm,iv\n');
  });

  test('an application that writes whenever keyferry waits for the disk does not hold it up', async () => {
    let count = 0;
    const application = (call: string): void => {
      if (call === 'open') appendFileSync(at(NEW), rowWith(IV, `file-${count++}`));
    };
    await betweenCalls({ name: NEW }, application, update);
    expect([textOf(NEW).split(IV).length - 1, ivOf('file-b'), leftovers()]).toEqual([count, ivOfResult('file-b'), []]);
  });

  test('keyferry gives up if an application never pauses, and loses none of its rows', async () => {
    let count = 0;
    const application = () => appendFileSync(at(NEW), rowWith(IV, `file-${count++}`));
    await expect(betweenCalls({ name: NEW }, application, update)).rejects.toThrow('they must pause');
    expect([textOf(NEW).split(IV).length - 1, leftovers()]).toEqual([count, []]);
  });

  test('a manifest that an application creates first is merged', async () => {
    rmSync(at(NEW));
    const application = (call: string): void => {
      if (call === 'renameat2' && !existsSync(at(NEW))) writeFileSync(at(NEW), behind.get(NEW) + rowWith(IV, 'file-c'));
    };
    await betweenCalls({ name: NEW }, application, update);
    expect([ivOf('file-c'), ivOf('file-b') === ivOf('file-b', 'files.csv')]).toEqual([IV, false]);
  });

  test('a manifest that is written in its own place keeps a row of the last moment', async () => {
    const application = (call: string): void => {
      if (call === 'renameat2' && !existsSync(at(`files.csv.replaced/2.read`)))
        appendFileSync(at('files.csv'), rowWith(IV, 'file-c'));
    };
    await betweenCalls({ name: 'files.csv' }, application, () => update('files.csv'));
    expect([ivOf('file-c', 'files.csv'), ivOf('file-a', 'files.csv')]).toEqual([IV, ivOf('file-a')]);
  });
});

describe('a rollback', () => {
  beforeEach(newFixture);

  test('keeps the IV that an application writes in the last moment', async () => {
    await cutOver('file-a');
    const run = await cutOver('file-b');
    const application = (call: string): void => {
      if (call !== 'renameat2' || textOf(NEW).includes(IV) || textOf(`${KEPT}/1`).includes(IV)) return;
      rewriteFile();
      writeFileSync(at(NEW), withIv(textOf(NEW)));
    };
    await betweenCalls({ name: NEW }, application, () => succeed('rollback', run));
    expect([ivOf('file-a'), ivOf('file-b'), leftovers()]).toEqual([IV, ivOf('file-b', 'files.csv'), []]);
  });

  test('does not delete a manifest that gets a row in the last moment', async () => {
    const run = await cutOver('file-a');
    const application = (call: string): void => {
      const isLastMoment = call === 'rename' && existsSync(at(`${KEPT}/1.read`)) && !existsSync(at(`${KEPT}/1`));
      if (isLastMoment) appendFileSync(at(NEW), rowWith(IV, 'file-c'));
    };
    await betweenCalls({ name: NEW }, application, () => succeed('rollback', run));
    expect([ivOf('file-c'), ivOf('file-a'), leftovers()]).toEqual([IV, ivOf('file-a', 'files.csv'), []]);
  });
});

test('a file that an application replaces just before its cut-over stays', async () => {
  await newFixture();
  files.add('file-a', 'aes-cbc', TEXT, { key: KEY });
  files.writeManifest();
  await succeed('run', 'reencrypt-data', '-i', 'manifest=files.csv', '--allow-plaintext');
  // keyferry opens the folder to put the name of the old file on disk.
  const application = (call: string): void => {
    if (call !== 'open' || !existsSync(at('file-a.original'))) return;
    writeFileSync(at('next'), 'newer');
    renameSync(at('next'), at('file-a'));
  };
  const commit = () => fixture.keyferry('run', 'commit-data', '-i', 'manifest=files.csv', '--yes');
  const { code } = await betweenCalls({ name: files.dir }, application, commit);
  expect([code, textOf('file-a'), existsSync(at('file-a.original'))]).toEqual([1, 'newer', false]);
  expect((await fixture.keyferry('status', '--items', '--json')).stdout).toContain(
    'has changed since it was re-encrypted',
  );
});
