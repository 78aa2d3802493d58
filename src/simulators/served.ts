/**
 * The simulated devices that `keyferry simulator serve` can start on a loopback port.
 * The help text lists them, so each simulator is loaded only when it is started.
 */

import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import type { SignatureMode } from './kms/kms-service.ts';
import type { FirmwareLevel } from './yubihsm/firmware.ts';

export interface ServeRequest {
  /** 0: any free port. */
  readonly port: number;
  /** Null: the state is in memory and lost at the end. */
  readonly stateDir: string | null;
  /** The options of this simulator as the user wrote them. Options that the user left out are missing. */
  readonly options: Readonly<Record<string, string>>;
  readonly env: Readonly<Record<string, string | undefined>>;
}

export interface Served {
  /** The command prints these values as one line of JSON: `url` and other values that a client needs. */
  readonly facts: Readonly<Record<string, unknown>> & { readonly url: string };
  /** A message for the operator, written to stderr. */
  readonly note: string;
  /** May be called twice. */
  close(): Promise<void>;
}

export interface ServedSimulator {
  readonly summary: string;
  /** The options that this simulator supports in addition to port and state. */
  readonly takes: readonly string[];
  /** Rejects with KeyferryError, for example `usage`, `simulator-state` or `state-unsafe`. */
  serve(request: ServeRequest): Promise<Served>;
}

export const SERVED_SIMULATORS: Readonly<Record<string, ServedSimulator>> = {
  kms: {
    summary: 'AWS KMS, for the aws program and SDKs: pass the URL as the endpoint',
    takes: ['region', 'signatures'],
    serve: serveSimulatedKms,
  },
  yubihsm: {
    summary: "a YubiHSM 2 behind Yubico's connector, for yubihsm-shell and libyubihsm: pass the URL as the connector",
    takes: ['firmware'],
    serve: serveSimulatedYubiHsm,
  },
};

const DEFAULT_REGION = 'eu-west-1';
const REGION = /^[a-z]{2,4}(-[a-z]+)+-\d+$/;

async function serveSimulatedKms({ port, stateDir, options, env }: ServeRequest): Promise<Served> {
  const { serveKms } = await import('./kms/kms-server.ts');
  const { openKmsService } = await import('./kms/kms-service.ts');
  const region = options.region ?? DEFAULT_REGION;
  if (!REGION.test(region))
    throw new KeyferryError('usage', `"${region}" is not an AWS Region. An example is ${DEFAULT_REGION}.`);
  const signatures = signatureMode(options.signatures ?? 'format');
  const credentials = await credentialsOf(env);
  const service = await openKmsService({ stateDir, region, signatures, credentials });
  try {
    const server = await serveKms(service, { port });
    return {
      facts: {
        url: server.url,
        region,
        account: service.account,
        signatures,
        accessKeyId: Object.keys(credentials)[0],
      },
      note: `Simulated: AWS KMS of ${region}, account ${service.account}. Keys in it are not protected.`,
      close: async () => {
        await server.close();
        await service.close();
      },
    };
  } catch (error) {
    await service.close();
    throw error;
  }
}

function signatureMode(text: string): SignatureMode {
  if (text === 'off' || text === 'format' || text === 'full') return text;
  throw new KeyferryError('usage', `"${text}" is not a way to check signatures. Choose off, format or full.`);
}

/**
 * Uses the credentials in the environment variables of AWS clients. Without them, uses the example credentials of AWS's
 * documentation.
 */
async function credentialsOf({
  AWS_ACCESS_KEY_ID: id,
  AWS_SECRET_ACCESS_KEY: secret,
}: ServeRequest['env']): Promise<Readonly<Record<string, string>>> {
  if (id && secret) return { [id]: secret };
  return (await import('./kms/signature-v4.ts')).EXAMPLE_CREDENTIALS;
}

const DEFAULT_LEVEL: FirmwareLevel = '2.4';

async function serveSimulatedYubiHsm({ port, stateDir, options }: ServeRequest): Promise<Served> {
  const { serveConnector } = await import('./yubihsm/connector-server.ts');
  const { openSimulatedYubiHsm } = await import('./yubihsm/simulated-yubihsm.ts');
  const { FIRMWARE_LEVELS } = await import('./yubihsm/firmware.ts');
  const asked = options.firmware ?? DEFAULT_LEVEL;
  const firmware = FIRMWARE_LEVELS.find((level) => level === asked);
  if (firmware === undefined) {
    throw new KeyferryError(
      'usage',
      `The firmware "${asked}" is not simulated. Choose one of ${FIRMWARE_LEVELS.join(', ')}.`,
    );
  }
  const device = await openSimulatedYubiHsm({ stateDir, firmware });
  try {
    const connector = await serveConnector(device, { port });
    return {
      facts: { url: connector.url, serial: device.serial, firmware },
      note: `Simulated: YubiHSM 2 ${device.serial}, firmware ${firmware}. Keys in it are not protected.`,
      close: async () => {
        await connector.close();
        await device.close();
      },
    };
  } catch (error) {
    await device.close();
    throw error;
  }
}
