/** Makes a plan from a packaged playbook and from keys that the test describes, without any device. */
import { join } from 'node:path';
import { files as adapter } from '../../../src/adapters/files/adapter.ts';
import type { Json, Playbook } from '../../../src/playbook/model.ts';
import { loadPlaybook } from '../../../src/playbook/parse-playbook.ts';
import { type KeyRecord, labelHex } from '../../../src/primitives/keys/key-record.ts';
import type { Plan, PlanHead, PlanItem } from '../../../src/records/plans/model.ts';
import { ADAPTERS } from '../engine/adapters.ts';

const PLAYBOOKS = join(import.meta.dirname, '../../../playbooks');

export function aRecord(label: string, more: Partial<KeyRecord> = {}): KeyRecord {
  const id = more.id ?? '0badc0de';
  return {
    locator: { serial: 'S1', class: 'secret', type: 'aes', id, label: labelHex(label), fingerprint: null },
    handle: '',
    label,
    labelIsHex: false,
    id,
    class: 'secret',
    type: 'aes',
    bits: 256,
    kcv: 'a1b2c3',
    attributes: { extractable: true, encrypt: true, decrypt: true },
    exportable: true,
    reason: null,
    ...more,
  };
}

export interface PlanOf {
  readonly playbook: string;
  readonly records: readonly KeyRecord[];
  /** Paths, of a playbook over files. */
  readonly files?: readonly string[];
  readonly inputs?: Readonly<Record<string, Json>>;
  /** The adapters of the devices, for roles that take several. */
  readonly adapters?: Readonly<Record<string, string>>;
  /** Labels of keys that the plan leaves where they are. */
  readonly skipped?: readonly string[];
}

export async function runbookPlan(of: PlanOf): Promise<{ readonly plan: Plan; readonly playbook: Playbook }> {
  const playbook = await loadPlaybook(join(PLAYBOOKS, `${of.playbook}.yaml`), ADAPTERS, adapter);
  const files = (of.files ?? []).map(
    (path, index): PlanItem => ({
      ...{ index, key: `file${index}`, label: path, action: 'move', reason: null, notes: [] },
      source: { kind: 'file', path, size: 32 },
    }),
  );
  const keys = of.records.map(
    (record, index): PlanItem => ({
      index,
      key: `key${index}`,
      label: record.label,
      action: of.skipped?.includes(record.label) === true ? 'skip' : 'move',
      reason: of.skipped?.includes(record.label) === true ? 'not extractable' : null,
      notes: [],
      source: { kind: 'key', record },
    }),
  );
  const items = [...files, ...keys];
  const move = items.filter(({ action }) => action === 'move').length;
  const defaults = Object.entries(playbook.inputs).flatMap(([name, spec]) =>
    spec.default === undefined ? [] : [[name, spec.default] as const],
  );
  const head: PlanHead = {
    format: 1,
    playbook: playbook.name,
    title: playbook.title,
    digest: 'd1ce5700'.repeat(8),
    document: null,
    inputs: { ...Object.fromEntries(defaults), ...of.inputs },
    devices: Object.entries({ ...playbook.devices, ...of.adapters }).map(([role, adapter]) => ({
      ...{ role, name: `${role}-hsm`, adapter, driver: 'simulated', trust: 'simulated', serial: 'S1', label: role },
    })),
    approvers: {},
    summary: { total: items.length, move, skip: items.length - move, block: 0, duplicate: 0 },
    prepare: [],
    finally: [],
    each: [],
    exposesPlaintext: playbook.exposesPlaintext,
    estimateSeconds: 0,
    salt: '',
    fingerprinted: true,
    itemsHash: '',
    blocks: [],
    warnings: [],
    warningCauses: [],
    version: '0.0.0',
    createdAt: '2026-01-02T03:04:05Z',
  };
  return { plan: { head, items }, playbook };
}
