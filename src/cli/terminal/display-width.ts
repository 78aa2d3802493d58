/**
 * Measures and cuts text by its width on a terminal, in cells. The unit is the grapheme cluster (UAX #29). A cluster
 * takes 2 cells if its base is East Asian Wide or Fullwidth (UAX #11) or an emoji, 0 if it has only combining marks,
 * and 1 in all other cases. Characters of ambiguous width count as 1. Terminals that split unknown emoji sequences are
 * not supported. The package string-width does the same, but loading it adds about 30 ms to every command. Only its
 * table of wide characters is used.
 */
import { eastAsianWidth } from 'get-east-asian-width';

const PRINTABLE_ASCII = /^[\x20-\x7e]*$/;
/** Each of these characters takes one cell, also the ellipsis after a cut and the space that never breaks. */
const NARROW = /^[\x20-\x7e\u00a0…]*$/;
const ZERO = /^[\p{Mn}\p{Me}\p{Cf}]+$/u;
const EMOJI = /\p{Emoji_Presentation}|\ufe0f/u;
// Characters that move the cursor, start an escape sequence, break the line or change the text direction (UAX #9), and
// invisible characters, which make different names look the same.
const UNSAFE = /[\p{Cc}\p{Cs}\u00a0\u00ad\u061c\u200b\u200e\u200f\u2028-\u202e\u2060\u2066-\u2069\ufeff]/gu;

let segmenter: Intl.Segmenter | undefined;

/** Most texts are narrow and need no segmenter, which takes 17 ms to create. */
function clustersOf(text: string): string[] {
  segmenter ??= new Intl.Segmenter('en', { granularity: 'grapheme' });
  return Array.from(segmenter.segment(text), ({ segment }) => segment);
}

function clusterWidth(cluster: string): number {
  if (ZERO.test(cluster)) return 0;
  if (EMOJI.test(cluster)) return 2;
  return eastAsianWidth(cluster.codePointAt(0) ?? 0);
}

/** The number of cells that `text` takes. It must not contain control characters (see `escapeControls`). */
export function displayWidth(text: string): number {
  if (NARROW.test(text)) return text.length;
  let width = 0;
  for (const cluster of clustersOf(text)) width += clusterWidth(cluster);
  return width;
}

/** Returns as many clusters from the start as fit into `cells` cells. */
function beginning(clusters: readonly string[], cells: number): string[] {
  const kept: string[] = [];
  let width = 0;
  for (const cluster of clusters) {
    width += clusterWidth(cluster);
    if (width > cells) break;
    kept.push(cluster);
  }
  return kept;
}

/** Cuts the end of the text so that it fits into `cells` cells, and marks the cut with `…`. */
export function truncate(text: string, cells: number): string {
  if (displayWidth(text) <= cells) return text;
  if (cells <= 0) return '';
  return `${beginning(clustersOf(text), cells - 1).join('')}…`;
}

/** Like `truncate`, but cuts the middle. Use it for names that differ at their end. */
export function truncateMiddle(text: string, cells: number): string {
  if (displayWidth(text) <= cells) return text;
  if (cells <= 0) return '';
  const clusters = clustersOf(text);
  const end = beginning(clusters.toReversed(), Math.floor((cells - 1) / 2))
    .toReversed()
    .join('');
  return `${beginning(clusters, cells - 1 - displayWidth(end)).join('')}…${end}`;
}

/** Colours take no cells. See styles.ts. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: a colour begins with a control character
const COLOUR = /\u001b\[\d+m/g;
const printedWidth = (text: string): number => displayWidth(text.replace(COLOUR, ''));

/**
 * A command at the end of a sentence, as in `Start one with: keyferry run PLAYBOOK`, or a line with a command that an
 * officer types into cloudhsm-cli. A note that begins with `keyferry has` is a sentence about keyferry, and no command.
 */
const COMMAND =
  /(?<=: )(?:keyferry|openssl) (?!(?:ha[sd]|is|was|does|did|can|cannot|could|will|must) ).+?(?:\.(?= [A-Z])|$)|^(?:keyferry console|login|quorum|user|key)(?: [\w-]+){0,2} --\w.*$/;

/** A line of YAML at the end of a sentence, as in `write this under inputs in migration.yaml: extractable: true`. */
const SETTING = /(?<=^|: )[a-z_-]+: (?:true|false|"[^"]*"|\{[^{}]*\})$/;

const TO_COPY = RegExp(`(${COMMAND.source}|${SETTING.source})`);

/**
 * Breaks the text, which may have colours, at spaces into lines of at most `cells` cells. A longer word gets a line of
 * its own. A command or a setting stays on one line, so that it can be copied.
 */
export function wrapLines(text: string, cells: number): string[] {
  const lines: string[] = [];
  let line = '';
  // Every second part is a match.
  const parts = text.split(TO_COPY).map((part, at) => (at === 0 ? part.trimEnd() : part.trim()));
  for (const word of parts.flatMap((part, at) => (at % 2 === 1 ? part : part === '' ? [] : part.split(' ')))) {
    const longer = line === '' ? word : `${line} ${word}`;
    if (line !== '' && printedWidth(longer) > cells) {
      lines.push(line);
      line = word;
    } else line = longer;
  }
  return [...lines, line];
}

/**
 * If a line is too long for the terminal, breaks it at spaces and indents the following lines. `cells` is null if there
 * is no terminal.
 */
export function folded(line: string, cells: number | null): string[] {
  if (cells === null || printedWidth(line) <= cells) return [line];
  const indent = line.slice(0, line.search(/\S/));
  const next = `${indent}    `;
  return wrapLines(line.trimStart(), Math.max(1, cells - next.length)).map(
    (part, index) => (index === 0 ? indent : next) + part.trimEnd(),
  );
}

/** Folds every line of a text. `cells` is null if there is no terminal. */
export const laidOut = (text: string, cells: number | null): string =>
  text
    .split('\n')
    .flatMap((line) => folded(line, cells))
    .join('\n');

/**
 * Makes text from devices and files safe to print: characters that could control the terminal are replaced by visible
 * escapes.
 */
export function escapeControls(text: string): string {
  if (PRINTABLE_ASCII.test(text)) return text;
  return text.replace(UNSAFE, (character) => {
    const code = character.codePointAt(0) ?? 0;
    return code <= 0xff ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u{${code.toString(16)}}`;
  });
}
