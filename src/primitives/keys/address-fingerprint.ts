/**
 * The fingerprint of a public wrapping key, which one person reads to another over the phone. Somebody who replaces the
 * key on its way would get every key that is wrapped with it. Two forms say where the private key is:
 * - `hsm`: keyferry has seen that the private key was generated in a device and is non-exportable.
 * - `file`: nobody knows. These are the first digits that `openssl pkey -pubin -outform DER | sha256sum` prints.
 */
import { createHash } from 'node:crypto';

/** The name of the file with the public key, in the folder that people carry. */
export const ADDRESS_FILE = 'to.pem';

/** The line in that file which says that a simulator has the private key. Readers of PEM skip it. */
export const simulatorLine = (name: string): string => `The private key is in the simulator ${name}\n`;
export const simulatorIn = (text: string): string | undefined =>
  /The private key is in the simulator (\S+)/.exec(text)?.[1];

export type Keeper = 'hsm' | 'file';

/** 128 bits. Nobody can make another key with the same digits. */
const DIGITS = 32;
const PREFIX: Readonly<Record<Keeper, string>> = {
  hsm: 'keyferry: generated in a device, never exportable\n',
  file: '',
};

const digitsOf = (spki: Uint8Array, keeper: Keeper): string =>
  createHash('sha256').update(PREFIX[keeper]).update(spki).digest('hex').slice(0, DIGITS);

/** For example `b420-5e5d-c30e-cff9-02f1-7a3e-90bb-1c64`. */
export const addressFingerprint = (spki: Uint8Array, keeper: Keeper): string =>
  digitsOf(spki, keeper).replaceAll(/.{4}(?=.)/g, '$&-');

/** Returns the digits without what people put between them, or null if these are not all digits of a fingerprint. */
export function readFingerprint(text: string): string | null {
  const digits = text.replaceAll(/[\s:.\-\u2010-\u2015]/g, '').toLowerCase();
  // People may copy the whole digest that sha256sum prints.
  return /^([0-9a-f]{32}|[0-9a-f]{64})$/.test(digits) ? digits.slice(0, DIGITS) : null;
}

/**
 * Says where the private key is, or returns null if the fingerprint belongs to another public key. Compares all digits.
 */
export function keeperOf(spki: Uint8Array, fingerprint: string): Keeper | null {
  const digits = readFingerprint(fingerprint);
  return (['hsm', 'file'] as const).find((keeper) => digitsOf(spki, keeper) === digits) ?? null;
}
