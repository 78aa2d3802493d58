/**
 * The connection to AWS KMS in one account and one region. It turns failures into KeyferryErrors, repeats calls about
 * keys that are not visible yet, and applies the settle rule. KMS is eventually consistent: reads of a new key may find
 * it, then miss it, then find it again.
 */

import { setTimeout as delay } from 'node:timers/promises';
import type { KeyMetadata } from '@aws-sdk/client-kms';
import { actionsOver } from '../../device/kit/action.ts';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { type ErrorDetails, KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { SdkError } from './error-meanings.ts';
import { isForeignAnswer } from './error-meanings.ts';
import { asKmsError, clockProblem, isDenied, isNamed } from './errors.ts';
import { KeyCatalog } from './key-catalog.ts';
import { withSpec } from './key-model.ts';
import { INHERITED } from './key-properties.ts';
import { type Input, isRepeatable, type OperationName, type Output, type SupportedOperations } from './operations.ts';
import type { KmsTransport } from './transport.ts';

export interface Settle {
  /** This many reads in a row must miss an object before it counts as absent. */
  readonly reads: number;
  readonly intervalMs: number;
  /**
   * A new key may stay invisible for this long. After a lost reply of CreateKey, no other key is created before.
   * Default: 0.
   */
  readonly newKeyMs?: number;
}

export interface ConnectionOptions {
  /** Name in the devices file. */
  readonly name: string;
  /** Unique for each account and region. */
  readonly serial: string;
  /** null: the account is not known. */
  readonly account: string | null;
  readonly region: string;
  readonly settle: Settle;
  /** The number of calls that run at the same time when many keys are read. */
  readonly parallel: number;
  readonly transport: KmsTransport;
  readonly comparison?: Comparison;
  /**
   * For this long after a key was created, KMS may deny calls about it although they are allowed. Default:
   * POLICY_DELAY_MS.
   */
  readonly policyDelayMs?: number;
  /** Only for services other than AWS KMS: knows which operations the service lacks. */
  readonly repertoire?: SupportedOperations;
  /** True if the device belongs to another Region. Error messages then name the Region of the call. */
  readonly isElsewhere?: boolean;
}

/**
 * Does the service compare re-imported material with the material that the key has?
 * documented: yes, because this is AWS KMS.
 * shown: yes, refuse-other-material has tested it in this process.
 * unknown: not tested in this process. The journal may hold the result of an earlier test for one key.
 * refuted: no, the service has accepted other material.
 */
export type Comparison = 'documented' | 'shown' | 'unknown' | 'refuted';

/** keyferry waits this many times longer for objects that must appear than for objects that may be absent. */
const PATIENCE = 3;

/**
 * KMS may deny every use of a new key until the key's policy has reached all servers. After this time, a denial is
 * real.
 */
const POLICY_DELAY_MS = 60_000;

/**
 * A plan makes thousands of reads, and one that fails would end it. The SDK sends a read up to three times, and only
 * once when its budget for retries is used up. So a read is repeated after a pause, until it was sent this often.
 */
const MAX_READ_ATTEMPTS = 9;
/** A read that has run into the timeout of the request is not repeated again. */
const MAX_READ_MS = 30_000;

export class KmsConnection {
  readonly keepsSourceNames = true;
  /** AWS KMS decrypts only OAEP with an RSA key. */
  readonly keptRestrictions = ['oaep-only'] as const;
  /** successors/inheritance.ts predicts these. */
  readonly keptBySuccessors = INHERITED;
  readonly name: string;
  readonly serial: string;
  readonly account: string | null;
  readonly region: string;
  readonly settle: Settle;
  readonly parallel: number;
  catalog: KeyCatalog;
  /** Materials that are not those of a source key, because KMS has refused them: source, key id and material id. */
  readonly otherMaterials = new Set<string>();
  readonly #transport: KmsTransport;
  readonly #openedAt = Date.now();
  /** From key id or alias to the creation time of the key, in milliseconds since the epoch. */
  readonly #createdAt = new Map<string, number>();
  readonly #policyDelayMs: number;
  readonly #repertoire: SupportedOperations | null;
  readonly #options: ConnectionOptions;
  readonly #others = new Map<string, Promise<KmsConnection>>();
  #comparison: Comparison;

  constructor(options: ConnectionOptions) {
    this.name = options.name;
    this.serial = options.serial;
    this.account = options.account;
    this.region = options.region;
    this.settle = options.settle;
    this.parallel = options.parallel;
    this.#transport = options.transport;
    this.#policyDelayMs = options.policyDelayMs ?? POLICY_DELAY_MS;
    this.#repertoire = options.repertoire ?? null;
    this.#options = options;
    this.#comparison = options.comparison ?? 'documented';
    this.catalog = new KeyCatalog(this);
  }

  dropCaches(): void {
    this.catalog = new KeyCatalog(this);
    this.otherMaterials.clear();
    this.#others.clear();
  }

  /**
   * True if a repeated import proves that the key holds this material. `hasRefused`: this key has refused other
   * material before.
   */
  isComparing(hasRefused: boolean): boolean {
    return this.#comparison === 'unknown' ? hasRefused : this.#comparison !== 'refuted';
  }

  /** Records how the service reacted to the import of material that was not the key's own. */
  recordOtherMaterial(answer: 'refused' | 'taken'): void {
    if (answer === 'taken') this.#comparison = 'refuted';
    else if (this.#comparison === 'unknown') this.#comparison = 'shown';
  }

  /** Call this when this process has created the key. */
  noteCreated(keyId: string): void {
    this.#createdAt.set(keyId, Date.now());
  }

  /** Call this for keys that an earlier process of the run may have created shortly before this process started. */
  notePerhapsCreated(keyId: string): void {
    if (!this.#createdAt.has(keyId)) this.#createdAt.set(keyId, this.#openedAt);
  }

  /**
   * True if the call is about a key so new that KMS may not apply its policy yet. A call about an alias counts as a
   * call about its key.
   */
  #isAboutNewKey(input: object): boolean {
    const { KeyId, TargetKeyId, AliasName } = input as Readonly<Record<string, string | undefined>>;
    const createdAt = this.#createdAt.get(TargetKeyId ?? KeyId ?? AliasName ?? '');
    if (createdAt === undefined || Date.now() - createdAt >= this.#policyDelayMs) return false;
    if (AliasName !== undefined) this.#createdAt.set(AliasName, createdAt);
    return true;
  }

  /**
   * `what` describes the call for messages, for example `describe the key "payments-1"`. Rejects with a KeyferryError.
   * A denied call has changed nothing, so it is repeated while the key is new, unless the caller expects the denial.
   */
  async call<N extends OperationName>(
    operation: N,
    input: Input<N>,
    what: string,
    isDenialExpected = false,
  ): Promise<Output<N>> {
    const start = Date.now();
    for (let attempts = 0; ; ) {
      const isAboutNewKey = !isDenialExpected && this.#isAboutNewKey(input);
      try {
        return await this.#callOnce(operation, input, what);
      } catch (error) {
        const isBusy = isRepeatable(operation) && error instanceof KeyferryError && error.code === 'device-busy';
        if (isBusy) attempts += (error.cause as SdkError | undefined)?.$metadata?.attempts ?? 1;
        const isSpent = attempts >= MAX_READ_ATTEMPTS || Date.now() - start >= MAX_READ_MS;
        if (isBusy ? isSpent : !isAboutNewKey || !isDenied(error)) throw error;
        await this.pause();
      }
    }
  }

  /**
   * Connects to another Region of the account. The connection closes together with this one. Rejects with a
   * KeyferryError.
   */
  async inRegion(region: string): Promise<KmsConnection> {
    const connect = async (): Promise<KmsConnection> => {
      const serial = this.serial.replace(/[^:]*$/, region);
      const transport = await this.#transport.inRegion(region);
      return new KmsConnection({ ...this.#options, region, serial, transport, isElsewhere: true });
    };
    const other = this.#others.get(region) ?? connect();
    this.#others.set(region, other);
    return await other;
  }

  /** Calls the service in another Region of the account. Rejects with a KeyferryError. */
  async callIn<N extends OperationName>(
    region: string,
    operation: N,
    input: Input<N>,
    what: string,
  ): Promise<Output<N>> {
    return await this.#callOnce(operation, input, what, region);
  }

  async #callOnce<N extends OperationName>(
    operation: N,
    input: Input<N>,
    what: string,
    region = this.region,
  ): Promise<Output<N>> {
    const transport = region === this.region ? this.#transport : await this.#transport.inRegion(region);
    try {
      return await transport.call(operation, input);
    } catch (error) {
      const { name: device } = this;
      const { asked, profile, clockOffsetMs } = transport;
      const profileDetail = profile === undefined ? {} : { profile };
      const endpointIs = isForeignAnswer(error) && (await this.lacks(operation)) ? 'lacking' : 'kms';
      const endpoint = asked?.host ?? region;
      throw asKmsError(error, {
        device,
        operation,
        what: this.#options.isElsewhere === true ? `${what} in ${region}` : what,
        region,
        endpoint,
        endpointIs,
        isMultiRegion: 'MultiRegion' in input && input.MultiRegion === true,
        clockOffsetMs,
        ...profileDetail,
      });
    }
  }

  /** Says how wrong the clock of this computer is, if AWS refuses its signatures for it. Null: it is right enough. */
  get clockProblem(): string | null {
    return clockProblem(this.#transport.clockOffsetMs);
  }

  /** True if the service does not have this operation at all. AWS KMS has all of them. */
  async lacks(operation: OperationName): Promise<boolean> {
    return (await this.#repertoire?.lacks(operation)) ?? false;
  }

  /**
   * For keys that KMS has shown before. Errors named in `early` then mean that KMS does not see the latest state yet,
   * so the call is repeated. These errors change nothing, so repeating is safe for every operation.
   */
  async callSeen<N extends OperationName>(
    operation: N,
    input: Input<N>,
    what: string,
    early: readonly string[] = ['NotFoundException'],
    isDenialExpected = false,
  ): Promise<Output<N>> {
    for (let read = 1; ; read += 1) {
      try {
        return await this.call(operation, input, what, isDenialExpected);
      } catch (error) {
        if (!isNamed(error, ...early) || read >= this.settle.reads * PATIENCE) throw error;
        await delay(this.settle.intervalMs);
      }
    }
  }

  /** Returns null if KMS shows no such key or alias. Reads once, so a new key may be missed. */
  async describe(keyId: string, what = `describe the key ${keyId}`): Promise<KeyMetadata | null> {
    try {
      const { KeyMetadata: metadata } = await this.call('DescribeKey', { KeyId: keyId }, what);
      if (metadata === undefined) return null;
      const { KeyId: id = '', CreationDate: createdAt } = metadata;
      if (!this.#createdAt.has(id)) this.#createdAt.set(id, createdAt?.getTime() ?? 0);
      return withSpec(metadata);
    } catch (error) {
      if (isNamed(error, 'NotFoundException')) return null;
      throw error;
    }
  }

  /**
   * Calls `look` until it returns a value, at most as often as the settle rule says. Returns undefined if the object
   * counts as absent.
   */
  async lookRepeatedly<T>(look: () => Promise<T | undefined>): Promise<T | undefined> {
    return await this.#lookRepeatedly(this.settle.reads, look);
  }

  /** Like `lookRepeatedly`, but waits longer. For objects that must appear. */
  async waitFor<T>(look: () => Promise<T | undefined>): Promise<T | undefined> {
    return await this.#lookRepeatedly(this.settle.reads * PATIENCE, look);
  }

  async #lookRepeatedly<T>(reads: number, look: () => Promise<T | undefined>): Promise<T | undefined> {
    for (let read = 1; ; read += 1) {
      const value = await look();
      if (value !== undefined || read >= reads) return value;
      await delay(this.settle.intervalMs);
    }
  }

  /**
   * Returns the marker of the next page of a list. Rejects a list that repeats a page, because it would never end. Also
   * rejects a list that ends without its last page, because entries would be missing.
   */
  nextMarker(marker: string | undefined, next: string | undefined): string {
    if (next !== undefined && next !== marker) return next;
    const why = next === undefined ? 'a page names no next one' : 'each page names itself as the next';
    throw this.fail('device-refused', `a list of the endpoint does not go on: ${why}.`);
  }

  pause(): Promise<void> {
    return delay(this.settle.intervalMs);
  }

  /** Creates an error about this device. `message` starts in lower case. */
  fail(code: ErrorCode, message: string, details: Omit<ErrorDetails, 'device'> = {}): KeyferryError {
    return new KeyferryError(code, `${this.name}: ${message}`, { ...details, device: this.name });
  }

  async close(): Promise<void> {
    await this.#transport.close();
  }
}

/** Declares an action of AWS KMS. */
export const kmsAction = actionsOver<KmsConnection>();
