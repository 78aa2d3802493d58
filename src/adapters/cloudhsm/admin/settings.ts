/**
 * Devices-file settings for the administration of a cluster, and the functions that create the administration from
 * them.
 */
import { existsSync } from 'node:fs';
import type { DeviceSettings, KeyDevice, OpenContext } from '../../../device/adapter.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';
import { parseDuration } from '../../../primitives/schema/duration.ts';
import { type Field, optional, program, withDefault } from '../../../primitives/schema/shape.ts';
import { CLOUDHSM_PROFILE } from '../profile.ts';
import { administeredDevice } from './administered-device.ts';
import { Administration, type AdministrationOptions } from './administration.ts';
import { type ClusterCheck, checkCluster, onCluster } from './chosen-cluster.ts';
import { nativeTool } from './native-tool.ts';

export const ADMIN_PIN: Field = optional({
  kind: 'opaque',
  type: 'secret',
  description:
    'The name and password of an admin, as user:password. Only the actions for users and for the quorum need it',
});

const DEFAULT_TOOL = '/opt/cloudhsm/bin/cloudhsm-cli';

export const NATIVE_ADMIN_FIELDS: Readonly<Record<string, Field>> = {
  'admin-pin': ADMIN_PIN,
  tool: withDefault(program('the program cloudhsm-cli'), DEFAULT_TOOL),
  'cluster-id': optional({
    kind: 'string',
    pattern: '^[A-Za-z0-9][A-Za-z0-9_-]*$',
    description:
      'the id of this cluster, such as cluster-1234567, if cloudhsm-cli or the module knows several clusters',
  }),
  'tool-timeout': optional({ kind: 'duration', description: 'the longest time for one command of cloudhsm-cli' }),
};

const DEFAULT_TIMEOUT_MS = 120_000;

/**
 * Keeps each secret after the first request. Both PKCS#11 and the tool need `pin`, but the operator should enter it
 * only once.
 */
export function rememberingSecrets(context: OpenContext): OpenContext {
  const secrets = new Map<string, Promise<Secret>>();
  return {
    ...context,
    secret: (setting) => {
      const secret = secrets.get(setting) ?? context.secret(setting);
      secrets.set(setting, secret);
      return secret;
    },
  };
}

export interface OpenedCluster {
  readonly device: KeyDevice;
  readonly settings: DeviceSettings;
  readonly context: OpenContext;
}

export async function withNativeAdministration({ device, settings, context }: OpenedCluster): Promise<KeyDevice> {
  const { values, name } = settings;
  const tool = typeof values.tool === 'string' ? values.tool : DEFAULT_TOOL;
  const timeoutMs = parseDuration(String(values['tool-timeout'] ?? '')) ?? DEFAULT_TIMEOUT_MS;
  const id = typeof values['cluster-id'] === 'string' ? values['cluster-id'] : undefined;
  const check: ClusterCheck = existsSync(tool)
    ? checkCluster({ tool, module: String(values.module), id })
    : { state: 'wrong', why: `${tool} does not exist; install the vendor's tool, or name it with tool:` };
  return await closingOnFailure(device, async () =>
    administeredDevice({
      device,
      name,
      lacking: check.state === 'wrong' ? check.why : '',
      doubt: check.state === 'unproven' ? check.why : null,
      admin:
        check.state !== 'wrong'
          ? new Administration({
              ...(await administrationOptions({ device, settings, context })),
              tool: onCluster(nativeTool({ device: name, path: tool, timeoutMs }), id),
              sessionCommand: `${tool} interactive${id === undefined ? '' : ` --cluster-id ${id}`}`,
              pins: { 'crypto-user': await context.secret('pin'), admin: await adminPin(settings, context) },
              settle: CLOUDHSM_PROFILE.settle,
              nodes: null,
            })
          : null,
    }),
  );
}

export async function administrationOptions({
  device,
  settings,
  context,
}: OpenedCluster): Promise<Pick<AdministrationOptions, 'device' | 'serial' | 'home' | 'retryPin'>> {
  const { serial } = await device.describe();
  return { device: settings.name, serial, home: context.home, retryPin: context.retryPin };
}

export const adminPin = async (settings: DeviceSettings, context: OpenContext): Promise<Secret | null> =>
  settings.values['admin-pin'] === undefined ? null : await context.secret('admin-pin');

export async function closingOnFailure(device: KeyDevice, make: () => Promise<KeyDevice>): Promise<KeyDevice> {
  try {
    return await make();
  } catch (error) {
    await device.close();
    throw error;
  }
}
