/**
 * Decides whether an item moves, is skipped, is blocked or is a duplicate. The rules apply in this order:
 * 1. A key is blocked if it cannot be distinguished from another object on the source, and a file if its row in the
 *    manifest has a mistake.
 * 2. The devices say what each step would do. The first finding that decides an item counts. But for blocked items, all
 *    reasons are collected, so that the operator can fix them together. If the target already has a key, it counts as a
 *    duplicate only if no step is missing. Otherwise it moves, and the run finishes it. An item is skipped as soon as
 *    conditions leave out all steps that do its work.
 * 3. A key that would move is blocked if a throw-away key of its kind does not arrive (trials.ts), or if its copy
 *    would lack the uses that a retirement has disabled.
 * 4. A second copy of a source key is a duplicate of the first one.
 * 5. A key is blocked if an earlier key of the plan takes its name or the last free place on the target. The same goes
 *    for its id if ids are unique there. Otherwise the key gets a note.
 */

import { setsAttribute } from '../device/action-spec.ts';
import type { Finding } from '../device/adapter.ts';
import { inParallel, keysAtOnce } from '../device/in-parallel.ts';
import type { Difference } from '../device/properties/differences.ts';
import { isTooLongToTry } from '../device/trial.ts';
import { runsAgainstDecryption, runsAgainstEncryption } from '../gate/assessment/recorded.ts';
import { choosesMechanisms } from '../playbook/auto-mechanism.ts';
import type { Playbook, Scope, Step } from '../playbook/model.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { GIVE_A_NAME } from '../primitives/keys/key-name.ts';
import { isKeyRef, shownName } from '../primitives/keys/key-record.ts';
import { isAbility } from '../primitives/keys/restrictions.ts';
import { groupBy } from '../primitives/lists-by-key.ts';
import { SamePaths } from '../primitives/storage/same-path.ts';
import { rollbacksOf } from '../records/ledger/way-back.ts';
import { inputsFor } from '../records/plans/decision.ts';
import { namedSuccessorIn, preparedCellIn } from '../records/plans/key-list.ts';
import { isEscrow, type PlanItem } from '../records/plans/model.ts';
import { type Draft, newDraft } from './draft.ts';
import { gateFindings, noteRefutation, withNamesakeJudged } from './retirement/gate-findings.ts';
import { insteadOfWeakCopy } from './retirement/switched-off-keys.ts';
import { adoptOutputs, compareLocators, itemScope, keyScope } from './selection/sources.ts';
import { ChangedKeys } from './steps/changed-keys.ts';
import { provesCopy, uncomparedArrival } from './steps/comparisons.ts';
import { contradictionsIn, problemOf } from './steps/contradictions.ts';
import { fileStepsOf, writesFile } from './steps/file-steps.ts';
import { factOf, isArrivalFact, isPlannedDiscard, provingService, stepsBefore } from './steps/gated-steps.ts';
import { whyItemIsLeftOut, whyLeftOut } from './steps/left-out-steps.ts';
import { mayRun, previewArguments, stepsIn } from './steps/preview-arguments.ts';
import { withChanges } from './steps/preview-changes.ts';
import { isKept, isRouteFixed, makesCopy, routeProblems, writesReceipt } from './steps/routes.ts';
import { leakIn } from './steps/simulator-leaks.ts';
import { isComparable, type PreviewContext, previewCalls } from './steps/step-preview.ts';
import { takenNameFindings, withOwnCopies } from './target/name-findings.ts';
import { isPreparedKeyUnproven, tieToServiceKeys } from './target/service-keys.ts';
import { arrivalNames, clashText, type Places, placesOf, takePairPlaces, takePlaces } from './target/target-room.ts';
import { unprovenKeyFinding } from './target/unproven-keys.ts';
import { whyNoNewSuccessor } from './target/unused-keys.ts';
import { type Climb, Ladder, trialFinding } from './wrapping/choose-mechanism.ts';
import { hasTrials } from './wrapping/trials.ts';
import { lengthProblem } from './wrapping/wrapping-length.ts';

const addOnce = (list: string[], text: string): void => {
  if (!list.includes(text)) list.push(text);
};

function addNote({ notes, routineNotes }: Draft, { reason, isRoutine }: Finding): void {
  if (notes.includes(reason)) return;
  if (isRoutine) routineNotes.push(notes.length);
  notes.push(reason);
}

function block(draft: Draft, why: string | Finding): void {
  const finding: Finding = typeof why === 'string' ? { level: 'block', reason: why } : why;
  draft.action = 'block';
  if (!draft.reasons.includes(finding.reason)) draft.blocks.push(finding);
  addOnce(draft.reasons, finding.reason);
}

