/** A Luna key with a usage limit stops working when its uses are spent. */
import { expect, test } from 'vitest';
import { ulongAttribute, ulongOf } from '../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKM, LUNA_CKA } from '../../src/adapters/pkcs11/module/constants.ts';
import { MigrationFixture, preparedOnce, simulated } from '../support/migration/migration-fixture.ts';
import { generateSecret, onToken } from '../support/pkcs11/application-keys.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { soakTest } from '../support/runner/sizes.ts';

const more = [ulongAttribute(LUNA_CKA.USAGE_LIMIT, 500), ulongAttribute(LUNA_CKA.USAGE_COUNT, 0)];
const LABELS = ['moved', 'replaced', 'signer', 'mac'];

const limited = preparedOnce(async () => {
  const fixture = new MigrationFixture(
    simulated('source', 'luna-classic', ', key-export: true') + simulated('target', 'pkcs11'),
  );
  await generateSecret(fixture, 'moved', { more });
  await generateSecret(fixture, 'replaced', { more, attributes: { EXTRACTABLE: false } });
  const attributes = { ENCRYPT: false, DECRYPT: false, SIGN: true };
  await generateSecret(fixture, 'mac', { more, attributes, mechanism: CKM.GENERIC_SECRET_KEY_GEN });
  // Only a signature shows the public key of this private key.
  await onToken(fixture, 'source', ({ module, session }) =>
    module.C_GenerateKeyPair(
      session,
      { type: CKM.EC_KEY_PAIR_GEN },
      template({ TOKEN: false, EC_PARAMS: Buffer.from('06082a8648ce3d030107', 'hex') }),
      [
        ...template({ TOKEN: true, LABEL: 'signer', ID: 'signer', SIGN: true, SENSITIVE: true, EXTRACTABLE: true }),
        ...more,
      ],
    ),
  );
  return fixture;
});

const spent = (fixture: MigrationFixture) =>
  onToken(fixture, 'source', ({ module, session }) =>
    LABELS.map((label) => {
      const [key = 0n] = module.findObjects(session, template({ LABEL: label }));
      return ulongOf(module.C_GetAttributeValue(session, key, [LUNA_CKA.USAGE_COUNT])[0]?.value ?? null);
    }),
  );

test('no command uses such a key before the loss of its limit is accepted', async () => {
  const fixture = await limited();
  await fixture.json(0, 'keys', 'source');
  await fixture.json(0, 'survey');
  const { code, stdout } = await fixture.keyferry('migrate', '--yes');
  expect([code, stdout]).toEqual([3, expect.stringMatching(/usage limit is 500.*up to 10 .*allow_lost=usage-limit/)]);
  await fixture.json(5, 'check');
  expect([await spent(fixture), await fixture.labels('target')]).toEqual([[0, 0, 0, 0], []]);
});

test('with the consent, each command spends no more uses than the plan says', async () => {
  const fixture = await limited();
  fixture.describe('inputs: { allow_lost: usage-limit, elsewhere: "nothing, says Operations" }');
  let before = await spent(fixture);
  for (const command of ['migrate --dry-run', 'migrate -y', 'check', 'retire --step 1 -y']) {
    const { code, stdout } = await fixture.keyferry(...command.split(' '));
    expect(code, stdout).toBe(0);
    if (command.startsWith('migrate')) expect(stdout).toContain('up to 10 of its uses (40 of a key that signs)');
    const after = await spent(fixture);
    for (const [at, label] of LABELS.entries())
      expect((after[at] ?? 0) - (before[at] ?? 0), `${command}: ${label}`).toBeLessThanOrEqual(
        ['mac', 'signer'].includes(label) ? 40 : 10,
      );
    before = after;
  }
  expect(before).not.toContain(0);
});

soakTest('a single playbook takes the consent as an input', async () => {
  const fixture = await limited();
  const consent = ['-i', 'allow_lost=usage-limit'];
  await fixture.json(0, 'run', 'to-hsm', '-i', 'prefix=moved', '--yes', ...consent);
  const before = await spent(fixture);
  expect(await fixture.json(5, 'check')).toMatchObject({ counts: { same: 1 } });
  expect(await spent(fixture)).toEqual(before);
});
