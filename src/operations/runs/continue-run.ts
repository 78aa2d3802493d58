/**
 * The common part of resume, retry, cancel and rollback: opens the devices that the run was planned for, and lets the
 * engine continue the run.
 */

import { relative } from 'node:path';
import { checkPlanDevices, withRestoredSerials } from '../../plan/saved/plan-devices.ts';
import { usedObjects } from '../../plan/steps/device-use.ts';
import { lossOf } from '../../plan/steps/gated-steps.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { openHome } from '../../primitives/storage/home.ts';
import { currentApprovals, hasLeft, readApprovals } from '../../records/approvals/state.ts';
import { claimsSince } from '../../records/journal/device-claims.ts';
import type { ItemState } from '../../records/journal/entry.ts';
import type { OwnedRun } from '../../records/journal/owned-run.ts';
import { openRunStore } from '../../records/journal/run-store.ts';
import { sharedFile } from '../../records/journal/shared-file.ts';
import { writesIntoFolder } from '../../records/plans/facts.ts';
import { migrationOf, type PlanHead, type PlanItem } from '../../records/plans/model.ts';
import { devicesToUndo } from '../../records/plans/work.ts';
import type { ResumeOptions, RunResult } from '../../workflows/engine.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { laterCopies } from '../project/key-history.ts';
import { packageVersion } from '../project/package-files.ts';
import { recordOf, withDevicesOf } from '../project/read-run.ts';
import { joinDatabaseOfRun } from '../project/shared-database.ts';
import { type BoundPlaybook, bindPlaybook, pinnedPlaybook, requireNoLeak } from './bound-playbook.ts';
import { RunPlanner } from './run-planner.ts';
import type { Follow } from './start-run.ts';

export interface TakeOptions {
  readonly run: string;
  readonly concurrency: number | null;
  /**
   * True if the command creates or deletes keys of applications. Then no other run may work on the same keys at the
   * same time.
   */
  readonly isMoving: boolean;
  /** True if the command deletes what the run created. Then no other run may change the devices at all. */
  readonly isAlone?: boolean;
  /** True if the command only takes back what the run has done. Default: the value of `isAlone`. */
  readonly isUndoing?: boolean;
  /** The items that the command works on. Default: those that are not finished. */
  readonly states?: readonly ItemState[];
  /** True if the run keeps its owner, and this process only works on some of its keys. */
  readonly isHelp?: boolean;
  /** See RunOptions. */
  readonly isWorker?: boolean;
}

export interface ContinueOptions extends Pick<TakeOptions, 'run' | 'concurrency' | 'isWorker'> {
  readonly mode: Exclude<ResumeOptions['mode'], 'rollback'>;
  /** If true, the run waits for missing approvals. Otherwise the command ends. */
  readonly wait?: boolean;
}

/** Rejects like `takeRun`, and with `run-finished`. */
export async function continueRun(
  caller: Caller,
  options: SessionOptions,
  { run, mode, concurrency, wait = false, isWorker = false }: ContinueOptions,
  follow: Follow,
): Promise<RunResult> {
  // Only a run that moves keys or rolls them back locks its target devices. A run that only cleans up can work while
  // another run moves keys.
  const { counts, isRollback, plan } = await recordOf(options.home, run);
  if (mode !== 'cancel' && !isRollback && writesIntoFolder(plan)) await requireOwnRun(options.home, run);
  const isMoving = mode === 'retry' || (mode === 'resume' && (counts.pending > 0 || isRollback));
  const states: readonly ItemState[] = mode === 'retry' ? ['pending', 'failed', 'needs-attention'] : ['pending'];
  const take = {
    run,
    concurrency,
    isMoving,
    isAlone: isRollback,
    isUndoing: isRollback || mode === 'cancel',
    states,
    isWorker,
  };
  const { resumeRun } = await import('../../workflows/engine.ts');
  return await takeRun(caller, options, take, async (ready) => {
    // Other runs may have moved keys since the rollback was interrupted.
    const later = isRollback
      ? { laterCopies: await laterCopies(options.home, run) }
      : { isTaken: takenItems(options.home, ready) };
    return await follow((observer) => resumeRun({ ...ready, ...later, observer, wait, isWorker, mode }));
  });
}