/** An item of the plan whose action is not known yet. */
export interface Candidate extends Pick<PlanItem, 'key' | 'label' | 'source'> {
  /** Why the item is blocked before any device is asked. */
  readonly problem?: string | Finding | undefined;
  /** Why the item is skipped before any device is asked, even if it has a problem. */
  readonly skip?: string | undefined;
  readonly skipCause?: Draft['skipCause'];
  /** A note that is known before any device is asked. */
  readonly note?: string | undefined;
  /** Why the item needs no step, even if it has a problem. */
  readonly done?: string | undefined;
  /** For files that a manifest lists, and keys with a choice for AWS KMS: the row, for example `files.csv:12`. */
  readonly place?: string | undefined;
}

/** The problem of a key for which `isAmbiguous` is true. */
export const AMBIGUOUS = `another object on the source has the same class, type, id and label, and without a fingerprint the two cannot be told apart; ${GIVE_A_NAME}`;

export interface Decision<Item extends Candidate> {
  readonly candidate: Item;
  readonly draft: Draft;
}

/**
 * Yields the decision for each candidate, in plan order. A draft exists only from its preview until its turn, because
 * the drafts of all items would need more memory than the plan. Rejects if the preview of a device fails.
 */
export async function* decideItems<Item extends Candidate>(
  candidates: readonly Item[],
  context: PreviewContext,
): AsyncIterable<Decision<Item>> {
  const earlierItems = new EarlierItems(context);
  const previewed = new Map<Item, Draft>();
  const calls = previewGroups(candidates);
  for (const candidate of candidates) {
    // The calls are in the order of their first candidates, so the next call has this one.
    if (!previewed.has(candidate))
      for (const decision of await previewGroup(calls.next().value ?? [], context))
        previewed.set(decision.candidate, decision.draft);
    const draft = previewed.get(candidate);
    if (draft === undefined) throw new Error(`item ${candidate.key} was not previewed`);
    previewed.delete(candidate);
    earlierItems.compare(candidate, draft);
    yield { candidate, draft };
  }
}

/**
 * False if conditions prevent every step that shows keys in plaintext. Conditions in `each` are checked with the scope
 * of an item that moves, if there is one.
 */
export function exposesKeys(playbook: Playbook, planScope: Scope, moving?: Scope): boolean {
  const isForItems = ({ block, when }: Step): boolean => (block === 'each' || block === 'after-each') && when !== null;
  const { prepare, each, afterEach, finally: last } = playbook;
  const exposing = [...prepare, ...each, ...afterEach, ...last].filter((step) => step.exposesPlaintext);
  if (exposing.length === 0) return playbook.exposesPlaintext;
  return exposing.some((step) =>
    isForItems(step) ? moving !== undefined && mayRun(step, moving) : mayRun(step, planScope),
  );
}

/** Number of items per preview call. A call has more items only if more keys have the same key material. */
export const PREVIEW_ITEMS = 256;

/** The items of one preview call. Each inner list has one item, or all keys with the same material. */
type PreviewGroup<Item> = readonly (readonly Item[])[];

/**
 * Distributes the items over preview calls. Keys with the same material but different names are in one call. This is
 * necessary because a key on the target is a copy of only one of them, preferably of the one with the same name.
 */
function* previewGroups<Item extends Candidate>(candidates: readonly Item[]): Generator<PreviewGroup<Item>, undefined> {
  const twins = sameMaterial(candidates);
  let call: (readonly Item[])[] = [];
  let size = 0;
  for (const candidate of candidates) {
    const group = twins.get(candidate) ?? [candidate];
    if (group[0] !== candidate) continue;
    if (size > 0 && size + group.length > PREVIEW_ITEMS) {
      yield call;
      [call, size] = [[], 0];
    }
    call.push(group);
    size += group.length;
  }
  yield call;
}

/** Maps each key whose material exists more than once in the plan to all keys with this material. */
function sameMaterial<Item extends Candidate>(candidates: readonly Item[]): ReadonlyMap<Item, readonly Item[]> {
  const locatorOf = ({ source }: Item) => (source.kind === 'key' ? source.record.locator : undefined);
  // Counting comes first, because a list for each key would need much memory, and most keys are alone.
  const counts = new Map<string | undefined, number>();
  for (const candidate of candidates) {
    const value = locatorOf(candidate)?.fingerprint?.value;
    if (value !== undefined) counts.set(value, (counts.get(value) ?? 0) + 1);
  }
  const repeated = candidates.filter((candidate) => (counts.get(locatorOf(candidate)?.fingerprint?.value) ?? 0) > 1);
  const groups = groupBy(repeated, (candidate) => {
    const locator = locatorOf(candidate);
    return JSON.stringify([locator?.fingerprint, locator?.class, locator?.type]);
  });
  const shared = [...groups.values()].filter(({ length }) => length > 1);
  return new Map(shared.flatMap((group) => group.map((candidate) => [candidate, group])));
}

