/** Nobody is asked about the data of a key that can only sign, from its successor to its destruction. */
import { expect, test } from 'vitest';
import { CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import { parametersOf } from '../../src/primitives/keys/curve.ts';
import { inHsm } from '../sequences/device-keys.ts';
import { MigrationFixture, trusting } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';

test.each([
  ['alone', [], ['data-0001']],
  [
    'beside a key with its own statement',
    ['decisions: [{ keys: [data-0001], elsewhere: "nothing, says Operations" }]'],
    [],
  ],
])('an EC key with uses that mean nothing is destroyed without a statement, %s', async (_, lines, staying) => {
  const fixture = new MigrationFixture();
  await fixture.fill('data-', 1);
  const name = { TOKEN: true, LABEL: 'signer', ID: Buffer.of(7) };
  const uses = { SIGN: true, DECRYPT: true, UNWRAP: true, DERIVE: false };
  await inHsm(`${fixture.dir}/simulated/source`, ({ module, session }) =>
    module.C_GenerateKeyPair(
      session,
      { type: CKM.EC_KEY_PAIR_GEN },
      template({ ...name, VERIFY: true, EC_PARAMS: parametersOf('P-256') }),
      template({ ...name, PRIVATE: true, SENSITIVE: true, EXTRACTABLE: false, ...uses }),
    ),
  );
  fixture.describe([trusting('signer'), 'inputs: { without_csr: true }', ...lines].join('\n'));
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  const { openWork = [] } = await fixture.retire(4, 3, '--skip-wait');
  const asked = openWork.filter(({ what }) => what === 'last-statement').flatMap(({ objects }) => objects);
  expect(asked).toEqual(staying);
  await fixture.sign();
  await fixture.keyferry('retire', '--step', '3', '--skip-wait', '--yes');
  expect(await fixture.labels('source')).toEqual(staying);
});
