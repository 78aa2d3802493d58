/** Compares an arrived key with its source by the strongest method that both devices support. */

import type { BoundDevice, Outputs } from '../../device/adapter.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import type { Verification } from '../../journal/entry.ts';
import {
  FINGERPRINT_METHODS,
  type Fingerprint,
  type FingerprintMethod,
  sameFingerprint,
} from '../../keys/fingerprint.ts';
import { isKeyRef, type KeyRef } from '../../keys/key-record.ts';
import { crossCompare } from '../../ledger/gate/material.ts';
import type { Step } from '../../playbook/model.ts';
import type { RunContext } from '../run/run-context.ts';
import { boundDevice } from '../run/run-devices.ts';
import type { SequenceContext } from '../step/sequence-context.ts';

/**
 * Two keys to compare. `compareKeys` uses the first method that works for both devices:
 * - a fingerprint
 * - a cross challenge: one device encrypts or wraps, and the other one decrypts or unwraps
 * - with `verify: weak`, the KCV, which has only 24 bits and proves nothing.
 */
export interface Comparison {
  readonly source: KeyRef;
  readonly target: KeyRef;
  /** The fingerprint that this process has read from the source. If it is null, `compareKeys` reads it. */
  readonly sourceFingerprint: Fingerprint | null;
  readonly mayBeWeak: boolean;
}

export async function compareKeys(
  { devices, salt }: Pick<RunContext, 'devices' | 'salt'>,
  comparison: Comparison,
): Promise<Verification> {
  const source = boundDevice(devices, comparison.source.device);
  const target = boundDevice(devices, comparison.target.device);
  const fingerprintOf = (
    side: BoundDevice,
    key: KeyRef,
    methods: readonly FingerprintMethod[],
  ): Promise<Fingerprint | null> => side.device.fingerprint({ key, salt, methods });

  let sourceFingerprint = comparison.sourceFingerprint;
  for (const method of methodOrder(sourceFingerprint)) {
    if (sourceFingerprint?.method !== method)
      sourceFingerprint = await fingerprintOf(source, comparison.source, [method]);
    if (sourceFingerprint === null) continue;
    const arrived = await target.device.fingerprint({ key: comparison.target, salt, methods: [method], byUse: true });
    if (arrived !== null) return verdict(method, 'strong', sameFingerprint(sourceFingerprint, arrived));
  }
  const crossed = await crossCompare(
    { bound: source, key: comparison.source },
    { bound: target, key: comparison.target },
  );
  if (crossed !== null) return verdict(`cross-${crossed.kind}`, 'strong', crossed.isSame);
  // The two keys cannot be compared, but the device can still use the new key once. If that key is incomplete, this
  // call rejects.
  await fingerprintOf(target, comparison.target, FINGERPRINT_METHODS);
  if (comparison.mayBeWeak) {
    const [sourceRecord, targetRecord] = await Promise.all([
      source.device.read(comparison.source),
      target.device.read(comparison.target),
    ]);
    if (sourceRecord.kcv !== null && targetRecord.kcv !== null)
      return verdict('kcv', 'weak', sourceRecord.kcv === targetRecord.kcv);
  }
  return { method: 'none', strength: 'none', result: 'not-compared' };
}

/** Carries out a step that compares two keys. */
export async function sameKey(
  run: RunContext,
  step: Pick<Step, 'target' | 'action'>,
  { source, target }: Readonly<Record<string, unknown>>,
  context: SequenceContext,
): Promise<Outputs> {
  const operation = `${step.target}.${step.action}`;
  if (!isKeyRef(source) || !isKeyRef(target))
    throw new KeyferryError('argument-invalid', `${operation} compares two keys`);
  const mayBeWeak = run.playbook.verify === 'weak';
  const sourceFingerprint = context.source?.ref.device === source.device ? context.source.fingerprint : null;
  const verification = await compareKeys(run, { source, target, sourceFingerprint, mayBeWeak });
  context.recordVerification(verification);
  const { method, strength, result } = verification;
  if (result === 'different') {
    throw new KeyferryError(
      'verification-failed',
      `the key on ${target.device} does not match the key on ${source.device} (${method})`,
      { device: target.device, operation },
    );
  }
  if (result === 'not-compared' && !mayBeWeak) {
    throw new KeyferryError(
      'capability-missing',
      `no method compares this key on ${source.device} and ${target.device}`,
      { hint: 'Set `verify: weak` in the playbook if a comparison of the KCVs, or no comparison, is enough.' },
    );
  }
  return { method, strength };
}

export const verdict = (method: string, strength: Verification['strength'], isSame: boolean): Verification => ({
  method,
  strength,
  result: isSame ? 'same' : 'different',
});

function methodOrder(fingerprint: Fingerprint | null): readonly FingerprintMethod[] {
  if (fingerprint === null) return FINGERPRINT_METHODS;
  return [fingerprint.method, ...FINGERPRINT_METHODS.filter((method) => method !== fingerprint.method)];
}
