/** One stage of a migration is one ordinary run of a playbook. This file plans it, runs it and describes it. */

import { existsSync } from 'node:fs';
import type { FileStates } from '../../../device/built-in/file-states.ts';
import { KeyNotes } from '../../../device/properties/key-notes.ts';
import { finalSentences, notableDifferences, notableNotes } from '../../../plan/forecast/highlights.ts';
import type { Limits } from '../../../plan/plan-items.ts';
import type { Pin } from '../../../plan/saved/pin.ts';
import { inputsOf, type Migration } from '../../../playbook/migration-file.ts';
import type { Playbook } from '../../../playbook/model.ts';
import { isRetiring, STAGES, type StageName } from '../../../playbook/stages.ts';
import { operatorError } from '../../../primitives/errors/or-error.ts';
import { keyKind, shownLabel, shownName } from '../../../primitives/keys/key-record.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { differenceSentences, differencesAsJson } from '../../../records/plans/difference-sentences.ts';
import { lastingEffectLines } from '../../../records/plans/effects.ts';
import { type KeyList, ownerIn } from '../../../records/plans/key-list.ts';
import {
  approverShortage,
  hasOwnPlaybook,
  itemName,
  newNameOf,
  type Plan,
  type PlanHead,
  type PlanItem,
} from '../../../records/plans/model.ts';
import { releaseField } from '../../../records/plans/release-field.ts';
import { GET_NEW_CSR, onlyWritesRequests } from '../../../records/plans/rewriting.ts';
import { workOf } from '../../../records/plans/work.ts';
import type { RunResult } from '../../../workflows/engine.ts';
import type { StageDocument } from '../../report/documents.ts';
import { bindPlaybook } from '../../runs/bound-playbook.ts';
import { type EarlierPlan, type HoldOnDevices, planFor, withNewPlan } from '../../runs/ready-run.ts';
import { start } from '../../runs/start-run.ts';
import type { Task } from '../../status/tasks.ts';
import { skippingLeftFiles } from '../routes/left-files.ts';
import type { Work } from '../work.ts';
import { type StageStatus, stageStatus } from './stage-status.ts';

export interface Stage {
  readonly name: StageName;
  readonly playbook: StagePlaybook;
  readonly keyList?: KeyList | undefined;
  /** The name of the device to which the stage writes. Default: the new device of the migration. */
  readonly device?: string;
  /** The inputs that the stage itself sets. */
  readonly input?: Readonly<Record<string, string>> | undefined;
  readonly holdOn?: HoldOnDevices | undefined;
  /** A sentence that the operator must read before the stage starts. */
  readonly note?: string | undefined;
  /** True if the document of the stage lists every key. */
  readonly listsKeys?: boolean | undefined;
  /** Set if the stage comes from a plan file. */
  readonly pinned?: Pinned;
  /** Only with a plan file: the step for which the signatures of that plan count. */
  readonly approvedStep?: string | undefined;
}

interface Pinned {
  readonly pin: Pin;
  /** True if the plan has promised items that need the result of an earlier stage. */
  readonly isWaiting: boolean;
  /** The old keys, by `listedName`, whose successors may get certificates that the saved plan does not have. */
  readonly awaitedKeys?: ReadonlySet<string> | undefined;
  /** Returns what the journal of a new run records about the plan, or says which signatures are missing. */
  permission(): Promise<NonNullable<PlanHead['migrationPlan']> | Task>;
}

export interface StagePlaybook extends Playbook {
  /** The step that waits for signatures only because the migration asks for them. */
  readonly approvedStep?: string | undefined;
}

/** The inputs of the migration's file and of the command line, as text. */
export const givenInputs = ({
  migration,
  options,
}: Pick<Work, 'migration' | 'options'>): Readonly<Record<string, string>> => ({
  ...inputsOf(migration),
  ...options.input,
});

