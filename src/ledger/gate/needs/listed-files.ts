/**
 * Each listed file and DEK needs a key that stays, and that reads the version of the file that is in place.
 * listed-data.ts finds the files of a key, and tries their readers. It is loaded only if a list names files.
 */
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { Finding } from '../findings.ts';
import { type Going, type GoingCopy, type GoingKey, isUnseen } from '../going.ts';
import type { FilesAnswer } from '../listed-data.ts';
import { OldKey } from '../old-key.ts';
import { readerOfOriginal } from '../original-file.ts';
import { type Copy, copiesOf } from '../other-ways.ts';
import { hasCopy } from '../way.ts';

export async function listedFiles(going: Going): Promise<Answer> {
  if (going.what === 'file') return await readerOfOriginal(going);
  if (!going.scene.ledger.namesFiles) return notConcerned('no-listed-file');
  return going.what === 'key' ? await filesOfKey(going) : await filesUnderCopy(going);
}

async function filesOfKey(key: GoingKey): Promise<Answer> {
  const { scene, stays, question, old, way } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  const data = await scene.listedData();
  if (way.finding === 'lost-successor') {
    const reason = await data.whySuccessorIsNeeded(old.record, way.reason);
    if (reason !== null) return open('lost-successor', reason);
  }
  if (question.loss === 'use' && key.kind !== 'retire') return notConcerned('reversible');

  const files = await data.readersWithout(old, hasCopy(way) ? copiesToTry(key) : null);
  if ('reason' in files || old.record === question.record)
    return answerOf(key, files, hasCopy(way) ? 'unread-data' : 'open-data');
  // `old` is the oldest version of a replaced key, and a manifest can name the later version alone.
  const version = new OldKey(old.bound, question.record, scene.ledger.find(question.record), old.salt);
  return answerOf(key, await data.readersWithout(version, null), 'open-data');
}

/** A plan that expects a copy relies on no other one. */
export function copiesToTry({ question, search, way }: GoingKey): AsyncIterable<Copy> {
  return copiesOf(question.expected === undefined ? search : { ...search, others: [] }, way);
}

async function filesUnderCopy(copy: GoingCopy): Promise<Answer> {
  const data = await copy.scene.listedData();
  return answerOf(copy, await data.readersWithoutCopies(copy.question.copies), 'open-data');
}

function answerOf({ stays }: Going, files: FilesAnswer, finding: Finding): Answer {
  if ('reason' in files) return { state: 'open', finding, ...files };
  const { read, sampled } = files;
  return read.files.size + sampled.files.size === 0
    ? notConcerned('no-listed-file')
    : met(stays.filesReadBy(read, sampled));
}
