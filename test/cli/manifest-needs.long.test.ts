/** Every row of the manifest is a need of its key, whether a run has seen it or not, and wherever a command starts. */
import { appendFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { openSession } from '../../src/index.ts';
import { deleteFromHsm } from '../sequences/device-keys.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { encryptFile, HEADING, LISTED, MANIFEST, OLD_KEY, withListedFiles } from '../support/files/listed-data.ts';
import { MigrationFixture, preparedOnce, simulated, waits, work } from '../support/migration/migration-fixture.ts';
import { atDay } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const PLAIN = ['-i', 'prefix=', '-i', 'elsewhere=no other data, says Security office', '--yes'];
const CONSENT = ['-i', 'allow_lost=wrap,unwrap,sign,verify', '-i', 'elsewhere=nothing'];
const CHECK = ['check', 'source', 'target', '--json', '--items'];

/** Both files are in place, and the old key is disabled. */
const switchedOff = preparedOnce(async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(0, '--allow-plaintext', '--cut-over');
  for (const step of [1, 2]) await fixture.retire(0, step);
  return fixture;
});

const signed = preparedOnce(async () => {
  const fixture = await switchedOff();
  expect(waits(await fixture.retire(4, 3, '--skip-wait'))).toEqual(['signatures']);
  await fixture.sign();
  return fixture;
});

const append = ({ dir }: MigrationFixture, text: string): void => appendFileSync(join(dir, MANIFEST), text);
const addRow = (fixture: MigrationFixture): void => append(fixture, encryptFile(fixture, 'late.bin'));
const remove = ({ dir }: MigrationFixture, name: string): void => rmSync(join(dir, name));

async function expectSaid(fixture: MigrationFixture, args: readonly string[], code: number, text: string) {
  const said = await fixture.keyferry(...args);
  expect([args, said.code, (said.stdout + said.stderr).replace(/\s+/g, ' ')]).toEqual([
    args,
    code,
    expect.stringContaining(text),
  ]);
}

const CHANGES: readonly (readonly [name: string, reason: string, change: (fixture: MigrationFixture) => void])[] = [
  ['a row that no run has seen', 'late.bin still needs it', addRow],
  [
    'a row whose file is not there yet',
    'later.bin still needs it',
    (fixture) => append(fixture, `later.bin,${OLD_KEY},,\n`),
  ],
  ['a row with a mistyped key', 'which no device has', (fixture) => append(fixture, 'late.bin,archive-001,,\n')],
  ['a row without a key', 'the row names no key', (fixture) => append(fixture, 'late.bin,,,\n')],
  ['a manifest that is cut off', 'may be cut off', (fixture) => append(fixture, 'late.bin,arch')],
  ['an empty manifest', 'the heading has no column path', (fixture) => fixture.write(MANIFEST, '')],
  ['a missing manifest', 'files.csv', (fixture) => remove(fixture, MANIFEST)],
  ['a migration with a mistake', 'cannot be read', (fixture) => fixture.describe(`${LISTED}\nleaf: x`)],
  ['a missing migration', 'keyferry check --migration FILE', (fixture) => remove(fixture, 'migration.yaml')],
];

test('a row that has joined the one before it, for lack of a line end, keeps its key', async () => {
  const fixture = await switchedOff();
  await fixture.fill('other-', 1);
  append(fixture, 'other.bin,other-0001,aes-cbc,00');
  addRow(fixture);
  const { items } = await fixture.json<{ items: object[] }>(5, 'check', '--items');
  expect(items).toContainEqual(
    expect.objectContaining({ label: OLD_KEY, reason: expect.stringContaining('there is no heading for') }),
  );
});

test('the first check notices that the key of unconverted files is deleted', async () => {
  const fixture = await withListedFiles();
  await fixture.fill('other-', 1, { isExportable: false });
  fixture.write('keys.csv', 'label\nother-0001\n');
  fixture.describe(`${LISTED}\nkeys: keys.csv`);
  await fixture.keyferry('migrate', '--yes');
  await deleteFromHsm(join(fixture.dir, 'simulated', 'source'), OLD_KEY);
  await expectSaid(fixture, CHECK, 5, 'which no device has');
});

test.each([
  ['semicolons and CRLF', (text: string) => text.replaceAll(',', ';').replaceAll('\n', '\r\n')],
  ['UTF-16 and tabs', (text: string) => Buffer.from(`\uFEFF${text.replaceAll(',', '\t')}`, 'utf16le')],
  ['empty rows', (text: string) => text.replaceAll('\n', '\n\n,,,\n')],
])('the gate reads a manifest with %s', async (_, save) => {
  const fixture = await switchedOff();
  fixture.write(MANIFEST, save(HEADING + encryptFile(fixture, 'late.bin')));
  await expectSaid(fixture, CHECK, 5, 'late.bin still needs it');
});

describe.each(CHANGES)('%s', (name, reason, change) => {
  test('blocks the key in check, retire and a plain run', async () => {
    const fixture = await switchedOff();
    change(fixture);
    await expectSaid(fixture, CHECK, 5, reason);
    await atDay(31, async () => {
      await expectSaid(fixture, ['run', 'retire-keys-3-destroy', ...PLAIN], 3, reason);
      expect(await fixture.retire(name.includes('migration') ? 2 : 4, 3)).not.toHaveProperty('runs.0');
    });
  });

  // In CI, the test above has every change.
  const define = everyNth(4, CHANGES).some(([each]) => each === name) ? test : soakTest;
  define('keeps the key of a run that is signed already', async () => {
    const fixture = await signed();
    change(fixture);
    const { stdout, stderr } = await fixture.keyferry('resume');
    expect(await fixture.labels('source'), stdout + stderr).toEqual([OLD_KEY]);
    expect(stdout + stderr).toContain(name.includes('migration') ? 'check --migration FILE' : '1 skipped');
  });
});

