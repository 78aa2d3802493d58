/** Calls the HTTP API of Vault, logs in, and turns refusals into errors that say what to do. */
import { KeyferryError, type StoreContext } from '../../adapter.ts';
import { noToken } from './logins.ts';
import type { Call, Login, Reply, Request } from './messages.ts';
import { OwnWrites } from './own-writes.ts';
import { isDeferred, MAX_WAIT_MS, Pace, whyDeferred } from './pace.ts';

export interface Transport {
  /** Resolves with null if the request may have arrived, but no complete reply did. */
  send(request: Request): Promise<Reply | null>;
  close(): void;
}

type Sender = Pick<Request, 'token' | 'namespace' | 'index'>;

type Context = Pick<StoreContext, 'name' | 'trace'> & { notice?(text: string): void };

interface ApiOptions {
  readonly namespace?: string | undefined;
  /** The transit mount, if a standby may answer reads of it. */
  readonly laggingMount?: string;
}

/** A call that only reads is sent this often before its connection counts as lost. */
const MAX_READS = 4;
/** The number of new logins for one call. */
const MAX_LOGINS = 2;

/** Vault wraps some messages into a list: `1 error occurred:\n\t* text\n\n`. */
export const errorText = ({ body: { errors } }: Reply): string =>
  (Array.isArray(errors) ? errors : [])
    .flatMap((error) =>
      String(error)
        .replace(/^\d+ errors? occurred:/, '')
        .split('\n\t*'),
    )
    .map((part) => part.replace(/\p{Cc}/gu, ' ').trim())
    .filter(Boolean)
    .join('; ');

/** A gateway can quote the request in its refusal. */
const withoutToken = (reply: Reply, token: string | undefined): Reply =>
  token && errorText(reply).includes(token)
    ? { ...reply, body: { errors: [errorText(reply).replaceAll(token, '[redacted]')] } }
    : reply;

/** Every token that has any right on a mount may make this call. */
const isMountCall = ({ path }: Call): boolean => path.startsWith('sys/internal/ui/mounts/');

export class Api {
  readonly namespace: string | undefined;
  readonly #transport: Transport;
  readonly #login: Login;
  readonly #context: Context;
  readonly #pace: Pace;
  readonly #writes: OwnWrites | undefined;
  /** The refusals whose cause is a token that has ended. */
  readonly #ofEndedToken = new WeakSet<Reply>();
  #token: Promise<string | undefined> | undefined;
  /** The call for the mount, once it has worked. */
  #mountCall: Call | undefined;
  #isStandby = false;

