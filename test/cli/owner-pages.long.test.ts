/** Tests `--owner` and `--wave` of `report`, `overview` and `check`, and the waves and owners in the evidence. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import type { CheckDocument } from '../../src/operations/report/documents.ts';
import { inHsm, switchOffInHsm } from '../sequences/device-keys.ts';
import { editFile, encryptFile, HEADING, MANIFEST, readFile } from '../support/files/listed-data.ts';
import { withKeyPairs } from '../support/kms/key-pairs.ts';
import { MigrationFixture, preparedOnce, simulated, trusting } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { soakTest } from '../support/runner/sizes.ts';

const LIST = `label,wave,Owner
pay-0001,pilot,Payments
pay-0002,main,payments
ledger-0001,pilot,Payments
web-0001,pilot,Web  team
tls-0001,pilot,Web team
vault-0001,pilot,Web team
both-0001,pilot,Payments; Web team
`;
const OF_PAYMENTS = /pay-000|ledger-0001|bookings/;
const OF_WEB = /web-0001|tls-0001|vault-0001|sessions\.bin/;
const UNLISTED = /junk-0001/;
const MIGRATION = `keys: keys.csv\ndata: ${MANIFEST}\nleave: leave.csv`;
const INPUTS = 'wrapping_bits: 2048, subject: "CN={label}"';

/** The pilot has moved or replaced its keys, and waits for the answers of both teams. */
const afterPilot = preparedOnce(async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 2);
  for (const prefix of ['web-', 'both-', 'junk-']) await fixture.fill(prefix, 1);
  for (const prefix of ['ledger-', 'vault-']) await fixture.fill(prefix, 1, { isExportable: false });
  await fixture.fill('tls-', 1, { type: 'ec-p256', isExportable: false });
  const rows = encryptFile(fixture, 'bookings.bin', 'ledger-0001') + encryptFile(fixture, 'sessions.bin', 'vault-0001');
  fixture.write(MANIFEST, HEADING + rows);
  fixture.write('keys.csv', LIST);
  fixture.write('leave.csv', 'label,by,reason\njunk-0001,Operations,a test key\n');
  fixture.describe(`${MIGRATION}\ninputs: { ${INPUTS} }`);
  await fixture.migrate(4, '--wave', 'pilot', '--allow-plaintext');
  return fixture;
});

async function outputOf(fixture: MigrationFixture, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await fixture.keyferry(...args);
  expect([0, 5], `${args.join(' ')}: ${stderr}`).toContain(code);
  return stdout + stderr;
}

const textOf = (page: string): string =>
  page
    .slice(page.indexOf('<body'))
    .replace(/<[^>]*>/g, ' ')
    .replaceAll('&quot;', '"')
    .replace(/\s+/g, ' ');

const pageOf = async (fixture: MigrationFixture, ...filter: readonly string[]): Promise<string> =>
  textOf(await outputOf(fixture, 'report', '--format', 'html', ...filter));

const labelsIn = async (fixture: MigrationFixture, ...filter: readonly string[]): Promise<readonly string[]> => {
  const { items } = await fixture.json<CheckDocument>(0, 'overview', '--items', ...filter);
  return items.map(({ label }) => label).sort();
};

const FORMATS = ['csv', 'json', 'html', 'mapping', 'env'].map((format) => ['--format', format]);

