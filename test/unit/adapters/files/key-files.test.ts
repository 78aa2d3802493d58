/**
 * Tests files with a key in plaintext. They are never replaced and never incomplete. They are shredded only if the
 * device still has the imported key.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, linkSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { cloudhsm } from '../../../../src/adapters/cloudhsm/adapter.ts';
import type { BoundDevice, KeyDevice } from '../../../../src/device/adapter.ts';
import { ClearKey } from '../../../../src/primitives/keys/clear-key.ts';
import type { KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { act } from '../../../support/files/file-actions.ts';
import { openSimulated, SALT } from '../../../support/pkcs11/pkcs11-devices.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

type Arguments = Record<string, unknown>;
const writePlaintext = async (args: Arguments) => (await act('write-plaintext', args)).path;
const writeArtifact = async (args: Arguments) => (await act('write', args)).path;
const shredFile = async (args: Arguments, env: Imported['env']) => void (await act('shred', args, env));
const markFile = async (args: Arguments, env: Imported['env']) => (await act('mark', args, env)).path;

const clear = (bytes: Uint8Array = randomBytes(32)): ClearKey => new ClearKey('aes', new Uint8Array(bytes));

interface Imported {
  readonly folder: string;
  readonly path: string;
  readonly bytes: Uint8Array;
  readonly key: KeyRef;
  readonly device: KeyDevice;
  readonly env: { readonly devices: ReadonlyMap<string, BoundDevice<KeyDevice>>; readonly salt: Uint8Array };
}

/** A key file whose key is on a device. */
async function imported(): Promise<Imported> {
  const folder = folderOfTest();
  const path = join(folder, 'one.key');
  const bytes = randomBytes(32);
  writeFileSync(path, bytes, { mode: 0o600 });
  const device = await openSimulated(cloudhsm);
  const description = await device.describe();
  const call = { action: 'import-key', args: { path, type: 'aes', label: 'one' }, salt: SALT };
  const { locator } = (await device.perform(call)).outputs.key as KeyRef;
  const settings = { name: 'cluster', adapter: 'cloudhsm', driver: 'simulated', values: {} };
  const bound: BoundDevice = { role: 'cluster', settings, description, device };
  const env = { devices: new Map([['cluster', bound]]), salt: SALT };
  return { folder, path, bytes, device, env, key: { kind: 'key', device: 'cluster', locator } };
}

describe('file.write-plaintext', () => {
  it('writes the whole key, for the owner only, and leaves no other file', async () => {
    const folder = folderOfTest();
    const path = join(folder, 'out.key');
    const bytes = randomBytes(32);
    expect(await writePlaintext({ path, data: clear(bytes) })).toBe(path);
    expect(readFileSync(path)).toEqual(bytes);
    expect(statSync(path).mode & 0o777).toBe(0o600);
    expect(readdirSync(folder)).toEqual(['out.key']);
  });

  it('never replaces a file, but accepts a complete file that a crash has left', async () => {
    const folder = folderOfTest();
    const path = join(folder, 'out.key');
    const bytes = randomBytes(32);
    writeFileSync(path, bytes);
    expect(await writePlaintext({ path, data: clear(bytes) })).toBe(path);
    await expect(writePlaintext({ path, data: clear() })).rejects.toMatchObject({
      code: 'file-unreadable',
      scope: 'item',
    });
    expect(readFileSync(path)).toEqual(bytes);
    expect(readdirSync(folder)).toEqual(['out.key']);
  });

  it('deletes a half-written file or a second name that a crash has left', async () => {
    const folder = folderOfTest();
    const path = join(folder, 'out.key');
    const bytes = randomBytes(32);
    writeFileSync(`${path}.keyferry-part`, bytes.subarray(0, 11));
    await writePlaintext({ path, data: clear(bytes) });
    expect(readFileSync(path)).toEqual(bytes);
    linkSync(path, `${path}.keyferry-part`);
    await writePlaintext({ path, data: clear(bytes) });
    expect(readFileSync(path)).toEqual(bytes);
    expect(readdirSync(folder)).toEqual(['out.key']);
  });

  it('leaves nothing if it cannot write, and accepts only a key in plaintext', async () => {
    const folder = folderOfTest();
    const data = clear();
    await expect(writePlaintext({ path: join(folder, 'no', 'out.key'), data })).rejects.toMatchObject({
      code: 'file-unreadable',
    });
    for (const other of [data.reveal(), { kind: 'public-key', pem: 'x' }, undefined]) {
      const refused = writePlaintext({ path: join(folder, 'out.key'), data: other });
      await expect(refused).rejects.toMatchObject({ code: 'argument-invalid' });
    }
    expect(readdirSync(folder)).toEqual([]);
  });

  it('is the only step that writes a key in plaintext', async () => {
    const folder = folderOfTest();
    await expect(writeArtifact({ path: join(folder, 'out'), data: clear() })).rejects.toMatchObject({
      code: 'argument-invalid',
      hint: 'Use file.write-plaintext for a key in plaintext.',
    });
    expect(readdirSync(folder)).toEqual([]);
  });
});