async function previewGroup<Item extends Candidate>(
  call: PreviewGroup<Item>,
  context: PreviewContext,
): Promise<readonly Decision<Item>[]> {
  const drafts = new Map<Item, Draft>();
  const ladder = choosesMechanisms(context.playbook) ? Ladder.of(context) : null;
  const climbs = new Map<Item, Climb>();
  for (const candidate of call.flat()) {
    const { source, problem } = candidate;
    const isOpen = source.kind === 'key' && source.mechanism === undefined && problem === undefined;
    if (isOpen && ladder !== null) climbs.set(candidate, ladder.begin(source.record));
  }
  const isTried = context.routes.some((route) => hasTrials(route, context));
  let open = call.flatMap((group) => group.map((candidate) => ({ candidate, twins: group.length })));
  while (open.length > 0) {
    const asked = open.flatMap(({ candidate, twins }) => {
      const draft = draftOf(candidate, context, climbs.get(candidate)?.mechanism, isTried);
      drafts.set(candidate, draft);
      if (candidate.skip !== undefined) {
        Object.assign(draft, { action: 'skip', reasons: [candidate.skip], skipCause: candidate.skipCause });
        return [];
      }
      if (candidate.done !== undefined) {
        conclude(draft, 'duplicate', candidate.done);
        return [];
      }
      if (candidate.note !== undefined) draft.notes.push(candidate.note);
      if (twins > 1) draft.notes.push(`${twins} keys of this plan have its material`);
      if (candidate.problem !== undefined) block(draft, candidate.problem);
      // Devices are not asked about ambiguous keys, because their arguments may match several objects.
      return candidate.problem === undefined ? draft : [];
    });
    await findEarlierCopies(asked, context);
    await findCopiesOfRetired(asked, context);
    await tieToServiceKeys(asked.filter(isOpen), context);
    await previewItems(asked, context);
    const skipped = asked.filter(({ action }) => action === 'skip');
    await inParallel(skipped, keysAtOnce(context.devices.values()), (draft) => noteRefutation(draft, context));
    open = open.filter(({ candidate }) => {
      const [climb, draft] = [climbs.get(candidate), drafts.get(candidate)];
      if (climb === undefined || draft?.action !== 'block') return false;
      if (climb.stepDown(draft.blocks)) return true;
      draft.reasons.splice(0, Infinity, ...climb.reasons());
      draft.lacksMechanism = climb.isHopeless();
      return false;
    });
  }
  await inParallel(drafts.values(), keysAtOnce(context.devices.values()), async (draft) => {
    const finding = await unprovenKeyFinding(draft, context);
    if (finding === null) return;
    if (finding.level === 'note') return addNote(draft, finding);
    // The reason of a duplicate says that the target has the key.
    draft.reasons.length = 0;
    if (finding.level === 'skip') Object.assign(draft, { action: 'skip', reasons: [finding.reason] });
    else block(draft, finding);
  });
  const isReplacing = context.playbook.each.some(({ spec }) => spec.establishes === 'successor');
  for (const [{ source }, draft] of drafts) {
    const unused = isReplacing && isOpen(draft) && draft.there === null ? whyNoNewSuccessor(source) : null;
    if (unused !== null) block(draft, unused);
    if (draft.action === 'block') addWayBack(draft, context);
    const instead = draft.action === 'move' ? await insteadOfWeakCopy(draft, context) : null;
    if (instead?.action === 'block') block(draft, instead.reason);
    else if (instead !== null) conclude(draft, instead.action, instead.reason);
  }
  return [...drafts].map(([candidate, draft]) => ({ candidate, draft }));
}

/** A device only says that a key lacks a use. The ledger knows the runs that have disabled it. */
function addWayBack(draft: Draft, { gate, playbook }: PreviewContext): void {
  const { record, scope, reasons } = draft;
  const isConverting = playbook.each.some(({ spec }) => spec.establishes === 'result');
  const isUncompared = record?.locator.fingerprint === null && isMoving(playbook);
  if (gate === undefined || !(isConverting || isUncompared)) return;
  const outputs = Object.values(scope.steps ?? {}).flatMap((step) => Object.values(step ?? {}));
  for (const { locator } of record === null ? outputs.filter(isKeyRef) : [record]) {
    const firstSteps = isConverting ? [] : runsAgainstEncryption(gate.ledger, { locator });
    const runs = [...new Set([...runsAgainstDecryption(gate.ledger, { locator }), ...firstSteps])];
    if (runs.length === 0) continue;
    addOnce(reasons, `the old key is retired, and this enables it again: ${rollbacksOf(runs)}`);
    draft.hasRetiredKey = isConverting;
  }
}

