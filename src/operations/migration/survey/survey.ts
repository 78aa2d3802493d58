/**
 * Chooses the best route for every key of a device: a playbook moves the key, the vendor's tools copy it, or a new key
 * must replace it. This file does not decide whether a key can move. That is decided by the plans of the playbooks that
 * move keys to the other devices.
 */

import { X509Certificate } from 'node:crypto';
import type { AdapterSpec } from '../../../device/adapter.ts';
import { metaTargetOf, UNUSED_META_OBJECT } from '../../../device/names/meta-object.ts';
import { type Dossier, dossierOf } from '../../../gate/assessment/dossier.ts';
import { openDataOf } from '../../../gate/needs/unlisted-data.ts';
import type { ShippedName } from '../../../playbook/shipped.ts';
import { replacingStageOf, STAGES } from '../../../playbook/stages.ts';
import { compareNames } from '../../../primitives/encoding/wording.ts';
import { readsData } from '../../../primitives/keys/data-readers.ts';
import { type KeyRecord, keyKind, locatorName, usesIn } from '../../../primitives/keys/key-record.ts';
import { hasUnknownUses } from '../../../primitives/keys/unknown-uses.ts';
import { viewOf } from '../../../records/ledger/entry.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import type { PlannedRoutes } from './planned-routes.ts';
import type { Choice, SurveyRoute } from './routes.ts';

export interface SurveyedKey extends Choice {
  readonly record: KeyRecord;
  /** Weak or outdated properties of the key or its certificates, and what it shares with other keys. */
  readonly concerns: readonly string[];
  readonly refusal?: Refusal;
  /** The words of `allow_lost` for what its copy would lack. */
  readonly losses?: readonly string[];
}

/** Says why no destination can take an exportable key, and what follows from that. */
export interface Refusal {
  readonly reason: string;
  /** False if the key has its successor already, or if the destination itself says that it needs one. */
  readonly needsConsent: boolean;
  /** True if the key could move, and has the disposition `replace`. */
  readonly isChosen?: true;
  /** Set if a destination can generate a successor, at least with further inputs. of-other-type: only as AES-256. */
  readonly successor?: 'possible' | 'of-other-type' | undefined;
}

/**
 * possible: the playbook `by` would generate a successor. impossible: it would not, for this reason, `unless` it
 * gets further inputs. there: the device has the successor.
 * uncertified: it has the successor, but not its certificate, which the playbook `by` stores.
 * certified-elsewhere: it has the successor, and stores no certificates. taken: another key has the name of the
 * successor, and `by` needs a new name or adopts that key. copied: the key with that name is a copy of the old key.
 */
export type Successor =
  | { readonly state: 'possible' | 'taken' | 'uncertified'; readonly by: ShippedName }
  | { readonly state: 'impossible'; readonly reason: string; readonly unless?: Refusal['successor'] }
  | { readonly state: 'there' | 'certified-elsewhere' | 'copied' };

/** A device that keys may go to. */
export interface Destination {
  readonly name: string;
  /** How the vendor's tools copy keys from the surveyed device to this one. Null if they cannot. */
  readonly cloning: NonNullable<AdapterSpec['cloning']> | null;
  /**
   * Maps the `locatorName` of a key that cannot move to its successor on this device. Keys that no playbook replaces
   * are missing.
   */
  readonly successors: ReadonlyMap<string, Successor>;
  /** Keeps what the plans of all playbooks that move keys to this device say about each key. */
  readonly planned: PlannedRoutes;
  /** The playbooks that take a key to this device in a file, in their order. Absent if there are none. */
  readonly throughFiles?: readonly [string, string];
  /** True if keyferry cannot re-encrypt whole files, which needs PKCS#11 on both devices. */
  readonly lacksReencryption?: boolean;
}

