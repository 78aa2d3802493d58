/** Answers for the uses, restrictions and users of a key that was just read from an open device. */
import type { BoundDevice } from '../../device/adapter.ts';
import { conventionsOf, type DeviceConventions } from '../../device/conventions.ts';
import type { KeyRecord, KeyRef } from '../../primitives/keys/key-record.ts';
import type { Restrictions } from '../../primitives/keys/restrictions.ts';
import { CANNOT_HAVE, type CopyState, type Fact, known, type SureFact, type Users, type Uses } from './description.ts';

export const WITH_SHARING = { kcv: false, sharing: true };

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
    return known(this.record);
  }

  async restrictions(): Promise<SureFact<Restrictions>> {
    return known(this.record.restrictions ?? {});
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
