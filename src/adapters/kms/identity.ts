/**
 * Finds out which AWS account answers, and whether the endpoint belongs to AWS. Every ARN contains the account number,
 * and every account has the predefined aliases of AWS. Aliases of customers do not count, so a device has the same
 * serial number before and after its first key is created.
 */
import type { AliasListEntry } from '@aws-sdk/client-kms';
import type { Trust } from '../../device/adapter.ts';
import { partitionOf } from '../../primitives/encoding/aws-partitions.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isForeignAnswer, isLackingOperation } from './error-meanings.ts';
import { asKmsError } from './errors.ts';
import { type OperationName, type Output, UNKNOWN_KEY_ID } from './operations.ts';
import type { KmsTransport } from './transport.ts';

export interface AccountQuery {
  /** Name in the devices file. */
  readonly device: string;
  readonly region: string;
  /** The account that the devices file names, or null. */
  readonly account: string | null;
  readonly transport: KmsTransport;
}

/**
 * Makes the first calls to the service, which also show whether it is KMS and accepts the credentials. Returns null if
 * neither the service nor the devices file names the account. Rejects with `devices-invalid` when another region or
 * account answers.
 */
export async function findAccount(query: AccountQuery): Promise<string | null> {
  const account = await accountFromService(query);
  if (query.account === null || account === null || query.account === account) return account ?? query.account;
  throw mismatchError(query, `the account ${account} answers, and the devices file says ${query.account}`);
}

const ALIASES = 100;
const ARN = /arn:[a-z-]+:kms:([a-z0-9-]+):([0-9]{12}):/;

export function trustOf(endpoint: KmsTransport['asked']): Trust {
  const host = endpoint?.host.replace(/:443$/, '') ?? '';
  return endpoint?.isEncrypted === true && isEndpointOf(host) ? 'hardware' : 'software';
}

/**
 * Throws `devices-invalid` if the endpoint is not a URL, or if it belongs to another region: requests would be signed
 * for the wrong one.
 */
export function checkEndpoint(device: string, endpoint: string | undefined, region: string): void {
  if (endpoint === undefined) return;
  if (!URL.canParse(endpoint)) {
    throw new KeyferryError('devices-invalid', `${device}: the endpoint "${endpoint}" is not an address.`, {
      device,
      hint: 'Write it as https://HOST or https://HOST:PORT, or leave the endpoint out.',
    });
  }
  const [, endpointRegion] = /(?:^|[./-])kms(?:-fips)?\.([a-z]{2,4}(?:-[a-z]+)+-[0-9])\./.exec(endpoint) ?? [];
  if (endpointRegion === undefined || endpointRegion === region) return;
  throw new KeyferryError(
    'devices-invalid',
    `${device}: the endpoint is that of ${endpointRegion}, and the region is ${region}.`,
    {
      device,
      hint: 'Name the same region in both, or leave the endpoint out.',
    },
  );
}

/**
 * Returns the endpoint of a device for another Region. Endpoints of AWS have the Region in their name, and other
 * services serve all Regions at one address. Throws `capability-missing` for a VPC endpoint, because it belongs to one
 * Region.
 */
export function endpointIn(region: string, { device, endpoint }: { device: string; endpoint: string | undefined }) {
  if (endpoint?.includes('.vpce.') !== true)
    return endpoint?.replace(/(\bkms(?:-fips)?\.)[a-z]{2,4}(?:-[a-z]+)+-[0-9](?=\.)/, `$1${region}`);
  throw new KeyferryError('capability-missing', `${device}: its VPC endpoint does not reach AWS KMS in ${region}.`, {
    device,
    hint: 'Use a computer that reaches both Regions, without endpoint: in the devices file.',
  });
}

const mismatchError = ({ device }: AccountQuery, message: string): KeyferryError =>
  new KeyferryError('devices-invalid', `${device}: ${message}.`, {
    device,
    hint: 'Correct the account, the region, the endpoint or the credentials.',
  });

