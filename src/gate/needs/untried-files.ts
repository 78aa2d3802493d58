/**
 * A row can name the wrong key, and only a conversion shows that. So an unconverted file needs every old key that could
 * decrypt it, unless a copy of that key could too. A switch-off can be rolled back, so it does not ask this need.
 */

import { type Answer, met, notConcerned } from '../answers.ts';
import type { Remedies } from '../assessment/dossier.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { hasCopy } from '../substitutes/substitute.ts';
import { copiesToTry } from './listed-files.ts';

export async function untriedFiles(key: KeyAtRisk): Promise<Answer> {
  const { context, stays, old, substitute } = key;
  if (!context.ledger.namesFiles) return notConcerned('no-unconverted-file');
  if (!old.mayHaveHad('decrypt') && !old.mayHaveHad('unwrap')) return notConcerned('cannot-decrypt');
  if (!context.ledger.isCounted(old.record.locator)) return notConcerned('own-object');
  if (isUnseen(key)) return met(stays.leftToRun());
  const data = await context.listedData();
  const copies = await data.copiesForUnconverted(old, hasCopy(substitute) ? copiesToTry(key) : null);
  if ('reason' in copies) return { state: 'open', finding: 'untried-data', ...copies };
  const [copy] = copies;
  if (copy === undefined) return notConcerned('no-unconverted-file');
  return met(stays.seen(copy.holder, 'its copy, and samples show that it reads these files if the old key does'));
}

export const UNTRIED_FILE_REMEDIES: Remedies = {
  'untried-data': (_objection, { attempt }) => (attempt?.lacksOption ? null : 'decision'),
};
