/** Applications find a key by its label and id. So no key from elsewhere may have those of the copy or successor. */
import { ASK_AGAIN } from '../../device/receipts.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { KeyAtRisk } from '../at-risk.ts';
import { canShareName, hasForeignNamesake } from '../shared-names.ts';
import { type FoundSubstitute, placeOf } from '../substitute.ts';

const NO_NAMESAKE = 'no key from elsewhere with the same label and id';

export async function ownName({ context, stays, old, substitute }: KeyAtRisk): Promise<Answer> {
  if (substitute.kind === 'receipt')
    return substitute.examined?.hasForeignNamesake === false
      ? met(stays.examined(substitute.on.bound, NO_NAMESAKE))
      : sharedName(substitute, `and then ${ASK_AGAIN}`);
  if (substitute.kind === 'none' || substitute.locator === undefined) return notConcerned('no-substitute');
  if (!canShareName(substitute.on.bound, substitute.locator)) return notConcerned('no-token-name');
  const question = { old: old.record.locator, name: substitute.locator, hasArrived: true };
  if (!(await hasForeignNamesake(question, context))) return met(stays.seen(substitute.on.bound, NO_NAMESAKE));
  return sharedName(
    substitute,
    'or roll back the run that has moved one, and give that key a new-label and a new-id in a list of keys',
  );
}

function sharedName(substitute: FoundSubstitute, way: string): Answer {
  return open(
    'shared-name',
    `another key ${placeOf(substitute)} has the same label and id, so applications may get the wrong one; ` +
      `rename one of them with the tool of the device, ${way}`,
  );
}
