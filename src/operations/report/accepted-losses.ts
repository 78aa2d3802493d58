/** Sums up for an auditor what the new keys lack, and which other losses people have accepted. */

import { quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames, namesAndMore } from '../../primitives/encoding/wording.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import { shownName } from '../../primitives/keys/key-record.ts';
import { explainedLosses } from '../../primitives/keys/restrictions.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { Overview } from '../status/overview.ts';
import type { AllRuns } from './all-runs.ts';

const NAMED = 12;

/** The words with these prefixes end in a code that means nothing to people. */
const MEANINGS: Readonly<Record<string, string>> = {
  unconfirmed: 'converted files that no digest has confirmed',
  'hard-links': 'old versions of files that other links still have',
  iv: 'new IVs for files that shared one',
};

const meaningOf = (word: string): string =>
  (word.includes(':') && MEANINGS[word.slice(0, word.indexOf(':'))]) || `the loss of ${explainedLosses([word])}`;

export function acceptedLosses({ decisions, records }: AllRuns, { places }: Overview): readonly string[] {
  const labels = new Map<string, string[]>();
  for (const key of places.keys) {
    const own = decisions?.ofKey(key) ?? [];
    const words = own.flatMap(({ kind, value }) => (kind === 'allow-lost' ? lossesIn(value) : []));
    // A destruction has needed the consent to all that its key lacks.
    const losses = [...words, ...(key.isDestroyed ? key.lacks : [])].map(meaningOf);
    if (own.some(({ kind, value }) => kind === 'elsewhere' && /^expendable\b/i.test(value)))
      losses.push('the loss of data that no list names');
    if (key.isDiscardedTwin) losses.push('a destruction without a copy');
    for (const loss of new Set(losses)) addTo(labels, loss, shownName(key.view));
  }
  const ofKeys = [...labels].map(
    ([loss, all]) => `For ${quantity(all.length, 'key')} (${namesAndMore(all.sort(compareNames), NAMED)}): ${loss}.`,
  );
  const runs = new Map<string, string[]>();
  for (const { run, plan } of records)
    for (const word of lossesIn(plan.inputs.allow_lost)) addTo(runs, meaningOf(word), run);
  const ofRuns = [...runs].map(([loss, all]) => `For all keys of ${quantity(all.length, 'run')}: ${loss}.`);
  const lines = [...ofKeys, ...ofRuns];
  return lines.length === 0 ? ['The records show no accepted loss.'] : lines;
}
