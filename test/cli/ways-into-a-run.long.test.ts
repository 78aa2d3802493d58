/** A plan can wait in many ways, and much can change meanwhile. Each change has one outcome, however the run begins. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { lastJson, startCli } from '../support/cli/built-cli.ts';
import { PostgresServer } from '../support/hosts/postgres.ts';
import { MigrationFixture, preparedOnce } from '../support/migration/migration-fixture.ts';
import { everyNth } from '../support/runner/sizes.ts';

const [FIRST, SECOND] = ['pay-0001', 'pay-0002'];
const FILES = 'keys: keys.csv\nleave: leave.csv\ninputs: { wrapping_bits: 2048 }';
const SIGNED = `${FILES}\napproval: { quorum: 2 }`;
const TO_HSM = ['to-hsm', '-i', 'prefix=pay-', '-i', 'wrapping_bits=2048'];

let server: PostgresServer;
beforeAll(async () => {
  server = await PostgresServer.start();
});
afterAll(() => server.close());

async function twoKeys(lines = FILES): Promise<MigrationFixture> {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 2);
  fixture.write('keys.csv', `label,wave\n${FIRST},1\n${SECOND},1\n`);
  fixture.write('leave.csv', 'label,by,reason\n');
  fixture.describe(lines);
  return fixture;
}

const textOf = (fixture: MigrationFixture, name: string): string => readFileSync(join(fixture.dir, name), 'utf8');

const codeOf = async (fixture: MigrationFixture, ...args: readonly string[]) => (await fixture.keyferry(...args)).code;

/** The process dies as soon as its journal exists. */
async function kill(fixture: MigrationFixture, ...args: readonly string[]): Promise<void> {
  const signals = [{ signal: 'SIGKILL', kind: 'owner', nth: 1, isStored: true }] as const;
  expect((await startCli([...args, '--yes'], { cwd: fixture.dir, signals }).result).signal).toBe('SIGKILL');
}

/** The first key fails, because another key has its label for a while. */
async function failFirstKey(fixture: MigrationFixture): Promise<void> {
  await kill(fixture, 'run', ...TO_HSM);
  await elsewhere(fixture, generate('target', 'a6'));
  expect(await fixture.json(1, 'resume')).toMatchObject({ summary: { failed: 1, migrated: 1 } });
  const find = '{ id: other, do: target.find-key, with: { name: a6 } }';
  await elsewhere(fixture, find, `{ do: target.delete-key, with: { key: "\${{ steps.other.key }}" } }`);
}

const waiting = (lines: string, begin: (fixture: MigrationFixture) => Promise<unknown>) =>
  preparedOnce(async () => {
    const fixture = await twoKeys(lines);
    await begin(fixture);
    return fixture;
  });

const unsigned = waiting(SIGNED, (fixture) => fixture.migrate(4));

interface Way {
  readonly name: string;
  readonly isOfMigration?: true;
  /** Lets a plan wait, calls `change`, and then runs the plan. */
  take(change: (fixture: MigrationFixture) => unknown): Promise<readonly [MigrationFixture, code: unknown]>;
}

const after =
  (prepared: () => Promise<MigrationFixture>, ...command: readonly string[]): Way['take'] =>
  async (change) => {
    const fixture = await prepared();
    await change(fixture);
    return [fixture, await codeOf(fixture, ...command)];
  };

const WAYS: readonly Way[] = [
  {
    name: 'run PLANFILE',
    take: after(
      waiting(FILES, (fixture) => fixture.json(0, 'plan', ...TO_HSM, '--out', 'saved.plan')),
      ...['run', 'saved.plan', '--yes'],
    ),
  },
  {
    name: 'resume after a kill',
    take: after(
      waiting(FILES, (fixture) => kill(fixture, 'run', ...TO_HSM)),
      'resume',
    ),
  },
  {
    name: 'retry',
    take: after(waiting(FILES, failFirstKey), ...['retry', '--yes']),
  },
  {
    name: 'a worker',
    async take(change) {
      const [fixture, database] = [await twoKeys(), await server.createDatabase()];
      await kill(fixture, 'run', ...TO_HSM, '--journal', database.url());
      await database.query("UPDATE keyferry.holders SET until = now(), lease = '0'");
      await change(fixture);
      const worker = await fixture.keyferry(
        'worker',
        '--once',
        '--json',
        '--home',
        'worker',
        '--journal',
        database.url(),
      );
      // A worker exits with 0 whenever it has no more work, so the summary of the run counts.
      return [fixture, (lastJson(worker).summary as { failed: number }).failed];
    },
  },
  {
    name: 'migrate PLANFILE',
    isOfMigration: true,
    take: after(
      waiting(FILES, (fixture) => fixture.json(0, 'migrate', '--out', 'saved.plan')),
      ...['migrate', 'saved.plan', '--yes'],
    ),
  },
  {
    name: 'resume of a plan file',
    isOfMigration: true,
    take: after(
      waiting(FILES, async (fixture) => {
        await fixture.json(0, 'migrate', '--out', 'saved.plan');
        await kill(fixture, 'migrate', 'saved.plan');
      }),
      'resume',
    ),
  },
  {
    name: 'resume after signatures',
    isOfMigration: true,
    take: after(async () => {
      const fixture = await unsigned();
      await fixture.sign();
      return fixture;
    }, 'resume'),
  },
  {
    name: 'a process that waits for signatures',
    isOfMigration: true,
    async take(change) {
      const fixture = await unsigned();
      const { child, result } = startCli(['resume', '--wait'], { cwd: fixture.dir, isElsewhere: true });
      await new Promise<void>((resolve) => child.stderr?.on('data', (text) => /waits for 2/.test(text) && resolve()));
      await change(fixture);
      await fixture.sign();
      return [fixture, (await result).code];
    },
  },
];

