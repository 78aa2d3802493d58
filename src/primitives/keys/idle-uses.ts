/**
 * Usage attributes that a key has because of its class, although no mechanism for its type can use them. An HMAC key
 * cannot encrypt, whatever CKA_ENCRYPT says. Some devices set these attributes by default, and others do not have them.
 */
import { canReadData, isObjectClass, type KeyRecord, type Usage, usesIn } from './key-record.ts';
import { CURVE_BY_ALGORITHM } from './key-types.ts';
import { type Restrictions, ruleOf, withoutRestrictions } from './restrictions.ts';

const CIPHER_USES = {
  secret: ['encrypt', 'decrypt', 'wrap', 'unwrap'],
  public: ['encrypt', 'wrap'],
  private: ['decrypt', 'unwrap'],
} as const;

export function idleUses(key: Pick<KeyRecord, 'class' | 'type' | 'algorithm'>): readonly Usage[] {
  const { type, algorithm = '' } = key;
  const hasNoCipher =
    type === 'generic-secret' || type === 'ec' || /^hmac-/.test(algorithm) || CURVE_BY_ALGORITHM.has(algorithm);
  return hasNoCipher && !isObjectClass(key.class) ? CIPHER_USES[key.class] : [];
}

/** No new key needs these uses. Devices have the attribute `derive` for RSA and Edwards keys, but no mechanism. */
export function impossibleUses(key: Parameters<typeof idleUses>[0]): readonly Usage[] {
  const cannotDerive = key.type === 'rsa' || key.algorithm === 'ed25519' || key.algorithm === 'ed448';
  const ofPublicKey: readonly Usage[] = key.class === 'private' ? ['encrypt', 'verify', 'wrap'] : [];
  return [...idleUses(key), ...ofPublicKey, ...(cannotDerive ? (['derive'] as const) : [])];
}

/** Returns those of the old key's `uses` that its copy or successor must have. */
export function neededUses(old: Parameters<typeof idleUses>[0], uses: readonly Usage[]): readonly Usage[] {
  const needless = impossibleUses(old);
  return uses.filter((use) => !needless.includes(use));
}

/**
 * Returns the restrictions and abilities that a successor needs. Stored HMACs are data, so the statement about the data
 * of a replaced key covers them. Nobody gives that statement for a key that only signs.
 */
export function ofSuccessor(old: Pick<KeyRecord, 'class' | 'attributes' | 'restrictions'>): Restrictions {
  const hasData = canReadData(old.class, usesIn(old.attributes));
  return withoutRestrictions(old.restrictions ?? {}, (name) =>
    name === 'hmac' ? hasData : ruleOf(name).isOfMaterial === true,
  );
}