export interface SurveyRequest {
  readonly keys: readonly KeyRecord[];
  readonly destinations: readonly Destination[];
  /** Maps the `locatorName` of a private key to its certificates (PEM). */
  readonly certificates: ReadonlyMap<string, readonly string[]>;
  readonly refusals?: ReadonlyMap<KeyRecord, Refusal>;
  /** The results of earlier runs. Default: nothing. */
  readonly ledger?: Ledger;
  readonly now: Date;
}

/**
 * Returns the stage that gives the key a successor, or undefined if it can move or has no use that needs one.
 * `isRefused`: the key is exportable, but the new device cannot take it.
 */
export function replacingStage(record: KeyRecord, isRefused = false): 'replace' | 'replace-pairs' | undefined {
  const { locator, class: keyClass, exportable, isLogin, hasRefusedType, versions, versionOf } = record;
  const { extractable, sign, decrypt, unwrap, derive } = record.attributes;
  // A device can forbid the export of private keys that are marked as extractable.
  // A hidden version moves once it is shown.
  const isHeldByDevice = keyClass === 'private' && versions === undefined && versionOf === undefined;
  const isHeldByType = keyClass === 'secret' && decrypt === true && hasRefusedType;
  const mayMove = exportable || (extractable === true && !isHeldByDevice && !isHeldByType);
  if ((mayMove && !isRefused) || isLogin || metaTargetOf(locator) !== undefined) return undefined;
  if (keyClass === 'secret') return 'replace';
  return keyClass === 'private' && (sign || decrypt || unwrap || derive) ? 'replace-pairs' : undefined;
}

export const isReplaced = ({ route }: SurveyedKey): boolean => route === 're-encrypt' || route === 're-issue';

/** The data or the certificate of such a key may still be open, which is the work of other stages. */
export const hasSuccessor = (key: SurveyedKey): boolean =>
  isReplaced(key) && key.to !== undefined && replacingStageOf(key.by) === undefined;

const SAME_MATERIAL = 'another key has the same material';

export function survey(request: SurveyRequest): SurveyedKey[] {
  const { keys, certificates, now } = request;
  const pairs = new Set(keys.filter((key) => key.class === 'private').map(({ id }) => id));
  return keys.map((record) => {
    const own = record.class === 'private' ? (certificates.get(locatorName(record.locator)) ?? []) : [];
    const concerns = [
      ...keyConcerns(record),
      ...(request.destinations.some(({ planned }) => planned.hasTwin(record)) ? [SAME_MATERIAL] : []),
      ...quantumConcern(record),
      ...own.flatMap((pem) => certificateConcerns(pem, now)),
    ];
    if (record.class === 'public') return { record, ...publicKey(pairs.has(record.id)), concerns };
    const refusal = request.refusals?.get(record);
    const found = refusal?.isChosen ? [] : request.destinations.flatMap(({ planned }) => planned.of(record) ?? []);
    // The JSON document has the fields of the choice, and these two only serve to make it.
    const {
      needsName: _name,
      refused: _refused,
      ...choice
    } = found.find(({ route }) => route === 'nothing') ??
    knownFromRuns(record, request) ??
    existingSuccessor(record, request) ??
    found.find(({ route }) => route !== 'decide') ??
    (refusal?.isChosen ? undefined : withoutPlaybook(record, request)) ??
    found.find(({ by, needsName }) => by !== undefined || needsName) ??
    (record.exportable && refusal === undefined ? found[0] : undefined) ??
    withSuccessor(record, whyItStays(record, request, found), own.length, request);
    const losses = request.destinations.map(({ planned }) => planned.lossesOf(record)).find(Boolean);
    return { record, ...choice, concerns, ...(refusal && { refusal }), ...(losses && { losses }) };
  });
}

/** Devices list their keys in any order. The collator finds `a1` and `a01` equal, so the last comparison has bytes. */
export function byName({ record: one }: SurveyedKey, { record: other }: SurveyedKey): number {
  const byLabel = compareNames(one.label, other.label);
  if (byLabel !== 0) return byLabel;
  const [first, second] = [sortText(one), sortText(other)];
  if (first === second) return 0;
  return first < second ? -1 : 1;
}

