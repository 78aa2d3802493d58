/**
 * Data that no list names can exist anywhere. It needs a copy that can decrypt it. Without one, only a person can say
 * that no such data needs the key, in the statement `elsewhere`.
 */

import { carriesKeys, type SampleResult } from '../../device/abilities.ts';
import { readsOnlyOwnFormat } from '../../device/migration-abilities.ts';
import { canReadData, type Usage, usesIn } from '../../keys/key-record.ts';
import { isOff } from '../../ledger/entry.ts';
import { type Answer, met, notConcerned, open, openData } from '../answers.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { type Copy, copiesOf, findSubstitute } from '../find-substitute.ts';
import type { OldKey } from '../old-key.ts';
import { RSA_PADDINGS, Samples } from '../samples.ts';
import { type FoundCopy, type FoundReceipt, placeOf } from '../substitute.ts';
import { takenInWords } from '../weakness.ts';
import type { Proof } from '../what-stays.ts';
import { unreadableRun } from './readable-records.ts';

export async function unlistedData(key: KeyAtRisk): Promise<Answer> {
  const { stays, substitute, decision } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  if (substitute.kind === 'none') return decision === undefined ? notConcerned('no-substitute') : ofUncomparedKey(key);
  return substitute.kind === 'successor' ? ofReplacedKey(key) : await ofMovedKey(key, substitute);
}

function statementFor({ context, question, old }: KeyAtRisk): string | null {
  return question.statement ?? context.ledger.statementOf(old.record);
}

/** A row under `leave` accepts a copy that nothing has compared, but does not show that the copy decrypts. */
function ofUncomparedKey(key: KeyAtRisk): Answer {
  if (!canReadData(key.old.record.class, key.old.uses)) return notConcerned('cannot-decrypt');
  const statement = statementFor(key);
  if (statement !== null) return met(key.stays.statement(statement));
  return open('not-comparable', `${key.substitute.reason}; if no data needs it, say so with -i elsewhere=…`);
}

const OUTDATED_DIRECTORY =
  'no run in this state directory has switched it off, so the directory may be outdated and lack the list of its files; ' +
  'use the current directory, or give the list to reencrypt-data; if no list exists, say so with --override';

function ofReplacedKey(key: KeyAtRisk): Answer {
  const { ledger } = key.context;
  const { record, entry, uses } = key.old;
  const awaitsCutOver = entry !== undefined && ledger.awaitsCutOver(entry, record.versions);
  if (!canReadData(record.class, uses))
    return awaitsCutOver ? openData('rotated-since-replacement') : notConcerned('cannot-decrypt');
  const statement = statementFor(key);
  if (statement === null) return openData('no-statement');
  if (awaitsCutOver)
    return openData(entry.isRotatedSinceCutOver(record.versions) ? 'rotated-since-cut-over' : 'no-cut-over');

  // The statement is about the data that no list names, so it is worthless if a list may be missing.
  const [run] = ledger.unreadable;
  if (run !== undefined) return open('open-data', unreadableRun(run));
  if (isSwitchedOffByOthers(key.old) && ledger.filesOf(record).length === 0)
    return open('open-data', OUTDATED_DIRECTORY);
  return met(key.stays.statement(statement));
}

function isSwitchedOffByOthers({ entry, bound }: OldKey): boolean {
  if (entry === undefined || bound.description.capabilities.hasFixedUsage) return false;
  if (entry.decryption?.state === 'found') return true;
  // Step 2 accepts a key that no longer encrypts, also if no run here has switched that off.
  const couldEncrypt = entry.everUses.some((use) => use === 'encrypt' || use === 'wrap');
  return couldEncrypt && isOff(entry.decryption) && entry.encryption?.state !== 'off';
}

