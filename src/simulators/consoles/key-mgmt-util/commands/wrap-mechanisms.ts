/**
 * The wrapping mechanisms of wrapKey and unWrapKey, and AES key wrap for keys on the host. The meaning of the flags is
 * from the user guides of 2019 and 2023. The numbers of AES-GCM are from Alibaba Cloud's manual of the same tool.
 * Mechanisms 9 (3DES key wrap) and 12 are missing, because no source of the vendor names them.
 */
import { CLOUDHSM_CKM } from '../../../../adapters/cloudhsm/profile.ts';
import { CKG, CKM } from '../../../../adapters/pkcs11/module/constants.ts';
import type { Handle, Mechanism } from '../../../../adapters/pkcs11/module/cryptoki.ts';
import { unwrapBlocks, wrapBlocks } from '../../../../adapters/pkcs11/probes/key-wrap-format.ts';
import { readNamedFile } from '../../../named-files.ts';
import { type Flags, flag } from '../../command-flags.ts';
import { Misuse } from '../../command-line.ts';
import { type KmuSession, Refused } from '../kmu-session.ts';

export const MECHANISM_FLAGS = {
  noheader: flag.switch,
  m: flag.number.optional('wrapping mechanism'),
  t: flag.number.optional('hash of -m 7 and 8'),
  i: flag.text.optional('IV of -m 4 and 5, 16 hex digits'),
  aad: flag.text.optional('file with the additional data of -m 10 and 11'),
  iv_file: flag.text.optional('file for the IV of -m 10'),
  tag_size: flag.number.optional('tag bytes of -m 10 and 11'),
};

const PKCS5 = 4;
const ZERO_PADDING = 6;
const AES: Readonly<Record<number, number>> = {
  [PKCS5]: CLOUDHSM_CKM.AES_KEY_WRAP_PKCS5_PAD,
  5: CLOUDHSM_CKM.AES_KEY_WRAP_NO_PAD,
  [ZERO_PADDING]: CLOUDHSM_CKM.AES_KEY_WRAP_ZERO_PAD,
};
const RSA: Readonly<Record<number, number>> = { 7: CKM.RSA_AES_KEY_WRAP, 8: CKM.RSA_PKCS_OAEP };
const GCM_APART = 10;
const GCM_TOGETHER = 11;
const KNOWN =
  '4 (AES, PKCS#5 padding), 5 (AES, no padding), 6 (AES, zero padding), 7 (RSA-AES), 8 (RSA-OAEP), 10 (AES-GCM), 11 (CloudHSM AES-GCM)';

const SHA1 = 2;
const HASHES: Readonly<Record<number, { readonly hash: number; readonly mgf: number }>> = {
  [SHA1]: { hash: CKM.SHA_1, mgf: CKG.MGF1_SHA1 },
  3: { hash: CKM.SHA256, mgf: CKG.MGF1_SHA256 },
  4: { hash: CKM.SHA384, mgf: CKG.MGF1_SHA384 },
  5: { hash: CKM.SHA512, mgf: CKG.MGF1_SHA512 },
  6: { hash: CKM.SHA224, mgf: CKG.MGF1_SHA224 },
};

/** In bytes. The user guide allows 8 or more, and the standard has no sizes between 8 and 12. */
const TAG_SIZES: readonly number[] = [8, 12, 13, 14, 15, 16];
/** In hex (RFC 3394 §2.2.3.1). */
const DEFAULT_IV = 'a6a6a6a6a6a6a6a6';

type MechanismFlags = Flags<typeof MECHANISM_FLAGS>;

export interface WrapChoice {
  readonly mechanism: Mechanism;
  /**
   * For AES-GCM with the IV in a separate file: the path of that file. Null for all other mechanisms, and for files
   * with a header, which contain the IV.
   */
  readonly ivFile: string | null;
}

/**
 * Reads the mechanism from the flags. Throws Misuse for unknown numbers, for flags that do not fit together, and if -m
 * is missing in an edition without a default. Throws Refused if the HSMs would refuse the IV, and FileProblem if a file
 * cannot be read.
 */