async function requireOwnRun(home: string, run: string): Promise<void> {
  // The copy of a run from the database has no owner on this computer.
  if (sharedFile(await (await openHome(home)).runDir(run))?.owner !== '') return;
  throw new KeyferryError(
    'usage',
    `Run ${run} writes into a handover or a backup, and only the computer that has started it can list its files; nothing was done.`,
    {
      hint: `Continue it there. If that computer is lost, run "keyferry cancel ${run}", and begin again in a new folder.`,
    },
  );
}

/** Everything that the engine needs to continue the run, except for the observer and the mode. */
type ReadyToResume = Omit<ResumeOptions, 'observer' | 'mode'>;

/**
 * Takes ownership of the run and opens its devices while `work` is running. Rejects with `plan-devices` if the devices
 * are not those of the plan, and with `run-held` or `target-held`.
 */
export async function takeRun<Result>(
  caller: Caller,
  given: SessionOptions,
  {
    run,
    concurrency,
    isMoving,
    isAlone = false,
    isUndoing = isAlone,
    isHelp = false,
    isWorker = false,
    states = ['pending'],
  }: TakeOptions,
  work: (ready: ReadyToResume) => Promise<Result>,
): Promise<Result> {
  const store = await openRunStore(given.home);
  // Opening takes ownership of the run. It comes first, so that a run with another owner or a damaged journal is
  // refused before any PIN is asked for.
  const owned = await (isHelp ? store.help(run) : store.open(run));
  // Without this, other machines would wait for a sign of life after the process has ended.
  const release = caller.onInterrupt(() => owned.close());
  try {
    await joinDatabaseOfRun(given.home, sharedFile(await (await openHome(given.home)).runDir(run))?.url);
    const whole = owned.journal.head().plan as PlanHead;
    const plan = isUndoing ? { ...whole, devices: devicesToUndo(whole) } : whole;
    // The steps that need a secret may be finished already. If they are not, the engine reports the missing secret when
    // a step needs it.
    const secrets = { secrets: 'if-given' } as const;
    const options = isHelp ? given : await withDevicesOf(caller, given, owned.journal);
    const pinned = await pinnedPlaybook(plan, options);
    const purpose = !isUndoing ? 'continue' : isMoving ? 'rollback' : 'cancel';
    // A worker has no project.
    if (owned.sharedWork && !isHelp && !isWorker) {
      const { requireOwnFolderOfRun } = await import('../project/former-folder.ts');
      await requireOwnFolderOfRun(owned.journal, pinned, { options: given, purpose, states });
    }
    const { findMovedFiles } = await import('../project/find-moved-files.ts');
    // All machines that share a run must see its files at the same paths.
    const moved = owned.sharedWork ? undefined : await findMovedFiles(caller, options.home, owned.journal, pinned);
    const bind = { options, concurrency, plan, moved, ...secrets, ...(isMoving ? { run, isAlone } : {}) };
    const bound = await bindPlaybook(caller, pinned, bind);
    try {
      requirePlanDevices(run, plan, bound, purpose);
      if (!isUndoing) await requireNoLeak(bound, itemsOf(owned, states));
      if (!isUndoing && !isHelp && !isWorker) requirePresentSigners(owned, bound);
      if (isMoving && !isAlone) requireMigrations(run, plan, bound, isHelp || isWorker);
      const planner = new RunPlanner(plan, bound, {
        ...options,
        moved,
        isWorker: isHelp || isWorker,
        hasEdits: undefined,
      });
      // A mistake in a file stops the command before a retry resets any item.
      if (isMoving && !isAlone) await planner.readFiles();
      await bound.claimItems(() => itemsOf(owned, states), false);
      return await work({
        store,
        owned,
        version: packageVersion(),
        devices: bound.devices,
        secretInputs: bound.secretInputs,
        inputs: bound.inputs,
        moved,
        ledger: bound.ledger,
        planner,
        openFolders: bound.openFolders,
        escrows: bound.escrows,
        readers: bound.readers,
        devicesFile: relative(options.home, options.devices),
        concurrency,
        playbook: bound.playbook,
      });
    } finally {
      await bound.close();
    }
  } finally {
    release();
    await owned.close();
  }
}