async function expectOnlyOwnKeys(fixture: MigrationFixture): Promise<void> {
  const { runs } = await fixture.json<{ runs: { run: string }[] }>(0, 'runs');
  const wholes = [
    ...FORMATS.map((format) => ['report', ...format]),
    ['report', '--format', 'mapping', '--json'],
    ...[['--items'], ['--items', '--json'], ['--format', 'html']].map((more) => ['overview', ...more]),
  ];
  const others = [
    ...[['--items'], ['--items', '--json'], ['--verbose']].map((more) => ['check', ...more]),
    ...runs.flatMap(({ run }) => FORMATS.slice(0, 4).map((format) => ['report', run, ...format])),
  ];
  const teams = [
    ['Payments', OF_PAYMENTS, OF_WEB],
    ['Web team', OF_WEB, OF_PAYMENTS],
  ] as const;
  for (const [owner, own, foreign] of teams)
    for (const command of [...wholes, ...others]) {
      const output = await outputOf(fixture, ...command, '--owner', owner);
      expect(output, command.join(' ')).not.toMatch(foreign);
      expect(output, command.join(' ')).not.toMatch(UNLISTED);
      expect(output, command.join(' ')).toMatch(/(shows|lists) only the (objects|items) of the owner/);
      if (wholes.includes(command) && !command.includes('env')) expect(output, command.join(' ')).toMatch(own);
    }
}

soakTest(
  'no output for one team names a key or a file of another one, from the pilot to the evidence',
  async () => {
    const fixture = await afterPilot();
    await expectOnlyOwnKeys(fixture);

    fixture.certify();
    const statement = 'elsewhere: "no data needs web-0001, pay-0001 or any other key, says Operations"';
    fixture.describe(`${MIGRATION}\ninputs: { ${INPUTS}, ${statement} }\n${trusting('tls-0001')}`);
    await fixture.migrate(0, '--allow-plaintext', '--cut-over');
    await fixture.retire(0, 1);
    await fixture.retire(0, 2);
    expect(await pageOf(fixture, '--owner', 'Web team')).toMatch(
      /Public key \S*requests\/tls-0001\S*\.pub\.pem CSR \S*requests\/tls-0001\S*\.csr Certificate \S*certificates\/tls-0001\S* Decisions Nobody needs its old signatures: [^.]*Retirement Disabled \(step 2 of 3\)\. It may be destroyed from \d{4}-/,
    );
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    await fixture.retire(0, 3, '--skip-wait');
    await expectOnlyOwnKeys(fixture);
    const page = await pageOf(fixture, '--owner', 'Payments');
    expect(page).toContain('What your team must do or answer Nothing');
    expect(page).toContain('ledger-0001 aes-256 · wave pilot replaced, old key destroyed');
    expect(page.match(/Destroyed \(step 3 of 3\)/g)).toHaveLength(4);

    await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
    const csv = readFile(fixture, 'evidence/keys.csv').toString();
    expect(csv).toBe((await fixture.keyferry('report', '--all', '--format', 'csv')).stdout);
    const [heading = [], ...rows] = csv
      .replace(/"[^"]*"/g, '')
      .trimEnd()
      .split('\r\n')
      .map((line) => line.split(','));
    const cells = rows.map((row) => [row[2], ...['wave', 'owner'].map((name) => row[heading.indexOf(name)])].join(' '));
    expect(new Set(cells)).toEqual(
      new Set([
        ...LIST.trimEnd()
          .split('\n')
          .slice(1)
          .map((row) => row.replaceAll(',', ' ')),
        'bookings.bin pilot Payments',
        'sessions.bin pilot Web team',
        expect.stringMatching(/^tls-0001.*\.pem pilot Web team$/),
      ]),
    );
    const evidence = readFile(fixture, 'evidence/report.html').toString();
    expect(evidence).toMatch(/<h1>Migration leave, from source to target: 7 of 8 keys/);
    expect(textOf(evidence)).toMatch(/For the 1 object still there, that rests on 1 statement\./);
    expect(textOf(evidence)).toMatch(/has destroyed 7 keys\. That destruction rests on 4 compared keys/);
    expect(textOf(evidence)).toContain('7 keys to be destroyed, waves pilot, main');
    expect(textOf(evidence)).toContain('1 of 1 new certificate is stored on the target.');
  },
  180_000,
);

