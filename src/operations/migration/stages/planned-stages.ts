/** Keeps the plan of each stage of one `migrate`, and decides which stages may start. */

import { canReencryptFiles } from '../../../device/migration-abilities.ts';
import { finalSentencesOfAll } from '../../../plan/forecast/highlights.ts';
import { bringsObjects, isConverting, needsCutOver, STAGES } from '../../../playbook/stages.ts';
import type { Plan, PlanHead } from '../../../records/plans/model.ts';
import type { StageDocument } from '../../report/documents.ts';
import type { EarlierPlan } from '../../runs/ready-run.ts';
import type { OpenMigration } from '../progress.ts';
import type { FoundStages } from './find-stages.ts';
import {
  canStart,
  type FileKnowledge,
  lacksFolder,
  type PlannedStage,
  plannedStage,
  planStage,
  readStage,
  type Stage,
  type StageConsent,
} from './stage.ts';
import {
  amountOf,
  awaitsRecipient,
  expectsWork,
  type GivenConsents,
  isBlocked,
  type StageStatus,
  willExpose,
} from './stage-status.ts';

export class PlannedStages {
  readonly #work: OpenMigration;
  readonly #given: GivenConsents;
  readonly #manifests: FoundStages['manifests'];
  readonly #plans = new Map<Stage, PlannedStage>();
  /** For each cut-over: the number of files that are in place, although the new manifest or the ledger lacks that. */
  readonly #unrecorded = new Map<Stage, number>();
  /** The manifests whose files are all proven to be in place, and recorded as such. */
  readonly #finished = new Set<string | undefined>();
  /** See `Context.forgottenCutOvers`. */
  readonly forgottenCutOvers = new Set<string>();
  /** See `ReadStage.certified`. */
  readonly certified = new Set<string>();
  readonly #heads: PlanHead[] = [];
  /** Only the first stage can reuse its plan. Its run changes the devices, so the later stages are planned again. */
  #first: { readonly stage: Stage; readonly earlier: EarlierPlan } | undefined;

  constructor(work: OpenMigration, given: GivenConsents, manifests: FoundStages['manifests']) {
    this.#work = work;
    this.#given = given;
    this.#manifests = manifests;
  }

