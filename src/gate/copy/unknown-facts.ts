/** Decides for all needs what follows from a fact that nobody knows. */
import type { Finding } from '../../records/ledger/findings.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { KeyAtRisk } from '../at-risk.ts';
import type { CopyDescription, Unknown } from './description.ts';

export interface Sought {
  /** Names the fact, as in "the public key of a copy". */
  readonly fact: string;
  /** The finding if the key has to stay. */
  readonly finding: Finding;
}

export function withoutFact(
  { context, question, stays }: KeyAtRisk,
  copy: CopyDescription,
  { excuse, wayOn }: Unknown,
  { fact, finding }: Sought,
): Answer {
  const isPlan = question.expected !== undefined || !context.mayUseKeys;
  if (excuse === 'left-to-run' && isPlan) return met(stays.leftToRun());
  if (excuse === 'unexamined' && question.loss === 'use') return notConcerned('reversible');
  return open(finding, `nothing shows ${fact} ${copy.place}; ${wayOn}`);
}
