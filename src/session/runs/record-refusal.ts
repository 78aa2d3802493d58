/**
 * A run that its plan blocks gets no journal. This file records the lost copies that the plan has seen, and the retired
 * keys that work again.
 */
import { type KeyRecord, usesIn } from '../../keys/key-record.ts';
import { isOff, viewOf } from '../../ledger/entry.ts';
import type { Ledger } from '../../ledger/ledger.ts';
import { writeRecord } from '../../ledger/records.ts';
import type { Plan } from '../../plan-model/model.ts';

export async function recordRefusal(home: string, { head, items }: Plan, ledger: Ledger): Promise<void> {
  const devices = head.devices.map(({ name, adapter, serial }) => ({ name, adapter, serial }));
  const record = async (keys: readonly KeyRecord[], at: number, losing: typeof devices): Promise<void> => {
    const device = devices.find(({ serial }) => serial === keys[0]?.locator.serial);
    if (device === undefined) return;
    const others = losing.filter(({ serial }) => serial !== device.serial);
    const lines = keys.map((key) => ({ key: viewOf(key), isCertified: false }));
    const size = { isComplete: false, total: lines.length };
    await writeRecord(home, { kind: 'refusal', at, device, others, salt: '', ...size }, lines);
  };
  const plannedAt = Date.parse(head.createdAt);
  const refuted = items.flatMap(({ refutes, source }) => (refutes && source.kind === 'key' ? source.record : []));
  await record(refuted, plannedAt, devices);

  const worksAgain = (key: KeyRecord): boolean =>
    isOff(ledger.find(key)?.decryption) && usesIn(key.attributes).length > 0;
  const working = items.flatMap(({ source }) =>
    source.kind === 'key' && worksAgain(source.record) ? source.record : [],
  );
  // The time is part of the name of a record. Without other devices, this one denies no copy.
  await record(working, plannedAt + 1, []);
}
