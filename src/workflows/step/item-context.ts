/** Creates the context in which the steps for one item of the plan run, and reads its source key. */

import { setsAttribute } from '../../device/action-spec.ts';
import { readIfThere, refOn } from '../../device/proof/material.ts';
import { usesLostSince } from '../../gate/needs/uses.ts';
import { itemScope, keyRefOf, keyScope } from '../../plan/selection/sources.ts';
import type { Playbook, Scope } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { FINGERPRINT_METHODS, sameFingerprint } from '../../primitives/keys/fingerprint.ts';
import { type KeyRecord, shownName } from '../../primitives/keys/key-record.ts';
import { isCreatedAnew, isKnownByCreation } from '../../primitives/keys/recognise-key.ts';
import { inputsFor } from '../../records/plans/decision.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { withRetry } from '../calls/retry.ts';
import type { RunBasis } from '../calls/run-basis.ts';
import { boundDevice } from '../calls/run-devices.ts';
import { type ContextSeed, SequenceContext, type SourceKey } from './sequence-context.ts';

export type ItemRun = Pick<RunBasis, 'playbook' | 'inputs' | 'devices' | 'salt' | 'clock'>;

/** `prepared`: the outputs of the `prepare` block. */
export function itemContext(
  run: ItemRun,
  planned: PlanItem,
  { prepared, ...seed }: Omit<ContextSeed, 'scope' | 'item' | 'values'> & { readonly prepared: Scope['steps'] },
): SequenceContext {
  const { index, source } = planned;
  const subject =
    source.kind === 'key'
      ? { key: keyScope(source.record, sourceRole(run.playbook), source), inputs: inputsFor(run.inputs, source) }
      : { item: itemScope(source) };
  return new SequenceContext({
    scope: 'each',
    item: index,
    planned,
    values: { inputs: run.inputs, steps: prepared, ...subject },
    ...seed,
  });
}

/** Returns the role of the device that the items come from. */
export const sourceRole = ({ over }: Playbook): string => (over?.kind === 'keys' ? over.from : '');

/**
 * Reads the fingerprint of the source key now. Rejects with `key-stale` if the key has changed since the plan was made.
 * At that point, nothing has been done with the key. If the run itself has disabled the use that computed the
 * planned fingerprint, only the name of the key is compared.
 */
export async function readSource(run: ItemRun, record: KeyRecord): Promise<SourceKey> {
  const role = sourceRole(run.playbook);
  const { device, settings } = boundDevice(run.devices, role);
  const ref = keyRefOf(record, role);
  const planned = record.locator.fingerprint;
  const methods = planned === null ? FINGERPRINT_METHODS : [planned.method];
  const fingerprint = await withRetry(run.clock, () => device.fingerprint({ key: ref, salt: run.salt, methods }));
  const isRetired = fingerprint === null && switchesOffUses(run.playbook);
  const isOther = isKnownByCreation(record)
    ? isCreatedAnew(record, await withRetry(run.clock, () => device.read(ref)))
    : planned !== null && !isRetired && !sameFingerprint(planned, fingerprint);
  if (!isOther) return { ref, fingerprint };
  const switchedOff = fingerprint === null ? await switchedOffSource(run, record) : null;
  if (switchedOff !== null) throw switchedOff;
  const message = `the key "${shownName(record)}" on ${settings.name} has different key material than when the plan was made`;
  throw new KeyferryError('key-stale', message, { device: settings.name });
}

/** The source key cannot prove its material, because a use was disabled after the plan. */
export class SwitchedOffSource extends KeyferryError {
  constructor(message: string, device: string) {
    super('key-stale', message, { device, hint: 'Make a new plan. It finds the copies that exist already.' });
  }
}

/** Returns null if the key has all its planned uses or no longer exists, and if the run itself takes uses away. */
export async function switchedOffSource(run: ItemRun, planned: KeyRecord): Promise<SwitchedOffSource | null> {
  if (switchesOffUses(run.playbook)) return null;
  const bound = boundDevice(run.devices, sourceRole(run.playbook));
  const now = await withRetry(run.clock, () => readIfThere(bound, refOn(bound, planned.locator)));
  const lost = now === null ? [] : usesLostSince(planned, now);
  if (lost.length === 0) return null;
  const { name } = bound.settings;
  const fact = `the key "${shownName(planned)}" on ${name} can no longer ${lost.join(', ')}`;
  return new SwitchedOffSource(`${fact}, which it could when the plan was made`, name);
}

const switchesOffUses = ({ each, afterEach }: Playbook): boolean =>
  [...each, ...afterEach].some(({ spec }) => spec.role?.kind === 'retire' || setsAttribute(spec));
