/**
 * Each listed file and DEK needs a key that stays, and that reads the version of the file that is in place.
 * listed-data.ts finds the files of a key, and tries their readers. It is loaded only if a list names files.
 */

import { canReencryptFiles } from '../../device/migration-abilities.ts';
import type { Finding } from '../../records/ledger/findings.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type {
  Dossier,
  Forecast,
  NeedTask,
  OpenFiles,
  Outlook,
  Prospect,
  Remedies,
  Route,
} from '../assessment/dossier.ts';
import { type CopyAtRisk, isUnseen, type KeyAtRisk, type ObjectAtRisk } from '../at-risk.ts';
import type { FilesAnswer } from '../files/listed-data.ts';
import { readerOfOriginal } from '../files/original-file.ts';
import { OldKey } from '../old-key.ts';
import { type Copy, copiesOf } from '../substitutes/find-substitute.ts';
import { hasCopy } from '../substitutes/substitute.ts';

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

/** True if `migrate` must still re-encrypt the file. It does that even if the new device has a copy of the old key. */
export const awaitsConversion = (file: ListedFile, ledger: Ledger, { from, to, manifests }: Route): boolean =>
  file.place === 'old' &&
  manifests.includes(file.manifest ?? '') &&
  (ledger.isDataKey(file) || canReencryptFiles(from, to));

export const NO_FILES: OpenFiles = { old: [], exposed: [], ready: [], hasAny: false };

/**
 * Nearly every HSM unwraps keys with AES key wrap and with RSA. A row without an algorithm is a CMS message, which uses
 * RSA. Only the plan of the stage knows for sure, and it needs the successor.
 */
const KEY_WRAPS = /^(aes-kw|rsa-|$)/;

export function openFilesOf({ ledger, view }: Dossier, { migration, forgottenCutOvers }: Outlook): OpenFiles {
  if (!ledger.namesFiles) return NO_FILES;
  const { from, to } = migration;
  const isForgotten = ({ path, place }: ListedFile): boolean =>
    place === 'old' && forgottenCutOvers?.has(path) === true;
  const all = ledger.filesOf(view).map((file): ListedFile => (isForgotten(file) ? { ...file, place: 'ready' } : file));
  const old = all.filter((file) => awaitsConversion(file, ledger, migration));
  const canUnwrap = view.uses.includes('unwrap') || Boolean(migration.choices.inputs.allow_unwrap);
  const staysInside = (file: ListedFile): boolean =>
    ledger.isDataKey(file) && canReencryptFiles(from, to) && canUnwrap && KEY_WRAPS.test(file.algorithm);
  return {
    old,
    exposed: old.filter((file) => !staysInside(file)),
    ready: all.filter(({ place }) => place === 'ready'),
    hasAny: all.length > 0,
  };
}

export function foreseeFiles({ arrival }: Dossier, prospect?: Prospect): Forecast {
  if (prospect === undefined) return {};
  const { old, exposed, ready } = prospect.files;
  return {
    asks: {
      plaintext: exposed.length > 0 && { isDue: arrival !== null, files: exposed },
      'file-cut-over': old.length + ready.length > 0 && { isDue: ready.length > 0, files: [...old, ...ready] },
    },
  };
}

/** Returns null if the files wait for a consent. */
export function taskOfFiles({ files: { old, exposed, ready }, attempt }: Prospect): NeedTask | null {
  if (attempt !== undefined) return attempt.lacksOption ? null : 'decision';
  if (old.length + ready.length === 0) return 'decision';
  return exposed.length === 0 && old.length > 0 ? 'move' : null;
}

export const FILE_REMEDIES: Remedies = { 'unread-data': (_objection, prospect) => taskOfFiles(prospect) };
