/** The driver `https`: the settings of a real server, and the connections to it. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { join } from 'node:path';
import { TLSSocket } from 'node:tls';
import {
  defineDriver,
  KeyferryError,
  object,
  optional,
  path,
  type SettingsOf,
  type StoreContext,
  withDefault,
} from '../../adapter.ts';
import { Api, type Login, type Reply, type Transport } from './api.ts';
import { Transit } from './transit.ts';

const text = (description: string) => optional({ kind: 'string', description });
const secret = (description: string) => optional({ kind: 'opaque', type: 'secret', description });
const mountPath = (description: string) =>
  ({ kind: 'string', pattern: '^\\w[\\w.-]*(/\\w[\\w.-]*)*$', description }) as const;

const SETTINGS = object({
  address: text('the URL of the server; default: VAULT_ADDR'),
  mount: withDefault(mountPath('the path of the transit engine'), 'transit'),
  namespace: text('the namespace of the mount and the login; default: VAULT_NAMESPACE'),
  token: secret('the token; default: VAULT_TOKEN'),
  'role-id': text('the role id for a login with AppRole, in place of a token'),
  'secret-id': secret('the secret id for a login with AppRole'),
  'approle-mount': withDefault(mountPath('the path of the AppRole method, below auth/'), 'approle'),
  'ca-cert': optional(path('the PEM file or folder with the trusted authorities; default: VAULT_CACERT, VAULT_CAPATH')),
  'client-cert': optional(path('the PEM file with the TLS client certificate; default: VAULT_CLIENT_CERT')),
  'client-key': optional(path('the PEM file with its private key; default: VAULT_CLIENT_KEY')),
  'tls-server-name': text('the name in the certificate of the server; default: VAULT_TLS_SERVER_NAME'),
});

type Settings = SettingsOf<typeof SETTINGS>;

/** Vault generates its RSA-4096 wrapping key during the first read, which takes many seconds on a busy server. */
const TIMEOUT_MS = 120_000;
const MAX_REPLY_BYTES = 64 * 1024 * 1024;
const MAX_CONNECTIONS = 8;
const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\])$/;

export const httpsDriver = {
  secretVariables: ['VAULT_TOKEN'],
  ...defineDriver(SETTINGS, async (settings, context) => {
    // The variables describe one server. Another server must not get its token.
    const isDefault = settings.address === undefined || settings.address === context.variable('VAULT_ADDR');
    const variable = (name: string): string | undefined => (isDefault ? context.variable(name) : undefined);
    const url = urlOf(settings.address ?? variable('VAULT_ADDR'), context.name);
    const tls = {
      ca: filesAt(settings['ca-cert'] ?? variable('VAULT_CACERT') ?? variable('VAULT_CAPATH'), context.name),
      cert: filesAt(settings['client-cert'] ?? variable('VAULT_CLIENT_CERT'), context.name),
      key: filesAt(settings['client-key'] ?? variable('VAULT_CLIENT_KEY'), context.name),
      servername: settings['tls-server-name'] ?? variable('VAULT_TLS_SERVER_NAME'),
    };
    const login = await loginOf(settings, context, isDefault);
    const namespace = settings.namespace ?? variable('VAULT_NAMESPACE');
    const api = new Api(transportTo(url, tls, context.name), login, context, namespace || undefined);
    return new Transit(api, { mount: settings.mount, trust: 'software', sessions: MAX_CONNECTIONS });
  }),
};

async function loginOf(settings: Settings, context: StoreContext, isDefault: boolean): Promise<Login> {
  const { 'role-id': roleId, 'approle-mount': mount } = settings;
  if (roleId !== undefined) return { mount, roleId, secretId: await context.secret('secret-id') };
  return { token: await context.secret('token', isDefault ? 'VAULT_TOKEN' : undefined) };
}

function urlOf(address: string | undefined, device: string): URL {
  const invalid = (problem: string, hint: string): KeyferryError =>
    new KeyferryError('devices-invalid', `${device}: ${problem}.`, { hint });
  const url = address !== undefined && URL.canParse(address) ? new URL(address) : null;
  if (url === null || !['http:', 'https:'].includes(url.protocol) || url.username + url.password !== '')
    throw invalid(
      'its address is missing or no plain URL',
      'Set address or VAULT_ADDR, such as https://vault.example:8200',
    );
  if (url.protocol === 'http:' && !LOOPBACK.test(url.hostname))
    throw invalid(
      `without TLS, others could read the token for ${url.host} and replace the wrapping key`,
      'Use https://.',
    );
  return url;
}

/** Reads a file, or all files of a folder. */
function filesAt(place: string | undefined, device: string): Buffer[] | undefined {
  if (place === undefined) return undefined;
  try {
    const files = statSync(place).isDirectory() ? readdirSync(place).map((name) => join(place, name)) : [place];
    return files.filter((file) => statSync(file).isFile()).map((file) => readFileSync(file));
  } catch (error) {
    throw new KeyferryError(
      'file-unreadable',
      `${device}: ${place} cannot be read (${(error as NodeJS.ErrnoException).code}).`,
    );
  }
}

function transportTo(url: URL, tls: https.AgentOptions, device: string): Transport {
  const client = url.protocol === 'https:' ? https : http;
  // NODE_TLS_REJECT_UNAUTHORIZED must not switch off the check that protects the wrapping key.
  const agent = new client.Agent({ ...tls, rejectUnauthorized: true, keepAlive: true, maxSockets: MAX_CONNECTIONS });
  const unreachable = (error: Error, hint?: string): KeyferryError =>
    new KeyferryError('device-unreachable', `${device}: no connection to ${url.origin}: ${error.message}.`, {
      outcome: 'not-applied',
      hint,
    });
  return {
    close: () => agent.destroy(),
    send: ({ method, path, body, token, namespace }) =>
      new Promise((resolve, reject) => {
        const headers = {
          'x-vault-request': 'true',
          ...(token === undefined ? {} : { 'x-vault-token': token }),
          ...(namespace === undefined ? {} : { 'x-vault-namespace': namespace }),
        };
        const target = `${url.origin}${url.pathname.replace(/\/$/, '')}/v1/${path}`;
        const request = client.request(target, { method, headers, agent, timeout: TIMEOUT_MS }, (response) => {
          replyOf(response).then(resolve, () => resolve(null));
        });
        request.on('timeout', () => request.destroy());
        request.on('error', (error: NodeJS.ErrnoException) => {
          const { socket } = request;
          if (socket instanceof TLSSocket && socket.authorizationError)
            reject(
              unreachable(
                error,
                'Name the authority of the server in ca-cert or VAULT_CACERT, and check the host name.',
              ),
            );
          else if (error.code?.startsWith('ERR_SSL_') || error.code === 'EPROTO')
            reject(
              unreachable(error, 'Check that the server uses TLS, and whether it needs client-cert and client-key.'),
            );
          else if (error.syscall === 'connect' || error.syscall === 'getaddrinfo' || error instanceof AggregateError)
            reject(unreachable(error));
          else resolve(null);
        });
        request.end(body && JSON.stringify(body));
      }),
  };
}

/** Rejects if the connection ends before the reply does. */
async function replyOf(response: http.IncomingMessage): Promise<Reply> {
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += chunk;
    if (text.length > MAX_REPLY_BYTES) throw new RangeError('the reply is too long');
  }
  const isJson = text !== '' && response.headers['content-type']?.startsWith('application/json') === true;
  return { status: response.statusCode ?? 0, body: isJson ? Object(JSON.parse(text)) : {} };
}
