/** The driver `simulated` of the adapter vault. The adapter talks to a simulated transit engine in this process. */
import { defineDriver } from '../../adapter.ts';
import { vaultWith } from '../../adapters/vault/adapter.ts';
import { Api } from '../../adapters/vault/api.ts';
import { typeOf } from '../../adapters/vault/keys.ts';
import { nameOf } from '../../adapters/vault/names.ts';
import { Transit } from '../../adapters/vault/transit.ts';
import type { Adapter, Driver, FillRequest } from '../../device/adapter.ts';
import type { TwinBuilder } from '../../device/twin.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { object, optional } from '../../primitives/schema/shape.ts';
import { STATE_SETTING } from '../state-file.ts';
import { rehearsedFaults, VAULT_FAULTS_SHAPE, type VaultFault, withFaults } from './faults.ts';
import { DEFAULT_RELEASE, TransitEngine } from './transit-engine.ts';

const SETTINGS = object({
  state: STATE_SETTING,
  product: optional({
    kind: 'enum',
    values: ['vault', 'openbao'],
    description: 'the server to simulate; default: vault',
  }),
  version: optional({ kind: 'string', description: `its release; default: ${DEFAULT_RELEASE.version}` }),
  faults: optional(VAULT_FAULTS_SHAPE),
});

function fill(engine: TransitEngine, { count, type, prefix, nonextractableShare, certificates }: FillRequest): number {
  if (type === 'aes-192' || type === 'des3')
    throw new KeyferryError('capability-missing', `Vault has no ${type} keys.`);
  if (certificates)
    throw new KeyferryError('capability-missing', 'Sample pairs in Vault get no certificates.', {
      hint: 'Leave out --certificates.',
    });
  const [, hmacBits] = /^hmac-(\d+)$/.exec(type) ?? [];
  const size = hmacBits === undefined ? {} : { key_size: Number(hmacBits) / 8 };
  const vaultType = type
    .replace(/^hmac-.*/, 'hmac')
    .replace(/^aes-(\d+)/, 'aes$1-gcm96')
    .replace(/^ec-/, 'ecdsa-');
  for (let number = 1, created = 0; created < count; number += 1) {
    const name = nameOf(`${prefix}${String(number).padStart(5, '0')}`);
    if (engine.key(name) !== undefined) continue;
    const isHeld = Math.floor((created + 1) * nonextractableShare) > Math.floor(created * nonextractableShare);
    engine.create(name, { type: vaultType, exportable: !isHeld, ...size });
    created += 1;
  }
  return count;
}

const TWIN: TwinBuilder = {
  lacking:
    'The simulated Vault has no policies, derived keys, ChaCha20 keys or minimum versions, so a rehearsal shows none of their effects.',
  settings: (original) => ({ faults: rehearsedFaults(original) }),
  async store({ state }, keys) {
    const engine = new TransitEngine(state);
    try {
      const versions = keys.map((key) => {
        const [, label = '', version = '1'] = /^(.*?)(?::v(\d+))?$/s.exec(key.record.label) ?? [];
        return { ...key, name: nameOf(label), version: Number(version) };
      });
      for (const { record, material, name } of versions.sort((one, other) => one.version - other.version)) {
        const keyClass = record.class;
        const type =
          keyClass === 'secret' || keyClass === 'private'
            ? typeOf({ ...record, class: keyClass, reason: undefined })
            : undefined;
        if (type === undefined) continue;
        const version = Buffer.from(material).toString('base64');
        const exportable = record.attributes.extractable === true;
        engine.update(name, (key) => ({ type, exportable, versions: [...(key?.versions ?? []), version] }));
      }
    } finally {
      engine.close();
    }
  },
};

export const simulatedVault: Driver = {
  settings: SETTINGS,
  twin: TWIN,
  async open(settings, context) {
    const { state, product, version = DEFAULT_RELEASE.version, faults = [] } = settings.values;
    const release = { product: product === 'openbao' ? product : 'vault', version: String(version) } as const;
    const engine = new TransitEngine(typeof state === 'string' ? state : null, release);
    const send = withFaults(faults as readonly VaultFault[], (request) => engine.respond(request));
    const simulated = defineDriver(SETTINGS, async (_settings, storeContext) => {
      const api = new Api({ send, close: () => engine.close() }, { token: null }, storeContext);
      return new Transit(api, { mount: 'transit', trust: 'simulated', sessions: 1 });
    });
    const driver = (vaultWith({ simulated }) as Adapter).drivers.simulated as Driver;
    return { ...(await driver.open(settings, context)), fill: async (request) => fill(engine, request) };
  },
};