const sortText = (key: KeyRecord): string => [key.locator.label, key.id, key.class, keyKind(key)].join(' ');

const publicKey = (isHalf: boolean): Choice => ({
  route: 'nothing',
  reason: isHalf ? 'travels with its private key' : 'is public: copy it wherever it is needed',
});

/**
 * Finds a route that needs no plan: the key travels in a file, the vendor's tools copy it, or no destination is named
 * yet and the key can be exported.
 */
function withoutPlaybook(record: KeyRecord, { destinations }: SurveyRequest): Choice | undefined {
  const isLeaving = record.exportable && !isUnknown(record);
  const route = record.class === 'private' ? 'move-pair' : 'move';
  for (const { name, throughFiles } of isLeaving ? destinations : []) {
    if (throughFiles === undefined) continue;
    const [by, then] = throughFiles;
    return { route, reason: `${by} and then ${then} take it to ${name}`, to: name, by };
  }
  for (const { name, cloning } of destinations) {
    if (cloning === null) continue;
    const reason = `can be copied to ${name} if ${cloning.condition}`;
    return { route: 'clone', reason, to: name, by: cloning.command };
  }
  if (destinations.length > 0 || !isLeaving) return undefined;
  return { route, reason: 'exportable under a wrapping key' };
}

/** Also true for objects that are not keys. */
const isUnknown = ({ isUnclear, type, algorithm }: KeyRecord): boolean =>
  isUnclear === true || (type === 'other' && algorithm === undefined);

function whyItStays(record: KeyRecord, { destinations, refusals }: SurveyRequest, found: readonly Choice[]): string {
  if (!record.exportable && record.reason !== null) return record.reason;
  const names = destinations.map(({ name }) => name).join(' or ');
  return found[0]?.reason ?? refusals?.get(record)?.reason ?? `no playbook moves a key of this kind to ${names}`;
}

/** Says what people must do if a new key replaces this one. This depends on the permitted uses of the old key. */
function replacement(record: KeyRecord, why: string, certificates: number): Choice {
  const { sign, verify, decrypt, unwrap, derive, encrypt, wrap } = record.attributes;
  const choice = (route: SurveyRoute, next: string): Choice => ({ route, reason: `${why}; ${next}` });
  if (isUnknown(record)) return choice('decide', 'keyferry does not know this kind of key');
  const isCipher = record.class === 'secret' && (decrypt || unwrap);
  if (hasUnknownUses(record) && !isCipher)
    return choice('decide', 'its key usages are unknown, so data may depend on it: ask its owner who needs it');
  if (record.class === 'private' && (sign || certificates > 0)) {
    const many = certificates === 1 ? 'its certificate' : `its ${certificates} certificates`;
    const also = decrypt || unwrap ? ', and data that was encrypted for it has to be re-encrypted' : '';
    const next =
      certificates === 0 ? 'those who check its signatures need the new public key' : `${many} must be issued again`;
    return choice('re-issue', next + also);
  }
  if (decrypt || unwrap) {
    return choice(
      're-encrypt',
      decrypt ? 'its data can be decrypted here' : 'the keys that it wraps can be unwrapped here',
    );
  }
  if (sign || verify) return choice('decide', 'only this key can check what it has authenticated');
  if (derive) return choice('decide', 'keys that were derived from it cannot be derived from another');
  if (encrypt || wrap) return choice('decide', 'it may not decrypt, so its data must be decrypted elsewhere');
  return choice('decide', 'it may not be used for anything: ask its owner whether anybody needs it');
}

const withOpenData = (reason: string): Choice => {
  const brief = `${reason}, but data may still need the old key`;
  return { route: 're-encrypt', reason: `${brief}: reencrypt-data and commit-data re-encrypt it`, brief };
};

/**
 * Finds keys about which only earlier runs know something: the key pairs of handovers, and keys with a copy or
 * successor if the survey opens no other device.
 */
