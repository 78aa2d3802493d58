/** Applications find a key by its label and id. So no key from elsewhere may have those of the copy or successor. */
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { KeyAtRisk } from '../at-risk.ts';
import { withoutFact } from '../copy/unknown-facts.ts';

export async function ownName(key: KeyAtRisk): Promise<Answer> {
  const { stays, copy } = key;
  if (copy === undefined) return notConcerned('no-substitute');
  const names = await copy.names();
  if (names.state === 'cannot-have') return notConcerned('no-token-name');
  if (names.state === 'unknown') return withoutFact(key, copy, names, { fact: 'the names', finding: 'shared-name' });
  if (!names.value.hasForeignNamesake)
    return met(stays.shownBy(copy, 'no key from elsewhere with the same label and id'));
  const way =
    copy.afterChange ||
    ', or roll back the run that has moved one, and give that key a new-label and a new-id in a list of keys';
  return open(
    'shared-name',
    `another key ${copy.place} has the same label and id, so applications may get the wrong one; ` +
      `rename one of them with the tool of the device${way}`,
  );
}
