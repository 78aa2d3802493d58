/**
 * Leaves an HSM with `migrate`, `check`, `retire` and `evidence`, and without the name of a playbook.
 *
 * CI has this kind of test in main-job-softhsm.long.test.ts.
 */
import { createCipheriv, randomBytes } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCli } from '../../support/cli/built-cli.ts';
import { MigrationFixture, trusting, waits, work } from '../../support/migration/migration-fixture.ts';
import { aPair, aSecret, see, write } from '../../support/modules/object-kinds.ts';
import { CK, CLASS, KEY, PlainModule } from '../../support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { SOURCE_PIN, softHsmMigration, TARGET_PIN } from '../../support/modules/softhsm-migration.ts';
import { atDay, filesUnder } from '../../support/playbooks/playbook-fixture.ts';
import { sized, soakTest } from '../../support/runner/sizes.ts';

const STATED = 'elsewhere: "no other data, says Security office"';

const token = (name: string, label: string) =>
  `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${label}, pin: { env: ${name.toUpperCase()}_PIN } }\n`;

/** The steps after the keys have arrived. `destroy` runs the commands of the last step. */
async function retireAll(
  fixture: MigrationFixture,
  keys: number,
  destroy: (code: number) => ReturnType<MigrationFixture['retire']>,
) {
  expect(Object.keys(work(await fixture.retire(0, 1)))).toEqual(['retire-1']);
  expect(await fixture.retire(0, 1)).toMatchObject({
    runs: [],
    standing: { inUse: 0, decryptOnly: expect.any(Number) },
  });
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
  expect((await fixture.retire(0, 2)).runs).toMatchObject([{ state: 'done', summary: { total: keys } }]);
  expect(await fixture.migrate(0)).toMatchObject({ state: 'done', runs: [] });
  const early = await fixture.retire(4, 3);
  expect([early.runs, early.waitingFor]).toEqual([
    [],
    [{ what: 'step', text: expect.stringContaining('may be destroyed after') }],
  ]);
  expect(waits(await destroy(4))).toEqual(['signatures']);
  expect(await fixture.labels('source')).toHaveLength(keys);
  expect(waits(await fixture.migrate(0))).toEqual([]);
  await fixture.sign();
  expect((await destroy(0)).runs).toMatchObject([{ state: 'done', summary: { migrated: keys } }]);
  expect([await fixture.labels('source'), (await fixture.labels('target')).length]).toEqual([[], keys]);
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
  expect(await fixture.migrate(0)).toMatchObject({ state: 'done', runs: [] });
  await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
  expect(readdirSync(join(fixture.dir, 'evidence'))).toContain('VERIFY.txt');
}

// In CI, main-job-softhsm.long.test.ts has the job, and cli/evidence-of-migration has its evidence.
soakTest(
  'simulated keys, some of them not exportable, with data and certificates, until the evidence of their destruction',
  async () => {
    const [moving, staying, pairs] = [710, 75, 15];
    const fixture = new MigrationFixture();
    await fixture.fill('pay-', moving);
    await fixture.fill('data-', staying, { isExportable: false });
    await fixture.fill('web-', pairs, { type: 'ec-p256', isExportable: false });
    expect(await fixture.migrate(0, '--dry-run')).toMatchObject({ state: 'planned', runs: [] });
    expect(await fixture.labels('target')).toEqual([]);
    const first = await fixture.migrate(4);
    expect([work(first), waits(first)]).toEqual([
      { move: moving, replace: staying, 'replace-pairs': pairs },
      ['certificates', 'data'],
    ]);
    expect(await fixture.migrate(4)).toMatchObject({ runs: [], waitingFor: first.waitingFor });

    fixture.certify();
    fixture.acceptResults();
    const files = filesUnder(fixture);
    for (const label of await fixture.labels('source', 'key.label.startsWith("data-")'))
      files.add(`${label}.bin`, 'aes-cbc', randomBytes(1000), { key: label });
    const trust = trusting(...(await fixture.labels('source', 'key.class == "private"')));
    fixture.describe(`data: ${files.writeManifest()}\n${trust}\ninputs: { ${STATED} }`);
    const second = await fixture.migrate(4);
    expect([work(second), waits(second)]).toEqual([{ certificates: pairs }, ['plaintext']]);
    const third = await fixture.migrate(4, '--allow-plaintext');
    expect([work(third), waits(third)]).toEqual([{ data: staying }, ['cut-over']]);
    expect((await fixture.json<{ standing: object }>(0, 'retire')).standing).toMatchObject({
      inUse: moving + pairs,
      stillNeeded: staying,
    });
    expect(work(await fixture.migrate(0, '--cut-over'))).toEqual({ 'cut-over': staying });
    expect(files.wrongFiles('files.csv.new')).toEqual([]);
    expect(await fixture.migrate(0, '--allow-plaintext', '--cut-over')).toMatchObject({ state: 'done', runs: [] });
    await retireAll(fixture, moving + staying + pairs, (code) => fixture.retire(code, 3, '--skip-wait'));
  },
);

