/** Makes a simulated YubiHSM look like a real one. Its only authentication key is that of the factory. */

import {
  AES_ALGORITHM,
  algorithmOfCurve,
  HMAC_ALGORITHM,
  RSA_ALGORITHM,
  WRAP_ALGORITHM,
} from '../../adapters/yubihsm/objects/key-model.ts';
import { capabilitiesFor, rightsFromText } from '../../adapters/yubihsm/objects/rights.ts';
import { objectIdOf } from '../../adapters/yubihsm/wire/object-names.ts';
import { ALL_DOMAINS, isObjectTypeName, OBJECT_TYPE, ORIGIN } from '../../adapters/yubihsm/wire/objects.ts';
import { encodeHmacBody } from '../../adapters/yubihsm/wire/wrapped-object.ts';
import type { TwinBuilder, TwinKey, TwinOriginal } from '../../device/twin.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { seededRandom } from '../planned-faults.ts';
import { DeviceState, type StoredObject } from './device-state.ts';
import { factoryKey } from './factory-reset.ts';
import type { YubiHsmFault } from './faults.ts';
import { FIRMWARE_LEVELS } from './firmware.ts';
import { materialFromPkcs8 } from './key-material.ts';

export const YUBIHSM_TWIN: TwinBuilder = {
  lacking: 'An inventory does not show the rights of the login, so the simulated login has all capabilities.',
  settings: ({ description: { firmware }, callMs, faults }) => {
    const level = FIRMWARE_LEVELS.find((each) => firmware.startsWith(each));
    return {
      ...(level === undefined ? {} : { firmware: level }),
      faults: [
        ...(faults === null ? [] : plannedFaults(faults)),
        ...(callMs === 0 ? [] : [{ command: '*', kind: 'delay', ms: callMs }]),
      ],
    };
  },
  async store({ state }, keys) {
    putObjects(
      state,
      keys.flatMap((key) => objectLike(key) ?? []),
    );
  },
  async furnish({ state, surroundings: { loginDomains = ALL_DOMAINS } }) {
    putObjects(state, [{ ...factoryKey(), domains: loginDomains }]);
    return [];
  },
};

function putObjects(state: string, objects: readonly StoredObject[]): void {
  const device = new DeviceState(state);
  try {
    device.commit(objects.map((object) => ({ kind: 'put', object })));
  } finally {
    device.close();
  }
}

function plannedFaults({ seed, keys }: NonNullable<TwinOriginal['faults']>): readonly YubiHsmFault[] {
  const random = seededRandom(seed);
  const fault = (command: string, kind: YubiHsmFault['kind']): YubiHsmFault => ({
    command,
    kind,
    nth: 2 + Math.floor((random() * keys) / 2),
  });
  return [
    fault('import-wrapped', 'lose-reply'),
    fault('import-wrapped', 'drop-before'),
    fault('export-wrapped', 'lose-reply'),
    fault('export-wrapped', 'outer-error'),
  ];
}

/** Null for public keys, which are no objects of their own, and for objects that are not keys. */
function objectLike({ record, material }: TwinKey): StoredObject | null {
  // The adapter writes the handle as `asymmetric-key/0100`, and with `/public` behind it for the public key.
  const [typeName = '', , half] = record.handle.split('/');
  const id = objectIdOf(record.id);
  const isWrapKey = typeName === 'wrap-key';
  const algorithm = algorithmLike(record, isWrapKey);
  if (half !== undefined || !isObjectTypeName(typeName) || id === undefined || algorithm === undefined) return null;
  const stored = materialLike(record, algorithm, material);
  if (stored === null) return null;
  const type = OBJECT_TYPE[typeName];
  const { attributes } = record;
  const rights = rightsFromText(record.rights);
  return {
    type,
    id,
    label: new Uint8Array(Buffer.from(record.locator.label, 'hex')),
    domains: rights?.domains ?? ALL_DOMAINS,
    capabilities: rights?.capabilities ?? capabilitiesFor(record.type, attributes).capabilities,
    delegated: rights?.delegated ?? 0n,
    algorithm,
    sequence: 0,
    origin: attributes.local === true ? ORIGIN.generated : ORIGIN.imported,
    material: stored,
  };
}

function algorithmLike({ class: keyClass, type, bits, curve }: KeyRecord, isWrapKey: boolean): number | undefined {
  if (curve !== undefined) return algorithmOfCurve(curve);
  if (type === 'aes') return (isWrapKey ? WRAP_ALGORITHM : AES_ALGORITHM)[bits];
  if (type === 'rsa') return keyClass === 'private' ? RSA_ALGORITHM[bits] : undefined;
  return type === 'generic-secret' ? HMAC_ALGORITHM[bits] : undefined;
}

function materialLike(
  { class: keyClass, type }: KeyRecord,
  algorithm: number,
  material: Uint8Array,
): Uint8Array | null {
  if (keyClass !== 'secret') return materialFromPkcs8(algorithm, material);
  return type === 'generic-secret' ? encodeHmacBody(algorithm, material) : material;
}
