/** Finds out what the rollback of a run would do, and does it for the keys that the operator has agreed to. */
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isUnwrittenManifest } from '../../records/plans/facts.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { nounOf, type Work } from '../../records/plans/work.ts';
import type { RollbackItem } from '../../workflows/cleanup/rollback-judgement.ts';
import { previewRollback, type RunResult, resumeRun } from '../../workflows/engine.ts';
import { type Caller, type SessionOptions, withProgress } from '../caller.ts';
import { laterCopies } from '../project/key-history.ts';
import type { RollbackDocument } from '../report/documents.ts';
import type { RunRecord } from '../status/run-record.ts';
import { takeRun } from './continue-run.ts';
import type { Follow } from './start-run.ts';

export interface ReadyRollback {
  /** The devices are asked while these are read. */
  readonly items: AsyncIterable<RollbackItem>;
  /** `keys` are indexes of `items`. The gate is asked again for each of them. */
  start(keys: readonly number[], follow: Follow): Promise<RunResult>;
}

/** No other run can change the devices while `use` works. Rejects with `usage` if the run has not ended. */
export const withRollback = <Result>(
  caller: Caller,
  options: SessionOptions & { readonly override?: string },
  run: string,
  use: (ready: ReadyRollback) => Promise<Result>,
): Promise<Result> =>
  takeRun(caller, options, { run, concurrency: null, isMoving: true, isAlone: true }, async (taken) => {
    const ready = { ...taken, override: options.override, laterCopies: await laterCopies(options.home, run) };
    const { journal } = taken.owned;
    const shareReadings = (isShared: boolean): Promise<unknown> =>
      Promise.all([...taken.devices.values()].map(({ device }) => device.shareReading?.(isShared)));
    // The plan reads each key once. The rollback itself takes every answer from the devices.
    await shareReadings(true);
    const items = await previewRollback(ready);
    const display = await caller.showReading(`${nounOf(journal.head().plan as PlanHead)}s`);
    return await use({
      items: withProgress(items, display, journal.counts().total),
      async start(keys, follow) {
        await shareReadings(false);
        return await follow((observer) => resumeRun({ ...ready, observer, mode: 'rollback', rollback: keys }));
      },
    });
  });

/** True if an earlier rollback could not write the new manifest. The next one starts even if no file is left. */
export const owesManifest = ({ isRollback, leftovers }: RunRecord): boolean =>
  isRollback && leftovers.some(isUnwrittenManifest);

export const nothingToRollBack = (run: string): KeyferryError =>
  new KeyferryError('plan-blocked', `Nothing of run ${run} can be rolled back. Nothing was changed.`, {
    hint: `See why: keyferry rollback ${run} --dry-run --items`,
  });

export function rollbackJson(
  { key, label, objects, stays, overridden, isScheduled, isRestoration, pausedUntil, isResumed }: RollbackItem,
  kind: Work['undoes'],
): RollbackDocument['items'][number] {
  const undo = isRestoration || kind === 'usage' || kind === 'files' ? 'restore' : 'delete';
  const action = stays !== null ? 'stay' : pausedUntil === undefined ? undo : 'disable';
  return { key, label, action, reason: stays, objects, overridden, isScheduled, isEnabledAgain: isResumed };
}
