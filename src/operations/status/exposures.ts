/** Collects the facts that auditors ask for: plaintext, and new keys that can be exported or read. */

import { recordedConventions } from '../../device/migration-abilities.ts';
import { isReadable } from '../../primitives/keys/key-record.ts';
import { type StoredItem, targetKeyOf } from '../../records/journal/journal.ts';
import { inputsFor } from '../../records/plans/decision.ts';
import { differenceSentences, hasEffect } from '../../records/plans/difference-sentences.ts';
import { isEscrow, itemName, type PlanDevice, type PlanHead, type PlanItem } from '../../records/plans/model.ts';
import { isForPeople, type Work, workOf } from '../../records/plans/work.ts';
import type { RunRecord } from './run-record.ts';

/** A run whose plan has a step that exposes keys or data. */
export interface PlaintextRun {
  readonly run: string;
  readonly noun: Work['noun'];
  /** True if people who have a private key can read the keys. Otherwise the operator's computer has seen them. */
  readonly isForPeople: boolean;
  /** False if the run has finished no item, so that it may never have reached that step. */
  readonly isCertain: boolean;
  /** The items that the run was to process. */
  readonly labels: readonly string[];
}

/** The exportable keys that runs have created on one device, and that no rollback has deleted. */
export interface ExportableKeys {
  readonly device: Pick<PlanDevice, 'name' | 'serial'>;
  readonly kind: 'escrow' | 'copy' | 'successor';
  /** The labels of the old keys. */
  readonly labels: string[];
  /** The labels of those whose value an application can read. */
  readonly readable: string[];
}

/** These inputs of the shipped playbooks decide whether new keys are exportable. */
const EXPORT_INPUTS = ['extractable', 'exportable'];

const hasResult = ({ state }: StoredItem): boolean => state === 'migrated' || state === 'replaced';

export class Exposures {
  readonly plaintext: PlaintextRun[] = [];
  readonly exportable: ExportableKeys[] = [];
  /** The runs that have written wrapped keys into files. */
  readonly packingRuns: string[] = [];
  /** The runs that have created keys, and whose inputs do not say whether these are exportable. */
  readonly unclearRuns: string[] = [];
  /** The diffs of the plans whose runs have created keys. */
  readonly differences = new Set<string>();

  /** May read the items of the record, so its journal must be open. */
  async add(record: RunRecord): Promise<void> {
    const { run, plan, counts } = record;
    if (plan.exposesPlaintext) this.plaintext.push(await plaintextRunOf(record));
    const { kind, noun } = workOf(plan);
    if (noun !== 'key' || counts.migrated + (counts.replaced ?? 0) + counts.needsAttention === 0) return;
    for (const sentence of differenceSentences(plan.differences?.filter(hasEffect)))
      this.differences.add(`Planned in run ${run}: ${sentence}`);
    if (kind === 'pack' || kind === 'package') this.packingRuns.push(run);
    if (kind !== 'move' && kind !== 'replace' && kind !== 'other') return;
    await this.#addExportable(record);
  }

  async #addExportable({ run, plan, items }: RunRecord): Promise<void> {
    const kind = kindOfNewKeys(plan);
    const readable: { readonly group: ExportableKeys; readonly label: string }[] = [];
    let readableSources = 0;
    for await (const stored of items()) {
      const { source, action } = stored.item;
      const wasReadable =
        action === 'move' &&
        source.kind === 'key' &&
        source.record.class !== 'public' &&
        isReadable(source.record.attributes);
      if (wasReadable) readableSources += 1;
      const isExportable =
        hasResult(stored) || stored.state === 'needs-attention' ? isExportableItem(plan, stored.item) : false;
      if (isExportable === false) continue;
      const serial = targetKeyOf(stored)?.locator.serial;
      const device = plan.devices.find((each) => each.serial === serial);
      if (device === undefined || !isExportable) {
        if (!this.unclearRuns.includes(run)) this.unclearRuns.push(run);
        continue;
      }
      const [group, label] = [this.#groupOf(device, kind), itemName(stored.item)];
      group.labels.push(label);
      if (wasReadable && kind !== 'successor' && recordedConventions(device).isToken) readable.push({ group, label });
    }
    // A plan only counts the copies that become sensitive, so the others are named unless it has hardened all.
    const hardened = plan.differences?.filter(({ attribute }) => attribute === 'sensitive') ?? [];
    if (hardened.reduce((sum, { count }) => sum + count, 0) < readableSources)
      for (const { group, label } of readable) group.readable.push(label);
  }

  #groupOf(device: PlanDevice, kind: ExportableKeys['kind']): ExportableKeys {
    const known = this.exportable.find((group) => group.device.serial === device.serial && group.kind === kind);
    if (known !== undefined) return known;
    const group: ExportableKeys = { device, kind, labels: [], readable: [] };
    this.exportable.push(group);
    return group;
  }
}

async function plaintextRunOf({ run, plan, items }: RunRecord): Promise<PlaintextRun> {
  const labels: string[] = [];
  let isCertain = false;
  for await (const stored of items()) {
    if (stored.item.action !== 'move') continue;
    labels.push(itemName(stored.item));
    isCertain ||= hasResult(stored) || stored.state === 'rolled-back';
  }
  return { run, noun: workOf(plan).noun, isForPeople: isForPeople(plan), isCertain, labels };
}

function kindOfNewKeys(plan: PlanHead): ExportableKeys['kind'] {
  if (isEscrow(plan)) return 'escrow';
  return workOf(plan).kind === 'replace' ? 'successor' : 'copy';
}

/** Returns undefined if the plan does not say. */
function isExportableItem(plan: PlanHead, { isExportable, source }: PlanItem): boolean | undefined {
  if (isExportable === true || isEscrow(plan)) return true;
  const inputs = source.kind === 'key' ? inputsFor(plan.inputs, source) : plan.inputs;
  const choices = EXPORT_INPUTS.map((name) => inputs[name]).filter((value) => value !== undefined);
  if (choices.length > 0) return choices.includes(true);
  // AWS KMS never exports key material.
  const isForKms = plan.each.some(({ establishes }) => establishes === 'service-copy');
  return isForKms && plan.devices.some(({ adapter }) => adapter === 'kms') ? false : undefined;
}