test('without a change, the signed run destroys the key', async () => {
  const fixture = await signed();
  await fixture.json(0, 'check');
  await fixture.json(0, 'resume');
  expect(await fixture.labels('source')).toEqual([]);
});

test('a row that is added after the signatures of a plain run keeps the key', async () => {
  const fixture = await switchedOff();
  await atDay(31, async () => {
    await fixture.json(4, 'run', 'retire-keys-3-destroy', ...PLAIN);
    await fixture.sign();
    addRow(fixture);
    await expectSaid(fixture, ['resume'], 1, 'late.bin still needs it');
  });
  expect(await fixture.labels('source')).toEqual([OLD_KEY]);
});

test('files that no run has read keep their key in use, until migrate has put them in place', async () => {
  const fixture = await withListedFiles();
  expect(waits(await fixture.migrate(4))).toEqual(['plaintext']);
  expect(await fixture.retire(4, 1)).toMatchObject({ runs: [], standing: { stillNeeded: 1 } });
  await expectSaid(fixture, CHECK, 5, 'run migrate with --allow-plaintext and --cut-over');
  expect(work(await fixture.migrate(0, '--allow-plaintext', '--cut-over'))).toEqual({ data: 2, 'cut-over': 2 });
  await fixture.json(0, 'check');
});

test('a row that a run has seen needs its key until migrate has read the manifest without it', async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(4, '--allow-plaintext');
  fixture.write(MANIFEST, HEADING);
  await expectSaid(fixture, CHECK, 5, 'a.bin still needs it');
  await fixture.migrate(0);
  await fixture.json(0, 'check');
});

soakTest('check --migration names the new place of a file, and the key is free again', async () => {
  const fixture = await switchedOff();
  renameSync(join(fixture.dir, 'migration.yaml'), join(fixture.dir, 'job.yaml'));
  await expectSaid(fixture, CHECK, 5, 'its file migration.yaml is missing');
  await fixture.json(0, 'check', '--migration', 'job.yaml');
  await expectSaid(fixture, CHECK, 0, '"canGo":true');
  addRow(fixture);
  await expectSaid(fixture, CHECK, 5, 'late.bin still needs it');
});

test('check OLD NEW in another folder, and the library, find the migration by its record', async () => {
  const fixture = await switchedOff();
  // Under its usual name, the file would also be found beside the state directory.
  renameSync(join(fixture.dir, 'migration.yaml'), join(fixture.dir, 'job.yaml'));
  await fixture.json(0, 'check', '--migration', 'job.yaml');
  const [devices, home] = [join(fixture.dir, 'devices.yaml'), join(fixture.dir, '.keyferry')];
  const session = await openSession({ devices, home });
  const answers = async () => [
    (await runCli([...CHECK, '--devices', devices, '--home', home], { cwd: join(fixture.dir, 'data') })).json.canGo,
    (await session.check('source', ['target'])).canGo,
  ];
  expect(await answers()).toEqual([true, true]);
  addRow(fixture);
  expect(await answers()).toEqual([false, false]);
});

describe('a key that has moved', () => {
  async function movedTo(adapter: string) {
    const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', adapter));
    await fixture.fill('archive-', 1);
    const { runs } = await fixture.migrate(0, ...CONSENT);
    fixture.write(MANIFEST, HEADING + encryptFile(fixture, 'a.bin'));
    fixture.describe(LISTED);
    return { fixture, run: runs[0]?.run ?? '' };
  }

  test('is free if the device of its copy has the cipher of the file', async () => {
    const { fixture } = await movedTo('pkcs11');
    await fixture.json(0, 'check');
  });

  test('is needed by its files if its copy is in Vault', async () => {
    const { fixture } = await movedTo('vault');
    await expectSaid(fixture, [...CHECK, ...CONSENT], 5, 'no device with a copy can decrypt it with aes-cbc');
    await fixture.retire(4, 1, ...CONSENT);
    fixture.write(MANIFEST, HEADING);
    await fixture.json(0, 'check', ...CONSENT);
  });

  test('loses its copy in a rollback, although the manifest and the migration cannot be read', async () => {
    const { fixture, run } = await movedTo('pkcs11');
    fixture.write(MANIFEST, 'file\n');
    await fixture.json(5, 'check');
    remove(fixture, 'migration.yaml');
    await fixture.json(0, 'rollback', run, '--yes');
    expect(await fixture.labels('target')).toEqual([]);
  });
});

soakTest(
  'files that are re-encrypted are not asked for again when another key gets its successor at the cut-over',
  async () => {
    const fixture = await withListedFiles();
    expect(waits(await fixture.migrate(4, '--allow-plaintext'))).toEqual(['cut-over']);
    await fixture.fill('late-', 1, { isExportable: false });
    expect((await fixture.keyferry('migrate', '--dry-run')).stdout).not.toMatch(/^ +re-encrypt +\d/m);
    const result = await fixture.migrate(4, '--cut-over');
    // The statement is older than the late key.
    expect([work(result), waits(result)]).toEqual([{ replace: 1, 'cut-over': 2 }, ['data']]);
  },
);
