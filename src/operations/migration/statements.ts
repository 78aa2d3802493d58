/** Gives the destruction its statement if the owners have written theirs into the list of keys. */

import { basename } from 'node:path';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { locatorName } from '../../primitives/keys/key-record.ts';
import type { KeyView } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { type Listing, statementOf } from '../../records/plans/key-list.ts';
import { givenInputs, type Stage } from './stage.ts';
import type { Work } from './work.ts';

/** The approvers sign a text with this many statements. The plan has the statement of each key. */
const QUOTED_STATEMENTS = 10;

interface StatedKeys extends Pick<Stage, 'input'> {
  readonly keys: readonly KeyView[];
  /** The keys for which nobody has spoken. */
  readonly unstated: readonly KeyView[];
}

/** Takes all keys if a statement covers the whole migration, or if no row has one, so that the playbook asks for it. */
export function statedKeys(
  work: Work,
  keys: readonly KeyView[],
  { listed, ledger }: { readonly listed: ReadonlyMap<string, Listing> | null; readonly ledger: Ledger },
): StatedKeys {
  const written = ({ locator }: KeyView): string | undefined => statementOf(listed?.get(locatorName(locator)));
  const statement = (key: KeyView): string | undefined =>
    ledger.consentsOf(key.locator.serial).some((choices) => ledger.rowStatementOf(key, choices) === written(key))
      ? written(key)
      : undefined;
  const texts = new Set(keys.flatMap((key) => statement(key) ?? []));
  if (givenInputs(work).elsewhere || !keys.some(written)) return { keys, unstated: [] };
  const quotes = [...texts].map((text) => `"${text}"`);
  const file = basename(work.migration.keys ?? '');
  return {
    keys: keys.filter((key) => statement(key) !== undefined),
    unstated: keys.filter((key) => statement(key) === undefined),
    input: { elsewhere: `each key has its own statement in ${file}: ${namesAndMore(quotes, QUOTED_STATEMENTS)}` },
  };
}
