/** With this function, the actions on parcels are declared. */
import { actionsOver } from '../../../device/kit/action.ts';
import type { Parcel } from '../parcel.ts';

export const parcelAction = actionsOver<Parcel>();