  constructor(transport: Transport, login: Login, context: Context, { namespace, laggingMount }: ApiOptions = {}) {
    this.#transport = transport;
    this.#login = login;
    this.#context = context;
    this.namespace = namespace;
    this.#pace = new Pace(context.name, (text) => context.notice?.(text));
    if (laggingMount !== undefined)
      this.#writes = new OwnWrites(laggingMount, {
        send: (call, index) => this.#loggedIn(call, index),
        sleep: (ms, reason) => this.#pace.sleep(ms, reason),
        fail: (code, message, details) => this.fail(code, message, details),
        isStandby: () => this.#isStandby,
      });
  }

  /** The names of the keys that this connection has written. The list of a standby may lack them. */
  writtenKeys(): readonly string[] {
    return this.#writes?.names() ?? [];
  }

  /** Returns the `data` of the reply, and rejects if Vault refuses the call. */
  async data<Data>(call: Call): Promise<Data> {
    return this.dataOf(call, await this.reply(call));
  }

  dataOf<Data>(call: Call, reply: Reply): Data {
    if (reply.status !== 200 && reply.status !== 204) throw this.refusal(call, reply);
    if (call.isChange !== true && reply.body.data === undefined)
      throw this.fail('reply-malformed', `the reply to ${call.method} ${call.path} has no data.`);
    return reply.body.data as Data;
  }

  async reply(call: Call, namespace = this.namespace): Promise<Reply> {
    // A refusal in another namespace says nothing about the token.
    if (namespace !== this.namespace) return await this.send(call, { token: await this.#currentToken(), namespace });
    return await (this.#writes?.send(call) ?? this.#loggedIn(call));
  }

  #currentToken(): Promise<string | undefined> {
    this.#token ??= this.#logIn();
    return this.#token;
  }

  async #loggedIn(call: Call, index?: string): Promise<Reply> {
    const { namespace } = this;
    for (let attempt = 1; ; attempt += 1) {
      const login = this.#currentToken();
      const token = await login;
      const reply = await this.send(call, { token, namespace, index });
      if (reply.status === 200 && isMountCall(call)) this.#mountCall = call;
      if (reply.status !== 403 || !(await this.#hasEnded(token, call, reply))) return reply;
      if (token === undefined && this.#mountCall === undefined) throw noToken(this.#context.name);
      this.#ofEndedToken.add(reply);
      // A call that has waited for a quota can outlive several tokens.
      if ('token' in this.#login || attempt > MAX_LOGINS) return reply;
      // All calls that have found this token ended share one new login.
      if (this.#token === login) this.#token = undefined;
      if ((await this.#currentToken()) === token) return reply;
    }
  }

  /** OpenBao and older Vaults say only "permission denied", for an ended token as for a missing right. */
  async #hasEnded(token: string | undefined, call: Call, reply: Reply): Promise<boolean> {
    const text = errorText(reply);
    if (text.includes('invalid token')) return true;
    if (isMountCall(call)) return !text.includes('preflight capability check');
    if (this.#mountCall === undefined) return false;
    return (await this.send(this.#mountCall, { token, namespace: this.namespace })).status === 403;
  }

  async send({ isChange, ...call }: Call, sender: Sender = {}): Promise<Reply> {
    const name = `${call.method} ${call.path}`;
    const sendOnce = async (): Promise<Reply | null> => {
      if (this.#pace.isClosed) throw this.fail('device-unreachable', `the connection was closed before ${name}.`);
      const send = (): Promise<Reply | null> => this.#transport.send({ ...call, ...sender });
      return await this.#context.trace(name, send, (result) => String(result?.status ?? 'no reply'));
    };
    for (let attempt = 0; attempt < (isChange ? 1 : MAX_READS); attempt += 1) {
      const reply = await this.#pace.send(sendOnce);
      if (reply === null) continue;
      if (reply.body.standby === true || reply.body.performance_standby === true) this.#isStandby = true;
      return withoutToken(reply, sender.token);
    }
    if (!isChange) throw this.fail('device-busy', `Vault did not answer ${name}.`);
    throw this.fail('outcome-unknown', `Vault did not answer ${name}.`, { outcome: 'unknown' });
  }

  refusal({ method, path, isChange }: Call, reply: Reply): KeyferryError {
    const { status } = reply;
    const text = errorText(reply);
    const native = { name: `HTTP ${status}` };
    // A proxy can answer with 5xx after Vault has done the work. Vault itself refuses most imports with status 500.
    const isUnknown = isChange === true && status >= 500 && !text.includes('cannot be used with an existing key');
    const details = { native, outcome: isUnknown ? 'unknown' : 'not-applied' } as const;
    if (reply.body.sealed === true || text.includes('Vault is sealed'))
      return this.fail('device-unreachable', 'Vault is sealed.', {
        ...details,
        hint: 'Unseal it (vault operator unseal), then try again.',
      });
    if (this.#ofEndedToken.has(reply))
      return this.fail('credentials-refused', 'the token has expired, was revoked, or belongs to another Vault.', {
        native,
        hint: 'Get a new token, then try again. A run goes on with: keyferry resume',
      });
    if (status === 403) {
      const [bare] = path.split('?');
      const right = path.endsWith('list=true') ? 'list' : { GET: 'read', POST: 'update', DELETE: 'delete' }[method];
      return this.fail('permission-missing', `the token lacks the right ${right} on ${bare}.`, {
        native,
        hint: 'Add the right to a policy of the token. docs/devices/vault.md has the smallest policies.',
      });
    }
    if (status === 307)
      return this.fail(
        'device-unreachable',
        `this node is a standby, and redirects to ${reply.redirect ?? 'no URL'}.`,
        {
          native,
          hint: 'Set the address of the active node. If the redirect leads to a node of this Vault, you can add its URL to the setting "nodes".',
        },
      );
    if (isDeferred(reply))
      return this.fail(
        'device-busy',
        `${whyDeferred(reply)}, and does not take ${method} ${path} within ${MAX_WAIT_MS / 60_000} minutes.`,
        {
          native,
          // Every other key would wait as long.
          scope: 'run',
          hint: `${status === 429 ? 'Ask for a higher rate limit quota, or wait' : 'Set the address of the active node'}. A run goes on with: keyferry resume`,
        },
      );
    const code = status > 500 ? 'device-busy' : 'device-refused';
    return this.fail(
      code,
      `Vault refused ${method} ${path}: ${text || 'no reason given'} (status ${status}).`,
      details,
    );
  }

  fail(
    code: KeyferryError['code'],
    message: string,
    details: ConstructorParameters<typeof KeyferryError>[2] = {},
  ): KeyferryError {
    const { name: device } = this.#context;
    return new KeyferryError(code, `${device}: ${message}`, { outcome: 'not-applied', device, ...details });
  }

  close(): void {
    this.#pace.close();
    this.#transport.close();
  }

  async #logIn(): Promise<string | undefined> {
    const login = this.#login;
    if ('token' in login) return login.token?.reveal();
    if ('readToken' in login) return login.readToken();
    const body = { role_id: login.roleId, secret_id: login.secretId?.reveal() };
    const call = { method: 'POST', path: `auth/${login.mount}/login`, body } as const;
    try {
      const reply = await this.send(call, { namespace: this.namespace });
      const token = (reply.body.auth as { readonly client_token?: string } | undefined)?.client_token;
      if (token !== undefined) return token;
      // Status 500 comes from a failing storage too. Only its text can show that Vault has judged the secret.
      const isFailure = reply.status === 500 ? !/invalid|denied/i.test(errorText(reply)) : reply.status > 500;
      if (isDeferred(reply) || reply.status === 307 || reply.status === 408 || isFailure)
        throw this.refusal(call, reply);
      throw this.fail('credentials-refused', `Vault refused the AppRole login: ${errorText(reply)}.`, {
        hint: `Check the role id, and ${login.secretId === null ? 'add secret-id if the role needs one' : 'get a new secret id'}. A run goes on with: keyferry resume`,
      });
    } catch (error) {
      // Vault locks a role after a few wrong logins, so a refusal is remembered. Any other failure may pass.
      if (!(error instanceof KeyferryError) || error.code !== 'credentials-refused') this.#token = undefined;
      throw error;
    }
  }
}
