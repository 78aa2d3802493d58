/** What the oracle knows about the keys of a store. It reads and changes them in the folder of a simulated HSM. */
import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CKA, CKK, CKO, CKU } from '../../src/adapters/pkcs11/module/constants.ts';
import { CLOUDHSM_PIN, cloudhsmPersonality } from '../../src/simulators/cluster/cloudhsm-personality.ts';
import { ClusterStore } from '../../src/simulators/cluster/cluster-store.ts';
import { FLAG } from '../../src/simulators/pkcs11/attributes.ts';
import { type PackedObject, packObject } from '../../src/simulators/pkcs11/packed-object.ts';
import { GENERIC_PERSONALITY } from '../../src/simulators/pkcs11/personality.ts';
import { StateFile } from '../../src/simulators/state-file.ts';
import { aModule, makeRsa, USER_PIN } from '../support/pkcs11/cryptoki-module.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { objectsIn } from '../support/secrets/canary-device-state.ts';
import type { Cipher } from './ciphers.ts';
import { type KeySpec, PREFIX } from './themes.ts';

const USES = {
  encrypt: FLAG.ENCRYPT,
  decrypt: FLAG.DECRYPT,
  sign: FLAG.SIGN,
  wrap: FLAG.WRAP,
  unwrap: FLAG.UNWRAP,
} as const;
export type Use = keyof typeof USES;

export interface DeviceKey {
  readonly label: string;
  /** In hex: the value of a secret key, or the private number of an EC key. */
  readonly material: string;
  /** Applications need each use that their old key has. */
  readonly uses: readonly Use[];
  /** The ciphers with which the store can read a listed file. */
  readonly ciphers: readonly Cipher[];
  readonly isExportable: boolean;
  /** True on a YubiHSM, and for a PKCS#11 key that is not modifiable. */
  readonly hasFixedUses?: boolean;
  /** Null for a secret key, and in a store that gets no certificates. */
  readonly publicKey: KeyObject | null;
  /** Only for an RSA key. */
  readonly rsa?: KeyObject;
  /** True if the store has a certificate for the public key. */
  readonly isCertified: boolean;
  /** When AWS KMS deletes the material, in milliseconds since the epoch. Absent: never. */
  readonly expiresAt?: number;
}

/** A data object, or a block of a key file that belongs to no key. */
export interface OtherObject {
  readonly label: string;
  /** In hex. */
  readonly content: string;
}

export interface DeviceContents {
  /** The keys of the applications. */
  readonly keys: readonly DeviceKey[];
  readonly objects: readonly OtherObject[];
  /** The private RSA keys in PKCS#8. They may open a folder. */
  readonly openers: readonly Buffer[];
  /** The ids of the authentication keys of a YubiHSM. */
  readonly logins?: readonly number[];
}

export const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

const labelOf = (object: PackedObject): string => Buffer.from(object.value(CKA.LABEL) ?? []).toString();
export const liveObjects = (stateDir: string): readonly PackedObject[] =>
  objectsIn(stateDir).filter(({ isDeleted }) => !isDeleted);

/** A single HSM has its serial number in a file, and a cluster has it in its record. */
export function serialIn(stateDir: string): string {
  const path = join(stateDir, 'serial');
  if (existsSync(path)) return readFileSync(path, 'utf8').trim();
  const cluster = new ClusterStore(stateDir, () => {
    throw new Error(`${stateDir} holds neither an HSM nor a cluster.`);
  });
  try {
    return cluster.read().serial;
  } finally {
    cluster.close();
  }
}

export const privateKeyOf = (pkcs8: Uint8Array): KeyObject =>
  createPrivateKey({ key: Buffer.from(pkcs8), format: 'der', type: 'pkcs8' });

/** The same private key has several encodings, so only its number counts. */
export const materialOf = (key: KeyObject): string =>
  Buffer.from(key.export({ format: 'jwk' }).d ?? '', 'base64url').toString('hex');

/** Returns undefined unless the object is a secret key or a private key. */
export function deviceKeyOf(object: PackedObject, certified: readonly KeyObject[] = []): DeviceKey | undefined {
  const common = {
    label: labelOf(object),
    uses: (Object.keys(USES) as Use[]).filter((use) => (object.flags & USES[use]) !== 0),
    ciphers: ['aes-cbc', 'aes-cbc-nopad', 'aes-gcm'],
    isExportable: (object.flags & FLAG.EXTRACTABLE) !== 0,
    hasFixedUses: (object.flags & FLAG.MODIFIABLE) === 0,
  } as const;
  if (object.class === CKO.SECRET_KEY)
    return { ...common, material: hex(object.material), publicKey: null, isCertified: false };
  if (object.class !== CKO.PRIVATE_KEY) return undefined;
  const privateKey = privateKeyOf(object.material);
  const publicKey = createPublicKey(privateKey);
  const isCertified = certified.some((each) => each.equals(publicKey));
  // A token can give an EC key CKA_DECRYPT and CKA_UNWRAP by default, although no mechanism uses them.
  const uses = common.uses.filter((use) => use === 'sign' || privateKey.asymmetricKeyType !== 'ec');
  const rsa = object.keyType === CKK.RSA && ({ rsa: privateKey, ciphers: ['rsa-pkcs1', 'rsa-oaep-sha256'] } as const);
  return { ...common, ...rsa, uses, material: materialOf(privateKey), publicKey, isCertified };
}

