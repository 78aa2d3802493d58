/**
 * Plans, runs, rollbacks and `keyferry check` ask the gate before every action that cannot be undone. The gate finds
 * everything that depends on the key or file that would be lost. It then reads the devices, to see whether each
 * dependent has a substitute now.
 *
 * | what would be lost | what the gate requires |
 * |---|---|
 * | a use of a key | its copy, receipt or successor, if the playbook claims one, and its escrow copy |
 * | a key | the same, and no listed file, verifier, key service or backup that needs it |
 * | a successor that is generated again | no file under the lost one, and an old key whose uses are on |
 * | a copy, in a rollback or after a failure | its source, usable and with the same material; no listed file under it |
 * | a version of a file, in a rollback | the key that reads the other version |
 *
 * A need counts as soon as a manifest or a migration names it. If the files of a migration cannot be read, all its keys
 * are blocked. Each reason is worded as the end of a sentence about the key or file. If a device call fails, the gate
 * throws the error and gives no answer.
 */

import { dirname, relative } from 'node:path';
import type { BoundDevice } from '../../device/adapter.ts';
import { requireFiles } from '../../device/built-in/built-ins.ts';
import { isOneDevice } from '../../device/serial-numbers.ts';
import { formsOfName } from '../../keys/key-name.ts';
import {
  canReadData,
  isOtherKcv,
  type KeyRecord,
  type KeyRef,
  type Locator,
  labelHex,
  USAGE_ATTRIBUTES,
  usesIn,
} from '../../keys/key-record.ts';
import {
  NO_CUT_OVER,
  NO_STATEMENT,
  ROTATED_SINCE_CUT_OVER,
  ROTATED_SINCE_REPLACEMENT,
} from '../../plan-model/causes.ts';
import { namedKey } from '../../plan-model/key-list.ts';
import { hasMaterial, materialOf, readIfThere, refOn } from '../../proof/material.ts';
import { statIfThere } from '../../storage/read-file.ts';
import type { Consent } from '../current-migration.ts';
import { isOff } from '../entry.ts';
import type { Ledger } from '../ledger.ts';
import { rollbacksOf, switchingRuns, wayToSwitchOn } from '../way-back.ts';
import type { CertificateFolder } from './certificate-folder.ts';
import { importingService, isImportedCopy, type Scene, serviceNeed, whyServiceNeeds } from './dependents.ts';
import { DeviceIndex } from './device-index.ts';
import { FINDINGS, type Finding } from './findings.ts';
import { NO_NEEDS, type OpenFolders, pairNeeds } from './folder-pairs.ts';
import { hasEverSigned } from './former-signer.ts';
import type { ListedData } from './listed-data.ts';
import { OldKey } from './old-key.ts';
import { hasOtherFormat, hasReadingCopy, otherFormatReason } from './other-format.ts';
import {
  copiesOf,
  type FreshArrival,
  findWay,
  isPretence,
  pretenceOf,
  type Way,
  type WaySearch,
  whyLost,
} from './other-ways.ts';
import { isRotatedAway } from './rotated-successor.ts';
import { hasForeignNamesake, type NameQuestion } from './shared-names.ts';
import { type Roles, type TrustAnswer, TrustNeed } from './trust.ts';
import { DAY_MS } from './waiting-time.ts';

/** An older receipt does not prove that the other site still has the key. */
const RECEIPT_DAYS = 30;

export interface GateOptions extends Scene {
  /** The salt of the plan or check, in hex. */
  readonly salt: string;
  /** False if no key may be used. The gate then answers from the ledger, and the run asks again. */
  readonly mayUseKeys?: boolean;
  readonly openFolders?: OpenFolders | undefined;
  /** The devices that migrations name under `escrow`. Their copies keep the material, and serve no application. */
  readonly escrows?: readonly BoundDevice[] | undefined;
  /** Returns milliseconds since the epoch. */
  readonly now: () => number;
}

