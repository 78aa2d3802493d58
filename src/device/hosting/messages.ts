/**
 * The messages between the engine and a device host, which is a process that opens a device and serves its methods.
 * Several messages travel in one array. All values can be cloned with Node's 'advanced' serialization, which supports
 * Uint8Array and bigint.
 */
import { type ErrorRecord, KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { ClearKey, type ClearKeyType, wipeClearKeys } from '../../primitives/keys/clear-key.ts';
import type { KeyAttributes, KeyRecord } from '../../primitives/keys/key-record.ts';
import type { InventoryQuery } from '../adapter.ts';

/**
 * `Setup` is everything that the host needs to open its device, except secrets. The host asks for those when the device
 * needs them.
 */
export type ToHost<Setup> =
  | { readonly kind: 'open'; readonly setup: Setup }
  | { readonly kind: 'secret'; readonly setting: string; readonly value: string }
  /** `method` returns a single value. `inventory` is a stream, and `close` is a message of its own. */
  | { readonly kind: 'call'; readonly id: number; readonly method: string; readonly args: readonly unknown[] }
  | { readonly kind: 'inventory'; readonly id: number; readonly query: InventoryQuery }
  | { readonly kind: 'next'; readonly id: number; readonly stream: number }
  | { readonly kind: 'stop'; readonly stream: number }
  | { readonly kind: 'close' };

export type FromHost =
  | { readonly kind: 'secret-wanted'; readonly setting: string }
  /** A sentence for the operator. */
  | { readonly kind: 'notice'; readonly text: string }
  /** `methods` names the methods of the device. Some are optional. */
  | { readonly kind: 'opened'; readonly methods: readonly string[] }
  | { readonly kind: 'not-opened'; readonly failure: Failure }
  | { readonly kind: 'answer'; readonly id: number; readonly value: unknown }
  | { readonly kind: 'failure'; readonly id: number; readonly failure: Failure };

/** The answer to `next`. `records` is null at the end of the inventory. */
export interface InventoryBatch {
  readonly records: readonly KeyRecord[] | null;
}

export type Failure =
  | { readonly kind: 'keyferry'; readonly record: ErrorRecord }
  | { readonly kind: 'bug'; readonly message: string; readonly stack: string };

export function toFailure(error: unknown): Failure {
  if (error instanceof KeyferryError) return { kind: 'keyferry', record: error.toRecord() };
  if (error instanceof Error) return { kind: 'bug', message: error.message, stack: error.stack ?? '' };
  return { kind: 'bug', message: String(error), stack: '' };
}

export function fromFailure(failure: Failure): Error {
  if (failure.kind === 'keyferry') return KeyferryError.fromRecord(failure.record);
  const bug = new Error(`In the device host: ${failure.message}`);
  bug.stack = failure.stack;
  return bug;
}

/**
 * A ClearKey on its way between the engine and a device host. An object of a class loses its methods in the pipe, so
 * the key travels as plain data. Arguments and outputs can contain such keys only at their top level.
 */
interface ClearKeyOnWire {
  readonly kind: 'clear-key';
  readonly type: ClearKeyType;
  readonly bytes: Uint8Array;
  readonly usage: KeyAttributes | undefined;
}

const isPlain = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

const isClear = (entry: unknown): entry is ClearKey => entry instanceof ClearKey;
const isOnWire = (entry: unknown): entry is ClearKeyOnWire =>
  isPlain(entry) && entry.kind === 'clear-key' && entry.bytes instanceof Uint8Array;

/**
 * Converts each ClearKey in the `args` of a call or in the `outputs` of a result. Returns all other values unchanged.
 */
export const toWire = (value: unknown): unknown =>
  mapped(value, isClear, (key): ClearKeyOnWire => {
    return { kind: 'clear-key', type: key.type, bytes: key.reveal(), usage: key.usage };
  });

export const fromWire = (value: unknown): unknown =>
  mapped(value, isOnWire, ({ type, bytes, usage }) => new ClearKey(type, bytes, usage));

function mapped<T>(value: unknown, has: (entry: unknown) => entry is T, change: (entry: T) => unknown): unknown {
  if (!isPlain(value)) return value;
  for (const name of ['args', 'outputs']) {
    const inner = value[name];
    if (!isPlain(inner) || !Object.values(inner).some(has)) continue;
    const entries = Object.entries(inner).map(([key, entry]) => [key, has(entry) ? change(entry) : entry]);
    return { ...value, [name]: Object.fromEntries(entries) };
  }
  return value;
}

/** Wipes the plaintext keys that the host received for one call. The host calls this after the call. */
export function wipeArguments(value: unknown): void {
  if (isPlain(value) && isPlain(value.args)) wipeClearKeys(value.args);
}

/** A call without its id, which the sender adds. */
export type HostRequest =
  ToHost<never> extends infer M ? (M extends { readonly id: number } ? Omit<M, 'id'> : never) : never;
