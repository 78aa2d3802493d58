/** Tests lists of keys, and the guards of `migrate` and `retire`. */

import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import type { PlanDocument } from '../../src/operations/report/documents.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { MigrationFixture, simulated, waits, work } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const QUICK = 'inputs: { wrapping_bits: 2048 }';

async function aFixture(devices?: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(devices);
  await fixture.fill('key-', 3);
  fixture.describe(QUICK);
  return fixture;
}

const planWith = (
  fixture: MigrationFixture,
  list: string | Uint8Array,
  code = 0,
  ...args: string[]
): Promise<PlanDocument> => {
  fixture.write('list', list);
  return fixture.json(code, 'plan', 'to-hsm', '--keys', 'list', ...args);
};

describe('a list of keys', () => {
  const TABLE = 'label,new-label,Owner\nkey-0001,Zürich,"Cards, Europe"\nkey-0003,,\n';

  test('gives the same plan however people have saved it', async () => {
    const fixture = await aFixture();
    const saved = [
      TABLE,
      `\ufeff${TABLE.replaceAll('\n', '\r\n')}`,
      Buffer.from(`\ufeff${TABLE}`, 'utf16le'),
      'Keys of the payments team;;\n;;\nLABEL;New Label;Owner\n\n key-0001 ;Zürich;Cards, Europe\n;;\nkey-0003;;',
      'Key name\tnew_name\tOwner\nkey-0001\tZürich\tCards, Europe\nkey-0003\n',
      fixture.workbook([
        ['Keys of the payments team'],
        [],
        ['Label', 'New-Label', 'Owner'],
        ['key-0001', 'Zürich', 'Cards, Europe'],
        [],
        ['key-0003'],
      ]),
    ];
    for (const list of saved) {
      const { items, format } = await planWith(fixture, list);
      expect([format, items.map(({ label, newName, columns }) => [label, newName, columns])]).toEqual([
        5,
        [
          ['key-0001', { label: 'Zürich' }, { Owner: 'Cards, Europe' }],
          ['key-0003', undefined, undefined],
        ],
      ]);
    }
  });

  soakTest('can be names, ids or URIs, or what the survey has written', async () => {
    const fixture = await aFixture();
    await fixture.fill('web-', 1, { type: 'ec-p256' });
    const { keys } = await fixture.json<{ keys: { label: string; id: string }[] }>(0, 'keys', 'source');
    const id = keys.find(({ label }) => label === 'key-0002')?.id;
    const labels = async (list: string) => (await planWith(fixture, list)).items.map(({ label }) => label).sort();
    expect(await labels(`web-0001\n${id}\n\npkcs11:object=key-0003;type=secret-key\n`)).toEqual([
      'key-0002',
      'key-0003',
      'web-0001',
    ]);
    expect(await labels((await fixture.keyferry('survey', 'source', '--format', 'csv')).stdout)).toHaveLength(4);
  });

  test.each([
    ['key-0001\nkey-0O02\n', 'list:2: source has no key "key-0O02"; did you mean key-0002?'],
    ['label\nkey-0001\nkey-0002\nkey-0001\n', 'list:4: the row names the same key as list:2; delete one of them'],
    ['label,new-label\nkey-0001,a\nkey-0002,a\n', 'list:3: list:2 has the new label "a" too'],
  ])('%j blocks the plan, also with --skip-blocked', async (list, reason) => {
    const fixture = await aFixture();
    expect((await planWith(fixture, list, 3)).blocks).toEqual([reason]);
    await fixture.json(3, 'run', 'to-hsm', '--keys', 'list', '--yes', '--skip-blocked');
    fixture.describe('keys: list');
    expect(await fixture.json(2, 'migrate', '--yes')).toMatchObject({
      error: { message: expect.stringContaining(reason) },
    });
    expect(await fixture.labels('target')).toEqual([]);
  });

  test('is refused with the row and the cause', async () => {
    const fixture = await aFixture();
    const refusals: readonly (readonly [string | Uint8Array, string])[] = [
      [
        'id,owner\n1.23E+15,x\n',
        '"line":2,"column":1,"message":"a spreadsheet has turned the id into the number 1.23E+15',
      ],
      [
        fixture.workbook([
          ['label', 'id'],
          ['key-0001', 1020],
        ]),
        '"line":2,"column":2,"message":"a spreadsheet has turned the id into the number 1020',
      ],
      ['label,new-lable\nkey-0001,a\n', 'the column new-lable would be ignored'],
      ['what,who\nkey-0001,x\n', 'no heading has the column label or id'],
      ['label,owner\n,x\n', 'the row names no key'],
      ['pkcs11:object=key-0001?pin-value=4711\n', 'a PIN must not be written in a URI'],
      ['\n', 'the list names no key'],
      [fixture.workbook([['label'], ['key-0001']]).subarray(0, 300), 'cannot be read as a workbook'],
    ];
    for (const [list, cause] of refusals) {
      const error = JSON.stringify(await planWith(fixture, list, 2));
      expect(error).toContain(cause);
      expect(error).not.toContain('4711');
    }
  });

  test('takes the place of the default prefix, and of nothing else', async () => {
    const fixture = await aFixture(simulated('source', 'luna-classic') + simulated('target', 'cloudhsm'));
    fixture.write('list', 'key-0001\nkey-0002\n');
    const plan = [
      'plan',
      'classic-to-cloudhsm',
      '--device',
      'classic=source',
      '--device',
      'cluster=target',
      '--keys',
      'list',
    ];
    expect(await fixture.json(0, ...plan)).toMatchObject({ summary: { move: 2 } });
    expect(await fixture.json(0, ...plan, '-i', 'prefix=key-0002')).toMatchObject({ summary: { move: 1 } });
  });

  test('gives a new name only to the alias of a KMS key, which a plan without the list still finds', async () => {
    const quotas = ', wrapping-keys: 2, quotas: { GetParametersForImport: 100 }';
    const fixture = await aFixture(simulated('source', 'pkcs11') + simulated('target', 'kms', quotas));
    fixture.write('list', 'label,new-label\nkey-0001,ledger\n');
    await fixture.json(0, 'run', 'to-kms', '--keys', 'list', '--yes');
    expect((await fixture.keyferry('report', '--format', 'mapping')).stdout).toContain('alias/keyferry/ledger');
    expect((await fixture.json<PlanDocument>(0, 'plan', 'to-kms', '--keys', 'list')).summary).toMatchObject({
      duplicate: 1,
      move: 0,
    });
    expect((await fixture.json<PlanDocument>(0, 'plan', 'to-kms')).summary).toMatchObject({ block: 0 });
  });
});

