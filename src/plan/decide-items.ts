/**
 * Decides whether an item moves, is skipped, is blocked or is a duplicate. The rules apply in this order:
 * 1. A key is blocked if it cannot be distinguished from another object on the source, and a file if its row in the
 *    manifest has a mistake.
 * 2. The devices say what each step would do. The first finding that decides an item counts. But for blocked items, all
 *    reasons are collected, so that the operator can fix them together. If the target already has a key, it counts as a
 *    duplicate only if no step is missing. Otherwise it moves, and the run finishes it.
 * 3. A second copy of a source key is a duplicate of the first one.
 * 4. A key is blocked if an earlier key of the plan takes its id, its name or the last free place on the target.
 */
import type { Finding } from '../adapters/adapter.ts';
import { SamePaths } from '../adapters/files/same-path.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import type { FingerprintMethod } from '../keys/fingerprint.ts';
import type { KeyRecord } from '../keys/key-record.ts';
import type { Playbook, Scope, Step } from '../playbook/model.ts';
import type { PlanItem } from './model.ts';
import { mayRun, previewArguments } from './preview-arguments.ts';
import { arrivalDevices, isKept, isRouteFixed, makesCopy, routeProblems } from './routes.ts';
import { adoptOutputs, compareLocators } from './sources.ts';
import { earlierCopy, needsStandings, objection } from './standing-checks.ts';
import { type PreviewContext, previewCalls } from './step-preview.ts';
import { arrivalNames, clashText, placesOf, takePlaces } from './target-room.ts';
import { lengthProblem } from './wrapping-length.ts';

/** An item whose action is not decided yet. */
export interface Draft {
  scope: Scope;
  readonly record: KeyRecord | null;
  /** `move` until a finding changes it. */
  action: 'move' | 'skip' | 'block' | 'duplicate';
  readonly reasons: string[];
  readonly notes: string[];
  /** A sentence that says where the target already has this key, or null if it does not have it. */
  there: string | null;
  /** Steps that have not been done yet for the key that is already on the target. */
  missing: readonly string[];
  /** Set if the copy on the target was compared with the fingerprint from the run that moved the key. */
  comparedBy?: FingerprintMethod;
}

export const newDraft = (scope: Scope, record: KeyRecord | null): Draft => ({
  scope,
  record,
  action: 'move',
  reasons: [],
  notes: [],
  there: null,
  missing: [],
});

const addOnce = (list: string[], text: string): void => {
  if (!list.includes(text)) list.push(text);
};

function block(draft: Draft, reason: string): void {
  draft.action = 'block';
  addOnce(draft.reasons, reason);
}

/** An item of the plan with the draft in which its action is decided. */
export interface Candidate extends Pick<PlanItem, 'key' | 'label' | 'source'> {
  readonly draft: Draft;
  /** Why the item is blocked before any device is asked, or null. */
  readonly problem: string | null;
  /** For files that a manifest lists: the row, for example `files.csv:12`. */
  readonly place?: string | undefined;
}

/** The problem of a key for which `isAmbiguous` is true. */
export const AMBIGUOUS =
  'another object on the source has the same class, type, id and label, and without a fingerprint the two cannot be told apart; ' +
  'give each its own id or label';

/**
 * Sets `action`, `reasons` and `notes` of every draft. The items are in plan order. `onPreviewed` gets each group of
 * drafts that the devices have answered about. From then on, only drafts that move need their `scope`. Rejects if the
 * preview of a device fails.
 */
export async function decideItems(
  candidates: readonly Candidate[],
  context: PreviewContext,
  onPreviewed: (drafts: readonly Draft[]) => void = () => undefined,
): Promise<void> {
  for (const { draft, problem } of candidates) if (problem !== null) block(draft, problem);
  const { playbook, standings } = context;
  const isMoving = playbook.each.some((step) => step.spec.role?.kind !== 'replace' && makesCopy(step, playbook));
  if (standings !== undefined && isMoving) {
    const targets = new Map(arrivalDevices(playbook, context.devices).map((device) => [device.role, device]));
    for (const { draft } of candidates) {
      const copy = draft.record === null ? null : await earlierCopy(draft.record, { standings, devices: targets });
      if (copy === null) continue;
      conclude(draft, 'duplicate', copy.reason);
      draft.comparedBy = copy.method;
    }
  }
  // Devices are not asked about ambiguous keys, because their arguments may match several objects.
  const drafts = candidates.filter(({ problem }) => problem === null).map(({ draft }) => draft);
  for (const call of itemGroups(drafts)) {
    await previewItems(call, context);
    onPreviewed(call);
  }
  compareInOrder(candidates, context);
}

