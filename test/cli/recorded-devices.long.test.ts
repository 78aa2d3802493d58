/** Migrates keys that meet the refusals of real devices, and follows what the screens say. */
import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { ulongAttribute } from '../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { onToken } from '../support/pkcs11/application-keys.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { soakTest } from '../support/runner/sizes.ts';

const toFipsCluster = () =>
  new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'cloudhsm', ', fips: true'));

function createSecret(fixture: MigrationFixture, label: string, keyType: number, bytes: number) {
  const isCipher = keyType === CKK.DES2;
  const uses = { ENCRYPT: isCipher, DECRYPT: isCipher, SIGN: !isCipher, VERIFY: !isCipher, WRAP: false, UNWRAP: false };
  return onToken(fixture, 'source', ({ module, session }) =>
    module.C_CreateObject(session, [
      ulongAttribute(CKA.CLASS, CKO.SECRET_KEY),
      ulongAttribute(CKA.KEY_TYPE, keyType),
      ...template({
        TOKEN: true,
        LABEL: label,
        ID: label,
        SENSITIVE: true,
        EXTRACTABLE: true,
        VALUE: randomBytes(bytes),
        ...uses,
      }),
    ]),
  );
}

test('HMAC keys with a type of their own arrive as generic secrets, but only with consent', async () => {
  const fixture = toFipsCluster();
  await createSecret(fixture, 'short', CKK.SHA256_HMAC, 32);
  await createSecret(fixture, 'long', CKK.SHA512_HMAC, 64);
  expect(await fixture.keyferry('migrate', '--yes')).toMatchObject({
    code: 3,
    stdout: expect.stringMatching(/allow_lost.{1,3}hmac-type/),
  });
  expect(await fixture.labels('target')).toEqual([]);
  fixture.describe('inputs: { allow_lost: hmac-type }');
  await fixture.migrate(0);
  await fixture.json(0, 'verify');
  await fixture.migrate(0, '--home', 'other-state');
  expect(await fixture.labels('target', 'key.type == "generic-secret"')).toEqual(['long', 'short']);
});

soakTest('triple-DES keys that cannot move get AES successors', async () => {
  const fixture = toFipsCluster();
  await createSecret(fixture, 'two-key', CKK.DES2, 16);
  await fixture.fill('fixed-', 1, { type: 'des3', isExportable: false });
  await fixture.fill('moving-', 1, { type: 'des3' });
  expect(await fixture.keyferry('migrate', '--yes')).toMatchObject({
    code: 3,
    stdout: expect.stringMatching(/type.{1,3}aes-256/),
  });
  const inputs = 'inputs: { type: aes-256, elsewhere: "nothing else, says Operations" }';
  fixture.describe(`${inputs}\ndecisions: [{ keys: [moving-0001], allow-lost: "encrypt,wrap" }]`);
  await fixture.migrate(0);
  expect(await fixture.labels('target', 'key.type == "aes"')).toEqual(['fixed-0001', 'two-key']);
  expect(await fixture.labels('target', 'key.type == "des3"')).toEqual(['moving-0001']);
});

soakTest('an extractable triple-DES key with a successor blocks no later migrate', async () => {
  const fixture = toFipsCluster();
  await fixture.fill('old-', 1, { type: 'des3' });
  const inputs = ['prefix=old-', 'type=aes-256', 'also_extractable=true'].flatMap((input) => ['-i', input]);
  expect(await fixture.keyferry('run', 'replace-keys', '--yes', ...inputs)).toMatchObject({ code: 0 });
  fixture.describe('inputs: { elsewhere: "nothing else, says Operations" }');
  await fixture.migrate(0);
});
