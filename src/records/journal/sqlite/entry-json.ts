/** The JSON text of a journal entry, as it is stored. */
import type { Outputs } from '../../../device/adapter.ts';
import { upgradeEntry } from '../../upgrade/entries.ts';
import type { Entry } from '../entry.ts';

/** Outputs may contain bytes. In JSON they are written as `{"$bytes": base64}`. */
const BYTES = '$bytes';

/**
 * Returns the JSON text of an entry. The text need not be canonical, because the hash covers the text as it is stored.
 * Throws TypeError for values that JSON cannot hold, such as a bigint.
 */
export function encodeEntry(entry: Entry): string {
  if (entry.kind !== 'outcome' || entry.outputs === null || !hasBytes(entry.outputs)) return JSON.stringify(entry);
  return JSON.stringify({ ...entry, outputs: mapValues(entry.outputs, encodeBytes) });
}

/** Parses an entry. Throws SyntaxError if the text is not JSON. */
export function decodeEntry(payload: string): Entry {
  const entry = upgradeEntry(JSON.parse(payload) as Entry);
  if (entry.kind !== 'outcome' || entry.outputs === null || !payload.includes(BYTES)) return entry;
  return { ...entry, outputs: mapValues(entry.outputs, decodeBytes) };
}

const hasBytes = (outputs: Outputs): boolean => Object.values(outputs).some((value) => value instanceof Uint8Array);

function encodeBytes(value: unknown): unknown {
  return value instanceof Uint8Array ? { [BYTES]: Buffer.from(value).toString('base64') } : value;
}

function decodeBytes(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const encoded = (value as Record<string, unknown>)[BYTES];
  return typeof encoded === 'string' ? new Uint8Array(Buffer.from(encoded, 'base64')) : value;
}

function mapValues(outputs: Outputs, map: (value: unknown) => unknown): Outputs {
  return Object.fromEntries(Object.entries(outputs).map(([name, value]) => [name, map(value)]));
}
