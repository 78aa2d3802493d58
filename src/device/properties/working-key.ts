/**
 * A working key is an old key that nobody can disable, so it works until it is destroyed. All keys of a YubiHSM are
 * such keys, and so are the PKCS#11 keys that are not modifiable, or whose device has `switch-off: false`.
 */
import { type KeyRecord, usesIn } from '../../primitives/keys/key-record.ts';

/** The field of `migration.yaml` that keeps `retire` away from working keys if it is false. */
export const WITHOUT_SWITCH_OFF = 'without-switch-off';

type Key = Pick<KeyRecord, 'attributes' | 'isOnFixedDevice'> & Partial<Pick<KeyRecord, 'class'>>;

/** A key without any use counts as disabled already. A data object can be read until it is destroyed. */
export const hasFixedUses = (key: Key): boolean =>
  key.class === 'data' ||
  ((key.attributes.modifiable === false || key.isOnFixedDevice === true) && usesIn(key.attributes).length > 0);

export const NO_WARNING = 'no failing application will warn of a forgotten user';
