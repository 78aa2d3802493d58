/** Formats a runbook as Markdown, for a ceremony on paper. */
import type { RunbookLine } from '../../device/runbook.ts';
import { readable } from '../../primitives/keys/key-record.ts';
import { partTitle, type Runbook, type RunbookPart } from './runbook.ts';

/** Indented text is code in Markdown. After the item of a list, that takes two spaces more than the usual four. */
const code = (text: string): string => `      ${readable(text)}`;

/** Characters that begin markup in CommonMark or on GitHub. An underscore inside a word does not. */
const MARKUP =
  /[`*[\]<~|$]|\\(?![\p{L}\p{N}])|&(?=#?\w+;)|(?<![\p{L}\p{N}])_|_(?![\p{L}\p{N}])|:(?=\/\/|[\w+-]+:)|(?<=\bwww)\.|^[#>+=-]|(?<=^\d+)[.)]|#(?=\s*$)/gu;

/** Labels and file names may contain anything. People type what they see, so every character must stay visible. */
const prose = (text: string): string =>
  readable(text)
    .replaceAll(MARKUP, '\\$&')
    .replaceAll(/(?<= ) /g, '&nbsp;');

/** Finds a label in quotes, or else a command between backticks. */
const QUOTED_OR_COMMAND = /"[^"\\]*(?:\\.[^"\\]*)*"|(`[a-z][a-z-]+ [^`]*`)/g;

/** Like `prose`, but the commands in the sentences of an adapter stay code. */
function instruction(text: string): string {
  let [written, at] = ['', 0];
  for (const { 1: command, index } of text.matchAll(QUOTED_OR_COMMAND)) {
    if (command === undefined) continue;
    written += `${prose(text.slice(at, index))}${readable(command)}`;
    at = index + command.length;
  }
  return written + prose(text.slice(at));
}

function lineText(line: RunbookLine): string[] {
  if (line.kind === 'words') return [instruction(line.text), ''];
  const blanks = new Map(line.blanks.map((blank) => [blank.name, blank]));
  const lookups = [...blanks.values()].flatMap(({ name, lookup, answers = [] }) =>
    lookup === null ? [] : [code(`${lookup}   → <${name}>`), ...answers.map((answer) => code(`  ${answer}`))],
  );
  return [
    ...lookups,
    code(line.text),
    ...line.answers.map((answer) => code(`  ${answer}`)),
    '',
    ...(line.expect === null ? [] : [prose(`Check: ${line.expect}.`), '']),
  ];
}

function* partText(part: RunbookPart): Generator<string, void, undefined> {
  yield* [`## ${prose(partTitle(part))}`, ''];
  for (const line of part.tool?.lines.opening ?? []) yield* lineText(line);
  for (const { heading, entries } of part.blocks) {
    yield* [`### ${prose(heading)}`, ''];
    for (const entry of entries) {
      yield* [`- [ ] ${prose(entry.title)}`, ''];
      for (const line of entry.lines) yield* lineText(line);
    }
  }
  for (const line of part.tool?.lines.closing ?? []) yield* lineText(line);
}

/** Writes the runbook as a Markdown document that can be printed and signed line by line. */
export function* runbookText({ head, parts, left }: Runbook): Generator<string, void, undefined> {
  yield* [`# ${prose(head.title)}`, ''];
  yield* [`By hand, instead of \`keyferry run\`. Playbook ${head.playbook}, plan ${head.digest}.`, ''];
  for (const { role, name, adapter, trust, serial } of head.devices)
    yield `- ${role}: ${prose(name)} (${adapter}, serial ${prose(serial)}${trust === 'hardware' ? '' : `; ${trust.toUpperCase()}, no hardware`})`;
  yield '';
  yield* [
    'Values in angle brackets become known only during the ceremony. The line above with an arrow shows them. If that line shows no key, or',
    'several keys, stop, and never guess a handle. keyferry keeps no journal of a ceremony, so it cannot prove anything about it later.',
    '',
  ];
  for (const warning of head.warnings) yield* [prose(`Warning of the plan: ${warning}`), ''];
  for (const part of parts) yield* partText(part);
  if (left.length === 0) return;
  yield* ['## Not moved', ''];
  for (const { label, key, action, reason } of left)
    yield `- ${prose(`${JSON.stringify(label)} (${key}): ${reason ?? action}`)}`;
}
