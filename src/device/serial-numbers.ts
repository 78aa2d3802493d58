/**
 * Serial numbers that do not identify a device. Equal numbers mean one device, because a key must never count as its
 * own copy. Only src/operations/devices/equal-serials.ts proves that there are two, and then gives each number a tag.
 */

/** NSS, tpm2-pkcs11 and Google's kmsp11 show this number for every token. */
export const ZERO_SERIAL = '0000000000000000';

/** NetHSM shows `unknown` without an administrator, and the software token of openCryptoki shows `123`. */
const CONSTANT_SERIALS: ReadonlySet<string> = new Set([ZERO_SERIAL, 'unknown', '123']);

export const isConstantSerial = (serial: string): boolean => CONSTANT_SERIALS.has(serial);

export const taggedSerial = (serial: string, tag: string): string => `${serial}#${tag}`;

/** Returns the number that the token itself shows. */
export function withoutTag(serial: string): string {
  const [shown = ''] = serial.split('#');
  return isConstantSerial(shown) ? shown : serial;
}

/**
 * The serial number of a Vault is `vault:CLUSTER:MOUNT`. A replica or a restored snapshot can show the same mount in
 * another cluster, so only the uuid of the mount counts.
 */
const withoutCluster = (serial: string): string => serial.replace(/^vault:.*:/, 'vault:');

/** True if a key on one of these devices must not count as a copy of a key on the other. */
export const isOneDevice = (serial: string, other: string): boolean => withoutCluster(serial) === withoutCluster(other);

export const hasTag = (serial: string): boolean => withoutTag(serial) !== serial;

/** wolfPKCS11 begins its numbers with zero bytes. People do not see them, but stored plans and ledgers have them. */
export const serialText = (serial: string): string => serial.replace(/^\0+/, '');

/** For messages about two devices with the same constant number. */
export const WAY_TO_TWO_DEVICES =
  'Make sure that the entries lead to two tokens, that one has a key which the other lacks, and that no object looks the same on both. If this state directory has known the number without a tag, finish its runs and use a new one. See docs/devices/pkcs11.md#equal-serial-numbers';
