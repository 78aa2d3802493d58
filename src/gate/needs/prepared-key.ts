/** Applications use the key that people have prepared in a key service, so no other copy serves them. */
import { keyIdInCell } from '../../records/ledger/prepared-keys.ts';
import { namedKey, PREPARED_COLUMN } from '../../records/plans/key-list.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { withoutFact } from '../copy/unknown-facts.ts';

export async function preparedKey(key: KeyAtRisk): Promise<Answer> {
  const { context, stays, old, copy, noun } = key;
  const migrations = context.ledger.consentsOf(old.record.locator.serial);
  const [cell] = migrations.flatMap((choices) => choices.preparedCellOf(namedKey(old.record)) ?? []);
  if (cell === undefined || old.record.class === 'public') return notConcerned('no-prepared-key');
  if (isUnseen(key)) return met(stays.leftToRun());
  if (copy === undefined) return notConcerned('no-substitute');
  const id = await copy.idInService();
  if (id.state === 'cannot-have') return notConcerned('no-prepared-key');
  if (id.state === 'unknown')
    return withoutFact(key, copy, id, { fact: `the id of a ${noun}`, finding: 'not-prepared-key' });

  if (keyIdInCell(cell, old.entry) === id.value) return met(stays.shownBy(copy, `a ${noun} in the key ${id.value}`));
  const difference = `its ${noun} ${copy.place} is the key ${id.value}, but its ${PREPARED_COLUMN} is ${cell}`;
  const way = noun === 'successor' ? 'empty that cell' : 'migrate the key again, or correct or empty that cell';
  return open('not-prepared-key', `${difference}; ${way}`);
}