const isMoving = (playbook: Playbook): boolean =>
  playbook.each.some((step) => step.spec.role?.kind !== 'replace' && makesCopy(step, playbook));

function draftOf(
  { source }: Candidate,
  context: PreviewContext,
  mechanism: string | undefined,
  isTried: boolean,
): Draft {
  const [{ inputs }, { over }] = [context.planScope, context.playbook];
  const steps = context.prepared?.steps ?? {};
  const changedKeys = context.prepared && new ChangedKeys(context, context.prepared.keys);
  if (source.kind === 'file')
    return Object.assign(newDraft({ inputs, steps, item: itemScope(source) }, null), { changedKeys });
  const key = keyScope(
    source.record,
    over?.kind === 'keys' ? over.from : '',
    { mechanism, ...source },
    isTried && !isTooLongToTry(source.record),
  );
  const cells = { namedSuccessor: namedSuccessorIn(source), preparedCell: preparedCellIn(source) };
  const draft = newDraft({ inputs: inputsFor(inputs, source), steps, key }, source.record);
  const isDiscard = context.migration !== undefined && isPlannedDiscard({ source });
  return { ...draft, ...cells, ...(isDiscard && { isDiscard }), changedKeys };
}

/**
 * Finds the copies of keys that have no fingerprint, for example because they were retired and have no use left. A
 * retired key may also have only a fingerprint that the target cannot compute. The fingerprints that earlier runs
 * recorded count then. Also finds the copies that a run has accepted with `verify: weak`.
 */
async function findEarlierCopies(drafts: readonly Draft[], context: PreviewContext): Promise<void> {
  const { playbook, gate, salt, devices } = context;
  const { over } = playbook;
  if (gate === undefined || salt === null || over?.kind !== 'keys' || !isMoving(playbook)) return;
  const findCopy = async (draft: Draft): Promise<void> => {
    const { record } = draft;
    const entry = record === null ? undefined : gate.ledger.whereabouts.find(record);
    if (record === null || entry === undefined) return;
    if (entry.arrivals.some(({ by, kind, state }) => by.isWeak && kind !== 'successor' && state === 'holds')) {
      const substitute = await gate.findSubstituteFor(over.from, record);
      if (substitute.kind === 'copy' && substitute.finding === 'accepted')
        return conclude(draft, 'duplicate', `already on ${substitute.on.bound.settings.name}: ${substitute.reason}`);
    }
    // `entry.arrival` is never the copy on an escrow device.
    const arrival = [entry.arrival, ...entry.arrivals].find((each) => each?.kind === 'copy' && each.state === 'holds');
    const needsRecord = record.locator.fingerprint === null || (entry.isSwitchedOff && !isComparable(record, context));
    if (!needsRecord || arrival === undefined) return;
    const { on, copy } = (await gate.findCopy(over.from, record)) ?? {};
    if (!on || !copy?.fingerprint) return;
    const how = arrival.by.run === null ? 'a check found it there' : `run ${arrival.by.run} moved it there`;
    conclude(draft, 'duplicate', `already on ${on.bound.settings.name}: ${how}`);
    draft.comparedBy = copy.fingerprint.method;
  };
  await inParallel(drafts, keysAtOnce(devices.values()), findCopy);
}

/** A key service chooses the usage of a copy by the uses of its source, and a retired key has lost those. */
async function findCopiesOfRetired(
  drafts: readonly Draft[],
  { playbook: { over, each }, gate, devices, migration }: PreviewContext,
): Promise<void> {
  const isImporting = each.some(({ spec }) => spec.establishes === 'service-copy');
  if (gate === undefined || migration === undefined || over?.kind !== 'keys' || !isImporting) return;
  await inParallel(drafts, keysAtOnce(devices.values()), async (draft) => {
    const { record } = draft;
    if (record === null || gate.ledger.whereabouts.find(record)?.isSwitchedOff !== true) return;
    const { on, isService } = (await gate.findCopy(over.from, record)) ?? {};
    if (isService) conclude(draft, 'duplicate', `already on ${on?.bound.settings.name}, and retired`);
  });
}

