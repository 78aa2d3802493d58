/** Describes a plan for other programs. */

import { canaryName } from '../../playbook/canary-kinds.ts';
import { differencesAsJson } from '../../records/plans/difference-sentences.ts';
import { effectsOfItem } from '../../records/plans/effects.ts';
import { finalSentences } from '../../records/plans/final-sentences.ts';
import { listingJson } from '../../records/plans/key-list.ts';
import type { Plan, PlanHead, PlanItem } from '../../records/plans/model.ts';
import type { PlanDocument, PlannedItem } from './documents.ts';
import { publicItem } from './guessable.ts';

export function planJson({ head, items }: Plan): PlanDocument {
  const { total, move, skip, block, duplicate } = head.summary;
  return {
    format: head.format,
    playbook: head.playbook,
    playbookFile: head.playbookFile ?? null,
    title: head.title,
    digest: head.digest,
    devices: head.devices.map(({ name, adapter, driver, trust, role, serial, label, plugIn }) => ({
      name,
      adapter,
      driver,
      trust,
      role,
      serial,
      label,
      plugIn,
    })),
    summary: { total, move, skip, block, duplicate },
    items: items.map((item) => itemJson(item, head)),
    effects: head.effects,
    cannotBeUndone: finalSentences(head),
    mechanisms: head.mechanisms,
    trials: head.trials,
    prepare: head.prepare,
    canary: head.canary ?? null,
    moreCanaries: (head.moreCanaries ?? []).map(canaryName),
    each: head.each,
    afterEach: head.afterEach ?? [],
    finally: head.finally,
    exposesPlaintext: head.exposesPlaintext,
    estimateSeconds: head.estimateSeconds,
    fingerprinted: head.fingerprinted,
    inputs: head.inputs,
    blocks: head.blocks,
    warnings: head.warnings,
    differences: differencesAsJson(head),
    version: head.version,
    createdAt: head.createdAt,
  };
}

function itemJson(item: PlanItem, head: PlanHead): PlannedItem {
  const { key, label, action, reason, notes, source } = publicItem(item);
  const effects = item.effects && effectsOfItem(item, head.effects);
  const labelHex = source.kind === 'key' && source.record.labelIsHex ? label : undefined;
  const mechanism = source.kind === 'key' ? source.mechanism : undefined;
  return {
    key,
    label,
    labelHex,
    action,
    reason,
    notes,
    mechanism,
    effects,
    ...(source.kind === 'key' && listingJson(source)),
  };
}
