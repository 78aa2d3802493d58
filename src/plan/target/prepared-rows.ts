/** Blocks the rows whose cell under `kms-key` no plan can follow, before any device previews their keys. */

import type { Playbook, Step } from '../../playbook/model.ts';
import { isKeyRef } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { PREPARED_COLUMN, preparedNameIn } from '../../records/plans/key-list.ts';
import type { Candidate } from '../decide-items.ts';
import { isKeyOfItem } from '../steps/own-keys.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

export async function withPreparedRows(
  candidates: readonly Candidate[],
  context: PreviewContext,
): Promise<readonly Candidate[]> {
  const creation = context.playbook.each.find(({ spec }) => spec.fixesUsage === true);
  const rows = creation === undefined ? [] : candidates.filter((candidate) => nameIn(candidate) !== undefined);
  if (creation === undefined || rows.length === 0) return candidates;
  const obstacle = whyNoPreparedKeys(creation, context.playbook);
  const problems =
    obstacle === undefined ? await sharedKeys(rows, creation, context) : new Map(rows.map((row) => [row, obstacle]));
  return candidates.map((candidate) => {
    const { source, problem } = candidate;
    if (source.kind !== 'key' || nameIn(candidate) === undefined) return candidate;
    const own = problems.has(candidate) ? [source.place ?? [], problems.get(candidate)].flat().join(': ') : undefined;
    return Object.assign({}, candidate, { place: source.place, problem: problem ?? own });
  });
}

const nameIn = ({ source }: Candidate): ReturnType<typeof preparedNameIn> =>
  source.kind === 'key' ? preparedNameIn(source) : undefined;

function whyNoPreparedKeys(creation: Step, { each, afterEach }: Playbook): string | undefined {
  if (creation.spec.establishes === 'successor')
    return `it gets a successor, which the service generates in a key of its own; empty its cell under ${PREPARED_COLUMN}`;
  // Only `like` tells a step that its key is a prepared one.
  const isUnaware = ({ target, spec, with: args }: Step): boolean =>
    target === creation.target &&
    (spec.effect === 'destroy' || (spec.unique?.includes('alias') === true && !isKeyOfItem(args.like)));
  const step = [...each, ...afterEach].find(isUnaware);
  return (
    step &&
    `step ${step.id} (${step.target}.${step.action}) would not leave its ${PREPARED_COLUMN} as it is; use a playbook of keyferry, or empty that cell`
  );
}

/** Rows can name one KMS key by its id and by its aliases. Nobody knows which of them is right, so all are blocked. */
async function sharedKeys(
  rows: readonly Candidate[],
  creation: Step,
  { devices }: PreviewContext,
): Promise<ReadonlyMap<Candidate, string>> {
  const aliased = rows.length > 1 ? rows.filter((row) => nameIn(row)?.isAlias) : [];
  const calls = aliased.map((row) => ({ alias: nameIn(row)?.name }));
  const answers = calls.length === 0 ? [] : await devices.get(creation.target)?.device.preview('find-key', calls, null);
  const ids = new Map(
    aliased.map((row, at) => {
      const key = answers?.[at]?.[0]?.outputs?.key;
      return [row, isKeyRef(key) ? key.locator.id : undefined];
    }),
  );
  const shared = [...groupBy(rows, (row) => ids.get(row) ?? nameIn(row)?.name)].filter(([, all]) => all.length > 1);
  return new Map(
    shared.flatMap(([id, all]) =>
      all.map(
        (row) =>
          [row, `${all.length} rows name the prepared key ${id}; prepare a key of its own for each row`] as const,
      ),
    ),
  );
}
