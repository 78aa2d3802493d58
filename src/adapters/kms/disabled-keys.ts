/**
 * Decides about an import into a disabled key. The reference of ImportKeyMaterial allows only the states PendingImport
 * and Enabled, and says that a successful import enables the key. The table of key states allows Disabled too. So an
 * import may be refused, or may put a key back into use that somebody has disabled on purpose.
 * https://docs.aws.amazon.com/kms/latest/APIReference/API_ImportKeyMaterial.html
 */
import type { KeyMetadata } from '@aws-sdk/client-kms';
import type { Finding } from '../../device/adapter.ts';
import { block, note } from '../../device/kit/action.ts';
import type { KeyRef } from '../../primitives/keys/key-record.ts';
import type { KmsConnection } from './connection.ts';
import { currentExpiry } from './expiry.ts';
import { inWords } from './locate.ts';

export const isDisabled = ({ KeyState: state }: KeyMetadata): boolean => state === 'Disabled';

export function disabledInWords({ locator }: KeyRef, metadata: KeyMetadata): string {
  const end = currentExpiry(metadata)?.toISOString();
  return `the ${inWords(locator)} is disabled, and its material ${end === undefined ? 'never expires' : `expires ${end}`}`;
}

const enabling = ({ region }: KmsConnection, { KeyId: id }: KeyMetadata): string =>
  `aws kms enable-key --region ${region} --key-id ${id}`;

/** Tells the plan what an import means for this key. `isAllowed` is the argument `allow-disabled`. */
export function disabledFindings(
  kms: KmsConnection,
  ref: KeyRef,
  metadata: KeyMetadata,
  isAllowed = false,
): readonly Finding[] {
  if (!isDisabled(metadata)) return [];
  if (isAllowed)
    return [
      note(
        'its KMS key is disabled. AWS KMS may refuse the import, or may enable the key, so that applications can use it again. keyferry does not disable it afterwards',
      ),
    ];
  const ways = `Enable it first (${enabling(kms, metadata)}), or give this step the argument allow-disabled`;
  return [block(`${disabledInWords(ref, metadata)}. An import may enable it. ${ways}`)];
}

/** Call this before each import, because a key can be disabled at any time. Throws `key-not-permitted`. */
export function refuseDisabled(kms: KmsConnection, ref: KeyRef, metadata: KeyMetadata): void {
  if (!isDisabled(metadata)) return;
  throw kms.fail(
    'key-not-permitted',
    `nothing was imported, because an import may enable a key: ${disabledInWords(ref, metadata)}.`,
    { hint: `Find out why the key was disabled. To enable it, run: ${enabling(kms, metadata)}` },
  );
}
