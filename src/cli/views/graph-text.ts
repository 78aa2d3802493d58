/** Draws the states of a run and the steps of a key with characters, for `graph` on a terminal. */
import type { Playbook, Step } from '../../playbook/model.ts';
import type { RunState } from '../../workflows/run/run.machine.ts';
import { escapeControls, laidOut, truncate } from '../terminal/display-width.ts';
import { MEANINGS, OTHER_STATES, type RunPosition, USUAL_STATES } from './run-states.ts';
import { stepInWords } from './step-words.ts';

interface Row {
  readonly name: string;
  readonly text: string;
  readonly mark: string | undefined;
}

/** The rows of a chain follow each other, and a line joins them. Each row takes one line, so its text may be cut. */
function rowLines(rows: readonly Row[], isChain: boolean, width: number | null): readonly string[] {
  const nameCells = Math.max(...rows.map(({ name }) => name.length));
  return rows.flatMap(({ name, text, mark }, at) => {
    const isLast = at === rows.length - 1;
    const link = at === 0 ? '┌─' : isLast ? '└▶' : '├▶';
    const line = escapeControls(`  ${isChain && rows.length > 1 ? link : '  '} ${name.padEnd(nameCells)}  ${text}`);
    const marks = mark === undefined ? [] : [`  ${isChain && !isLast ? '│' : ' '}  ▲ ${mark.toUpperCase()}`];
    return [width === null ? line : truncate(line, width), ...marks];
  });
}

export function graphText(playbook: Playbook, position: RunPosition | undefined, width: number | null): string {
  const states = (names: readonly RunState[], isChain: boolean): readonly string[] =>
    rowLines(
      names.map((name) => ({ name, text: MEANINGS[name], mark: position?.stateMarks.get(name) })),
      isChain,
      width,
    );
  const steps = (heading: string, block: readonly Step[]): readonly string[] => {
    const rows = block.map((step) => ({
      name: `${step.target}.${step.action}`,
      text: stepInWords(step, playbook),
      mark: step.block === 'each' ? position?.stepMarks.get(step.id) : undefined,
    }));
    return rows.length === 0 ? [] : ['', heading, ...rowLines(rows, true, width)];
  };
  const item = playbook.over?.kind === 'files' ? 'file' : 'key';
  const head = [`Graph of the playbook ${playbook.name}`, ...(position === undefined ? [] : [position.sentence])];
  const once = [...playbook.prepare, ...playbook.finally];
  return [
    ...head.map((line) => laidOut(escapeControls(line), width)),
    '',
    'The states of a run',
    ...states(USUAL_STATES, true),
    'A run can leave this path for these states',
    ...states(OTHER_STATES, false),
    ...steps(`The steps of a ${item}, in the state "moving"`, playbook.each),
    ...steps(`After each ${item}, even if it failed`, playbook.afterEach),
    ...(playbook.each.length === 0 ? steps('The steps, which run once', once) : []),
  ].join('\n');
}
