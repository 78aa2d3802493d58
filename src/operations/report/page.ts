/**
 * The common structure of all HTML pages: a sentence that says what happened, a bar with counts, sections, and a table
 * of keys that can be searched and sorted. A page is a single file that loads nothing else. The keys are stored as
 * data, because a browser needs seconds to display a table of 10,000 rows.
 */

import { createHash } from 'node:crypto';
import { inWords, readable, shownLabel, shownName } from '../../primitives/keys/key-record.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { countsBar, type Share } from './charts.ts';
import { type Content, embeddedJson, html, Markup } from './markup.ts';
import { PAGE_SCRIPT, PAGE_STYLE } from './page-assets.ts';

/** Every page begins with this text. */
export const PAGE_START = '<!doctype html>\n<html lang="en" data-by="keyferry">';

export const NOT_RECORDED = 'not recorded';

export const labelOf = ({ label, source }: Pick<PlanItem, 'label' | 'source'>): string =>
  source.kind === 'key' ? shownLabel(source.record) || shownName(source.record) : label;

/**
 * Shortens `already on cluster as secret key "a" (id 01)` if the source has the same name. Other names stay, because
 * they are news.
 */
export function withoutOwnName(reason: string, { source }: Pick<PlanItem, 'source'>): string {
  if (source.kind !== 'key') return reason;
  const { label, labelIsHex, id, class: keyClass } = source.record;
  const name = labelIsHex ? `label 0x${label}` : `"${label}"`;
  if (label === '' && id !== '') return reason.replace(` as ${inWords(source.record.locator)}`, '');
  return reason.replace(` as ${keyClass} key ${name}${id === '' ? '' : ` (id ${id})`}`, '');
}

export interface KeyRow {
  /** The CSS class that sets the colour. */
  readonly style: string;
  readonly cells: readonly string[];
}

export interface Page<Key> {
  readonly title: string;
  /** A warning above everything else, so that nobody can overlook it. */
  readonly banner?: string | undefined;
  /** A line above `sentence`. */
  readonly subtitle: string;
  /** The main heading: one sentence that says what happened or what will happen. */
  readonly sentence: string;
  /** The parts of the bar below `sentence`, or another picture in its place. */
  readonly shares: readonly Share[] | Markup;
  /** A section whose content is the empty text is left out. */
  readonly sections: readonly (readonly [heading: string, content: Content])[];
  readonly columns: readonly string[];
  readonly keys: Iterable<Key>;
  readonly rowOf: (key: Key) => KeyRow;
  /** The word with which the list counts its rows. Default: `key`. */
  readonly noun?: string;
  /** A section below the list of keys. On paper, it is the end of the document. */
  readonly closing: readonly [heading: string, content: Content];
  /** If true, the closing section begins on a new sheet, and may fill several. */
  readonly isClosingLong?: boolean;
  /** If true, the page loads newer versions of itself until it gets one that is not live. */
  readonly isLive?: boolean;
}

const sourceHash = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

/** The part of a page between `PAGE_START` and its body. */
export function pageHead(title: string, isLive = false): Markup {
  const connect = isLive ? " connect-src 'self';" : '';
  const policy = `default-src 'none';${connect} style-src ${sourceHash(PAGE_STYLE)}; script-src ${sourceHash(PAGE_SCRIPT)}; base-uri 'none'; form-action 'none'`;
  return html`
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<style>${new Markup(PAGE_STYLE)}</style>
</head>`;
}

const sectionOf = ([heading, content]: Page<never>['closing']): Markup => html`<h2>${heading}</h2>
${content}
`;

type Top = Pick<Page<never>, 'title' | 'banner' | 'subtitle' | 'sentence' | 'shares' | 'sections'>;

const mainOf = ({ banner, subtitle, sentence, shares, sections }: Top): Markup => html`<main data-part="top">
<header>${banner === undefined ? '' : html`<p class="banner">${banner}</p>`}<p class="soft">${subtitle}</p><h1>${sentence}</h1></header>
${shares instanceof Markup ? shares : countsBar(shares)}
${sections.filter(([, content]) => content !== '').map(sectionOf)}</main>`;

