/**
 * Prepares a new run: opens and claims its devices, and makes its plan or plans a plan file again. Changes nothing.
 */

import { existsSync } from 'node:fs';
import type { FileStates } from '../../device/built-in/file-states.ts';
import { makePlan } from '../../plan/make-plan.ts';
import type { Limits } from '../../plan/plan-items.ts';
import type { MakePlanOptions } from '../../plan/plan-options.ts';
import type { ArrivedCopy } from '../../plan/saved/arrived-copies.ts';
import { restoreSalts } from '../../plan/saved/kept-salts.ts';
import type { Pin } from '../../plan/saved/pin.ts';
import { nameOf } from '../../plan/saved/pinned-items.ts';
import { objectionsTo, secondPlanOptions } from '../../plan/saved/plan-again.ts';
import { checkPlanDevices } from '../../plan/saved/plan-devices.ts';
import { isPlanFile, readPlanFile } from '../../plan/saved/plan-file.ts';
import { givesUpKey } from '../../playbook/answers/decision-kinds.ts';
import { requireStatements } from '../../playbook/inputs.ts';
import type { Playbook } from '../../playbook/model.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { newRunId } from '../../primitives/storage/run-id.ts';
import type { ClaimMark } from '../../records/journal/device-claims.ts';
import { decidedIn } from '../../records/plans/decision.ts';
import type { KeyList } from '../../records/plans/key-list.ts';
import { itemName, type Plan, type PlanHead, releaseItems } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { placeOfProject } from '../project/find-project.ts';
import { runsIn } from '../project/find-run.ts';
import { readPlaybook } from '../project/named-playbook.ts';
import { namedPlaybook, packageVersion } from '../project/package-files.ts';
import { type BoundPlaybook, bindPlaybook, pinnedPlaybook, requireNoLeak } from './bound-playbook.ts';
import { recordWorkingKeys } from './record-refusal.ts';
import type { ReadyRun } from './start-run.ts';

export interface ListOptions {
  /** The path of a list of keys. */
  readonly keys?: string | undefined;
  readonly sheet?: string | undefined;
  readonly wave?: string | undefined;
}

/** For a single playbook. It leaves out the keys that people have given up, whose fate belongs to a migration. */
export async function keyListOf(options: ListOptions): Promise<KeyList | undefined> {
  const list = await wholeListOf(options);
  if (list === undefined || !('rows' in list)) return list;
  const rows = list.rows.filter((row) => !givesUpKey(decidedIn(row, 'disposition')));
  if (rows.length === list.rows.length) return list;
  const note = `${list.file}: a single playbook leaves out ${quantity(list.rows.length - rows.length, 'row')} with the disposition leave or destroy`;
  return { ...list, rows, notes: [...(list.notes ?? []), note] };
}

export async function wholeListOf({ keys, sheet, wave }: ListOptions): Promise<KeyList | undefined> {
  if (keys !== undefined)
    return await (await import('../../plan/selection/read-key-list.ts')).readKeyList(keys, { sheet, wave });
  if (wave !== undefined) throw new KeyferryError('usage', 'A wave is part of a list of keys, and no list was named.');
  if (sheet !== undefined)
    throw new KeyferryError('usage', 'A sheet is part of a list of keys, and no list was named.');
  return undefined;
}

export interface ReadyOptions extends SessionOptions, ListOptions {
  /** The name of the migration that the run belongs to. */
  readonly migration?: string;
  /** If true, nobody will start the run, so the devices of a plan file are not claimed. */
  readonly dryRun: boolean;
  /** Default: that of the playbook. */
  readonly concurrency?: number;
  /** Every plan with another digest is refused. */
  readonly expectDigest?: string;
  readonly fingerprint: boolean;
  /** The reason with which the operator overrides the gate. */
  readonly override?: string;
  /** Set if the plan may only do what a saved one has promised. */
  readonly pin?: Pin | undefined;
  /** Blocks an item that must wait for an earlier stage of its migration. */
  readonly hold?: Pin['objection'] | undefined;
  readonly holdOn?: HoldOnDevices | undefined;
  readonly certificates?: Limits['certificates'];
  /** The name of a device on which the plan must not disable or destroy any key. */
  readonly keepsKeysOn?: string | undefined;
}

/** Asks the open devices which items must be blocked. Its answer takes the place of `hold`. */
export type HoldOnDevices = (devices: BoundPlaybook['devices']) => Promise<Pin['objection'] | undefined>;

type Use<Result> = (ready: ReadyRun) => Promise<Result>;

