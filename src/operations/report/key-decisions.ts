/** Finds the decisions about each object of the old device, and lists them for the evidence. */

import type { AssessedKey } from '../../gate/assessment/assessed-key.ts';
import type { PlacedObject } from '../../gate/assessment/places.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import { compareNames, namesAndMore } from '../../primitives/encoding/wording.ts';
import { locatorName, shownName } from '../../primitives/keys/key-record.ts';
import { shownObject } from '../../primitives/keys/other-object.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { Justification } from '../../records/ledger/entry.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { plannedMoment } from '../../records/ledger/run-moments.ts';
import { rankOf } from '../../records/order/moment.ts';
import { type Decision, decisionInWords } from '../../records/plans/decision.ts';
import { workOf } from '../../records/plans/work.ts';
import type { Overview } from '../status/overview.ts';
import { PRINTED_KEYS } from './key-list.ts';
import { decisionsOfItem, type LatestItem } from './latest-items.ts';
import type { Markup } from './markup.ts';
import { table } from './page.ts';

export class KeyDecisions {
  readonly #ledger: Ledger;
  /** The decisions in the plans that have destroyed keys, by the `locatorName` of these keys. */
  readonly #destroyed = new Map<string, readonly Decision[]>();

  constructor(ledger: Ledger, items: readonly LatestItem[]) {
    this.#ledger = ledger;
    for (const item of items) {
      const { stored, plan } = item;
      const { source } = stored.item;
      if (source.kind !== 'key' || source.columns === undefined || workOf(plan).kind !== 'destroy') continue;
      const locator = ledger.names.presentName(source.record.locator, rankOf(plannedMoment(plan)));
      this.#destroyed.set(locatorName(locator), decisionsOfItem(item));
    }
  }

  /** A destroyed key has the decisions that its approvers have signed, whatever the migration says today. */
  ofKey({ view, isDestroyed, decision }: AssessedKey): readonly Decision[] {
    if (isDestroyed) return this.#destroyed.get(locatorName(view.locator)) ?? [];
    const { statements } = this.#ledger;
    const written = this.#ledger.consentsOf(view.locator.serial).flatMap((each) => statements.counting(view, each));
    return withLeave(written, decision);
  }

  ofObject({ entry: { serial, object, decision } }: PlacedObject): readonly Decision[] {
    const name = { ...object, class: object.kind };
    const written = this.#ledger.consentsOf(serial).flatMap(({ decisions }) => decisions.about(name));
    return withLeave(written, decision);
  }
}

/** A check also knows the decisions of `--leave`, which no migration names. */
function withLeave(written: readonly Decision[], left: Justification | undefined): readonly Decision[] {
  if (left === undefined || written.some(({ kind }) => kind === 'disposition')) return written;
  return [{ kind: 'disposition', value: 'leave', by: left.by, reason: left.reason }, ...written];
}

/** Returns a table with one row for each decision, or the empty text if there is none. */
export function decisionTable(decisions: KeyDecisions, { places }: Overview): Markup | '' {
  const names = new Map<string, string[]>();
  const add = (all: readonly Decision[], name: string): void => {
    for (const words of new Set(all.map(decisionInWords))) addTo(names, words, name);
  };
  for (const key of places.keys) add(decisions.ofKey(key), shownName(key.view));
  for (const object of places.objects) add(decisions.ofObject(object), shownObject(object.entry.object));
  const rows = [...names]
    .sort(([one], [other]) => compareNames(one, other))
    .map(([words, all]) => [words, count(all.length), namesAndMore(all.sort(compareNames), PRINTED_KEYS)]);
  return rows.length === 0 ? '' : table(['Decision', 'Objects', 'Their labels'], rows);
}