async function ofMovedKey(key: KeyAtRisk, substitute: FoundCopy | FoundReceipt): Promise<Answer> {
  const { context, stays, old } = key;
  const holder = substitute.on.bound;
  if (!canReadData(old.record.class, old.uses)) return notConcerned('cannot-decrypt');
  if (substitute.kind === 'receipt' && substitute.examined === undefined) return notConcerned('reversible');
  const reading = old.uses.includes('decrypt') ? 'decrypt' : 'unwrap';
  if (substitute.taken?.includes(reading)) {
    const other = context.mayUseKeys ? await readingCopy(key, reading) : undefined;
    if (other === undefined) return byStatement(key, `its copy ${placeOf(substitute)} ${takenInWords([reading])}`);
    if (old.record.type !== 'rsa') return met(other);
  }
  if (isRsaCipher(old.record.type, old.uses)) return await ofMovedRsaKey(key, substitute);
  // A row under `leave` accepts that the copy lacks a use, but says nothing about the data.
  if (key.decision !== undefined && substitute.lost?.some((use) => use === 'decrypt' || use === 'unwrap'))
    return byStatement(key, substitute.reason);
  const device = (substitute.kind === 'receipt' && substitute.examined) || holder.description;
  if (!hasOtherFormat(old, device)) return met(stays.substitute(substitute));
  if (!context.mayUseKeys) return met(stays.leftToRun());
  const copy = await readingCopy(key);
  if (copy !== undefined) return met(copy);
  return byStatement(key, `its copy ${placeOf(substitute)} cannot decrypt what the old device has encrypted`);
}

function byStatement(key: KeyAtRisk, lack: string): Answer {
  const statement = statementFor(key);
  if (statement !== null) return met(key.stays.statement(statement));
  return open(
    'other-format',
    `${lack}; if no such data needs it, ` +
      'say so with elsewhere under inputs in the migration, in its row of the list of keys, or with -i elsewhere=…',
  );
}

export const isRsaCipher = (type: string, uses: readonly Usage[]): boolean =>
  type === 'rsa' && uses.some((use) => use === 'decrypt' || use === 'unwrap');

/** Anybody with the public key can have encrypted data, with any padding that the old device decrypts. */
async function ofMovedRsaKey(key: KeyAtRisk, substitute: FoundCopy | FoundReceipt): Promise<Answer> {
  const { context, stays, old, search } = key;
  const holder = substitute.on.bound;
  // A folder has decrypted nothing.
  if (carriesKeys(old.bound.device)) return met(stays.substitute(substitute));
  if (!context.mayUseKeys) return met(stays.leftToRun());
  // Such a device can speak only for a key that exists.
  if (key.question.expected !== undefined && showsPaddings(old, holder)) return met(stays.leftToRun());

  let lack: string | null = null;
  if (substitute.kind === 'receipt') {
    const { paddings = [] } = substitute.examined ?? {};
    lack = await lackingPaddings(key, async (padding) => ({
      state: paddings.includes(padding) ? 'opened' : 'unknown',
    }));
    if (lack === null) return met(stays.examined(holder, 'an opened sample in each padding of the old device'));
  }
  // Looking for a second copy on the same device would cost calls for each key, and it would have the same paddings.
  const others = [...stays.devices, ...stays.escrows].filter(({ bound }) => bound !== holder);
  for await (const copy of copiesOf({ ...search, others, ignoresUsers: true }, substitute)) {
    const answer = await paddingsOfCopy(key, copy);
    if (typeof answer !== 'string') return met(answer);
    lack ??= answer;
  }
  return byStatement(
    key,
    `nothing shows that its copy ${placeOf(substitute)} decrypts old data with ${lack ?? 'any padding'}`,
  );
}

/** The paddings of a key service say nothing about data in the format of another device. */
const showsPaddings = (old: OldKey, { device, description }: Copy['holder']): boolean =>
  device.paddingsOf !== undefined && !readsOnlyOwnFormat(old.bound.description, description);

