/** Different keys with one label and no id, as the samples of some vendors create them. */
import { expect, test } from 'vitest';
import { CKA } from '../../src/adapters/pkcs11/module/constants.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture, work } from '../support/migration/migration-fixture.ts';
import { generateSecret, onToken } from '../support/pkcs11/application-keys.ts';
import { makeRsa, shown } from '../support/pkcs11/cryptoki-module.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';

function generatePair(fixture: MigrationFixture, isExportable: boolean, half: string): Promise<unknown> {
  const uses = { SENSITIVE: true, EXTRACTABLE: isExportable, SIGN: true, DECRYPT: false, UNWRAP: false };
  return onToken(fixture, 'source', (token) =>
    makeRsa(token, { TOKEN: true, LABEL: half }, { TOKEN: true, LABEL: 'signer', ...uses }),
  );
}

test('secret keys move, the check gives a verdict, and two rows are told how to name one', async () => {
  const fixture = new MigrationFixture();
  for (const _ of [1, 2]) await generateSecret(fixture, 'generated', { attributes: { ID: '' } });
  expect(work(await fixture.migrate(0))).toEqual({ move: 2 });
  // A rollback could not tell the two keys apart once they are disabled.
  expect(await screenOf(fixture, 'retire', '--step', '1', '--yes')).toMatch(/^exit 3.*give one of them an id/);
  fixture.write('keys.csv', 'label,owner\ngenerated,HR\ngenerated,Payments\n');
  fixture.describe('keys: keys.csv');
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/2 keys on source .* give one of them an id or a label/);
});

test('a successor counts only for its own key, and the other key gets one when it has a name', async () => {
  const fixture = new MigrationFixture();
  await generatePair(fixture, false, 'first');
  await fixture.migrate(4);
  await generatePair(fixture, false, 'second');
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit [34].*give one of them an id or a label/);
  const { counts } = await fixture.json<{ counts: Record<string, number> }>(5, 'check');
  expect(counts['open-trust']).toBe(1);
  expect(await fixture.labels('target')).toEqual(['signer']);
  await onToken(fixture, 'source', async (token) => {
    const { module, session } = token;
    const [half = 0n] = module.findObjects(session, template({ LABEL: 'second' }));
    const MODULUS = shown(token, half, CKA.MODULUS) ?? new Uint8Array();
    const [key = 0n] = module.findObjects(session, template({ LABEL: 'signer', MODULUS }));
    await module.C_SetAttributeValue(session, key, template({ LABEL: 'other' }));
  });
  await fixture.migrate(4);
  expect(await fixture.labels('target')).toEqual(['other', 'signer']);
  expect(await fixture.json(5, 'check')).toMatchObject({ counts: { 'open-trust': 2 } });
});

test('private keys move, but are not disabled, because then nothing would tell them apart', async () => {
  const fixture = new MigrationFixture();
  for (const half of ['first', 'second']) await generatePair(fixture, true, half);
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit 0.*retire will refuse both; give one of them/);
  expect(await screenOf(fixture, 'retire', '--step', '1', '--yes')).toMatch(/^exit 3.*give one of them an id/);
  expect(await fixture.labels('source', 'key.sign')).toEqual(['signer', 'signer']);
});

test('secret keys that nobody can rename or disable are retired by the statement', async () => {
  const fixture = new MigrationFixture();
  for (const _ of [1, 2]) await generateSecret(fixture, 'generated', { attributes: { ID: '', MODIFIABLE: false } });
  fixture.describe('inputs: { elsewhere: none, unused: confirmed }');
  await fixture.migrate(0);
  await fixture.retire(0, 2);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  expect([await fixture.labels('source'), await fixture.labels('target')]).toEqual([[], ['generated', 'generated']]);
});

test('one row leaves neither of two such keys behind, and a row for each leaves both', async () => {
  const fixture = new MigrationFixture();
  for (const _ of [1, 2]) await generateSecret(fixture, 'generated', { attributes: { ID: '' } });
  const row = 'generated,Security office,a test key\n';
  fixture.write('leave.csv', `label,by,reason\n${row}`);
  fixture.describe('leave: leave.csv');
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*covers none; give each of them a row/);
  fixture.write('leave.csv', `label,by,reason\n${row}${row}`);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 0/);
});
