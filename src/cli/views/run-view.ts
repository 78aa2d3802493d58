/** Shows the progress of a run and its result. */

import { summaryJson } from '../../operations/report/json.ts';
import { isOver, nothingLeft, retryable } from '../../operations/status/run-record.ts';
import { missedCount } from '../../plan/selection/missed-keys.ts';
import { count, duration, quantity, time } from '../../primitives/encoding/quantities.ts';
import { lastingPhrases } from '../../records/ledger/lasting-facts.ts';
import { isEnding, isHeld, readReason } from '../../records/plans/causes.ts';
import { factLines, isUnwrittenManifest } from '../../records/plans/facts.ts';
import { isEscrow, stageOf } from '../../records/plans/model.ts';
import { rewritesRequests } from '../../records/plans/rewriting.ts';
import { nothingToDo, nounOf, retirementStep, shownOutcome, TRIAL, verbsOf, workOf } from '../../records/plans/work.ts';
import type { RunResult } from '../../workflows/engine.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { phaseWords } from '../terminal/progress-display.ts';
import type { Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import { failureJson, failureText } from './failure-view.ts';
import { labelOfItem } from './item-table.ts';

export interface FinishedRun {
  readonly json: boolean;
  /** The name of the run in suggested commands. Default: its id. */
  readonly name?: string;
  /** True if the command goes on after the run, so that it suggests nothing. */
  readonly isStage?: boolean;
}

export async function showFinishedRun(screen: Screen, result: RunResult, options: FinishedRun): Promise<void> {
  const { json, name = result.run, isStage = false } = options;
  if (json) {
    if (result.error !== null) await screen.note(failureJson(result.error));
    return await screen.json(summaryJson(result));
  }
  // After Ctrl-C the operator needs no error message. The lines below say how to resume.
  if (result.error !== null && result.error.code !== 'interrupted')
    await screen.note(failureText(result.error, screen.noteStyles));
  await screen.result(resultText(result, screen).join('\n'));
  for (const command of isStage ? [] : nextCommands(result, name)) await screen.next(command);
}

export function resultText(result: RunResult, { styles }: Screen): string[] {
  const { counts, run, state, plan, skippedBy, shortfalls = [] } = result;
  // After a second Ctrl-C, the run is still in the middle of a phase.
  const isCutOff = result.error?.code === 'interrupted' && state !== 'paused';
  const missed = state === 'done' ? missedCount(plan, skippedBy) : 0;
  const isIncomplete =
    missed + (result.dropped ?? 0) + shortfalls.length > 0 ||
    (['done', 'rolled-back'].includes(state) && lacksManifest(result));
  const keepsAll = state === 'rolled-back' && !counts.rolledBack && counts.migrated > 0;
  const phase = result.paused ? 'Not rolled back yet' : keepsAll ? 'Partly rolled back' : phaseWords(state);
  const text = isCutOff ? 'Interrupted' : isIncomplete ? 'Incomplete' : phase;
  const isGood = state === 'done' && counts.failed + counts.needsAttention === 0 && !isIncomplete;
  const word = isGood ? styles.green(text) : styles.yellow(text);
  const taken = `${isOver(state) && !isIncomplete && !result.paused ? 'in' : 'after'} ${duration(result.seconds)}`;
  const lasting = lastingPhrases(result, NAMED_LASTING).map((phrase) => styles.yellow(escapeControls(phrase)));
  const lines = [
    `${word} ${taken}: ${[countsText(result, styles), ...lasting].join(', ')}  ${styles.dim(`run ${run}`)}`,
  ];
  const trial = workOf(plan).kind === 'try' ? [TRIAL] : [];
  const idle = state === 'done' && !isIncomplete ? nothingLeft(result) : null;
  return [
    ...lines,
    ...(result.onTheirWay ? [ON_THEIR_WAY] : []),
    ...trial,
    ...(idle === null ? [] : [idle]),
    ...missedLines(result, missed, styles),
    ...shortfalls.map((line) => styles.red(escapeControls(line))),
    ...pausedLines(result).map((line) => styles.yellow(line)),
    ...droppedLines(result).map((line) => styles.yellow(line)),
    ...leftoverLines(result.leftovers, plan, styles),
    ...(lacksManifest(result) ? manifestAdvice(result).map((line) => styles.red(line)) : []),
  ];
}

const ON_THEIR_WAY =
  'A key on its way may be on the target already. It is counted once the run has finished its steps.';

const NAMED_LASTING = 3;

function droppedLines({ dropped = 0, plan }: RunResult): string[] {
  if (dropped === 0) return [];
  return [`The plan was no longer true for ${quantity(dropped, nounOf(plan))}, which only a new plan can take up.`];
}

function pausedLines({ paused }: RunResult): string[] {
  if (paused === undefined) return [];
  const when = paused.untilMs === 0 ? 'in an hour' : `after ${time(paused.untilMs)}`;
  return [
    `${quantity(paused.keys, 'copy is', 'copies are')} disabled, and not deleted yet, because a use can be reported an hour late.`,
    `Repeat the rollback ${when}, or finish it now with --override REASON.`,
  ];
}

const lacksManifest = ({ leftovers }: RunResult): boolean => leftovers.some(isUnwrittenManifest);

function manifestAdvice({ state, plan }: RunResult): string[] {
  const start = plan.migration === undefined ? 'run the playbook again' : 'repeat migrate --cut-over';
  return [
    'The new manifest lacks the present keys and IVs of the files, so the applications must stay stopped.',
    `To write it, fix the cause, and ${state === 'rolled-back' ? 'repeat the rollback' : start}.`,
  ];
}

function missedLines(
  { plan, missed = [] }: Pick<RunResult, 'plan' | 'missed'>,
  total: number,
  styles: Styles,
): string[] {
  if (total === 0) return [];
  return [
    styles.red(`${quantity(total, nounOf(plan))} ${total === 1 ? 'was' : 'were'} not ${verbsOf(plan).not}:`),
    ...missed.map(
      ({ item, reason }) => `  ${escapeControls(labelOfItem(item))}: ${escapeControls(readReason(reason).text)}`,
    ),
    ...(total > missed.length ? [styles.dim(`  … and ${count(total - missed.length)} more`)] : []),
  ];
}

/** A rollback can schedule the deletion of thousands of keys. The report lists them all. */
const SHOWN_ENDING = 10;

/** Names every object that a run has left behind, and only counts those that it still needs. */
export function leftoverLines(byRole: RunResult['leftovers'], plan: RunResult['plan'], styles: Styles): string[] {
  const names = new Map(plan.devices?.map(({ role, name }) => [role, name]));
  const leftovers = byRole.map((left) => ({ ...left, device: names.get(left.device) ?? left.device }));
  const held = leftovers.filter(isHeld);
  const ending = leftovers.filter(isEnding);
  const devices = [...new Set(held.map(({ device }) => escapeControls(device)))].join(' and ');
  return [
    ...(held.length === 0
      ? []
      : [`Until the run ends, it needs the ${quantity(held.length, 'key')} that it created for itself on ${devices}.`]),
    ...ending
      .slice(0, SHOWN_ENDING)
      .map(({ device, object, reason }) => escapeControls(`Still on ${device}: ${object} (${reason})`)),
    ...(ending.length > SHOWN_ENDING
      ? [`… and ${count(ending.length - SHOWN_ENDING)} more that are not deleted yet`]
      : []),
    ...leftovers
      .filter(isUnwrittenManifest)
      .map(({ reason }) => `${styles.yellow('The new manifest was not written:')} ${escapeControls(reason)}`),
    ...leftovers
      .filter((left) => !isHeld(left) && !isEnding(left) && !isUnwrittenManifest(left))
      .map(
        ({ device, object, reason }) =>
          `${styles.yellow('Left behind')}${device === 'file' ? '' : ` on ${escapeControls(device)}`}: ${escapeControls(object)} (${escapeControls(reason)})`,
      ),
  ];
}

function finishedText(finished: number, plan: RunResult['plan']): string {
  if (retirementStep(plan) === 'encryption-off')
    return `${quantity(finished, 'key')} now only ${finished === 1 ? 'decrypts or verifies' : 'decrypt or verify'}`;
  // Keys are replaced too, so the word alone would not say what it counts.
  if (workOf(plan).kind === 'commit') return quantity(finished, 'replaced file');
  if (isEscrow(plan)) return escrowText(finished, plan);
  return `${count(finished)} ${shownOutcome(plan) ?? 'migrated'}`;
}

/** The same keys move to the new device in the next run, so "migrated" would seem to count them twice. */
function escrowText(finished: number, plan: RunResult['plan']): string {
  const copies = quantity(finished, 'escrow copy', 'escrow copies');
  const [copyStep] = factLines(plan.each, 'copy');
  return copyStep === undefined ? copies : `${copies} on ${escapeControls(copyStep.device)}`;
}

export function countsText(
  {
    counts,
    plan,
    state,
    onTheirWay = 0,
  }: Pick<RunResult, 'counts' | 'plan' | 'onTheirWay'> & { readonly state: string },
  styles: Styles,
): string {
  if (counts.total === 0 && plan.each.length === 0) return 'the steps of the playbook';
  if (counts.total === 0) return nothingToDo(plan);
  const { rolledBack = 0, replaced = 0 } = counts;
  const parts = rolledBack > 0 ? [`${count(rolledBack)} rolled back`] : [];
  if (replaced > 0 && rewritesRequests(plan)) parts.push(`${quantity(replaced, 'key pair')} with a new CSR`);
  else if (replaced > 0)
    parts.push(quantity(replaced, stageOf(plan) === 'replace-pairs' ? 'replaced key pair' : 'replaced key'));
  // A key may stay out of a rollback because it no longer exists, so it must not count as disabled.
  const isRest = workOf(plan).kind === 'retire' && (rolledBack > 0 || state === 'rolled-back');
  if (parts.length === 0 || counts.migrated > 0)
    parts.push(isRest ? `${count(counts.migrated)} not rolled back` : finishedText(counts.migrated, plan));
  if (counts.skipped > 0) parts.push(`${count(counts.skipped)} skipped`);
  if (counts.failed > 0) parts.push(styles.red(`${count(counts.failed)} failed`));
  if (counts.needsAttention > 0) parts.push(styles.red(`${count(counts.needsAttention)} need attention`));
  if (onTheirWay > 0) parts.push(styles.yellow(`${count(onTheirWay)} on ${onTheirWay === 1 ? 'its' : 'their'} way`));
  if (counts.pending > onTheirWay) parts.push(styles.yellow(`${count(counts.pending - onTheirWay)} to do`));
  return parts.join(', ');
}

function nextCommands(result: RunResult, run: string): string[] {
  const { counts, state } = result;
  const next: string[] = [];
  // A damaged journal cannot be resumed or shown. The error message says what to do.
  if (result.error?.code === 'journal-damaged') return next;
  if (!isOver(state)) next.push(`resume ${run}`);
  else if (result.paused !== undefined) return [`rollback ${result.run}`];
  if (counts.failed + counts.needsAttention > 0) next.push(`status ${run} --items`);
  if (!isOver(state) || counts.total === 0) return next;
  if (retryable(result) > 0) return [...next, `retry ${run}`];
  if (lacksManifest(result)) return state === 'rolled-back' ? [...next, `rollback ${result.run}`] : next;
  if (result.shortfalls?.length) return next;
  if (counts.migrated > 0 && workOf(result.plan).isComparable) next.push(`verify ${run}`);
  if (counts.replaced !== undefined) next.push(`report ${run} --format mapping`);
  const { cannotLeave, leftOut } = result.skippedBy;
  const isWholeOpen = counts.replaced !== undefined || cannotLeave + leftOut > 0;
  return [...next, reportCommand(run), ...(isWholeOpen ? ['overview'] : [])];
}

export const reportCommand = (run: string): string => `report ${run} --format html --out report.html`;
