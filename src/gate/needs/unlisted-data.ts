/**
 * Data that no list names can exist anywhere. It needs a copy that can decrypt it. Without one, only a person can say
 * that no such data needs the key, in the statement `elsewhere`.
 */

import { carriesKeys } from '../../device/abilities.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import { isKind } from '../../device/adapter.ts';
import { readsOnlyOwnFormat } from '../../device/migration-abilities.ts';
import { canReadData, type Usage, usesIn } from '../../keys/key-record.ts';
import { isOff } from '../../ledger/entry.ts';
import {
  NO_CUT_OVER,
  NO_STATEMENT,
  ROTATED_SINCE_CUT_OVER,
  ROTATED_SINCE_REPLACEMENT,
} from '../../plan-model/causes.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { type Copy, copiesOf, findSubstitute } from '../find-substitute.ts';
import type { OldKey } from '../old-key.ts';
import { RSA_PADDINGS, Samples } from '../samples.ts';
import type { FoundCopy, FoundReceipt } from '../substitute.ts';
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
    return awaitsCutOver ? open('open-data', ROTATED_SINCE_REPLACEMENT) : notConcerned('cannot-decrypt');
  const statement = statementFor(key);
  if (statement === null) return open('open-data', NO_STATEMENT);
  if (awaitsCutOver)
    return open('open-data', entry.isRotatedSinceCutOver(record.versions) ? ROTATED_SINCE_CUT_OVER : NO_CUT_OVER);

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
  if (isRsaCipher(old.record.type, old.uses)) return await ofMovedRsaKey(key, substitute);
  // A row under `leave` accepts that the copy lacks a use, but says nothing about the data.
  if (
    key.decision !== undefined &&
    substitute.kind === 'copy' &&
    substitute.lost?.some((use) => use === 'decrypt' || use === 'unwrap')
  )
    return byStatement(key, substitute.reason);
  if (!hasOtherFormat(old, holder)) return met(stays.substitute(substitute));
  if (!context.mayUseKeys) return met(stays.leftToRun());
  const copy = await readingCopy(key);
  if (copy !== undefined) return met(copy);
  return byStatement(key, `its copy on ${holder.settings.name} cannot decrypt what the old device has encrypted`);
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
  // A folder has decrypted nothing, and the device behind a receipt is out of reach.
  if (carriesKeys(old.bound.device) || substitute.kind === 'receipt') return met(stays.substitute(substitute));
  if (!context.mayUseKeys) return met(stays.leftToRun());
  // Looking for a second copy on the same device would cost calls for each key, and it would have the same paddings.
  const others = [...stays.devices, ...stays.escrows].filter(({ bound }) => bound !== holder);
  let lack: string | undefined;
  for await (const copy of copiesOf({ ...search, others, ignoresUsers: true }, substitute)) {
    if (await isSameProduct(key, copy)) return met(stays.seen(copy.holder, 'its copy, on the same kind of device'));
    const lacking = await lackingPaddings(key, copy);
    if (lacking === null)
      return met(stays.seen(copy.holder, 'its copy, and opens a sample in each padding of the old device'));
    lack ??= lacking;
  }
  return byStatement(
    key,
    `nothing shows that its copy on ${holder.settings.name} decrypts old data with ${lack ?? 'any padding'}`,
  );
}

/** PKCS#11 is an interface to many products and modes. Each other adapter stands for one product. */
async function isSameProduct({ context, old }: KeyAtRisk, copy: Copy): Promise<boolean> {
  const { bound, record } = old;
  if (isKind(bound.settings, 'pkcs11') || bound.description.adapter !== copy.holder.description.adapter) return false;
  const uses = usesIn(copy.record.attributes);
  if (!isRsaCipher(copy.record.type, uses)) return false;
  if (copy.record.rights === record.rights) return true;
  // Most copies differ in rights that do not matter here, such as the right to be exported.
  const samples = Samples.of(context.options);
  const needed = (await samples.factsOf({ holder: bound, record, uses: old.uses }))?.permits ?? [];
  const kept = (await samples.factsOf({ ...copy, uses }))?.permits ?? [];
  return needed.length > 0 && needed.every((padding) => kept.includes(padding));
}

/** Returns null if the copy opens a sample in each padding that the old key may have had. */
async function lackingPaddings({ context, stays, old }: KeyAtRisk, copy: Copy): Promise<string | null> {
  const samples = Samples.of(context.options);
  // An escrow copy serves no application, but it can be copied again with the uses of the old key.
  const isEscrow = copy.record.exportable && stays.escrows.some(({ bound }) => bound === copy.holder);
  const tried = { ...copy, uses: isEscrow ? old.uses : usesIn(copy.record.attributes) };
  const source = { holder: old.bound, record: old.record, uses: old.uses };
  const lacking: string[] = [];
  let failure: string | undefined;
  let opensAny = false;
  for (const padding of RSA_PADDINGS) {
    const result = await samples.open(tried, padding);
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

function hasOtherFormat(old: OldKey, { description: { adapter } }: BoundDevice): boolean {
  const { description, device, settings } = old.bound;
  if (!readsOnlyOwnFormat(description, { adapter })) return false;
  // A folder has encrypted nothing, and keyferry does not know the format of an external adapter.
  if (carriesKeys(device) || settings.plugIn !== undefined) return false;
  return isAesCipher(old.record.type, old.uses);
}

/** Looks for a further copy that can read the old data, or can be exported for that. */
async function readingCopy({ context, stays, old, search, substitute }: KeyAtRisk): Promise<Proof | undefined> {
  const backup = await context.backups.find(old, substitute);
  if (backup !== undefined) return stays.triedBackup(backup);
  const others = [...stays.devices, ...stays.escrows].filter(({ bound }) => !hasOtherFormat(old, bound));
  for await (const { holder, record } of copiesOf({ ...search, others, ignoresUsers: true })) {
    if (usesIn(record.attributes, ['decrypt', 'unwrap']).length > 0) return stays.seen(holder, 'a copy that decrypts');
    if (record.exportable) return stays.seen(holder, 'an exportable copy of it');
  }
  const receipt = await findSubstitute({ ...search, others: others.filter(({ bound }) => carriesKeys(bound.device)) });
  return receipt.kind === 'receipt' ? stays.substitute(receipt) : undefined;
}
