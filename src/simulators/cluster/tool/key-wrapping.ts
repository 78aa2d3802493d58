/**
 * The commands that move keys: `key wrap …`, `key unwrap …`, and `key import pem` and `key generate-file` for public
 * keys. Their answers follow the user guide, `cloudhsm_cli-key-wrap-*`, `-key-unwrap-*`, `-key-import-pem` and
 * `-generate-file`.
 */
import { CLOUDHSM_CKM } from '../../../adapters/cloudhsm/profile.ts';
import { bytesOf } from '../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKG, CKK, CKM, CKO, CKR } from '../../../adapters/pkcs11/module/constants.ts';
import { CryptokiError, type Mechanism } from '../../../adapters/pkcs11/module/cryptoki.ts';
import { readNamedFile, unusable, writeNamedFile } from '../../named-files.ts';
import { publicTemplateFromPem, readPublicKey } from '../../pkcs11/key-components.ts';
import type { SimulatedCluster } from '../cluster.ts';
import { HsmRefusal } from '../hsm-refusal.ts';
import { submitApprovals } from './approvals.ts';
import { shownKey } from './describe-keys.ts';
import { withKeyContext } from './key-context.ts';
import { keyNamed, reference } from './key-filter.ts';
import { guardFlags, makeGuarded, templateOf } from './new-key-flags.ts';
import {
  allowFlags,
  type Command,
  flagValue,
  numberAt,
  requiredFlag,
  type ToolCall,
  type ToolWords,
  upNodes,
  usage,
} from './tool-call.ts';

interface WrapKind {
  readonly flags: readonly string[];
  /** Flags that only the unwrap command has. */
  readonly unwrapFlags?: readonly string[];
  mechanism(words: ToolWords): Mechanism;
  /** Splits the wrapped key into the parts that the tool prints in separate fields. */
  apart?(data: Uint8Array): { readonly fields: Readonly<Record<string, string>>; readonly data: Uint8Array };
  /** Joins these parts again before unwrapping. */
  together?(words: ToolWords, data: Uint8Array): Uint8Array;
}

const plain = (type: number): WrapKind => ({ flags: [], mechanism: () => ({ type }) });

const HASHES: Readonly<Record<string, { readonly hash: number; readonly mgf: number }>> = {
  sha1: { hash: CKM.SHA_1, mgf: CKG.MGF1_SHA1 },
  sha224: { hash: CKM.SHA224, mgf: CKG.MGF1_SHA224 },
  sha256: { hash: CKM.SHA256, mgf: CKG.MGF1_SHA256 },
  sha384: { hash: CKM.SHA384, mgf: CKG.MGF1_SHA384 },
  sha512: { hash: CKM.SHA512, mgf: CKG.MGF1_SHA512 },
};

/** The hash and the MGF must be given. The older tools have defaults for them. */
const hashed = (type: number): WrapKind => ({
  flags: ['hash-function', 'mgf'],
  mechanism(words) {
    const names = Object.keys(HASHES);
    const hash = HASHES[requiredFlag(words, 'hash-function')]?.hash;
    const mgf = HASHES[requiredFlag(words, 'mgf').replace(/^mgf1-/, '')]?.mgf;
    if (hash === undefined) throw usage(`${words.command}: --hash-function must be one of ${names.join(', ')}`);
    if (mgf === undefined) {
      throw usage(`${words.command}: --mgf must be one of ${names.map((name) => `mgf1-${name}`).join(', ')}`);
    }
    return { type, parameter: { kind: 'oaep', hash, mgf } };
  },
});

const IV_BYTES = 12;

function hexAt(words: ToolWords, name: string): Uint8Array {
  const text = requiredFlag(words, name);
  if (!/^0x(?:[0-9a-f]{2})+$/i.test(text)) throw usage(`${words.command}: --${name} needs bytes in hex, 0x…`);
  return bytesOf(text.slice(2));
}

/** The device chooses the IV and puts it in front of the ciphertext. */
const gcm: WrapKind = {
  flags: ['aad', 'tag-length-bits'],
  mechanism(words) {
    const aad = words.flags.has('aad') ? hexAt(words, 'aad') : new Uint8Array();
    const tagBits = numberAt(words, 'tag-length-bits');
    return { type: CLOUDHSM_CKM.AES_GCM, parameter: { kind: 'gcm', aad, tagBits } };
  },
};

