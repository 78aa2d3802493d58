/** Says why an answer does not count, for the reasons of the gate and for the screens. */

import { isStatementKind } from '../../playbook/answers/decision-kinds.ts';
import { whyNoAnswer } from '../../playbook/answers/statement.ts';
import { ALL_KEYS } from './answer.ts';
import type { Doubt } from './statements.ts';

const FACTS: Readonly<Record<Exclude<Doubt['standing'], 'no-statement' | 'ambiguous'>, string>> = {
  'other-object': 'does not cover a key that has appeared since, or has taken the name of another one',
  withdrawn: 'was withdrawn, because a command here or on another computer has read the migration without it',
  'other-route': 'may be from a time when this key was to get a copy or a successor, which it does not have now',
  'other-successor': 'was made for another key or successor',
};

/** Returns the end of a sentence about a key, with the way on. */
export function whyNotCounting({ answer, standing }: Doubt): string {
  const { kind, value, place, group } = answer;
  const where = place === undefined ? `under "${kind}"` : `in ${place}`;
  if (standing === 'no-statement')
    return `the text ${JSON.stringify(value)} ${where} does not count, because ${whyNoAnswer(value, kind)}; correct or delete it`;
  if (standing === 'ambiguous') {
    const again = isStatementKind(kind) ? "today's date" : 'a new decision-reason';
    return `the name ${where} fits several keys, or did so at first, so it covers none of them; write it again with ${again}, and with a label, an id or a PKCS#11 URI that only one key has`;
  }
  if (isStatementKind(kind))
    return `the statement ${where} ${FACTS[standing]}; ask its owner, and write it again with today's date or in other words`;
  const way =
    group === undefined || group === ALL_KEYS ? 'give it a new decision-reason' : 'give the key one of its own';
  return `the decision "${kind}: ${value}" ${where} ${FACTS[standing]}; if it holds for this key, ${way}`;
}
