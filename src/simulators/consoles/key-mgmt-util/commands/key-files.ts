/**
 * Commands that import and export keys as files in plaintext: public and private keys as PEM, symmetric keys as bytes.
 * On their way into or out of the HSMs, private and symmetric keys are encrypted under a wrapping key. With -wk, the
 * host has a copy of that wrapping key.
 */
import { createPrivateKey, type KeyObject } from 'node:crypto';
import { CLOUDHSM_CKM } from '../../../../adapters/cloudhsm/profile.ts';
import { boolAttribute } from '../../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKO } from '../../../../adapters/pkcs11/module/constants.ts';
import { unwrapKwPkcs5, wrapKwPkcs5 } from '../../../../primitives/keys/aes-key-wrap.ts';
import { readNamedFile, unusable, writeNamedFile } from '../../../named-files.ts';
import { publicTemplateFromPem, readPublicKey } from '../../../pkcs11/key-components.ts';
import { type Flags, flag } from '../../command-flags.ts';
import { Misuse } from '../../command-line.ts';
import {
  CREATION_FLAGS,
  type CreationFlags,
  checkCreation,
  create,
  finishCreation,
  keyTemplate,
  OWNED_FLAGS,
  SHARED_FLAGS,
} from '../creation.ts';
import { type KmuSession, kmuCommand, Refused, wantsApproval } from '../kmu-session.ts';
import { unwrapHostKey, wrapHostKey } from './wrap-mechanisms.ts';

/**
 * RSA and EC public keys are written as PEM (SubjectPublicKeyInfo). DSA is missing, because the simulated HSMs do not
 * support it.
 */
const exportPubKey = kmuCommand({
  name: 'exportPubKey',
  summary: 'write a public key to a PEM file',
  flags: { k: flag.number.required('public key handle'), out: flag.text.required('file') },
  async run(k, { k: handle, out }) {
    const call = 'Cfm3ExportPubKey';
    const object = await k.object(call, handle);
    const key = await k.call(call, () => readPublicKey(k.module, k.loggedIn.session, object));
    if (key === null) throw new Refused(call, 'the key is not an RSA or EC public key');
    writeNamedFile(out, String(key.export({ format: 'pem', type: 'spki' })));
    k.paragraph(`PEM formatted public key is written to ${out}`);
    k.returned(call);
  },
});

const importPubKey = kmuCommand({
  name: 'importPubKey',
  summary: 'create a public key from a PEM file',
  flags: { l: flag.text.required('label'), f: flag.text.required('PEM file'), ...CREATION_FLAGS },
  async run(k, flags) {
    checkCreation(k, flags);
    const call = 'Cfm3CreatePublicKey';
    const publicKey = publicTemplateFromPem(readNamedFile(flags.f));
    if (publicKey === null) throw unusable(flags.f, 'does not contain an RSA or EC public key in PEM');
    const template = [
      ...keyTemplate(CKO.PUBLIC_KEY, publicKey.keyType, flags),
      ...publicKey.numbers,
      boolAttribute(CKA.PRIVATE, true),
    ];
    const key = await create(k, flags, call, async () => k.module.C_CreateObject(k.loggedIn.session, template));
    k.returned(call);
    k.paragraph(`Public Key Handle: ${k.handleOf(key)}`);
    await finishCreation(k, flags, key);
  },
});

const PKCS5 = { type: CLOUDHSM_CKM.AES_KEY_WRAP_PKCS5_PAD } as const;
const LENGTHS: Readonly<Record<number, readonly number[]>> = { [CKK.AES]: [16, 24, 32], [CKK.DES3]: [24] };

const WRAPPING_FLAGS = {
  w: flag.number.required('wrapping key handle'),
  wk: flag.text.optional('wrapping key file'),
};

/** Reads the AES key of -wk. */
function hostWrappingKey(path: string): Buffer {
  const key = readNamedFile(path);
  if (LENGTHS[CKK.AES]?.includes(key.length)) return key;
  throw unusable(path, `does not contain an AES key: it has ${key.length} bytes instead of 16, 24 or 32`);
}

