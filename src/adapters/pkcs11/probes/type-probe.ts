/** Finds out whether a device refuses a type of secret keys, although it lists the mechanisms for that type. */
import type { Finding } from '../../../device/adapter.ts';
import { note } from '../../../device/kit/action.ts';
import { allowing, blockLosses } from '../../../device/kit/lost-restrictions.ts';
import { HMAC_TYPE, hasHmacType, losesHmacType } from '../../../primitives/keys/allowed-losses.ts';
import type { KeyRecord } from '../../../primitives/keys/key-record.ts';
import { boolAttribute } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import { provenRefusal } from '../module/optional-calls.ts';
import type { Token } from '../token.ts';
import { Answers } from '../token-cache.ts';
import { withTrialKey } from './trial-key.ts';

type KeyType = Pick<KeyRecord, 'type' | 'algorithm'>;

const REFUSALS = new Answers<boolean>();

/** True only if the device unwraps a key of the type `usual`, but none of this type. */
function refusesType(token: Token, key: KeyType, usual: 'aes' | 'generic-secret'): Promise<boolean> {
  const use = boolAttribute(usual === 'aes' ? CKA.DECRYPT : CKA.SIGN, true);
  const bits = usual === 'aes' ? 192 : 512;
  const take = ({ type, algorithm }: KeyType) =>
    withTrialKey(token, { class: 'secret', type, algorithm, bits }, [use], async () => true);
  return REFUSALS.get(token, key.algorithm ?? key.type, async () => {
    const refusal = await provenRefusal(
      () => take(key),
      () => take({ type: usual }),
    );
    return refusal !== null;
  });
}

/** True if the device can have this HMAC key only as a generic secret. Throws CryptokiError. */
export async function lacksHmacType(token: Token, key: KeyRecord | undefined): Promise<boolean> {
  if (key === undefined || !hasHmacType(key)) return false;
  return token.profile.lacksHmacTypes === true || (await refusesType(token, key, 'generic-secret'));
}

/** Throws CryptokiError. */
export async function typeFindings(token: Token, key: KeyRecord, allowLost?: string): Promise<readonly Finding[]> {
  if (key.type === 'des3') {
    const reason = `${token.name} takes no triple-DES keys (C_UnwrapKey), so the key needs an AES successor`;
    return (await refusesType(token, key, 'aes')) ? [{ level: 'block', reason, cause: 'refused-type' }] : [];
  }
  const generic = 'a generic secret, which computes the same HMAC and allows other hashes too';
  if (losesHmacType(key, allowLost)) return [note(`arrives as ${generic}, as allow-lost permits`)];
  if (!(await lacksHmacType(token, key))) return [];
  const way = `to move it as ${generic}, set ${allowing([HMAC_TYPE], allowLost)}`;
  return [blockLosses(`${token.name} does not have the key type ${key.algorithm}; ${way}`, [HMAC_TYPE])];
}