async function previewItems(drafts: readonly Draft[], context: PreviewContext): Promise<void> {
  await previewEach(drafts, context, context.playbook.each);
  // Only keys that would still move are checked here. Most actions already report a missing mechanism in their own
  // preview, with more detail.
  const perItem = context.routes.filter((route) => !isRouteFixed(route, context.planScope));
  for (const draft of drafts.filter(({ action }) => action === 'move')) {
    guard(draft, () => {
      const problems = context.routes.flatMap((route) => lengthProblem(route, draft, context.playbook) ?? []);
      for (const route of perItem) problems.push(...routeProblems(route, draft.scope, context.devices));
      for (const problem of problems) block(draft, problem);
    });
  }
  blockContradictions(drafts, context);
  noteUncompared(drafts, context);
  await previewFileSteps(drafts, context);
  blockLeaks(drafts, context);
  await tryRoutes(drafts, context);
  for (const step of context.playbook.afterEach) {
    const moving = drafts.filter((draft) => draft.action === 'move');
    await previewStep(step, moving, context, (draft, findings) => {
      for (const finding of findings) {
        if (finding.level === 'note') decide(draft, finding, step, context.playbook);
        else if (finding.level !== 'block' && setsAttribute(step.spec)) continue;
        else addOnce(draft.notes, `afterwards, ${step.id}: ${finding.reason}`);
      }
    });
    // A run shreds and marks only files whose keys it imported itself. If an earlier run was killed before that, the
    // operator must know about the file.
    if (step.spec.isFinal !== true) continue;
    for (const { action, scope, reasons } of drafts) {
      const isLeft = action === 'duplicate' && scope.item !== undefined && mayRun(step, scope);
      if (isLeft) addOnce(reasons, 'its file still holds the key in plaintext');
    }
  }
}

/** plan-findings.ts warns if no key of the plan is compared. */
function noteUncompared(drafts: readonly Draft[], { playbook, planScope }: PreviewContext): void {
  const proofs = [...playbook.each, ...playbook.afterEach].filter((step) => provesCopy(step, playbook));
  if (proofs.every((step) => step.when === null) || uncomparedArrival(playbook, planScope) !== undefined) return;
  for (const draft of drafts) {
    if (draft.action !== 'move' || draft.record === null || draft.record.class === 'public') continue;
    if (!draft.calls.some(({ step }) => ['copy', 'service-copy'].includes(factOf(step, playbook) ?? ''))) continue;
    guard(draft, () => {
      const causes = proofs.map((step) => whyLeftOut(step, playbook, draft.scope));
      if (!causes.includes(null)) draft.notes.push(`will not be compared with its copy, because ${causes[0]}`);
    });
  }
}

/**
 * Decides which steps still write files for the items that a condition leaves out. If one of these steps would fail,
 * none of them runs, because an item that nobody wants to move must not block the others.
 */
async function previewFileSteps(drafts: readonly Draft[], context: PreviewContext): Promise<void> {
  const { playbook } = context;
  const steps = [...playbook.each, ...playbook.afterEach];
  if (!steps.some(writesFile)) return;
  const trials = drafts
    .filter(({ action, skipCause }) => action === 'skip' && skipCause === 'work-left-out')
    .map((draft) => {
      const trial = newDraft(draft.scope, draft.record);
      let own: readonly Step[] = [];
      guard(trial, () => {
        own = fileStepsOf(playbook, (step) => whyLeftOut(step, playbook, draft.scope) !== null);
      });
      return { draft, trial, own };
    });
  for (const step of steps) {
    const asked = trials.filter(({ trial, own }) => trial.action === 'move' && own.includes(step));
    await previewStep(
      step,
      asked.map(({ trial }) => trial),
      context,
      (trial, findings) => {
        for (const finding of findings) if (finding.level !== 'duplicate') decide(trial, finding, step, playbook);
      },
    );
  }
  for (const { draft, trial } of trials) {
    if (trial.action !== 'move') draft.notes.push(`no file is written for it: ${trial.reasons.join('; ')}`);
    else if (trial.calls.some(({ step }) => writesFile(step))) {
      draft.calls.splice(0, Infinity, ...trial.calls);
      draft.fileSteps = trial.calls.map(({ step }) => step.id);
    }
  }
}

function blockLeaks(drafts: readonly Draft[], { leaks = [] }: PreviewContext): void {
  for (const draft of drafts.filter((each) => isOpen(each) || each.fileSteps !== undefined))
    guard(draft, () => {
      const leak = leakIn(leaks, draft.scope);
      if (leak !== undefined) block(draft, leak);
    });
}

/** plan-findings.ts has the contradictions that concern the whole plan. */
function blockContradictions(drafts: readonly Draft[], { playbook }: PreviewContext): void {
  for (const contradiction of contradictionsIn(playbook)) {
    if (contradiction.step.block !== 'each' || contradiction.sparesFirstItem) continue;
    for (const draft of drafts.filter(isOpen)) {
      const problem = problemOf(contradiction, playbook, draft.scope);
      if (problem !== null) block(draft, problem);
    }
  }
}

