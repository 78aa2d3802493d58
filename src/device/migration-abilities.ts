/**
 * Says which parts of a migration keyferry can do on which devices. Records name only the adapter of a device, so these
 * functions need nothing else.
 */
import { type Conventions, changesFormat, type DeviceConventions } from './conventions.ts';

export interface DeviceKind {
  readonly adapter: string;
  readonly extends?: string | undefined;
}

/** The adapters of keyferry whose devices have a PKCS#11 module. */
export const PKCS11_ADAPTERS: readonly string[] = ['pkcs11', 'luna-classic', 'cloudhsm'];

const isToken = ({ adapter, extends: base }: DeviceKind): boolean =>
  base === 'pkcs11' || adapter === 'parcel' || PKCS11_ADAPTERS.includes(adapter);

/** True if `retire` can take the uses of a key away. On other devices, an old key works until it is deleted. */
export const canSwitchOffKeys = (device: DeviceKind): boolean => isToken(device);

/** True if `retire` can destroy the old keys. Where it cannot disable them first, the migration must consent. */
export const canRetireKeys = (device: DeviceKind): boolean => isToken(device) || device.adapter === 'yubihsm';

/** True if keyferry can re-encrypt whole files. Only such devices can also rewrap data keys without exposing them. */
export const canReencryptFiles = (from: DeviceKind, to: DeviceKind): boolean => isToken(from) && isToken(to);

/** True if keyferry can copy the certificates, public keys and data objects that no key takes along. */
export const canCopyObjects = (from: DeviceKind, to: DeviceKind): boolean => isToken(from) && isToken(to);

/**
 * Repeats what adapters declare, for places that have only the name of one: records, the receipts of release 0.6, and
 * an adapter that extends one which is not loaded. A test compares this table with the adapters.
 */
const RECORDED_CONVENTIONS: ReadonlyMap<string | undefined, Conventions> = new Map([
  ['cloudhsm', { hasUsers: true }],
  [
    'kms',
    { hasAliases: true, hasFixedPurpose: true, mayLoseImports: true, ciphertextFormat: 'kms', certificates: 'none' },
  ],
  ['vault', { ciphertextFormat: 'vault', certificates: 'one-chain' }],
]);

export const inheritedConventions = (base: string | undefined): Conventions | undefined =>
  RECORDED_CONVENTIONS.get(base);

export function recordedConventions(device: DeviceKind): DeviceConventions {
  return { ...RECORDED_CONVENTIONS.get(device.adapter), ...(isToken(device) && { isToken: true }) };
}

/** True if an AES key on the device `to` cannot decrypt what it has encrypted on the device `from`. */
export const readsOnlyOwnFormat = (from: DeviceKind, to: DeviceKind): boolean =>
  changesFormat(recordedConventions(from), recordedConventions(to));
