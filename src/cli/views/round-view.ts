/** Shows a round of signatures: who must still sign, where their texts are, and how they sign. */

import type { SessionOptions } from '../../operations/caller.ts';
import {
  type Round,
  roundOf,
  signatureFile,
  type TakenSignatures,
  textFile,
  writeTexts,
} from '../../operations/migration/signatures/signing-round.ts';
import type { ToSign } from '../../operations/status/next-command.ts';
import { readMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import { quantity, time } from '../../primitives/encoding/quantities.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { nounOf, retiredNoun, workOf } from '../../records/plans/work.ts';
import { displayWidth, escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { failureJson, failureText } from './failure-view.ts';

/** For a command that has stopped. It keeps its result and its exit code if the texts cannot be written. */
export async function beginRound(screen: Screen, toSign: ToSign, options: SessionOptions): Promise<void> {
  try {
    const subject = 'run' in toSign ? toSign : { ...toSign, plan: await readMigrationPlan(toSign.path) };
    const round = await roundOf(subject, options);
    if (round === null) return;
    await writeTexts(round);
    await showRound(screen, round);
  } catch (thrown) {
    const { message, hint = '' } = operatorError(thrown);
    await screen.note(escapeControls(`The texts for the approvers were not written. ${message} ${hint}`.trim()));
  }
}

export async function showRound(screen: Screen, round: Round): Promise<void> {
  const { approved, quorum, expiresAt, isRenewed, texts } = round;
  const missing = quantity(quorum - approved.length, approved.length === 0 ? 'approver' : 'more approver');
  const sentences = [
    `${missing} must sign by ${time(expiresAt)}.`,
    ...(approved.length === 0 ? [] : [`${approved.join(' and ')} ${approved.length === 1 ? 'has' : 'have'} signed.`]),
    ...(isRenewed ? ['This is a new request, so earlier signatures do not count.'] : []),
  ];
  await screen.result(escapeControls(sentences.join(' ')));
  await screen.result('Each approver reads their own text, and signs it with their own key:');
  const commands = texts.flatMap((text) => {
    const [signature, file] = [signatureFile(round, text), textFile(round, text)].map(quotedPath);
    const start = `  openssl dgst -sha256 -sign ${text.approver}.key -out ${signature}`;
    const line = `${start} ${file}`;
    return screen.width !== null && displayWidth(line) > screen.width ? [`${start} \\`, `    ${file}`] : line;
  });
  await resultLines(screen, commands.map(escapeControls));
}

export async function showTaken(screen: Screen, taken: TakenSignatures, isJson: boolean): Promise<void> {
  const { recorded, refusals, strayFiles } = taken;
  for (const error of refusals) await screen.note(isJson ? failureJson(error) : failureText(error, screen.noteStyles));
  if (isJson) return;
  for (const file of strayFiles)
    await screen.note(
      escapeControls(`${file} was not used, because its name fits no text that is still to be signed.`),
    );
  if (recorded.length > 0)
    await screen.result(`${screen.styles.green('Recorded:')} ${escapeControls(recorded.join(', '))}`);
}

export function questionAfterRound(plan: PlanHead): string {
  const { kind, verbs } = workOf(plan);
  const { summary, workingKeys } = plan;
  const items = quantity(summary.move, workingKeys ? retiredNoun(summary.move, workingKeys.dataObjects) : nounOf(plan));
  const work = kind === 'destroy' ? `Destroy ${items} for ever?` : `${items} will ${verbs.will}. Go ahead?`;
  return `The approvers have signed. ${work}`;
}