/** A key whose public key or whose copy is on the target already needs its trial too, because the run wraps it. */
async function tryRoutes(drafts: readonly Draft[], context: PreviewContext): Promise<void> {
  const { trials, devices } = context;
  if (trials === undefined) return;
  await inParallel(drafts, keysAtOnce(devices.values()), async (draft) => {
    const { action, record, scope } = draft;
    if (action !== 'move' || record === null || context.needsTrial?.(record) === false) return;
    for (const trial of await trials.ofKey(record, scope, context)) {
      const finding = trialFinding(trial, scope, context);
      if (finding?.level === 'block') block(draft, finding);
      else if (finding !== null) addNote(draft, finding);
    }
  });
}

/** `steps` are all steps of `each`, or only those after a step whose result exists already. */
export async function previewEach(
  drafts: readonly Draft[],
  context: PreviewContext,
  steps: readonly Step[],
): Promise<void> {
  skipWithoutWork(drafts, context);
  for (const step of steps) {
    const notDone = `${step.target}.${step.action} has not been done`;
    await previewStep(step, drafts.filter(isOpen), context, (draft, findings) => {
      // If the device cannot store a certificate, a migration goes on, because the check reads the certificate from its
      // file. Only a key that has not moved yet needs the operator's consent to that.
      const isCertifying = step.spec.role?.kind === 'certify';
      const isLeftToCheck = context.migration !== undefined && (isCertifying || draft.there !== null);
      const unstored = isLeftToCheck && findings.find(({ cause }) => cause === 'lost-certificates');
      if (unstored && isCertifying) return conclude(draft, 'duplicate', unstored.reason);
      // A run for the rest of such a key would fail at this step.
      if (unstored && draft.missing.length === 0) return;
      for (const finding of findings) if (isOpen(draft)) decide(draft, finding, step, context.playbook);
      if (confirmsUncompared(step, draft, context.playbook)) block(draft, UNCOMPARED);
      if (makesCopy(step, context.playbook) && !findings.some(({ level }) => level === 'duplicate')) {
        draft.missing = [...draft.missing, notDone];
      }
    });
    // The outputs that the preview has found may decide a condition.
    if (steps.some(({ when }) => stepsIn(when?.references ?? []).includes(step.id))) skipWithoutWork(drafts, context);
  }
  for (const draft of drafts) {
    if (draft.there === null || draft.action !== 'move') continue;
    if (draft.missing.length === 0 && lacksProof(draft, context)) draft.isUnproven = true;
    if (context.repeatsProofs === true && isPreparedKeyUnproven(draft, context)) draft.isUnproven = true;
    if (draft.isUnproven && draft.missing.length === 0) draft.missing = ['no run has proved its material'];
    if (draft.missing.length === 0) conclude(draft, 'duplicate', draft.there);
    else addOnce(draft.notes, `${draft.there}; this run finishes it: ${draft.missing.join(', ')}`);
  }
}

function skipWithoutWork(drafts: readonly Draft[], { work = [], playbook }: PreviewContext): void {
  for (const draft of drafts) {
    const reason = whyItemIsLeftOut(work, playbook, draft.scope);
    if (reason !== null) conclude(draft, 'skip', reason, 'work-left-out');
  }
}

/**
 * A key service finds a copy by its name, and only a second import proves the material of some keys. If the ledger has
 * no run with that proof, for example because the state directory was lost, the copy would never count.
 */
function lacksProof({ record, calls }: Draft, { gate, repeatsProofs, devices }: PreviewContext): boolean {
  const service = provingService(calls.map(({ step }) => step));
  if (repeatsProofs !== true || gate === undefined || record === null || service === undefined) return false;
  const serial = devices.get(service)?.description.serial;
  const arrival = gate.ledger.whereabouts.find(record)?.arrivals.find(({ locator }) => locator.serial === serial);
  return arrival?.state !== 'holds' || !arrival.isCompared;
}

const UNCOMPARED =
  'it gets no receipt, because no earlier step compares its material; use the playbook that comes with this keyferry';

const confirmsUncompared = (step: Step, { scope }: Draft, playbook: Playbook): boolean =>
  writesReceipt(step) && !stepsBefore(step, playbook, scope).some((earlier) => provesCopy(earlier, playbook));

const isKeyMaking = ({ spec }: Step): boolean =>
  spec.effect === 'create' && Object.values(spec.outputs).some(({ type }) => type === 'key');

/** Blocked items are checked further, to find all reasons. */
const isOpen = (draft: Draft): boolean => draft.action === 'move' || draft.action === 'block';

type ApplyFindings = (draft: Draft, findings: readonly Finding[]) => void;

