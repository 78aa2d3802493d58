import { rmSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { MigrationFixture, trusting, waits } from '../../support/migration/migration-fixture.ts';
import { CK, CLASS, MECHANISM, PlainModule, type Template } from '../../support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { SOURCE_PIN, softHsmMigration } from '../../support/modules/softhsm-migration.ts';
import { atDay } from '../../support/playbooks/playbook-fixture.ts';
import { WITHOUT_SWITCH_OFF } from '../../support/yubihsm/working-keys.ts';

const P256 = Buffer.from('06082a8648ce3d030107', 'hex');
const FIXED: Template = [[CK.MODIFIABLE, false]];
const LISTS = `keys: keys.csv\n${trusting('signer')}\n`;

const token = (name: string, label: string): string =>
  `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${label}, pin: { env: ${name.toUpperCase()}_PIN } }\n`;
const on = (...flags: number[]): Template => flags.map((flag) => [flag, true] as const);
const off = (...flags: number[]): Template => flags.map((flag) => [flag, false] as const);

// In CI, gate/out-of-service.long.test.ts retires such keys on a simulated token.
test('keys that are not modifiable and have no id reach the same end as ordinary ones', async () => {
  const { dir, env } = softHsmMigration();
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const fixture = new MigrationFixture(token('source', 'old-hsm') + token('target', 'new-hsm'), env);
  const module = PlainModule.load(SOFTHSM_MODULE);
  const session = module.open('old-hsm', SOURCE_PIN);
  const secret = (label: string, more: Template) =>
    module.generate(session, MECHANISM.AES_KEY_GEN, [
      [CK.LABEL, label],
      [CK.VALUE_LEN, 32],
      ...on(CK.TOKEN, CK.SENSITIVE),
      ...more,
    ]);
  secret('data', [...on(CK.EXTRACTABLE), ...FIXED]);
  secret('archive', [...off(CK.EXTRACTABLE), ...FIXED]);
  secret('orders', on(CK.EXTRACTABLE));
  module.generatePair(
    session,
    MECHANISM.EC_KEY_PAIR_GEN,
    [[CK.LABEL, 'signer'], [CK.EC_PARAMS, P256], ...on(CK.TOKEN), ...FIXED],
    [[CK.LABEL, 'signer'], ...on(CK.TOKEN, CK.SENSITIVE), ...off(CK.DECRYPT, CK.UNWRAP), ...FIXED],
  );
  // Only the public key of this pair is not modifiable.
  const name: Template = [
    [CK.LABEL, 'mail'],
    [CK.ID, Buffer.from([7])],
  ];
  module.generatePair(
    session,
    MECHANISM.RSA_PKCS_KEY_PAIR_GEN,
    [...name, [CK.MODULUS_BITS, 2048], ...on(CK.TOKEN, CK.ENCRYPT), ...FIXED],
    [...name, ...on(CK.TOKEN, CK.SENSITIVE, CK.EXTRACTABLE, CK.DECRYPT)],
  );
  const decrypting = (): string[] => {
    const now = module.open('old-hsm', SOURCE_PIN);
    const keys = [CLASS.SECRET_KEY, CLASS.PRIVATE_KEY].flatMap((each) =>
      module.objects(now, [
        [CK.CLASS, each],
        [CK.DECRYPT, true],
      ]),
    );
    return keys.map((key) => module.read(now, key, CK.LABEL).toString()).sort();
  };
  fixture.write('keys.csv', 'label,new-id\ndata,\narchive,\norders,\nsigner,01\nmail,\n');
  const inputs = '  subject: "CN={label}"\n  wrapping_bits: 2048';
  fixture.describe(`${LISTS}without-switch-off: false\n${WITHOUT_SWITCH_OFF}\n${inputs}`);

  const warning = /cannot disable 3 keys \(archive, data, signer\) on "?source"?, so no failing application/;
  expect((await fixture.keyferry('survey')).stdout).toMatch(warning);
  expect((await fixture.keyferry('migrate', '--dry-run', '--verbose')).stdout).toMatch(warning);
  await fixture.migrate(0);

  expect((await fixture.retire(3, 1)).runs).toEqual([]);
  const plain = await fixture.keyferry(
    'run',
    'retire-keys-2-stop-decrypting',
    '-i',
    'prefix=data',
    '-i',
    'unused=nobody, says Treasury',
    '--yes',
  );
  expect([plain.code, plain.stdout + plain.stderr]).toEqual([3, expect.stringContaining('without-switch-off: false')]);

  fixture.describe(`${LISTS}${WITHOUT_SWITCH_OFF}\n${inputs}`);
  expect((await fixture.retire(0, 1)).stages).toMatchObject([{ summary: { move: 2, block: 0 } }]);
  const { stdout } = await fixture.keyferry('retire', '--step', '2', '--dry-run', '--items');
  expect(stdout).toMatch(/disable +2 keys.*\n +record +3 keys/);
  expect(stdout).toMatch(/^data .* will be recorded as unused\n(.*\n)*orders .* will be disabled$/m);
  const run = (await fixture.retire(0, 2)).runs[0]?.run ?? '';
  expect(decrypting()).toEqual(['archive', 'data']);
  expect((await fixture.keyferry('status', '--items')).stdout).not.toMatch(/disabled/);
  expect((await fixture.keyferry('overview')).stdout).toMatch(/2 +. disabled\n +3 +. stated to be unused/);

  await fixture.json(0, 'rollback', run, '--yes');
  expect(decrypting()).toEqual(['archive', 'data', 'mail', 'orders']);
  expect(await fixture.retire(0, 3, '--dry-run')).toMatchObject({
    runs: [],
    standing: { decryptOnly: 2, working: 3 },
  });

  await fixture.retire(0, 2);
  expect(waits(await fixture.retire(4, 3))).toEqual(['step']);
  await atDay(31, async () => {
    expect(waits(await fixture.retire(4, 3))).toEqual(['signatures']);
    await fixture.sign();
    expect(await fixture.retire(0, 3)).toMatchObject({ check: { canGo: true }, standing: { destroyed: 5 } });
    expect(await fixture.migrate(0)).toMatchObject({ runs: [], next: expect.stringMatching(/^keyferry evidence/) });
    await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
  });
  const now = module.open('old-hsm', SOURCE_PIN);
  expect([CLASS.SECRET_KEY, CLASS.PRIVATE_KEY].flatMap((each) => module.objects(now, [[CK.CLASS, each]]))).toEqual([]);
});
