/** Table columns and cells that the views of plans, keys and runs share. */
import { type KeyRecord, shownLabel, shownName } from '../../primitives/keys/key-record.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { type Cell, type Column, type Paint, type Rows, tableLines } from '../terminal/table.ts';

export const LABEL: Column = { title: 'LABEL', shrinkTo: 12, cut: 'middle', isImportant: true };
export const REASON_COLUMN: Column = { title: 'WHY', wraps: true };

export const paintedCell = (text: string, paint: Paint): Cell => ({ text, paint });

/** Control characters become escapes such as `\x07`. */
export const labelOfKey = (key: KeyRecord): string =>
  key.labelIsHex ? escapeControls(shownLabel(key)) : key.label || shownName(key);

export const labelOfItem = ({ label, source }: Pick<PlanItem, 'label' | 'source'>): string =>
  source.kind === 'key' ? labelOfKey(source.record) : label;

export function showTable(screen: Screen, columns: readonly Column[], rows: Rows): Promise<void> {
  return resultLines(screen, tableLines(rows, { columns, styles: screen.styles, width: screen.width }));
}
