/** Lists keys on the part of a page that is printed, and for which people sign. */
import { count, keys } from '../../primitives/encoding/quantities.ts';
import { compareNames } from '../../primitives/encoding/wording.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { html, type Markup } from './markup.ts';
import { tableCells } from './page.ts';

/** People sign for these keys, so all of them are printed. Only a list that nobody would read is cut. */
export const PRINTED_KEYS = 2000;

export interface ListedKey {
  /**
   * A text that many keys may share, for example the reason why they stay. It is printed once, above these keys. Empty:
   * no text.
   */
  readonly group: string;
  /** An explanation below the text of the group. Keys with different explanations form different groups. */
  readonly detail?: string;
  /** The first cell is the label. */
  readonly cells: readonly string[];
}

export interface KeyListOptions {
  readonly limit?: number;
  /** The number of all keys, if `listed` contains only the first of them. */
  readonly total?: number;
  readonly noun?: string;
}

/** Groups stay in the order of `listed`. The keys of a group are sorted by their labels. */
export function keyList(
  columns: readonly string[],
  listed: readonly ListedKey[],
  { limit = PRINTED_KEYS, total = listed.length, noun = 'key' }: KeyListOptions = {},
): Markup | '' {
  if (total === 0) return '';
  // Keys without a text come first. Otherwise, they would seem to belong to the group above them.
  const groups = new Map<string, ListedKey[]>([['\n', []]]);
  for (const key of listed) addTo(groups, `${key.group}\n${key.detail ?? ''}`, key);
  let room = limit;
  const bodies = [...groups.values()].map((members) => {
    const { group = '', detail = '' } = members[0] ?? {};
    const explanation = detail === '' ? '' : html` <div class="detail">${detail}</div>`;
    const rows = members
      .map(({ cells }) => cells)
      .sort(([a = ''], [b = '']) => compareNames(a, b))
      .slice(0, room);
    room -= rows.length;
    if (rows.length === 0) return '';
    const heading =
      group === ''
        ? ''
        : html`<tr><th colspan="${columns.length}" scope="rowgroup">${keys(members.length, noun)}: ${group}${explanation}</th></tr>`;
    return html`<tbody>${heading}${rows.map((row) => html`<tr>${tableCells(row)}</tr>`)}</tbody>`;
  });
  const hidden = total - (limit - room);
  return html`<div class="wide"><table><thead><tr>${columns.map((name) => html`<th>${name}</th>`)}</tr></thead>
${bodies}</table></div>${hidden === 0 ? '' : html`<p>… and ${count(hidden)} more ${noun}${hidden === 1 ? '' : 's'} in the full list.</p>`}`;
}
