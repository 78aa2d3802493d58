/**
 * The driver `simulated` of the adapter cloudhsm. Without the setting `nodes`, the driver simulates one HSM with one
 * user. With `nodes`, it simulates a cluster whose users, sharing and quorum are managed through the same actions that
 * drive the vendor's tool.
 */

import { ToolRefusal } from '../../adapters/cloudhsm/admin/admin-tool.ts';
import { administeredDevice } from '../../adapters/cloudhsm/admin/administered-device.ts';
import { Administration, type NodeAgreement } from '../../adapters/cloudhsm/admin/administration.ts';
import {
  ADMIN_PIN,
  administrationOptions,
  adminPin,
  closingOnFailure,
  type OpenedCluster,
  rememberingSecrets,
} from '../../adapters/cloudhsm/admin/settings.ts';
import { CLOUDHSM_PROFILE } from '../../adapters/cloudhsm/profile.ts';
import type { Driver, KeyDevice } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { optional, path, withDefault } from '../../primitives/schema/shape.ts';
import { type ModuleRequest, openSimulated, SIMULATED_SETTINGS, type SourcedModule } from '../pkcs11/driver.ts';
import { cloudhsmPersonality, HSM_TYPES, type HsmType, KEY_LIMITS } from './cloudhsm-personality.ts';
import type { Divergence, SimulatedCluster } from './cluster.ts';
import { CLUSTER_FIELDS, clusterOptions, isCluster, simulatedPins, type Values } from './cluster-settings.ts';
import type { HsmFault } from './hsm-fault-plan.ts';
import { HsmRefusal } from './hsm-refusal.ts';
import { keyAttestation } from './key-attestation.ts';
import { openCluster } from './open-cluster.ts';
import { simulatedTool } from './tool/simulated-tool.ts';
import { CLOUDHSM_TWIN } from './twin.ts';

/** Opens a cluster and the PKCS#11 module of its crypto user. Closing the returned module closes the cluster. */
export async function openClusterModule(
  request: ModuleRequest,
  values: Values,
  hsmType: HsmType,
): Promise<SourcedModule & { readonly cluster: SimulatedCluster }> {
  const { label, pin, defects, faults, cryptoWorkers } = request;
  const cluster = await openCluster({
    ...clusterOptions(values, { hsmType, pin }),
    defects,
    label,
  }).catch((error: unknown) => {
    if (!(error instanceof HsmRefusal)) throw error;
    throw new KeyferryError('argument-invalid', `${request.name}: ${error.message}`, { device: request.name });
  });
  const hsmFaults = { ...faults, faults: (values['hsm-faults'] ?? []) as readonly HsmFault[] };
  const module = cluster.module({ faults, hsmFaults, cryptoWorkers });
  const { user } = simulatedPins(values);
  return { cluster, module, serial: cluster.serial, pin: user.reveal(), close: () => cluster.close() };
}

/** Simulated keys reach every HSM immediately, so a key that is missing in two reads does not exist. */
const SETTLE = { reads: 2, intervalMs: 10 } as const;

const hsmTypeOf = (setting: unknown): HsmType => HSM_TYPES.find((type) => type === setting) ?? 'hsm2m.medium';

export const simulatedCloudhsm: Driver = {
  settings: {
    ...SIMULATED_SETTINGS,
    fields: {
      ...SIMULATED_SETTINGS.fields,
      'hsm-type': withDefault(
        { kind: 'enum', values: HSM_TYPES, description: 'the HSM type, which decides how many keys fit' },
        'hsm2m.medium',
      ),
      fips: withDefault(
        { kind: 'boolean', description: 'the cluster is in FIPS mode, in which triple-DES keys only decrypt' },
        false,
      ),
      'certificate-storage': optional({
        kind: 'boolean',
        description:
          'true: the device can store 60 certificates, and limits their reads and writes as one HSM does. It has no effect if you set nodes',
      }),
      ...CLUSTER_FIELDS,
      'admin-pin': ADMIN_PIN,
      'attestation-root': optional(
        path(
          'the root certificate of valid attestations, in PEM; a simulated cluster writes its own to attestation-root.pem in its state folder',
        ),
      ),
    },
  },
  twin: CLOUDHSM_TWIN,
  async open(settings, openContext) {
    const context = rememberingSecrets(openContext);
    const { values } = settings;
    const hsmType = hsmTypeOf(values['hsm-type']);
    const limit = KEY_LIMITS[hsmType];
    let cluster: SimulatedCluster | null = null;
    const source = async (request: ModuleRequest) => {
      const opened = await openClusterModule(request, values, hsmType);
      cluster = opened.cluster;
      return opened;
    };
    // A simulated cluster has one slot, which devices files may also call 0.
    const slot = values.slot === 0 ? undefined : values.slot;
    const storesCertificates = values['certificate-storage'] === true && !isCluster(values);
    const device = await openSimulated({ ...settings, values: { ...values, slot } }, context, {
      profile: { ...CLOUDHSM_PROFILE, settle: SETTLE, ...(storesCertificates ? {} : { rates: {} }) },
      personality: (options) =>
        cloudhsmPersonality({ ...options, hsmType, isFips: values.fips === true, storesCertificates }),
      ...(isCluster(values) ? { source } : {}),
      ...(limit === null ? {} : { capabilities: { keyLimit: limit.keys } }),
    });
    return await withAdministration({ device, settings, context }, cluster);
  },
};

async function withAdministration(opened: OpenedCluster, cluster: SimulatedCluster | null): Promise<KeyDevice> {
  const { device, settings, context } = opened;
  const { name, values } = settings;
  const defaultPins = simulatedPins(values);
  const rootPath = typeof values['attestation-root'] === 'string' ? values['attestation-root'] : null;
  return await closingOnFailure(device, async () => {
    const lacking = 'to simulate a cluster, set nodes: in the devices file';
    if (cluster === null) return administeredDevice({ device, name, lacking, admin: null, hasOneUser: true });
    const user = values.pin === undefined ? defaultPins.user : await context.secret('pin');
    const admin = new Administration({
      ...(await administrationOptions(opened)),
      tool: simulatedTool(cluster),
      sessionCommand: `keyferry console cloudhsm-cli --device ${name}`,
      pins: { 'crypto-user': user, admin: (await adminPin(settings, context)) ?? defaultPins.admin },
      settle: SETTLE,
      nodes: clusterAgreement(cluster),
      attestation: keyAttestation({ cluster, device, name, pin: user, rootPath }),
    });
    return administeredDevice({ device, name, lacking, admin });
  });
}

export const clusterAgreement = (cluster: SimulatedCluster): NodeAgreement => ({
  count: cluster.nodes.length,
  check: () => cluster.syncCheck().map(inWords),
  down: () => cluster.nodes.filter((node) => !node.isUp).map(({ id }) => id),
  repair: (id) => {
    const from = cluster.nodes.find((node) => (id === null ? node.isUp : node.id === id));
    if (from === undefined) throw new ToolRefusal(`the cluster has no HSM ${id ?? 'that is up'}`);
    try {
      return cluster.repair(from).map(inWords);
    } catch (cause) {
      if (cause instanceof HsmRefusal) throw new ToolRefusal(cause.message, { cause });
      throw cause;
    }
  },
});

/** Example: `sharing of key 786433: HSM 3 shared with 7, HSM 4 shared with nobody`. */
function inWords({ what, subject, nodes }: Divergence): string {
  const descriptions = Object.entries(nodes).map(([id, words]) => `HSM ${id} ${words}`);
  return `${what === 'node' ? 'HSM' : `${what} of`} ${subject}: ${descriptions.join(', ')}`;
}