export interface KeyQuestion extends Consent {
  /** The role of its device. */
  readonly device: string;
  /** The key as it was read a moment ago. A fingerprint must have the salt of the gate. */
  readonly record: KeyRecord;
  /** `use`: a use is switched off. `key`: the key is destroyed. `device`: the key and its certificates are lost. */
  readonly loss: 'use' | 'key' | 'device';
  /** True if somebody relies on a copy or successor, so that the key must have one. */
  readonly isClaimed: boolean;
  /**
   * True if the gate must check that no data and no verifier needs the key, although the key only loses a use.
   * `retire` sets this for all its keys.
   */
  readonly isDataChecked?: boolean;
  readonly fresh?: FreshArrival | undefined;
  /** Only a plan shows warnings, and finding them can compare every key of a folder. */
  readonly wantsWarnings?: true;
}

export interface Verdict extends Way {
  /** Set if no copy reads the data of the old device, so that the key goes on this statement. */
  readonly statement?: string | undefined;
  /** Set if the gate has asked who trusts the key. An open answer does not block the loss of a use by itself. */
  readonly trust?: TrustAnswer | undefined;
  readonly isBlocked: boolean;
  /** The path of a listed file that needs the key. */
  readonly file?: string;
  /** True if the ledger has a copy or successor on these devices that does not hold. */
  readonly refutes: boolean;
  /** Warnings do not block. The list is empty without `wantsWarnings`. */
  readonly warnings: readonly string[];
}

type Need = Pick<Verdict, 'finding' | 'reason' | 'file'>;

export interface CopyQuestion {
  /** The role of the device of the source key. */
  readonly device: string;
  /** The source key as the plan of the copy has seen it. */
  readonly planned: KeyRecord;
  /** False if the source may be switched off, because the same rollback switches it on again. */
  readonly needsUses: boolean;
  /** The copies, if other runs may have encrypted files with them. */
  readonly copies: readonly Locator[];
  /** The key that has unwrapped the copy, if it may still exist. */
  readonly opener?: KeyRef | undefined;
}

export interface FileQuestion {
  readonly path: string;
  /** The SHA-256 of the result that the run has written or put in place. Earlier releases recorded none. */
  readonly digest: string | undefined;
}

/** The answers if neither a run nor a migration has a list of files. */
const NO_LISTS = {
  needOf: async (): Promise<null> => null,
  whySuccessorIsNeeded: async (): Promise<null> => null,
  whyCopyIsNeeded: async (): Promise<null> => null,
};

export class Gate {
  readonly ledger: Ledger;
  readonly #options: GateOptions;
  readonly #indexes = new Map<string, DeviceIndex>();
  readonly #escrows: readonly DeviceIndex[];
  readonly #folders = new Map<string, Promise<CertificateFolder>>();
  readonly #trust: TrustNeed;
  #listedData: Promise<ListedData> | undefined;

