/** The application uses the key that the list names, so no other successor takes the place of the old key. */
import { formsOfName, hasName } from '../../primitives/keys/key-name.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { KeyAtRisk } from '../at-risk.ts';

export async function whyUnadopted({ context, old, substitute }: KeyAtRisk): Promise<string | null> {
  if (substitute.kind !== 'successor') return null;
  const { locator, on } = substitute;
  const name = context.ledger.namedSuccessorOf(namedKey(old.record));
  if (name === undefined || locator === undefined) return null;
  const row = `its row names "${name}" under adopt-successor`;
  if (!hasName(locator, name)) return `${row}, and migrate has not adopted that key yet`;
  const namesakes = (await on.named(formsOfName(name))).filter((key) => key.class === locator.class);
  return namesakes.length > 1
    ? `${row}, which fits several keys on ${on.bound.settings.name}; write the id there`
    : null;
}
