/**
 * The need "trust in the public key". A successor has another public key, so its signatures are worthless to everybody
 * who has stored the old one. The gate asks this only about a key that has a successor and no copy.
 *
 * | the old key has | the need is met by |
 * |---|---|
 * | only certificates that a CA has issued for an end entity | a new certificate from a CA, or a statement |
 * | a CA certificate, a self-signed one, none, or one that cannot be read | a statement |
 */
import type { OtherObject } from '../../device/adapter.ts';
import type { KeyRecord } from '../../keys/key-record.ts';
import { namedKey } from '../../plan-model/key-list.ts';
import type { TrustStatement } from '../current-migration.ts';
import type { Ledger } from '../ledger.ts';
import type { DeviceIndex } from './device-index.ts';

export type TrustAnswer =
  | { readonly state: 'met'; readonly proof: 'certificate' }
  | { readonly state: 'met'; readonly proof: 'statement'; readonly statement: string }
  | { readonly state: 'open'; readonly reason: string }
  | { readonly state: 'not-concerned'; readonly cause: 'cannot-sign' };

export const statementOfTrust = (answer: TrustAnswer | undefined): string | undefined =>
  answer?.state === 'met' && answer.proof === 'statement' ? answer.statement : undefined;

export type SignerKind = 'authority' | 'self-signed' | 'bare' | 'end-entity';

/** Undefined stands for a certificate that cannot be read. */
export type Roles = readonly OtherObject['role'][];

export function signerKind(roles: Roles): SignerKind {
  if (roles.some((role) => role?.isAuthority)) return 'authority';
  if (roles.some((role) => role?.isSelfSigned)) return 'self-signed';
  return roles.length === 0 || roles.includes(undefined) ? 'bare' : 'end-entity';
}

const DEPENDENTS: Readonly<Record<SignerKind, string>> = {
  authority: 'it is the key of a CA, and must sign CRLs until its last certificate has expired',
  'self-signed': 'verifiers may have stored its self-signed certificate',
  bare: 'verifiers may have stored its public key',
  'end-entity': 'keyferry sees no certificate that a CA has issued for its successor',
};

export interface TrustQuestion {
  readonly record: KeyRecord;
  /** The device of the old key. */
  readonly own: DeviceIndex;
  /** True if the key can sign, or could before its retirement. */
  readonly couldSign: boolean;
  /** The statement that the command has got for all its keys. */
  readonly given: string | undefined;
  /** Reads the certificates of the successor. */
  successorRoles(): Promise<Roles>;
}

export class TrustNeed {
  readonly #ledger: Ledger;
  readonly #mayUseKeys: boolean;
  /** The number of keys that each statement fits. Thousands of keys can share a label, so they are counted once. */
  readonly #counts = new WeakMap<TrustStatement, number>();

  constructor(ledger: Ledger, mayUseKeys: boolean) {
    this.#ledger = ledger;
    this.#mayUseKeys = mayUseKeys;
  }

  async judge({ record, own, couldSign, given, successorRoles }: TrustQuestion): Promise<TrustAnswer> {
    if (record.class !== 'private' || !couldSign) return { state: 'not-concerned', cause: 'cannot-sign' };
    const kind = signerKind(await own.rolesOf(record.locator, this.#mayUseKeys));
    if (kind === 'end-entity' && (await successorRoles()).some((role) => role?.isSelfSigned === false))
      return { state: 'met', proof: 'certificate' };
    if (given !== undefined) return { state: 'met', proof: 'statement', statement: given };
    const statements = this.#ledger.trustIn(namedKey(record));
    for (const statement of statements)
      if ((await this.#countKeys(statement, own)) <= 1)
        return { state: 'met', proof: 'statement', statement: statement.text };
    const [ambiguous] = statements;
    if (ambiguous !== undefined) return { state: 'open', reason: whyAmbiguous(ambiguous, record) };
    const [migration] = this.#ledger.migrationsOf(record.locator.serial);
    const place =
      migration === undefined
        ? 'with -i trust=… in a new command; a playbook of your own must declare that input'
        : `under trust in ${migration.file}`;
    return { state: 'open', reason: `${DEPENDENTS[kind]}; when nobody needs its signatures, say so ${place}` };
  }

  async #countKeys(statement: TrustStatement, own: DeviceIndex): Promise<number> {
    const known = this.#counts.get(statement);
    if (known !== undefined) return known;
    const named = await own.named(statement.forms);
    const { length } = named.filter((key) => this.#ledger.trustIn(key).includes(statement));
    this.#counts.set(statement, length);
    return length;
  }
}

function whyAmbiguous({ name }: TrustStatement, { id }: KeyRecord): string {
  const fact = `the name "${name}" in the statement about trust fits several keys, so it covers none of them`;
  if (id !== '' && id !== name.toLowerCase()) return `${fact}; name this key by its id, "${id}"`;
  return `${fact}; use a label or id that only this key has, or the column trust-statement in a list of keys`;
}
