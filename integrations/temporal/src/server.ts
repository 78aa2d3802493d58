/** Connects to Temporal with the SDK's environment configuration: `TEMPORAL_*` variables, or a profile in a TOML file. */
import { Client, Connection, isGrpcServiceError } from '@temporalio/client';
import { loadClientConnectConfig } from '@temporalio/envconfig';
import { EXIT, FleetError, messageOf } from './fleet-error.ts';

const CALL_TIMEOUT_MS = 30_000;
/** The gRPC statuses DEADLINE_EXCEEDED and UNAVAILABLE. */
const PASSING: readonly number[] = [4, 14];
const LOCAL_ADDRESS = /^(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/i;

export function serverSettings() {
  let settings: ReturnType<typeof loadClientConnectConfig>;
  try {
    settings = loadClientConnectConfig();
  } catch (error) {
    // The lines after the first quote the TOML file, which can hold an API key.
    throw new FleetError(
      `The settings for Temporal cannot be read (${messageOf(error).split('\n')[0]}); nothing was changed.`,
      'Correct the TEMPORAL_ variables or the profile.',
    );
  }
  const { connectionOptions, namespace = 'default' } = settings;
  // The SDK would fall back to localhost, where a forgotten test server could start a second fleet.
  if (!connectionOptions.address)
    throw new FleetError(
      'No Temporal server is named; nothing was changed.',
      'Set TEMPORAL_ADDRESS to HOST:PORT, or name a profile with TEMPORAL_PROFILE.',
    );
  const { address, tls, apiKey } = connectionOptions;
  const hasLogin = Boolean(apiKey) || (typeof tls === 'object' && Boolean(tls?.clientCertPair));
  // Whoever can send signals can approve a retirement, so a server that asks for no login is open to its whole network.
  if (!hasLogin && tls !== false && !LOCAL_ADDRESS.test(address))
    throw new FleetError(
      `Temporal at ${address} would get no login, so others could approve steps there too; nothing was changed.`,
      'Set TEMPORAL_API_KEY, or TEMPORAL_TLS_CLIENT_CERT_PATH and TEMPORAL_TLS_CLIENT_KEY_PATH. If only trusted people can reach the server, set TEMPORAL_TLS=false.',
    );
  return { connectionOptions, namespace };
}

/** The server has not answered, so a later attempt may succeed. */
export class NotConnected extends FleetError {}

/** `ifLost` says what may have changed if the server fails in the middle of the work. */
export async function withClient<Result>(
  connectSeconds: number,
  ifLost: string,
  work: (client: Client) => Promise<Result>,
): Promise<Result> {
  const { connectionOptions, namespace } = serverSettings();
  const unusable = (error: unknown, effect: string, Kind = FleetError): FleetError =>
    new Kind(
      `Temporal at ${connectionOptions.address}, namespace ${namespace}, cannot be used (${messageOf(error)}); ${effect}.`,
      'Check the server, and the address, namespace, TLS settings and API key. Then repeat the command.',
      EXIT.unreachable,
    );
  let connection: Connection | undefined;
  let isConnected = false;
  try {
    connection = await Connection.connect({ ...connectionOptions, connectTimeout: connectSeconds * 1000 });
    const client = new Client({ connection, namespace });
    // Without this call, a wrong namespace would look like a fleet that nobody has started.
    await withTimeout(client, () => client.workflowService.describeNamespace({ namespace }));
    isConnected = true;
    return await work(client);
  } catch (error) {
    // `connect` makes a first call, with which the server can refuse the API key.
    const cause = [error, (error as Error).cause].find(isGrpcServiceError);
    const isAway = cause === undefined ? connection === undefined : PASSING.includes(cause.code);
    if (!isConnected) throw unusable(error, 'nothing was changed', isAway ? NotConnected : FleetError);
    throw cause === undefined ? error : unusable(cause, ifLost);
  } finally {
    await connection?.close();
  }
}

/** The SDK gives a call no deadline of its own. */
export const withTimeout = <Result>(client: Client, call: () => Promise<Result>): Promise<Result> =>
  client.withDeadline(Date.now() + CALL_TIMEOUT_MS, call);
