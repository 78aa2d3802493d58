/**
 * Each listed file and DEK needs a key that stays, and that reads the version of the file that is in place.
 * listed-data.ts finds the files of a key, and tries their readers. It is loaded only if a list names files.
 */

import type { Finding } from '../../records/ledger/findings.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { type CopyAtRisk, isUnseen, type KeyAtRisk, type ObjectAtRisk } from '../at-risk.ts';
import { type Copy, copiesOf } from '../find-substitute.ts';
import type { FilesAnswer } from '../listed-data.ts';
import { OldKey } from '../old-key.ts';
import { readerOfOriginal } from '../original-file.ts';
import { hasCopy } from '../substitute.ts';

export async function listedFiles(atRisk: ObjectAtRisk): Promise<Answer> {
  if (atRisk.what === 'file') return await readerOfOriginal(atRisk);
  if (!atRisk.context.ledger.namesFiles) return notConcerned('no-listed-file');
  return atRisk.what === 'key' ? await filesOfKey(atRisk) : await filesUnderCopy(atRisk);
}

async function filesOfKey(key: KeyAtRisk): Promise<Answer> {
  const { context, stays, question, old, substitute } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  const data = await context.listedData();
  if (substitute.finding === 'lost-successor') {
    const reason = await data.whySuccessorIsNeeded(old.record, substitute.reason);
    if (reason !== null) return open('lost-successor', reason);
  }
  if (question.loss === 'use' && key.kind !== 'retire') return notConcerned('reversible');

  const files = await data.readersWithout(old, hasCopy(substitute) ? copiesToTry(key) : null);
  if ('reason' in files || old.record === question.record)
    return answerOf(key, files, hasCopy(substitute) ? 'unread-data' : 'open-data');
  // `old` is the oldest version of a replaced key, and a manifest can name the later version alone.
  const version = new OldKey(old.bound, question.record, context.ledger.find(question.record), old.salt);
  return answerOf(key, await data.readersWithout(version, null), 'open-data');
}

/** A plan that expects a copy relies on no other one. */
export function copiesToTry({ question, search, substitute }: KeyAtRisk): AsyncIterable<Copy> {
  return copiesOf(question.expected === undefined ? search : { ...search, others: [] }, substitute);
}

async function filesUnderCopy(copy: CopyAtRisk): Promise<Answer> {
  const data = await copy.context.listedData();
  return answerOf(copy, await data.readersWithoutCopies(copy.question.copies), 'open-data');
}

function answerOf({ stays }: ObjectAtRisk, files: FilesAnswer, finding: Finding): Answer {
  if ('reason' in files) return { state: 'open', finding, ...files };
  const { read, sampled } = files;
  return read.files.size + sampled.files.size === 0
    ? notConcerned('no-listed-file')
    : met(stays.filesReadBy(read, sampled));
}
