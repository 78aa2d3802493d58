/**
 * The vendor's administration tool as the actions see it: `cloudhsm-cli` of Client SDK 5 in single-command mode. Each
 * call runs one command and returns one JSON answer. native-tool.ts runs the real tool. The simulated tool accepts the
 * same commands and works on the simulated cluster.
 */

import type { X509Certificate } from 'node:crypto';
import type { KeyClass, KeyRef, KeyType } from '../../../primitives/keys/key-record.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';

export type ToolRole = 'admin' | 'crypto-user';

export interface ToolLogin {
  readonly role: ToolRole;
  /** `user:password`. Never passed as a command-line argument. */
  readonly pin: Secret;
}

export interface ToolOptions {
  /** null for commands that need no login. */
  readonly login: ToolLogin | null;
  /** Typed twice at the tool's own prompt. Never passed as a command-line argument. */
  readonly newPassword?: Secret;
  /** True: reject with DoubtedLogin if the last command with this login was refused, perhaps for its password. */
  readonly needsAcceptedLogin?: true;
}

export interface AdminTool {
  /** Returns `data` from the tool's answer. Rejects with ToolRefusal or ToolFailure and nothing else. */
  run(args: readonly string[], options: ToolOptions): Promise<unknown>;
}

/**
 * The tool answered with an error code. The message is the tool's own sentence. Some HSMs of the cluster may have
 * changed nevertheless.
 */
export class ToolRefusal extends Error {
  override readonly name = 'ToolRefusal';
}

/** The tool gave no readable answer. If `hasStarted` is true, the tool was running, so the cluster may have changed. */
export class ToolFailure extends Error {
  override readonly name = 'ToolFailure';
  readonly hasStarted: boolean;

  constructor(message: string, hasStarted: boolean) {
    super(message);
    this.hasStarted = hasStarted;
  }
}

/** The command was not started. Somebody may have changed the password, so the login needs a new trial first. */
export class DoubtedLogin extends ToolFailure {
  constructor() {
    super('it was not started, because the command before it was refused', false);
  }
}

export const userOfPin = (pin: Secret): string => pin.reveal().split(':')[0] ?? '';

/**
 * Part of an answer of `cloudhsm-cli`. Any field may be "inconsistent": then the HSMs do not agree. A coverage is
 * "full" if every HSM has the object. Source: user guide, `cloudhsm_cli-user-list`, `cloudhsm_cli-key-list`.
 */
type Fields = Readonly<Record<string, unknown>>;

export interface ToolUser {
  /** In lower case, as the tool shows it. User names are not case-sensitive. */
  readonly name: string;
  /** `admin`, `crypto-user`, or `internal(…)`. */
  readonly role: string;
  /** null if the tool does not say or the HSMs do not agree. */
  readonly isLocked: boolean | null;
  readonly hasQuorumKey: boolean;
  /** One line for each difference between the HSMs. Empty if they agree. */
  readonly disagreements: readonly string[];
}

export interface ToolKey {
  /** `0x` and 16 hex digits. */
  readonly reference: string;
  readonly owners: readonly string[];
  readonly sharedWith: readonly string[];
  readonly manageQuorum: number;
  readonly useQuorum: number;
  readonly attributes: Fields;
  readonly disagreements: readonly string[];
}

export const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
const fieldsOf = (value: unknown): Fields => (isFields(value) ? value : {});
const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');
const isTrue = (value: unknown): boolean => value === true || value === 'true';

export const sameUser = (one: string, other: string): boolean => one.toLowerCase() === other.toLowerCase();

/** Returns null if `data` is not a list of users. */
export function readUsers(data: unknown): readonly ToolUser[] | null {
  const users = fieldsOf(data).users;
  if (!Array.isArray(users)) return null;
  return users.filter(isFields).map((user) => ({
    name: textOf(user.username).toLowerCase(),
    role: textOf(user.role),
    isLocked: user.locked === undefined || user.locked === 'inconsistent' ? null : isTrue(user.locked),
    hasQuorumKey: listOf(user.quorum).some((method) => fieldsOf(method).status === 'enabled'),
    disagreements: disagreementsIn(user),
  }));
}

export interface KeyPage {
  readonly keys: readonly ToolKey[];
  /** The token that requests the next page, or null on the last page. */
  readonly next: string | null;
  /** The number of keys on all pages, or null if the tool does not say. */
  readonly total: number | null;
}

