/** The program that memory-per-key.test.ts starts. It prints the bytes for each key in four structures, as JSON. */
import { hash } from 'node:crypto';
import { LatestItems } from '../../../src/operations/report/latest-items.ts';
import type { RunRecord } from '../../../src/operations/status/run-record.ts';
import { compactRecord } from '../../../src/primitives/keys/compact-record.ts';
import type { KeyRecord } from '../../../src/primitives/keys/key-record.ts';
import type { StoredItem } from '../../../src/records/journal/journal.ts';
import type { RecordedRun } from '../../../src/records/ledger/run-facts.ts';
import { arrived, ledgerAfter, recordedRun, stored } from '../journal/ledger-runs.ts';
import { aPlanItem, aRecord } from '../journal/report-journal.ts';

const KEYS = 2000;

async function heapBytes(): Promise<number> {
  await new Promise(setImmediate);
  globalThis.gc?.();
  return process.memoryUsage().heapUsed;
}

/** Counts what is freed with the value, so that compiled code and shared texts do not count. */
async function freedBytes(make: () => Promise<unknown>): Promise<number> {
  const held: unknown[] = [];
  await make().then((value) => held.push(value));
  const before = await heapBytes();
  held.pop();
  return before - (await heapBytes());
}

/** A collection sometimes frees up to 250 kB of unrelated objects too, so the median of three rounds counts. */
async function bytesPerKey(make: () => Promise<unknown>): Promise<number> {
  const rounds = [await freedBytes(make), await freedBytes(make), await freedBytes(make)];
  return (rounds.toSorted((one, other) => one - other)[1] ?? 0) / KEYS;
}

/** Journals and devices give each reader its own copy of every text. */
const ownCopy = <Value>(value: Value): Value => JSON.parse(JSON.stringify(value));

function keyAt(index: number, salt: string): KeyRecord {
  const id = hash('sha256', `id ${index}`).slice(0, 32);
  const record = aRecord(`payments-${index}`, {
    id,
    kcv: id.slice(0, 6),
    attributes: { encrypt: true, decrypt: true },
  });
  const fingerprint = { method: 'encrypt-ecb', value: hash('sha256', `${salt} ${index}`) } as const;
  return { ...record, locator: { ...record.locator, id, fingerprint } };
}

function runOf(n: number, fact: Parameters<typeof recordedRun>[1]): RecordedRun {
  async function* items(): AsyncIterable<StoredItem> {
    for (let index = 0; index < KEYS; index += 1) {
      const key = keyAt(index, `salt ${n}`);
      const result = fact === 'copy' ? arrived(key) : stored(key, 'migrated');
      const item = aPlanItem(index, key, { notes: ['a note that all keys have'] });
      yield ownCopy({ ...result, item, at: 1.8e12 + n * KEYS + index });
    }
  }
  return { ...recordedRun(n, fact, [], { inputs: { elsewhere: 'nothing' } }), items };
}

const runs = [runOf(1, 'copy'), runOf(2, 'encryption-off'), runOf(3, 'decryption-off')];
const records = (): KeyRecord[] => Array.from({ length: KEYS }, (_, at) => compactRecord(ownCopy(keyAt(at, 'salt'))));

async function latestItems(): Promise<LatestItems> {
  const latest = new LatestItems();
  await latest.add(runs[0] as unknown as RunRecord);
  return latest;
}

const bytes = {
  ledger: await bytesPerKey(() => ledgerAfter(...runs)),
  list: await bytesPerKey(async () => records()),
  twoLists: await bytesPerKey(async () => [records(), records()]),
  latestItems: await bytesPerKey(latestItems),
};
process.stdout.write(JSON.stringify(bytes));
