/** Writes a part of a runbook as a script that `keyferry console` can carry out. */
import type { RunbookLine } from '../../device/runbook.ts';
import { readable } from '../../primitives/keys/key-record.ts';
import { partTitle, type Runbook, type RunbookPart } from './runbook.ts';

type Command = Extract<RunbookLine, { kind: 'command' }>;

/** Replaces line breaks, so that text from a playbook can never become a command of its own. */
const oneLine = (text: string): string => text.replaceAll(/[\p{Cc}\p{Zl}\p{Zp}]+/gu, ' ');
const remark = (text: string): string => `# ${readable(oneLine(text))}`;

function allLines({ tool, blocks }: RunbookPart): RunbookLine[] {
  const between = blocks.flatMap(({ entries }) => entries.flatMap(({ lines }) => lines));
  return [...(tool?.lines.opening ?? []), ...between, ...(tool?.lines.closing ?? [])];
}

/**
 * Writes one part as a script for `keyferry console TOOL --script FILE`. People fill in the values after `:=`. The
 * script looks up key handles itself. It stops if a lookup finds no key, or more than one.
 */
export function* partScript(runbook: Runbook, part: RunbookPart): Generator<string, void, undefined> {
  const filled = new Set<string>();
  const open = allLines(part).flatMap((line) =>
    line.kind === 'command' ? line.blanks.filter(({ lookup }) => lookup === null) : [],
  );
  yield* [remark(`${partTitle(part)}, of ${runbook.parts.length}. Plan ${runbook.head.digest}.`)];
  const names = [...new Set(open.map(({ name }) => name))];
  if (names.length > 0) yield* ['', remark('Fill these in:'), ...names.map((name) => `<${oneLine(name)}> :=`)];
  yield '';

  function* command(line: Command): Generator<string, void, undefined> {
    for (const { name, lookup, answers = [] } of line.blanks) {
      if (lookup === null || filled.has(name)) continue;
      filled.add(name);
      yield* [`<${name}> = ${lookup}`, ...answers].map(oneLine);
    }
    yield* [line.text, ...line.answers].map(oneLine);
    if (line.expect !== null) yield remark(`Check: ${line.expect}.`);
  }
  function* typed(lines: readonly RunbookLine[]): Generator<string, void, undefined> {
    for (const line of lines) {
      if (line.kind === 'words') yield remark(line.text);
      else yield* command(line);
    }
  }

  yield* typed(part.tool?.lines.opening ?? []);
  for (const { heading, entries } of part.blocks) {
    yield* ['', remark(heading)];
    for (const { title, lines } of entries) {
      yield remark(title);
      yield* typed(lines);
    }
  }
  yield '';
  yield* typed(part.tool?.lines.closing ?? []);
}
