/** Applications find a key by its label and id. So no key from elsewhere may have those of the copy or successor. */
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { KeyAtRisk } from '../at-risk.ts';
import { canShareName, hasForeignNamesake } from '../shared-names.ts';

export async function ownName({ context, stays, old, substitute }: KeyAtRisk): Promise<Answer> {
  if (substitute.kind === 'receipt') return notConcerned('no-token-name');
  if (substitute.kind === 'none' || substitute.locator === undefined) return notConcerned('no-substitute');
  if (!canShareName(substitute.on.bound, substitute.locator)) return notConcerned('no-token-name');
  const question = { old: old.record.locator, name: substitute.locator, hasArrived: true };
  if (!(await hasForeignNamesake(question, context)))
    return met(stays.seen(substitute.on.bound, 'no key from elsewhere with the same label and id'));
  return open(
    'shared-name',
    `another key on ${substitute.on.bound.settings.name} has the same label and id, so applications may get the wrong one; ` +
      'rename one of them with the tool of the device, or roll back the run that has moved one, ' +
      'and give that key a new-label and a new-id in a list of keys',
  );
}