async function previewStep(
  step: Step,
  drafts: readonly Draft[],
  context: PreviewContext,
  applyFindings: ApplyFindings,
): Promise<void> {
  const askedDrafts: Draft[] = [];
  const calls: Readonly<Record<string, unknown>>[] = [];
  for (const draft of drafts) {
    guard(draft, () => {
      if (whyLeftOut(step, context.playbook, draft.scope) === null) {
        const args = previewArguments(step, draft.scope);
        askedDrafts.push(draft);
        calls.push(draft.changedKeys?.applyTo(step, args) ?? args);
      }
    });
  }
  if (calls.length === 0) {
    return;
  }
  let findings = await previewCalls(step, calls, askedDrafts, context);
  if (findings.length !== calls.length) {
    throw new Error(`${step.target} gave ${findings.length} answers to ${calls.length} previews of ${step.action}`);
  }
  findings = await withOwnCopies(step, { drafts: askedDrafts, calls, findings }, context);
  if (step.spec.establishes === 'successor')
    findings = await inParallel(askedDrafts.entries(), keysAtOnce(context.devices.values()), ([at, draft]) =>
      withNamesakeJudged(step, draft, findings[at] ?? [], context),
    );
  const objections = await inParallel(
    askedDrafts.entries(),
    keysAtOnce(context.devices.values()),
    async ([at, draft]) => [
      ...(await gateFindings(step, calls[at] ?? {}, draft, context)),
      ...(await takenNameFindings(step, draft, { args: calls[at] ?? {}, findings: findings[at] ?? [] }, context)),
    ],
  );
  for (const [at, draft] of askedDrafts.entries()) {
    // The gate blocks a key also for a step in `after-each`.
    for (const finding of objections[at] ?? []) decide(draft, finding, step, context.playbook);
    const previewed = { step, args: calls[at] ?? {}, findings: findings[at] ?? [] };
    const call = draft.changedKeys ? await withChanges(previewed, draft, draft.changedKeys, context) : previewed;
    const stepFindings = call.findings;
    draft.calls.push(call);
    const outputs = stepFindings.find((finding) => finding.outputs !== undefined)?.outputs;
    if (outputs !== undefined) {
      const steps = { ...draft.scope.steps, [step.id]: adoptOutputs(outputs, step.target) };
      draft.scope = { ...draft.scope, steps };
    }
    applyFindings(draft, stepFindings);
    if (draft.answers === undefined) continue;
    if (draft.action === 'move') context.grounds?.add(draft.answers, draft.isDiscard);
    draft.answers = undefined;
  }
  await noteDifferences(step, askedDrafts, calls, context);
}

async function noteDifferences(
  step: Step,
  drafts: readonly Draft[],
  calls: readonly Record<string, unknown>[],
  context: PreviewContext,
): Promise<void> {
  const { targets, playbook, namesDifferences } = context;
  const { effect, establishes } = step.spec;
  const isCopying = effect === 'create' ? isKept(step, playbook) : effect === 'change' && establishes !== undefined;
  // A key that is on the target already keeps its attributes, but it may still get its certificates.
  const asked = drafts.flatMap((draft, at) =>
    draft.action === 'move' && (draft.there === null || establishes === undefined)
      ? [{ draft, call: calls[at] ?? {} }]
      : [],
  );
  if (namesDifferences !== true || !isCopying || asked.length === 0) return;
  const answers = await targets.get(step.target)?.device.differences?.(
    step.action,
    asked.map(({ call }) => call),
  );
  // No application uses an escrow copy, so the gate asks for none of its abilities, such as domains.
  const counts = ({ attribute }: Difference): boolean => !isEscrow(context) || !isAbility(attribute);
  for (const [at, { draft }] of asked.entries()) {
    const accepted = draft.calls.at(-1)?.findings.flatMap(({ differences = [] }) => differences) ?? [];
    const own = [...(answers?.[at] ?? []), ...accepted].filter(counts);
    draft.differences = [...draft.differences, ...own];
    const exported = own.find(({ attribute }) => attribute === 'extractable')?.to;
    const isExportable = exported === undefined ? draft.record?.attributes.extractable : exported === 'true';
    if (answers !== undefined && isArrivalFact(establishes ?? null) && isExportable) draft.isExportable = true;
  }
}

function decide(draft: Draft, finding: Finding, step: Step, playbook: Playbook): void {
  switch (finding.level) {
    case 'note':
      // Some previews only know an output.
      if (finding.reason !== '') addNote(draft, finding);
      return;
    case 'block':
      block(draft, finding);
      return;
    case 'duplicate':
      // Finding a key does not do the work of a later step that deletes it.
      if (finding.outputs !== undefined && step.spec.effect === 'read' && !isKept(step, playbook)) return;
      if (finding.outputs === undefined || !isKept(step, playbook)) conclude(draft, 'duplicate', finding.reason);
      else if (isKeyMaking(step)) draft.there ??= finding.reason;
      return;
    case 'missing':
      draft.missing = [...draft.missing, finding.reason];
      return;
    case 'skip':
      // Only a check with `otherwise: skip` may leave out a key. If another step would do nothing, the key is blocked,
      // so that the operator knows.
      if (step.spec.role?.kind === 'check' && step.otherwise === 'skip') {
        conclude(draft, 'skip', finding.reason);
      } else {
        block(draft, `would fail: ${finding.reason}`);
      }
  }
}