/**
 * Imports a key in plaintext, wrapped under the key of -w, and wipes `plain`.
 * With -wk, the host wraps it with its copy of the wrapping key. Otherwise the HSM encrypts each block.
 */
async function importPlain(
  k: KmuSession,
  flags: Flags<typeof WRAPPING_FLAGS> & CreationFlags & { readonly f: string },
  plain: Buffer,
  { keyClass, keyType, noun }: { readonly keyClass: number; readonly keyType: number; readonly noun: string },
): Promise<void> {
  const { session } = k.loggedIn;
  const wrapping = await k.object('Cfm3WrapHostKey', flags.w);
  const explain = wantsApproval(k, wrapping);
  const wrapped =
    flags.wk === undefined
      ? await k.call('Cfm3WrapHostKey', () => wrapHostKey(k, wrapping, plain), explain)
      : wrapKwPkcs5(hostWrappingKey(flags.wk), plain);
  if (wrapped === null) throw new Error('PKCS#5 padding takes every length');
  plain.fill(0);
  k.returned('Cfm3WrapHostKey');
  k.returned('Cfm3CreateUnwrapTemplate');
  const template = keyTemplate(keyClass, keyType, flags);
  const unwrap = () => k.module.C_UnwrapKey(session, PKCS5, wrapping, wrapped, template);
  const key = await create(k, flags, 'Cfm3UnWrapKey', unwrap, explain);
  k.returned('Cfm3UnWrapKey');
  k.paragraph(`${noun} Key Unwrapped.  Key Handle: ${k.handleOf(key)}`);
  await finishCreation(k, flags, key);
  k.terminal.note(
    `${flags.f} still contains the key in plaintext. Delete or mark the file, because nothing prevents a second import.`,
  );
}

const EXPORT_FLAGS = {
  k: flag.number.required('key handle'),
  ...WRAPPING_FLAGS,
  out: flag.text.required('file'),
  m: flag.number.optional('4'),
};

/**
 * Returns a key in plaintext. The caller must write it to its file and wipe it. Rejects with Refused if the key has
 * another class.
 */
async function exportPlain(
  k: KmuSession,
  flags: Flags<typeof EXPORT_FLAGS>,
  keyClass: number,
  noun: string,
): Promise<Buffer> {
  const key = await k.object('Cfm3WrapKey', flags.k);
  if ((await k.classOf('Cfm3WrapKey', key)) !== keyClass)
    throw new Refused('Cfm3WrapKey', `the key is not a ${noun} key`);
  if ((flags.m ?? 4) !== 4) throw new Misuse('This command supports only -m 4.');
  const { session } = k.loggedIn;
  const wrapping = await k.object('Cfm3WrapKey', flags.w);
  const explain = wantsApproval(k, wrapping, key);
  const wrapped = await k.call('Cfm3WrapKey', () => k.module.C_WrapKey(session, PKCS5, wrapping, key), explain);
  k.returned('Cfm3WrapKey');
  const plain =
    flags.wk === undefined
      ? await k.call('Cfm3UnWrapHostKey', () => unwrapHostKey(k, wrapping, wrapped), explain)
      : unwrapKwPkcs5(hostWrappingKey(flags.wk), wrapped);
  if (plain !== null) return plain;
  throw new Refused('Cfm3UnWrapHostKey', 'the key cannot be decrypted with the wrapping key');
}

const imSymKey = kmuCommand({
  name: 'imSymKey',
  summary: 'import a symmetric key in plaintext from a file',
  flags: {
    f: flag.text.required('key file'),
    ...WRAPPING_FLAGS,
    t: flag.number.required('key type: 21 3DES, 31 AES'),
    l: flag.text.required('label'),
    ...SHARED_FLAGS,
  },
  async run(k, flags) {
    checkCreation(k, flags);
    const { f: path, t: keyType } = flags;
    const lengths = LENGTHS[keyType];
    if (lengths === undefined) throw new Misuse(`-t ${keyType}: imSymKey supports 21 (3DES) and 31 (AES).`);
    const plain = readNamedFile(path);
    if (!lengths.includes(plain.length))
      throw unusable(path, `has ${plain.length} bytes, but a key of type ${keyType} has ${lengths.join(', ')}`);
    await importPlain(k, flags, plain, { keyClass: CKO.SECRET_KEY, keyType, noun: 'Symmetric' });
  },
});

