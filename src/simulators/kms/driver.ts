/**
 * The driver `simulated` of the adapter kms. The AWS SDK talks to the simulated service in this process, without a
 * socket.
 */
import type { KMSClientConfig } from '@aws-sdk/client-kms';
import type { OpenedTransport } from '../../adapters/kms/open-device.ts';
import { ACCOUNT, REGION, readQuotas, readRegion, SHARED_SETTINGS } from '../../adapters/kms/settings.ts';
import type { ClientOptions } from '../../adapters/kms/transport.ts';
import type { DeviceSettings, Driver } from '../../device/adapter.ts';
import { readNumber, readText } from '../../device/kit/setting-values.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { ANYTHING, type ObjectShape, optional, withDefault } from '../../primitives/schema/shape.ts';
import { FAULT_SEED } from '../planned-faults.ts';
import { STATE_SETTING } from '../state-file.ts';
import { KMS_FAULTS_SHAPE, type KmsFault, readKmsFaults } from './faults.ts';
import type { KmsService } from './kms-service.ts';
import { KMS_TWIN } from './twin.ts';

const SETTINGS: ObjectShape = {
  kind: 'object',
  fields: {
    state: STATE_SETTING,
    region: withDefault(REGION, 'eu-west-1'),
    account: optional({ ...ACCOUNT, description: 'the account number' }),
    'policy-account': optional({
      ...ACCOUNT,
      description:
        'in a rehearsal, the number of your real account. The simulator treats this number in a key policy as its own account',
    }),
    signatures: optional({
      kind: 'enum',
      values: ['off', 'format', 'full'],
      description: 'how the signatures of requests are checked',
    }),
    tokens: optional({
      kind: 'enum',
      values: ['strict', 'lenient'],
      description: 'strict: only the newest import token of a key is valid, and only once',
    }),
    rates: optional({
      kind: 'enum',
      values: ['ignore', 'enforce'],
      description: 'enforce: requests above the quotas get ThrottlingException',
    }),
    'service-quotas': optional({
      kind: 'map',
      of: { kind: 'number' },
      keyPattern: '^[A-Z][A-Za-z]+$',
      description: 'like quotas, but only the simulator knows them, and keyferry does not',
    }),
    'iam-policy': optional({
      kind: 'map',
      of: ANYTHING,
      description: 'the IAM policy of the caller. With it, the simulator checks the permissions of each call',
    }),
    'wrapping-keys': optional({
      kind: 'integer',
      minimum: 1,
      maximum: 1000,
      description:
        'the simulator reuses this many wrapping keys of each size. By default, it generates a new wrapping key for every request, as AWS KMS does',
    }),
    faults: optional(KMS_FAULTS_SHAPE),
    'fault-seed': FAULT_SEED,
    ...SHARED_SETTINGS,
  },
};

/**
 * For this many milliseconds after a key was created, a denied call is retried. The real service needs up to a minute
 * until a new key policy works. The simulated service denies a call only because of a planned fault.
 */
const POLICY_DELAY_MS = 500;

export const simulatedKms: Driver = {
  settings: SETTINGS,
  twin: KMS_TWIN,
  async open(settings, context) {
    const { openKmsDevice } = await import('../../adapters/kms/open-device.ts');
    return await openKmsDevice(await openService(settings), settings, context);
  },
};

async function openService({ name, values }: DeviceSettings): Promise<OpenedTransport> {
  const [{ openKmsService }, { openTransport }] = await Promise.all([
    import('./kms-service.ts'),
    import('../../adapters/kms/transport.ts'),
  ]);
  const accessKeyId = 'KEYFERRYSIMULATED';
  const secretAccessKey = 'of the simulated service';
  /** The services of an account find each other's keys in the state folder. */
  const clientIn = async (region: string): Promise<ClientOptions & { readonly account: string }> => {
    const service = await openKmsService({
      stateDir: readText(values, 'state') ?? null,
      region,
      signatures: (readText(values, 'signatures') ?? 'full') as 'off' | 'format' | 'full',
      credentials: { [accessKeyId]: secretAccessKey },
      faults: { faults: faultsOf(values.faults), seed: readNumber(values, 'fault-seed') },
      rates: readText(values, 'rates') === 'enforce' ? 'enforce' : 'ignore',
      quotas: { ...readQuotas(values), ...readQuotas(values, 'service-quotas') },
      iamPolicy: await iamPolicyOf(name, values['iam-policy']),
      tokens: readText(values, 'tokens') === 'lenient' ? 'lenient' : 'strict',
      account: readText(values, 'account'),
      policyAccount: readText(values, 'policy-account'),
      poolSize: readNumber(values, 'wrapping-keys'),
    });
    const config: KMSClientConfig = {
      region,
      credentials: { accessKeyId, secretAccessKey },
      // Set explicitly, so that no environment variable can send requests to another host.
      endpoint: `https://kms.${region}.amazonaws.com`,
      requestHandler: inProcessHandler(service),
    };
    return { config, onClose: () => service.close(), elsewhere: clientIn, account: service.account };
  };
  const { account, ...options } = await clientIn(readRegion(values));
  return { transport: await openTransport(options), account, driver: 'simulated', policyDelayMs: POLICY_DELAY_MS };
}

/** Rejects with `devices-invalid` if the setting is no policy. */
async function iamPolicyOf(device: string, setting: unknown): Promise<string | undefined> {
  if (setting === undefined) return undefined;
  const { readStatements } = await import('./key-policy.ts');
  const text = JSON.stringify(setting);
  try {
    readStatements(text, 'iam');
  } catch (error) {
    throw new KeyferryError('devices-invalid', `${device}: iam-policy is not valid. ${(error as Error).message}`);
  }
  return text;
}

const faultsOf = (setting: unknown): readonly KmsFault[] =>
  Array.isArray(setting) ? readKmsFaults(setting as readonly Readonly<Record<string, unknown>>[]) : [];

interface SdkRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: unknown;
}

function bytesOf(body: unknown): Uint8Array {
  if (body instanceof Uint8Array) return body;
  if (typeof body === 'string') return Buffer.from(body, 'utf8');
  return new Uint8Array(0);
}

/**
 * Lets the AWS SDK call the simulated service without a socket. Requests arrive signed and serialised, as they would
 * over the network.
 */
export function inProcessHandler(service: Pick<KmsService, 'respond'>): NonNullable<KMSClientConfig['requestHandler']> {
  return {
    metadata: { handlerProtocol: 'http/1.1' },
    async handle(request: SdkRequest) {
      const headers = Object.fromEntries(
        Object.entries(request.headers).map(([name, value]) => [name.toLowerCase(), value]),
      );
      const { method, path } = request;
      const { status, ...answer } = await service.respond({ method, path, headers, body: bytesOf(request.body) });
      return { response: { statusCode: status, headers: { ...answer.headers }, body: answer.body } };
    },
    updateHttpClientConfig() {},
    httpHandlerConfigs: () => ({}),
    destroy() {},
  } as NonNullable<KMSClientConfig['requestHandler']>;
}