/**
 * False if conditions prevent every step that shows keys in clear. Conditions in `each` are checked with the items that
 * move.
 */
export function exposesKeys(playbook: Playbook, planScope: Scope, candidates: readonly Candidate[]): boolean {
  const isForItems = ({ block, when }: Step): boolean => (block === 'each' || block === 'after-each') && when !== null;
  const { prepare, each, afterEach, finally: last } = playbook;
  const exposing = [...prepare, ...each, ...afterEach, ...last].filter((step) => step.exposesPlaintext);
  if (exposing.length === 0) return playbook.exposesPlaintext;
  if (exposing.some((step) => !isForItems(step) && mayRun(step, planScope))) return true;
  const moving = candidates.filter(({ draft }) => draft.action === 'move');
  return moving.some(({ draft }) => exposing.some((step) => isForItems(step) && mayRun(step, draft.scope)));
}

/** Number of items per preview call. A call has more items only if more keys have the same key material. */
const PREVIEW_ITEMS = 256;

/**
 * Distributes the items over preview calls. Keys with the same material but different names are in one call. This is
 * necessary because a key on the target is a copy of only one of them, preferably of the one with the same name.
 */
function itemGroups(drafts: readonly Draft[]): Draft[][] {
  const groups = new Map<unknown, Draft[]>();
  for (const draft of drafts) {
    const { fingerprint, class: keyClass, type } = draft.record?.locator ?? { fingerprint: null };
    const material = fingerprint === null ? draft : `${fingerprint.method}:${fingerprint.value}/${keyClass}/${type}`;
    const group = groups.get(material);
    if (group === undefined) groups.set(material, [draft]);
    else group.push(draft);
  }
  const calls: Draft[][] = [];
  let call: Draft[] = [];
  for (const group of groups.values()) {
    if (group.length > 1) {
      for (const { notes } of group) notes.push(`${group.length} keys of this plan have its material`);
    }
    if (call.length + group.length > PREVIEW_ITEMS) {
      calls.push(call);
      call = [];
    }
    call = [...call, ...group];
  }
  return [...calls, call].filter(({ length }) => length > 0);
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
  for (const step of context.playbook.afterEach) {
    const moving = drafts.filter((draft) => draft.action === 'move');
    await previewStep(step, moving, context, (draft, findings) => {
      for (const { level, reason } of findings) {
        addOnce(draft.notes, level === 'note' ? reason : `afterwards, ${step.id}: ${reason}`);
      }
    });
    // A run shreds and marks only files whose keys it imported itself. If an earlier run was killed before that, the
    // operator must know about the file.
    if (step.spec.isFinal !== true) continue;
    for (const { action, scope, reasons } of drafts) {
      const isLeft = action === 'duplicate' && scope.item !== undefined && mayRun(step, scope);
      if (isLeft) addOnce(reasons, 'its file still holds the key in clear');
    }
  }
}

