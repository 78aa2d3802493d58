/** Reads and changes the keys in the folder of a simulated YubiHSM, without keyferry's adapter. */
import { createPublicKey, type KeyObject, randomBytes, X509Certificate } from 'node:crypto';
import { cpSync, rmSync } from 'node:fs';
import { ALGORITHM } from '../../src/adapters/yubihsm/wire/algorithms.ts';
import { type CapabilityName, capabilityMask, hasCapability } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { OBJECT_TYPE, ORIGIN } from '../../src/adapters/yubihsm/wire/objects.ts';
import { DeviceState, objectKey, type StoredObject } from '../../src/simulators/yubihsm/device-state.ts';
import { generateAsymmetric } from '../../src/simulators/yubihsm/key-material.ts';
import { openSimulatedYubiHsm } from '../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';
import { setAudit, sign } from '../support/yubihsm/working-keys.ts';
import { DeviceClient, loginAs, Refused, withId } from '../support/yubihsm/yubihsm-device-client.ts';
import { type DeviceContents, type DeviceKey, hex, type Use } from './device-keys.ts';
import { type KeySpec, PREFIX } from './themes.ts';

const USES: readonly (readonly [Use, CapabilityName])[] = [
  ['encrypt', 'encrypt-cbc'],
  ['decrypt', 'decrypt-cbc'],
  ['sign', 'sign-ecdsa'],
];

/** The length of an AES key. An EC key has three such parts: its private number, and the coordinates of its point. */
const KEY_BYTES = 32;

export function inState<Result>(dir: string, use: (state: DeviceState) => Result): Result {
  const state = new DeviceState(dir);
  try {
    return use(state);
  } finally {
    state.close();
  }
}

function publicKeyIn(material: Uint8Array): KeyObject {
  const x = Buffer.from(material).toString('base64url', KEY_BYTES, 2 * KEY_BYTES);
  const y = Buffer.from(material).toString('base64url', 2 * KEY_BYTES);
  return createPublicKey({ format: 'jwk', key: { kty: 'EC', crv: 'P-256', x, y } });
}

export const isApplicationKey = ({ type, label }: StoredObject): boolean =>
  type !== OBJECT_TYPE.opaque && Buffer.from(label).toString().startsWith(PREFIX);

export function yubiHsmKeyOf(object: StoredObject, certified: readonly KeyObject[] = []): DeviceKey {
  const { type, label, material, capabilities } = object;
  const publicKey = type === OBJECT_TYPE['asymmetric-key'] ? publicKeyIn(material) : null;
  return {
    label: Buffer.from(label).toString(),
    material: hex(material.subarray(0, KEY_BYTES)),
    uses: USES.flatMap(([use, capability]) => (hasCapability(capabilities, capability) ? use : [])),
    ciphers: ['aes-cbc', 'aes-cbc-nopad'],
    isExportable: hasCapability(capabilities, 'exportable-under-wrap'),
    hasFixedUses: true,
    publicKey,
    isCertified: certified.some((each) => publicKey?.equals(each)),
  };
}

export function readYubiHsm(dir: string): Pick<DeviceContents, 'keys' | 'logins'> {
  return inState(dir, ({ objects }) => {
    const all = [...objects.values()];
    const certified = all
      .filter(({ algorithm }) => algorithm === ALGORITHM['opaque-x509-certificate'])
      .map(({ material }) => new X509Certificate(material).publicKey);
    const keys = all.filter(isApplicationKey).map((object) => yubiHsmKeyOf(object, certified));
    const logins = all.filter(({ type }) => type === OBJECT_TYPE['authentication-key']).map(({ id }) => id);
    return { keys, logins };
  });
}

export function deleteFromYubiHsm(dir: string, label: string): void {
  inState(dir, (state) => {
    const named = [...state.objects.values()].filter((object) => Buffer.from(object.label).toString() === label);
    state.commit(named.map((object) => ({ kind: 'remove', object })));
  });
}

const idOf = ({ id }: KeySpec): number => Number.parseInt(id.padStart(4, '01'), 16);

export async function generateInYubiHsm(dir: string, label: string, spec: KeySpec): Promise<void> {
  // A new device gets its serial number and its authentication key when it is first opened.
  await (await openSimulatedYubiHsm({ stateDir: dir })).close();
  const isPair = spec.type === 'ec';
  const material = isPair ? await generateAsymmetric(ALGORITHM.ecp256) : randomBytes(KEY_BYTES);
  if (material === null || spec.type === 'generic-secret') throw new Error(`The fixture cannot generate ${label}.`);
  const uses: CapabilityName[] = isPair ? ['sign-ecdsa'] : ['encrypt-cbc', 'decrypt-cbc', 'encrypt-ecb', 'decrypt-ecb'];
  const object = {
    id: idOf(spec),
    type: OBJECT_TYPE[isPair ? 'asymmetric-key' : 'symmetric-key'],
    algorithm: isPair ? ALGORITHM.ecp256 : ALGORITHM.aes256,
    label: Buffer.from(label),
    material,
    capabilities: capabilityMask(spec.isExportable ? [...uses, 'exportable-under-wrap'] : uses),
    delegated: 0n,
    domains: 1,
    origin: ORIGIN.generated,
  };
  inState(dir, (state) => {
    const sequence = (state.sequences.get(objectKey(object.type, object.id)) ?? -1) + 1;
    state.commit([{ kind: 'put', object: { ...object, sequence } }]);
  });
}

const FACTORY_LOGIN = 1;
const APPLICATION_LOGIN = 9;
const AES_BLOCK_BYTES = 16;

async function inSession(dir: string, login: number, work: (client: DeviceClient) => Promise<unknown>): Promise<void> {
  const device = await openSimulatedYubiHsm({ stateDir: dir });
  try {
    await work(await DeviceClient.open(device, { id: login }));
  } finally {
    await device.close();
  }
}

/** Gives the application a login of its own, and enables the audit log for all commands. */
export const startAuditLog = (dir: string): Promise<void> =>
  inSession(dir, FACTORY_LOGIN, async (client) => {
    await loginAs(
      client,
      { id: APPLICATION_LOGIN, label: 'application', can: ['sign-ecdsa', 'encrypt-ecb'] },
      'password',
    );
    await setAudit(client, true);
  });

/** Signs or encrypts with the login of the application. */
export const useInYubiHsm = (dir: string, spec: KeySpec): Promise<void> =>
  inSession(dir, APPLICATION_LOGIN, (client) =>
    spec.type === 'ec'
      ? sign(client, idOf(spec))
      : client.call('encrypt-ecb', withId(idOf(spec), Buffer.alloc(AES_BLOCK_BYTES))),
  );

/** Decrypts with AES-CBC under each key that has the label. It uses a copy of the device, so the log shows no use. */
export async function decryptInYubiHsm(
  dir: string,
  { label, iv, bytes }: { readonly label: string; readonly iv: string; readonly bytes: Buffer },
): Promise<readonly Buffer[]> {
  const named = inState(dir, ({ objects }) =>
    [...objects.values()].filter((each) => Buffer.from(each.label).toString() === label),
  );
  const results: Buffer[] = [];
  const copy = temporaryFolder();
  cpSync(dir, copy, { recursive: true });
  await inSession(copy, FACTORY_LOGIN, async (client) => {
    for (const { id } of named) {
      try {
        results.push(
          Buffer.from(await client.call('decrypt-cbc', withId(id, Buffer.concat([Buffer.from(iv, 'hex'), bytes])))),
        );
      } catch (error) {
        if (!(error instanceof Refused)) throw error;
      }
    }
  }).finally(() => rmSync(copy, { recursive: true }));
  return results;
}