describe('file.shred', () => {
  it('overwrites and deletes the file of an imported key, and can be repeated', async () => {
    const { folder, path, key, env, bytes } = await imported();
    // A second name of the same file shows what happened to its bytes.
    linkSync(path, join(folder, 'hard-link'));
    await shredFile({ path, key }, env);
    expect(readdirSync(folder)).toEqual(['hard-link']);
    expect(readFileSync(join(folder, 'hard-link'))).toHaveLength(32);
    expect(readFileSync(join(folder, 'hard-link'))).not.toEqual(bytes);
    await shredFile({ path, key }, env);
  });

  it('continues after a crash', async () => {
    const { folder, path, key, env } = await imported();
    rmSync(path);
    writeFileSync(`${path}.keyferry-shred`, randomBytes(32));
    await shredFile({ path, key }, env);
    expect(readdirSync(folder)).toEqual([]);
  });

  it.each([
    ['now contains another key', ({ path }: Imported) => writeFileSync(path, randomBytes(32))],
    ['no longer contains a key', ({ path }: Imported) => writeFileSync(path, 'notes')],
    [
      'contains the only copy, because the device has lost the key',
      ({ device, key }: Imported) => device.perform({ action: 'delete-key', args: { key } }),
    ],
  ])('does not touch a file that %s', async (_what, change) => {
    const there = await imported();
    await change(there);
    const before = readFileSync(there.path);
    const refused = shredFile({ path: there.path, key: there.key }, there.env);
    await expect(refused).rejects.toMatchObject({ code: expect.stringMatching(/file-unreadable|key-not-found/) });
    expect(readFileSync(there.path)).toEqual(before);
    expect(readdirSync(there.folder)).toEqual(['one.key']);
  });

  it('does not touch a file whose key was not compared, or a link to a file', async () => {
    const { folder, path, key, env, bytes } = await imported();
    const uncompared: KeyRef = { ...key, locator: { ...key.locator, fingerprint: null } };
    await expect(shredFile({ path, key: uncompared }, env)).rejects.toMatchObject({ code: 'file-unreadable' });
    await expect(shredFile({ path, key: 'text' }, env)).rejects.toMatchObject({ code: 'argument-invalid' });
    const link = join(folder, 'link');
    symlinkSync(path, link);
    await expect(shredFile({ path: link, key }, env)).rejects.toMatchObject({
      code: 'file-unreadable',
      message: expect.stringContaining('the key is still readable in the file behind the link'),
    });
    expect(readFileSync(path)).toEqual(bytes);
  });
});

describe('file.mark', () => {
  it('renames the file of an imported key, and can be repeated', async () => {
    const { folder, path, key, env, bytes } = await imported();
    expect(await markFile({ path, key }, env)).toBe(`${path}.imported`);
    expect(await markFile({ path, key }, env)).toBe(`${path}.imported`);
    expect(readdirSync(folder)).toEqual(['one.key.imported']);
    expect(readFileSync(`${path}.imported`)).toEqual(bytes);
  });

  it('does not replace a marked file, and does not mark a file with another key', async () => {
    const { path, key, env, bytes } = await imported();
    writeFileSync(`${path}.imported`, 'earlier');
    await expect(markFile({ path, key }, env)).rejects.toMatchObject({ code: 'file-unreadable' });
    expect(readFileSync(`${path}.imported`, 'utf8')).toBe('earlier');
    rmSync(`${path}.imported`);
    writeFileSync(path, randomBytes(32));
    await expect(markFile({ path, key }, env)).rejects.toMatchObject({ code: 'file-unreadable' });
    expect(readFileSync(path)).not.toEqual(bytes);
    expect(existsSync(`${path}.imported`)).toBe(false);
  });
});
