/** Lists the items of one stage, for `migrate --items` and `retire --items`. */
import type { StageDocument } from '../../operations/report/documents.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { tableLines } from '../terminal/table.ts';

const COLUMNS = [{ title: 'LABEL' }, { title: 'ID' }, { title: 'TYPE' }, { title: 'PLAN' }];

type StepKey = NonNullable<StageDocument['keys']>[number];

/** No cell is cut, because the operator must be able to recognise each key before it is destroyed. */
export function showStepKeys(
  screen: Screen,
  keys: readonly StepKey[],
  verbOf: (key: StepKey) => string,
): Promise<void> {
  const rows = keys.map((key) => [
    key.name ?? key.label,
    key.id === '' ? '-' : key.id,
    key.type,
    key.action === 'move' ? `will ${verbOf(key)}` : `no change: ${key.reason}`,
  ]);
  return resultLines(screen, tableLines(rows, { columns: COLUMNS, styles: screen.styles, width: null }));
}
