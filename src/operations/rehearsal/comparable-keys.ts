/**
 * Reads the keys of several devices with the same salt and methods, so that equal keys have equal fingerprints on all
 * of them.
 */
import type { BoundDevice } from '../../device/adapter.ts';
import { FINGERPRINT_METHODS, type FingerprintMethod } from '../../primitives/keys/fingerprint.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { listedRecord } from '../../records/plans/digest.ts';

export interface ComparableKeysOptions {
  /** Null: no key is used, so nothing shows which keys are equal. */
  readonly salt: Uint8Array | null;
  /** Called with the number of keys read so far. */
  readonly onProgress?: (count: number) => void;
}

/** Maps the names of the devices to their keys. */
export async function readComparableKeys(
  devices: readonly BoundDevice[],
  { salt, onProgress }: ComparableKeysOptions,
): Promise<ReadonlyMap<string, readonly KeyRecord[]>> {
  const supports = ({ description }: BoundDevice, method: FingerprintMethod): boolean =>
    description.capabilities.fingerprints.includes(method);
  const isCommon = (method: FingerprintMethod): boolean => devices.every((device) => supports(device, method));
  const result = new Map<string, readonly KeyRecord[]>();
  let count = 0;
  for (const bound of devices) {
    const own = FINGERPRINT_METHODS.filter((method) => supports(bound, method));
    // A key that is on two devices must not get a fingerprint that only one of them can compute.
    const methods = [...own.filter(isCommon), ...own.filter((method) => !isCommon(method))];
    const keys: KeyRecord[] = [];
    for await (const batch of bound.device.inventory(
      salt === null ? { kcv: false } : { fingerprint: { salt, methods } },
    )) {
      keys.push(...batch.map(listedRecord));
      count += batch.length;
      onProgress?.(count);
    }
    result.set(bound.settings.name, keys);
  }
  return result;
}