export function wrapMechanism(k: KmuSession, flags: MechanismFlags, call: string): WrapChoice {
  const number = flags.m ?? (k.edition.hasDefaultWrapMechanism ? PKCS5 : null);
  if (number === null) throw new Misuse('-m is missing. This version of the client has no default wrapping mechanism.');
  const aes = AES[number];
  const rsa = RSA[number];
  const isGcm = number === GCM_APART || number === GCM_TOGETHER;
  if (aes === undefined && rsa === undefined && !isGcm)
    throw new Misuse(`-m ${number} is not supported. Choose one of ${KNOWN}.`);
  const rules: readonly (readonly [isAllowed: boolean, names: readonly (keyof MechanismFlags)[], partner: string])[] = [
    [rsa !== undefined, ['t'], '-m 7 and -m 8'],
    [aes !== undefined, ['i'], '-m 4 and -m 5'],
    [isGcm, ['aad', 'iv_file', 'tag_size'], '-m 10 and -m 11'],
    [number === GCM_APART, ['iv_file'], '-m 10'],
    [flags.noheader === true, ['i', 'iv_file', 'tag_size'], '-noheader'],
  ];
  for (const [isAllowed, names, partner] of rules) {
    const name = isAllowed ? undefined : names.find((each) => flags[each] !== undefined);
    if (name !== undefined) throw new Misuse(`-${name} works only with ${partner}.`);
  }
  if (aes !== undefined) {
    checkIv(flags.i, call, number);
    return { mechanism: { type: aes }, ivFile: null };
  }
  if (rsa !== undefined) {
    const hash = HASHES[flags.t ?? SHA1];
    if (hash !== undefined) return { mechanism: { type: rsa, parameter: { kind: 'oaep', ...hash } }, ivFile: null };
    throw new Misuse(
      `-t ${flags.t} is not supported. Choose 2 (SHA-1), 3 (SHA-256), 4 (SHA-384), 5 (SHA-512), 6 (SHA-224).`,
    );
  }
  if (number === GCM_APART && flags.noheader && flags.iv_file === undefined) throw new Misuse('Missing: -iv_file.');
  return { mechanism: gcm(flags), ivFile: flags.iv_file ?? null };
}

/** The HSMs accept only the default IV of the algorithm (user guide, AES key wrapping). */
function checkIv(iv: string | undefined, call: string, number: number): void {
  if (iv === undefined) return;
  if (!/^(?:0x)?[0-9a-f]{16}$/i.test(iv)) throw new Misuse('-i needs 16 hex digits.');
  if (number === ZERO_PADDING) throw new Refused(call, 'with -m 6, the HSMs choose the IV themselves and accept none');
  if (!iv.toLowerCase().endsWith(DEFAULT_IV))
    throw new Refused(call, `with -m ${number}, the HSMs accept only the IV 0x${DEFAULT_IV.toUpperCase()}`);
}

function gcm({ tag_size: bytes = 16, aad }: MechanismFlags): Mechanism {
  if (!TAG_SIZES.includes(bytes)) throw new Misuse(`-tag_size ${bytes}: use 8, or 12 to 16.`);
  const data = aad === undefined ? new Uint8Array() : new Uint8Array(readNamedFile(aad));
  return { type: CLOUDHSM_CKM.AES_GCM, parameter: { kind: 'gcm', aad: data, tagBits: bytes * 8 } };
}

const ECB = { type: CKM.AES_ECB } as const;

/**
 * Wraps a plaintext on the host under a key in the HSM (RFC 3394). The HSM encrypts each block with one AES call. The
 * plaintext is padded to a multiple of 8 bytes as in PKCS#5. `iv` is in hex. imSymKey, exSymKey and aesWrapUnwrap
 * transfer keys in plaintext in this way.
 */
export async function wrapHostKey(k: KmuSession, key: Handle, plain: Uint8Array, iv = DEFAULT_IV): Promise<Uint8Array> {
  const { session } = k.loggedIn;
  const pad = 8 - (plain.length % 8);
  const padded = Buffer.concat([plain, Buffer.alloc(pad, pad)]);
  return await wrapBlocks(padded, (block) => k.module.encrypt(session, ECB, key, block), iv);
}

/** Null if the data was not wrapped under this key or with this IV. */
export async function unwrapHostKey(
  k: KmuSession,
  key: Handle,
  wrapped: Uint8Array,
  iv = DEFAULT_IV,
): Promise<Buffer | null> {
  if (wrapped.length < 16 || wrapped.length % 8 !== 0) return null;
  const { session } = k.loggedIn;
  const { check, plain } = await unwrapBlocks(wrapped, (block) => k.module.decrypt(session, ECB, key, block));
  const pad = plain.at(-1) ?? 0;
  const isSound =
    check === iv.toLowerCase() && pad >= 1 && pad <= 8 && plain.subarray(-pad).every((byte) => byte === pad);
  return isSound ? Buffer.from(plain.subarray(0, plain.length - pad)) : null;
}
