/** Writes migration.yaml, the list of keys and the manifest from the facts. */
import { UNUSED } from '../../support/yubihsm/working-keys.ts';
import type { Fixture } from '../fixture.ts';
import { MANIFEST, manifestText } from '../listed-files.ts';
import { STATEMENT, TRUST } from '../papers.ts';
import { labelOf } from '../themes.ts';
import { isSameName } from './named-key.ts';
import { isLeft, newStatement } from './statements.ts';
import type { OldKey, Row, World } from './world.ts';

/** GCM never accepts a wrong key, while the padding of CBC sometimes does. */
export const FILE = 'order';
export const CONTENT = 'This is the text of the order, which is longer than one block.';

/** Gives a key a row with its present name. The first row begins a list of all keys. */
export function listKey(world: World, old: OldKey, cells: Partial<Row> = {}): void {
  const { facts } = world;
  if (facts.rows === null) {
    facts.rows = new Map();
    for (const each of world.oldKeys) listKey(world, each);
  }
  if (isLeft(world, old)) return;
  const { label, id } = old.name;
  const row = {
    wave: 'rest',
    newLabel: '',
    newId: '',
    kmsKey: '',
    disposition: '',
    reason: '',
    statement: null,
    ...world.rowOf(old),
    label,
    id: world.sharesLabel(old) || world.rowOf(old)?.id ? id : '',
    ...cells,
  };
  // Whoever writes the name of this key beside a statement makes that statement about it.
  if (row.label !== world.rowOf(old)?.label) row.statement?.keys.add(world.indexOf(old));
  facts.rows.set(world.indexOf(old), row);
}

export function stateInRow(world: World, old: OldKey): void {
  listKey(world, old, { statement: newStatement(`${STATEMENT} in note ${world.fixture.nextNumber()}`) });
}

/** Moves a key from the list of keys to the list under `leave`. */
export function leaveKey(world: World, old: OldKey): void {
  const { facts, fixture } = world;
  const statement = newStatement(`nobody needs it since test ${fixture.nextNumber()}`);
  const name = { label: old.name.label, id: world.sharesLabel(old) ? old.name.id : '' };
  facts.decisions = [...facts.decisions.filter((row) => !isSameName(row, name)), { ...name, statement }];
  facts.rows?.delete(world.indexOf(old));
}

function writeList(fixture: Fixture, name: string, heading: string, rows: readonly (readonly string[])[]): void {
  const lines = rows.map((cells) => cells.map((cell) => (cell.includes(',') ? `"${cell}"` : cell)).join());
  fixture.write(name, [heading, ...lines, ''].join('\n'));
}

export function writePapers({ fixture, facts, hasKms }: World): void {
  const { rows, file, trusted, ticket, allowedLosses, elsewhere, decisions } = facts;
  const lines = [...(rows?.values() ?? [])].map((row) => [
    row.label,
    row.id,
    row.wave,
    row.newLabel,
    row.newId,
    row.kmsKey,
    row.disposition,
    row.reason,
    row.statement?.text ?? '',
  ]);
  if (rows !== null)
    writeList(
      fixture,
      'keys.csv',
      'label,id,wave,new-label,new-id,kms-key,disposition,decision-reason,elsewhere',
      lines,
    );
  const left = decisions.map(({ label, id, statement }) => [label, id, 'Operations', statement.text]);
  if (left.length > 0) writeList(fixture, 'leave.csv', 'label,id,by,reason', left);
  const migration = {
    keyferry: 1,
    migration: 'job',
    from: 'source',
    to: 'target',
    ...(hasKms && { escrow: 'spare' }),
    ...(rows && { keys: 'keys.csv' }),
    ...(left.length > 0 && { leave: 'leave.csv' }),
    ...(file && { data: MANIFEST }),
    ...(trusted.length > 0 && { trust: [{ keys: trusted, statement: `${TRUST} in ticket ${ticket}` }] }),
    inputs: {
      subject: 'CN={label}',
      // Shorter wrapping keys save time.
      wrapping_bits: 2048,
      ...(elsewhere && { elsewhere: elsewhere.text }),
      ...(hasKms && { unused: `${UNUSED} in ticket ${ticket}` }),
      ...([...(rows?.values() ?? [])].some(({ kmsKey }) => kmsKey !== '') && { compare_material: true }),
      ...(allowedLosses.size > 0 && { allow_lost: [...allowedLosses].join() }),
    },
  };
  fixture.write('migration.yaml', JSON.stringify(migration));
}

export function writeManifest({ fixture, facts }: World): void {
  const { dataKey } = fixture;
  fixture.write(MANIFEST, manifestText(dataKey, [FILE], 'labels').replace(labelOf(dataKey), facts.file?.cell ?? ''));
}