/** `steps` are all steps of `each`, or only those after a step whose result exists already. */
export async function previewEach(
  drafts: readonly Draft[],
  context: PreviewContext,
  steps: readonly Step[],
): Promise<void> {
  for (const step of steps) {
    const notDone = `${step.target}.${step.action} has not been done`;
    await previewStep(step, drafts.filter(isOpen), context, (draft, findings) => {
      for (const finding of findings) if (isOpen(draft)) decide(draft, finding, step, context.playbook);
      if (makesCopy(step, context.playbook) && !findings.some(({ level }) => level === 'duplicate')) {
        draft.missing = [...draft.missing, notDone];
      }
    });
  }
  for (const draft of drafts) {
    if (draft.there === null || draft.action !== 'move') continue;
    if (draft.missing.length === 0) conclude(draft, 'duplicate', draft.there);
    else addOnce(draft.notes, `${draft.there}; this run finishes it: ${draft.missing.join(', ')}`);
  }
}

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
  const calls: Record<string, unknown>[] = [];
  for (const draft of drafts) {
    guard(draft, () => {
      if (mayRun(step, draft.scope)) {
        const args = previewArguments(step, draft.scope);
        askedDrafts.push(draft);
        calls.push(args);
      }
    });
  }
  if (calls.length === 0) {
    return;
  }
  const findings = await previewCalls(step, calls, askedDrafts, context);
  if (findings.length !== calls.length) {
    throw new Error(`${step.target} gave ${findings.length} answers to ${calls.length} previews of ${step.action}`);
  }
  const objections = await Promise.all(askedDrafts.map((draft) => objectionTo(step, draft, context)));
  for (const [at, draft] of askedDrafts.entries()) {
    const stepFindings = [...(objections[at] ?? []), ...(findings[at] ?? [])];
    const outputs = stepFindings.find((finding) => finding.outputs !== undefined)?.outputs;
    if (outputs !== undefined) {
      const steps = { ...draft.scope.steps, [step.id]: adoptOutputs(outputs, step.target) };
      draft.scope = { ...draft.scope, steps };
    }
    applyFindings(draft, stepFindings);
  }
}

/** What earlier runs know about this key and its data. */
async function objectionTo(
  step: Step,
  { record }: Draft,
  { standings, devices }: PreviewContext,
): Promise<readonly Finding[]> {
  if (standings === undefined || record === null || !needsStandings(step)) return [];
  const reason = await objection(step, record.locator, { standings, devices });
  return reason === null ? [] : [{ level: 'block', reason }];
}

function decide(draft: Draft, finding: Finding, step: Step, playbook: Playbook): void {
  switch (finding.level) {
    case 'note':
      // Some previews only know an output.
      if (finding.reason !== '') addOnce(draft.notes, finding.reason);
      return;
    case 'block':
      block(draft, finding.reason);
      return;
    case 'duplicate':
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

function conclude(draft: Draft, action: 'skip' | 'duplicate', reason: string): void {
  if (draft.action === 'move') {
    draft.action = action;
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

/** Applies the rules that compare an item with earlier items of the plan. */
function compareInOrder(candidates: readonly Candidate[], context: PreviewContext): void {
  const { playbook, devices, targets } = context;
  context.room ??= { places: placesOf(playbook, devices), files: new SamePaths(), owners: new Map(), moves: 0 };
  const { room } = context;
  const { owners, files } = room;
  let previous: Candidate | null = null;
  for (const candidate of candidates) {
    const { draft } = candidate;
    if (previous !== null && isSecondCopy(draft, previous.draft)) {
      const reason = `the source has this key twice, with the same class, type, id, label and fingerprint; only one copy is moved`;
      draft.action = 'duplicate';
      draft.reasons.splice(0, draft.reasons.length, reason);
    }
    previous = candidate;
    // A key that is already on the target needs no new id and no new place.
    if (draft.there !== null) continue;
    const names = draft.action === 'move' ? arrivalNames(draft.record, draft.scope, playbook, { targets, files }) : [];
    for (const name of names) {
      const owner = owners.get(name.text);
      if (owner === undefined) continue;
      const clash = clashText(name, owner);
      if (name.isUnique) block(draft, clash);
      else draft.notes.push(clash);
    }
    if (draft.action !== 'move') continue;
    const full = takePlaces(room.places, draft.scope, room.moves);
    if (full !== null) {
      block(draft, full);
      continue;
    }
    room.moves += 1;
    const id = draft.record?.id ?? '';
    const owner = `"${candidate.label}"${id === '' ? '' : ` (id ${id})`}`;
    for (const { text } of names) if (!owners.has(text)) owners.set(text, owner);
  }
}

/** Copies of one key are next to each other in plan order. */
function isSecondCopy(draft: Draft, previous: Draft): boolean {
  const isTaken = previous.action === 'move' || previous.action === 'duplicate';
  if (!isTaken || draft.action === 'skip' || draft.record === null || previous.record === null) return false;
  return (
    draft.record.locator.fingerprint !== null && compareLocators(draft.record.locator, previous.record.locator) === 0
  );
}
