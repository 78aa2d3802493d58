/** C_DeriveKey with CKM_ECDH1_DERIVE and no key derivation function (pkcs11-curr v2.40 §2.3.9). */
import { createPublicKey, diffieHellman, type KeyObject } from 'node:crypto';
import { CKA, CKK, CKO, CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Attribute, Mechanism } from '../../adapters/pkcs11/module/cryptoki.ts';
import { readUlong } from './attributes.ts';
import type { CreationContext } from './create-key.ts';
import { refuse } from './direct-cryptoki.ts';
import { asymmetricKey, type SimulatedObject } from './simulated-object.ts';
import { checkTemplate, isSecretLength, makeObject } from './template.ts';

export function deriveKey(
  context: CreationContext,
  { parameter }: Mechanism,
  key: SimulatedObject,
  template: readonly Attribute[],
): SimulatedObject {
  if (key.class !== CKO.PRIVATE_KEY || key.keyType !== CKK.EC) refuse(CKR.KEY_TYPE_INCONSISTENT);
  if (parameter?.kind !== 'ecdh') return refuse(CKR.MECHANISM_PARAM_INVALID);
  const secret = sharedSecret(asymmetricKey(key), parameter.point);
  const { personality, login } = context;
  const checked = checkTemplate(template, { personality, way: 'generate', class: CKO.SECRET_KEY, login });
  const valueLen = checked.values.get(CKA.VALUE_LEN);
  const bytes = valueLen === undefined ? secret.length : (readUlong(valueLen) ?? 0);
  if (bytes > secret.length || !isSecretLength(checked.keyType, bytes)) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  // Like an unwrapped key, a derived key is not local.
  return makeObject({ ...context, way: 'unwrap', template: checked, material: secret.subarray(-bytes) });
}

function sharedSecret(privateKey: KeyObject, point: Uint8Array): Buffer {
  const { kty, crv } = privateKey.export({ format: 'jwk' });
  const coordinates = Buffer.from(point.subarray(1));
  const x = coordinates.subarray(0, coordinates.length / 2).toString('base64url');
  const y = coordinates.subarray(coordinates.length / 2).toString('base64url');
  try {
    return diffieHellman({ privateKey, publicKey: createPublicKey({ key: { kty, crv, x, y }, format: 'jwk' }) });
  } catch {
    return refuse(CKR.MECHANISM_PARAM_INVALID);
  }
}