describe('the page of an owner', () => {
  test('begins with the tasks of the team and their steps, and has the names, files and retirement', async () => {
    const page = await pageOf(await afterPilot(), '--owner', ' PAYMENTS ');
    expect(page).toMatch(/Payments: 3 of 4 keys are moved or replaced, and 4 tasks wait for the team\. What your team/);
    const [own = '', others = ''] = page.split('What others must still do');
    expect(own).toMatch(
      /stop encrypting and signing Change your applications to the new place of 3 keys.* 1 old key may be needed .*destroyed for ever .* 3 old keys may be needed/,
    );
    expect(others).toMatch(/The operator will bring 1 object .*The operator will put the converted files of 1 key/);
    expect(page).not.toMatch(/ --[a-z]|keys\.csv|\.yaml|elsewhere|disposition/);
    expect(page).toMatch(
      /ledger-0001 aes-256 · wave pilot .*? Old pkcs11:\S*object=ledger-0001\S* New pkcs11:\S* Same key no, a new key .*?Files \S*data\/bookings\.bin converted, but not in place yet Retirement Not begun/,
    );
    expect(page).toMatch(/pay-0002 aes-256 · wave main only on the old device/);
    expect(page).toContain('source cannot go yet.');
  });

  soakTest('has every key, however many there are, and keeps the text of users as text', async () => {
    const fixture = new MigrationFixture();
    await fixture.fill('card-', 230);
    const labels = await fixture.labels('source');
    const owner = '=<b>Cards</b>';
    fixture.write('keys.csv', `label,owner\n${labels.map((label) => `${label},${owner}\n`).join('')}`);
    fixture.describe('keys: keys.csv\ninputs: { wrapping_bits: 2048 }');
    await fixture.migrate(0);
    const { stdout: page } = await fixture.keyferry('report', '--format', 'html', '--owner', owner);
    for (const label of labels)
      expect(page).toMatch(new RegExp(`<dt>New</dt><dd><div><code>pkcs11:[^<]*object=${label};`));
    expect(page).toContain('<h1>=&lt;b&gt;Cards&lt;/b&gt;: 230 of 230 keys');
    expect(page).not.toMatch(/<b>Cards|<script|… and \d+ more/);
    expect(await outputOf(fixture, 'report', '--owner', owner)).toContain(`,'${owner},\r\n`);
  });

  soakTest('says what a key has lost, also after people have accepted that and the old key is destroyed', async () => {
    const fixture = await withKeyPairs([{ label: 'mail', type: 'rsa', uses: ['sign', 'decrypt'] }]);
    fixture.write('keys.csv', 'label,owner,kms-usage\nmail,Mail,SIGN_VERIFY\n');
    const lines = 'keys: keys.csv\nescrow: spare\ninputs: { elsewhere: "no other data, says Operations"';
    const expectLoss = async (): Promise<void> => {
      for (const filter of [['--owner', 'Mail'], ['--all']])
        expect(await pageOf(fixture, ...filter)).toMatch(/yes, but it has lost: decrypt/);
      const { keys } = await fixture.json<{ keys: object[] }>(0, 'report', '--all', '--format', 'mapping');
      expect(keys).toMatchObject([{ same_key: 'yes', lost: 'decrypt' }]);
    };
    fixture.describe(`${lines}, allow_lost: "decrypt" }`);
    await fixture.migrate(0);
    await expectLoss();
    expect(await pageOf(fixture, '--owner', 'Mail')).toMatch(/New arn:aws:kms:\S+ Alias alias\/keyferry\/mail /);
    await fixture.retire(0, 1);
    await fixture.retire(0, 2);
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    await fixture.retire(0, 3, '--skip-wait');
    await expectLoss();
  });
});

soakTest(
  'the page of the whole migration names an accepted loss of a key that has moved between two tokens',
  async () => {
    const fixture = await withKeyPairs(
      [{ label: 'seal', type: 'rsa', uses: ['sign', 'decrypt'] }],
      simulated('target', 'pkcs11'),
    );
    const inputs = 'wrapping_bits: 2048, elsewhere: "no other data, says Operations", allow_lost: decrypt';
    fixture.describe(`inputs: { ${inputs} }`);
    await fixture.migrate(0);
    expect(await pageOf(fixture, '--all')).toContain('seal yes Old');
    switchOffInHsm(join(fixture.dir, 'simulated/target'), 'seal');
    await fixture.retire(0, 1);
    expect(await pageOf(fixture, '--all')).toContain('seal yes, but it has lost: decrypt Old');
    await fixture.retire(0, 2);
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    await fixture.retire(0, 3, '--skip-wait');
    expect(await pageOf(fixture, '--all')).toContain('seal yes, but it has lost: decrypt Old');
  },
);

