/** Puts the answers of the gate about one object into words, for `check --explain`. */
import { type Answer, CAUSES } from '../../../gate/answers.ts';
import { NEED_NAMES, NEEDS } from '../../../gate/needs.ts';
import type { Answers } from '../../../gate/verdict.ts';
import { FINDINGS, type Finding } from '../../../records/ledger/findings.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import type { CheckResult, ListedObject } from '../../../records/ledger/records.ts';
import type { Decision, ExplainedNeed, ExplainedObject } from '../../report/documents.ts';
import { decisionJson } from '../../report/json.ts';
import { nameOfObject } from '../../status/open-objects.ts';
import { checkRow, type LostUses } from './check-report.ts';

interface Explanation {
  readonly object: ListedObject & { readonly result: CheckResult };
  /** Absent for an object that is no key, and for a key that could not be read. */
  readonly answers: Answers | undefined;
  readonly decisions?: readonly Decision[];
}

type Heading = Pick<ExplainedNeed, 'need' | 'title'>;

/** Returns the decisions that count for an object of the device with this serial number. */
export const decisionsAbout = (object: ListedObject, serial: string, ledger: Ledger): readonly Decision[] =>
  ledger
    .consentsOf(serial)
    .flatMap((choices) =>
      'key' in object ? ledger.statements.counting(object.key, choices) : choices.decisions.about(nameOfObject(object)),
    )
    .map(decisionJson);

export function explainedObject(
  { object, answers, decisions = [] }: Explanation,
  lostUses: LostUses | undefined,
): ExplainedObject {
  const { label, name, id, kind, finding, reason, mayGo, decision } = checkRow(object);
  const consent = object.result.lost === undefined ? undefined : lostUses?.text;
  const needs = answers === undefined ? [contentNeed(object.result)] : needsOfKey(answers, consent);
  const decided = decision && { by: decision.by, reason: decision.reason };
  return {
    label,
    ...(name !== undefined && { name }),
    id,
    kind,
    finding,
    reason,
    mayGo,
    decision: decided,
    decisions,
    needs,
  };
}

function contentNeed({ finding, reason }: CheckResult): ExplainedNeed {
  const heading = { need: 'content', title: 'its content' };
  if (FINDINGS[finding].mayGo) return { ...heading, state: 'met', proof: 'seen', text: reason };
  return { ...heading, state: 'open', finding, text: reason, advice: adviceFor(finding) };
}

function needsOfKey(answers: Answers, consent: string | undefined): readonly ExplainedNeed[] {
  return NEED_NAMES.flatMap((need) => {
    const answer = answers[need];
    return answer === undefined ? [] : [inWords({ need, title: NEEDS[need].title }, answer, consent)];
  });
}

function inWords(heading: Heading, answer: Answer, consent: string | undefined): ExplainedNeed {
  if (answer.state === 'not-concerned')
    return { ...heading, state: answer.state, cause: answer.cause, text: CAUSES[answer.cause] };
  if (answer.state === 'open') {
    const { state, finding, reason } = answer;
    if (answer.changed !== undefined) {
      const advice = `Get a better certificate, or add ${answer.changed.join(',')} to the input allow_changed of the migration.`;
      return { ...heading, state, finding, text: reason, advice };
    }
    const advice = finding === 'lost-use' && consent !== undefined ? consent : adviceFor(finding);
    return { ...heading, state, finding, text: reason, advice };
  }
  const { kind, text } = answer.proof;
  return { ...heading, state: 'met', proof: kind, text: kind === 'statement' ? `a person has stated: ${text}` : text };
}

function adviceFor(finding: Finding): string | undefined {
  const { advice, task } = FINDINGS[finding];
  // The reasons of these findings have the way on.
  if (advice !== 'move-or-leave' || task === 'data') return undefined;
  if (task === 'certificates') return 'Have its CSR signed, and store the certificate with keyferry migrate.';
  if (finding === 'unreadable')
    return 'Repeat the check. If the error remains, look at the object with the tool of the device.';
  return 'Move or replace it, or list it in a file for --leave, with who has decided that and why.';
}
