/** Turns a row of the table into the keys, files and papers of a fixture. */
import { isToken } from '../stores.ts';
import { type KeyName, type Theme, WITHOUT_SWITCH_OFF } from '../themes.ts';
import type { Row } from './features.ts';

/** The first key of each kind encrypts the files and the data keys. */
const KINDS = {
  exportable: ['aes', 'ec'],
  'non-exportable': ['fixed-aes', 'fixed-ec'],
  mixed: ['fixed-aes', 'ec', 'bare-ec'],
  secret: ['fixed-aes', 'kek'],
} as const satisfies Record<Row['kinds'], readonly KeyName[]>;

/** Returns the keys that must get a copy or a successor. */
export const keysOf = (row: Row) => KINDS[row.kinds];

export const dekOf = ({ source }: Row): string => (source === 'vault' ? 'vault-dek' : 'dek');

/** Returns the input that makes the new keys exportable. */
export const exportInput = ({ target }: Row): string => (target === 'vault' ? 'exportable' : 'extractable');

function editsOf(row: Row): readonly string[] {
  const keys = keysOf(row);
  const edits: string[] = [];
  if (row.list) edits.push(`edit keys add ${keys[0]}`);
  if (row.waves) edits.push(`edit keys wave ${keys[0]}`);
  if (row.newNames) edits.push(...keys.map((key) => `edit keys rename ${key}`));
  if (row.leave) edits.push('edit leave add unused');
  if (row.data) edits.push('edit manifest add invoice');
  if (row.data && isToken(row.source)) edits.push('edit manifest add order');
  if (row.deks) edits.push(`edit deks add ${dekOf(row)}`);
  if (row.escrow) edits.push('edit escrow add');
  if (row.statements) edits.push('edit statement add', 'edit trust add');
  if (row.statements && row.working !== 'none') edits.push(...WITHOUT_SWITCH_OFF);
  if (row.approval) edits.push('edit approval add');
  if (row.copies === 'expiring') edits.push('edit input expires 90d');
  if (row.copies === 'exportable') edits.push(`edit input ${exportInput(row)} true`);
  return edits;
}

export function themeOf(row: Row): Theme {
  const keys = keysOf(row);
  return {
    keys: row.leave ? [...keys, 'unused'] : keys,
    dataKey: keys[0],
    victims: keys,
    recipe: [],
    migration: {
      from: row.source,
      to: row.target,
      edits: editsOf(row),
      hasSpare: row.escrow,
      unmodifiable: row.working === 'unmodifiable' ? keys.filter((_key, index) => index % 2 === 0) : [],
      certificatesPerPair: { none: 0, stored: 1, folder: 1, two: 2 }[row.certificates],
      hasAuditLog: row.working === 'logged',
    },
  };
}
