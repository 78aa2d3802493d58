/**
 * Data that no list names can exist anywhere. It needs a copy that can decrypt it. Without one, only a person can say
 * that no such data needs the key, in the statement `elsewhere`.
 */

import { carriesKeys } from '../../device/abilities.ts';
import { changesFormat, conventionsOf, RSA_PADDINGS } from '../../device/conventions.ts';
import { canSwitchOffKeys, readsOnlyOwnFormat } from '../../device/migration-abilities.ts';
import { readsData } from '../../primitives/keys/data-readers.ts';
import { type Usage, usesIn } from '../../primitives/keys/key-record.ts';
import type { Route } from '../../records/decisions/answer.ts';
import { whyNotCounting } from '../../records/decisions/doubt-words.ts';
import { isOff, type KeyEntry } from '../../records/ledger/entry.ts';
import { FINDINGS } from '../../records/ledger/findings.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { isDataDone, type OldData } from '../../records/ledger/listed-files.ts';
import { outOfService } from '../../records/ledger/out-of-service.ts';
import { outranks } from '../../records/order/moment.ts';
import { DATA_REASONS, lacksCutOver } from '../../records/plans/causes.ts';
import { type Answer, met, notConcerned, open, openData } from '../answers.ts';
import {
  type Dossier,
  everUsesOf,
  type Forecast,
  isToDestroy,
  type Prospect,
  type Remedies,
  unlessAnswered,
} from '../assessment/dossier.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { describedCopies } from '../copy/describe.ts';
import { type CopyDescription, type Unknown, valueIn } from '../copy/description.ts';
import { withoutFact } from '../copy/unknown-facts.ts';
import { takenInWords } from '../copy/weakness.ts';
import { Samples } from '../files/samples.ts';
import type { OldKey } from '../old-key.ts';
import type { FoundSubstitute } from '../substitutes/substitute.ts';
import type { Proof } from '../what-stays.ts';
import { taskOfFiles } from './listed-files.ts';
import { unreadableRun } from './readable-records.ts';

export async function unlistedData(key: KeyAtRisk): Promise<Answer> {
  const { stays, substitute, copy, noun, decision } = key;
  if (isUnseen(key)) return met(stays.leftToRun());
  if (key.discard !== undefined && !FINDINGS[substitute.finding].mayGo) return ofDiscardedKey(key);
  if (substitute.kind === 'none' || copy === undefined)
    return decision === undefined ? notConcerned('no-substitute') : ofUncomparedKey(key);
  return noun === 'successor' ? ofReplacedKey(key) : await ofMovedKey(key, substitute, copy);
}

interface Stated {
  readonly statement: string | undefined;
  /** Says why the text that people have written does not count. */
  readonly doubt: string | undefined;
}

/** A statement that was made while the key had a copy does not count if `route` gives it a successor or nothing. */
function statementFor({ context, question, old }: KeyAtRisk, route?: Route): Stated {
  const { counting, doubt } = context.ledger.dataStatements(old.record, question.statement, route);
  const why = doubt?.standing === 'other-object' ? DATA_REASONS['older-statement'] : doubt && whyNotCounting(doubt);
  return { statement: counting[0]?.value, doubt: why };
}

const withoutStatement = (doubt: string | undefined, reason: string): Answer =>
  open('open-data', doubt ?? reason, { code: doubt === undefined ? 'no-statement' : 'older-statement' });

function ofDiscardedKey(key: KeyAtRisk): Answer {
  if (!readsData(key.old.record, key.old.uses)) return notConcerned('cannot-decrypt');
  const { statement, doubt } = statementFor(key, 'none');
  if (statement !== undefined) return met(key.stays.statement(statement));
  return withoutStatement(
    doubt,
    'no other key will read its data; if no data needs it, say so in the statement "elsewhere"',
  );
}

/** A row under `leave` accepts a copy that nothing has compared, but does not show that the copy decrypts. */
function ofUncomparedKey(key: KeyAtRisk): Answer {
  if (!readsData(key.old.record, key.old.uses)) return notConcerned('cannot-decrypt');
  const { statement, doubt = 'if no data needs it, say so with -i elsewhere=…' } = statementFor(key);
  if (statement !== undefined) return met(key.stays.statement(statement));
  return open('not-comparable', `${key.substitute.reason}; ${doubt}`);
}

const OUTDATED_DIRECTORY =
  'no run in this state directory has disabled it, so the directory may be outdated and lack the list of its files; ' +
  'use the current directory, or give the list to reencrypt-data; if no list exists, enable the key usages again with ' +
  'the tools of the device and repeat steps 1 and 2, or say so with --override in a single playbook';

