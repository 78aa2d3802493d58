/**
 * The trace of `--trace FILE`: one line of JSON before each call of a device, and one after it. The first line is
 * written before the call begins, so a call that crashes or hangs is the one without a second line. A process has one
 * trace or none. Callers pass only values that they know to be public, and the length of everything else.
 */
import { writeSync } from 'node:fs';
import { KeyferryError } from '../errors/keyferry-error.ts';

/** A file descriptor, or a function that sends a line to the process that has the file. */
type Sink = number | ((line: string) => void);

export type TraceFields = Readonly<Record<string, unknown>>;

interface TraceState {
  sink: Sink | null;
  failure: Error | null;
  calls: number;
}

/** An adapter from another package loads a second copy of this module, which must write to the same trace. */
const shared = globalThis as { [name: symbol]: TraceState | undefined };
const NAME = Symbol.for('keyferry.trace');
const state = shared[NAME] ?? { sink: null, failure: null, calls: 0 };
shared[NAME] = state;

export function startTrace(to: Sink): void {
  state.sink = to;
  state.failure = null;
}

/** Returns the error that has ended the trace early, or null. */
export function endTrace(): Error | null {
  state.sink = null;
  return state.failure;
}

export const isTracing = (): boolean => state.sink !== null;

/** The descriptor that a child process can write to. Null: its lines must be passed to `writeTraceLine`. */
export const traceDescriptor = (): number | null => (typeof state.sink === 'number' ? state.sink : null);

/** Every line begins like this. */
export const TRACE_START = '{"time":"';

/** A failure ends the trace, and never the call: a full disk must not hide what a device has done. */
export function writeTraceLine(line: string): void {
  try {
    if (typeof state.sink === 'function') state.sink(line);
    else if (state.sink !== null) writeAll(state.sink, Buffer.from(`${line}\n`));
  } catch (error) {
    state.sink = null;
    state.failure = error as Error;
  }
}

function writeAll(descriptor: number, bytes: Uint8Array): void {
  for (let written = 0; written < bytes.length; ) written += writeSync(descriptor, bytes, written);
}

/** Handles and slots can be too large for the numbers of JSON. Bytes never get into a line, whoever passes them. */
function jsonValue(this: TraceFields, name: string, value: unknown): unknown {
  if (ArrayBuffer.isView(this[name])) return lengthOf(this[name]);
  return typeof value === 'bigint' ? `0x${value.toString(16)}` : value;
}

export function trace(fields: TraceFields): void {
  if (state.sink !== null) writeTraceLine(JSON.stringify({ time: new Date().toISOString(), ...fields }, jsonValue));
}

export interface TracedCall<Result> {
  readonly device: string;
  readonly call: string;
  readonly input: TraceFields;
  /** Describes a success. `result` is `ok` unless this function names another. */
  output(result: Result): TraceFields;
  /** Describes a failure that is not a KeyferryError. The message of an error may quote data, so it is no default. */
  failure?(error: unknown): TraceFields | null;
}

/** Runs `work`. `describe` is called only if there is a trace. */
export function traced<Result>(work: () => Promise<Result>, describe: () => TracedCall<Result>): Promise<Result> {
  return state.sink === null ? work() : withLines(work, describe());
}

async function withLines<Result>(work: () => Promise<Result>, described: TracedCall<Result>): Promise<Result> {
  state.calls += 1;
  const head = { id: `${process.pid}.${state.calls}`, device: described.device, call: described.call };
  trace({ ...head, ...described.input });
  const start = performance.now();
  const end = (): TraceFields => ({ ...head, result: 'ok', ms: Number((performance.now() - start).toFixed(2)) });
  try {
    const result = await work();
    trace({ ...end(), ...described.output(result) });
    return result;
  } catch (error) {
    trace({ ...end(), ...(described.failure?.(error) ?? { result: errorName(error) }) });
    throw error;
  }
}

function errorName(error: unknown): string {
  if (error instanceof KeyferryError) return error.native?.name ?? error.code;
  return error instanceof Error ? error.name : 'failed';
}

/** All that a trace says about a value that may be secret: the number of its bytes or entries. */
export function lengthOf(value: unknown): { readonly length: number | null } {
  if (ArrayBuffer.isView(value)) return { length: value.byteLength };
  if (typeof value === 'string') return { length: Buffer.byteLength(value) };
  return { length: typeof value === 'object' && value !== null ? Object.keys(value).length : null };
}

/**
 * Copies a request or a reply. Fields keep their value only if `names` has their name, at any depth. All other fields
 * get their length, and so does a value that stands in no field.
 */
export function publicFields(value: unknown, names: ReadonlySet<string>, isPublic = false): unknown {
  if (value === undefined || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => publicFields(item, names, isPublic));
  if (ArrayBuffer.isView(value)) return lengthOf(value);
  if (typeof value !== 'object' || value instanceof Date) return isPublic ? value : lengthOf(value);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return Object.fromEntries(
    fields.map(([name, field]) => [name, names.has(name) ? publicFields(field, names, true) : lengthOf(field)]),
  );
}