describe('a migration', () => {
  test('to KMS keeps the old keys, because KMS may need their material again', async () => {
    const quotas = ', wrapping-keys: 2, quotas: { GetParametersForImport: 100 }';
    const fixture = await aFixture(simulated('source', 'pkcs11') + simulated('target', 'kms', quotas));
    fixture.describe('');
    const plan = ['plan', 'retire-keys-1-stop-encrypting', '-i', 'prefix=key-'];
    expect((await fixture.keyferry(...plan)).stdout).toContain('target has no usable copy or successor');
    const { waitingFor } = await fixture.migrate(4);
    expect(waitingFor.map(({ text }) => text).join()).toContain('"target" may need their material again');
    expect((await fixture.json<PlanDocument>(3, ...plan)).summary).toMatchObject({ block: 3, skip: 0 });
    await fixture.retire(4, 1);
    expect(await fixture.labels('source', 'key.encrypt')).toHaveLength(3);
  });

  test.each(everyNth(2, ['yubihsm', 'vault']))(
    'to %s retires an old key only after its copy has arrived',
    async (adapter) => {
      const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', adapter));
      const attributes =
        'attributes: { encrypt: true, decrypt: true, sign: false, verify: false, wrap: false, unwrap: false }';
      const step = `{ do: source.generate-key, with: { type: aes, bits: 256, label: ledger, extractable: true, ${attributes} } }`;
      fixture.write('one.yaml', `keyferry: 1\nplaybook: one\ndevices: { source: pkcs11 }\nprepare: [${step}]\n`);
      await fixture.json(0, 'run', 'one.yaml', '--yes');
      await fixture.retire(4, 1);
      expect(await fixture.labels('source', 'key.encrypt')).toEqual(['ledger']);
      // Vault cannot decrypt what the HSM has encrypted.
      if (adapter === 'vault') fixture.describe('inputs: { elsewhere: nothing }');
      expect(await fixture.migrate(0)).toMatchObject({ state: 'done', check: { canGo: true } });
      await fixture.retire(0, 1);
      expect(await fixture.labels('source', 'key.encrypt')).toEqual([]);
      await fixture.retire(0, 2);
      expect(await fixture.labels('source', 'key.decrypt')).toEqual([]);
      expect(await fixture.json(0, 'check')).toMatchObject({ canGo: true });
    },
  );

  soakTest('to Vault by playbook leads the overview to the retirement', async () => {
    const fixture = await aFixture(simulated('source', 'pkcs11') + simulated('target', 'vault'));
    rmSync(join(fixture.dir, 'migration.yaml'));
    await fixture.json(0, 'run', 'to-vault', '--yes');
    await fixture.json(0, 'verify');
    const { next } = await fixture.json<{ next: string }>(0, 'overview');
    expect(next).toContain('run retire-keys-1-stop-encrypting');
    const command = [...next.split(' ').slice(1), '--yes'];
    expect(await fixture.keyferry(...command)).toMatchObject({
      code: 3,
      stdout: expect.stringContaining('allow_lost'),
    });
    await fixture.json(0, ...command, '-i', 'allow_lost=sign,verify,wrap,unwrap');
    expect(await fixture.labels('source', 'key.encrypt')).toEqual([]);
  });

  // CI has this protection in cli/lost-uses.long.test.ts.
  soakTest('to a YubiHSM names the uses that AES keys lose there, and keeps the old keys', async () => {
    const fixture = await aFixture(simulated('source', 'pkcs11') + simulated('target', 'yubihsm'));
    const { stages, check } = await fixture.migrate(4);
    expect(JSON.stringify(stages)).toMatch(/The copies of 3 keys will not be able to [a-z ]*wrap or unwrap/);
    expect(check).toMatchObject({ canGo: false, counts: { 'lost-use': 3 } });
  });

  test('takes one wave, and retires neither other waves nor what is left behind', async () => {
    const fixture = await aFixture();
    fixture.write('keys.csv', 'label,wave\nkey-0001,Pilot\nkey-0002,rest\nkey-0003,rest\n');
    fixture.write('leave.csv', 'label,by,reason\nkey-0003,Security office,the test system was shut down in May\n');
    fixture.describe(`keys: keys.csv\nleave: leave.csv\n${QUICK}`);
    expect(await fixture.json(2, 'migrate', '--wave', 'pilto')).toMatchObject({ error: { code: 'manifest-invalid' } });
    expect(await fixture.migrate(0, '--wave', 'pilot')).toMatchObject({ state: 'done', check: { canGo: false } });
    expect(waits(await fixture.retire(4, 1))).toEqual(['migration']);
    expect(await fixture.migrate(0)).toMatchObject({ state: 'done', check: { canGo: true } });
    await fixture.retire(0, 1, '--wave', 'pilot');
    expect([await fixture.labels('target'), await fixture.labels('source', 'key.encrypt')]).toEqual([
      ['key-0001', 'key-0002'],
      ['key-0002', 'key-0003'],
    ]);
  });

  test('with an approval changes no device before the signatures, and then continues its run', async () => {
    const fixture = await aFixture();
    fixture.describe(`approval: { quorum: 2 }\n${QUICK}`);
    const { runs } = await fixture.migrate(4);
    expect([waits(await fixture.migrate(4)), await fixture.labels('target')]).toEqual([['signatures'], []]);
    await fixture.sign();
    expect((await fixture.migrate(0)).runs).toMatchObject([{ run: runs[0]?.run, summary: { migrated: 3 } }]);
    expect(waits(await fixture.retire(4, 1))).toEqual(['signatures']);
    await fixture.sign();
    expect(await fixture.migrate(0)).toMatchObject({ runs: [] });
    expect(await fixture.labels('source', 'key.encrypt')).toHaveLength(3);
  });

  test.each([
    ['inputs: { extractible: true }', ['migrate', '--yes'], 'cannot use the input extractible'],
    ['inputs: { prefix: key- }', ['migrate', '--yes'], 'Choose the keys with a list'],
    ['form: source', ['migrate', '--yes'], 'unknown field form'],
    ['', ['migrate'], 'needs an answer, but there is no terminal'],
    ['', ['retire', '--yes'], '--yes needs --step'],
    [
      '',
      ['retire', '--step', '1', '--yes', '-i', 'without_successor=true'],
      'only keys that have a copy or a successor',
    ],
    [
      `playbooks: { move: ${join(import.meta.dirname, '../../playbooks/retire-keys-1-stop-encrypting.yaml')} }`,
      ['migrate', '--yes'],
      'which migrate never does',
    ],
  ])('with "%s" refuses %j', async (lines, args, message) => {
    const fixture = await aFixture();
    fixture.describe(lines);
    const { code, stderr } = await fixture.keyferry(...args);
    expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
    expect([await fixture.labels('target'), existsSync(join(fixture.dir, 'requests'))]).toEqual([[], false]);
  });

  test('refuses a later step of the retirement before an earlier one', async () => {
    const fixture = await aFixture();
    await fixture.migrate(0);
    expect(await fixture.retire(4, 2)).toMatchObject({ state: 'waiting', runs: [] });
    expect(await fixture.labels('source', 'key.decrypt')).toHaveLength(3);
  });

  soakTest('to a YubiHSM replaces the keys that cannot move', async () => {
    const fixture = await aFixture(simulated('source', 'pkcs11') + simulated('target', 'yubihsm'));
    await fixture.fill('fixed-', 1, { isExportable: false });
    const result = await fixture.migrate(4);
    expect([work(result), result.waitingFor]).toEqual([
      { move: 3, replace: 1 },
      expect.arrayContaining([{ what: 'uses', text: expect.stringContaining('allow-lost') }]),
    ]);
  });

  // CI has this protection in library/migration.long.test.ts.
  soakTest('works in the library, with one question', async () => {
    const fixture = await aFixture();
    const session = await openSession({
      devices: join(fixture.dir, 'devices.yaml'),
      home: join(fixture.dir, '.keyferry'),
    });
    const file = join(fixture.dir, 'migration.yaml');
    await expect(session.migrate(file, { confirm: () => false })).rejects.toMatchObject({
      code: 'confirmation-required',
    });
    expect(work(await session.migrate(file, { confirm: ({ stages }) => stages[0]?.summary.move === 3 }))).toEqual({
      move: 3,
    });
    await expect(session.retire(file, undefined as never)).rejects.toMatchObject({ code: 'usage' });
    expect(work(await session.retire(file, 1))).toEqual({ 'retire-1': 3 });
  });
});

