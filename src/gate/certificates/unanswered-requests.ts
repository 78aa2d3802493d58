/**
 * Names the signing keys whose successors have no certificate. An old key without a certificate can go without one, but
 * people who have sent its CSR to a CA must not take "can go" for the answer.
 */

import type { BoundDevice } from '../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { RecordedRequest } from '../assessment/recorded.ts';
import { DeviceIndex } from '../substitutes/device-index.ts';
import { CertificateFolder } from './certificate-folder.ts';

/** `keys` are replaced keys that can go, and for whose successors a run has written CSRs. */
export async function unansweredRequests(
  keys: readonly RecordedRequest[],
  others: readonly BoundDevice[],
  ledger: Ledger,
): Promise<readonly string[]> {
  const choices = ledger.choicesOf(keys[0]?.locator.serial ?? '');
  const folders = await Promise.all(choices.map(({ certificates }) => CertificateFolder.read(certificates)));
  const indexes = others.map((bound) => new DeviceIndex(bound));
  const lacksCertificate = async ({ successor }: RecordedRequest): Promise<boolean> => {
    const index = indexes.find(({ bound }) => bound.description.serial === successor?.locator.serial);
    if (successor === undefined || index === undefined) return false;
    const locator = { ...successor.locator, fingerprint: null };
    if ((await index.certificatesWithKeyOf(locator)).length > 0) return false;
    for (const folder of folders) if ((await folder.filesFor(index.bound, locator)).length > 0) return false;
    return true;
  };
  const answers = await inParallel(keys, keysAtOnce(others), lacksCertificate);
  const labels = keys.filter((_, at) => answers[at]).map(shownName);
  if (labels.length === 0) return [];
  const which = `${quantity(labels.length, 'replaced key')} (${firstNames(labels, 3)})`;
  return [
    `No certificate has answered the CSRs for ${which}. The old keys had none on their device, so nothing waits for one.`,
  ];
}
