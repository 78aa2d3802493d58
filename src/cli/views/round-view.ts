/** Shows a round of signatures: who must still sign, where their texts are, and how they sign. */

import type { SessionOptions } from '../../operations/caller.ts';
import {
  type Round,
  roundOf,
  signatureFile,
  textFile,
  writeTexts,
} from '../../operations/migration/signatures/signing-round.ts';
import type { ToSign } from '../../operations/status/next-command.ts';
import { readMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import { quantity, time } from '../../primitives/encoding/quantities.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';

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
    'Each approver reads their own text, signs it with their own key, and puts the signature beside it:',
  ];
  await screen.result(escapeControls(sentences.join(' ')));
  const commands = texts.map((text) => {
    const [signature, file] = [signatureFile(round, text), textFile(round, text)].map(quotedPath);
    return escapeControls(`  openssl dgst -sha256 -sign ${text.approver}.key -out ${signature} ${file}`);
  });
  await resultLines(screen, commands);
}