/** Writes a page without the list that can be searched, which shows only its first rows, and none on paper. */
export const staticPage = (page: Top): Iterable<string> => [
  `${PAGE_START}${pageHead(page.title).text}`,
  html`<body>${mainOf(page)}</body>\n</html>`.text,
];

/** Each key gets a line of its own, so that the text of a long page is never in memory as a whole. */
export function* pageLines<Key>(page: Page<Key>): Iterable<string> {
  const { title, columns, closing, isLive = false } = page;
  const headings = columns.map(
    (name, index) => html`<th data-column="${index}"><button type="button">${name}</button></th>`,
  );
  const top = html`${pageHead(title, isLive)}
<body${isLive ? html` data-live="yes"` : ''}>
<p id="live" class="soft" role="status"></p>
${mainOf(page)}
<section class="screen"><h2>All keys</h2>
<p><input id="search" type="search" placeholder="Search, for example: payments failed" aria-label="Search keys"> <span id="matches" class="soft" role="status"></span></p>
<div class="wide"><table class="keys"><thead><tr>${headings}</tr></thead><tbody id="rows"></tbody></table></div>
<noscript><p>This list needs JavaScript.</p></noscript></section>
<footer data-part="end"${page.isClosingLong ? html` class="long"` : ''}>${sectionOf(closing)}</footer>
<script id="data" type="application/json">{"rows":[`;
  yield `${PAGE_START}${top.text}`;
  const styles: string[] = [];
  for (const key of page.keys) {
    const { style, cells } = page.rowOf(key);
    yield `${styles.length === 0 ? '' : ','}${embeddedJson(cells.map(readable)).text}`;
    styles.push(style);
  }
  yield html`],"styles":${embeddedJson(styles)},"noun":${embeddedJson(page.noun ?? 'key')}}</script>
<script>${new Markup(PAGE_SCRIPT)}</script>
</body>
</html>`.text;
}

/** The CSS class `long` allows a line to break anywhere. Types, ids and the names of runs stay in one piece. */
export const tableCells = (cells: readonly string[]): Content =>
  cells.map((cell) => (cell.length > 32 ? html`<td class="long">${cell}</td>` : html`<td>${cell}</td>`));

export const table = (columns: readonly string[], rows: readonly (readonly string[])[]): Markup =>
  html`<div class="wide"><table><thead><tr>${columns.map((name) => html`<th>${name}</th>`)}</tr></thead>
<tbody>${rows.map((row) => html`<tr>${tableCells(row)}</tr>`)}</tbody></table></div>`;

/** Formats a list of names, each with its lines of text. A name without lines is left out. */
export function facts(entries: readonly (readonly [name: string, lines: readonly Content[]])[]): Markup {
  const filled = entries.filter(([, lines]) => lines.length > 0);
  return html`<dl>${filled.map(([name, lines]) => html`<dt>${name}</dt><dd>${lines.map((line) => html`<div>${line}</div>`)}</dd>`)}</dl>`;
}

/** Formats a list. `none` is a sentence for the case that the list is empty. */
export const bullets = (texts: readonly Content[], none = ''): Markup =>
  texts.length === 0 ? html`<p>${none}</p>` : html`<ul>${texts.map((text) => html`<li>${text}</li>`)}</ul>`;

/**
 * Formats problems and notes. Problems are red. Notes are information that needs no action. `detail` follows the
 * problems.
 */
export function attention(problems: readonly Content[], notes: readonly string[], detail: Content = ''): Markup {
  const list = (texts: readonly Content[]): Content => (texts.length === 0 ? '' : bullets(texts));
  const isCalm = problems.length === 0 && detail === '';
  const first = isCalm
    ? html`<div class="attention none">Nothing.</div>`
    : html`<div class="attention">${list(problems)}${detail}</div>`;
  return html`${first}${notes.length === 0 ? '' : html`<div class="notes">${list(notes)}</div>`}`;
}

/** Creates lines on which people sign the printed page. */
export const signatureLines = (names: readonly string[]): Markup =>
  html`<div class="signatures">${names.map((name) => html`<div>${name}<br><span class="soft">Date, signature</span></div>`)}</div>`;