async function optionsFor(work: Work, { name, playbook, input, pinned, holdOn, device = work.migration.to }: Stage) {
  const { migration, options } = work;
  const keysRole = playbook.over?.kind === 'keys' ? playbook.over.from : 'source';
  // Only the stage `share` takes its keys from the new device.
  const from = name === 'share' ? null : keysRole;
  const given = Object.entries({ ...givenInputs(work), ...input }).filter(
    ([each]) =>
      Object.hasOwn(playbook.inputs, each) &&
      each !== STAGES[name].ignores &&
      // A saved plan stores all inputs except secrets. An input from the command line must equal the stored value.
      (pinned === undefined || playbook.inputs[each]?.type === 'secret' || Object.hasOwn(options.input, each)),
  );
  const certificates = name === 'certificates' ? await judgedCertificates(work) : undefined;
  return {
    ...options,
    device: Object.fromEntries(
      Object.keys(playbook.devices).map((role) => [role, role === from ? migration.from : device]),
    ),
    input: Object.fromEntries(given),
    migration: `${migration.migration}/${name}`,
    // A stage that writes CSRs again has the inputs of an earlier run, which the file need not have any more.
    typedInputs: Object.keys({ ...options.input, ...(onlyWritesRequests({ input }) && input) }),
    pin: pinned && withFolder(withAwaited(pinned, certificates), input?.folder),
    keepsKeysOn: isRetiring(name) ? undefined : migration.from,
    hasNewNames: name === 'move' && (work.surveyed?.hasGoneKeys === true || (await hasNewNames(migration))),
    hold: name === 'move' ? work.escrowGaps?.hold : skippingLeftFiles(work.surveyed?.leftNames),
    holdOn,
    certificates,
    fingerprint: true,
    // `--expect-digest` applies to the plan of the whole migration, and not to the plan of a stage.
    expectDigest: undefined,
  };
}

/** Other places report a list that cannot be read. */
async function hasNewNames({ keys, sheet }: Migration): Promise<boolean> {
  if (keys === undefined) return false;
  const { readKeyList } = await import('../../../plan/selection/read-key-list.ts');
  const list = await readKeyList(keys, { sheet }).catch(operatorError);
  return 'rows' in list && list.rows.some(({ newName }) => newName !== undefined);
}

async function judgedCertificates(work: Work): Promise<Limits['certificates']> {
  const { judgeCertificates } = await import('../certificates/judge-certificates.ts');
  return await judgeCertificates(work, givenInputs(work));
}

/** A file that the saved plan does not have passes only as the certificate of a successor that the plan awaits. */
function withAwaited({ pin, awaitedKeys }: Pinned, certificates: Limits['certificates']): Pin {
  if (awaitedKeys === undefined) return pin;
  const isAwaited = ({ source }: PlanItem): boolean =>
    source.kind === 'file' && awaitedKeys.has(certificates?.get(source.path)?.oldKey ?? '');
  return { ...pin, objection: (item) => (isAwaited(item) ? null : pin.objection(item)) };
}

/**
 * The project may have moved, and earlier releases saved a stand-in for a missing folder. Other inputs stay as saved.
 */
function withFolder(pin: Pin, folder: string | undefined): Pin {
  if (folder === undefined) return pin;
  return { ...pin, head: { ...pin.head, inputs: { ...pin.head.inputs, folder } } };
}

export const lacksFolder = ({ input }: Stage): boolean => input?.folder !== undefined && !existsSync(input.folder);

/** Changes nothing, and claims no device. */
export const planStage = async (work: Work, stage: Stage): Promise<Plan> => (await readStage(work, stage)).plan;

/** The plans for listed files share these, as long as no run comes between them. */
export interface FileKnowledge {
  readonly ledger: Ledger;
  readonly fileStates: FileStates;
}

interface ReadStage extends Omit<EarlierPlan, 'since'> {
  /** The `listedName` of each old key whose successor has its certificate after the stage. */
  readonly certified: readonly string[];
}

/** Like `planStage`. The result has all that a run needs to start from this plan. */
export async function readStage(work: Work, stage: Stage, known?: FileKnowledge): Promise<ReadStage> {
  const options = await optionsFor(work, stage);
  const bind = {
    options,
    concurrency: options.concurrency ?? null,
    secrets: 'unused',
    keyList: stage.keyList,
    plan: options.pin?.head,
    ...known,
  } as const;
  const bound = await bindPlaybook(work.caller, stage.playbook, bind);
  const plan = await planFor(work.caller, bound, options, known?.fileStates).finally(bound.close);
  if (stage.name === 'escrow') work.escrowGaps?.notePlan(plan);
  const serials = new Set([...bound.devices.values()].map(({ description }) => description.serial));
  const certified = plan.items.flatMap(({ action, source }) => {
    const isTaken = source.kind === 'file' && (action === 'move' || action === 'duplicate');
    return (isTaken && options.certificates?.get(source.path)?.oldKey) || [];
  });
  return { plan, certified, inventory: bound.inventory, serials };
}

