/** A busy cluster is no wrong password, and a password that has become wrong does not lock its user. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Administration } from '../../../../../src/adapters/cloudhsm/admin/administration.ts';
import { KeyQuorums } from '../../../../../src/adapters/cloudhsm/admin/key-quorums.ts';
import { nativeTool } from '../../../../../src/adapters/cloudhsm/admin/native-tool.ts';
import type { KeyRecord } from '../../../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../../../src/primitives/keys/secret.ts';
import { RefusedPins } from '../../../../../src/primitives/storage/refused-pins.ts';
import { folderOfTest } from '../../../../support/runner/test-folders.ts';

const PIN = new Secret('admin1:pass-word-1');
const BUSY = '{"error_code":1,"data":"Received error response code from Server. Response Code: 187"}';
const REFUSED = '{"error_code":1,"data":"refused"}';
const KEYS = '{"error_code":0,"data":{"matched_keys":[]}}';
const USERS = '{"error_code":0,"data":{"users":[{"username":"admin1","role":"crypto-user","locked":"false"}]}}';

/** The tool gives these answers to the commands with a login, and then repeats the last one. */
function cluster(...answers: readonly string[]) {
  const home = folderOfTest();
  const [path, log] = [join(home, 'cli'), join(home, 'logins')];
  const cases = answers.map((answer, at) => `${at + 1 === answers.length ? '*' : at + 1}) echo '${answer}';;`);
  const script = `[ "$1" = user ] && { echo '${USERS}'; exit; }
    read n <'${log}'; n=$((n + 1)); echo $n >'${log}'; case $n in ${cases.join(' ')} esac`;
  writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o700 });
  writeFileSync(log, '0\n');
  const open = (): Administration =>
    new Administration({
      device: 'cluster',
      serial: 'S',
      tool: nativeTool({ device: 'cluster', path, timeoutMs: 20_000 }),
      sessionCommand: '',
      pins: { admin: null, 'crypto-user': PIN },
      home,
      retryPin: false,
      settle: { reads: 1, intervalMs: 0 },
      nodes: null,
    });
  const remembered = () => new RefusedPins(home).recall('S/crypto-user', PIN);
  return { open, remembered, logins: () => Number(readFileSync(log, 'utf8')) };
}

test('a busy answer is repeated, at the login and at a later read', async () => {
  expect(await cluster(BUSY, KEYS, BUSY, KEYS).open().keys([])).toEqual([]);
});

test.each([BUSY, 'Error: Response Code: 187'])(
  'a cluster that keeps answering %s leaves no refusal behind',
  async (busy) => {
    const { open, remembered } = cluster(busy, busy, busy, KEYS);
    const admin = open();
    await expect(admin.keys([])).rejects.toMatchObject({ code: 'device-busy', outcome: 'not-applied' });
    expect(remembered()).toBeUndefined();
    expect(await admin.keys([])).toEqual([]);
  },
);

test('a refusal that names the key with the reference 187 is not repeated', async () => {
  const { open, logins } = cluster(KEYS, '{"error_code":1,"data":"refused for key 0x00000000000000bb"}');
  await expect(open().keys([])).rejects.toMatchObject({ code: 'device-refused' });
  expect(logins()).toBe(2);
});

test('a busy cluster does not show that a new password is wrong', async () => {
  await expect(cluster(BUSY).open().accepts('crypto-user', PIN, 'change')).rejects.toMatchObject({
    code: 'device-busy',
  });
});

test('a change is not repeated after a busy answer', async () => {
  const { open, logins } = cluster(KEYS, BUSY);
  const change = open().change('share', { args: ['key', 'share'], as: 'crypto-user' }, async () => true);
  await expect(change).rejects.toMatchObject({ code: 'outcome-unknown' });
  expect(logins()).toBe(2);
});

test('a password that somebody changes under ten waiting commands is sent only twice more', async () => {
  const { open, logins } = cluster(KEYS, REFUSED);
  const admin = open();
  await Promise.allSettled(Array.from({ length: 10 }, () => admin.keys([])));
  await expect(open().keys([])).rejects.toMatchObject({ code: 'login-remembered' });
  expect(logins()).toBe(3);
});

test('the commands behind one that is refused for another reason still run', async () => {
  const admin = cluster(KEYS, REFUSED, KEYS).open();
  const results = await Promise.allSettled([1, 2, 3].map(() => admin.keys([])));
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled']);
});

test('a refused login is named as the reason for unknown quorums', async () => {
  const quorums = new KeyQuorums(cluster(REFUSED).open());
  await quorums.addTo({ class: 'secret' } as KeyRecord);
  expect(await quorums.notes()).toEqual([expect.stringMatching(/was refused.*--retry-pin/)]);
});