/** Like `gcm`, but the tool prints the IV in a separate field. */
const gcmWithIv: WrapKind = {
  ...gcm,
  unwrapFlags: ['iv'],
  apart: (data) => ({
    fields: { iv: `0x${Buffer.from(data.subarray(0, IV_BYTES)).toString('hex')}` },
    data: data.subarray(IV_BYTES),
  }),
  together(words, data) {
    const iv = hexAt(words, 'iv');
    if (iv.length !== IV_BYTES) throw usage(`${words.command}: --iv needs ${IV_BYTES} bytes`);
    return new Uint8Array(Buffer.concat([iv, data]));
  },
};

const KINDS: Readonly<Record<string, WrapKind>> = {
  'aes-gcm': gcmWithIv,
  'cloudhsm-aes-gcm': gcm,
  'aes-no-pad': plain(CLOUDHSM_CKM.AES_KEY_WRAP_NO_PAD),
  'aes-pkcs5-pad': plain(CLOUDHSM_CKM.AES_KEY_WRAP_PKCS5_PAD),
  'aes-zero-pad': plain(CLOUDHSM_CKM.AES_KEY_WRAP_ZERO_PAD),
  'rsa-pkcs': plain(CKM.RSA_PKCS),
  'rsa-aes': hashed(CKM.RSA_AES_KEY_WRAP),
  'rsa-oaep': hashed(CKM.RSA_PKCS_OAEP),
};

const together = (data: Uint8Array) => ({ data, fields: {} });

const wrapKey =
  ({ flags, mechanism: read, apart = together }: WrapKind): Command =>
  async (words) => {
    const filters = ['payload-filter', 'wrapping-filter', 'payload-approval', 'wrapping-approval'];
    allowFlags(words, [...filters, 'path', ...flags]);
    const mechanism = read(words);
    const path = flagValue(words, 'path');
    return await withKeyContext(words, async (context) => {
      const payload = keyNamed(context, 'payload-filter');
      const wrapping = keyNamed(context, 'wrapping-filter');
      const uses = [
        { handle: payload.handle, service: 'key-management', file: flagValue(words, 'payload-approval') },
        { handle: wrapping.handle, service: 'key-management', file: flagValue(words, 'wrapping-approval') },
      ] as const;
      submitApprovals(context, uses);
      const { cluster, module, session } = context;
      const wrap = () => module.C_WrapKey(session, mechanism, wrapping.object, payload.object);
      const { data, fields } = apart(await whileAvailable(cluster, () => cluster.withApproval(session, uses, wrap)));
      if (path !== undefined) writeNamedFile(path, data, 'wx');
      return {
        payload_key_reference: reference(payload.handle),
        wrapping_key_reference: reference(wrapping.handle),
        ...fields,
        ...(path === undefined ? { wrapped_key_data: Buffer.from(data).toString('base64') } : {}),
      };
    });
  };

const ARRIVALS: Readonly<Record<string, { readonly class: number; readonly keyType: number }>> = {
  aes: { class: CKO.SECRET_KEY, keyType: CKK.AES },
  des3: { class: CKO.SECRET_KEY, keyType: CKK.DES3 },
  'generic-secret': { class: CKO.SECRET_KEY, keyType: CKK.GENERIC_SECRET },
  'rsa-private': { class: CKO.PRIVATE_KEY, keyType: CKK.RSA },
  'ec-private': { class: CKO.PRIVATE_KEY, keyType: CKK.EC },
};