/** Somebody else works on the devices, with a state directory of their own. */
async function elsewhere(fixture: MigrationFixture, ...steps: readonly string[]): Promise<void> {
  const find = `{ id: old, do: source.find-key, with: { name: ${FIRST} } }`;
  const devices = 'devices: { source: pkcs11, target: pkcs11 }';
  fixture.write('other.yaml', `keyferry: 1\nplaybook: other\n${devices}\nprepare: [${[find, ...steps].join(', ')}]\n`);
  await fixture.json(0, 'run', 'other.yaml', '--yes', '--home', 'elsewhere', '--override', 'a test');
}

const OLD = `key: "\${{ steps.old.key }}"`;
const DELETE = `{ do: source.delete-key, with: { ${OLD} } }`;
const generate = (device: string, id: string): string =>
  `{ do: ${device}.generate-key, with: { type: aes, bits: 256, label: ${FIRST}, id: "${id}", extractable: true } }`;

async function idOfFirst(fixture: MigrationFixture): Promise<string> {
  const { keys } = await fixture.json<{ keys: { label: string; id: string }[] }>(0, 'keys', 'source');
  return keys.find(({ label }) => label === FIRST)?.id ?? '';
}

async function copyFirstAs(fixture: MigrationFixture, label: string): Promise<void> {
  fixture.write('other.csv', `label,new-label\n${FIRST},${label}\n`);
  await fixture.json(0, 'run', ...TO_HSM, '--keys', 'other.csv', '--yes', '--home', 'elsewhere');
}

type Change = readonly [name: string, onTarget: readonly string[], change: (fixture: MigrationFixture) => unknown];

const OF_DEVICES: readonly Change[] = [
  [
    'the key loses a use',
    [SECOND],
    (fixture) => elsewhere(fixture, `{ do: source.set-attribute, with: { ${OLD}, name: decrypt, value: false } }`),
  ],
  ['the key is deleted', [SECOND], (fixture) => elsewhere(fixture, DELETE)],
  [
    'another key takes its place',
    [SECOND],
    async (fixture) => await elsewhere(fixture, DELETE, generate('source', await idOfFirst(fixture))),
  ],
  [
    'another key takes its label on the target',
    [FIRST, SECOND],
    (fixture) => elsewhere(fixture, generate('target', 'a7')),
  ],
];

const rewrite = (name: string, text: string) => (fixture: MigrationFixture) => fixture.write(name, text);
const append = (lines: string) => (fixture: MigrationFixture) =>
  fixture.write('migration.yaml', `${textOf(fixture, 'migration.yaml')}${lines}\n`);

const OF_FILES: readonly Change[] = [
  ['the key is left behind', [SECOND], rewrite('leave.csv', `label,by,reason\n${FIRST},Payments,it stays\n`)],
  ['its row is removed', [SECOND], rewrite('keys.csv', `label,wave\n${SECOND},1\n`)],
  ['it gets another wave', [SECOND], rewrite('keys.csv', `label,wave\n${FIRST},2\n${SECOND},1\n`)],
  ['it gets a new label', [SECOND], rewrite('keys.csv', `label,wave,new-label\n${FIRST},1,first\n${SECOND},1,\n`)],
  ['it is to be replaced', [SECOND], append(`decisions: [{ keys: [${FIRST}], disposition: replace }]`)],
  [
    'an input changes',
    [],
    (fixture) =>
      fixture.write('migration.yaml', textOf(fixture, 'migration.yaml').replace('2048', '2048, extractable: true')),
  ],
];

const MISTAKES: readonly (readonly [name: string, change: (fixture: MigrationFixture) => unknown])[] = [
  ['the migration is no YAML', append('decisions: [')],
  ['the list of keys is no list', rewrite('keys.csv', 'label,wave\n"')],
  ['the list under leave lacks its columns', rewrite('leave.csv', `${FIRST}\n`)],
  ['a decision names no key', append('decisions: [{ keys: [pay-001], disposition: replace }]')],
];

// The soak tests cross every change with every way. In CI, each change takes a way, and each way meets each table.
describe.each(WAYS.map((way, turn) => ({ ...way, turn })))('$name', ({ take, isOfMigration, turn }) => {
  test('moves both keys if nothing has changed', async () => {
    const [fixture, code] = await take(() => undefined);
    expect([await fixture.labels('target'), code]).toEqual([[FIRST, SECOND], 0]);
  });

  test.each(everyNth(2, ['other'], turn))(
    'makes no second copy if the target gets the material as "%s"',
    async (label) => {
      const [fixture] = await take((each) => copyFirstAs(each, label));
      expect(await fixture.labels('target')).toEqual([label, SECOND]);
    },
  );

  test.each([...everyNth(4, OF_DEVICES, turn), ...(isOfMigration ? everyNth(4, OF_FILES, turn) : [])])(
    'drops the key, and reports no success, if %s',
    async (_, onTarget, change) => {
      const [fixture, code] = await take(change);
      expect([await fixture.labels('target'), code]).toEqual([onTarget, expect.toBeOneOf([1, 3])]);
    },
  );

  test.each(isOfMigration ? everyNth(4, MISTAKES, turn) : [])('keeps all keys for later if %s', async (_, change) => {
    const files = new Map<string, string>();
    const [fixture, code] = await take((each) => {
      for (const name of ['migration.yaml', 'keys.csv', 'leave.csv']) files.set(name, textOf(each, name));
      return change(each);
    });
    expect([await fixture.labels('target'), code]).toEqual([[], 2]);
    for (const [name, text] of files) fixture.write(name, text);
    // A run that had given up its keys would need new signatures.
    await fixture.migrate(0);
    expect(await fixture.labels('target')).toEqual([FIRST, SECOND]);
  });
});