/** `name` is a playbook or a plan file. The devices stay open and claimed while `use` works. */
export async function withReadyRun<Result>(
  caller: Caller,
  name: string,
  options: ReadyOptions,
  use: Use<Result>,
): Promise<Result> {
  const file = namedPlaybook(name);
  if (!(await isPlanFile(file)))
    return await withNewPlan(
      caller,
      { playbook: await readPlaybook(name, options), keyList: await keyListOf(options) },
      options,
      use,
    );
  if (options.keys !== undefined || options.sheet !== undefined || options.wave !== undefined)
    throw new KeyferryError('usage', 'A plan file has its keys already, so it takes no list; nothing was done.', {
      hint: 'Give the list to the command that makes the plan.',
    });
  return await withPlanFile(caller, file, options, use);
}

export async function planFor(
  caller: Caller,
  bound: BoundPlaybook,
  options: SessionOptions &
    Pick<
      ReadyOptions,
      'fingerprint' | 'override' | 'migration' | 'pin' | 'hold' | 'holdOn' | 'certificates' | 'keepsKeysOn'
    > &
    Pick<MakePlanOptions, 'skipsTrials' | 'onDuplicate'>,
  fileStates?: FileStates,
): Promise<Plan> {
  const { pin } = options;
  if (pin !== undefined) requirePlannedDevices(pin.head, bound);
  const nouns = bound.playbook.over?.kind === 'files' ? 'files' : 'keys';
  const display = await caller.showReading(nouns);
  try {
    const { head, items } = await makePlan({
      playbook: bound.playbook,
      inputs: bound.inputs,
      devices: bound.devices,
      approvers: bound.approvers,
      ledger: bound.ledger,
      keyList: bound.keyList,
      migration: options.migration,
      pin,
      hold: (await options.holdOn?.(bound.devices)) ?? options.hold,
      keepsKeysOn: options.keepsKeysOn,
      certificates: options.certificates,
      override: options.override,
      onInventory: (keys) => {
        bound.inventory.keys = keys;
      },
      openFolders: bound.openFolders,
      escrows: bound.escrows,
      readers: bound.readers,
      lookAround: bound.lookAround,
      leaks: bound.leaks,
      trials: caller.trials,
      skipsTrials: options.skipsTrials,
      onDuplicate: options.onDuplicate,
      fileStates,
      fingerprint: options.fingerprint,
      version: packageVersion(),
      onProgress: display.show,
    });
    await recordWorkingKeys(options.home, { head, items }, bound.ledger);
    if (head.summary.block > 0 && workOf(head).kind === 'retire')
      await (await import('./blocked-step-proofs.ts')).recordProofsOfBlocked(
        options.home,
        { head, items },
        bound.devices.values(),
      );
    return { head: { ...head, project: placeOfProject(options) }, items };
  } finally {
    display.stop();
  }
}

/** A plan that this command has made without a claim. */
export interface EarlierPlan {
  readonly plan: Plan;
  readonly inventory: BoundPlaybook['inventory'];
  /** From before the devices were read for the plan. */
  readonly since: ClaimMark;
  /** The serial numbers of the devices that have proven its listed files. */
  readonly serials: ReadonlySet<string>;
}

export interface Planning {
  readonly playbook: Playbook;
  readonly keyList: KeyList | undefined;
  /** It is run as it is, unless another run may have changed the devices since. */
  readonly earlier?: EarlierPlan | undefined;
}

/** This creates no state directory, and leaves the report of an unusable one to the code that needs it. */
async function nextRunId(home: string): Promise<string> {
  return newRunId({ earlier: existsSync(home) ? await runsIn(home).catch(() => []) : [] });
}

/** Like `withReadyRun`, for a playbook and a list that were read already. */
export async function withNewPlan<Result>(
  caller: Caller,
  { playbook, keyList, earlier }: Planning,
  options: ReadyOptions,
  use: Use<Result>,
): Promise<Result> {
  const run = await nextRunId(options.home);
  const bind = {
    options,
    concurrency: options.concurrency ?? null,
    run,
    keyList,
    since: earlier?.since,
    serials: earlier?.serials,
    plan: options.pin?.head,
  };
  const bound = await bindPlaybook(caller, playbook, bind);
  try {
    if (earlier !== undefined) {
      checkPlanDevices(earlier.plan.head, bound.devices);
      bound.inventory.keys = earlier.inventory.keys;
      earlier.inventory.keys = null;
    }
    let plan = earlier?.plan ?? (await planFor(caller, bound, options));
    // From the first claim on, no other run changes these keys, so the second plan is right.
    if (await bound.claimItems(() => plan.items)) {
      releaseItems(plan);
      bound.inventory.keys = null;
      plan = await planFor(caller, bound, options);
      await bound.claimItems(() => plan.items);
    }
    expectDigest(plan.head, options);
    return await use({ bound, run, plan });
  } finally {
    await bound.close();
  }
}

