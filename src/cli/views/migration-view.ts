/** Shows the plan and the result of `migrate` and `retire`, each on one screen. */

import { count, quantity } from '../../encoding/quantities.ts';
import { obstacleSentences } from '../../plan-model/trial-sentences.ts';
import type { MigrationDocument, StageDocument } from '../../report/documents.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';

function headLines(document: MigrationDocument, styles: Styles): string[] {
  const { migration, from, to, wave, simulated, standing, digest } = document;
  const title = `Migration ${migration}: ${from} to ${to}${wave === null ? '' : `, wave ${wave}`}`;
  const words = {
    inUse: 'still encrypt or sign',
    decryptOnly: 'only decrypt or verify',
    switchedOff: 'switched off',
    destroyed: 'destroyed',
    stillNeeded: `still needed on ${from}`,
  } as const;
  const rows = Object.entries(words).flatMap(([name, text]) => {
    const number = standing?.[name as keyof typeof words] ?? 0;
    return number === 0 ? [] : [`${count(number).padStart(9)}  ${text}`];
  });
  const mark = simulated.length === 0 ? '' : `  ${styles.yellow(`SIMULATED: ${simulated.join(', ')}`)}`;
  return [styles.bold(escapeControls(title)) + mark, ...(digest === undefined ? [] : [`Digest ${digest}`]), ...rows];
}

function stageLine(stage: StageDocument, isCuttingOver: boolean): string {
  const { summary, noun, will, playbook, renamed, quorum, isLater } = stage;
  const details = [
    playbook,
    ...(isLater ? [] : Object.keys(stage.mechanisms)),
    ...(renamed > 0 ? [`${count(renamed)} with new names`] : []),
    ...(stage.exposesPlaintext || stage.stage === 'data' ? ['needs --allow-plaintext'] : []),
    ...(stage.stage === 'cut-over' && !isCuttingOver ? ['needs --cut-over'] : []),
    ...(quorum > 0 ? [`waits for ${quantity(quorum, 'signature')}`] : []),
  ];
  const amount = quantity(isLater ? summary.total - summary.skip : summary.move, noun);
  return `  ${isLater ? 'then ' : ''}${amount} will ${will}${stage.device === undefined ? '' : ` to ${stage.device}`} (${details.join(', ')})`;
}

const groupText = (group: StageDocument['blocked'][number], noun: string): string =>
  `${quantity(group.count, noun)} (${group.examples.join(', ')}${group.count > group.examples.length ? ', …' : ''}): ${group.reason}`;

/** A reason stands once, with its count. */
function blockLines({ stages }: MigrationDocument, styles: Styles): string[] {
  return stages.flatMap(({ isLater, blocks, blocked, summary, noun }) => {
    if (isLater) return [];
    const others = summary.block - blocked.reduce((sum, group) => sum + group.count, 0);
    return [
      ...blocks,
      ...blocked.map((group) => groupText(group, noun)),
      ...(others > 0 ? [`${quantity(others, noun)} for other reasons`] : []),
    ].map((text) => `${styles.red('Blocked:')} ${escapeControls(text)}`);
  });
}

const appearedLines = ({ appeared = [] }: MigrationDocument, styles: Styles): string[] =>
  appeared.map((group) => `${styles.yellow('Not touched:')} ${escapeControls(groupText(group, 'item'))}`);

const waitLines = ({ waitingFor }: MigrationDocument, styles: Styles): string[] =>
  waitingFor.map(({ text }) => `${styles.yellow('Waiting:')} ${escapeControls(text)}`);

const noteLines = (notes: readonly string[], styles: Styles): string[] =>
  [...new Set(notes)].map((note) => `${styles.yellow('Note:')} ${escapeControls(note)}`);

export async function showMigrationPlan(
  screen: Screen,
  plan: MigrationDocument,
  isCuttingOver: boolean,
): Promise<void> {
  const { styles } = screen;
  const working = plan.stages.filter(({ isLater, summary }) => isLater || summary.move > 0);
  const differences = [...new Set(working.flatMap((stage) => stage.differences))];
  const copiesObjects = plan.stages.some(({ stage }) => stage === 'objects');
  const notes = working.flatMap((stage) =>
    stage.isLater ? [] : [...stage.notes, ...(copiesObjects ? [] : stage.leftBehind)],
  );
  notes.push(...plan.stages.flatMap(({ isLater, trials }) => (isLater ? [] : obstacleSentences(trials))));
  const lines = [
    ...headLines(plan, styles),
    ...(working.length === 0
      ? ['  There is nothing to do now.']
      : working.map((stage) => escapeControls(stageLine(stage, isCuttingOver)))),
    ...differences.map((sentence) => styles.dim(`Copies differ for ${escapeControls(sentence)}`)),
    ...noteLines(notes, styles),
    ...blockLines(plan, styles),
    ...appearedLines(plan, styles),
    ...(plan.digest === undefined ? [] : waitLines(plan, styles)),
    ...(plan.withoutStage ?? []).map(
      (group) =>
        `${styles.yellow(`Stays on ${escapeControls(plan.from)}:`)} ${escapeControls(groupText(group, 'key'))}`,
    ),
  ];
  await screen.result(lines.join('\n'));
}

/** `isPlanShown`: the operator has just seen the name of the migration. */
export async function showMigrationResult(
  screen: Screen,
  result: MigrationDocument,
  isPlanShown: boolean,
): Promise<void> {
  const { styles } = screen;
  const { check, state, runs, requests = [], unlisted } = result;
  const idle = runs.length === 0 && state === 'done' && unlisted === undefined ? ['There is nothing to do.'] : [];
  const lines = [
    ...(isPlanShown ? [] : headLines(result, styles)),
    ...idle,
    ...requests.map((path) => `CSR written: ${escapeControls(path)}`),
    ...(check === null ? [] : [styles.bold(escapeControls(check.sentence)), ...check.problems.map(escapeControls)]),
    ...noteLines(check?.notes ?? [], styles),
    ...blockLines(result, styles),
    ...(unlisted === undefined ? [] : [`${styles.yellow('Not listed:')} ${escapeControls(unlisted.text)}`]),
    ...(isPlanShown ? [] : appearedLines(result, styles)),
    ...waitLines(result, styles),
  ];
  if (lines.length > 0) await screen.result(lines.join('\n'));
}
