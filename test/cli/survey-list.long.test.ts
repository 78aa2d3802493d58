/** Tests the CSV of a survey as the list that goes to the owners of the applications. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { storeInHsm } from '../sequences/device-keys.ts';
import { editFile, readFile } from '../support/files/listed-data.ts';
import { withKeyPairs } from '../support/kms/key-pairs.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { soakTest } from '../support/runner/sizes.ts';

async function furtherColumns(fixture: MigrationFixture): Promise<string | undefined> {
  const { stdout } = await fixture.keyferry('survey', '--format', 'csv');
  return /,wave,owner,disposition,decided-by,decision-reason,elsewhere,?(.*)\r\n/.exec(stdout)?.[1];
}

soakTest('the list has a column only for the questions that this migration will ask', async () => {
  const tokens = new MigrationFixture();
  await tokens.fill('pay-', 1);
  expect(await furtherColumns(tokens)).toBe('');
  const signer = { label: 'tls', type: 'ec', uses: ['sign'], isExportable: false } as const;
  const uncertified = await withKeyPairs([signer], simulated('target', 'pkcs11'));
  expect(await furtherColumns(uncertified)).toBe('trust-statement,subject');

  const toKms = await withKeyPairs([{ label: 'mail', type: 'rsa', uses: ['sign', 'decrypt'] }]);
  expect(await furtherColumns(toKms)).toBe('trust-statement,kms-usage,allow-lost');

  const fromYubiHsm = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'pkcs11'));
  await fromYubiHsm.fill('pay-', 1);
  expect(await furtherColumns(fromYubiHsm)).toBe('unused');
});

soakTest('the list names the objects that no key takes along, and works as it is', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 1);
  await fixture.fill('tls-', 1, { type: 'ec-p256' });
  await storeInHsm(join(fixture.dir, 'simulated/source'), '=settings', Buffer.from('mode=test'));
  await fixture.keyferry('survey', '--out', 'keys.csv');
  expect(readFile(fixture, 'keys.csv').toString()).toMatch(/\n'=settings,\w*,data,data,object,/);
  const list = join(fixture.dir, 'keys.csv');
  expect(await fixture.json(0, 'plan', 'to-hsm', '--keys', list, '-i', 'wrapping_bits=2048')).toMatchObject({
    summary: { move: 2, block: 0 },
  });

  fixture.describe('keys: keys.csv\ninputs: { wrapping_bits: 2048 }');
  const { code, stdout, stderr } = await fixture.keyferry('migrate', '--yes', '--allow-plaintext');
  expect([code, stdout]).toEqual([0, expect.stringContaining('source can go: none of its 3 objects needs it.')]);
  expect(stdout + stderr).not.toMatch(/keys\.csv:/);
});

test.each(['yes', '"no data, says Operations"'])(
  'a survey never replaces a list with the answer %s',
  async (answer) => {
    const fixture = new MigrationFixture();
    await fixture.fill('pay-', 1);
    await fixture.keyferry('survey', '--out', 'all.csv');
    expect((await fixture.keyferry('survey', '--out', 'all.csv')).code).toBe(0);
    editFile(fixture, 'all.csv', /,\r\n$/, `,${answer}\r\n`);
    const { code, stderr } = await fixture.keyferry('survey', '--out', 'all.csv');
    expect([code === 0, stderr]).toEqual([false, expect.stringContaining('it was left as it is')]);
    expect(readFile(fixture, 'all.csv').toString()).toContain(answer);
  },
);
