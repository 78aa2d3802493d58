/** Writes migration.yaml, the list of keys and the manifest from the facts. */
import { UNUSED } from '../../support/yubihsm/working-keys.ts';
import { MANIFEST, manifestText } from '../listed-files.ts';
import { STATEMENT, TRUST } from '../papers.ts';
import { labelOf } from '../themes.ts';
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
  const { label, id } = old.name;
  const row = {
    wave: 'rest',
    newLabel: '',
    newId: '',
    ...world.rowOf(old),
    label,
    id: world.sharesLabel(old) || world.rowOf(old)?.id ? id : '',
    ...cells,
  };
  facts.rows.set(facts.oldKeys.indexOf(old), row);
}

export function writePapers({ fixture, facts, hasKms }: World): void {
  const { rows, file, trusted, ticket, searchesById } = facts;
  const lines = [...(rows?.values() ?? [])].map((row) => [row.label, row.id, row.wave, row.newLabel, row.newId]);
  if (rows !== null) fixture.write('keys.csv', ['label,id,wave,new-label,new-id', ...lines, ''].join('\n'));
  const migration = {
    keyferry: 1,
    migration: 'job',
    from: 'source',
    to: 'target',
    ...(hasKms && { escrow: 'spare', 'without-switch-off': true }),
    ...(rows && { keys: 'keys.csv' }),
    ...(file && { data: MANIFEST }),
    ...(trusted.length > 0 && { trust: [{ keys: trusted, statement: `${TRUST} in ticket ${ticket}` }] }),
    inputs: {
      subject: 'CN={label}',
      // Shorter wrapping keys save time.
      wrapping_bits: 2048,
      elsewhere: `${STATEMENT} in ticket ${ticket}`,
      ...(hasKms && { unused: `${UNUSED} in ticket ${ticket}` }),
      ...(searchesById && { allow_lost: 'name' }),
    },
  };
  fixture.write('migration.yaml', JSON.stringify(migration));
}

export function writeManifest({ fixture, facts }: World): void {
  const { dataKey } = fixture;
  fixture.write(MANIFEST, manifestText(dataKey, [FILE], 'labels').replace(labelOf(dataKey), facts.file?.cell ?? ''));
}
