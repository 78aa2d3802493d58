/** Answers for the uses, restrictions and users of a key that was just read from an open device. */
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf, type DeviceConventions } from '../../device/conventions.ts';
import { withoutEncryption } from '../../device/properties/compare-keys.ts';
import { isReadable, type KeyRecord, type KeyRef } from '../../primitives/keys/key-record.ts';
import { HIDDEN, type Restrictions } from '../../primitives/keys/restrictions.ts';
import { CANNOT_HAVE, type CopyState, type Fact, known, type SureFact, type Users, type Uses } from './description.ts';

export const WITH_SHARING = { kcv: false, sharing: true };

/** CKM_RSA_PKCS and CKM_RSA_X_509, as records write them. With either, a key decrypts PKCS#1 v1.5. */
const PKCS1_MECHANISMS: readonly string[] = ['0x1', '0x3'];

/** Adds the properties that a new key has by other means than the old key may have them. */
export function restrictionsOn({ isToken, rsaPaddings }: DeviceConventions, record: KeyRecord): Restrictions {
  const { type, attributes, restrictions = {} } = record;
  const mechanisms = restrictions['allowed-mechanisms'];
  const refusesPkcs1 =
    (attributes.decrypt === false && attributes.unwrap !== true) ||
    rsaPaddings?.includes('rsa-pkcs1') === false ||
    (mechanisms !== HIDDEN && mechanisms?.split(', ').every((each) => !PKCS1_MECHANISMS.includes(each)));
  return {
    ...restrictions,
    ...(type === 'rsa' && refusesPkcs1 && { 'oaep-only': 'true' }),
    ...(!isToken && record.rights === undefined && { delegation: 'true' }),
    ...(isReadable(attributes) && { readable: 'true' }),
  };
}

export class StateOnDevice implements CopyState {
  readonly holder: BoundDevice;
  protected readonly conventions: DeviceConventions;
  protected readonly key: KeyRef;
  protected readonly record: KeyRecord;

  constructor(holder: BoundDevice, key: KeyRef, record: KeyRecord) {
    this.holder = holder;
    this.conventions = conventionsOf(holder.settings);
    this.key = key;
    this.record = record;
  }

  async uses(): Promise<SureFact<Uses>> {
    const { record, holder } = this;
    const isLimited = record.type === 'des3' && (await holder.device.onlyDecryptsTripleDes?.()) === true;
    return known(isLimited ? { ...record, attributes: withoutEncryption(record) } : record);
  }

  async restrictions(): Promise<SureFact<Restrictions>> {
    return known(restrictionsOn(this.conventions, this.record));
  }

  async users(): Promise<Fact<Users>> {
    const list = async (): Promise<readonly string[]> => {
      const { owners = [], users = [] } = (await this.holder.device.read(this.key, WITH_SHARING)).sharing ?? {};
      return [...owners, ...users];
    };
    return this.conventions.hasUsers ? known({ list }) : CANNOT_HAVE;
  }

  async hasChosenUses(): Promise<SureFact<boolean>> {
    return known(this.conventions.isToken === true);
  }
}