function ofReplacedKey(key: KeyAtRisk): Answer {
  const { ledger } = key.context;
  const { record, entry, uses } = key.old;
  const isWaiting = entry !== undefined && awaitsCutOver(ledger, entry, record.versions);
  if (!readsData(record, uses))
    return isWaiting ? openData('rotated-since-replacement') : notConcerned('cannot-decrypt');
  const { statement, doubt } = statementFor(key, 'successor');
  if (statement === undefined) return withoutStatement(doubt, DATA_REASONS['no-statement']);
  if (isWaiting)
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
  // Somebody has enabled the key again since, so this directory takes the retirement from its beginning.
  if (outranks(entry.worked, entry.decryption)) return false;
  if (entry.decryption?.state === 'found') return true;
  // Step 2 accepts a key that no longer encrypts, also if no run here has disabled that.
  const couldEncrypt = entry.everUses.some((use) => use === 'encrypt' || use === 'wrap');
  return couldEncrypt && isOff(entry.decryption) && entry.encryption?.state !== 'off';
}

async function ofMovedKey(key: KeyAtRisk, substitute: FoundSubstitute, copy: CopyDescription): Promise<Answer> {
  const { context, stays, old } = key;
  if (!readsData(old.record, old.uses)) return notConcerned('cannot-decrypt');
  const format = await copy.format();
  if (format.state === 'unknown') return withoutData(key, copy, format);
  const reading = old.uses.includes('decrypt') ? 'decrypt' : 'unwrap';
  if (substitute.taken?.includes(reading)) {
    const other = context.mayUseKeys ? await readingCopy(key, reading) : undefined;
    if (other === undefined) return byStatement(key, `its copy ${copy.place} ${takenInWords([reading])}`);
    if (old.record.type !== 'rsa') return met(other);
  }
  if (isRsaCipher(old.record.type, old.uses))
    // A folder has decrypted nothing.
    return carriesKeys(old.bound.device) ? met(stays.substitute(substitute)) : await ofMovedRsaKey(key, copy);
  // A row under `leave` accepts that the copy lacks a use, but says nothing about the data.
  if (key.decision !== undefined && substitute.lost?.some((use) => use === 'decrypt' || use === 'unwrap'))
    return byStatement(key, substitute.reason);
  if (!hasOtherFormat(old, valueIn(format))) return met(stays.substitute(substitute));
  if (!context.mayUseKeys) return met(stays.leftToRun());
  const other = await readingCopy(key);
  if (other !== undefined) return met(other);
  return byStatement(key, `its copy ${copy.place} cannot decrypt what the old device has encrypted`);
}

/** A statement also settles what nobody knows about the copy. */
function withoutData(key: KeyAtRisk, copy: CopyDescription, unknown: Unknown): Answer {
  const answer = withoutFact(key, copy, unknown, { fact: 'which data a copy decrypts', finding: 'other-format' });
  return answer.state === 'open' ? byStatement(key, answer.reason) : answer;
}

function byStatement(key: KeyAtRisk, lack: string): Answer {
  const { statement, doubt } = statementFor(key, 'copy');
  if (statement !== undefined) return met(key.stays.statement(statement));
  if (doubt !== undefined) return open('other-format', `${lack}; ${doubt}`);
  return open(
    'other-format',
    `${lack}; if no such data needs it, ` +
      'say so in the statement "elsewhere": in the migration, in its row of the list of keys, or with -i elsewhere=…',
  );
}

export const isRsaCipher = (type: string, uses: readonly Usage[]): boolean =>
  type === 'rsa' && uses.some((use) => use === 'decrypt' || use === 'unwrap');

/** Anybody with the public key can have encrypted data, with any padding that the old device decrypts. */
async function ofMovedRsaKey(key: KeyAtRisk, copy: CopyDescription): Promise<Answer> {
  const { context, stays, search } = key;
  const first = await comparePaddings(key, copy);
  if ('unknown' in first) return withoutData(key, copy, first.unknown);
  if ('proof' in first) return met(first.proof);

  // Looking for a second copy on the same device would cost calls for each key, and it would have the same paddings.
  const others = [...stays.devices, ...stays.escrows].filter(
    ({ bound }) => bound !== copy.holder && !carriesKeys(bound.device),
  );
  for await (const other of describedCopies(context, { ...search, others })) {
    const result = await comparePaddings(key, other);
    if ('proof' in result) return met(result.proof);
  }
  return byStatement(key, `nothing shows that its copy ${copy.place} decrypts old data with ${first.lack}`);
}

type PaddingComparison = { readonly proof: Proof } | { readonly lack: string } | { readonly unknown: Unknown };

