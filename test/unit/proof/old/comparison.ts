/** Compares an arrived key with its source by the strongest method that both devices support. */

import type { BoundDevice } from '../../../../src/device/adapter.ts';
import type { Verification } from '../../../../src/journal/entry.ts';
import {
  FINGERPRINT_METHODS,
  type Fingerprint,
  type FingerprintMethod,
  sameFingerprint,
} from '../../../../src/keys/fingerprint.ts';
import type { KeyRef } from '../../../../src/keys/key-record.ts';
import type { RunBasis } from '../../../../src/workflows/calls/run-basis.ts';
import { boundDevice } from '../../../../src/workflows/calls/run-devices.ts';
import { crossCompare } from './material.ts';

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
  { devices, salt }: Pick<RunBasis, 'devices' | 'salt'>,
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

export const verdict = (method: string, strength: Verification['strength'], isSame: boolean): Verification => ({
  method,
  strength,
  result: isSame ? 'same' : 'different',
});

function methodOrder(fingerprint: Fingerprint | null): readonly FingerprintMethod[] {
  if (fingerprint === null) return FINGERPRINT_METHODS;
  return [fingerprint.method, ...FINGERPRINT_METHODS.filter((method) => method !== fingerprint.method)];
}