  constructor(options: GateOptions) {
    this.ledger = options.ledger;
    this.#options = options;
    this.#trust = new TrustNeed(options.ledger, options.mayUseKeys !== false);
    for (const bound of options.devices.values()) {
      const { serial } = bound.description;
      this.ledger.noteName({ name: bound.settings.name, serial });
      if (!this.#indexes.has(serial)) this.#indexes.set(serial, new DeviceIndex(bound));
    }
    this.#escrows = (options.escrows ?? []).map((bound) => new DeviceIndex(bound));
  }

  async judgeKey(question: KeyQuestion): Promise<Verdict> {
    const { record, loss, isClaimed, wantsWarnings } = question;
    const { ledger } = this;
    const own = this.#indexOf(question.device);
    if (record.class === 'public') return await this.#judgePublicKey(own.bound, question);
    const judged = (await this.#replacedOldest(record, own)) ?? record;
    const old = new OldKey(own.bound, judged, ledger.find(judged), this.#options.salt);
    const search = this.#search(old, own, question);
    const way = await this.#way(search, own, question);
    const isRecorded = ledger
      .findOrNamesake(record)
      ?.arrivals.some(({ state, locator }) => state === 'holds' && this.#indexes.has(locator.serial));
    const refutes = isRecorded === true && FINDINGS[way.finding].refutes === true && way.lost === undefined;
    // A copy can open a backup only if the copy can unwrap. Consent to the loss of that use does not change this.
    const { backup, warnings } =
      loss === 'use' || (hasCopy(way) && way.record?.attributes.unwrap !== false)
        ? NO_NEEDS
        : await pairNeeds(own.bound, record, { ...this.#options, wantsWarnings });
    const need =
      backup === null
        ? ((await this.#need(search, way, question)) ?? (await this.#needOfVersion(old, question)))
        : ({ finding: 'opens-backup', reason: backup } as const);
    if (need !== null) return { ...way, ...need, isBlocked: true, refutes, warnings };
    const { mayGo, isDecidable } = FINDINGS[way.finding];
    const isDecided = isDecidable === true && old.entry?.decision !== undefined;
    const isAsked = isClaimed && this.#options.mayUseKeys !== false;
    const isBlocked = isAsked && !mayGo && !isDecided;
    const isFinal = loss !== 'use' || question.isDataChecked === true;
    const service = isAsked && mayGo && isFinal ? await this.#onlyInOtherFormat(search, way) : null;
    const statement = service === null ? undefined : (question.statement ?? ledger.statementOf(record) ?? undefined);
    if (service !== null && statement === undefined)
      return {
        ...way,
        finding: 'other-format',
        reason: otherFormatReason(service),
        isBlocked: true,
        refutes,
        warnings,
      };
    const trust = isBlocked || (loss === 'device' && !mayGo) ? undefined : await this.#trustIn(old, way, question);
    if (trust?.state === 'open' && isFinal)
      return { ...way, finding: 'open-trust', reason: trust.reason, isBlocked: true, refutes, warnings };
    return { ...withExpiry(way), isBlocked, refutes, warnings, trust, statement };
  }

  /** For a plan whose run first generates the successor. That key has no certificate when the old one is retired. */
  judgeTrustAhead({ device, record, trust: given }: KeyQuestion): Promise<TrustAnswer> {
    const couldSign = record.attributes.sign === true;
    return this.#trust.judge({ record, own: this.#indexOf(device), couldSign, given, successorRoles: async () => [] });
  }

  /** Returns the usable copy of a key on the other devices, or null. */
  async findCopy(device: string, record: KeyRecord): Promise<Way | null> {
    const way = await this.findWayTo(device, record);
    return way.copy === undefined ? null : way;
  }

  /** Returns the secret and private keys of a device that have this label, or this id in hex. */
  keysNamed(device: string, name: string): Promise<readonly Locator[]> {
    return this.#indexOf(device).named(formsOfName(name));
  }

  /** `migrate` and `check` ask this. No key is lost by a shared name, so plain playbooks do not. */
  async hasForeignNamesake(question: NameQuestion): Promise<boolean> {
    const [from, to] = [this.#indexes.get(question.old.serial), this.#indexes.get(question.name.serial)];
    if (from === undefined || to === undefined) return false;
    return await hasForeignNamesake(question, { from, to, ledger: this.ledger, salt: this.#options.salt });
  }

  /** Looks for the key on the other devices, without asking what depends on it. */
  async findWayTo(device: string, record: KeyRecord): Promise<Way> {
    const own = this.#indexOf(device);
    const old = new OldKey(own.bound, record, this.ledger.find(record), this.#options.salt);
    // The key has arrived, whatever uses its copy lacks.
    const renamed = this.#renamedVersions(record, own);
    return await findWay({
      old,
      others: this.#others(own),
      renamed,
      allowedLosses: USAGE_ATTRIBUTES,
      ignoresUsers: true,
    });
  }

  /**
   * For a plan whose run first brings the key to the device `to`, and then destroys the old key or switches it off.
   * Returns the reason why the gate will refuse even after the key has arrived, or null.
   */
  async judgeArrival(question: KeyQuestion, kind: FreshArrival['kind'], to: string): Promise<string | null> {
    const { record, loss, statement } = question;
    const [own, target] = [this.#indexOf(question.device).bound, this.#indexOf(to).bound];
    if (isPretence(own, target)) return pretenceOf(target);
    if (kind === 'service-copy') return serviceNeed(target.settings.name, 'this run');
    const unknown = this.#whyUnknown(record);
    if (unknown !== null || loss === 'use') return unknown;
    const old = new OldKey(own, record, this.ledger.find(record), this.#options.salt);
    const files = await (await this.#data()).needOf(old, kind === 'copy', async function* () {
      yield { holder: target, record };
    });
    if (files === null && kind === 'copy' && (statement ?? this.ledger.statementOf(record)) === null) {
      const search = this.#search(old, this.#indexOf(question.device), question);
      const isUnread = this.#options.mayUseKeys !== false && hasOtherFormat(old, target);
      if (isUnread && !(await hasReadingCopy(search, this.#escrowsOf(old), this.ledger)))
        return otherFormatReason(target);
    }
    if (files !== null || kind === 'copy' || !canReadData(record.class, old.uses)) return files?.reason ?? null;
    return (statement ?? this.ledger.statementOf(record)) === null ? NO_STATEMENT : null;
  }

  /** Returns null if the key may get a new successor. */
  async judgeSuccessor(record: KeyRecord): Promise<string | null> {
    // Vault lists an imported public key as if it were a key pair. Its private key is elsewhere, so a new pair cannot
    // replace it.
    const source = record.versions && record.class === 'private' ? this.#indexes.get(record.locator.serial) : undefined;
    const material = materialOf(record.locator, this.#options.salt);
    if (source !== undefined && (await hasMaterial(source.bound, record.locator, material)) === false)
      return 'its device has only its public key; import that with the tool of the new device, and list the key under leave';
    const { successor, decryption, encryption, uses = [] } = this.ledger.find(record) ?? {};
    const holder = successor && this.#indexes.get(successor.locator.serial);
    const loss = successor && holder ? await whyLost(holder.bound, successor) : null;
    if (holder !== undefined && loss === null) return null;
    // The name is taken, so the run can only adopt a later version. Listed files are tried before the key goes.
    if (successor && holder && (await isRotatedAway(holder, successor.locator))) return null;
    const need = loss === null ? null : await (await this.#data()).whySuccessorIsNeeded(record, loss);
    const runs = switchingRuns(decryption, encryption);
    if (need !== null || runs.length === 0 || uses.every((use) => record.attributes[use] === true)) return need;
    return `a successor would lack the uses that the retirement has switched off; switch them on again first: ${rollbacksOf(runs)}`;
  }

  /** Returns null if the copy of this key may be deleted. */
  async judgeCopy({ device, planned, needsUses, copies, opener }: CopyQuestion): Promise<string | null> {
    const { bound } = this.#indexOf(device);
    const { fingerprint } = planned.locator;
    const material = fingerprint === null ? undefined : { fingerprint, salt: this.#options.salt };
    const source = await readIfThere(bound, refOn(bound, planned.locator, material), planned.kcv !== null);
    if (source === null) return 'its source key no longer exists, so this may be the only copy';
    const off = usesIn(planned.attributes).filter((use) => source.attributes[use] === false);
    if (needsUses && off.length > 0) {
      const { decryption, encryption } = this.ledger.find(planned) ?? {};
      const runs = switchingRuns(decryption, encryption);
      return `its source key can no longer ${off.join(', ')}, so applications need the copy; ${wayToSwitchOn(runs)}`;
    }
    const isSame = material === undefined ? null : await hasMaterial(bound, planned.locator, material);
    if (
      isSame === false ||
      isOtherKcv(planned.kcv, source.kcv) ||
      (isSame === null && material !== undefined && off.length === 0)
    )
      return `the key "${planned.label}" on ${bound.settings.name} has different key material than when the plan was made`;
    for (const copy of copies) {
      const need = await (await this.#data()).whyCopyIsNeeded(copy);
      if (need !== null) return need;
    }
    return await this.#whyClosed(bound, opener);
  }

  /** Returns null if the re-encrypted version of the file may be deleted, or replaced by the old one. */
  async judgeFile({ path, digest }: FileQuestion): Promise<string | null> {
    const adapter = requireFiles(this.ledger.files.adapter);
    const record = adapter.readRecord(path);
    if (record === null)
      return (await statIfThere(dirname(path))) === null
        ? `the folder ${dirname(path)} is missing; if it was moved, move it back for the rollback`
        : null;
    const isOwn =
      digest === undefined
        ? record.earlier === undefined
        : digest === record.result.sha256 || digest === record.replaces?.result.sha256;
    if (!isOwn) return 'another run has converted it since; roll back that run instead';
    const { key } = record.original;
    const holder = this.#indexes.get(key.serial)?.bound;
    if (holder === undefined)
      return `no open device has the serial number of its old key, ${key.serial}, so nothing shows that the old file can still be read`;
    const now = await readIfThere(holder, refOn(holder, { ...key, fingerprint: null }), true);
    const name = `its old key on ${holder.settings.name}`;
    if (now === null) return `${name} no longer exists, so nobody could read the old file`;
    const entry = this.ledger.find({ locator: key });
    if (usesIn(now.attributes, ['decrypt', 'unwrap']).length === 0) {
      const remedy = wayToSwitchOn(switchingRuns(entry?.decryption));
      return `${name} can no longer decrypt, so nobody could read the old file; ${remedy}`;
    }
    // Earlier releases recorded no fingerprint of the old key, and not every device can try a key on a data key. Then
    // the run that replaced the key is the best proof, although it may have seen another key than the file needs.
    const successor = record.isDataKey === true && !record.oldKey ? entry?.successor : undefined;
    const old = new OldKey(holder, now, entry, this.#options.salt);
    if (successor !== undefined && (await old.wasSourceOf(successor)) === true) return null;
    return (await adapter.readsOriginal(path, record, this.#options.devices))
      ? null
      : `nothing proves that ${name} reads the old file`;
  }

  /** A public key holds no secret. But programs find the pair of a backup by it. */
  async #judgePublicKey(holder: BoundDevice, { record, loss }: KeyQuestion): Promise<Verdict> {
    const { backup } = loss === 'use' ? NO_NEEDS : await pairNeeds(holder, record, this.#options);
    const way: Way =
      backup === null ? { finding: 'same', reason: 'it is public' } : { finding: 'opens-backup', reason: backup };
    return { ...way, isBlocked: backup !== null, refutes: false, warnings: [] };
  }

  /** Files are checked whenever a list of files exists, even if nobody has loaded the adapter for files. */
  async #data(): Promise<Pick<ListedData, keyof typeof NO_LISTS>> {
    if (!this.ledger.namesFiles) return NO_LISTS;
    const indexes = [...this.#indexes.values()];
    this.#listedData ??= import('./listed-data.ts').then((job) => new job.ListedData(this.#options, indexes));
    return await this.#listedData;
  }

  #indexOf(role: string): DeviceIndex {
    const index = this.#indexes.get(this.#options.devices.get(role)?.description.serial ?? '');
    if (index === undefined) throw new Error(`the gate has no device ${role}`);
    return index;
  }

  #others(own: DeviceIndex): readonly DeviceIndex[] {
    const { serial } = own.bound.description;
    return [...this.#indexes.values()].filter(({ bound }) => !isOneDevice(bound.description.serial, serial));
  }

  #search(old: OldKey, own: DeviceIndex, { loss, fresh, allowedLosses: given = [] }: KeyQuestion): WaySearch {
    const confirmedSince = loss === 'use' ? undefined : this.#options.now() - RECEIPT_DAYS * DAY_MS;
    const written = this.ledger.choicesOf(old.record.locator.serial).flatMap(({ allowedLosses = [] }) => allowedLosses);
    const renamed = this.#renamedVersions(old.record, own);
    return { old, others: this.#others(own), renamed, fresh, confirmedSince, allowedLosses: [...given, ...written] };
  }

  /** All versions of a key share one successor, which the ledger has under the oldest version. */
  async #replacedOldest({ locator, versionOf }: KeyRecord, own: DeviceIndex): Promise<KeyRecord | null> {
    const [oldest] =
      versionOf === undefined ? [] : await own.namesakes({ ...locator, label: labelHex(versionOf), id: '' });
    const isReplaced = (key: Parameters<Ledger['find']>[0]): boolean =>
      this.ledger.find(key)?.arrival?.kind === 'successor';
    if (oldest === undefined || !isReplaced({ locator: oldest })) return null;
    const record = await readIfThere(own.bound, refOn(own.bound, oldest));
    return record !== null && isReplaced(record) ? record : null;
  }

  /** A run that moves a key with all its versions records only the oldest one. The others follow its new name. */
  #renamedVersions({ locator, versionOf }: KeyRecord, own: DeviceIndex): WaySearch['renamed'] {
    if (versionOf === undefined) return undefined;
    const label = labelHex(versionOf);
    return async () =>
      (await own.namesakes({ ...locator, label, id: '' }))
        .flatMap((oldest) => this.ledger.find({ locator: oldest })?.arrivals ?? [])
        .filter(({ kind, state }) => kind !== 'successor' && state !== 'deleted')
        .map((arrival) => ({
          ...arrival.locator,
          id: '',
          label: arrival.locator.label + locator.label.slice(label.length),
        }));
  }

  async #way(search: WaySearch, own: DeviceIndex, { record, loss, fresh }: KeyQuestion): Promise<Way> {
    const { old, others } = search;
    if (this.#options.mayUseKeys === false) return recordedWay(old, others);
    const found = await findWay(search);
    const way = isImportedCopy(found) ? { ...found, isService: true } : found;
    const { on, finding } = way;
    if (on === undefined || (finding !== 'replaced' && (finding !== 'same' || loss !== 'device'))) return way;
    const certificates = await own.certificatesOf(record.locator);
    if (finding === 'same') {
      // A key service stores no certificates, so the escrow device may keep them.
      const holders = way.isService === true ? [on, ...this.#escrowsOf(old)] : [on];
      for (const certificate of certificates)
        if (!(await Promise.all(holders.map((holder) => holder.hasCertificate(certificate)))).includes(true))
          return {
            ...way,
            finding: 'lost-certificate',
            reason: `${on.bound.settings.name} lacks its certificate ${certificate.name}`,
          };
      return way;
    }
    const successor =
      fresh ?? old.entry?.arrivals.find(({ locator }) => locator.serial === on.bound.description.serial);
    if (certificates.length === 0 || successor === undefined || (await on.isCertified(successor.locator))) return way;
    const { name } = on.bound.settings;
    for (const { certificates: path } of this.ledger.choicesOf(record.locator.serial)) {
      const [file] = await (await this.#certificateFolder(path)).filesFor(on.bound, successor.locator);
      if (file !== undefined)
        return { ...way, reason: `${way.reason}, and ${relative('.', file.path)} has its certificate` };
    }
    return { finding: 'uncertified', reason: `its successor on ${name} has no certificate yet` };
  }

  /** Returns the key service that has the copy, if no copy can decrypt the data of the old device. */
  async #onlyInOtherFormat(search: WaySearch, way: Way): Promise<BoundDevice | null> {
    const holder = way.on?.bound;
    if (holder === undefined || !hasCopy(way) || !hasOtherFormat(search.old, holder)) return null;
    return (await hasReadingCopy(search, this.#escrowsOf(search.old), this.ledger)) ? null : holder;
  }

  /** Returns undefined unless the key is a private key that has a successor and no copy. */
  async #trustIn(old: OldKey, way: Way, question: KeyQuestion): Promise<TrustAnswer | undefined> {
    const { record, fresh, trust: given } = question;
    if (record.class !== 'private' || hasCopy(way)) return undefined;
    const holder = way.finding === 'replaced' ? way.on : undefined;
    const seen = old.entry?.arrivals.find(({ locator }) => locator.serial === holder?.bound.description.serial);
    const successor = [fresh, seen, old.entry?.successor].find((each) => each?.kind === 'successor')?.locator;
    if (successor === undefined) return undefined;
    const couldSign = await hasEverSigned(old, { holder: holder?.bound, successor, ledger: this.ledger });
    const successorRoles = async () => (holder === undefined ? [] : await this.#rolesOf(holder, successor, record));
    const own = this.#indexOf(question.device);
    const answer = await this.#trust.judge({ record, own, couldSign, given, successorRoles });
    // A plan that may use no key has not looked at the successor, so it leaves the refusal to its run.
    return answer.state === 'open' && this.#options.mayUseKeys === false ? undefined : answer;
  }

  async #rolesOf(holder: DeviceIndex, successor: Locator, old: KeyRecord): Promise<Roles> {
    const roles = [...(await holder.rolesOf(successor))];
    if (roles.length > 0) return roles;
    for (const { certificates: path } of this.ledger.choicesOf(old.locator.serial)) {
      const files = await (await this.#certificateFolder(path)).filesFor(holder.bound, successor);
      roles.push(...files.map(({ role }) => role));
    }
    return roles;
  }

  #certificateFolder(path: string): Promise<CertificateFolder> {
    const folder =
      this.#folders.get(path) ?? import('./certificate-folder.ts').then((job) => job.CertificateFolder.read(path));
    this.#folders.set(path, folder);
    return folder;
  }

  /**
   * Returns the reason why something still depends on this key, or null. Such a need blocks the key even if `isClaimed`
   * is false.
   */
  async #need(search: WaySearch, way: Way, question: KeyQuestion): Promise<Need | null> {
    const { old } = search;
    const as = (finding: Finding, reason: string | null) => (reason === null ? null : { finding, reason });
    const unknown = this.#whyUnknown(old.record);
    if (unknown !== null) return as('unknown-needs', unknown);
    const [isGoing, isMoved, isSeeing] = [question.loss !== 'use', hasCopy(way), this.#options.mayUseKeys !== false];
    const isKept = isMoved && way.isService !== true && way.finding !== 'lost-use';
    if (isGoing && !isKept && this.ledger.folders.get(old.record.locator.serial)?.isBackup)
      return as('opens-backup', 'its file is part of a backup, from which keyferry deletes nothing');
    if (isSeeing && way.finding === 'lost-successor') {
      const loss = await (await this.#data()).whySuccessorIsNeeded(old.record, way.reason);
      if (loss !== null) return as('lost-successor', loss);
    }
    const isImported = question.fresh?.kind === 'service-copy' && way.on !== undefined;
    const imported = isImported ? serviceNeed(way.on.bound.settings.name, 'this run') : null;
    const end = way.record?.expiresAt;
    const isRecorded = this.ledger.serviceOf(old.record) !== undefined;
    const seenOn = isSeeing && !isRecorded ? await importingService(search, way) : undefined;
    const service = imported ?? (await whyServiceNeeds(old, this.ledger, seenOn));
    // A plan that may use no key leaves the question about the escrow to its run.
    const escrow = old.record.exportable || service !== null ? this.#escrowOf(old.record) : undefined;
    const isEscrowDue = escrow !== undefined && isSeeing && isMoved && question.isClaimed;
    const isInEscrow = (isEscrowDue || service !== null) && (await this.#isInEscrow(search, escrow));
    if (isEscrowDue && !isInEscrow) return as('no-escrow', this.#whyNoEscrow(escrow));
    if (service !== null && !isInEscrow && !(isSeeing ? await hasExportableCopy(search, way) : isKept))
      return as('service-need', end === undefined ? service : `its copy expires at ${end}; ${service}`);
    if (!isSeeing || !(isGoing || question.isDataChecked)) return null;
    const files = await (await this.#data()).needOf(old, isMoved, () => copiesOf(search, way));
    const { mayGo } = FINDINGS[way.finding];
    if (files !== null) return { finding: mayGo ? (isMoved ? 'unread-data' : 'open-data') : way.finding, ...files };
    return way.finding === 'replaced' && question.isClaimed ? as('open-data', this.#whyUnlisted(old, question)) : null;
  }

  /** A manifest can name one version of a replaced key. `judged` is the oldest version. */
  async #needOfVersion(judged: OldKey, { record }: KeyQuestion): Promise<Need | null> {
    if (judged.record === record || this.#options.mayUseKeys === false) return null;
    const version = new OldKey(judged.bound, record, this.ledger.find(record), this.#options.salt);
    const files = await (await this.#data()).needOf(version, false, async function* () {});
    return files && { finding: 'open-data', ...files };
  }

  /** Returns the name of the device that must have an exportable copy of the key. */
  #escrowOf(record: KeyRecord): string | undefined {
    const locator = namedKey(record);
    const all = this.ledger.choicesOf(locator.serial);
    return all.find((choices) => choices.escrow !== undefined && choices.whyUnlisted(locator) === null)?.escrow;
  }

  #escrowsOf({ record }: OldKey): readonly DeviceIndex[] {
    return this.#escrows.filter(({ bound }) => !isOneDevice(bound.description.serial, record.locator.serial));
  }

  /** Without a name, any escrow device counts. */
  async #isInEscrow(search: WaySearch, name: string | undefined): Promise<boolean> {
    const { old } = search;
    const others = this.#escrowsOf(old).filter(({ bound }) => name === undefined || bound.settings.name === name);
    if (this.#options.mayUseKeys === false) return recordedWay(old, others).finding === 'same';
    return await hasExportableCopy({ old, others, ignoresUsers: true });
  }

  #whyNoEscrow(name: string): string {
    return this.#escrows.some(({ bound }) => bound.settings.name === name)
      ? `the escrow device ${name} has no exportable copy of it; run keyferry migrate`
      : `the escrow device ${name} is not open, so nothing shows that it has an exportable copy`;
  }

  #whyUnknown({ locator }: KeyRecord): string | null {
    const problem = this.ledger.migrationsOf(locator.serial).find((each) => each.problem !== undefined)?.problem;
    return problem !== undefined && this.ledger.isCounted(locator) ? problem : null;
  }

  /** Data that no list names can exist anywhere, so only a person can say that nothing else needs a replaced key. */
  #whyUnlisted({ record, uses, entry, bound }: OldKey, { statement }: KeyQuestion): string | null {
    if (!canReadData(record.class, uses))
      return entry !== undefined && this.ledger.awaitsCutOver(entry, record.versions)
        ? ROTATED_SINCE_REPLACEMENT
        : null;
    if ((statement ?? this.ledger.statementOf(record)) === null) return NO_STATEMENT;
    if (entry !== undefined && this.ledger.awaitsCutOver(entry, record.versions))
      return entry.isRotatedSinceCutOver(record.versions) ? ROTATED_SINCE_CUT_OVER : NO_CUT_OVER;
    const [hidden] = this.ledger.unreadable;
    if (hidden !== undefined)
      return `run ${hidden} cannot be read, and may know files that still need it; see keyferry status ${hidden}`;
    const { encryption, decryption, everUses = [] } = entry ?? {};
    const couldEncrypt = everUses.some((use) => use === 'encrypt' || use === 'wrap');
    // Step 2 accepts a key that no longer encrypts, also if no run here has switched that off.
    const lacksFirstStep = couldEncrypt && isOff(decryption) && encryption?.state !== 'off';
    const isSwitchedByOthers = lacksFirstStep || decryption?.state === 'found';
    if (!isSwitchedByOthers || bound.description.capabilities.hasFixedUsage || this.ledger.filesOf(record).length > 0)
      return null;
    return 'no run in this state directory has switched it off, so the directory may be outdated and lack the list of its files; use the current directory, or give the list to reencrypt-data; if no list exists, say so with --override';
  }

  /** A wrapped key in a folder counts as a source only while the key pair that opens the folder exists. */
  async #whyClosed(folder: BoundDevice, opener: KeyRef | undefined): Promise<string | null> {
    const needed = (await folder.device.folder?.())?.spki;
    if (needed === undefined) return null;
    const holder = opener && this.#options.devices.get(opener.device);
    const isThere = opener && holder && (await readIfThere(holder, opener)) !== null;
    if (isThere && Buffer.compare(await holder.device.publicKey(opener), needed) === 0) return null;
    return `the key pair that opens ${folder.settings.name} no longer exists, so this may be the only copy`;
  }
}

/**
 * Marks a copy that expires. The gate accepts such a copy only because `#need` has found a second copy, from which the
 * material can be imported again.
 */
function withExpiry(way: Way): Way {
  const end = way.finding === 'same' ? way.record?.expiresAt : undefined;
  return end === undefined
    ? way
    : { ...way, finding: 'expiring', reason: `${way.reason}, but expires there at ${end}` };
}

/** True if the material of the key is somewhere else, whatever else is wrong there. */
const hasCopy = ({ finding, record }: Way): boolean =>
  record !== undefined || ['same', 'confirmed', 'accepted', 'lost-restriction'].includes(finding);

/** Only a copy that can be exported now could be imported into a key service again. */
async function hasExportableCopy(search: WaySearch, way?: Way): Promise<boolean> {
  for await (const { record } of copiesOf(search, way)) if (record.exportable) return true;
  return false;
}

/** Says what the ledger knows, without asking a device. */
function recordedWay({ entry }: OldKey, others: readonly DeviceIndex[]): Way {
  const isOpen = (serial: string): boolean => others.some(({ bound }) => bound.description.serial === serial);
  const arrival = entry?.arrivals.find(({ state, locator }) => state === 'holds' && isOpen(locator.serial));
  if (arrival === undefined) return { finding: 'not-comparable', reason: 'no run has recorded a copy' };
  const finding = arrival.kind === 'successor' ? 'replaced' : 'same';
  return { finding, reason: `run ${arrival.by.run} has recorded its copy`, isService: arrival.kind === 'service-copy' };
}
