/**
 * Says which parts of a migration keyferry can do on which devices. Records name only the adapter of a device, so these
 * functions need nothing else.
 */
import type { DeviceSettings } from './adapter.ts';

export type DeviceKind = Pick<DeviceSettings, 'adapter' | 'extends'>;

const PKCS11_ADAPTERS: readonly string[] = ['pkcs11', 'luna-classic', 'cloudhsm', 'parcel'];

const isToken = ({ adapter, extends: base }: DeviceKind): boolean =>
  base === 'pkcs11' || PKCS11_ADAPTERS.includes(adapter);

/** True if `retire` can take the uses of a key away. On other devices, an old key works until it is deleted. */
export const canSwitchOffKeys = (device: DeviceKind): boolean => isToken(device);

/** True if `retire` can destroy the old keys. Where it cannot switch them off first, the migration must consent. */
export const canRetireKeys = (device: DeviceKind): boolean => isToken(device) || device.adapter === 'yubihsm';

/** True if keyferry can re-encrypt whole files. Only such devices can also rewrap data keys without exposing them. */
export const canReencryptFiles = (from: DeviceKind, to: DeviceKind): boolean => isToken(from) && isToken(to);

/** True if keyferry can copy the certificates, public keys and data objects that no key takes along. */
export const canCopyObjects = (from: DeviceKind, to: DeviceKind): boolean => isToken(from) && isToken(to);

const WITH_OWN_FORMAT: readonly string[] = ['kms', 'vault'];

/** AWS KMS and Vault decrypt with an AES key only their own format of ciphertext. */
export const readsOnlyOwnFormat = (from: DeviceKind, to: DeviceKind): boolean =>
  WITH_OWN_FORMAT.includes(to.adapter) && to.adapter !== from.adapter;

/**
 * True if keys arrive on this kind of device without some of their certificates, whatever the operator chooses. AWS KMS
 * stores none, and Vault one chain for a key.
 */
export const leavesCertificates = ({ adapter }: DeviceKind): boolean => adapter === 'kms' || adapter === 'vault';
