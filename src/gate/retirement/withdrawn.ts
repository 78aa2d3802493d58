/**
 * A run of `retire` can wait for days, and people change their minds in that time. This file says whether the migration
 * as it is now still lets such a run retire a key, whoever has signed the run.
 */

import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { decidedIn } from '../../records/plans/decision.ts';
import { type Listing, namedKey } from '../../records/plans/key-list.ts';
import { discardOf } from '../assessment/dossier.ts';

export interface PlannedRetirement {
  /** The name of the migration. */
  readonly migration: string;
  /** The key as the plan has seen it. For a public key, this is its private key. */
  readonly key: Pick<KeyRecord, 'locator' | 'kcv'>;
  /** Absent if the plan does not know the wave of the key. */
  readonly listing?: Listing | undefined;
  /** The statement from the migration's file with which the key is destroyed. */
  readonly signed?: string | undefined;
}

/** Returns null if the key may be retired. Otherwise returns the end of a sentence about the key. */
export function whyWithdrawn(ledger: Ledger, { migration, key, listing, signed }: PlannedRetirement): string | null {
  const own = ledger.migrations.find(({ name }) => name === migration);
  const choices = own?.choices;
  if (own === undefined || choices === undefined)
    return own?.problem ?? `the file of the migration ${migration} is missing, or names another migration now`;
  const decision = ledger.find(key)?.decision;
  const reason = choices.whyLeft(namedKey(key)) ?? choices.whyUnlisted(key.locator, listing);
  if (reason !== null) return reason;
  if (decision !== undefined) return `it is left behind by ${decision.by}: ${decision.reason}`;
  if (!ledger.migrationsOf(key.locator.serial).includes(own)) return `${own.file} names another old device now`;
  const isDiscarded = listing !== undefined && decidedIn(listing, 'disposition') === 'destroy';
  if (isDiscarded && discardOf(ledger, ledger.find(key)) === undefined)
    return 'the decision to destroy it has changed since this run was planned';
  if (signed === undefined) return null;
  const planned = listing && decidedIn(listing, 'elsewhere');
  if (planned !== undefined)
    return ledger.statements.ownOf('elsewhere', key, choices) === planned
      ? null
      : 'its statement "elsewhere" has changed since this run was planned';
  if (choices.statement === signed) return null;
  return choices.statement === undefined
    ? `the statement "elsewhere" is no longer in ${own.file}`
    : `the statement "elsewhere" in ${own.file} has changed since this run was planned`;
}