async function comparePaddings(key: KeyAtRisk, copy: CopyDescription): Promise<PaddingComparison> {
  const { context, stays, old } = key;
  const source = { holder: old.bound, record: old.record, uses: old.uses };
  const uses = (await isSpare(key, copy)) ? old.uses : undefined;
  const lacking: string[] = [];
  let [opensAny, isReported] = [false, false];
  let failure: string | undefined;
  for (const name of RSA_PADDINGS) {
    const padding = await copy.padding(name, uses);
    if (padding.state === 'unknown') return { unknown: padding };
    const { value } = padding;
    opensAny ||= value.state === 'opened';
    isReported ||= value.isReported === true;
    if (value.state === 'opened' || !(await Samples.of(context.options).mayHavePadding(source, name))) continue;
    lacking.push(name);
    failure ??= value.failure;
  }
  if (lacking.length > 0) return { lack: `${lacking.join(', ')}${failure === undefined ? '' : ` (${failure})`}` };
  if (!opensAny) return { lack: 'any padding' };
  const how = isReported ? 'reports that it allows' : 'opens a sample in';
  return { proof: stays.shownBy(copy, `its copy, and ${how} each padding of the old device`) };
}

/** An escrow copy serves no application, but it can be copied again with the uses of the old key. */
async function isSpare({ stays }: KeyAtRisk, copy: CopyDescription): Promise<boolean> {
  return stays.escrows.some(({ bound }) => bound === copy.holder) && valueIn(await copy.isExportable()) === true;
}

const CIPHER_USES: readonly Usage[] = ['encrypt', 'decrypt', 'wrap', 'unwrap'];

/** True for a key whose ciphertexts have a format that differs between devices. */
const isAesCipher = (type: string, uses: readonly Usage[]): boolean =>
  type === 'aes' && uses.some((use) => CIPHER_USES.includes(use));

function hasOtherFormat(old: OldKey, ciphertextFormat: string | undefined): boolean {
  const { device, settings } = old.bound;
  if (!changesFormat(conventionsOf(settings), { ciphertextFormat })) return false;
  // A folder has encrypted nothing, and keyferry does not know the format of an external adapter.
  if (carriesKeys(device) || settings.plugIn !== undefined) return false;
  return isAesCipher(old.record.type, old.uses);
}

/**
 * Looks for a further copy that can read the old data, or can be exported for that. `taken` is the use that a playbook
 * has disabled. A copy must then have that use itself, unless it is kept for safekeeping.
 */
async function readingCopy(key: KeyAtRisk, taken?: Usage): Promise<Proof | undefined> {
  const { context, stays, old, search, substitute } = key;
  const reading: readonly Usage[] = taken === undefined ? ['decrypt', 'unwrap'] : [taken];
  const backup = await context.backups.find(old, substitute);
  if (backup !== undefined) return stays.triedBackup(backup);
  const others = [...stays.devices, ...stays.escrows].filter(
    ({ bound }) => !hasOtherFormat(old, conventionsOf(bound.settings).ciphertextFormat),
  );
  for await (const copy of describedCopies(context, { ...search, others })) {
    const [uses, format] = [await copy.uses(), await copy.format()];
    if (uses.state === 'unknown') {
      // The destruction asks again.
      if (withoutData(key, copy, uses).state === 'not-concerned') return stays.shownBy(copy, 'a copy of it');
      continue;
    }
    if (format.state === 'unknown' || hasOtherFormat(old, valueIn(format))) continue;
    if (usesIn(uses.value.attributes, reading).length > 0) return stays.shownBy(copy, 'a copy that decrypts');
    const isKept = taken === undefined ? valueIn(await copy.isExportable()) : await isSpare(key, copy);
    if (isKept) return stays.shownBy(copy, 'an exportable copy of it');
  }
  return undefined;
}

/**
 * True for a replaced key of a migration that keyferry cannot disable, until its applications have changed to the
 * successor. That is when its listed files are put in place, or when `migrate --cut-over` says so for a key without.
 * A rotation of the old key needs a new cut-over.
 */
export function awaitsCutOver(ledger: Ledger, entry: KeyEntry, versions = entry.versions): boolean {
  const { locator, arrival, uses } = entry;
  const adapter = ledger.devices.get(locator.serial)?.device.adapter ?? '';
  if (arrival?.kind !== 'successor' || canSwitchOffKeys({ adapter })) return false;
  if (ledger.migrationsOf(locator.serial).length === 0) return false;
  if (entry.isRotatedSinceCutOver(versions)) return true;
  if (entry.cutOver === arrival.by.run) return false;
  // A plain run of commit-data records no version, so any later version may be newer than that cut-over.
  const confirmed = entry.cutOverVersion ?? entry.replacedVersion;
  if (confirmed !== undefined && versions !== undefined && versions.latest > confirmed) return true;
  if (!readsData(entry, uses)) return false;
  const files = ledger.filesOf(entry);
  return files.length === 0 || files.some(({ place }) => place !== 'in-place');
}

