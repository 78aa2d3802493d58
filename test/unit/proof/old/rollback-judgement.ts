/**
 * Decides what a rollback does with the objects of one key. An object is deleted only if the journal proves that this
 * run created it, if it has not changed since, and if the gate lets it go. Everything else stays, with a reason.
 */

import type { Verification } from '../../../../src/journal/entry.ts';
import type { KeyRef } from '../../../../src/keys/key-record.ts';
import { boundDevice } from '../../../../src/workflows/calls/run-devices.ts';
import type { MarkingRun } from '../../../../src/workflows/step/device-call.ts';
import type { HistoryRun } from '../../../../src/workflows/step/earlier-calls.ts';
import type { ItemRun } from '../../../../src/workflows/step/item-context.ts';
import type { GatedRun } from '../../../../src/workflows/step/pass-gate.ts';
import type { SourceKey } from '../../../../src/workflows/step/sequence-context.ts';
import { compareKeys } from './comparison.ts';
import { hasMaterial } from './material.ts';

export interface JudgedRun extends GatedRun, ItemRun, HistoryRun, MarkingRun {
  readonly laterCopies: LaterCopies;
}

type LaterCopies = ReadonlyMap<string, string>;

/** If the source cannot be compared, for example because its folder hides the fingerprint, the journal counts. */
export async function comparisonOf(
  run: JudgedRun,
  source: SourceKey | null,
  target: KeyRef,
): Promise<Verification['result']> {
  const comparison = source && { source: source.ref, target, sourceFingerprint: source.fingerprint, mayBeWeak: false };
  const result = comparison === null ? 'not-compared' : (await compareKeys(run, comparison)).result;
  const { fingerprint } = target.locator;
  if (result !== 'not-compared' || fingerprint === null) return result;
  const isSame = await hasMaterial(boundDevice(run.devices, target.device), target.locator, {
    fingerprint,
    salt: run.plan.salt,
  });
  return isSame === null ? result : isSame ? 'same' : 'different';
}
