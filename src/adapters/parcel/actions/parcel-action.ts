/** With this function, the actions on parcels are declared. */
import type { Finding } from '../../../device/adapter.ts';
import { actionsOver, block } from '../../../device/kit/action.ts';
import type { Parcel } from '../parcel.ts';

export const parcelAction = actionsOver<Parcel>();

/** Turns the error about one file into the finding that blocks its item. */
export const refusal = ({ name }: Parcel, { message }: Error): Finding =>
  block(message.replace(`${name}: `, '').replace(/\.$/, ''));
