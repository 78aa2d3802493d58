/** write-public-key for a YubiHSM. */
import { writePublicKeyBy } from '../../../device/kit/successors/write-public-key.ts';
import { spkiOf } from '../objects/fingerprints.ts';
import { locate } from '../objects/locate.ts';
import type { YubiHsm } from '../yubihsm.ts';

export const writePublicKey = writePublicKeyBy<YubiHsm>(async (hsm, ref) => await spkiOf(hsm, await locate(hsm, ref)));
