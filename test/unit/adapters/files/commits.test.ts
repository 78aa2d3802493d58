/**
 * Tests commits of files and their undo, interrupted between any two changes of the folder. A re-encryption has written
 * the results before, and the new key can be lost.
 */

import { createHash } from 'node:crypto';
import { linkSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { fileStampOf } from '../../../../src/adapters/files/listed/found-file.ts';
import { readListedFile, readRecord } from '../../../../src/adapters/files/listed/reencrypted-file.ts';
import { markOfKey, whyUnreadable } from '../../../../src/adapters/files/listed/result-proof.ts';
import { NO_RENAMES } from '../../../../src/device/built-in/file-record.ts';
import type { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import { fakeDevice, fakeRecord } from '../../../support/engine/fake-device.ts';
import { filesDevice } from '../../../support/files/file-actions.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const OLD = 'old content';
const NEW = 'new content!';

const SALT = new Uint8Array(16);

/** A folder with a file and its result, and the device that works on them. */
async function aResult() {
  const dir = folderOfTest();
  const path = join(dir, 'a');
  writeFileSync(path, OLD);
  writeFileSync(`${path}.reencrypted`, NEW);
  const target = fakeDevice({ role: 'target', keys: [{ label: 'new', material: 'first' }] });
  const key = fakeRecord({ label: 'new' }, target.bound.description.serial).locator;
  const side = (file: string, content: string) => ({
    key,
    ...fileStampOf(statSync(file, { bigint: true })),
    sha256: createHash('sha256').update(content).digest('hex'),
    algorithm: 'aes-cbc',
    iv: '00',
    aad: '',
  });
  const newKey = await markOfKey(target.bound, { kind: 'key', device: 'target', locator: key }, SALT);
  const [original, result] = [side(path, OLD), side(`${path}.reencrypted`, NEW)];
  const record = { format: 2, original, result, proof: 'none', newKey };
  const writeRecord = (content: object): void => writeFileSync(`${path}.reencrypted.json`, JSON.stringify(content));
  writeRecord(record);
  const devices = new Map([['target', target.bound]]);
  const device = filesDevice({ devices });
  const call = (action: string, file = path) => ({ action, args: { path: file }, salt: SALT });
  const contents = () =>
    Object.fromEntries(
      readdirSync(dir)
        .filter((name) => !name.endsWith('.json'))
        .map((name) => [name, readFileSync(join(dir, name), 'utf8')]),
    );
  /** The device loses the new key, and another one gets its name. */
  const loseKey = (): void => {
    target.keys = [{ label: 'new', material: 'second' }];
  };
  return { path, device, call, contents, devices, loseKey, record, writeRecord, side };
}

/** Linux lets nobody create files here, not even root. Other systems have no such folder. */
const LOCKED_FOLDER = '/proc/sys/kernel';

const COMMITTED = { a: NEW, 'a.original': OLD };
const READY = { a: OLD, 'a.reencrypted': NEW };

const INTERRUPTIONS: readonly [string, string, (path: string) => void][] = [
  ['before the first change', 'absent', () => undefined],
  ['after the old file got its second name', 'unfinished', (path) => linkSync(path, `${path}.original`)],
  [
    'after the old file was renamed, where there are no hard links',
    'unfinished',
    (path) => renameSync(path, `${path}.original`),
  ],
];

it.each(INTERRUPTIONS.slice(1))(
  'a commit that was interrupted %s can be taken back',
  async (_when, _state, interrupt) => {
    const { path, device, call, contents } = await aResult();
    interrupt(path);
    await device.perform(call('restore', `${path}.original`));
    expect(contents()).toEqual(READY);
    expect(await device.reconcile(call('commit'), null)).toEqual({ state: 'absent' });
  },
);

it.each(INTERRUPTIONS)(
  'a commit that was interrupted %s is finished by the next one, and can be taken back',
  async (_when, state, interrupt) => {
    const { path, device, call, contents } = await aResult();
    interrupt(path);
    expect(await device.reconcile(call('commit'), null)).toMatchObject({ state });
    const { outputs } = await device.perform(call('commit'));
    expect(contents()).toEqual(COMMITTED);
    expect(await device.reconcile(call('commit'), null)).toEqual({ state: 'done', outputs, violations: [] });
    expect((await device.perform(call('commit'))).outputs).toEqual(outputs);

    const restore = call('restore', String(outputs.original));
    linkSync(path, `${path}.reencrypted`);
    expect(await device.reconcile(restore, null)).toEqual({ state: 'absent' });
    await device.perform(restore);
    expect(contents()).toEqual(READY);
    expect(await device.reconcile(restore, null)).toMatchObject({ state: 'done' });
  },
);

it('a commit is refused if the old file or the result has changed, or if an older original is in the way', async () => {
  for (const [name, content] of [
    ['', 'changed!!!!'],
    ['.reencrypted', 'half'],
    ['.original', 'an older one'],
  ] as const) {
    const { path, device, call, contents } = await aResult();
    writeFileSync(`${path}${name}`, content);
    const before = contents();
    const error = await device.perform(call('commit')).catch((thrown: KeyferryError) => thrown);
    expect(error).toMatchObject({ code: 'file-changed', outcome: 'not-applied' });
    expect(contents()).toEqual(before);
  }
});

it('a file that an application has written since the commit is not taken back, and its result is not deleted', async () => {
  const { path, device, call, contents } = await aResult();
  const { outputs } = await device.perform(call('commit'));
  writeFileSync(path, 'written with the new key');
  expect(await device.reconcile(call('commit'), null)).toMatchObject({ state: 'ambiguous' });
  await expect(device.perform(call('restore', String(outputs.original)))).rejects.toMatchObject({
    code: 'file-changed',
  });
  await expect(device.perform(call('discard', `${path}.reencrypted`))).rejects.toMatchObject({ code: 'file-changed' });
  expect(contents()).toEqual({ a: 'written with the new key', 'a.original': OLD });
});

it('unfinished files of a killed re-encryption are recognized, and can be deleted', async () => {
  const { path, device, call, contents } = await aResult();
  renameSync(`${path}.reencrypted`, `${path}.reencrypted.keyferry-part`);
  const result = { path: `${path}.reencrypted` };
  expect(await device.reconcile(call('reencrypt'), null)).toEqual({ state: 'unfinished', outputs: result });
  await device.perform(call('discard', result.path));
  expect(contents()).toEqual({ a: OLD });
});

it('a result is not put in place if another key has the name of its key', async () => {
  const { path, device, call, contents, devices, loseKey } = await aResult();
  const { current } = await readListedFile(path, readRecord(path, NO_RENAMES));
  expect(await whyUnreadable(path, devices, { current })).toBeNull();
  loseKey();
  const why = 'the key "new" on target has the name of the key that encrypted it, but is another key';
  expect(await whyUnreadable(path, devices, { current })).toBe(why);
  await expect(device.perform(call('commit'))).rejects.toMatchObject({
    code: 'file-changed',
    message: `the result for ${path} was not put in place: ${why}`,
    outcome: 'not-applied',
  });
  expect(contents()).toEqual(READY);
  expect(await whyUnreadable(path, new Map(), { current })).toContain('no open device');
});

/** The result is in place, its key is lost, and another result under the key that is there now is ready. */
async function aSecondResult() {
  const files = await aResult();
  const { path, device, call, record, writeRecord, side } = files;
  await device.perform(call('commit'));
  writeFileSync(`${path}.reencrypted`, 'second result');
  const result = side(`${path}.reencrypted`, 'second result');
  writeRecord({ ...record, result, replaces: record });
  return files;
}

it('a second result replaces an unreadable file, and a rollback puts the old file back', async () => {
  const { path, device, call, contents } = await aSecondResult();
  expect(await device.reconcile(call('commit'), null)).toEqual({ state: 'absent' });
  await device.perform(call('commit'));
  expect(contents()).toEqual({ a: 'second result', 'a.original': OLD });
  await device.perform(call('restore', `${path}.original`));
  expect(contents()).toEqual({ a: OLD, 'a.reencrypted': 'second result' });
});

it('a discarded second result leaves the file in place and its record, so that the first commit can still be taken back', async () => {
  const { path, device, call, contents } = await aSecondResult();
  await device.perform(call('discard', `${path}.reencrypted`));
  expect(contents()).toEqual(COMMITTED);
  await device.perform(call('restore', `${path}.original`));
  expect(contents()).toEqual(READY);
});

it('the result of another run is accepted, but a rollback leaves it to that run', async () => {
  const { path, device, call, record, writeRecord } = await aResult();
  const outputs = async () => await device.reconcile(call('reencrypt'), null);
  expect(await outputs()).toMatchObject({ state: 'done', outputs: { path: `${path}.reencrypted` } });
  writeRecord({ ...record, newKey: { ...record.newKey, salt: 'ab'.repeat(16) } });
  expect(await outputs()).toMatchObject({ state: 'done', outputs: { algorithm: 'aes-cbc' } });
  expect(await outputs()).not.toHaveProperty('outputs.path');
});

it('an interrupted call loses no earlier result', async () => {
  const { path, device, call, contents } = await aResult();
  writeFileSync(`${path}.reencrypted.keyferry-part`, 'half');
  // A killed run also leaves its lock.
  writeFileSync(`${path}.reencrypted.keyferry-lock`, '');
  expect(await device.reconcile(call('reencrypt'), null)).toMatchObject({ state: 'unfinished' });
  await device.perform(call('discard', `${path}.reencrypted`));
  expect(contents()).toEqual(READY);
  await device.perform(call('commit'));
  expect(contents()).toEqual(COMMITTED);
});

it('the plan blocks a file in a folder where its result cannot be written', async () => {
  const { device, record } = await aResult();
  const key = { kind: 'key', device: 'target', locator: record.original.key };
  const path = join(LOCKED_FOLDER, 'hostname');
  const args = { path, 'old-key': key, 'new-key': key, algorithm: 'aes-cbc', iv: '00'.repeat(16) };
  expect(await device.preview('reencrypt', [args], SALT)).toEqual([
    [{ level: 'block', reason: `keyferry cannot write to the folder ${LOCKED_FOLDER}` }],
  ]);
});

it('a result that cannot be deleted is not reported as a failed re-encryption', async () => {
  const { device, call } = await aResult();
  const message = expect.stringMatching(/^keyferry cannot access .*hostname.*\(E[A-Z]+\)/);
  await expect(device.perform(call('discard', `${LOCKED_FOLDER}/hostname.reencrypted`))).rejects.toMatchObject({
    code: 'file-unreadable',
    scope: 'item',
    message,
  });
});
