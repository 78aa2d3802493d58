import { randomBytes } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { artifactBytes, writeArtifact as writeBytes } from '../../../../src/adapters/files/artifact.ts';
import type { FileOwner } from '../../../../src/device/built-in/connection.ts';
import { act } from '../../../support/files/file-actions.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

let folder: string;
beforeEach(() => {
  folder = temporaryFolder();
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const blob = (...bytes: number[]) => ({
  kind: 'wrapped-key',
  mechanism: 'aes-ccm-yubihsm',
  bytes: Uint8Array.from(bytes),
  payload: null,
});
async function writeArtifact(
  { path, data, replace }: { path: string; data: unknown; replace?: boolean },
  owner?: FileOwner,
): Promise<string> {
  await writeBytes({ path, bytes: artifactBytes(data), replace }, owner);
  return path;
}
const readArtifact = async (args: Record<string, unknown>) => (await act('read', args)).data;
const requireFolder = (args: Record<string, unknown>) => act('check-folder', args);
const at = (name: string): string => join(folder, name);

describe('writing an artifact', () => {
  it('creates a complete file that only its owner can read', async () => {
    expect(await writeArtifact({ path: at('key.wrapped'), data: blob(1, 2, 3) })).toBe(at('key.wrapped'));
    expect([...readFileSync(at('key.wrapped'))]).toEqual([1, 2, 3]);
    expect(statSync(at('key.wrapped')).mode & 0o777).toBe(0o600);
    expect(readdirSync(folder)).toEqual(['key.wrapped']);
  });

  it('replaces the incomplete file that a crash has left, and leaves no other file', async () => {
    writeFileSync(at('key.wrapped.keyferry-part'), 'half');
    await writeArtifact({ path: at('key.wrapped'), data: blob(1, 2, 3) });
    expect(readdirSync(folder)).toEqual(['key.wrapped']);
    expect([...readFileSync(at('key.wrapped'))]).toEqual([1, 2, 3]);
  });

  it('leaves an existing file as it is, and replaces it only if the same run has written it or the playbook says so', async () => {
    writeFileSync(at('key.wrapped'), Buffer.of(9));
    const another = { run: 'r', hasWritten: () => false };
    await expect(writeArtifact({ path: at('key.wrapped'), data: blob(1) }, another)).rejects.toMatchObject({
      code: 'file-unreadable',
      scope: 'item',
      message: expect.stringContaining('already exists, and was left as it is'),
    });
    expect([...readFileSync(at('key.wrapped'))]).toEqual([9]);
    const same = { run: 'r', hasWritten: (_path: string, bytes: Uint8Array) => bytes[0] === 9 };
    await writeArtifact({ path: at('key.wrapped'), data: blob(1) }, same);
    await writeArtifact({ path: at('key.wrapped'), data: blob(2), replace: true });
    expect([...readFileSync(at('key.wrapped'))]).toEqual([2]);
    expect(readdirSync(folder)).toEqual(['key.wrapped']);
  });

  it('never follows a link in the place of its temporary file', async () => {
    writeFileSync(at('other'), 'somebody else’s');
    symlinkSync(at('other'), at('key.wrapped.keyferry-part'));
    await writeArtifact({ path: at('key.wrapped'), data: blob(1) });
    expect(readFileSync(at('other'), 'utf8')).toBe('somebody else’s');
    expect([...readFileSync(at('key.wrapped'))]).toEqual([1]);
  });

  it.each([
    ['the folder does not exist', 'none/key.wrapped'],
    ['a folder has its name', 'taken'],
  ])('fails only for this key and leaves nothing behind if %s', async (_why, name) => {
    mkdirSync(at('taken'));
    await expect(writeArtifact({ path: at(name), data: blob(1) })).rejects.toMatchObject({
      code: 'file-unreadable',
      scope: 'item',
      message: expect.stringContaining(`cannot write ${at(name)}`),
    });
    expect(readdirSync(folder)).toEqual(['taken']);
  });

  it.each([['a text'], [null], [{ kind: 'wrapped-key' }]])(
    'refuses a value that is not an artifact: %j',
    async (data) => {
      await expect(writeArtifact({ path: at('key'), data })).rejects.toMatchObject({ code: 'argument-invalid' });
      expect(existsSync(at('key'))).toBe(false);
    },
  );
});

describe('checking a folder', () => {
  it('accepts a folder that can be written, whatever it contains', async () => {
    writeFileSync(at('key.wrapped'), 'a');
    await expect(requireFolder({ path: folder })).resolves.toEqual({});
  });

  it.each(['none', 'file'])('stops the run if the path is not a folder: %s', async (name) => {
    writeFileSync(at('file'), 'a');
    await expect(requireFolder({ path: at(name) })).rejects.toMatchObject({
      code: 'file-unreadable',
      scope: 'run',
      message: expect.stringContaining(`${at(name)}`),
    });
  });
});

describe('reading an artifact', () => {
  it('returns the bytes of a wrapped key, and the mechanism that the playbook names', async () => {
    writeFileSync(at('key'), Buffer.of(7, 8));
    const read = await readArtifact({ path: at('key'), as: 'wrapped-key', mechanism: 'aes-ccm-yubihsm' });
    expect(read).toEqual({ ...blob(7, 8) });
  });

  it.each([
    ['base64 without a line end, as Yubico writes it', (key: Buffer) => key.toString('base64')],
    ['base64 in lines', (key: Buffer) => `${key.toString('base64').replaceAll(/.{64}/g, '$&\n')}\n`],
    ['hex with a line end', (key: Buffer) => `${key.toString('hex')}\r\n`],
    ['UTF-16', (key: Buffer) => Buffer.from(`\ufeff${key.toString('base64')}`, 'utf16le')],
  ])('decodes a wrapped key that is text: %s', async (_what, write) => {
    const key = randomBytes(100);
    writeFileSync(at('key'), write(key));
    const read = await readArtifact({ path: at('key'), as: 'wrapped-key', mechanism: 'aes-ccm-yubihsm' });
    expect(read).toEqual(blob(...key));
  });

  it('refuses other text as a wrapped key', async () => {
    writeFileSync(at('key'), '-----BEGIN PRIVATE KEY-----\nMC4CAQ\n');
    await expect(readArtifact({ path: at('key'), as: 'wrapped-key' })).rejects.toMatchObject({
      code: 'file-unreadable',
      scope: 'item',
      message: `${at('key')} is text, but not a wrapped key in hex or base64.`,
    });
  });

  it.each([
    ['empty', 0, '0 bytes'],
    ['far too large', 64 * 1024 + 2, 'more than 65536 bytes'],
  ])('refuses a file that is %s', async (_what, size, said) => {
    writeFileSync(at('key'), Buffer.alloc(size));
    const message = `${at('key')} has ${said}, so it cannot be a public key or a wrapped key`;
    await expect(readArtifact({ path: at('key'), as: 'wrapped-key' })).rejects.toMatchObject({
      scope: 'item',
      message,
    });
  });
});
