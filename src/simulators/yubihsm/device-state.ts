/**
 * Everything that a simulated YubiHSM stores permanently, and the changes to it. All changes of a command, with its
 * audit entry, are written together before they take effect. After a crash, a command has therefore happened completely
 * or not at all.
 */

import { LOG_PLACES, type LogEntry } from '../../adapters/yubihsm/commands/audit-log.ts';
import { ALGORITHM } from '../../adapters/yubihsm/wire/algorithms.ts';
import { OBJECT_TYPE, type ObjectHeader, type ObjectInfo } from '../../adapters/yubihsm/wire/objects.ts';
import { StateFile } from '../state-file.ts';

/**
 * An object on the simulated device. `material` has the form in which the device exports the key under a wrap key,
 * without the delegated capabilities. All other forms are derived from it: RSA: p|q|dp|dq|qinv|n. EC: d|x|y. HMAC: both
 * padded blocks. Ed25519: scalar|prefix|point, and the seed if it is known.
 */
export interface StoredObject extends ObjectHeader {
  readonly type: number;
  /** 0n for types without delegated capabilities. */
  readonly delegated: bigint;
  readonly sequence: number;
  readonly origin: number;
  readonly material: Uint8Array;
}

export const objectKey = (type: number, id: number): string => `${type}/${id}`;

const WITH_DELEGATED: readonly number[] = [
  OBJECT_TYPE['authentication-key'],
  OBJECT_TYPE['wrap-key'],
  OBJECT_TYPE['public-wrap-key'],
];

/** True if objects of this type can delegate capabilities. */
export const hasDelegated = (type: number): boolean => WITH_DELEGATED.includes(type);

/**
 * The length that firmware 2.5.0 reports (measured by qpernil/virtual-yubihsm). An Ed25519 key always has 128 bytes,
 * with or without a seed.
 */
function reportedLength(object: StoredObject): number {
  if (object.algorithm === ALGORITHM.ed25519) return 128;
  return object.material.length + (hasDelegated(object.type) ? 8 : 0);
}

export const infoOf = (object: StoredObject): ObjectInfo => ({
  capabilities: object.capabilities,
  id: object.id,
  length: reportedLength(object),
  domains: object.domains,
  type: object.type,
  algorithm: object.algorithm,
  sequence: object.sequence,
  origin: object.origin,
  label: object.label,
  delegatedCapabilities: object.delegated,
});

const STORAGE_PAGE_BYTES = 126;

/** The number of storage pages that the object needs. A page holds 126 bytes of one object. */
export const pagesOf = (object: StoredObject): number =>
  Math.max(1, Math.ceil(reportedLength(object) / STORAGE_PAGE_BYTES));

/** 1024 pages of 126 bytes are the 126 KB in Yubico's user guide. */
export const STORAGE = { records: 256, pages: 1024, pageBytes: STORAGE_PAGE_BYTES } as const;

/** Set by the manufacturer. A reset does not change it. */
export interface DeviceIdentity {
  readonly serial: number;
  /** PKCS#8 DER of the P-256 key for asymmetric logins (firmware 2.3 and later). */
  readonly authenticationKey: Uint8Array;
  /** PKCS#8 DER of the P-256 key that signs attestations as id 0. */
  readonly attestationKey: Uint8Array;
  /** DER. `get-opaque 0` returns it. */
  readonly attestationCertificate: Uint8Array;
  /** DER of the simulator's own root certificate, which issued the attestation certificate. */
  readonly attestationRoot: Uint8Array;
}

/** 0: off. 1: on. 2: on until the next reset. */
export type Setting = number;

export type Change =
  | { readonly kind: 'identity'; readonly identity: DeviceIdentity }
  /** Deletes everything except the identity. */
  | { readonly kind: 'reset' }
  | { readonly kind: 'put'; readonly object: StoredObject }
  | { readonly kind: 'remove'; readonly object: Pick<StoredObject, 'type' | 'id' | 'sequence'> }
  | { readonly kind: 'force-audit'; readonly setting: Setting }
  | { readonly kind: 'command-audit'; readonly command: number; readonly setting: Setting }
  | { readonly kind: 'algorithm'; readonly algorithm: number; readonly setting: Setting }
  | { readonly kind: 'log'; readonly entry: LogEntry }
  /** The entries up to this number were read and can be deleted. */
  | { readonly kind: 'log-read'; readonly number: number }
  /** Starts and logins that a full log did not record, since the log was last read. */
  | { readonly kind: 'unlogged'; readonly boots: number; readonly authentications: number };

/** More than LOG_PLACES, and a divisor of the 65,536 numbers that log entries can have. */
const STORED_LOG_ENTRIES = 64;