export interface StageConsent {
  readonly allowPlaintext: boolean;
  readonly skipBlocked: boolean;
  /** True if a run starts although no item moves, because the ledger or the new manifest is behind. */
  readonly isRereading?: boolean;
  /** Gets the plan while the devices are claimed. If it rejects, nothing is changed. */
  readonly confirm?: ((plan: StageDocument) => Promise<void>) | undefined;
}

/**
 * Starts a run only if the plan has work and all that it needs. `result` is null otherwise. Without `earlier`, the
 * stage is planned now.
 */
export async function runStage(
  work: Work,
  stage: Stage,
  consent: StageConsent,
  earlier?: EarlierPlan,
): Promise<{ readonly plan: PlannedStage; readonly result: RunResult | null; readonly signatures?: Task }> {
  const options = await optionsFor(work, stage);
  return await withNewPlan(
    work.caller,
    { playbook: stage.playbook, keyList: stage.keyList, earlier },
    options,
    async (ready) => {
      if (stage.name === 'escrow') work.escrowGaps?.notePlan(ready.plan);
      const plan = plannedStage(stage, ready.plan);
      if (!canStart(plan.status, consent)) return { plan, result: null };
      const migrationPlan = await stage.pinned?.permission();
      if (migrationPlan !== undefined && 'kind' in migrationPlan)
        return { plan, result: null, signatures: migrationPlan };
      const confirm = async (): Promise<void> => await consent.confirm?.(plan.document);
      const allowPlaintext = consent.allowPlaintext || plan.status.summary.move === 0;
      return {
        plan,
        result: await start(
          ready,
          { ...options, ...consent, allowPlaintext, migrationPlan },
          { confirm, follow: work.follow },
        ),
      };
    },
  );
}

/**
 * Frees the list of keys of a stage that has run, because the check needs the memory. Reading `keyList.found`
 * afterwards throws. A stage that converts files keeps its list, because the cut-over uses the same list.
 */
export function releaseKeys({ playbook, keyList }: Stage): void {
  if (playbook.over?.kind === 'keys' && keyList !== undefined && 'found' in keyList) releaseField(keyList, 'found');
}

export const canStart = (plan: StageStatus, consent: StageConsent): boolean =>
  (hasWork(plan) || consent.isRereading === true) &&
  !plan.isRefused &&
  (plan.summary.block === 0 || consent.skipBlocked) &&
  (!plan.exposesPlaintext || consent.allowPlaintext || plan.summary.move === 0);

/**
 * A key may have no use left for a step of its retirement, for example if it only signs. A run must still record the
 * step, because the next step and the waiting time depend on that record.
 */
const hasWork = ({ stage, summary }: StageStatus): boolean =>
  summary.move > 0 || ((stage === 'retire-1' || stage === 'retire-2') && summary.duplicate > 0);

const MAX_REASONS = 8;
const EXAMPLES = 3;

export interface Explained {
  readonly label: string;
  readonly reason?: string | null | undefined;
  readonly causes?: PlanItem['causes'];
}

/** The most frequent reason comes first. */
export const byReason = (items: readonly Explained[]): StageDocument['blocked'] =>
  [...groupBy(items, ({ reason }) => reason ?? '')]
    .sort(([, one], [, other]) => other.length - one.length)
    .map(([reason, all]) => ({
      reason,
      count: all.length,
      examples: all.slice(0, EXAMPLES).map(({ label }) => label),
      ...(Boolean(all[0]?.causes?.length) && { causes: all[0]?.causes?.map(({ code }) => code) }),
    }));

export interface PlannedStage {
  readonly status: StageStatus;
  readonly document: StageDocument;
}

export function plannedStage(stage: Stage, plan: Plan): PlannedStage {
  const status = stageStatus(stage.name, plan, stage.pinned?.pin);
  return { status, document: stageDocument(stage, plan, status) };
}

