/** Finds the names under `trust` that match no key. A mistyped name leaves its key waiting. */
import { basename } from 'node:path';
import type { Migration } from '../../../playbook/migration-file.ts';
import { firstNames } from '../../../primitives/encoding/wording.ts';
import type { KeyView } from '../../../records/ledger/entry.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { trustFinder } from '../../../records/ledger/trust-statements.ts';
import { namedKey } from '../../../records/plans/key-list.ts';

const MAX_NAMES = 10;

interface OldDevice {
  readonly serial: string;
  readonly keys: readonly Pick<KeyView, 'locator' | 'versionOf' | 'versions'>[];
}

export function unmatchedTrustNotes(
  { file, from, trust = [] }: Migration,
  old: OldDevice,
  ledger: Ledger,
): readonly string[] {
  const unmatched = new Set(trust.flatMap(({ keys }) => keys));
  if (unmatched.size === 0) return [];

  // A statement stays in the file after its key is destroyed.
  const recorded = [...ledger.whereabouts.keys()].filter(({ locator }) => locator.serial === old.serial);
  const statementsAbout = trustFinder(trust, ledger.names);
  for (const key of [...old.keys, ...recorded])
    for (const { name } of statementsAbout(namedKey(key))) unmatched.delete(name);
  if (unmatched.size === 0) return [];

  const names = firstNames([...unmatched], MAX_NAMES);
  return [
    `No key on ${from} matches ${names} under "trust" in ${basename(file)}. Write the label or the id of the old key there.`,
  ];
}