async function accountFromService(query: AccountQuery): Promise<string | null> {
  let marker: string | undefined;
  let failure: unknown = null;
  try {
    const page = await query.transport.call('ListAliases', { Limit: ALIASES });
    const account = accountOf(query, page.Aliases ?? []);
    if (account !== null) return account;
    if (page.Truncated === true) marker = page.NextMarker;
  } catch (error) {
    failure = asDeviceError(query, 'ListAliases', error);
    // The next call shows whether this is KMS without ListAliases. The plan then says which permission or operation is
    // missing.
    if (!isLack(failure) && !isForeignAnswer(error)) throw failure;
  }
  const account = await accountFromRefusal(query, failure);
  if (account !== null) return account;
  return marker === undefined ? null : await accountFromAliases(query, marker);
}

/** Reads the second and all later pages of aliases, for accounts with many aliases. */
async function accountFromAliases(query: AccountQuery, from: string): Promise<string | null> {
  try {
    for (let marker: string | undefined = from; marker !== undefined; ) {
      const page: Output<'ListAliases'> = await query.transport.call('ListAliases', { Limit: ALIASES, Marker: marker });
      const account = accountOf(query, page.Aliases ?? []);
      if (account !== null) return account;
      marker = page.Truncated === true && page.NextMarker !== marker ? page.NextMarker : undefined;
    }
    return null;
  } catch (error) {
    throw asDeviceError(query, 'ListAliases', error);
  }
}

/**
 * Returns the account number in the first predefined alias of AWS. Throws `devices-invalid` if an ARN belongs to
 * another region.
 */
function accountOf(query: AccountQuery, aliases: readonly AliasListEntry[]): string | null {
  for (const { AliasArn: arn = '', AliasName: name = '' } of aliases) {
    const account = accountIn(query, arn);
    if (account !== null && name.startsWith('alias/aws/')) return account;
  }
  return null;
}

function accountIn(query: AccountQuery, text: string): string | null {
  const [, region, account] = ARN.exec(text) ?? [];
  if (region !== undefined && region !== query.region) {
    throw mismatchError(query, `keys of ${region} answer, and the region is ${query.region}`);
  }
  return account ?? null;
}

/**
 * Services without predefined aliases may name the account in the message that a key does not exist. Returns null if
 * this service does not.
 */
async function accountFromRefusal(query: AccountQuery, earlier: unknown): Promise<string | null> {
  let why = 'it claims to have a key that cannot exist';
  try {
    await query.transport.call('DescribeKey', { KeyId: UNKNOWN_KEY_ID });
  } catch (error) {
    const { name, message } = error instanceof Error ? error : new Error();
    if (name === 'NotFoundException') return accountIn(query, message);
    const failure = asDeviceError(query, 'DescribeKey', error);
    if (!isLackingOperation(error)) {
      if (earlier !== null) throw earlier;
      if (isLack(failure)) return accountIn(query, message);
      throw failure;
    }
    why = 'it does not know DescribeKey';
  }
  const host = query.transport.asked?.host ?? query.region;
  throw new KeyferryError('device-unreachable', `${query.device}: the server at ${host} is not AWS KMS: ${why}.`, {
    device: query.device,
    outcome: 'not-applied',
    hint: 'Check the endpoint in the devices file, and proxies between keyferry and AWS.',
  });
}

const asDeviceError = (
  { device, region, transport }: AccountQuery,
  operation: OperationName,
  error: unknown,
): unknown =>
  asKmsError(error, {
    device,
    operation,
    what: 'find out the account',
    endpoint: transport.asked?.host ?? region,
    region,
    profile: transport.profile,
  });

/**
 * True if the caller may not use this operation, or the service does not have it. All other operations may still work.
 */
const isLack = (error: unknown): boolean =>
  error instanceof KeyferryError && (error.code === 'permission-missing' || error.code === 'capability-missing');

/**
 * AWS KMS has other ciphers in the China Regions:
 * https://docs.aws.amazon.com/kms/latest/developerguide/importing-keys-conceptual.html
 */
export const isInChina = (region: string): boolean => partitionOf(region).id === 'aws-cn';

/**
 * True for hosts of AWS KMS such as `kms.eu-west-1.amazonaws.com`. FIPS, dual-stack and VPC endpoints (`vpce-…`) count
 * too.
 */
function isEndpointOf(host: string): boolean {
  const [, region = '', domain = ''] =
    /^(?:[a-z0-9-]+\.)?kms(?:-fips)?\.([a-z]+(?:-[a-z]+)+-[0-9]+)\.(?:vpce\.)?([a-z0-9.-]+)$/.exec(host) ?? [];
  return partitionOf(region).domains.includes(domain);
}