describe('a filter', () => {
  test('selects by owner, by wave, by both, and the objects without either', async () => {
    const fixture = await afterPilot();
    expect(await labelsIn(fixture, '--owner', 'web TEAM')).toEqual(['both-0001', 'tls-0001', 'vault-0001', 'web-0001']);
    expect(await labelsIn(fixture, '--wave', 'Main')).toEqual(['pay-0002']);
    expect(await labelsIn(fixture, '--owner', 'Payments', '--wave', 'pilot')).toEqual([
      'both-0001',
      'ledger-0001',
      'pay-0001',
    ]);
    expect(await labelsIn(fixture, '--owner', '')).toEqual(['junk-0001']);
    const empty = await outputOf(fixture, 'overview', '--owner', 'Web team', '--wave', 'main');
    expect(empty).toMatch(/0 of 8 objects\.\nNo run or check has seen such an object\./);
  });

  soakTest('follows the present list, and the recorded row of a key that the list no longer names', async () => {
    const fixture = await afterPilot();
    editFile(fixture, 'keys.csv', 'pay-0001,pilot,Payments', 'pay-0001,pilot,Web team');
    editFile(fixture, 'keys.csv', /ledger-0001.*\n/, '');
    expect(await labelsIn(fixture, '--owner', 'Payments')).toEqual(['both-0001', 'ledger-0001', 'pay-0002']);
    for (const format of FORMATS)
      expect(await outputOf(fixture, 'report', '--owner', 'Payments', ...format)).not.toMatch(/pay.0001/i);
    expect(await outputOf(fixture, 'report', '--owner', 'Web team')).toMatch(
      /pay-0001.*,Owner: Web team,.*,Web team,\r/,
    );
  });

  soakTest('gives a renamed key to the team of its row, under the former and under the new name', async () => {
    const fixture = await afterPilot();
    await inHsm(join(fixture.dir, 'simulated/source'), async ({ module, session }) => {
      for (const key of await module.findObjects(session, template({ LABEL: 'web-0001' })))
        await module.C_SetAttributeValue(session, key, template({ LABEL: 'portal' }));
    });
    for (const row of ['web-0001,pilot', 'portal,pilot']) {
      fixture.write('keys.csv', LIST.replace('web-0001,pilot', row));
      for (const command of [['check', '--items'], ['report', '--format', 'html'], ['report']]) {
        expect(await outputOf(fixture, ...command, '--owner', 'Payments')).not.toMatch(/web-0001|portal/);
        expect(await outputOf(fixture, ...command, '--owner', 'Web team')).toMatch(/web-0001/);
      }
      expect(await labelsIn(fixture, '--owner', 'Web team')).toContain('portal');
    }
  });

  test('leaves the verdict, the exit code and the record of a check to all objects', async () => {
    const fixture = await afterPilot();
    editFile(fixture, 'keys.csv', 'pay-0001,pilot,Payments', 'pay-0001,pilot,Cards');
    const { code, stdout } = await fixture.keyferry('check', '--owner', 'Cards');
    expect(code).toBe(5);
    expect(stdout).toMatch(/^source cannot go yet: it is still needed for 4 of 8 objects\./);
    expect(stdout).toContain('source is still needed for none of them, but for 4 other objects.');
    expect(stdout).not.toContain('keyferry retire');
    expect(await fixture.json(5, 'check', '--owner', 'Cards', '--items')).toMatchObject({
      ...{ canGo: false, total: 8, open: 4, counts: { same: 1 } },
      filter: { owner: 'Cards', total: 1, open: 0 },
      items: [{ label: 'pay-0001' }],
    });
    expect(await outputOf(fixture, 'overview')).toContain('found 4 of 8 objects');
    await fixture.keyferry('check', '--owner', 'Payments', '--write-leave', 'rest.csv');
    expect(readFile(fixture, 'rest.csv').toString()).toMatch(/^label,.*\r\nledger-0001,.*\r\n$/);
  });

  test('is refused before any device is opened if no list has its name, or if the list cannot be read', async () => {
    const fixture = await afterPilot();
    editFile(fixture, 'devices.yaml', 'driver: simulated, state: simulated/source', 'driver: pkcs11, module: /no.so');
    const refusalOf = async (...args: readonly string[]): Promise<string> => {
      const { code, stdout, stderr } = await fixture.keyferry(...args);
      return `${code} ${stdout}${stderr}`;
    };
    for (const command of ['check', 'overview', 'report']) {
      expect(await refusalOf(command, '--owner', 'Paymnts')).toMatch(/^2 Error: No list.*did you mean Payments\?/s);
      expect(await refusalOf(command, '--wave', 'pilots')).toMatch(/^2 Error: No list.*did you mean pilot\?/s);
    }
    rmSync(join(fixture.dir, 'keys.csv'));
    expect(await refusalOf('report', '--owner', 'Payments')).toMatch(/^2 Error: \S*keys\.csv cannot be read/);
  });

  soakTest('works in the library', async () => {
    const fixture = await afterPilot();
    const session = await openSession({
      devices: join(fixture.dir, 'devices.yaml'),
      home: join(fixture.dir, '.keyferry'),
    });
    const checked = await session.check('source', ['target'], { owner: 'payments', wave: 'main' });
    expect(checked).toMatchObject({ canGo: false, filter: { owner: 'Payments' }, items: [{ label: 'pay-0002' }] });
    const reports = await Promise.all(
      (await session.runs()).map(({ run }) => session.report(run, { owner: 'Payments' })),
    );
    expect(JSON.stringify(reports)).not.toMatch(OF_WEB);
    expect(reports.flatMap(({ items }) => items.map(({ label }) => label)).sort()).toEqual([
      'bookings.bin',
      'both-0001',
      'ledger-0001',
      'pay-0001',
    ]);
    await expect(session.check('source', ['target'], { owner: 'nobody' })).rejects.toMatchObject({ code: 'usage' });
  });
});