/** Returns a proof, or names the paddings that the copy lacks. The word of a device counts only without a trial. */
async function paddingsOfCopy(key: KeyAtRisk, copy: Copy): Promise<Proof | string> {
  const { context, stays, old } = key;
  const samples = Samples.of(context.options);
  // An escrow copy serves no application, but it can be copied again with the uses of the old key.
  const isEscrow = copy.record.exportable && stays.escrows.some(({ bound }) => bound === copy.holder);
  const tried = { ...copy, uses: isEscrow ? old.uses : usesIn(copy.record.attributes) };
  let how = 'opens a sample in';
  const lacking = await lackingPaddings(key, async (padding) => {
    const result = await samples.open(tried, padding);
    if (result.state !== 'unknown' || !showsPaddings(old, copy.holder)) return result;
    const shown = await samples.paddingsOf(tried);
    if (!shown?.paddings.includes(padding)) return result;
    if (!shown.isTried) how = 'reports that it allows';
    return { state: 'opened' };
  });
  return lacking ?? stays.seen(copy.holder, `its copy, and ${how} each padding of the old device`);
}

/** Returns null if the copy has each padding that the old key may have had. */
async function lackingPaddings(
  { context, old }: KeyAtRisk,
  resultOf: (padding: string) => Promise<SampleResult>,
): Promise<string | null> {
  const samples = Samples.of(context.options);
  const source = { holder: old.bound, record: old.record, uses: old.uses };
  const lacking: string[] = [];
  let failure: string | undefined;
  let opensAny = false;
  for (const padding of RSA_PADDINGS) {
    const result = await resultOf(padding);
    opensAny ||= result.state === 'opened';
    if (result.state === 'opened' || !(await samples.mayHavePadding(source, padding))) continue;
    lacking.push(padding);
    failure ??= result.failure;
  }
  if (lacking.length === 0) return opensAny ? null : 'any padding';
  return failure === undefined ? lacking.join(', ') : `${lacking.join(', ')} (${failure})`;
}

const CIPHER_USES: readonly Usage[] = ['encrypt', 'decrypt', 'wrap', 'unwrap'];

/** True for a key whose ciphertexts have a format that differs between devices. */
export const isAesCipher = (type: string, uses: readonly Usage[]): boolean =>
  type === 'aes' && uses.some((use) => CIPHER_USES.includes(use));

function hasOtherFormat(old: OldKey, { adapter }: { readonly adapter: string }): boolean {
  const { description, device, settings } = old.bound;
  if (!readsOnlyOwnFormat(description, { adapter })) return false;
  // A folder has encrypted nothing, and keyferry does not know the format of an external adapter.
  if (carriesKeys(device) || settings.plugIn !== undefined) return false;
  return isAesCipher(old.record.type, old.uses);
}

/**
 * Looks for a further copy that can read the old data, or can be exported for that. `taken` is the use that a playbook
 * has switched off. A copy must then have that use itself, unless it is kept for safekeeping.
 */
async function readingCopy(
  { context, stays, old, search, substitute }: KeyAtRisk,
  taken?: Usage,
): Promise<Proof | undefined> {
  const reading: readonly Usage[] = taken === undefined ? ['decrypt', 'unwrap'] : [taken];
  const backup = await context.backups.find(old, substitute);
  if (backup !== undefined) return stays.triedBackup(backup);
  const others = [...stays.devices, ...stays.escrows].filter(({ bound }) => !hasOtherFormat(old, bound.description));
  for await (const { holder, record } of copiesOf({ ...search, others, ignoresUsers: true })) {
    if (usesIn(record.attributes, reading).length > 0) return stays.seen(holder, 'a copy that decrypts');
    const isSpare = taken === undefined || stays.escrows.some(({ bound }) => bound === holder);
    if (record.exportable && isSpare) return stays.seen(holder, 'an exportable copy of it');
  }
  const receipt = await findSubstitute({ ...search, others: others.filter(({ bound }) => carriesKeys(bound.device)) });
  if (receipt.kind !== 'receipt') return undefined;
  // The search returns a receipt without an examination only for the loss of a use.
  if (receipt.examined === undefined) return stays.substitute(receipt);
  const { uses, isExportable } = receipt.examined;
  const isReading = reading.some((use) => uses.includes(use)) || isExportable;
  return isReading && !hasOtherFormat(old, receipt.examined) ? stays.substitute(receipt) : undefined;
}
