/**
 * The setting `proxy` of services that are reached over HTTPS. Only TLS goes through a proxy, by CONNECT, so the proxy
 * sees neither tokens nor keys. The URL of a proxy can contain a password, so messages name only its host and port.
 */
import type { Agent } from 'node:http';
import { BlockList, isIP } from 'node:net';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Secret } from '../../primitives/keys/secret.ts';
import { optional } from '../../primitives/schema/shape.ts';
import type { AgentLimits } from './proxy-tunnel.ts';

export const PROXY_SETTING = optional({
  kind: 'union',
  of: [{ kind: 'string' }, { kind: 'opaque', type: 'secret' }],
  description: 'the URL of an HTTP proxy, or a secret that contains this URL, such as { env: HTTPS_PROXY }',
});

/** For a direct connection that has failed. */
export const PROXY_HINT = 'If only a proxy reaches it, give the device the setting proxy: { env: HTTPS_PROXY }';

/** The code of errors that occur before a tunnel is open. Nothing has reached the service then. */
export const PROXY_FAILED = 'ERR_PROXY_TUNNEL';

interface ProxyContext {
  readonly name: string;
  secret(setting: string, variable?: string): Promise<Secret>;
  variable(name: string): string | undefined;
}

export interface HttpProxy {
  agent(limits: AgentLimits): Agent;
}

/** Returns null if the device has no proxy. `variable` is read if the devices file lacks the setting. */
export async function proxyOf(setting: unknown, context: ProxyContext, variable?: string): Promise<HttpProxy | null> {
  if (setting === undefined && variable === undefined) return null;
  const invalid = (problem: string, hint: string): KeyferryError =>
    new KeyferryError('devices-invalid', `${context.name}: ${problem}.`, { hint });
  const text = typeof setting === 'string' ? setting : (await context.secret('proxy', variable)).reveal();
  const withScheme = text.includes('://') ? text : `http://${text}`;
  const url = URL.canParse(withScheme) ? new URL(withScheme) : null;
  // With a slash in the password, the parser takes the user and a part of the password for host and port.
  if (url === null || !['http:', 'https:'].includes(url.protocol) || url.pathname + url.search + url.hash !== '/')
    throw invalid(
      'its proxy is no URL of an HTTP proxy',
      'Write it as http://HOST:PORT or https://HOST:PORT. Percent-encode special characters of a password.',
    );
  if (typeof setting === 'string' && url.username + url.password !== '')
    throw invalid(
      'the devices file must not contain the password of a proxy',
      'Put the URL into a variable, and write proxy: { env: NAME }',
    );
  const isGeneral = /^https_proxy$/i.test(String(Object(setting).env));
  const exceptions = isGeneral ? (context.variable('NO_PROXY') ?? context.variable('no_proxy') ?? '') : '';
  const { TunnelAgent } = await import('./proxy-tunnel.ts');
  const rules = {
    isExempt: (host: string, port: number): boolean => isExempt(exceptions, host, port),
    failure: (problem: string): Error =>
      Object.assign(new Error(`the proxy ${url.host} ${problem}`), { code: PROXY_FAILED }),
  };
  return { agent: (limits) => new TunnelAgent(url, limits, rules) };
}

/** Reads NO_PROXY: `*`, domains with their subdomains, addresses and networks, each with an optional port. */
export function isExempt(list: string, host: string, port: number): boolean {
  return list
    .toLowerCase()
    .split(/[\s,]+/)
    .some((entry) => {
      const [, bracketed, plain, onlyPort] = /^(?:\[(.+)\]|([^:]+))(?::(\d+))?$/.exec(entry) ?? [];
      const name = bracketed ?? plain ?? entry;
      if (name === '' || (onlyPort !== undefined && Number(onlyPort) !== port)) return false;
      if (name === '*') return true;
      return isIP(host) === 0 ? `.${host}`.endsWith(`.${name.replace(/^\*?\./, '')}`) : isInNetwork(host, name);
    });
}

function isInNetwork(address: string, network: string): boolean {
  const [first = '', prefix] = network.split('/');
  const [family, maxBits] = isIP(address) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const);
  const bits = prefix === undefined ? maxBits : Number.parseInt(prefix, 10);
  if (isIP(first) !== isIP(address) || !(bits >= 0 && bits <= maxBits)) return false;
  const list = new BlockList();
  list.addSubnet(first, bits, family);
  return list.check(address, family);
}
