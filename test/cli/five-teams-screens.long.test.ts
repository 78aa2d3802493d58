/** The screens of a device that five teams share. Each is short, and says nothing twice. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runCli } from '../support/cli/cli-in-process.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { sized } from '../support/runner/sizes.ts';

const [MAX_LINES, COLUMNS] = [30, 100];

/** Returns all that a terminal shows, without the values that differ between runs. */
async function shown({ dir }: MigrationFixture, ...args: string[]) {
  const { stdout } = await runCli(args, { cwd: dir, columns: COLUMNS, isOnScreen: true });
  expect(stdout.split('\n').filter((line) => line.length > COLUMNS && !line.includes(dir))).toEqual([]);
  return `$ keyferry ${args.join(' ')}\n${stdout}`
    .replaceAll(dir, 'FOLDER')
    .replace(/operator: .*/, 'OPERATOR')
    .replaceAll(/\d{8}-\d{6}-[0-9a-f]{6}/g, 'RUN')
    .replaceAll(/\d{4}-\d\d-\d\d( \d\d:\d\d:\d\d UTC)?/g, 'DATE')
    .replaceAll(/\b(\d+ min )?[\d.]+ s\b/g, 'TIME')
    .replaceAll(/[0-9a-f]{32,}|SIM[0-9a-f]{12}|(?<=unconfirmed:)[0-9a-f]{12}/g, 'HEX');
}

/** The block to paste has an empty line above and below it. */
const withoutBlock = (screen: string) => screen.replace(/(?<=(?:choose|fill it in):\n)\n[\s\S]*?\n\n/, '');

const sentencesOf = (screen: string) => screen.replaceAll(/\n {4,}/g, ' ').match(/[A-Z][^.\n]{20,}\./g) ?? [];

const FAMILIES: [prefix: string, count: number, type: string, team: string, locked?: string][] = [
  ['hr-records-', 18, 'aes-256', 'HR,pilot'],
  ['hr-archive-', 1, 'aes-256', 'HR,pilot', 'locked'],
  ['web-tls-', 3, 'ec-p256', 'Web,1'],
  ['web-edge-', 3, 'ec-p256', 'Web,1', 'locked'],
  ['idp-otp-', 8, 'hmac-256', 'Identity,1'],
  ['idp-session-', 3, 'hmac-256', 'Identity,1', 'locked'],
  ['dwh-column-', 12, 'aes-256', 'Warehouse,2'],
  ['pay-card-', 16, 'aes-256', 'Payments,3'],
  ['test-', 4, 'aes-256', ','],
];

async function fiveTeams() {
  const fixture = new MigrationFixture();
  const rows = ['label,owner,wave,elsewhere,disposition,decided-by,decision-reason'];
  for (const [prefix, count, type, team, locked] of FAMILIES) {
    await fixture.fill(prefix, count, { type, isExportable: locked === undefined });
    const answers = team === ',' ? 'destroy,Security office,nobody needs it' : ',,';
    for (let number = 1; number <= count; number += 1)
      rows.push(`${prefix}${String(number).padStart(4, '0')},${team},${type === 'ec-p256' ? '' : 'none'},${answers}`);
  }
  await fixture.json(0, 'simulator', 'encrypt', 'source', '--count', '4');
  fixture.write('keys.csv', `${rows.join('\n')}\n`);
  fixture.describe('keys: keys.csv\ndata: data/files.csv\ninputs: { wrapping_bits: 2048 }');
  return fixture;
}

test('each screen of the five teams has at most 30 lines, and no sentence twice', async () => {
  const fixture = await fiveTeams();
  const screens: string[] = [];
  const show = async (...args: string[]) => screens.push(await shown(fixture, ...args));
  await show('migrate', '--dry-run');
  await show('migrate', '--wave', 'pilot', '-y');
  await show('migrate', '--wave', '1', '--dry-run');
  await fixture.migrate(4, '--wave', '1');
  await show('check');
  await show('overview');
  await show('plan', 'to-hsm', '-i', 'prefix=', '-i', 'wrapping_bits=2048');
  fixture.certify();
  fixture.describe(
    'keys: keys.csv\ndata: data/files.csv\ninputs: { wrapping_bits: 2048 }\ndecisions: [{ owner: Web, trust-statement: confirmed }]',
  );
  await show('migrate', '--allow-plaintext', '--cut-over');
  await show('retire', '--step', '1');
  await show('rollback', '--dry-run');
  await show('retire', '--step', '2', '-y');
  await show('retire', '--step', '3', '--skip-wait', '--dry-run');
  await expect(screens.join('\n')).toMatchFileSnapshot('screens/five-teams.txt');
  for (const screen of screens) {
    expect.soft(withoutBlock(screen).trimEnd().split('\n').length - 1, screen).toBeLessThanOrEqual(MAX_LINES);
    expect.soft(sentencesOf(screen), screen).toEqual([...new Set(sentencesOf(screen))]);
  }
});

const ROTATION = `keyferry: 1
playbook: rotation
devices: { source: pkcs11 }
keys: { from: source, where: key.label.startsWith("tenant-") }
each:
  - { do: source.set-attribute, with: { key: "\${{ key }}", name: label, value: "\${{ key.label }}.old" } }
  - { do: source.generate-key, with: { type: aes, bits: 256, label: "\${{ key.label }}" } }
`;

test('the rollback of a rotation has one row for each reason, however many keys it has', async () => {
  const count = sized(12, 1000);
  const fixture = new MigrationFixture();
  await fixture.fill('tenant-', count);
  rmSync(join(fixture.dir, 'migration.yaml'));
  fixture.write('rotation.yaml', ROTATION);
  const screens = [
    await shown(fixture, 'run', 'rotation.yaml'),
    await shown(fixture, 'status'),
    await shown(fixture, 'rollback', '--dry-run'),
  ];
  await expect(screens.join('\n')).toMatchFileSnapshot(`screens/rotation-of-${count}.txt`);
});
