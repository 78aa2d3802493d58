/** Creates the journal of a finished run with keys, for tests of views and reports. */

import { type KeyRecord, labelHex } from '../../../src/primitives/keys/key-record.ts';
import { openHome } from '../../../src/primitives/storage/home.ts';
import type { Entry } from '../../../src/records/journal/entry.ts';
import type { Journal } from '../../../src/records/journal/journal.ts';
import { createJournal } from '../../../src/records/journal/sqlite/sqlite-journal.ts';
import { PLAN_FORMAT, type PlanHead, type PlanItem } from '../../../src/records/plans/model.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';

export const REPORT_RUN = '20261122-101530-abc123';

export function aRecord(label: string, overrides: Partial<KeyRecord> = {}): KeyRecord {
  return {
    locator: { serial: 'S1', class: 'secret', type: 'aes', id: '0a', label: labelHex(label), fingerprint: null },
    handle: '7',
    label,
    labelIsHex: false,
    id: '0a',
    class: 'secret',
    type: 'aes',
    bits: 256,
    kcv: 'a1b2c3',
    attributes: { extractable: true, wrapWithTrusted: false },
    exportable: true,
    reason: null,
    ...overrides,
  };
}

export function aPlanItem(index: number, record: KeyRecord, overrides: Partial<PlanItem> = {}): PlanItem {
  return {
    index,
    key: index.toString(16).padStart(16, '0'),
    label: record.label,
    action: 'move',
    reason: null,
    notes: [],
    source: { kind: 'key', record },
    ...overrides,
  };
}

export function aPlanHead(overrides: Partial<PlanHead> = {}): PlanHead {
  return {
    format: PLAN_FORMAT,
    playbook: 'a-to-b',
    title: 'From A to B',
    digest: 'ab'.repeat(32),
    document: {},
    inputs: {},
    devices: [
      {
        role: 'source',
        name: 'lab',
        adapter: 'x',
        driver: 'simulated',
        trust: 'simulated',
        serial: 'S1',
        label: 'token',
      },
    ],
    approvers: {},
    summary: { total: 2, move: 2, skip: 0, block: 0, duplicate: 0 },
    prepare: [],
    finally: [],
    each: [],
    exposesPlaintext: false,
    estimateSeconds: 1,
    salt: '00'.repeat(16),
    fingerprinted: true,
    itemsHash: 'cd'.repeat(32),
    blocks: [],
    warnings: [],
    warningCauses: [],
    version: '0.1.0',
    createdAt: '2026-11-22T10:15:30.000Z',
    ...overrides,
  };
}

/** The clock goes one second on with each entry. `home`: the journal becomes a run of this state directory. */
export async function aReportJournal(
  items: readonly PlanItem[],
  entries: readonly Entry[],
  home?: string,
  plan: Partial<PlanHead> = {},
): Promise<Journal> {
  let now = Date.UTC(2026, 10, 22, 10, 15, 30);
  const journal = await createJournal({
    dir: home === undefined ? temporaryFolder() : await (await openHome(home)).createRun(REPORT_RUN),
    run: REPORT_RUN,
    head: { kind: 'run', run: REPORT_RUN, plan: aPlanHead(plan), version: '0.1.0' },
    items,
    clock: () => {
      now += 1_000;
      return now;
    },
  });
  for (const entry of entries) await journal.append(entry);
  return journal;
}