const unwrapKey =
  ({ flags, unwrapFlags = [], mechanism: read, together: joined }: WrapKind): Command =>
  async (words) => {
    const ownFlags = ['filter', 'data-path', 'data', 'key-type-class', 'label', 'attributes', 'approval'];
    allowFlags(words, [...ownFlags, ...guardFlags(), ...flags, ...unwrapFlags]);
    const mechanism = read(words);
    requiredFlag(words, 'label');
    const kind = ARRIVALS[requiredFlag(words, 'key-type-class')];
    if (kind === undefined) {
      throw usage(`${words.command}: --key-type-class must be one of ${Object.keys(ARRIVALS).join(', ')}`);
    }
    const template = templateOf(words, { ...kind, label: 'label', attributes: 'attributes' });
    const bytes = wrappedData(words);
    const data = joined?.(words, bytes) ?? bytes;
    return await withKeyContext(words, async (context) => {
      const unwrapping = keyNamed(context);
      const uses = [
        { handle: unwrapping.handle, service: 'key-management', file: flagValue(words, 'approval') },
      ] as const;
      submitApprovals(context, uses);
      const { cluster, module, session } = context;
      const unwrap = () => module.C_UnwrapKey(session, mechanism, unwrapping.object, data, template);
      const key = await whileAvailable(cluster, () =>
        makeGuarded(context, () => cluster.withApproval(session, uses, unwrap)),
      );
      return { key: shownKey(context, key) };
    });
  };

function wrappedData(words: ToolWords): Uint8Array {
  const path = flagValue(words, 'data-path');
  const data = flagValue(words, 'data');
  if ((path === undefined) === (data === undefined)) throw usage(`${words.command}: give either --data-path or --data`);
  if (path !== undefined) return new Uint8Array(readNamedFile(path));
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(data ?? '')) throw usage(`${words.command}: --data is not base64`);
  return new Uint8Array(Buffer.from(data ?? '', 'base64'));
}

/** The real tool's error message for a key that is on only one HSM, as its users report it. */
const TOO_FEW_COPIES = 'Cannot perform the requested key operation as the key must be available on at least 2 HSMs';

async function whileAvailable<T>(cluster: SimulatedCluster, act: () => Promise<T>): Promise<T> {
  try {
    return await act();
  } catch (error) {
    if (error instanceof CryptokiError && error.value === CKR.FUNCTION_FAILED && upNodes(cluster).length < 2) {
      throw new HsmRefusal('too-few-copies', null, TOO_FEW_COPIES);
    }
    throw error;
  }
}

/** Maps the full name of a command, such as `key wrap rsa-oaep`, to the command. */
export const WRAP_COMMANDS: Readonly<Record<string, Command>> = Object.fromEntries(
  Object.entries(KINDS).flatMap(([name, kind]) => [
    [`key wrap ${name}`, wrapKey(kind)],
    [`key unwrap ${name}`, unwrapKey(kind)],
  ]),
);

const PUBLIC_KINDS: Readonly<Record<string, number>> = { 'rsa-public': CKK.RSA, 'ec-public': CKK.EC };

export async function importPem(call: ToolCall): Promise<unknown> {
  allowFlags(call, ['path', 'label', 'key-type-class', 'attributes']);
  const path = requiredFlag(call, 'path');
  requiredFlag(call, 'label');
  const keyType = PUBLIC_KINDS[requiredFlag(call, 'key-type-class')];
  if (keyType === undefined) {
    throw usage(`${call.command}: --key-type-class must be one of ${Object.keys(PUBLIC_KINDS).join(', ')}`);
  }
  const kind = { class: CKO.PUBLIC_KEY, keyType, label: 'label', attributes: 'attributes' };
  const template = templateOf(call, kind);
  const publicKey = publicTemplateFromPem(readNamedFile(path));
  if (publicKey?.keyType !== keyType) throw unusable(path, 'does not contain a public key of this type in PEM');
  return await withKeyContext(call, (context) => {
    const key = context.module.C_CreateObject(context.session, [...template, ...publicKey.numbers]);
    return { key: shownKey(context, key), message: 'Successfully imported key' };
  });
}

export async function generateFile(call: ToolCall): Promise<unknown> {
  allowFlags(call, ['encoding', 'path', 'filter']);
  const encoding = requiredFlag(call, 'encoding');
  if (encoding !== 'pem') {
    throw usage(`${call.command}: --encoding ${encoding} is not simulated; use pem, for public keys`);
  }
  const path = requiredFlag(call, 'path');
  await withKeyContext(call, (context) => {
    const key = readPublicKey(context.module, context.session, keyNamed(context).object);
    if (key === null) throw new HsmRefusal('key-class', null, 'only public keys can be written as PEM');
    writeNamedFile(path, key.export({ type: 'spki', format: 'pem' }), 'wx');
  });
  return { message: 'Successfully generated key file' };
}
