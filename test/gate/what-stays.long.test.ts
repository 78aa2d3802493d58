/** Only something that stays, and that the gate sees and understands, lets a key go. */
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { editFile, readFile, STATED, screenOf } from '../support/files/listed-data.ts';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { MigrationFixture, preparedOnce, simulated } from '../support/migration/migration-fixture.ts';

const KEY = 'payments-0001';
const ITEM = '${{ key }}';
const DELETE = { do: 'source.delete-key', with: { key: ITEM } };
const FIND_COPY = { id: 'copy', do: 'target.find-key', with: { name: KEY } };
const DELETE_COPY = { do: 'target.delete-key', with: { key: '${{ steps.copy.key }}' } };

const moved = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('payments-', 1);
  fixture.describe(STATED);
  await fixture.migrate(0);
  return fixture;
});

function runSteps(fixture: MigrationFixture, each: readonly object[], ...options: string[]): Promise<string> {
  const devices = { source: 'pkcs11', target: 'pkcs11' };
  fixture.write('own.yaml', JSON.stringify({ keyferry: 1, playbook: 'own', devices, keys: { from: 'source' }, each }));
  return screenOf(fixture, 'run', 'own.yaml', '--yes', ...options);
}

test('a copy that the same run destroys does not vouch for its source', async () => {
  const fixture = await moved();
  const screen = await runSteps(fixture, [
    { do: 'target.require-successor', with: { like: ITEM } },
    FIND_COPY,
    DELETE,
    DELETE_COPY,
  ]);
  expect(screen).toMatch(/^exit 3: .*no other device that keeps its keys/);
  expect([await fixture.labels('source'), await fixture.labels('target')]).toEqual([[KEY], [KEY]]);
});

test('a playbook that finds a key and deletes it is not called done before', async () => {
  const fixture = await moved();
  const screen = await runSteps(fixture, [FIND_COPY, DELETE_COPY], '--override', 'nobody uses the copy');
  expect(screen).not.toContain('done before');
  expect([await fixture.labels('source'), await fixture.labels('target')]).toEqual([[KEY], []]);
});

test('a playbook deletes no key while a run cannot be read', async () => {
  const fixture = await moved();
  const [run] = readdirSync(join(fixture.dir, '.keyferry/runs'));
  fixture.write(`.keyferry/runs/${run}/journal.db`, 'damaged');
  expect(await runSteps(fixture, [DELETE])).toMatch(new RegExp(`^exit 3: .*run ${run} cannot be read`));
  expect(await fixture.labels('source')).toEqual([KEY]);
});

test.each([
  ['check', '"format":1', '"format":2'],
  ['check', '"kind":"check"', '"kind":"hold"'],
  ['check', '"finding":"same"', '"finding":"on-hold"'],
  ['answers', '"format":1', '"format":2'],
])('a record of the kind %s with %s changed to %s blocks the gate, and is not overwritten', async (kind, old, next) => {
  const fixture = await moved();
  const name = readdirSync(join(fixture.dir, '.keyferry/ledger')).find((each) => each.startsWith(kind));
  const path = `.keyferry/ledger/${name}`;
  editFile(fixture, path, old, next);
  const content = readFile(fixture, path);
  expect((await fixture.json<CheckDocument>(5, 'check')).counts).toEqual({ 'unknown-needs': 1 });
  expect(await screenOf(fixture, 'overview')).toContain('newer version');
  await fixture.migrate(4);
  await fixture.retire(4, 1);
  expect(await runSteps(fixture, [DELETE])).toMatch(/^exit 3: .*newer version/);
  const [run = ''] = readdirSync(join(fixture.dir, '.keyferry/runs'));
  expect(await screenOf(fixture, 'rollback', run, '--yes')).toContain('newer version');
  expect([await fixture.labels('source', 'key.encrypt'), await fixture.labels('target')]).toEqual([[KEY], [KEY]]);
  expect(readFile(fixture, path)).toEqual(content);
});

test('no decision clears a device with a record of an unknown kind, and hidden files do not count', async () => {
  const fixture = await moved();
  const path = '.keyferry/ledger/hold-0123456789abcdef.jsonl';
  fixture.write(path, '{"format":1}\n');
  fixture.write('.keyferry/ledger/._check-0123456789abcdef.jsonl', 'attributes of a file system');
  fixture.write('leave.csv', `label,by,reason\n${KEY},Security office,it is unused\n`);
  const { problems } = await fixture.json<CheckDocument>(5, 'check', '--leave', 'leave.csv');
  expect(problems).toEqual([expect.stringContaining(path)]);
  rmSync(join(fixture.dir, path));
  await fixture.json(0, 'check');
});

test('a tried backup still counts for an HMAC key in AWS KMS after the key is disabled', async () => {
  const account = simulated('target', 'kms', `, quotas: ${JSON.stringify(NO_QUOTAS)}`);
  const folder = '  parcel: { adapter: parcel, driver: folder, path: backup }\n';
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('spare', 'pkcs11') + account + folder);
  const hmac = { type: 'generic-secret', bits: 256, label: KEY, id: '01', extractable: true };
  const prepare = [{ do: 'source.generate-key', with: hmac }];
  fixture.write('own.yaml', JSON.stringify({ keyferry: 1, playbook: 'own', devices: { source: 'pkcs11' }, prepare }));
  await fixture.json(0, 'run', 'own.yaml', '--home', 'application', '--yes');
  mkdirSync(join(fixture.dir, 'backup'), { mode: 0o700 });
  const onSpare = ['--device', 'target=spare', '-i', 'name=spare', '--yes'];
  const opened = await screenOf(fixture, 'run', 'handover-1-open', '-i', 'folder=backup', ...onSpare);
  const [fingerprint] = /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/.exec(opened) ?? [];
  await fixture.json(0, 'run', 'hsm-backup', '-i', `fingerprint=${fingerprint}`, '--yes');
  await fixture.json(0, 'run', 'hsm-backup-trial', ...onSpare);
  fixture.describe('inputs: { hmac_hash: sha256 }');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  expect((await fixture.json<CheckDocument>(0, 'check')).counts).toEqual({ same: 1 });
});

test('a copy does not count as the reader of a file whose format cannot be read', async () => {
  const fixture = await moved();
  fixture.write('deks.csv', `path,key\ndek,${KEY}\n`);
  mkdirSync(join(fixture.dir, 'dek'));
  fixture.describe(`deks: deks.csv\n${STATED}`);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit [1-8]: .*The listed file \S+dek/);
});
