/** The calls to the HTTP API of Vault, its replies, and the ways to log in. */
import type { Secret } from '../../adapter.ts';

export type Login =
  | { readonly token: Secret | null }
  | { readToken(): string }
  | { readonly mount: string; readonly roleId: string; readonly secretId: Secret | null };

export interface Call extends Pick<Request, 'method' | 'path' | 'body'> {
  /** True if the call changes a key. It is then sent again only if Vault has said that it did not begin the work. */
  readonly isChange?: boolean;
}

export interface Reply {
  readonly status: number;
  /** Parsed JSON, or an empty object. */
  readonly body: Readonly<Record<string, unknown>>;
  /** The header X-Vault-Index, which names the state after a write. */
  readonly index?: string | undefined;
  readonly retryAfterMs?: number | undefined;
  /** The origin to which a standby redirects the call. */
  readonly redirect?: string | undefined;
}

export interface Request {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** The part after `/v1/`. */
  readonly path: string;
  readonly body?: object | undefined;
  readonly token?: string | undefined;
  readonly namespace?: string | undefined;
  /** The `index` of an earlier reply. */
  readonly index?: string | undefined;
}
