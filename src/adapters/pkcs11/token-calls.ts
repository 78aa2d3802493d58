/** The part of a token that plain calls need. token.ts builds on the code that takes it, and explains the fields. */
import type { SessionPool } from './login/session-pool.ts';
import type { AttributeReading, Cryptoki, Handle, TokenInfo } from './module/cryptoki.ts';
import type { Pkcs11Profile } from './profile.ts';

export interface TokenCalls {
  readonly name: string;
  readonly module: Cryptoki;
  readonly info: TokenInfo;
  readonly profile: Pkcs11Profile;
  readonly pool: SessionPool;
  readonly mechanisms: ReadonlySet<number>;
  readonly isProbing: boolean;
  readonly cache: { readonly version: number };
  readonly login: object;
  readonly parallel: number;
  read(handle: Handle, types: readonly number[]): Promise<AttributeReading[]>;
  destroy(handle: Handle): Promise<void>;
}
