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

test('the default templates reach the destruction without a word in allow_lost', async () => {
  const fixture = new MigrationFixture(
    simulated('source', 'luna-classic', ', key-export: true') + simulated('target', 'cloudhsm'),
  );
  await onToken(fixture, 'source', async ({ module, session }) => {
    for (const [type, LABEL] of [
      [CKM.AES_KEY_GEN, 'Generated AES Key'],
      [CKM.GENERIC_SECRET_KEY_GEN, 'GENERIC SECRET Key'],
    ] as const)
      await module.C_GenerateKey(session, { type }, template({ ...SECRET, ...ALL_USES, LABEL, VALUE_LEN: 32 }));
    const rsa = {
      MODULUS_BITS: 2048,
      PUBLIC_EXPONENT: Uint8Array.of(1, 0, 1),
      ENCRYPT: true,
      VERIFY: true,
      WRAP: true,
    };
    await module.C_GenerateKeyPair(
      session,
      { type: CKM.RSA_PKCS_KEY_PAIR_GEN },
      template({ ...STORED, ...rsa, LABEL: 'RSA Public Key' }),
      template({ ...SECRET, DECRYPT: true, SIGN: true, UNWRAP: true, LABEL: 'RSA Private Key' }),
    );
    for (const [name, EXTRACTABLE] of [
      ['ECDSA', true],
      ['Fixed', false],
    ] as const)
      await module.C_GenerateKeyPair(
        session,
        { type: CKM.EC_KEY_PAIR_GEN },
        template({
          ...STORED,
          EC_PARAMS: parametersOf('P-256'),
          ENCRYPT: true,
          VERIFY: true,
          DERIVE: true,
          LABEL: `${name} Public Key`,
        }),
        template({ ...SECRET, EXTRACTABLE, DECRYPT: true, SIGN: true, DERIVE: true, LABEL: `${name} Private Key` }),
      );
  });
  fixture.describe(`inputs: { wrapping_bits: 2048, elsewhere: "no data is under these keys, says the Payments team" }
decisions: [{ keys: [Fixed Private Key], trust-statement: "all verifiers have the new key, says the Web team" }]`);

  const plan = await fixture.migrate(0);
  expect(waits(plan)).toEqual([]);
  // CloudHSM has no C_SignRecover.
  expect(plan.stages.flatMap(({ diff }) => diff).filter(({ effect }) => effect !== 'none')).toMatchObject([
    { attribute: 'sign-recover', names: ['RSA Private Key'] },
  ]);
  await fixture.retire(0, 1);
  await fixture.retire(0, 2);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await fixture.retire(0, 3, '--skip-wait');
  expect([await fixture.labels('source'), (await fixture.labels('target')).length]).toEqual([[], 5]);
});
