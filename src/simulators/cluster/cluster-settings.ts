/** The settings of a simulated cluster in the devices file, and the users and PINs that follow from them. */
import { Secret } from '../../primitives/keys/secret.ts';
import { type Field, optional, withDefault } from '../../primitives/schema/shape.ts';
import { CLOUDHSM_PIN, type HsmType } from './cloudhsm-personality.ts';
import type { ClusterOptions } from './cluster.ts';
import { holdsCluster } from './cluster-store.ts';
import { HSM_FAULTS_SHAPE } from './hsm-faults.ts';

const NAME = { kind: 'string', pattern: '^[A-Za-z0-9_]{1,31}$' } as const;
const NAMES = { kind: 'list', of: NAME } as const;

/**
 * The settings of a simulated cluster. A new cluster has the users that the devices file names. They all have
 * SIMULATED_PASSWORD, except the user whose PIN is in the devices file.
 */
export const CLUSTER_FIELDS: Readonly<Record<string, Field>> = {
  nodes: optional({
    kind: 'union',
    description: 'the HSMs of a new simulated cluster: their number, or a list with id and address',
    of: [
      { kind: 'integer', minimum: 1, maximum: 28 },
      {
        kind: 'list',
        of: {
          kind: 'object',
          fields: {
            id: { shape: { kind: 'integer', minimum: 0, maximum: 8191 }, required: true },
            address: { shape: { kind: 'string' }, required: true },
          },
        },
      },
    ],
  }),
  'key-availability-check': withDefault(
    { kind: 'boolean', description: 'a key can be used only when it is on two HSMs' },
    true,
  ),
  'create-object-minimum-nodes': optional({
    kind: 'integer',
    minimum: 1,
    maximum: 28,
    description: 'the number of HSMs that must be up when a key is created',
  }),
  officers: optional({
    ...NAMES,
    description: 'the officers of a new simulated cluster besides admin; repeat them in each entry for this cluster',
  }),
  'crypto-users': optional({
    ...NAMES,
    description: 'the crypto users of a new simulated cluster; repeat them in each entry for this cluster',
  }),
  'hsm-faults': optional(HSM_FAULTS_SHAPE),
  user: optional({ ...NAME, description: 'the crypto user who logs in if there is no pin; by default crypto_user' }),
  admin: optional({ ...NAME, description: 'the officer who logs in if there is no admin-pin; by default admin' }),
};

const SIMULATED_PASSWORD = 'simulated-password';
/** The first officer of a new cluster. */
const OFFICER = { type: 'PCO', name: 'admin', password: SIMULATED_PASSWORD } as const;

export type Values = Readonly<Record<string, unknown>>;

/** True if the devices file sets `nodes`, or if the state folder contains a cluster. */
export function isCluster(values: Values): boolean {
  if (values.nodes !== undefined) return true;
  return typeof values.state === 'string' && holdsCluster(values.state);
}

/**
 * The options of `openCluster` for a devices-file entry. `pin` is the `user:password` of the crypto user of a new
 * cluster.
 */
export function clusterOptions(
  values: Values,
  options: { readonly hsmType: HsmType; readonly pin: string | undefined },
): ClusterOptions {
  const [name = '', ...password] = (options.pin ?? simulatedPins(values).user.reveal()).split(':');
  const owner = { type: 'CU', name, password: password.join(':') } as const;
  const usersIn = (type: 'CO' | 'CU', setting: string) =>
    namesIn(values[setting]).map((each) =>
      each === name ? owner : { type, name: each, password: SIMULATED_PASSWORD },
    );
  const cryptoUsers = usersIn('CU', 'crypto-users');
  return {
    stateDir: typeof values.state === 'string' ? values.state : null,
    nodes: nodesOf(values.nodes),
    users: [OFFICER, ...usersIn('CO', 'officers'), ...cryptoUsers, ...(cryptoUsers.includes(owner) ? [] : [owner])],
    hsmType: options.hsmType,
    isFips: values.fips === true,
    checksAvailability: values['key-availability-check'] !== false,
    ...(typeof values['create-object-minimum-nodes'] === 'number'
      ? { createObjectMinimumNodes: values['create-object-minimum-nodes'] }
      : {}),
  };
}

function nodesOf(setting: unknown): ClusterOptions['nodes'] {
  if (Array.isArray(setting)) return setting as ClusterOptions['nodes'];
  const count = typeof setting === 'number' ? setting : 1;
  return Array.from({ length: count }, (_, server) => ({ id: server + 1, address: `10.0.${server + 1}.10` }));
}

const namesIn = (setting: unknown): readonly string[] => (Array.isArray(setting) ? setting.map(String) : []);

/** The PINs to use if the devices file contains none. */
export function simulatedPins(values: Values): { readonly user: Secret; readonly admin: Secret } {
  const admin = typeof values.admin === 'string' ? values.admin : OFFICER.name;
  return {
    user: new Secret(typeof values.user === 'string' ? `${values.user}:${SIMULATED_PASSWORD}` : CLOUDHSM_PIN),
    admin: new Secret(`${admin}:${SIMULATED_PASSWORD}`),
  };
}
