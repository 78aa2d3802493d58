/** Reads and deletes the keys of a simulated device in its state folder, without opening the device. */
import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CKA, CKK, CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { FLAG } from '../../src/simulators/pkcs11/attributes.ts';
import { type PackedObject, packObject } from '../../src/simulators/pkcs11/packed-object.ts';
import { StateFile } from '../../src/simulators/state-file.ts';
import { objectsIn } from '../support/canary-device-state.ts';
import { PREFIX } from './themes.ts';

const USES = { encrypt: FLAG.ENCRYPT, decrypt: FLAG.DECRYPT, sign: FLAG.SIGN } as const;
export type Use = keyof typeof USES;

export interface DeviceKey {
  readonly label: string;
  /** In hex: the value of a secret key, or the private number of an EC key. */
  readonly material: string;
  readonly uses: readonly Use[];
  /** Null for a secret key. */
  readonly publicKey: KeyObject | null;
  /** True if the device has a certificate for the public key. */
  readonly isCertified: boolean;
}

export interface DeviceContents {
  /** The keys of the applications. */
  readonly keys: readonly DeviceKey[];
  /** The private RSA keys in PKCS#8. They may open a folder. */
  readonly openers: readonly Buffer[];
}

const labelOf = (object: PackedObject): string => Buffer.from(object.value(CKA.LABEL) ?? []).toString();
const liveObjects = (stateDir: string): readonly PackedObject[] =>
  objectsIn(stateDir).filter(({ isDeleted }) => !isDeleted);

export const privateKeyOf = (pkcs8: Uint8Array): KeyObject =>
  createPrivateKey({ key: Buffer.from(pkcs8), format: 'der', type: 'pkcs8' });

/** The same private key has several encodings, so only its number counts. */
export const materialOf = (key: KeyObject): string =>
  Buffer.from(key.export({ format: 'jwk' }).d ?? '', 'base64url').toString('hex');

export function readDevice(stateDir: string): DeviceContents {
  const objects = liveObjects(stateDir);
  const certified = objects
    .filter((object) => object.class === CKO.CERTIFICATE)
    .map(({ material }) => new X509Certificate(material).publicKey);
  const keys = objects.flatMap((object): DeviceKey[] => {
    const label = labelOf(object);
    if (!label.startsWith(PREFIX)) return [];
    const uses = (Object.keys(USES) as Use[]).filter((use) => (object.flags & USES[use]) !== 0);
    if (object.class === CKO.SECRET_KEY)
      return [
        { label, uses, material: Buffer.from(object.material).toString('hex'), publicKey: null, isCertified: false },
      ];
    if (object.class !== CKO.PRIVATE_KEY) return [];
    const privateKey = privateKeyOf(object.material);
    const publicKey = createPublicKey(privateKey);
    const isCertified = certified.some((each) => each.equals(publicKey));
    return [{ label, uses, material: materialOf(privateKey), publicKey, isCertified }];
  });
  const openers = objects.filter((object) => object.class === CKO.PRIVATE_KEY && object.keyType === CKK.RSA);
  return { keys, openers: openers.map(({ material }) => Buffer.from(material)) };
}

/** Deletes the keys with this label. Their certificates stay. Returns false if there is no such key. */
export function deleteKey(stateDir: string, label: string): boolean {
  const objects = liveObjects(stateDir).filter((each) => each.class !== CKO.CERTIFICATE && labelOf(each) === label);
  const name = readFileSync(join(stateDir, 'serial'), 'utf8').trim();
  const file = new StateFile({ stateDir, name, apply: () => undefined });
  try {
    file.change((put) => {
      for (const object of objects) put(String(object.uid), packObject(object, true));
    });
  } finally {
    file.close();
  }
  return objects.length > 0;
}