function knownFromRuns(record: KeyRecord, { destinations, ledger }: SurveyRequest): Choice | undefined {
  if (record.isLogin) return { route: 'nothing', reason: 'logs in to this device, so no other device needs it' };
  if (record.isLoneCertificate)
    return { route: 'nothing', reason: 'is a certificate without a key, and counts among the other objects' };
  if (record.isCertificate) return { route: 'nothing', reason: 'is the certificate of a key, and counts with it' };
  // A backup takes the meta objects along.
  const isDirect = !record.exportable || destinations.every(({ throughFiles }) => throughFiles === undefined);
  if (isDirect && record.isMetaObject)
    return { route: 'nothing', reason: 'holds the PKCS#11 name of a key, and counts with it' };
  if (isDirect && metaTargetOf(record.locator) !== undefined) return { route: 'decide', reason: UNUSED_META_OBJECT };
  if (ledger?.folders.opensBackup(record.locator))
    return { route: 'decide', reason: 'opens a backup, which nobody can restore without this device' };
  if (ledger?.folders.owns(record.locator)) {
    return { route: 'nothing', reason: 'opens the folder of a handover; handover-4-close deletes it' };
  }
  const key = destinations.length > 0 ? undefined : arrivedKey(record, ledger);
  if (key === undefined) return undefined;
  if (!key.isReplaced) return { route: 'nothing', reason: 'has moved, according to earlier runs' };
  const reason = 'has a successor, according to earlier runs';
  return openDataOf(key) === null ? { route: 'nothing', reason } : withOpenData(reason);
}

function arrivedKey(record: KeyRecord, ledger: SurveyRequest['ledger']): Dossier | undefined {
  const key = ledger && dossierOf(ledger, viewOf(record));
  return key?.arrival ? key : undefined;
}

/** For keys that have a successor already: its certificate and the data of the old key may still be missing. */
function existingSuccessor(record: KeyRecord, { destinations, ledger }: SurveyRequest): Choice | undefined {
  const { locator } = record;
  for (const { name, successors } of destinations) {
    const successor = successors.get(locatorName(locator));
    const reason = `has a successor on ${name}`;
    if (successor?.state === 'copied') return { route: 'nothing', reason: `the same key is on ${name}`, to: name };
    if (successor?.state === 'there') {
      // Without a run that replaced the key, nobody knows about its data.
      const key = arrivedKey(record, ledger);
      const isDone = key !== undefined && openDataOf(key) === null;
      if (isDone || !readsData(record, usesIn(record.attributes))) return { route: 'nothing', reason, to: name };
      return { ...withOpenData(reason), to: name, by: STAGES.data.playbook };
    }
    if (successor?.state === 'certified-elsewhere') {
      const next = 'no playbook can store its certificate there, so give the certificate to your applications by hand';
      return { route: 're-issue', reason: `${reason}; ${next}`, to: name };
    }
    if (successor?.state !== 'uncertified') continue;
    const { by } = successor;
    const brief = `${reason} without a certificate`;
    return { route: 're-issue', reason: `${brief}; ${by} stores it`, brief, to: name, by };
  }
  return undefined;
}

