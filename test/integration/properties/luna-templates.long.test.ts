/**
 * Takes keys with the default templates of Thales from a simulated Luna to a simulated CloudHSM. The uses, the labels
 * and the missing ids are those of pycryptoki/default_templates.py (https://github.com/ThalesGroup/pycryptoki).
 */
import { expect, test } from 'vitest';
import { CKM } from '../../../src/adapters/pkcs11/module/constants.ts';
import { parametersOf } from '../../../src/primitives/keys/curve.ts';
import { MigrationFixture, simulated, waits } from '../../support/migration/migration-fixture.ts';
import { onToken } from '../../support/pkcs11/application-keys.ts';
import { template } from '../../support/pkcs11/cryptoki-templates.ts';

const STORED = { TOKEN: true, PRIVATE: true };
const SECRET = { ...STORED, SENSITIVE: true, EXTRACTABLE: true };
const ALL_USES = { ENCRYPT: true, DECRYPT: true, SIGN: true, VERIFY: true, WRAP: true, UNWRAP: true, DERIVE: true };

type Token = Parameters<Parameters<typeof onToken>[2]>[0];

const lunaToCluster = (): MigrationFixture =>
  new MigrationFixture(simulated('source', 'luna-classic', ', key-export: true') + simulated('target', 'cloudhsm'));

const generateSecret = ({ module, session }: Token, LABEL: string, type: number = CKM.AES_KEY_GEN) =>
  module.C_GenerateKey(session, { type }, template({ ...SECRET, ...ALL_USES, LABEL, VALUE_LEN: 32 }));

const RSA = { MODULUS_BITS: 2048, PUBLIC_EXPONENT: Uint8Array.of(1, 0, 1), ENCRYPT: true, VERIFY: true, WRAP: true };
const EC = { EC_PARAMS: parametersOf('P-256'), ENCRYPT: true, VERIFY: true, DERIVE: true };

const generateRsa = ({ module, session }: Token, LABEL: string) =>
  module.C_GenerateKeyPair(
    session,
    { type: CKM.RSA_PKCS_KEY_PAIR_GEN },
    template({ ...STORED, ...RSA, LABEL: 'RSA Public Key' }),
    template({ ...SECRET, DECRYPT: true, SIGN: true, UNWRAP: true, LABEL }),
  );

const generateEc = ({ module, session }: Token, name: string, EXTRACTABLE: boolean) =>
  module.C_GenerateKeyPair(
    session,
    { type: CKM.EC_KEY_PAIR_GEN },
    template({ ...STORED, ...EC, LABEL: `${name} Public Key` }),
    template({ ...SECRET, EXTRACTABLE, DECRYPT: true, SIGN: true, DERIVE: true, LABEL: `${name} Private Key` }),
  );

test('the default templates reach the destruction without a word in allow_lost', async () => {
  const fixture = lunaToCluster();
  await onToken(fixture, 'source', async (token) => {
    await generateSecret(token, 'Generated AES Key');
    await generateSecret(token, 'GENERIC SECRET Key', CKM.GENERIC_SECRET_KEY_GEN);
    await generateRsa(token, 'RSA Private Key');
    await generateEc(token, 'ECDSA', true);
    await generateEc(token, 'Fixed', false);
  });
  fixture.describe(`inputs: { wrapping_bits: 2048, elsewhere: "no data is under these keys, says the Payments team" }
decisions:
  - { keys: [Fixed Private Key], trust-statement: "all verifiers have the new key, says the Web team" }
  - { keys: [Generated AES Key], extractable: true, decided-by: Payments }`);

  const plan = await fixture.migrate(0);
  expect(waits(plan)).toEqual([]);
  // CloudHSM has no C_SignRecover.
  expect(plan.stages.flatMap(({ diff }) => diff).filter(({ effect }) => effect !== 'none')).toMatchObject([
    { attribute: 'sign-recover', names: ['RSA Private Key'] },
  ]);
  await fixture.retire(0, 1);
  await fixture.retire(0, 2);
  // Neither an id nor a label ties the public keys to their pairs, and a disabled EC key no longer shows its point.
  await fixture.json(0, 'check');
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  const { check } = await fixture.retire(0, 3, '--skip-wait');
  expect(check?.sentence).toContain('only public keys or certificates of destroyed keys');
  expect((await fixture.migrate(0, '--dry-run')).stages).toEqual([]);
  expect([await fixture.labels('source'), (await fixture.labels('target')).length]).toEqual([[], 5]);
});

test('keys that share a default label keep their own routes, public keys and rows', async () => {
  const fixture = lunaToCluster();
  await onToken(fixture, 'source', async (token) => {
    for (const label of ['AES Key', 'AES Key']) await generateSecret(token, label);
    for (const label of ['retired', 'working']) await generateRsa(token, label);
    for (const isExportable of [true, false]) await generateEc(token, 'ECDSA', isExportable);
  });
  fixture.describe('inputs: { wrapping_bits: 2048 }');

  const { stages } = await fixture.migrate(3);
  expect(stages.flatMap(({ blocked }) => blocked)).toMatchObject([
    { count: 1, examples: ['ECDSA Private Key'], reason: expect.stringContaining('a label of its own') },
  ]);
  const { items } = await fixture.json<{ items: { label: string; result: string }[] }>(0, 'report', '--all');
  expect(items.filter(({ label }) => label === 'AES Key').map(({ result }) => result)).toEqual(['moved', 'moved']);

  fixture.write('keys.csv', 'label\nretired\n');
  fixture.describe('keys: keys.csv');
  const encrypting = () =>
    onToken(fixture, 'source', ({ module, session }) =>
      module.findObjects(session, template({ LABEL: 'RSA Public Key', ENCRYPT: true })),
    );
  const { stages: steps } = await fixture.retire(0, 1);
  expect(await encrypting()).toHaveLength(1);
  await fixture.json(0, 'rollback', steps[0]?.run ?? '', '--yes');
  expect(await encrypting()).toHaveLength(2);
});