/** Returns null if `data` is not a list of keys. */
export function readKeys(data: unknown): KeyPage | null {
  const fields = fieldsOf(data);
  const keys = fields.matched_keys;
  if (!Array.isArray(keys)) return null;
  const next = fields.next_token ?? fields['next-token'];
  return {
    keys: keys.filter(isFields).map(readKey),
    next: typeof next === 'string' || typeof next === 'number' ? String(next) : null,
    total: typeof fields.total_key_count === 'number' ? fields.total_key_count : null,
  };
}

function readKey(key: Fields): ToolKey {
  const info = fieldsOf(key['key-info']);
  const quorum = fieldsOf(info['key-quorum-values']);
  return {
    reference: textOf(key['key-reference']),
    owners: listOf(info['key-owners']).map(userNameOf),
    sharedWith: listOf(info['shared-users']).map(userNameOf),
    manageQuorum: Number(quorum['manage-key-quorum-value'] ?? 0),
    useQuorum: Number(quorum['use-key-quorum-value'] ?? 0),
    attributes: fieldsOf(key.attributes),
    disagreements: disagreementsIn(key),
  };
}

const userNameOf = (user: unknown): string =>
  (typeof user === 'string' ? user : textOf(fieldsOf(user).username)).toLowerCase();

/** Returns one line for each difference, such as `cluster-coverage is partial` or `attributes.wrap is inconsistent`. */
export function disagreementsIn(value: unknown, path = ''): readonly string[] {
  if (Array.isArray(value)) return value.flatMap((item) => disagreementsIn(item, path));
  if (isFields(value)) {
    const who = textOf(value.username);
    return Object.entries(value).flatMap(([name, field]) => {
      const at = path === '' ? name : `${path}${who === '' ? '' : ` (${who})`}.${name}`;
      return name.endsWith('coverage') && typeof field === 'string' && field !== 'full'
        ? [`${at} is ${field}`]
        : disagreementsIn(field, at);
    });
  }
  return value === 'inconsistent' ? [`${path} is inconsistent`] : [];
}

/**
 * The statement that one HSM signs about a key for the action `attest`. keyferry checks it against a pinned root
 * certificate. Only the simulated cluster implements this, because too little is known about how the tools of a real
 * cluster attest a key.
 */
export interface AttestationStatement {
  /**
   * The random bytes of the request, in hex. They show that this statement answers this request and not an older one.
   */
  readonly nonce: string;
  readonly cluster: string;
  /** Serial number of the token that PKCS#11 shows. */
  readonly serial: string;
  readonly node: number;
  readonly firmware: string;
  /** The key handle, which is the same on all HSMs of the cluster. */
  readonly handle: number;
  readonly class: KeyClass;
  readonly type: KeyType;
  /** Six hex digits, or null for keys that have no check value. */
  readonly kcv: string | null;
  /** SHA-256 of the SubjectPublicKeyInfo in hex, or null for secret keys. */
  readonly spkiSha256: string | null;
  readonly local: boolean;
  /** This field and the next two are null for public keys, which do not have these attributes. */
  readonly extractable: boolean | null;
  readonly sensitive: boolean | null;
  readonly neverExtractable: boolean | null;
}

export interface CheckedAttestation {
  readonly statement: AttestationStatement;
  /** SHA-256 of all certificates from the HSM to the root, in hex. */
  readonly chainSha256: string;
}

export interface KeyAttestation {
  /**
   * Returns the pinned root certificate. Rejects with `capability-missing`, `file-unreadable`, `file-unsafe` or
   * `attestation-failed`.
   */
  root(): Promise<X509Certificate>;
  /**
   * `handle` is the key's handle in the administration tool. `node` is the id of the HSM to ask; null means the first
   * HSM that is up and has the key. Rejects with `attestation-failed`, `device-refused`, or an error of `root`.
   */
  attest(key: KeyRef, handle: number, node: number | null): Promise<CheckedAttestation>;
}

/** True if the key availability check has refused the command (user guide, `working-client-sync`). */
export const lacksSecondHsm = ({ message }: ToolRefusal): boolean => message.includes('available on at least 2 HSMs');

/**
 * The sentences of a throttled HSM in Client SDK 5 and 3 (user guide, `troubleshoot-hsm-throttling`). A number with
 * more than eight hex digits is the reference of a key.
 */
const BUSY = /Response Code: 187\b|\b0x0{0,6}BB\b|could not queue the request|HSM is already busy/i;

/** True if an HSM had no room for the request. The tool may say so inside or outside its JSON answer. */
export const isBusy = (error: unknown): boolean =>
  (error instanceof ToolRefusal || error instanceof ToolFailure) && BUSY.test(error.message);