soakTest('the plans of run and migrate fit on a terminal of 80 by 24, and a reason stands once', async () => {
  const fixture = await aFixture();
  await fixture.fill('more-', 50);
  await fixture.fill('fixed-', 45, { isExportable: false });
  const lines = async (...args: string[]) =>
    (await runCli(args, { cwd: fixture.dir, columns: 80 })).stdout.trimEnd().split('\n');
  for (const screen of [await lines('plan', 'to-hsm'), await lines('migrate', '--dry-run')]) {
    expect(screen.length, screen.join('\n')).toBeLessThan(24);
    expect(screen.filter((line) => line.length > 80)).toEqual([]);
    expect(screen.join(' ')).toMatch(/rsa-oaep-sha256.* 45 keys/);
  }
  expect(await lines('plan', 'to-hsm', '--verbose')).toContain('For each key:');
});

test.each(
  everyNth(2, [
    ['at the very end of a stage', undefined, 'has not started its next run'],
    ['just after a stage', true, 'Done · 3 of 3'],
  ] as const),
)('a Ctrl-C %s keeps the next stage from starting', async (_moment, isStored, text) => {
  const fixture = await aFixture();
  await fixture.fill('locked-', 1, { isExportable: false });
  // The second entry of this kind is the last one of the first run.
  const signals = [{ signal: 'SIGINT', kind: 'owner', nth: 2, isStored }] as const;
  const ended = await startCli(['migrate', '--yes'], { cwd: fixture.dir, signals }).result;
  expect(ended).toMatchObject({ code: 130, stderr: expect.stringContaining(text) });
  expect(await fixture.labels('target')).toEqual(['key-0001', 'key-0002', 'key-0003']);
  await fixture.keyferry('migrate', '--yes');
  expect(await fixture.labels('target')).toHaveLength(4);
});