/** Adds the playbook that generates the new key, or says why no device can have one. */
function withSuccessor(record: KeyRecord, why: string, certificates: number, { destinations }: SurveyRequest): Choice {
  const choice = replacement(record, why, certificates);
  if (choice.route !== 're-encrypt' && choice.route !== 're-issue') return choice;
  const found = destinations.flatMap(({ name, successors, lacksReencryption }) => {
    const successor = successors.get(locatorName(record.locator));
    return successor === undefined ? [] : [{ name, successor, lacksReencryption }];
  });
  for (const { name, successor, lacksReencryption } of found) {
    if (successor.state !== 'possible') continue;
    const { by } = successor;
    const reason = `${choice.reason}, and ${by} generates a new key on ${name}`;
    const converting = lacksReencryption
      ? 'rewrap-data-keys rewraps its data keys, or your application re-encrypts the data'
      : 'reencrypt-data re-encrypts the data';
    const data = record.class === 'secret' && record.attributes.decrypt ? `; then ${converting}` : '';
    return { ...choice, reason: reason + data, brief: why, to: name, by };
  }
  for (const { name, successor } of found) {
    if (successor.state !== 'taken') continue;
    const { by } = successor;
    const taken = `the name of its successor is taken on ${name}, by a key that no run in this state directory has generated for it`;
    return {
      ...choice,
      reason: `${choice.reason}, but ${taken}; the plan of ${by} says how to go on`,
      brief: `${why}, but ${taken}`,
      to: name,
      by,
    };
  }
  if (destinations.length === 0) return choice;
  const [first] = found;
  const names = destinations.map(({ name }) => name).join(' or ');
  const obstacle =
    first?.successor.state === 'impossible'
      ? `${first.name} cannot have a new key: ${first.successor.reason}`
      : `no playbook generates a new key for it on ${names}`;
  return { ...choice, reason: `${choice.reason}, but ${obstacle}` };
}

/**
 * According to NIST SP 800-131A Rev. 2, keys need a strength of at least 112 bits, and three-key 3DES must not encrypt
 * data since 2024.
 */
function keyConcerns({ type, bits, curve, algorithm }: KeyRecord): readonly string[] {
  if (type === 'des3') return ['3DES has not been allowed for encryption since 2024 (NIST SP 800-131A)'];
  if (type === 'rsa' && bits > 0 && bits < 2048) return [`RSA with ${bits} bits is too short (NIST SP 800-131A)`];
  if (type === 'ec' && bits > 0 && bits < 224)
    return [`a key on ${curve ?? `a curve of ${bits} bits`} is too short (NIST SP 800-131A)`];
  if ((type === 'generic-secret' || algorithm?.startsWith('hmac-')) && bits > 0 && bits < 112)
    return [`a secret of ${bits} bits is too short (NIST SP 800-131A)`];
  return [];
}

const QUANTUM_SAFE: ReadonlySet<string | undefined> = new Set(['ml-kem', 'ml-dsa', 'slh-dsa', undefined]);

/**
 * Every key gets the same text, so the summary has one line for all of them. Public keys are left out, because their
 * private keys count.
 */
function quantumConcern({ class: keyClass, type, algorithm }: KeyRecord): readonly string[] {
  const isBreakable = keyClass === 'private' && (type === 'rsa' || type === 'ec' || !QUANTUM_SAFE.has(algorithm));
  return isBreakable ? ['a quantum computer could break keys of this kind (RSA, elliptic curves, Diffie-Hellman)'] : [];
}

/** Certificates that expire within this many days are reported as a concern. */
const SOON_DAYS = 90;
const DAY_MS = 86_400_000;

/**
 * Object identifiers (DER, hex) of signatures with MD5 or SHA-1 by RSA, DSA and ECDSA (RFC 3279 §2.2). In a
 * certificate, these bytes can only mean such a signature.
 */
const OLD_SIGNATURES = ['06092a864886f70d010104', '06092a864886f70d010105', '06072a8648ce380403', '06072a8648ce3d0401'];

function certificateConcerns(pem: string, now: Date): readonly string[] {
  const certificate = new X509Certificate(pem);
  // Node.js gives no text for an empty subject, although its types say so.
  const subject = certificate.subject?.replaceAll('\n', ', ');
  const name = `the certificate for ${subject || certificate.subjectAltName || 'nobody'}`;
  const end = new Date(certificate.validTo);
  const days = Math.floor((end.getTime() - now.getTime()) / DAY_MS);
  const date = end.toISOString().slice(0, 10);
  return [
    ...(OLD_SIGNATURES.some((oid) => certificate.raw.includes(oid, 0, 'hex'))
      ? [`${name} is signed with SHA-1 or MD5`]
      : []),
    ...(days < 0 ? [`${name} expired on ${date}`] : []),
    ...(days >= 0 && days < SOON_DAYS ? [`${name} expires on ${date}`] : []),
  ];
}