/**
 * The file keeps only the last change with each id. When the file is opened, the remaining changes are applied in the
 * order in which they were written. Two changes may therefore have the same id only if the later one makes the earlier
 * one ineffective.
 */
function recordIdOf(change: Change): string {
  switch (change.kind) {
    case 'put':
    case 'remove':
      return `object/${objectKey(change.object.type, change.object.id)}`;
    case 'command-audit':
      return `command-audit/${change.command}`;
    case 'algorithm':
      return `algorithm/${change.algorithm}`;
    case 'log':
      return `log/${change.entry.number % STORED_LOG_ENTRIES}`;
    default:
      return change.kind;
  }
}

const BYTES = '$bytes';
const BIGINT = '$bigint';

const encodeChange = (change: Change): string =>
  JSON.stringify(change, function (key, value: unknown) {
    // `value` is already the result of Buffer's toJSON, so the original bytes are read from the object.
    const raw = (this as Record<string, unknown>)[key];
    if (raw instanceof Uint8Array) return { [BYTES]: Buffer.from(raw).toString('base64') };
    return typeof value === 'bigint' ? { [BIGINT]: value.toString(16) } : value;
  });

const decodeChange = (text: string): Change =>
  JSON.parse(text, (_key, value: unknown) => {
    if (typeof value !== 'object' || value === null) return value;
    const { [BYTES]: bytes, [BIGINT]: bigint } = value as Record<string, unknown>;
    if (typeof bytes === 'string') return new Uint8Array(Buffer.from(bytes, 'base64'));
    return typeof bigint === 'string' ? BigInt(`0x${bigint}`) : value;
  });

export class DeviceState {
  identity: DeviceIdentity | undefined;
  readonly objects = new Map<string, StoredObject>();
  /** The last sequence number for each type and id, including those of deleted objects. */
  readonly sequences = new Map<string, number>();
  readonly commandAudit = new Map<number, Setting>();
  /** Only the algorithms that were set explicitly. All others are on. */
  readonly algorithmSettings = new Map<number, Setting>();
  forceAudit: Setting = 0;
  /** Oldest entry first. At most 62 entries. */
  log: LogEntry[] = [];
  unloggedBoots = 0;
  unloggedAuthentications = 0;
  /**
   * The newest log entry. The next entry continues its number and digest. Undefined if the device has never logged
   * anything.
   */
  lastEntry: LogEntry | undefined;
  readonly #file: StateFile;

  /** Throws the same errors as StateFile. `device-busy` means that another process uses the device. */
  constructor(stateDir: string | null) {
    const apply = (value: unknown): void => this.#apply(decodeChange(String(value)));
    this.#file = new StateFile({ stateDir, name: 'yubihsm', apply, isExclusive: true });
  }

  commit(changes: readonly Change[]): void {
    if (changes.length === 0) return;
    this.#file.change((put) => {
      for (const change of changes) put(recordIdOf(change), encodeChange(change));
    });
  }

  close(): void {
    this.#file.close();
  }

  #apply(change: Change): void {
    switch (change.kind) {
      case 'identity':
        this.identity = change.identity;
        return;
      case 'reset':
        this.#reset();
        return;
      case 'put':
      case 'remove': {
        const key = objectKey(change.object.type, change.object.id);
        this.sequences.set(key, change.object.sequence);
        if (change.kind === 'put') this.objects.set(key, change.object);
        else this.objects.delete(key);
        return;
      }
      case 'force-audit':
        this.forceAudit = change.setting;
        return;
      case 'command-audit':
        this.commandAudit.set(change.command, change.setting);
        return;
      case 'algorithm':
        this.algorithmSettings.set(change.algorithm, change.setting);
        return;
      case 'log':
        this.log.push(change.entry);
        if (this.log.length > LOG_PLACES) this.log.shift();
        this.lastEntry = change.entry;
        return;
      case 'log-read':
        this.#forgetTo(change.number);
        return;
      case 'unlogged':
        this.unloggedBoots = change.boots;
        this.unloggedAuthentications = change.authentications;
        return;
    }
  }

  #reset(): void {
    this.objects.clear();
    this.sequences.clear();
    this.commandAudit.clear();
    this.algorithmSettings.clear();
    this.forceAudit = 0;
    this.log = [];
    this.unloggedBoots = 0;
    this.unloggedAuthentications = 0;
    this.lastEntry = undefined;
  }

  #forgetTo(number: number): void {
    // When the file is opened, this entry and all earlier ones may be missing, because newer entries have replaced
    // them.
    this.log.splice(0, this.log.findIndex((entry) => entry.number === number) + 1);
    this.unloggedBoots = 0;
    this.unloggedAuthentications = 0;
  }
}