async function withPlanFile<Result>(
  caller: Caller,
  file: string,
  options: ReadyOptions,
  use: Use<Result>,
): Promise<Result> {
  const plan = await readPlanFile(file);
  expectDigest(plan.head, options);
  restoreSalts(options.home, [plan]);
  if (!options.dryRun) requireSameOverride(plan.head, options);
  const run = await nextRunId(options.home);
  const bind = {
    options,
    concurrency: options.concurrency ?? null,
    plan: plan.head,
    ...(options.dryRun ? {} : { run }),
  };
  const playbook = await pinnedPlaybook(plan.head, options);
  // Earlier releases wrote plans with placeholders.
  requireStatements(playbook, plan.head.inputs);
  const { requireOwnFolder } = await import('../project/former-folder.ts');
  requireOwnFolder({ ...plan, items: plan.items.filter(({ action }) => action === 'move') }, playbook, { options });
  const bound = await bindPlaybook(caller, playbook, bind);
  try {
    requirePlannedDevices(plan.head, bound);
    await requireNoLeak(bound, plan.items);
    await bound.claimItems(() => plan.items);
    return await use({ bound, run, plan, ...(await planFileAgain(caller, plan, bound, options)) });
  } finally {
    await bound.close();
  }
}

/** Rejects with `plan-blocked` if the second plan is blocked as a whole. */
async function planFileAgain(
  caller: Caller,
  { head, items }: Plan,
  bound: BoundPlaybook,
  options: ReadyOptions,
): Promise<Pick<ReadyRun, 'objections' | 'appeared'>> {
  // The plan is shown with its own blocks, and never starts.
  if (head.blocks.length > 0) return {};
  const copies = new Map<string, ArrivedCopy>();
  const { keyList, ...pinned } = secondPlanOptions({ head, items }, bound);
  const second = await planFor(
    caller,
    { ...bound, approvers: head.approvers, keyList: head.keyList === undefined ? undefined : keyList },
    { ...options, ...pinned, onDuplicate: copies.set.bind(copies) },
  );
  if (second.head.blocks.length > 0)
    throw new KeyferryError(
      'plan-blocked',
      `The plan is no longer true; nothing was changed: ${second.head.blocks.join('; ')}`,
      { hint: 'Solve that and repeat this command, or make a new plan.' },
    );
  const running = items.filter(({ action, fileSteps }) => action === 'move' || fileSteps !== undefined);
  const present = bound.inventory.keys ?? [];
  const objections = await objectionsTo({ head, items: running }, { items: second.items, copies, present }, bound);
  const known = new Set(items.map(({ key }) => key));
  const appeared = head.keyList === undefined ? second.items.filter(({ key }) => !known.has(key)) : [];
  return { objections, appeared: appeared.map((item) => (item.source.kind === 'key' ? itemName(item) : nameOf(item))) };
}

/**
 * A run that has begun may go on with a corrected adapter. A plan that people have reviewed starts only with its own.
 */
function requirePlannedDevices({ devices }: PlanHead, bound: BoundPlaybook): void {
  checkPlanDevices({ devices }, bound.devices);
  for (const { role, plugIn } of devices) {
    const release = bound.devices.get(role)?.settings.plugIn?.release;
    if (release === plugIn) continue;
    const message = `The plan was made with the adapter ${plugIn}, and ${role} now has ${release}; nothing was done.`;
    throw new KeyferryError('plan-devices', message, { hint: 'Make a new plan, or install that adapter again.' });
  }
}

/** A plan file never overrides the gate by itself, and the option cannot change a plan that people have reviewed. */
function requireSameOverride({ override }: PlanHead, options: ReadyOptions): void {
  if ((override === undefined) === (options.override === undefined)) return;
  const isPlanned = override !== undefined;
  throw new KeyferryError(
    'usage',
    `The plan was made ${isPlanned ? 'with' : 'without'} --override; nothing was done.`,
    {
      hint: isPlanned ? `To run it, add: --override ${quoted(override)}` : 'Make a new plan with --override.',
    },
  );
}

export function expectDigest(head: Pick<PlanHead, 'digest'>, options: Pick<ReadyOptions, 'expectDigest'>): void {
  if (options.expectDigest === undefined || options.expectDigest.toLowerCase() === head.digest) return;
  throw new KeyferryError(
    'plan-digest',
    `The plan's digest is ${head.digest}, not ${options.expectDigest}; nothing was done.`,
    {
      hint: 'Every new plan has another digest, so pass the plan file that was approved.',
    },
  );
}