const exSymKey = kmuCommand({
  name: 'exSymKey',
  summary: 'write a symmetric key in plaintext to a file',
  flags: EXPORT_FLAGS,
  async run(k, flags) {
    const { out, wk } = flags;
    const plain = await exportPlain(k, flags, CKO.SECRET_KEY, 'symmetric');
    writeNamedFile(out, plain);
    plain.fill(0);
    if (wk === undefined) k.returned('Cfm3UnWrapHostKey');
    k.paragraph(`Wrapped Symmetric Key written to file "${out}"`);
    k.terminal.note(`The line above says "wrapped", but ${out} contains the key in plaintext.`);
  },
});

/** The shortest RSA keys that the HSMs accept (user guide, genRSAKeyPair). */
const LEAST_RSA_BITS = 2048;
const KEY_TYPES: Readonly<Record<string, number>> = { rsa: CKK.RSA, ec: CKK.EC };

/**
 * Throws FileProblem if the file does not contain a private key. The parser's own message is not shown, because it may
 * quote the file.
 */
function privateKeyIn(path: string): { readonly key: KeyObject; readonly keyType: number } {
  const pem = readNamedFile(path);
  const key = readPrivateKey(pem);
  const keyType = KEY_TYPES[key?.asymmetricKeyType ?? ''];
  const isLocked = /ENCRYPTED/.test(pem.toString('latin1'));
  pem.fill(0);
  const bits = key?.asymmetricKeyDetails?.modulusLength ?? LEAST_RSA_BITS;
  if (bits < LEAST_RSA_BITS)
    throw unusable(path, `contains an RSA key of ${bits} bits, which HSMs in FIPS mode refuse`);
  if (key !== null && keyType !== undefined) return { key, keyType };
  throw unusable(
    path,
    isLocked
      ? 'is protected with a password, which importPrivateKey does not support'
      : 'does not contain an RSA or EC private key in PEM',
  );
}

function readPrivateKey(pem: Buffer): KeyObject | null {
  try {
    return createPrivateKey({ key: pem, format: 'pem' });
  } catch {
    return null;
  }
}

const importPrivateKey = kmuCommand({
  name: 'importPrivateKey',
  summary: 'import a private key in plaintext from a PEM file',
  flags: { l: flag.text.required('label'), f: flag.text.required('PEM file'), ...WRAPPING_FLAGS, ...OWNED_FLAGS },
  async run(k, flags) {
    checkCreation(k, flags);
    const { key, keyType } = privateKeyIn(flags.f);
    const plain = key.export({ format: 'der', type: 'pkcs8' });
    k.margin(`BER encoded key length is ${plain.length}`);
    await importPlain(k, flags, plain, { keyClass: CKO.PRIVATE_KEY, keyType, noun: 'Private' });
  },
});

const exportPrivateKey = kmuCommand({
  name: 'exportPrivateKey',
  summary: 'write a private key in plaintext to a PEM file',
  flags: EXPORT_FLAGS,
  async run(k, flags) {
    const { out } = flags;
    const der = await exportPlain(k, flags, CKO.PRIVATE_KEY, 'private');
    const pem = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' }).export({ format: 'pem', type: 'pkcs8' });
    der.fill(0);
    k.returned('Cfm3UnWrapHostKey');
    writeNamedFile(out, pem);
    k.margin(`PEM formatted private key is written to ${out}`);
    k.terminal.note(`${out} contains the private key in plaintext, without a password.`);
  },
});

export const KEY_FILE_COMMANDS = [exportPubKey, importPubKey, importPrivateKey, exportPrivateKey, imSymKey, exSymKey];
