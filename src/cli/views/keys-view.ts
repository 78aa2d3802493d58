/** Shows the keys of a device. */

import { keyJson } from '../../operations/report/key-json.ts';
import { countsAsKey, uncountedText } from '../../operations/status/key-total.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { type KeyRecord, keyKind } from '../../primitives/keys/key-record.ts';
import { isAbility } from '../../primitives/keys/restrictions.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import type { Cell } from '../terminal/table.ts';
import { LABEL, labelOfKey, paintedCell, REASON_COLUMN, showTable } from './item-table.ts';

export const showKeys = (screen: Screen, keys: readonly KeyRecord[], isJson: boolean): Promise<void> =>
  isJson ? resultLines(screen, jsonLines(keys)) : showText(screen, keys);

function* jsonLines(keys: Iterable<KeyRecord>): Iterable<string> {
  let previous = '';
  let start = '{"keys":[';
  for (const record of keys) {
    if (previous !== '') yield `${previous},`;
    previous = start + JSON.stringify(keyJson(record));
    start = '';
  }
  yield `${start}${previous}]}`;
}

async function showText(screen: Screen, keys: readonly KeyRecord[]): Promise<void> {
  const { styles } = screen;
  const hasAliases = keys.some(({ aliases }) => aliases !== undefined);
  const columns = [
    LABEL,
    ...(hasAliases ? [{ title: 'ALIASES' }] : []),
    { title: 'ID', shrinkTo: 8 },
    { title: 'CLASS' },
    { title: 'TYPE' },
    { title: 'KCV' },
    { title: 'EXPORTABLE' },
    REASON_COLUMN,
  ];
  function* rows(): Iterable<readonly Cell[]> {
    for (const record of keys) yield row(record, styles, hasAliases);
  }
  await showTable(screen, columns, rows());
  const uncounted = uncountedText(keys);
  const total = `${quantity(keys.filter(countsAsKey).length, 'key')}${uncounted && `, not counting ${uncounted}`}`;
  await screen.result(keys.length === 0 ? 'No keys.' : styles.dim(total));
}

const restrictionText = ({ restrictions = {} }: KeyRecord): string =>
  Object.entries(restrictions)
    .filter(([name]) => !isAbility(name))
    .map(([name, value]) => (name.endsWith('-template') ? name : `${name}: ${value}`))
    .join('; ');

function row(record: KeyRecord, styles: Styles, hasAliases: boolean): readonly Cell[] {
  const exportable = record.exportable ? paintedCell('yes', styles.green) : paintedCell('no', styles.yellow);
  return [
    record.aliases !== undefined && record.label === '' ? '-' : labelOfKey(record),
    ...(hasAliases ? [record.aliases?.join(', ') ?? '-'] : []),
    record.id === '' ? '-' : record.id,
    record.class,
    keyKind(record),
    record.kcv ?? '-',
    exportable,
    [record.reason, restrictionText(record)].filter(Boolean).join('; '),
  ];
}
