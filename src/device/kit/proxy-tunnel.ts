/** Opens TLS connections through an HTTP proxy. It is loaded only for a device that has a proxy. */
import type { ClientRequest } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { unescape as percentDecoded } from 'node:querystring';
import { type ConnectionOptions, connect } from 'node:tls';
import { HttpsProxyAgent } from 'https-proxy-agent';

type Target = Parameters<HttpsProxyAgent<string>['connect']>[1];

interface Rules {
  /** True if this host is reached directly. */
  isExempt(host: string, port: number): boolean;
  failure(problem: string): Error;
}

export class TunnelAgent extends HttpsProxyAgent<string> {
  readonly #rules: Rules;

  constructor({ origin, username, password }: URL, limits: AgentLimits, rules: Rules) {
    // The library prints its URL if the variable DEBUG is set, so it gets the password only as a header.
    const login = Buffer.from(percentDecoded(`${username}:${password}`)).toString('base64');
    const headers = username + password === '' ? {} : { 'Proxy-Authorization': `Basic ${login}` };
    super(origin, { ...limits, headers, keepAlive: true, rejectUnauthorized: true });
    this.#rules = rules;
  }

  override async connect(request: ClientRequest, target: Target): Promise<Socket> {
    const { host = '', port } = target;
    const { isExempt, failure } = this.#rules;
    if (isExempt(host, port)) {
      const { servername = isIP(host) === 0 ? host : '', ...options } = target as ConnectionOptions;
      return connect({ ...options, servername, path: undefined });
    }
    let status = 0;
    request.once('proxyConnect', ({ statusCode }: { readonly statusCode: number }) => {
      status = statusCode;
    });
    const socket = await super.connect(request, target).catch((error: NodeJS.ErrnoException) => {
      throw failure(`does not answer (${error.code ?? 'no reply'})`);
    });
    if (status === 200) return socket;
    // The library would pass the proxy's answer on as if it came from the service, although no TLS protects it.
    request.removeAllListeners('socket');
    socket.destroy();
    throw failure(`${status === 407 ? 'wants another user or password' : 'refused the tunnel'} (status ${status})`);
  }
}

export interface AgentLimits {
  readonly maxSockets: number;
  /** The longest silence of the proxy. */
  readonly timeout: number;
}
