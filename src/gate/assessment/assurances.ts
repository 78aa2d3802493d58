/** Collects what the operator has stated about the keys of a migration. */
import { shownName } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { AssessedKey } from './assessed-key.ts';

/** The operator gives these assurances before a replaced key may be deleted. keyferry cannot verify them. */
export interface Assurances {
  /** Maps each statement about unlisted data to the time of its first record, or to null if no run has used it. */
  readonly statements: ReadonlyMap<string, number | null>;
  /** The number of keys whose applications use the successor, according to `migrate --cut-over`. */
  readonly cutOvers: number;
  /** Maps each statement about trust to the names of the signing keys for which the gate has accepted it. */
  readonly trust: ReadonlyMap<string, readonly string[]>;
  /** Maps each statement that keys are unused to the names of these keys, which cannot be disabled. */
  readonly unused: ReadonlyMap<string, readonly string[]>;
}

export function assurancesOf(keys: readonly AssessedKey[]): Assurances {
  const statements = new Map<string, number | null>();
  let cutOvers = 0;
  const trust = new Map<string, string[]>();
  const unused = new Map<string, string[]>();
  for (const key of keys) {
    const { ledger, ledgerEntry: entry, arrival } = key;
    if (entry.isStatedUnused) addTo(unused, entry.unused?.text ?? '', shownName(entry));
    const trusted = acceptedTrust(key);
    if (trusted !== undefined) addTo(trust, trusted, shownName(entry));
    if (arrival !== 'replaced' && !entry.hasOtherFormat) continue;
    if (entry.cutOver !== undefined && entry.cutOver === entry.arrival?.by.run) cutOvers += 1;
    const { text: recorded = null, at = 0 } = entry.statement ?? {};
    if (recorded !== null)
      statements.set(recorded, Math.min(at, statements.get(recorded) ?? at, ledger.timeOfStatement(recorded)));
    const current = entry.destroyed === undefined ? ledger.statementOf(entry) : null;
    if (current !== null && !statements.has(current)) statements.set(current, null);
  }
  return { statements, cutOvers, trust, unused };
}

/** Returns the statement on which the gate has let a replaced signing key pass. */
export function acceptedTrust({ ledger, ledgerEntry: entry, findings }: AssessedKey): string | undefined {
  if (
    entry.locator.class !== 'private' ||
    (entry.successor ?? entry.trust) === undefined ||
    findings.includes('open-trust')
  )
    return undefined;
  // A destruction that an earlier release has planned records no statement, although its gate has read one.
  return entry.trust?.statement ?? (entry.destroyed && ledger.answersTo('trust-statement', entry).counting[0]?.value);
}
