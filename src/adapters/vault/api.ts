/** Calls the HTTP API of Vault, logs in, and turns refusals into errors that say what to do. */
import { KeyferryError, type Secret, type StoreContext } from '../../adapter.ts';

export interface Request {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** The part after `/v1/`. */
  readonly path: string;
  readonly body?: object | undefined;
  readonly token?: string | undefined;
  readonly namespace?: string | undefined;
}

export interface Reply {
  readonly status: number;
  /** Parsed JSON, or an empty object. */
  readonly body: Readonly<Record<string, unknown>>;
}

export interface Transport {
  /** Resolves with null if the request may have arrived, but no complete reply did. */
  send(request: Request): Promise<Reply | null>;
  close(): void;
}

export type Login =
  | { readonly token: Secret | null }
  | { readonly mount: string; readonly roleId: string; readonly secretId: Secret };

interface Call extends Pick<Request, 'method' | 'path' | 'body'> {
  /** True if the call changes a key. It is then sent only once. */
  readonly isChange?: boolean;
}

/** A call that only reads is sent this often before its connection counts as lost. */
const MAX_READS = 4;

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

const isTokenInvalid = (reply: Reply): boolean => reply.status === 403 && errorText(reply).includes('invalid token');

export class Api {
  readonly namespace: string | undefined;
  readonly #transport: Transport;
  readonly #login: Login;
  readonly #context: StoreContext;
  #token: Promise<string | undefined> | undefined;

  constructor(transport: Transport, login: Login, context: StoreContext, namespace?: string) {
    this.#transport = transport;
    this.#login = login;
    this.#context = context;
    this.namespace = namespace;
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
    this.#token ??= this.#logIn();
    const token = this.#token;
    const reply = await this.send(call, { token: await token, namespace });
    if (!isTokenInvalid(reply) || 'token' in this.#login) return reply;
    // All calls that have found this token expired share one new login.
    if (this.#token === token) this.#token = this.#logIn();
    return await this.send(call, { token: await this.#token, namespace });
  }

  async send({ isChange, ...call }: Call, sender: Pick<Request, 'token' | 'namespace'> = {}): Promise<Reply> {
    const name = `${call.method} ${call.path}`;
    for (let attempt = 0; attempt < (isChange ? 1 : MAX_READS); attempt += 1) {
      const send = (): Promise<Reply | null> => this.#transport.send({ ...call, ...sender });
      const reply = await this.#context.trace(name, send, (result) => String(result?.status ?? 'no reply'));
      if (reply !== null) return reply;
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
    if (isTokenInvalid(reply))
      return this.fail('credentials-refused', 'the token has expired, was revoked, or belongs to another Vault.', {
        native,
        hint: 'Get a new token, then try again. A run goes on with: keyferry resume',
      });
    if (status === 403) {
      const [bare] = path.split('?');
      const right = path.endsWith('list=true') ? 'list' : { GET: 'read', POST: 'update', DELETE: 'delete' }[method];
      return this.fail('permission-missing', `the token lacks the right ${right} on ${bare}.`, {
        native,
        hint: 'Add the right to a policy of the token. docs/2-move/vault.md has the smallest policies.',
      });
    }
    if (status === 307)
      return this.fail('device-unreachable', 'this node is a standby that forwards no calls.', {
        native,
        hint: 'Set the address of the active node.',
      });
    const code = status === 429 || status > 500 ? 'device-busy' : 'device-refused';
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
    this.#transport.close();
  }

  async #logIn(): Promise<string | undefined> {
    const login = this.#login;
    if ('token' in login) return login.token?.reveal();
    const body = { role_id: login.roleId, secret_id: login.secretId.reveal() };
    const call = { method: 'POST', path: `auth/${login.mount}/login`, body } as const;
    try {
      const reply = await this.send(call, { namespace: this.namespace });
      const token = (reply.body.auth as { readonly client_token?: string } | undefined)?.client_token;
      if (token !== undefined) return token;
      if (reply.status === 429 || reply.status > 500) throw this.refusal(call, reply);
      throw this.fail('credentials-refused', `Vault refused the AppRole login: ${errorText(reply)}.`, {
        hint: 'Check the role id, and get a new secret id. A run goes on with: keyferry resume',
      });
    } catch (error) {
      // Vault locks a role after a few wrong logins, so a refusal is remembered. Any other failure may pass.
      if (!(error instanceof KeyferryError) || error.code !== 'credentials-refused') this.#token = undefined;
      throw error;
    }
  }
}
