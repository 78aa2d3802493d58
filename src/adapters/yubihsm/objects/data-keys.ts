/**
 * Decrypts data keys (DEKs) with the keys of the device: AES-ECB and AES-CBC with symmetric keys, RSA with asymmetric
 * keys, and AES-CCM with wrap keys. The device has neither AES-GCM nor AES key wrap for data.
 * https://docs.yubico.com/hardware/yubihsm-2/hsm-2-user-guide/hsm2-cmd-reference.html
 */
import { createHash } from 'node:crypto';
import type { HoldsKeks, ShowsPaddings } from '../../../device/abilities.ts';
import { withoutPadding } from '../../../primitives/formats/encrypted-data/data-cipher.ts';
import { formsOfKey, formsOfName } from '../../../primitives/keys/key-name.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import type { Command } from '../commands/command.ts';
import { ALGORITHM, type HashName, isCcmWrap, isRsa } from '../wire/algorithms.ts';
import { ByteWriter } from '../wire/bytes.ts';
import { type CapabilityName, hasCapability } from '../wire/capabilities.ts';
import { COMMAND } from '../wire/frame.ts';
import { OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import { isNamed, type YubiHsm } from '../yubihsm.ts';
import { objectInWords } from './key-model.ts';
import { keyObjects, locate, refOf } from './locate.ts';

interface Decryption {
  readonly command: keyof typeof COMMAND;
  readonly capability: CapabilityName;
  fits(key: ObjectInfo): boolean;
  /** The parts of the request that follow the id of the key. */
  parts(bytes: Uint8Array, iv: Uint8Array): readonly Uint8Array[];
}

const isSymmetric = ({ type }: ObjectInfo): boolean => type === OBJECT_TYPE['symmetric-key'];
const isRsaKey = ({ type, algorithm }: ObjectInfo): boolean =>
  type === OBJECT_TYPE['asymmetric-key'] && isRsa(algorithm);
const alone = (bytes: Uint8Array): readonly Uint8Array[] => [bytes];

const CBC: Decryption = {
  command: 'decrypt-cbc',
  capability: 'decrypt-cbc',
  fits: isSymmetric,
  parts: (bytes, iv) => [iv, bytes],
};

/** The request ends with the digest of the label, which is empty. */
const oaep = (hash: HashName): Decryption => ({
  command: 'decrypt-oaep',
  capability: 'decrypt-oaep',
  fits: isRsaKey,
  parts: (bytes) => [Uint8Array.of(ALGORITHM[`mgf1-${hash}`]), bytes, createHash(hash).digest()],
});

const DECRYPTIONS: Readonly<Record<string, Decryption>> = {
  'aes-ecb': { command: 'decrypt-ecb', capability: 'decrypt-ecb', fits: isSymmetric, parts: alone },
  'aes-cbc': CBC,
  'aes-cbc-nopad': CBC,
  'rsa-pkcs1': { command: 'decrypt-pkcs1', capability: 'decrypt-pkcs', fits: isRsaKey, parts: alone },
  'rsa-oaep-sha1': oaep('sha1'),
  'rsa-oaep-sha256': oaep('sha256'),
  'rsa-oaep-sha384': oaep('sha384'),
  'rsa-oaep-sha512': oaep('sha512'),
  'yubihsm-ccm': {
    command: 'unwrap-data',
    capability: 'unwrap-data',
    fits: ({ type, algorithm }) => type === OBJECT_TYPE['wrap-key'] && isCcmWrap(algorithm),
    parts: alone,
  },
};

const commandOf = ({ command }: Decryption): Command<{ id: number; data: Uint8Array }, Uint8Array> => ({
  code: COMMAND[command],
  effect: 'read',
  encode: ({ id, data }) => new ByteWriter().u16(id).bytes(data).toBytes(),
  decode: (reply) => new Uint8Array(reply),
});

/** A search reads every object, and thousands of files name the same few keys. Each use of a key locates it again. */
const FOUND = new WeakMap<YubiHsm, Map<string, readonly KeyRef[]>>();

export const forgetKeks = (hsm: YubiHsm): void => void FOUND.delete(hsm);

export async function keysNamed(hsm: YubiHsm, name: string): Promise<readonly KeyRef[]> {
  const known = FOUND.get(hsm) ?? new Map<string, readonly KeyRef[]>();
  FOUND.set(hsm, known);
  const forms = formsOfName(name);
  const hasName = ({ locator }: KeyRef): boolean => formsOfKey(locator).some((form) => forms.includes(form));
  const keys = known.get(name) ?? (await keyObjects(hsm)).map((object) => refOf(hsm, object)).filter(hasName);
  if (keys.length > 0) known.set(name, keys);
  return keys;
}

/** Returns the paddings that the key permits, and whose algorithms are among `enabled`. */
function enabledPaddings(hsm: YubiHsm, key: ObjectInfo, enabled: readonly number[]): readonly string[] {
  if (!enabled.includes(key.algorithm)) return [];
  const isOn = (name: keyof typeof ALGORITHM): boolean => enabled.includes(ALGORITHM[name]);
  const may = (capability: CapabilityName): boolean => hasCapability(key.capabilities, capability);
  const paddings: string[] = [];

  // Before firmware 2.2, this padding has no algorithm of its own.
  const hasPkcs1 = isOn('rsa-pkcs1-decrypt') || !hsm.isFirmwareAtLeast(2, 2);
  if (isRsaKey(key) && may('decrypt-pkcs') && hasPkcs1) paddings.push('rsa-pkcs1');
  // An RSA wrap key uses OAEP to import objects.
  if (!may(isRsaKey(key) ? 'decrypt-oaep' : 'import-wrapped')) return paddings;
  for (const hash of ['sha1', 'sha256', 'sha384', 'sha512'] as const)
    if (isOn(`rsa-oaep-${hash}`) && isOn(`mgf1-${hash}`)) paddings.push(`rsa-oaep-${hash}`);
  return paddings;
}

export const holdsKeks = (hsm: YubiHsm): Pick<HoldsKeks, 'describeKek' | 'openDataKey'> & ShowsPaddings => ({
  async paddingsOf(key) {
    const { info } = await locate(hsm, key);
    const enabled = await hsm.enabledAlgorithms();
    return enabled && { paddings: enabledPaddings(hsm, info, enabled), isTried: false };
  },
  async describeKek(key) {
    const { info } = await locate(hsm, key);
    const own = Object.entries(DECRYPTIONS).filter(
      ([, { fits, capability }]) => fits(info) && hasCapability(info.capabilities, capability),
    );
    const isAllowed = ({ capability }: Decryption): boolean => hasCapability(hsm.authority.capabilities, capability);
    const lacking = new Set(own.flatMap(([, each]) => (isAllowed(each) ? [] : each.capability)));
    return {
      opens: own.flatMap(([name, each]) => (isAllowed(each) ? name : [])),
      permits: own.map(([name]) => name),
      seals: [],
      problem: lacking.size === 0 ? undefined : `needs an authentication key with ${[...lacking].join(' or ')}`,
    };
  },
  async openDataKey({ key, algorithm, bytes, iv }) {
    const { info } = await locate(hsm, key);
    const decryption = DECRYPTIONS[algorithm];
    if (decryption?.fits(info) !== true)
      throw hsm.fail('capability-missing', `the ${objectInWords(info)} cannot decrypt with ${algorithm}.`);
    const request = { id: info.id, data: Buffer.concat(decryption.parts(bytes, iv)) };
    try {
      const value = await hsm.call(
        commandOf(decryption),
        request,
        `decrypt a data key with the ${objectInWords(info)}`,
      );
      return algorithm === 'aes-cbc' ? withoutPadding(value, 16) : value;
    } catch (error) {
      if (isNamed(error, 'invalid-data', 'wrong-length')) return null;
      throw error;
    }
  },
});
