/**
 * One YubiHSM 2 as the actions see it: its session, the rights of the authentication key, and the objects. Objects are
 * not cached, because reading one by type and id takes only one exchange.
 */

import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { actionsOver } from '../../device/kit/action.ts';
import type { ErrorCode } from '../../primitives/errors/codes.ts';
import { afterChange, type ErrorDetails, KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { RestrictionName } from '../../primitives/keys/restrictions.ts';
import type { LogEntry } from './commands/audit-log.ts';
import type { Command } from './commands/command.ts';
import {
  type DeviceInfo,
  firmwareText,
  getOption,
  OPTION,
  OPTION_VALUE,
  readSwitch,
  readSwitches,
} from './commands/device.ts';
import { getObjectInfo, type ListedObject, listObjects, type ObjectFilter } from './commands/objects.ts';
import { OwnCalls } from './session/own-calls.ts';
import type { CommandCaller } from './session/session.ts';
import { WireError } from './wire/bytes.ts';
import { hasCapability } from './wire/capabilities.ts';
import { commandLimit, commandName, type DeviceErrorName, isFirmwareAtLeast, messageLimit } from './wire/frame.ts';
import { idText, type ObjectRef } from './wire/object-names.ts';
import { isReservedId, OBJECT_TYPE, type ObjectInfo } from './wire/objects.ts';

/** The rights of the session's authentication key. Nothing that the session does can go beyond them. */
export interface Authority {
  readonly keyId: number;
  readonly domains: number;
  readonly capabilities: bigint;
  /** The capabilities that new objects may get. */
  readonly delegated: bigint;
}

export interface YubiHsmOptions {
  /** Name in the devices file. */
  readonly name: string;
  readonly caller: CommandCaller;
  /** Reads the device info again, outside the session, because the number of log entries changes. */
  readonly deviceInfo: () => Promise<DeviceInfo>;
  /** The device info from the time when the device was opened. */
  readonly info: DeviceInfo;
  readonly authority: Authority;
  /** The state directory. Without it, nothing is remembered about keys. */
  readonly home?: string;
}

const HIGHEST_ID = 0xfffe;

const READ_ATTEMPTS = 7;
const FIRST_PAUSE_MS = 5;

export class YubiHsm {
  readonly name: string;
  readonly serial: string;
  readonly firmware: string;
  readonly authority: Authority;
  readonly home: string | undefined;
  /** objects/inheritance.ts names the loss of these. */
  readonly keptRestrictions: readonly RestrictionName[] = [
    'purpose',
    'oaep-only',
    'delegation',
    'domains',
    'capabilities',
    'unknown-properties',
  ];
  /** Every command in the session goes through this caller. */
  readonly ownCalls: OwnCalls;
  readonly #options: YubiHsmOptions;
  readonly #algorithms: ReadonlySet<number>;
  /**
   * The salt of the plan, or null while it is not known. Fingerprints with this salt distinguish keys that share a
   * name.
   */
  salt: Uint8Array | null = null;
  /** The newest entry of the audit log that this process has read. The next entries must follow it. */
  lastLogEntry: LogEntry | null = null;
  /** Set once a command has asked which keys applications have used. */
  logWatch: { beforeCall(): Promise<void> } | null = null;
  /** Ids that `freeId` has returned. Their objects may not exist yet. */
  readonly #promised = new Set<number>();

  constructor(options: YubiHsmOptions) {
    this.#options = options;
    this.name = options.name;
    this.serial = String(options.info.serial);
    this.firmware = firmwareText(options.info.firmware);
    this.authority = options.authority;
    this.home = options.home;
    this.ownCalls = new OwnCalls(options.caller, options.authority.keyId);
    this.#algorithms = new Set(options.info.algorithms);
  }

  isFirmwareAtLeast(major: number, minor: number): boolean {
    return isFirmwareAtLeast(this.#options.info.firmware, major, minor);
  }

  /** The longest payload in bytes of one command. */
  get commandLimit(): number {
    return commandLimit(messageLimit(this.#options.info.firmware));
  }

  hasAlgorithm(algorithm: number): boolean {
    return this.#algorithms.has(algorithm);
  }

  get algorithms(): readonly number[] {
    return [...this.#algorithms];
  }

  deviceInfo(): Promise<DeviceInfo> {
    return this.#options.deviceInfo();
  }

  /**
   * `what` describes the call for messages, for example `export the symmetric-key 0x0100`. Rejects with a
   * KeyferryError.
   */
  async call<Request, Reply>(command: Command<Request, Reply>, request: Request, what: string): Promise<Reply> {
    await this.logWatch?.beforeCall();
    try {
      return await this.#withRetry(command, request);
    } catch (error) {
      if (!(error instanceof KeyferryError)) throw error;
      const name = commandName(command.code);
      // An error with another operation comes from the login that the call has needed.
      const message =
        error.operation === name
          ? error.message.replace(`could not ${name}:`, `could not ${what} (${name}):`)
          : `${error.message.replace(/\.$/, '')} (to ${what}).`;
      throw new KeyferryError(error.code, message, { ...error.toRecord(), device: this.name, cause: error });
    }
  }

  /** A command that only reads is sent again while the device is busy, because a failed read is no answer. */
  async #withRetry<Request, Reply>(command: Command<Request, Reply>, request: Request): Promise<Reply> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.ownCalls.call(command, request);
      } catch (error) {
        const isBusy = error instanceof KeyferryError && error.code === 'device-busy';
        if (!isBusy || command.effect !== 'read' || attempt >= READ_ATTEMPTS) throw error;
        await sleep(FIRST_PAUSE_MS * 2 ** (attempt - 1));
      }
    }
  }

  /** Returns null if there is no such object in the session's domains. */
  async info(ref: ObjectRef): Promise<ObjectInfo | null> {
    try {
      return await this.call(getObjectInfo, ref, `look at object ${idText(ref.id)}`);
    } catch (error) {
      if (isNamed(error, 'object-not-found')) return null;
      throw error;
    }
  }

  async list(filter: ObjectFilter = {}): Promise<readonly ListedObject[]> {
    return await this.call(listObjects, filter, 'list the objects');
  }

  /** Returns an id that no object in the session's domains has, whatever its type. Never returns the same id twice. */
  async freeId(): Promise<number> {
    const usedIds = new Set((await this.list()).map(({ id }) => id));
    for (;;) {
      const id = randomInt(1, HIGHEST_ID + 1);
      if (usedIds.has(id) || this.#promised.has(id) || isReservedId(id)) continue;
      this.#promised.add(id);
      return id;
    }
  }

  /**
   * True if a full audit log stops every command that is recorded. Returns null if the session may not read this
   * option.
   */
  async forceAudit(): Promise<boolean | null> {
    const state = await this.#option('force-audit', OPTION.forceAudit, readSwitch);
    return state === null ? null : state !== OPTION_VALUE.off;
  }

  /**
   * Maps the code of each command that the firmware has to true if the audit log records it. Returns null if the
   * session may not read this option.
   */
  async auditSwitches(): Promise<ReadonlyMap<number, boolean> | null> {
    const switches = await this.#option('command-audit', OPTION.commandAudit, readSwitches);
    return switches && new Map([...switches].map(([code, state]) => [code, state !== OPTION_VALUE.off]));
  }

  /** Returns the algorithms that are enabled, or null if the session may not read this option. */
  async enabledAlgorithms(): Promise<readonly number[] | null> {
    // Earlier firmware has no switches.
    if (!this.isFirmwareAtLeast(2, 2)) return this.algorithms;
    const switches = await this.#option('algorithm-toggle', OPTION.algorithmToggle, readSwitches);
    return switches && this.algorithms.filter((algorithm) => switches.get(algorithm) !== OPTION_VALUE.off);
  }

  async #option<Value>(name: string, option: number, read: (value: Uint8Array) => Value): Promise<Value | null> {
    if (!hasCapability(this.authority.capabilities, 'get-option')) return null;
    const what = `read the option ${name}`;
    const value = await this.call(getOption, { option }, what);
    try {
      return read(value);
    } catch (cause) {
      if (!(cause instanceof WireError)) throw cause;
      throw this.fail('reply-malformed', `could not ${what}: ${cause.message}.`, { cause });
    }
  }

  /**
   * Reads back what a call has changed. If that fails, the call may still have succeeded, so the outcome becomes
   * `unknown`.
   */
  async checking<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      throw afterChange(error);
    }
  }

  /** Creates an error about this device. `message` starts in lower case. */
  fail(code: ErrorCode, message: string, details: Omit<ErrorDetails, 'device'> = {}): KeyferryError {
    return new KeyferryError(code, `${this.name}: ${message}`, { ...details, device: this.name });
  }
}

/** Declares an action that works on a YubiHSM. */
export const yubihsmAction = actionsOver<YubiHsm>();

/** True if the device itself refused the call with one of these errors. */
export const isNamed = (error: unknown, ...names: readonly DeviceErrorName[]): boolean =>
  error instanceof KeyferryError && names.some((name) => name === error.native?.name);

/** Rejects with `key-not-found` if the session cannot see its own authentication key. No known firmware does that. */
export async function authorityOf(caller: CommandCaller, keyId: number): Promise<Authority> {
  const ref = { id: keyId, type: OBJECT_TYPE['authentication-key'] };
  const { domains, capabilities, delegatedCapabilities } = await caller.call(getObjectInfo, ref);
  return { keyId, domains, capabilities, delegated: delegatedCapabilities };
}
