/** The issuers of a handed-over key stand alone once that key is destroyed. Its receipt still speaks for them. */
import type { BoundDevice } from '../../device/adapter.ts';
import { refOn } from '../../device/proof/material.ts';
import { whyStale } from '../../device/receipts.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';

/**
 * Maps the digest of each certificate in the receipt of a destroyed key to null if that receipt counts, and otherwise
 * to the reason. The other site must have looked at the copy after `since`.
 */
export async function confirmedIssuers(
  old: BoundDevice,
  folders: readonly BoundDevice[],
  ledger: Ledger,
  since: number,
): Promise<ReadonlyMap<string | null, string | null>> {
  const issuers = new Map<string, string | null>();
  for (const { locator, destroyed, packings } of ledger.keys()) {
    if (destroyed === undefined || locator.class !== 'private' || locator.serial !== old.description.serial) continue;
    for (const packing of packings) {
      const folder = folders.find(({ description }) => description.serial === packing.locator.serial);
      const answer = await folder?.device.answerAbout?.(refOn(old, { ...locator, fingerprint: packing.source }));
      if (!answer?.isConfirmed || answer.examined === undefined) continue;
      if (answer.examined.isSimulated && old.description.trust !== 'simulated') continue;
      const stale = whyStale(answer, since, packing.at);
      for (const digest of answer.examined.certificates) if (issuers.get(digest) !== null) issuers.set(digest, stale);
    }
  }
  return issuers;
}