soakTest(
  'the page of a plan keeps other waves apart from what stays behind, and the evidence names its wave',
  async () => {
    const fixture = await afterPilot();
    await fixture.fill('late-', 1);
    fixture.write('keys.csv', `${LIST}late-0001,last,Payments\n`);
    fixture.describe(`${MIGRATION}\napproval: { quorum: 2 }\ninputs: { ${INPUTS} }`);
    await fixture.keyferry('migrate', '--wave', 'main', '--out', 'main.plan');
    const page = textOf(await outputOf(fixture, 'plan', 'show', 'main.plan', '--format', 'html'));
    expect(page).toMatch(/1 will stay behind Which teams are affected payments 1 object will be copied\./);
    expect(page).toMatch(/What stays behind on source 1 object \(junk-0001\): [^:]*: a test key\. Signatures/);
    await fixture.sign('main.plan');
    await fixture.keyferry('migrate', 'main.plan', '--yes');
    expect(await pageOf(fixture, '--all')).toMatch(/It is for wave main\..*The plan for wave main 1 key/);
  },
);

soakTest(
  'each decision stands beside its keys, and a destruction without a copy names who has decided it',
  async () => {
    const fixture = new MigrationFixture();
    for (const prefix of ['pay-', 'web-', 'junk-']) await fixture.fill(prefix, 1);
    fixture.write('keys.csv', 'label,owner\npay-0001,Payments\njunk-0001,Payments\nweb-0001,Web\n');
    const destroy = '{ keys: [junk-0001], disposition: destroy, decided-by: Security, decision-reason: a test key }';
    const entries = [destroy, '{ owner: Web, elsewhere: "only sessions, says Treasury" }'];
    const start = 'keys: keys.csv\ninputs: { wrapping_bits: 2048 }\ndecisions:';
    fixture.describe(`${start} [${entries.join(', ')}]`);
    await fixture.migrate(4);
    const asking = await outputOf(fixture, 'overview', '--owner', 'Payments');
    expect(asking).toContain('junk-0001');
    expect(asking).not.toMatch(/Web|says Treasury/);

    entries.push('{ owner: Payments, elsewhere: "nothing, unlike web-0001, says Operations" }');
    fixture.describe(`${start}\n${entries.map((entry) => `  - ${entry}\n`).join('')}`);
    await fixture.migrate(0);
    const decided = 'destroy, decided by Security: a test key';
    expect(await outputOf(fixture, 'check', '--explain', 'junk-0001')).toMatch(
      new RegExp(`Decision in \\S*migration.yaml:\\d+: ${decided}`),
    );
    expect(await fixture.json(0, 'check', '--explain', 'pay-0001', '--owner', 'Payments')).toMatchObject({
      explained: [{ decisions: [{ kind: 'elsewhere', value: 'nothing, unlike …, says Operations' }] }],
    });
    const expectDecisions = async (): Promise<void> => {
      const page = await pageOf(fixture, '--owner', 'Payments');
      expect(page).toMatch(
        new RegExp(
          `junk-0001 aes-256 .* Old \\S+ Decisions ${decided} Other data under the old key: nothing, unlike …`,
        ),
      );
      expect(page).not.toMatch(/web-0001|says Treasury|failed, missing/);
    };
    await expectDecisions();

    await fixture.retire(0, 1);
    await fixture.retire(0, 2);
    await fixture.retire(4, 3, '--skip-wait');
    await fixture.sign();
    await fixture.retire(0, 3, '--skip-wait');
    fixture.describe('keys: keys.csv');
    await expectDecisions();
    expect(await outputOf(fixture, 'report', '--owner', 'Payments', '--json')).not.toContain('web-0001');
    await fixture.json(0, 'evidence', '--all', '--key', 'admin1.key', '--out', 'evidence');
    const evidence = textOf(readFile(fixture, 'evidence/report.html').toString());
    expect(evidence).toContain('2 of 3 keys are on the target, and 3 old keys are destroyed.');
    expect(evidence).toContain('The destruction of 1 key without a copy was decided by Security.');
    expect(evidence).toContain(
      `${decided} 1 junk-0001 elsewhere: nothing, unlike web-0001, says Operations 2 junk-0001, pay-0001`,
    );
    expect(evidence).toContain('Accepted losses For 1 key (junk-0001): a destruction without a copy.');
    expect(evidence).toContain(`1 key: destroyed (${decided})`);
    expect(readFile(fixture, 'evidence/keys.csv').toString()).toMatch(new RegExp(`junk-0001,.*,Payments,"${decided};`));
    const { items } = JSON.parse(readFile(fixture, 'evidence/overview.json').toString());
    expect(items.find(({ label }: { label: string }) => label === 'junk-0001').decisions).toContainEqual({
      kind: 'disposition',
      value: 'destroy',
      by: 'Security',
      reason: 'a test key',
    });
  },
);

test('the picture of a playbook says that it deletes only temporary keys', async () => {
  const fixture = new MigrationFixture();
  const deletions = async (playbook: string): Promise<readonly string[] | null> =>
    (await outputOf(fixture, 'graph', playbook, '--format', 'svg')).match(/(?<=>)(delete|destroy)-key[^<]*/g);
  expect(new Set(await deletions('to-hsm'))).toEqual(new Set(['delete-key: a temporary key']));
  expect(await deletions('retire-keys-3-destroy')).toEqual([expect.not.stringContaining('temporary')]);
});