/** Returns the data that only this replaced key reads. Null if the key has no successor, or reads no data. */
function oldDataOf(key: Dossier): (OldData & { readonly lacksCutOver: boolean }) | null {
  const { ledger, ledgerEntry: own } = key;
  // All versions of a key share one successor, which the ledger has under the oldest version.
  const entry = own && key.arrival === 'replaced' ? (ledger.oldestOf(own) ?? own) : undefined;
  if (entry?.arrival?.kind !== 'successor' || !readsData(entry, everUsesOf(key))) return null;
  const [files, elsewhere] = [ledger.filesOf(entry), ledger.statementOf(entry)];
  return { files, elsewhere, lacksCutOver: awaitsCutOver(ledger, entry) };
}

/**
 * Returns the data that may still need this replaced key, or null if none does: the key has a copy or reads no data,
 * or all listed files are in place and somebody has said that nothing else needs it.
 */
export function openDataOf(key: Dossier): OldData | null {
  const data = oldDataOf(key);
  return data === null || (isDataDone(data) && !data.lacksCutOver) ? null : data;
}

export function foreseeData(key: Dossier, prospect?: Prospect): Forecast {
  if (prospect !== undefined && key.arrival === null && isToDestroy(key))
    return { asks: { data: lacksDataStatement(key) } };
  if (!key.isReplaced) return foreseeFormat(key, prospect);
  const finding = openDataOf(key) === null ? undefined : 'open-data';
  const { ledger, view } = key;
  if (prospect === undefined || !readsData(view, everUsesOf(key))) return { finding };
  const data = oldDataOf(key) ?? {
    elsewhere: ledger.statementOf(view),
    lacksCutOver: !canSwitchOffKeys(prospect.from),
  };
  return { finding, asks: { data: data.elsewhere === null, 'cut-over': data.lacksCutOver && !prospect.files.hasAny } };
}

/** For a key that will be destroyed without a copy. */
export const lacksDataStatement = (key: Dossier): boolean =>
  readsData(key.view, everUsesOf(key)) && key.ledger.statementOf(key.view) === null;

function foreseeFormat(key: Dossier, prospect: Prospect | undefined): Forecast {
  const { ledger, view, ledgerEntry: entry } = key;
  const isSeen = entry?.hasOtherFormat === true && entry.decision === undefined;
  // An exportable copy on the escrow device can read the old data too.
  const lacksReader =
    prospect && readsOnlyOwnFormat(prospect.from, prospect.to) && prospect.choices.escrow === undefined;
  const isExpected = key.lacksPadding || (lacksReader && isAesCipher(view.locator.type, everUsesOf(key)));
  if (!(isSeen || isExpected) || ledger.statementOf(view) !== null) return {};
  return { finding: isSeen ? 'other-format' : undefined, asks: { format: true } };
}

export const DATA_REMEDIES: Remedies = {
  unreleased({ file, cause }, prospect, key) {
    if (key === undefined || file !== undefined) return 'decision';
    if (cause?.code === 'no-statement' || cause?.code === 'older-statement')
      return unlessAnswered('data', !lacksDataStatement(key), prospect);
    // Only the signatures of a private key need a statement about trust.
    if (key.view.locator.class !== 'private') return 'decision';
    const isStated =
      cause === undefined && key.ledger.statements.of('trust-statement', key.view, prospect.choices) !== undefined;
    return unlessAnswered('trust', isStated, prospect);
  },
  'open-data'({ file, cause, reason }, prospect, key) {
    if (key === undefined) return 'decision';
    const data = openDataOf(key);
    const areInPlace = file === undefined && data?.files.every(({ place }) => place === 'in-place') === true;
    if (areInPlace && data.elsewhere === null) return 'data';
    if (lacksCutOver(cause) && prospect.files.ready.length === 0) return 'cut-over';
    // Without a reason, the objection comes from the forecast, which has the statement and lacks the cut-over.
    return areInPlace && reason === '' ? 'cut-over' : taskOfFiles(prospect);
  },
};

/** For single playbooks: says what the data of a key with the finding `open-data` needs next. */
export function stepForData(key: Dossier): 'switch-on' | 'convert' | 'commit' | 'list' | 'state' {
  const files = openDataOf(key)?.files ?? [];
  const isRetired = outOfService(key.ledgerEntry) !== undefined;
  if (files.some(({ place }) => place === 'old')) return isRetired ? 'switch-on' : 'convert';
  if (files.some(({ place }) => place === 'ready')) return 'commit';
  return files.length === 0 && !key.ledger.files.hasLists && !isRetired ? 'list' : 'state';
}
