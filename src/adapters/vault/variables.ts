/** The address of a server, and the environment variables of the programs vault and bao that describe this server. */
import { KeyferryError, type StoreContext } from '../../adapter.ts';

const PREFIXES = ['VAULT_', 'BAO_'];
const LOOPBACK = /^(localhost|127\.0\.0\.1|\[::1\])$/;

/** The URL of a proxy can contain a password. */
export const SECRET_VARIABLES = ['TOKEN', 'PROXY_ADDR'].flatMap((name) => PREFIXES.map((prefix) => prefix + name));

/** Names are given without their prefix, such as `TOKEN`. */
export interface Server {
  readonly url: URL;
  /** True for the server that the program vault or bao would use. Only this server may get the token file. */
  readonly isDefault: boolean;
  /** Returns the full name of a variable that is set, and that describes this server. */
  nameOf(variable: string): string | undefined;
  value(variable: string): string | undefined;
}

/** `VAULT_…` describes the server at VAULT_ADDR, and `BAO_…` the one at BAO_ADDR. No other server gets their tokens. */
export function serverOf(address: string | undefined, context: StoreContext): Server {
  const firstOf = (name: string): string | undefined =>
    PREFIXES.map((prefix) => context.variable(prefix + name)).find((value) => value !== undefined);
  const url = urlOf(address ?? firstOf('ADDR') ?? firstOf('AGENT_ADDR'), context.name);
  const isAt = (other = ''): boolean => URL.canParse(other) && baseOf(new URL(other)) === baseOf(url);
  const prefixes = PREFIXES.filter((prefix) => isAt(context.variable(`${prefix}ADDR`)));
  const nameOf = (variable: string): string | undefined =>
    prefixes.map((prefix) => prefix + variable).find((name) => context.variable(name) !== undefined);
  return { url, isDefault: isAt(firstOf('ADDR')), nameOf, value: (name) => context.variable(nameOf(name) ?? '') };
}

/** Returns the address without a default port and without slashes at its end. */
export const baseOf = ({ protocol, host, pathname }: URL): string =>
  `${protocol}//${host}${pathname.replace(/\/+$/, '')}`;

export function urlOf(address: string | undefined, device: string): URL {
  const invalid = (problem: string, hint: string): KeyferryError =>
    new KeyferryError('devices-invalid', `${device}: ${problem}.`, { hint });
  const url = address !== undefined && URL.canParse(address) ? new URL(address) : null;
  if (url === null || !['http:', 'https:', 'unix:'].includes(url.protocol) || url.username + url.password !== '')
    throw invalid(
      'its address is missing or no plain URL',
      'Set address, VAULT_ADDR or BAO_ADDR, such as https://vault.example:8200 or unix:///run/vault/agent.sock',
    );
  if (url.protocol === 'http:' && !LOOPBACK.test(url.hostname))
    throw invalid(
      `without TLS, others could read the token for ${url.host} and replace the wrapping key`,
      'Use https://.',
    );
  return url;
}