/** A run cannot go on with an HSM that was restored under another serial number, but it must be able to end there. */
function requirePlanDevices(
  run: string,
  plan: PlanHead,
  { devices, ledger }: BoundPlaybook,
  purpose: 'continue' | 'rollback' | 'cancel',
): void {
  const restored = withRestoredSerials(plan.devices, devices, ledger.names);
  checkPlanDevices({ devices: restored }, devices);
  const moved = restored.find((each) => !plan.devices.includes(each));
  if (moved === undefined || purpose === 'cancel') return;
  const way =
    purpose === 'rollback'
      ? 'Undo its work by hand. For a retirement, enable the key usages again with the tools of the device, and run keyferry check. End the run first'
      : 'Start its work again, after you have ended it';
  throw new KeyferryError(
    'plan-devices',
    `Run ${run} was planned before ${moved.name} was restored under the serial number ${moved.serial}; nothing was done.`,
    { hint: `${way} if it is unfinished: keyferry cancel ${run}` },
  );
}

/** Throws `approval-refused` if a step would begin with the signature of a key that has left the devices file. */
function requirePresentSigners({ journal }: OwnedRun, { approvers }: BoundPlaybook): void {
  const plan = journal.head().plan as PlanHead;
  const isGone = (name: string): boolean => hasLeft(name, plan, Object.values(approvers));
  if (!Object.keys(plan.approvers).some(isGone)) return;
  const gone = currentApprovals(readApprovals(journal, Date.now()))
    .flatMap(({ state, approvers: signers }) => (state === 'waiting' || state === 'approved' ? signers : []))
    .find(isGone);
  if (gone === undefined) return;
  throw new KeyferryError(
    'approval-refused',
    `The devices file no longer has the key with which ${gone} has signed run ${journal.run}, so that signature does not count; nothing was done.`,
    { hint: `End the run, then start it again, and collect new signatures: keyferry cancel ${journal.run}` },
  );
}

/**
 * Throws `usage` if the run takes something from keys, and this machine cannot read a migration that may need them. A
 * worker then leaves the run to its owner. A person can have given up a migration that is not that of the run.
 */
function requireMigrations(run: string, plan: PlanHead, { playbook, ledger }: BoundPlaybook, isWorker: boolean): void {
  if ([...playbook.each, ...playbook.afterEach].every((step) => lossOf(step, playbook) === null)) return;
  const missing = [migrationOf(plan) ?? [], isWorker ? (plan.gatedBy ?? []) : []]
    .flat()
    .find((wanted) => !ledger.migrations.some(({ name, choices }) => name === wanted && choices !== undefined));
  if (missing === undefined) return;
  throw new KeyferryError(
    'usage',
    `Run ${run} retires keys that the migration ${missing} may still need, and its file is missing here or cannot be read; nothing was done.`,
    { hint: 'Name the place of the file, and then repeat this command: keyferry check --migration FILE' },
  );
}

/**
 * Returns the function `isTaken` of RunOptions. It reads the claims of other runs when it is called for the first time.
 */
function takenItems(home: string, { owned, playbook, devices, inputs }: ReadyToResume) {
  let claims: ReturnType<typeof claimsSince> | undefined;
  return async (item: PlanItem): Promise<boolean> => {
    const [start] = owned.journal.entries({ kinds: ['run'] });
    claims ??= claimsSince({ home, run: owned.journal.run }, start?.at ?? 0);
    return (await claims)(usedObjects(playbook, devices, inputs, item));
  };
}

/** An item that is retried moves, whatever the plan said about it. */
async function* itemsOf({ journal }: OwnedRun, states: readonly ItemState[]): AsyncIterable<PlanItem> {
  for await (const { item, state, isRetried } of journal.items(states))
    yield state !== 'pending' || isRetried ? { ...item, action: 'move' } : item;
}