  get stages(): readonly Stage[] {
    return [...this.#plans.keys()];
  }

  get documents(): readonly StageDocument[] {
    return this.stages.map((stage) => this.documentOf(stage));
  }

  get statuses(): readonly StageStatus[] {
    return this.stages.map((stage) => this.statusOf(stage));
  }

  get cannotBeUndone(): readonly string[] {
    return finalSentencesOfAll(this.#heads);
  }

  /** The number of files for which a cut-over only has to be finished. */
  get unrecordedFiles(): number {
    return [...this.#unrecorded.values()].reduce((sum, count) => sum + count, 0);
  }

  /** False if no stage would start a run, whatever options the operator gives. */
  get hasWork(): boolean {
    return this.stages.some((stage) => expectsWork(this.statusOf(stage)) || this.consentFor(stage).isRereading);
  }

  /** The blocks of a stage that waits for an earlier one do not count. */
  get isBlocked(): boolean {
    return this.statuses.some((status) => status.state !== 'later' && isBlocked(status));
  }

  /** True for a cut-over that needs no plan, because the plan of its conversion has found each file in place. */
  isCutOverAlready({ name, input }: Stage): boolean {
    return name === 'cut-over' && this.#finished.has(input?.manifest);
  }

  statusOf(stage: Stage): StageStatus {
    return this.#planOf(stage).status;
  }

  documentOf(stage: Stage): StageDocument {
    const { status, document } = this.#planOf(stage);
    const onlyUpdatesList = status.summary.move === 0 && this.consentFor(stage).isRereading && this.isAllowed(stage);
    if (status.state !== 'later') return onlyUpdatesList ? { ...document, onlyUpdatesList } : document;
    return { ...document, isLater: true, expected: amountOf(status), exposesPlaintext: status.exposesPlaintext };
  }

  #planOf(stage: Stage): PlannedStage {
    const plan = this.#plans.get(stage);
    if (plan === undefined) throw new Error(`the stage ${stage.name} has no plan`);
    return plan;
  }

  /** Call this for each stage, in their order. Without `since`, no run will start from the plan. */
  async add(stage: Stage, since: EarlierPlan['since'] | null, known?: FileKnowledge): Promise<Plan> {
    const { certified, ...read } = await readStage(this.#work, stage, known);
    for (const name of certified) this.certified.add(name);
    const { status: alone, document } = plannedStage(stage, read.plan);
    const status = this.#withLater(stage, alone);
    this.#plans.set(stage, { status, document });
    this.#heads.push(read.plan.head);
    if (stage.name === 'cut-over' && known) {
      this.#unrecorded.set(stage, await countUnrecorded(read.plan, stage, known));
      for (const path of forgottenCutOversIn(read.plan, known)) this.forgottenCutOvers.add(path);
    }
    if (isConverting(stage.name) && known && (await isFinished(read.plan, stage, known)))
      this.#finished.add(stage.input?.manifest);
    const canBeFirst =
      this.#first === undefined && status.state !== 'later' && !lacksFolder(stage) && this.isAllowed(stage);
    if (since !== null && canBeFirst) this.#first = { stage, earlier: { ...read, since } };
    return read.plan;
  }

  /** Plans a stage that needs no result of another one any more. */
  async planAgain(stage: Stage): Promise<void> {
    this.#plans.set(stage, plannedStage(stage, await planStage(this.#work, stage)));
  }

  /** A conversion that has only confirmed files in their places leaves no result for the cut-over that awaits it. */
  async planAwaitedCutOvers(): Promise<void> {
    const { statuses } = this;
    const converting = statuses.filter(({ stage }) => isConverting(stage));
    if (statuses.some(awaitsRecipient) || converting.some((each) => each.state !== 'started' && expectsWork(each)))
      return;
    for (const stage of this.stages)
      if (stage.name === 'cut-over' && this.statusOf(stage).state === 'later') await this.planAgain(stage);
  }

  /** Call this when a stage has had its turn. */
  update(stage: Stage, { status, document }: PlannedStage, run: string | undefined): void {
    if (run === undefined) this.#plans.set(stage, { status, document });
    else this.#plans.set(stage, { status: { ...status, state: 'started' }, document: { ...document, run } });
  }

  /** Returns the plan from which the stage can start, if no run has come between. */
  takeEarlierPlan(stage: Stage): EarlierPlan | undefined {
    const first = this.#first;
    this.#first = undefined;
    return first?.stage === stage ? first.earlier : undefined;
  }

  consentFor(stage: Stage): StageConsent {
    const { name } = stage;
    return {
      allowPlaintext: this.#given.allowPlaintext,
      skipBlocked: name !== 'cut-over',
      isRereading: this.#manifests.get(name)?.hasLostRows === true || (this.#unrecorded.get(stage) ?? 0) > 0,
    };
  }

  isAllowed(stage: Stage): boolean {
    const { allowPlaintext, cutOver } = this.#given;
    const status = this.statusOf(stage);
    if (needsCutOver(stage.name) && !cutOver) return false;
    if (stage.name === 'move' && !allowPlaintext && this.statuses.some(isExposingEscrow)) return false;
    return status.state === 'later' ? allowPlaintext || !willExpose(status) : canStart(status, this.consentFor(stage));
  }

  /** The applications change to the new keys at once, so the files of one manifest wait for those of the other. */
  async canCutOver(): Promise<boolean> {
    const stages = this.stages.filter(({ name }) => name === 'cut-over');
    if (this.statuses.some(awaitsRecipient)) return false;
    if (stages.length > 1) for (const stage of stages) await this.planAgain(stage);
    const hasBlockedFiles = this.statuses.some(({ stage, summary }) => stage === 'data' && summary.block > 0);
    if (hasBlockedFiles && !canReencryptFiles(this.#work.from, this.#work.to)) return false;
    return stages.length === 1 || !stages.some((stage) => isBlocked(this.statusOf(stage)));
  }

  /**
   * After the old keys are destroyed, the plan blocks all their files. This method drops such a plan if the cut-over
   * has already replaced all of these files. The final check still looks at every old key that is left.
   */
  dropFinishedData(): void {
    for (const stage of this.stages) {
      const { summary } = this.statusOf(stage);
      if (!isConverting(stage.name) || summary.block === 0 || summary.move > 0) continue;
      const cutOver = this.stages.find(
        ({ name, input }) => name === 'cut-over' && input?.manifest === stage.input?.manifest,
      );
      if (cutOver !== undefined && this.statusOf(cutOver).summary.duplicate === summary.total)
        this.#plans.delete(stage);
    }
  }

  /**
   * Call this if the check needs none of the objects of these stages. Their blocks then hold up nothing, and become
   * notes. An item that a plan file has promised, and that is dropped, stays blocked.
   */
  dropNeedlessBlocks(): readonly string[] {
    const notes: string[] = [];
    const late = this.stages.flatMap((stage) => this.#blockedByLateFiles(stage));
    for (const [stage, { status, document }] of this.#plans) {
      if (!(bringsObjects(stage.name) || late.includes(stage)) || !isBlocked(status) || status.hasDropped) continue;
      const { block, skip } = status.summary;
      const summary = { ...status.summary, block: 0, skip: skip + block };
      const reasons = [
        ...document.blocks,
        ...document.blocked.map(({ examples, reason }) => `${examples[0]}: ${reason}`),
      ];
      if (stage.name !== 'cut-over')
        notes.push(`The check needs nothing that the plan of ${document.playbook} has blocked (${reasons[0]}).`);
      this.#plans.set(stage, {
        status: { ...status, summary, isRefused: false },
        document: { ...document, summary, blocks: [], blocked: [] },
      });
    }
    return notes;
  }

  /**
   * Nobody has to enable an old key again for a file that its copy reads. Returns a conversion and its cut-over if
   * only such files block them, unless the operator has asked for a cut-over of other files.
   */
  #blockedByLateFiles(conversion: Stage): readonly Stage[] {
    const { lateFiles } = this.statusOf(conversion);
    const stages = this.stages.filter(({ input }) => lateFiles > 0 && input?.manifest === conversion.input?.manifest);
    const isNeedless = stages.every((stage) => {
      const { isRefused, summary } = this.statusOf(stage);
      const isAwaited = stage.name === 'cut-over' && this.#given.cutOver && summary.move > 0;
      return !isRefused && !isAwaited && summary.block <= lateFiles;
    });
    return isNeedless ? stages : [];
  }

  /** Marks the plan of a stage that depends on the result of an earlier one with work. */
  #withLater(stage: Stage, status: StageStatus): StageStatus {
    const later: StageStatus = { ...status, state: 'later' };
    const { total, skip } = status.summary;
    const skipsAllFiles = stage.input?.manifest !== undefined && skip === total;
    if (skipsAllFiles && !awaitsRecipient(status) && !this.statuses.some(awaitsRecipient)) return status;
    // No file takes its place before all have their results.
    if (stage.name === 'cut-over' && this.statuses.some(awaitsRecipient)) return later;
    const needs = [...(STAGES[stage.name].needs ?? []), ...(awaitsRecipient(status) ? ['certificates'] : [])];
    // The file may have the certificate of a key that has yet to move.
    if (stage.name === 'certificates' && status.summary.block > 0) needs.push('move');
    const isWaiting = this.statuses.some((earlier) => needs.includes(earlier.stage) && expectsWork(earlier));
    if (!isWaiting || (isConverted(stage, status.summary) && !awaitsRecipient(status))) return status;
    if (canReencryptFiles(this.#work.from, this.#work.to)) return later;
    // Between other devices, whole files are always refused, and data keys always pass through this computer.
    if (stage.name === 'data') return status;
    return { ...later, exposesPlaintext: status.exposesPlaintext || stage.name === 'deks' };
  }
}

async function isFinished(plan: Plan, stage: Stage, known: FileKnowledge): Promise<boolean> {
  for (const { action, source } of plan.items) {
    if (action !== 'duplicate' || source.kind !== 'file') return false;
    if ((await known.fileStates.observe(source.path)).current.state !== 'committed') return false;
  }
  return plan.items.length > 0 && (await countUnrecorded(plan, stage, known)) === 0;
}

/**
 * The disk may have been full for the new manifest, or another state directory has made the cut-over. An application
 * may also have written rows into a replaced version of that manifest.
 */
async function countUnrecorded({ items }: Plan, stage: Stage, { ledger, fileStates }: FileKnowledge): Promise<number> {
  let count = 0;
  for (const { action, source } of items) {
    if (action !== 'duplicate' || source.kind !== 'file') continue;
    const isBehind = fileStates.isNewRowBehind(await fileStates.observe(source.path), stage.input?.manifest ?? '');
    if (isBehind || !ledger.files.hasFinishedCutOver(source.path)) count += 1;
  }
  const late = await fileStates.lateWritesIn(`${stage.input?.manifest}.new`);
  return Math.max(count, late?.rows ?? 0);
}

const forgottenCutOversIn = ({ items }: Plan, { ledger }: FileKnowledge): readonly string[] =>
  items.flatMap(({ action, source }) =>
    action === 'duplicate' && source.kind === 'file' && ledger.files.placeOf(source.path) === 'old' ? source.path : [],
  );

const isExposingEscrow = ({ stage, exposesPlaintext, summary }: StageStatus): boolean =>
  stage === 'escrow' && exposesPlaintext && summary.move > 0;

/** True if every file of the stage has its result already, so that no earlier stage can give it more work. */
const isConverted = ({ name, pinned }: Stage, { total, duplicate, skip }: StageStatus['summary']): boolean =>
  isConverting(name) && pinned?.isWaiting !== true && duplicate > 0 && duplicate + skip === total;
