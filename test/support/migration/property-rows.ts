/** Migrates keys with the properties of an adapter's table, and compares the plan, the run and the check with it. */
import { expect } from 'vitest';
import { type PropertyTable, rowOf } from '../../../src/device/properties/property-table.ts';
import type { CheckDocument, MigrationDocument } from '../../../src/operations/report/documents.ts';
import type { MigrationFixture } from './migration-fixture.ts';
import type { Target } from './property-targets.ts';

export interface RowKey {
  readonly label: string;
  /** The rows of the table that this key is about. A name that the table lacks stands for an unknown property. */
  readonly rows: readonly string[];
  /** The targets that can have the properties, although their rows are losses. */
  readonly keptOn?: readonly Target[];
  /** True if the key gets a successor in place of a copy. */
  readonly isReplaced?: true;
}

export interface Migration {
  readonly fixture: MigrationFixture;
  readonly table: PropertyTable;
  readonly keys: readonly RowKey[];
  readonly target: Target;
  readonly options?: readonly string[];
}

export const rowsWithoutKey = (table: PropertyTable, keys: readonly Pick<RowKey, 'rows'>[]): readonly string[] =>
  Object.keys(table).filter((row) => !keys.some(({ rows }) => rows.includes(row)));

const wordsOf = (table: PropertyTable, rows: readonly string[]): readonly string[] =>
  rows.map((name) => rowOf(table, name)).flatMap((row) => ('loss' in row ? row.loss : []));

/** For these reasons, a route refuses a type of key, whatever its other properties are. */
const TYPE_REFUSALS = /generic-secret key cannot arrive|for private keys only|appends zero bytes|only Vault has keys/;

/** These targets store no certificates of other devices, and ask for a choice. */
export const INPUTS: { readonly [target in Target]?: Readonly<Record<string, string>> } = {
  yubihsm: { domains: '1', without_certificates: 'true' },
  kms: { without_certificates: 'true', hmac_hash: 'sha256' },
};

const LOSS_FINDINGS = ['lost-use', 'lost-restriction'];

/** Returns the labels of the keys that have moved. */
export async function playRows(migration: Migration): Promise<readonly string[]> {
  const { fixture, table, keys, target, options = [] } = migration;
  const inputs = INPUTS[target] ?? {};
  const document = async <Result>(...args: readonly string[]): Promise<Result> => {
    const { stdout, stderr } = await fixture.keyferry(...args, '--json');
    expect(stdout, stderr).not.toBe('');
    return JSON.parse(stdout);
  };
  const lostBy = ({ rows, keptOn }: RowKey): readonly string[] =>
    keptOn?.includes(target) ? [] : wordsOf(table, rows);
  const findings = async (): Promise<ReadonlyMap<string, CheckDocument['items'][number]>> =>
    new Map((await document<CheckDocument>('check', '--items')).items.map((item) => [item.label, item]));
  const planAndRun = async (): Promise<MigrationDocument> => {
    const plan = await document<MigrationDocument>('migrate', '--dry-run');
    const { runs } = await document<MigrationDocument>('migrate', '--yes', ...options);
    const promised = plan.stages.reduce((sum, { summary, expected }) => sum + (expected ?? summary.move), 0);
    const done = runs.reduce((sum, { summary }) => sum + summary.migrated + (summary.replaced ?? 0), 0);
    expect(done, JSON.stringify(runs)).toBe(promised);
    return plan;
  };
  const blocksIn = (plan: MigrationDocument, label: string): string =>
    [...plan.stages.flatMap(({ blocked, isLater }) => (isLater ? [] : blocked)), ...(plan.withoutStage ?? [])]
      .filter(({ examples }) => examples.includes(label))
      .map(({ reason }) => reason)
      .join();

  fixture.describe(`inputs: ${JSON.stringify(inputs)}`);
  const plan = await planAndRun();
  const before = await findings();
  const moving = keys.filter(({ label }) => !TYPE_REFUSALS.test(blocksIn(plan, label)));
  expect(moving.length).toBeGreaterThan(keys.length / 2);
  for (const key of moving) {
    const { label } = key;
    const blocks = blocksIn(plan, label);
    const announced = (plan.cannotBeUndone ?? []).filter((each) => RegExp(`[:,] ${label}[,.]`).test(each)).join();
    const named = [...`${blocks} ${announced}`.matchAll(/allow_lost(?:=| names )([\w,-]*\w)/g)];
    const words = new Set(named.flatMap(([, list = '']) => list.split(',')));
    const { finding = '', mayGo } = before.get(label) ?? {};
    // A blocked key shows its further losses in the next plan.
    const expected = lostBy(key).filter((word) => blocks === '' || blocks.includes(word));
    expect(
      [label, [...words].sort()],
      JSON.stringify([plan.stages.map(({ blocked }) => blocked), plan.cannotBeUndone]),
    ).toEqual([label, [...new Set(expected)].sort()]);
    if (lostBy(key).length > 0) expect([label, words.size > 0, mayGo], blocks).toEqual([label, true, false]);
    else expect([label, blocks, LOSS_FINDINGS.includes(finding)]).toEqual([label, '', false]);
  }

  const allowed = [...new Set(moving.flatMap(lostBy))].join();
  fixture.describe(`inputs: ${JSON.stringify({ ...inputs, allow_lost: allowed })}`);
  const second = await planAndRun();
  const after = await findings();
  for (const { label, isReplaced } of moving) {
    const { finding = 'missing', reason } = after.get(label) ?? {};
    // The other findings ask for an escrow copy, or for a statement about data in the format of the old device.
    expect([label, blocksIn(second, label), finding], reason).toEqual([
      label,
      '',
      isReplaced ? 'open-data' : expect.stringMatching(/^(same|service-need|other-format)$/),
    ]);
  }
  return moving.map(({ label }) => label);
}
