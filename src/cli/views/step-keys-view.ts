/** Lists the items of one stage, for `migrate --items` and `retire --items`. */
import type { StageDocument } from '../../report/documents.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { tableLines } from '../terminal/table.ts';

const COLUMNS = [{ title: 'LABEL' }, { title: 'ID' }, { title: 'TYPE' }, { title: 'PLAN' }];

/** No cell is cut, because the operator must be able to recognise each key before it is destroyed. */
export function showStepKeys(screen: Screen, keys: NonNullable<StageDocument['keys']>, will: string): Promise<void> {
  const rows = keys.map(({ label, name, id, type, action, reason }) => [
    name ?? label,
    id === '' ? '-' : id,
    type,
    action === 'move' ? `will ${will}` : `no change: ${reason}`,
  ]);
  return resultLines(screen, tableLines(rows, { columns: COLUMNS, styles: screen.styles, width: null }));
}
