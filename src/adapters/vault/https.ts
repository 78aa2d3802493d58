/** The driver `https`: the settings of a real server. */
import { defineDriver, object, optional, path, withDefault } from '../../adapter.ts';
import { PROXY_SETTING, proxyOf } from '../../device/kit/proxy.ts';
import { Api } from './api.ts';
import { tlsOf } from './authorities.ts';
import { loginOf } from './logins.ts';
import { MAX_CALLS } from './pace.ts';
import { Transit } from './transit.ts';
import { transportTo } from './transport.ts';
import { SECRET_VARIABLES, serverOf, urlOf } from './variables.ts';

const text = (description: string) => optional({ kind: 'string', description });
const secret = (description: string) => optional({ kind: 'opaque', type: 'secret', description });
const mountPath = (description: string) =>
  ({ kind: 'string', pattern: '^\\w[\\w.-]*(/\\w[\\w.-]*)*$', description }) as const;

const SETTINGS = object({
  address: text('the URL of the server, or unix://PATH; default: VAULT_ADDR, BAO_ADDR'),
  nodes: optional({
    kind: 'list',
    of: { kind: 'string' },
    description: 'the URLs of the other servers of this Vault, to which a standby server may redirect keyferry',
  }),
  proxy: PROXY_SETTING,
  mount: withDefault(mountPath('the path of the transit engine'), 'transit'),
  namespace: text('the namespace of the mount and the login; default: VAULT_NAMESPACE'),
  token: secret('the token; default: VAULT_TOKEN, ~/.vault-token'),
  agent: optional({ kind: 'boolean', description: 'send no token, because a Vault Agent or Vault Proxy adds its own' }),
  'role-id': text('the role id for a login with AppRole, in place of a token'),
  'secret-id': secret('the secret id for a login with AppRole, if the role needs one'),
  'approle-mount': withDefault(mountPath('the path of the AppRole method, below auth/'), 'approle'),
  'ca-cert': optional(path('the PEM file or folder with the trusted authorities; default: VAULT_CACERT, VAULT_CAPATH')),
  'client-cert': optional(path('the PEM file with the TLS client certificate; default: VAULT_CLIENT_CERT')),
  'client-key': optional(
    path('the PEM file with the private key of the client certificate; default: VAULT_CLIENT_KEY'),
  ),
  'tls-server-name': text('the name in the certificate of the server; default: VAULT_TLS_SERVER_NAME'),
});

export const httpsDriver = {
  secretVariables: SECRET_VARIABLES,
  ...defineDriver(SETTINGS, async (settings, context) => {
    const { name: device } = context;
    const { mount } = settings;
    const server = serverOf(settings.address, context);
    const nodes = (settings.nodes ?? []).map((address) => urlOf(address, device));
    const tls = tlsOf(settings, server, device);
    const login = await loginOf(settings, server, context);
    const proxy = await proxyOf(Object(settings).proxy, context, server.nameOf('PROXY_ADDR'));
    const namespace = (settings.namespace ?? server.value('NAMESPACE')) || undefined;
    const userAgent = context.version === undefined ? 'keyferry' : `keyferry/${context.version}`;
    const transport = transportTo({ device, url: server.url, nodes, tls, proxy, userAgent });
    const api = new Api(transport, login, context, { namespace, laggingMount: mount });
    return new Transit(api, { mount, trust: 'software', sessions: MAX_CALLS });
  }),
};