function conclude(draft: Draft, action: 'skip' | 'duplicate', reason: string, cause?: Draft['skipCause']): void {
  if (draft.action === 'move') {
    draft.action = action;
    draft.skipCause = cause;
    draft.reasons.push(reason);
  }
}

/** If an expression fails for one key, blocks only that key. */
function guard(draft: Draft, evaluate: () => void): void {
  try {
    evaluate();
  } catch (error) {
    if (!(error instanceof KeyferryError)) {
      throw error;
    }
    block(draft, error.message);
  }
}

/** Knows what the items of a plan so far take on the targets. */
class EarlierItems {
  readonly #context: PreviewContext;
  readonly #places: readonly Places[];
  readonly #files = new SamePaths();
  /** Maps the id, name or file that a key will get to this key. */
  readonly #owners = new Map<string, Candidate>();
  #moves = 0;
  #previous: Draft | null = null;

  constructor(context: PreviewContext) {
    this.#context = context;
    const { playbook, devices, isRunning } = context;
    this.#places = placesOf(isRunning ? { ...playbook, prepare: [] } : playbook, devices);
  }

  /** Applies the rules that compare an item with the earlier ones, and adds it to them. */
  compare(candidate: Candidate, draft: Draft): void {
    if (this.#previous !== null && isSecondCopy(draft, this.#previous)) {
      const reason = `the source has this key twice, with the same class, type, id, label and fingerprint; only one copy is moved`;
      draft.action = 'duplicate';
      draft.reasons.splice(0, draft.reasons.length, reason);
    }
    this.#previous = draft;
    if (draft.fileSteps !== undefined) this.#takeFiles(candidate, draft);
    if (draft.action !== 'move') return;
    if (draft.there !== null) {
      // A key that is already on the target needs no new id and no new place, but its missing certificates do.
      const certificates = this.#places.filter(({ kind }) => kind === 'certificates');
      const overflow = takePlaces(certificates, draft.scope, this.#moves);
      if (overflow !== null) block(draft, overflow);
      return;
    }
    const { playbook, targets } = this.#context;
    const names = arrivalNames(draft.record, draft.scope, playbook, { targets, files: this.#files });
    for (const name of names) {
      const owner = this.#owners.get(name.text);
      if (owner === undefined) continue;
      const clash = clashText(name, nameInWords(owner));
      if (name.kind === 'name') block(draft, { level: 'block', reason: clash, isNameTaken: true });
      else if (name.isUnique) block(draft, clash);
      else draft.notes.push(clash);
    }
    if (draft.action !== 'move') return;
    const full = takePlaces(this.#places, draft.scope, this.#moves);
    if (full !== null) {
      block(draft, full);
      return;
    }
    if (draft.record?.class === 'private') draft.notes.push(...takePairPlaces(this.#places));
    this.#moves += 1;
    for (const { text } of names) if (!this.#owners.has(text)) this.#owners.set(text, candidate);
  }

  #takeFiles(candidate: Candidate, draft: Draft): void {
    const { playbook, targets } = this.#context;
    const each = draft.calls.map(({ step }) => step);
    const names = arrivalNames(null, draft.scope, { ...playbook, each }, { targets, files: this.#files });
    for (const name of names) {
      const owner = this.#owners.get(name.text);
      if (owner === undefined) continue;
      draft.notes.push(`no file is written for it: ${clashText(name, nameInWords(owner))}`);
      draft.fileSteps = undefined;
      return;
    }
    for (const { text } of names) this.#owners.set(text, candidate);
  }
}

function nameInWords({ label, source }: Candidate): string {
  const id = source.kind === 'key' ? source.record.id : '';
  if (label === '' && source.kind === 'key') return shownName(source.record);
  return `"${label}"${id === '' ? '' : ` (id ${id})`}`;
}

/** Copies of one key are next to each other in plan order. */
function isSecondCopy(draft: Draft, previous: Draft): boolean {
  const isTaken = previous.action === 'move' || previous.action === 'duplicate';
  if (!isTaken || draft.action === 'skip' || draft.record === null || previous.record === null) return false;
  return (
    draft.record.locator.fingerprint !== null && compareLocators(draft.record.locator, previous.record.locator) === 0
  );
}
