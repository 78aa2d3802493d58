/**
 * Sends each call to AWS KMS through the SDK, which is loaded only when a device is opened. There are two clients,
 * because the SDK would also repeat CreateKey after a lost reply: one client repeats reads, the other sends every call
 * once.
 */
import type { KMSClientConfig } from '@aws-sdk/client-kms';
import { isLocalHost } from '../../primitives/encoding/local-host.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type Input, isRepeatable, type OperationName, type Output } from './operations.ts';
import { tracedOperation } from './traced-operation.ts';

export interface KmsTransport {
  call<N extends OperationName>(operation: N, input: Input<N>): Promise<Output<N>>;
  /**
   * Host and protocol of the last request, after the SDK applied its own configuration. Null before the first request.
   */
  readonly asked: { readonly host: string; readonly isEncrypted: boolean } | null;
  /**
   * How far the clock of AWS is ahead of this computer's, in milliseconds, as the last answers have shown. Negative: it
   * is behind.
   */
  readonly clockOffsetMs: number;
  /** Profile of the AWS configuration files. Absent: the SDK chooses one. */
  readonly profile?: string;
  /** Reaches another Region with the same credentials. Closes together with this transport. */
  inRegion(region: string): Promise<KmsTransport>;
  close(): Promise<void>;
}

export interface ClientOptions {
  readonly config: KMSClientConfig;
  /** Stops the service behind the client, if it runs in this process. */
  readonly onClose?: () => Promise<void>;
  /**
   * Returns the options for another Region. Throws a KeyferryError if the device cannot reach it. Absent: it reaches no
   * other one.
   */
  readonly elsewhere?: (region: string) => Promise<ClientOptions> | ClientOptions;
}

const READ_ATTEMPTS = 3;
/** Without a logger, the SDK prints warnings about the environment into the output of keyferry's commands. */
const QUIET = { trace() {}, debug() {}, info() {}, warn() {}, error() {} };

interface SentRequest {
  readonly hostname?: string;
  readonly port?: number;
  readonly protocol?: string;
}

const unprotectedEndpoint = (host: string): KeyferryError =>
  new KeyferryError(
    'devices-invalid',
    `Without TLS, others could replace the wrapping keys of the KMS endpoint ${host}; nothing was sent.`,
    { hint: 'Use https:// in the setting endpoint, and in AWS_ENDPOINT_URL or the profile if they name it.' },
  );

export async function openTransport({ config, onClose, elsewhere }: ClientOptions): Promise<KmsTransport> {
  const sdk = await import('@aws-sdk/client-kms');
  // Without `cacheMiddleware`, the SDK would put its middleware together again for each call.
  const shared = { logger: QUIET, cacheMiddleware: true, ...config };
  const repeating = new sdk.KMSClient({ ...shared, maxAttempts: READ_ATTEMPTS });
  const once = new sdk.KMSClient({ ...shared, maxAttempts: 1 });
  const others = new Map<string, Promise<KmsTransport>>();
  let asked: KmsTransport['asked'] = null;
  for (const client of [repeating, once]) {
    client.middlewareStack.add(
      (next) => async (args) => {
        const { hostname = '', port, protocol } = args.request as SentRequest;
        // A variable or a profile can name the endpoint too, so only the request shows it.
        if (protocol !== 'https:' && !isLocalHost(hostname)) throw unprotectedEndpoint(hostname);
        asked = { host: port === undefined ? hostname : `${hostname}:${port}`, isEncrypted: protocol === 'https:' };
        return await next(args);
      },
      { step: 'finalizeRequest', name: 'keyferryAskedHost' },
    );
  }
  return {
    ...(typeof config.profile === 'string' ? { profile: config.profile } : {}),
    get asked() {
      return asked;
    },
    get clockOffsetMs() {
      // Each client measures the difference for itself.
      const offsets = [repeating, once].map(({ config }) => config.systemClockOffset);
      return offsets.reduce((most, offset) => (Math.abs(offset) > Math.abs(most) ? offset : most));
    },
    async call<N extends OperationName>(operation: N, input: Input<N>): Promise<Output<N>> {
      // The SDK names each command class after its operation, for example `CreateKeyCommand`.
      const Command = sdk[`${operation}Command`] as unknown as new (input: Input<N>) => unknown;
      const client = isRepeatable(operation) ? repeating : once;
      const send = () => client.send(new Command(input) as never);
      return (await tracedOperation(config.region, operation, input, send)) as Output<N>;
    },
    async inRegion(region) {
      if (elsewhere === undefined)
        throw new KeyferryError('capability-missing', `This device does not reach AWS KMS in ${region}.`);
      const other = others.get(region) ?? Promise.resolve(region).then(elsewhere).then(openTransport);
      others.set(region, other);
      return await other;
    },
    async close() {
      repeating.destroy();
      once.destroy();
      for (const other of await Promise.allSettled(others.values()))
        if (other.status === 'fulfilled') await other.value.close();
      await onClose?.();
    },
  };
}
