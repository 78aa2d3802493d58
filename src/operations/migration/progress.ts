/** The parts that `migrate` and `retire` share: the keys of a migration, and its own runs. */

import { relative } from 'node:path';
import type { DeviceSettings } from '../../device/adapter.ts';
import { listedName, readDecisions } from '../../plan/selection/listed-keys.ts';
import { PLANNED_KINDS } from '../../playbook/answers/decision-kinds.ts';
import { expected, readInput, requireStatement } from '../../playbook/inputs.ts';
import { requireKnownWords } from '../../playbook/known-words.ts';
import { readMigration, refuseTrustInput } from '../../playbook/migration-file.ts';
import { type ROUTES, routesBetween } from '../../playbook/shipped.ts';
import { OWN_INPUTS, STAGE_NAMES, STAGES, type StageName } from '../../playbook/stages.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { allowedChanges, CHANGE_NAMES, sortedChanges } from '../../primitives/keys/certificate-changes.ts';
import { keptName } from '../../primitives/keys/compact-record.ts';
import { requireKnownHash } from '../../primitives/keys/hmac-hash.ts';
import { type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { suggestion } from '../../primitives/schema/nearest.ts';
import { currentApprovals, isUnsigned } from '../../records/approvals/state.ts';
import type { Decisions } from '../../records/decisions/decisions.ts';
import { Names } from '../../records/identity/names.ts';
import { type Decision, withDecisions } from '../../records/plans/decision.ts';
import { pinnedDocument } from '../../records/plans/digest.ts';
import { factLines } from '../../records/plans/facts.ts';
import type { KeyList, Listing } from '../../records/plans/key-list.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import { migrationOf, type PlanHead, stageOf } from '../../records/plans/model.ts';
import type { RunResult } from '../../workflows/engine.ts';
import type { Caller } from '../caller.ts';
import { namedDevice } from '../devices/open-devices.ts';
import { runsIn } from '../project/find-run.ts';
import { readDevices } from '../project/read-devices.ts';
import { recordMigration, watchFiles } from '../project/read-migration.ts';
import { recordOf, withRecord } from '../project/read-run.ts';
import { continueRun } from '../runs/continue-run.ts';
import { wholeListOf } from '../runs/ready-run.ts';
import type { Follow } from '../runs/start-run.ts';
import type { ToSign } from '../status/next-command.ts';
import { isOver } from '../status/run-record.ts';
import { declaredInputsOf, playbookOf } from './stages/playbook-changes.ts';
import { givenInputs } from './stages/stage.ts';
import type { MigrationOptions, Work } from './work.ts';

export interface OpenMigration extends Work {
  readonly from: DeviceSettings;
  readonly to: DeviceSettings;
  /** The names of the simulated ones among the old, the new and the escrow device. */
  readonly simulated: readonly string[];
  /** Has the serial number of the old device as soon as the command has surveyed it. */
  readonly surveyed: {
    serial?: string;
    hasGoneKeys?: boolean;
    leftNames?: ReadonlySet<string>;
    /** The consents that select a key and do not count for it, by its `locatorName`. */
    voidConsents?: ReadonlyMap<string, readonly Decision[]>;
    sharedLabels?: ReadonlySet<string>;
  };
  readonly list: KeyList | undefined;
  readonly decisions: Decisions;
  /** The playbook that moves keys to a device of this kind, or undefined if keyferry has none. */
  readonly mover: string | undefined;
  /** The paths of the CSRs that the runs of this command have written so far. */
  readonly requests: readonly string[];
  /** The same for the public keys of new pairs. */
  readonly publicKeyFiles: readonly string[];
}

/** Reads and checks all files of the migration, records where it is, and opens no device. */
export async function openMigration(caller: Caller, asked: MigrationOptions, follow: Follow): Promise<OpenMigration> {
  const isFileEdited = watchFiles([asked.migration]);
  const migration = readMigration(asked.migration);
  const isListEdited = watchFiles([migration.keys, migration.leave, migration.data, migration.deks]);
  const hasEdits = (): boolean => isFileEdited() || isListEdited();
  const options = { ...asked, migrationFile: asked.migration, migrationInputs: asked.input, hasEdits };
  if (Object.keys(options.device).length > 0)
    throw new KeyferryError('usage', `${options.migration} names the devices, so leave out --device.`);
  refuseTrustInput(options.input, options.migration);
  for (const name of ['elsewhere', 'unused']) requireStatement(name, options.input[name]);
  const file = await readDevices(options);
  const [from, to] = [namedDevice(file, migration.from), namedDevice(file, migration.to)];
  const mover = routesBetween(from, to).find(({ isGeneral }) => isGeneral)?.name;
  const work = { caller: { ...caller, trials: caller.trials ?? new Map() }, migration, options, follow };
  requireKnownChanges(givenInputs(work));
  requireKnownHash(givenInputs(work));
  requireKnownWords(givenInputs(work));
  await requireKnownOmissions(givenInputs(work));
  await requireUsedInputs(work, routesBetween(from, to));
  // With a plan file, the list is read later, because no change in it may keep an unfinished run from its end.
  const list =
    options.plan === undefined
      ? await wholeListOf({ keys: migration.keys, sheet: migration.sheet, wave: options.wave })
      : undefined;
  for (const note of (list !== undefined && 'rows' in list && list.notes) || []) await work.caller.notice(note);
  if (!options.dryRun) await recordMigration(options.home, migration);
  const written: WrittenFiles = { requests: [], publicKeyFiles: [] };
  const followRun: Follow = async (begin) => {
    const result = await follow(begin);
    if (factLines(result.plan.each, 'certificate-request').length > 0)
      await addWrittenFiles(options.home, result.run, written);
    return result;
  };
  const simulated = [from.name, to.name, migration.escrow ?? []]
    .flat()
    .filter((name) => file.devices[name]?.driver === 'simulated');
  const escrowGaps =
    migration.escrow === undefined ? undefined : new (await import('./stages/escrow-gaps.ts')).EscrowGaps();
  const lists = { list, decisions: readDecisions(migration, list, new Names()) };
  return { ...work, escrowGaps, follow: followRun, from, to, simulated, surveyed: {}, mover, ...lists, ...written };
}

/** The fields of a migration that take the place of inputs. */
const INSTEAD_OF_INPUT: ReadonlyMap<string, string> = new Map([
  ['prefix', 'Choose the keys with a list under keys.'],
  ['folder', 'Name the folder for the CSRs under requests.'],
  ['files', 'Name the folder with the new certificates under certificates.'],
  ['manifest', 'Name the manifest under data or deks.'],
]);

/** Refuses an input that could have no effect on any key, because no stage between these devices accepts it. */
async function requireUsedInputs(work: Work, routes: typeof ROUTES): Promise<void> {
  const { migration } = work;
  const texts = givenInputs(work);
  const given = Object.keys(texts);
  const used = new Set<string>(OWN_INPUTS);
  const expectations = new Map<string, string>();
  const firstUnused = (): string | undefined => given.find((name) => name === 'prefix' || !used.has(name));
  if (firstUnused() === undefined && migration.playbooks === undefined) return;
  const read = async (stage: StageName, shipped?: string): Promise<void> => {
    for (const [name, spec] of await declaredInputsOf(work, stage, shipped)) {
      if (name === STAGES[stage].sets) continue;
      const text = texts[name];
      if (text === undefined || readInput(text, spec, undefined) !== undefined) used.add(name);
      else expectations.set(name, expected(spec));
    }
  };
  const mover = routes.find(({ isGeneral }) => isGeneral)?.name;
  for (const stage of STAGE_NAMES.filter((name) => name !== 'escrow' || migration.escrow))
    await read(stage, stage === 'move' ? mover : undefined);
  // Some keys move only with a playbook for these two kinds of devices.
  for (const { name, restoredBy } of firstUnused() === undefined ? [] : routes)
    if (restoredBy === undefined) await read('move', name);
  const name = firstUnused();
  if (name === undefined) return;
  if (expectations.has(name))
    throw new KeyferryError('input-invalid', `The input ${name} must be ${expectations.get(name)}; nothing was done.`, {
      hint: `Correct it, after -i or under inputs in ${work.options.migration}.`,
    });
  throw new KeyferryError('input-invalid', `The migration cannot use the input ${name}; nothing was done.`, {
    hint: INSTEAD_OF_INPUT.get(name) ?? suggestion(name, used) ?? 'No playbook of this migration has it. Remove it.',
  });
}

function requireKnownChanges(inputs: Readonly<Record<string, string>>): void {
  const unknown = allowedChanges(inputs).find((name) => sortedChanges([name]).length === 0);
  if (unknown === undefined) return;
  throw new KeyferryError('input-invalid', `allow_changed has no difference ${unknown}; nothing was done.`, {
    hint: `Choose among: ${CHANGE_NAMES.join(', ')}. To accept one issuer, write issuer: and its common name.`,
  });
}

async function requireKnownOmissions({ csr_without: text }: Readonly<Record<string, string>>): Promise<void> {
  if (text === undefined) return;
  const { OMITTABLE, omissionProblem } = await import('../../device/certificate-files.ts');
  const problem = omissionProblem(text);
  if (problem !== null)
    throw new KeyferryError('input-invalid', `${problem}; nothing was done.`, { hint: `Choose among: ${OMITTABLE}.` });
}

type WrittenFiles = Readonly<Record<'requests' | 'publicKeyFiles', string[]>>;

async function addWrittenFiles(home: string, run: string, written: WrittenFiles): Promise<void> {
  await withRecord(home, run, async (record) => {
    for await (const { item } of record.items(['replaced', 'migrated'])) {
      const { request, publicKey } = record.textsOf(item.index);
      if (request !== undefined) written.requests.push(relative('.', request));
      if (publicKey !== undefined) written.publicKeyFiles.push(relative('.', publicKey));
    }
  });
}

/** All keys without a row share this object. */
export const UNLISTED: Listing = {};

export const listingOf = (key: Locator, listed: ReadonlyMap<string, Listing> | null): Listing =>
  listed?.get(locatorName(key)) ?? listed?.get(listedName(key)) ?? UNLISTED;

/** The list for a stage that works on these keys. They keep what the list of the migration says about them. */
export function chosenKeys(keys: readonly Locator[], listed: ReadonlyMap<string, Listing> | null): KeyList {
  return { found: new Map(keys.map((key) => [keptName(key), listingOf(key, listed)])) };
}

/** Like `chosenKeys`. Each key also gets the decisions that the file of the migration has about it. */
export function decidedKeys(
  { decisions, surveyed }: OpenMigration,
  keys: readonly Parameters<typeof namedKey>[0][],
  listed: ReadonlyMap<string, Listing> | null,
): KeyList {
  const listingFor = (key: (typeof keys)[number]): Listing => {
    const listing = listingOf(key.locator, listed);
    const voided = surveyed.voidConsents?.get(locatorName(key.locator)) ?? [];
    if (decisions.selections.length === 0 && voided.length === 0) return listing;
    const counting = decisions.about(namedKey(key)).filter((each) => !voided.includes(each));
    return withDecisions(listing, counting, PLANNED_KINDS);
  };
  return { found: new Map(keys.map((key) => [keptName(key.locator), listingFor(key)])) };
}

export type TakeSignatures = (toSign: ToSign) => Promise<void>;

/**
 * Continues the unfinished runs of these stages, oldest first, and stops at the first run that does not finish. For all
 * other unfinished runs, it only prints a notice. `digest` is that of the plan file, if the command has one. Rejects
 * with `plan-blocked` if one of these stages has an unfinished run that does not come from that file.
 */
export async function resumeOwnRuns(
  work: Work,
  isWanted: (stage: string, lacksSignatures: boolean) => boolean,
  {
    digest,
    takeSignatures,
  }: { readonly digest?: string | undefined; readonly takeSignatures?: TakeSignatures | undefined },
): Promise<readonly RunResult[]> {
  const { caller, migration, options } = work;
  const results: RunResult[] = [];
  for (const run of (await runsIn(options.home)).toReversed()) {
    // The check names the runs that cannot be read.
    const record = await recordOf(options.home, run).catch(operatorError);
    if (record instanceof KeyferryError || isOver(record.state)) continue;
    const [owner, stage] = [migrationOf(record.plan), stageOf(record.plan)];
    const lacksSignatures = currentApprovals(record.approvals).some(isUnsigned);
    const isOwn = owner === migration.migration && isWanted(stage, lacksSignatures) && !record.isRollback;
    if (isOwn && digest !== undefined && record.plan.migrationPlan?.digest !== digest) {
      const message = `Run ${run} (${record.plan.playbook}) is unfinished, and is not part of this plan, so the plan cannot start.`;
      const hint = `End that run with "keyferry cancel ${run}", or finish it with "keyferry resume ${run}". Then repeat this command.`;
      if (!options.dryRun) throw new KeyferryError('plan-blocked', `${message} No run was started.`, { hint });
      await caller.notice(`${message} ${hint}`);
      continue;
    }
    if (isOwn && digest === undefined && stage !== 'share' && (await hasOtherWaves(options, run))) {
      await caller.notice(
        `Run ${run} (${record.plan.playbook}) is unfinished, and has keys of another wave. Continue it with: keyferry resume ${run}`,
      );
      continue;
    }
    if (!isOwn || options.dryRun) {
      const isOthers = owner !== undefined && owner !== migration.migration && !record.isRollback;
      const way = isOthers
        ? `It belongs to the migration ${owner}, which continues it`
        : `Continue it with: keyferry resume ${run}`;
      const next = isOwn ? 'Without --dry-run, this command continues it' : way;
      await caller.notice(`Run ${run} (${record.plan.playbook}) is unfinished. ${next}`);
      continue;
    }
    if (lacksSignatures) await takeSignatures?.({ run });
    await caller.mention(`Continuing run ${run} (${record.plan.playbook}).`);
    const how = { run, mode: 'resume', concurrency: options.concurrency ?? null } as const;
    const migrationInputs = stage === 'retire-3' ? await withWaitingTime(work, record.plan) : options.input;
    const result = await continueRun(
      caller,
      { ...options, migrationInputs, input: secretsOf(work, record.plan) },
      how,
      work.follow,
    ).catch((error: unknown) => {
      throw withWayToFormerNames(error, run);
    });
    results.push(result);
    if (!isOver(result.state)) break;
  }
  return results;
}

async function hasOtherWaves({ home, wave }: MigrationOptions, run: string): Promise<boolean> {
  if (wave === undefined) return false;
  const { isInWave } = await import('../../plan/selection/read-key-list.ts');
  return await withRecord(home, run, async (record) => {
    for await (const { item } of record.items()) {
      const { source, action } = item;
      if (action !== 'move' || source.kind !== 'key') continue;
      // Public keys and other objects follow their keys, and have no wave of their own.
      const hasRow = source.wave !== undefined || ['secret', 'private'].includes(source.record.class);
      if (hasRow && !isInWave(source, wave)) return true;
    }
    return false;
  });
}

/** Adds the waiting time of today's playbook to the typed inputs, unless the operator has chosen one. */
async function withWaitingTime(work: Work, plan: PlanHead): Promise<Readonly<Record<string, string>>> {
  const { input } = work.options;
  if (givenInputs(work).after_days !== undefined || plan.typedInputs?.includes('after_days')) return input;
  const days = (await playbookOf(work, 'retire-3')).inputs.after_days?.default;
  return typeof days === 'number' ? { ...input, after_days: `${days}` } : input;
}

/**
 * A resumed run takes its inputs from its plan. Only the secret inputs are passed again, because no plan stores them.
 */
function secretsOf(work: Work, plan: PlanHead): Readonly<Record<string, string>> {
  const { inputs = {} } = pinnedDocument(plan) as { readonly inputs?: Readonly<Record<string, { type?: string }>> };
  return Object.fromEntries(Object.entries(givenInputs(work)).filter(([name]) => inputs[name]?.type === 'secret'));
}

/** A run knows its devices by the names of its plan, and `migrate` and `retire` refuse the option --device. */
function withWayToFormerNames(error: unknown, run: string): unknown {
  if (!(error instanceof KeyferryError) || error.code !== 'device-unknown') return error;
  return new KeyferryError('device-unknown', error.message, {
    hint: `Give the devices their former names until run ${run} has ended, in the devices file and in the migration. Then repeat this command.`,
  });
}