export function readHsm(stateDir: string): DeviceContents {
  const all = liveObjects(stateDir);
  const certified = all
    .filter((object) => object.class === CKO.CERTIFICATE)
    .map(({ material }) => new X509Certificate(material).publicKey);
  const keys = all.flatMap((object) => (labelOf(object).startsWith(PREFIX) && deviceKeyOf(object, certified)) || []);
  const objects = all
    .filter((object) => object.class === CKO.DATA)
    .map((object) => ({ label: labelOf(object), content: hex(object.material) }));
  const openers = all.filter((object) => object.class === CKO.PRIVATE_KEY && object.keyType === CKK.RSA);
  return { keys, objects, openers: openers.map(({ material }) => Buffer.from(material)) };
}

/** Deletes the keys and data objects with this label. Certificates stay. */
export const deleteFromHsm = (stateDir: string, label: string): void =>
  rewrite(stateDir, label, (object) => packObject(object, true));

/** Gives the keys with this label a use, as the tools of a vendor can. */
export const switchOnInHsm = (stateDir: string, label: string, use: keyof typeof USES = 'decrypt'): void =>
  rewrite(stateDir, label, (object) => packObject(Object.assign(object, { flags: object.flags | USES[use] })));

/** Lets the public key with this label encrypt and wrap, and leaves its private key as it is. */
export const switchOnPublicKey = (stateDir: string, label: string): void =>
  rewrite(stateDir, label, (object) => {
    const uses = object.class === CKO.PUBLIC_KEY ? FLAG.ENCRYPT | FLAG.WRAP : 0;
    return packObject(Object.assign(object, { flags: object.flags | uses }));
  });

/** Gives one half of the pair with this label another label or id, as the tool of a vendor does. */
export const renameHalf = (
  stateDir: string,
  label: string,
  half: 'PUBLIC_KEY' | 'PRIVATE_KEY',
  name: { readonly LABEL?: string; readonly ID?: Uint8Array },
): Promise<void> =>
  inHsm(stateDir, async ({ module, session }) => {
    for (const handle of await module.findObjects(session, template({ CLASS: CKO[half], LABEL: label })))
      await module.C_SetAttributeValue(session, handle, template(name));
  });

export const switchOffInHsm = (stateDir: string, label: string, use: keyof typeof USES = 'decrypt'): void =>
  rewrite(stateDir, label, (object) => packObject(Object.assign(object, { flags: object.flags & ~USES[use] })));

/** Gives the keys with this label the form in which the samples of some vendors create them. */
export function makeUnmodifiable(stateDir: string, label: string, onlyClass?: number): void {
  rewrite(stateDir, label, (object) => {
    if (onlyClass !== undefined && object.class !== onlyClass) return packObject(object);
    const { values } = object;
    // The id of a pair stays, because it ties the two keys together.
    if (object.class === CKO.SECRET_KEY) values.set(CKA.ID, new Uint8Array(0));
    const changed = { values: { value: values }, flags: { value: object.flags & ~FLAG.MODIFIABLE } };
    return packObject(Object.defineProperties(object, changed));
  });
}

function rewrite(stateDir: string, label: string, pack: (object: PackedObject) => ReturnType<typeof packObject>): void {
  const objects = liveObjects(stateDir).filter((each) => each.class !== CKO.CERTIFICATE && labelOf(each) === label);
  const file = new StateFile({ stateDir, name: serialIn(stateDir), apply: () => undefined });
  try {
    file.change((put) => {
      for (const object of objects) put(String(object.uid), pack(object));
    });
  } finally {
    file.close();
  }
}

/** Stores a data object in the place of those with its label. */
export async function storeInHsm(stateDir: string, label: string, content: Uint8Array): Promise<void> {
  deleteFromHsm(stateDir, label);
  await inHsm(stateDir, ({ module, session }) =>
    module.C_CreateObject(
      session,
      template({ CLASS: CKO.DATA, TOKEN: true, PRIVATE: true, LABEL: label, VALUE: content }),
    ),
  );
}

/** Generates an RSA pair that decrypts and unwraps data keys. */
export function generateRsaKek(
  stateDir: string,
  label: string,
  { id, isExportable }: Omit<KeySpec, 'type'>,
): Promise<void> {
  const name = { TOKEN: true, LABEL: label, ID: Buffer.from(id, 'hex') };
  const uses = { DECRYPT: true, UNWRAP: true, SIGN: false, SIGN_RECOVER: false, DERIVE: false };
  return inHsm(stateDir, (opened) =>
    makeRsa(opened, name, { ...name, ...uses, SENSITIVE: true, EXTRACTABLE: isExportable }),
  );
}

export type TokenKind = 'pkcs11' | 'cloudhsm' | 'fips-cloudhsm';

/** Calls the module of a simulated HSM as an application does. */
export async function inHsm(
  stateDir: string,
  use: (opened: ReturnType<typeof aModule>) => unknown,
  kind: TokenKind = 'pkcs11',
): Promise<void> {
  const { tokens, defects = {} } = GENERIC_PERSONALITY;
  const serial = serialIn(stateDir);
  const cluster = {
    serial,
    defects,
    label: undefined,
    pin: undefined,
    hsmType: 'unlimited',
    isFips: kind === 'fips-cloudhsm',
  } as const;
  const personality =
    kind === 'pkcs11' ? { tokens: tokens.map((token) => ({ ...token, serial })) } : cloudhsmPersonality(cluster);
  const opened = aModule({ stateDir, personality, slot: personality.tokens[0]?.slot ?? 0n, login: false });
  try {
    opened.module.C_Login(opened.session, CKU.USER, kind === 'pkcs11' ? USER_PIN : CLOUDHSM_PIN);
    await use(opened);
  } finally {
    await opened.module.close();
  }
}
