/** The actions that only read: find-keys, get-attributes, require-attribute and export-public-key. */
import { withName } from '../../../device/kit/action.ts';
import { exportPublicKeyBy } from '../../../device/kit/export-public-key.ts';
import { findKeysBy } from '../../../device/kit/find-keys.ts';
import { getAttributesBy } from '../../../device/kit/get-attributes.ts';
import { requireAttributeBy } from '../../../device/kit/require-attribute.ts';
import { checkValue, spkiOf } from '../objects/fingerprints.ts';
import { attributesOf, locatorOf, recordOf, whyNotExportable } from '../objects/key-model.ts';
import { inWords, keyObjects, locate, refOf } from '../objects/locate.ts';
import { idHex } from '../wire/object-names.ts';
import type { YubiHsm } from '../yubihsm.ts';
import { WANTED } from './arguments.ts';

export const findKeys = findKeysBy<YubiHsm>({
  order: 'ids',
  id: WANTED.id,
  locatorId: (id) => idHex(Number.parseInt(id, 16)),
  async find(hsm, isWanted) {
    const matches = (await keyObjects(hsm)).filter((object) => isWanted(locatorOf(hsm.serial, object)));
    matches.sort((one, other) => one.info.id - other.info.id || one.info.type - other.info.type);
    return matches.map((object) => refOf(hsm, object));
  },
});

export const getAttributes = getAttributesBy<YubiHsm>({
  types: 'aes, generic-secret, rsa, ec or other',
  bits: 'Key length in bits',
  async read(hsm, ref) {
    const object = await locate(hsm, ref);
    return recordOf(hsm.serial, object, { kcv: await checkValue(hsm, object) });
  },
});

export const requireAttribute = requireAttributeBy<YubiHsm>({
  inWords,
  lead: 'is not as wanted:',
  async look(hsm, ref, name) {
    const object = await locate(hsm, ref);
    const value = attributesOf(object)[name];
    return { value, why: name === 'extractable' && value === false ? whyNotExportable(object) : null };
  },
});

export const exportPublicKey = exportPublicKeyBy<YubiHsm>(async (hsm, ref) => ({
  spki: await spkiOf(hsm, await locate(hsm, ref)),
}));

export const getPublicKey = withName(exportPublicKey, 'get-public-key', 'Read the public key of a key from the device');
