/** Sends requests to a real server: over TLS, through a proxy, or without TLS on loopback or a Unix socket. */
import http from 'node:http';
import https from 'node:https';
import { TLSSocket } from 'node:tls';
import { KeyferryError } from '../../adapter.ts';
import { type HttpProxy, PROXY_FAILED, PROXY_HINT } from '../../device/kit/proxy.ts';
import type { Transport } from './api.ts';
import type { Tls } from './authorities.ts';
import type { Reply, Request } from './messages.ts';
import { MAX_CALLS } from './pace.ts';
import { baseOf } from './variables.ts';

/** Vault generates its RSA-4096 wrapping key during the first read, which takes many seconds on a busy server. */
const TIMEOUT_MS = 120_000;
const CONNECT_TIMEOUT_MS = 30_000;
const MAX_REPLY_BYTES = 64 * 1024 * 1024;
const MAX_REDIRECTS = 3;

interface VaultEndpoint {
  readonly device: string;
  readonly url: URL;
  /** The other addresses of this device. A redirect to any further address would give the token away. */
  readonly nodes: readonly URL[];
  readonly tls: Tls;
  readonly proxy: HttpProxy | null;
  /** Lets the readers of an audit log tell the calls of keyferry from those of applications. */
  readonly userAgent: string;
}

export function transportTo({ device, url: address, nodes, tls, proxy, userAgent }: VaultEndpoint): Transport {
  const limits = { keepAlive: true, maxSockets: MAX_CALLS };
  const plainAgent = new http.Agent(limits);
  const tlsAgent = proxy?.agent({ maxSockets: MAX_CALLS, timeout: CONNECT_TIMEOUT_MS }) ?? new https.Agent(limits);

  /** Returns undefined if the request may have arrived. */
  function hintIfUnsent(url: URL, error: NodeJS.ErrnoException, socket: unknown): string | undefined {
    if (error.code === PROXY_FAILED) return 'Check the proxy, and the setting "proxy" or VAULT_PROXY_ADDR.';
    if (socket instanceof TLSSocket && socket.authorizationError) return tls.hintFor(error.code);
    if (error.code?.startsWith('ERR_SSL_') || error.code === 'EPROTO')
      return 'Check that the server uses TLS, and whether it needs client-cert and client-key.';
    if (error.syscall !== 'connect' && error.syscall !== 'getaddrinfo' && !(error instanceof AggregateError))
      return undefined;
    const hint = 'Check the address, and that Vault is running.';
    return url.protocol === 'https:' && proxy === null ? `${hint} ${PROXY_HINT}` : hint;
  }

  const sendTo = (url: URL, { method, path, body, token, namespace, index }: Request): Promise<Reply | null> =>
    new Promise((resolve, reject) => {
      const headers = {
        'user-agent': userAgent,
        'x-vault-request': 'true',
        ...(token === undefined ? {} : { 'x-vault-token': token }),
        ...(namespace === undefined ? {} : { 'x-vault-namespace': namespace }),
        ...(index === undefined ? {} : { 'x-vault-index': index }),
      };
      const isSocket = url.protocol === 'unix:';
      const target = `${isSocket ? 'http://localhost' : baseOf(url)}/v1/${path}`;
      const options = { method, headers, timeout: TIMEOUT_MS };
      const socketPath = isSocket ? decodeURIComponent(url.host + url.pathname) : undefined;
      const request =
        url.protocol === 'https:'
          ? https.request(target, { ...options, ...tls.options, agent: tlsAgent })
          : http.request(target, { ...options, socketPath, agent: plainAgent });
      // A firewall that drops packets would otherwise look like a server that thinks.
      const connecting = setTimeout(() => {
        if (request.socket?.connecting) request.destroy(Object.assign(new Error('no answer'), { syscall: 'connect' }));
      }, CONNECT_TIMEOUT_MS).unref();
      request.on('close', () => clearTimeout(connecting));
      request.on('response', (response) => replyOf(response).then(resolve, () => resolve(null)));
      request.on('timeout', () => request.destroy());
      request.on('error', (error: NodeJS.ErrnoException) => {
        const hint = hintIfUnsent(url, error, request.socket);
        if (hint === undefined) return resolve(null);
        const message = `${device}: no connection to ${baseOf(url)}: ${error.message || error.code}.`;
        reject(new KeyferryError('device-unreachable', message, { outcome: 'not-applied', hint }));
      });
      request.end(body && JSON.stringify(body));
    });

  return {
    close() {
      plainAgent.destroy();
      tlsAgent.destroy();
    },
    async send(request) {
      let reply = await sendTo(address, request);
      for (let count = 0; reply?.status === 307 && count < MAX_REDIRECTS; count += 1) {
        const { redirect } = reply;
        const node = [address, ...nodes].find((url) => url.protocol !== 'unix:' && url.origin === redirect);
        if (node === undefined) break;
        reply = await sendTo(node, request);
      }
      return reply;
    },
  };
}

/** Rejects if the connection ends before the reply does. */
async function replyOf(response: http.IncomingMessage): Promise<Reply> {
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += chunk;
    if (text.length > MAX_REPLY_BYTES) throw new RangeError('the reply is too long');
  }
  const { 'content-type': type, 'retry-after': retryAfter = '', location = '' } = response.headers;
  const isJson = text !== '' && type?.startsWith('application/json') === true;
  // RFC 9110 §10.2.3: a number of seconds, or a date.
  const retryAfterMs = /^\d+$/.test(retryAfter) ? Number(retryAfter) * 1000 : Date.parse(retryAfter) - Date.now();
  return {
    status: response.statusCode ?? 0,
    body: isJson ? Object(JSON.parse(text)) : {},
    index: response.headersDistinct['x-vault-index']?.[0],
    retryAfterMs: retryAfterMs > 0 ? retryAfterMs : undefined,
    redirect: URL.canParse(location) ? new URL(location).origin : undefined,
  };
}
