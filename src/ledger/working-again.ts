/** Records that retired keys were seen with a use, where neither a check nor the plan in a journal shows that. */
import { type KeyRecord, usesIn } from '../keys/key-record.ts';
import { isOff, type NamedDevice, viewOf } from './entry.ts';
import type { Ledger } from './ledger.ts';
import { writeRecord } from './records.ts';

export const worksAgain = (key: KeyRecord, ledger: Ledger): boolean =>
  isOff(ledger.find(key)?.decryption) && usesIn(key.attributes).length > 0;

export interface Sighting {
  readonly device: NamedDevice;
  readonly keys: readonly KeyRecord[];
  /** Milliseconds since the epoch. */
  readonly at: number;
}

/** The record is a refusal. It names no other device, so it denies no copy. */
export async function recordWorking(
  home: string,
  { device: { name, adapter, serial }, keys, at }: Sighting,
): Promise<void> {
  const device = { name, adapter, serial };
  const lines = keys.map((key) => ({ key: viewOf(key), isCertified: false }));
  const head = { kind: 'refusal', at, device, others: [], salt: '', isComplete: false, total: lines.length } as const;
  await writeRecord(home, head, lines, JSON.stringify(keys[0]?.locator));
}