// CI has the whole job on SoftHSM in main-job-softhsm.long.test.ts.
soakTest('mixed keys on two SoftHSM tokens, with new names and a shifted clock', async () => {
  const { dir, env } = softHsmMigration();
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const fixture = new MigrationFixture(token('source', 'old-hsm') + token('target', 'new-hsm'), env);
  const module = PlainModule.load(SOFTHSM_MODULE);
  const old = module.open('old-hsm', SOURCE_PIN);
  const kinds = [
    aSecret('aes', KEY.AES, 32),
    aSecret('des', KEY.DES3, 24),
    aSecret('mac', KEY.GENERIC_SECRET, 32),
    aPair('www', 'rsa-2048', { certificates: 1 }),
    aPair('ec', 'P-256'),
  ];
  for (const kind of kinds) write(module, old, kind);
  const [value, iv] = [randomBytes(32), randomBytes(16)];
  const flags = [CK.TOKEN, CK.PRIVATE, CK.SENSITIVE, CK.ENCRYPT, CK.DECRYPT].map((flag): [number, boolean] => [
    flag,
    true,
  ]);
  module.create(old, [
    [CK.CLASS, CLASS.SECRET_KEY],
    [CK.KEY_TYPE, KEY.AES],
    [CK.LABEL, 'fixed'],
    [CK.ID, randomBytes(8)],
    [CK.EXTRACTABLE, false],
    [CK.VALUE, value],
    ...flags,
  ]);
  const cipher = createCipheriv('aes-256-cbc', value, iv);
  fixture.write('a.bin', Buffer.concat([cipher.update('the archive'), cipher.final()]));
  fixture.write('files.csv', `path,key,new-key,algorithm,iv\na.bin,fixed,fixed-2027,aes-cbc,0x${iv.toString('hex')}\n`);
  fixture.write(
    'keys.csv',
    'label,new-label,new-id\naes,,\ndes,,\nmac,,\nwww,www-2027,0a0b\nec,,\nfixed,fixed-2027,\n',
  );
  fixture.describe(`keys: keys.csv\ndata: files.csv\ninputs: { ${STATED} }`);
  fixture.acceptResults();
  expect(work(await fixture.migrate(0, '--allow-plaintext', '--cut-over'))).toEqual({
    move: 5,
    replace: 1,
    data: 1,
    'cut-over': 1,
  });
  const pairs = kinds.filter((kind) => kind.kind === 'pair');
  const arrived = see(module, module.open('new-hsm', TARGET_PIN), pairs, 'www');
  expect(arrived.map(({ label, id }) => [label, id])).toEqual(Array(3).fill(['www-2027', '0a0b']));
  expect(await fixture.json(2, 'retire', '--step', '3', '--skip-wait')).toMatchObject({
    error: { message: expect.stringContaining('is not simulated') },
  });
  let days = 0;
  const { sign } = fixture;
  fixture.sign = () => atDay(days, () => sign.call(fixture));
  await retireAll(fixture, 6, (code) => {
    days = 31;
    return atDay(days, () => fixture.retire(code, 3));
  });
});

test('migrate and retire, killed again and again and simply repeated, end with every key exactly once', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', sized(24, 200));
  await fixture.fill('web-', 3, { type: 'ec-p256' });
  await fixture.fill('data-', 4, { isExportable: false });
  fixture.describe(`inputs: { ${STATED}, wrapping_bits: 2048 }`);
  let seed = 20261226;
  const throughKills = async (args: readonly string[], kills: number) => {
    let killed = 0;
    for (let round = 0; round < kills; round += 1) {
      seed = (seed * 48271) % 2147483647;
      const kill = { signal: 'SIGKILL', nth: 1 + (seed % 30), afterMs: seed % 3 } as const;
      if ((await startCli([...args, '--yes'], { cwd: fixture.dir, signals: [kill] }).result).signal !== null)
        killed += 1;
    }
    expect(killed).toBeGreaterThan(1);
    expect(await fixture.json(0, ...args, '--yes')).toMatchObject({ state: 'done' });
  };
  await throughKills(['migrate'], sized(3, 40));
  const labels = await fixture.labels('source');
  expect([await fixture.labels('target'), labels.filter((label) => /transit|canary/.test(label))]).toEqual([
    labels,
    [],
  ]);
  await throughKills(['retire', '--step', '1'], sized(3, 12));
  expect([await fixture.labels('source'), await fixture.labels('source', '(key.encrypt || key.sign)')]).toEqual([
    labels,
    [],
  ]);
  expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
});

test('a workbook with a row for each of many keys is planned', async () => {
  const count = sized(300, 20_000);
  const fixture = new MigrationFixture();
  await fixture.fill('key-', count);
  const rows = (await fixture.labels('source')).map((label) => [label, `new-${label}`, 'payments']);
  fixture.write('keys.xlsx', fixture.workbook([['Label', 'New label', 'Owner'], ...rows]));
  expect(await fixture.json(0, 'plan', 'to-hsm', '--keys', 'keys.xlsx')).toMatchObject({ summary: { move: count } });
});
