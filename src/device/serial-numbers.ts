/**
 * Serial numbers that do not identify a device. Equal numbers mean one device, because a key must never count as its
 * own copy. Only src/session/nss-databases.ts proves that there are two, and then gives each number a tag.
 */

/** NSS, tpm2-pkcs11 and Google's kmsp11 show this number for every token. */
export const ZERO_SERIAL = '0000000000000000';

/** NetHSM shows `unknown` without an administrator, and the software token of openCryptoki shows `123`. */
const CONSTANT_SERIALS: ReadonlySet<string> = new Set([ZERO_SERIAL, 'unknown', '123']);

export const isConstantSerial = (serial: string): boolean => CONSTANT_SERIALS.has(serial);

const TAGGED = `${ZERO_SERIAL}#`;

export const taggedSerial = (tag: string): string => TAGGED + tag;

export const hasTag = (serial: string): boolean => serial.startsWith(TAGGED);

/** Returns the number that the token itself shows. */
export const withoutTag = (serial: string): string => (hasTag(serial) ? ZERO_SERIAL : serial);

/** wolfPKCS11 begins its numbers with zero bytes. People do not see them, but stored plans and ledgers have them. */
export const serialText = (serial: string): string => serial.replace(/^\0+/, '');

/** For messages about two devices with the same constant number. */
export const WAY_TO_TWO_DEVICES =
  'keyferry tells apart only local NSS databases, in a state directory that has not known them as one device. Otherwise, move the keys with "keyferry run to-hsm", compare them with "keyferry verify", and replace and retire keys with the tools of the vendor';