export function stageDocument(
  { name, note, device, pinned, approvedStep, listsKeys, input }: Omit<Stage, 'playbook'>,
  { head, items }: Plan,
  { noun, summary } = stageStatus(name, { head, items }, pinned?.pin),
): StageDocument {
  const gone = (pinned?.pin.missingFrom(items) ?? []).map((item) => ({
    label: itemName(item),
    action: 'block',
    reason: `the plan has it, but ${item.source.kind === 'key' ? 'the device' : 'the list of files'} no longer does`,
  }));
  const reasonsOf = (action: string): StageDocument['blocked'] => {
    const named = items
      .filter((item) => item.action === action)
      .map((item) => ({ label: itemName(item), reason: item.reason, causes: item.causes }));
    return byReason([...gone.filter((item) => item.action === action), ...named]).slice(0, MAX_REASONS);
  };
  const notable = notableNotes({ head, items }, noun);
  // The playbook in a saved plan has no file.
  const described = { ...head, playbookFile: (pinned?.pin.head ?? head).playbookFile };
  const shortage = approverShortage(head);
  const first = [note ?? [], head.notable ?? []].flat();
  const notes = new KeyNotes(noun);
  const moving = items.filter(({ action }) => action === 'move');
  for (const item of moving) notes.add(itemName(item), item.notes);
  // No total counts the public keys of step 1, so they are examples only if nothing else changes.
  const counted = moving.filter(({ source }) => source.kind !== 'key' || source.record.class !== 'public');
  const shown = [counted, moving].find(({ length }) => length > 0) ?? items.filter(({ action }) => action === 'block');
  return {
    stage: name,
    playbook: head.playbook,
    ...(device === undefined ? {} : { device }),
    noun,
    will: onlyWritesRequests({ input }) ? GET_NEW_CSR : workOf(head).verbs.will,
    summary,
    examples: shown.slice(0, EXAMPLES).map(itemName),
    ...wavesOf(moving),
    renamed: moving.filter((item) => newNameOf(item, described)).length,
    effects: lastingEffectLines(head.effects),
    ...(hasOwnPlaybook(described) && { isOwnPlaybook: true }),
    mechanisms: head.mechanisms ?? {},
    trials: head.trials ?? [],
    diff: differencesAsJson(head),
    differences: differenceSentences(head.differences),
    notes: [...first, ...notes.sentences],
    cannotBeUndone: finalSentences(head),
    notable: { differences: notableDifferences(head), notes: [...first, ...notable.sentences] },
    keyNotes: notable.counted,
    stageNotes: [...first, ...notable.rest],
    publicKeys: moving.length - counted.length,
    ...(head.workingKeys && { workingKeys: head.workingKeys.count, dataObjects: head.workingKeys.dataObjects }),
    leftBehind: (head.warningCauses ?? []).flatMap((cause) => (cause.code === 'left-behind' ? cause.objects : [])),
    exposesPlaintext: head.exposesPlaintext,
    quorum: Math.max(
      0,
      ...[...head.prepare, ...head.each].map(({ id, quorum = 0 }) => (id === approvedStep ? 0 : quorum)),
    ),
    ...(shortage && { approverShortage: shortage }),
    blocks: head.blocks,
    blocked: reasonsOf('block'),
    skipped: reasonsOf('skip'),
    ...(listsKeys === true && { keys: items.flatMap(keyLine) }),
  };
}

function wavesOf(items: readonly PlanItem[]): Pick<StageDocument, 'waves'> {
  const listings = items.flatMap(({ source }) => (source.kind === 'key' ? source : []));
  if (listings.every(({ wave }) => !wave)) return {};
  const waves = [...groupBy(listings, ({ wave }) => wave ?? '')].map(([wave, all]) => ({
    wave,
    owners: [...new Set(all.map(ownerIn))].filter(Boolean),
    count: all.length,
  }));
  return { waves };
}

function keyLine({ label, source, action, reason, unused }: PlanItem): NonNullable<StageDocument['keys']> {
  if (source.kind !== 'key') return [{ label, id: '', type: 'file', action, reason }];
  const { record } = source;
  return [
    {
      label: record.labelIsHex ? shownLabel(record) : record.label,
      ...(record.label === '' && { name: shownName(record) }),
      id: record.id,
      type: keyKind(record),
      action,
      reason,
      ...(unused !== undefined && { unused }),
    },
  ];
}
