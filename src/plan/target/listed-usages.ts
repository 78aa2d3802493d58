/** Applies the usages in a list of keys. They count only in plans whose new keys can have just one usage. */

import { fixesUsage } from '../../device/action-spec.ts';
import { listedUsageIn } from '../../records/plans/decision.ts';
import { PREPARED_COLUMN, preparedCellIn, USAGE_COLUMN } from '../../records/plans/key-list.ts';
import { isEscrow } from '../../records/plans/model.ts';
import type { Candidate } from '../decide-items.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

/** A key with a usage gets the place of its row, so that a block names that row. */
export function withListedUsages(candidates: readonly Candidate[], { playbook }: PreviewContext): readonly Candidate[] {
  if (!fixesUsage(playbook.each)) return candidates;
  return candidates.map((candidate) => {
    const { source } = candidate;
    const listedUsage = source.kind === 'key' ? listedUsageIn(source) : undefined;
    if (source.kind !== 'key' || listedUsage === undefined) return candidate;
    return Object.assign({}, candidate, { place: source.place, source: Object.assign({}, source, { listedUsage }) });
  });
}

const COLUMNS = [
  [USAGE_COLUMN, listedUsageIn],
  [PREPARED_COLUMN, preparedCellIn],
] as const;

/** The escrow stage gets no note, because the columns are meant for the stage after it. */
export function unusedColumnNotes(candidates: readonly Candidate[], context: PreviewContext): readonly string[] {
  const { each } = context.playbook;
  const step = each.find(({ spec }) => spec.establishes === 'copy' || spec.establishes === 'successor');
  if (step === undefined || fixesUsage(each) || isEscrow(context)) return [];
  const target = context.devices.get(step.target)?.settings.name ?? step.target;
  return COLUMNS.filter(([, cellIn]) => candidates.some(({ source }) => source.kind === 'key' && cellIn(source))).map(
    ([column]) => `the column ${column} has no effect on ${target}`,
  );
}
