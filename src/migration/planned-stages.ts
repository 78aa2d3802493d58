/** Keeps the plan of each stage of one `migrate`, and decides which stages may start. */

import { AWAITS_RECIPIENT } from '../device/built-in/built-ins.ts';
import { canReencryptFiles } from '../device/migration-abilities.ts';
import { finalSentencesOfAll } from '../plan/forecast/highlights.ts';
import type { Plan, PlanHead } from '../plan-model/model.ts';
import { isConverting, STAGES } from '../playbook/stages.ts';
import type { StageDocument } from '../report/documents.ts';
import type { EarlierPlan } from '../session/runs/ready-run.ts';
import type { FoundStages } from './find-stages.ts';
import type { OpenMigration } from './progress.ts';
import {
  canStart,
  type FileKnowledge,
  lacksFolder,
  planStage,
  readStage,
  type Stage,
  type StageConsent,
  stageDocument,
} from './stage.ts';

/** The options with which the operator has consented. */
export interface GivenConsents {
  readonly allowPlaintext: boolean;
  /** Says that the applications change to the new keys, so that re-encrypted files take the place of the old ones. */
  readonly cutOver: boolean;
}

export class PlannedStages {
  readonly #work: OpenMigration;
  readonly #given: GivenConsents;
  readonly #manifests: FoundStages['manifests'];
  readonly #plans = new Map<Stage, StageDocument>();
  /** For each cut-over: the number of files that are in place, although the new manifest or the ledger lacks that. */
  readonly #unrecorded = new Map<Stage, number>();
  /** The manifests whose files are all proven to be in place, and recorded as such. */
  readonly #finished = new Set<string | undefined>();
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
    return [...this.#plans.values()];
  }

  get cannotBeUndone(): readonly string[] {
    return finalSentencesOfAll(this.#heads);
  }

  /** The number of files for which a cut-over only has to be finished. */
  get unrecordedFiles(): number {
    return [...this.#unrecorded.values()].reduce((sum, count) => sum + count, 0);
  }

  /** True for a cut-over that needs no plan, because the plan of its conversion has found each file in place. */
  isCutOverAlready({ name, input }: Stage): boolean {
    return name === 'cut-over' && this.#finished.has(input?.manifest);
  }

  documentOf(stage: Stage): StageDocument {
    const document = this.#plans.get(stage);
    if (document === undefined) throw new Error(`the stage ${stage.name} has no plan`);
    return document;
  }

  /** Call this for each stage, in their order. Without `since`, no run will start from the plan. */
  async add(stage: Stage, since: EarlierPlan['since'] | null, known?: FileKnowledge): Promise<Plan> {
    const read = await readStage(this.#work, stage, known);
    const document = this.#withLater(stage, stageDocument(stage, read.plan));
    this.#plans.set(stage, document);
    this.#heads.push(read.plan.head);
    if (stage.name === 'cut-over' && known) this.#unrecorded.set(stage, await countUnrecorded(read.plan, stage, known));
    if (isConverting(stage.name) && known && (await isFinished(read.plan, stage, known)))
      this.#finished.add(stage.input?.manifest);
    const canBeFirst = this.#first === undefined && !document.isLater && !lacksFolder(stage) && this.isAllowed(stage);
    if (since !== null && canBeFirst) this.#first = { stage, earlier: { ...read, since } };
    return read.plan;
  }

  /** Plans a stage that needs no result of another one any more. */
  async planAgain(stage: Stage): Promise<void> {
    this.#plans.set(stage, stageDocument(stage, await planStage(this.#work, stage)));
  }

  /** Call this when a stage has had its turn. */
  update(stage: Stage, document: StageDocument): void {
    this.#plans.set(stage, document);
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
    const plan = this.documentOf(stage);
    if (stage.name === 'cut-over' && !cutOver) return false;
    if (stage.name === 'move' && !allowPlaintext && this.documents.some(isExposingEscrow)) return false;
    return plan.isLater ? allowPlaintext || !willExpose(plan) : canStart(plan, this.consentFor(stage));
  }

  /** The applications change to the new keys at once, so the files of one manifest wait for those of the other. */
  async canCutOver(): Promise<boolean> {
    const stages = this.stages.filter(({ name }) => name === 'cut-over');
    if (this.documents.some(awaitsRecipient)) return false;
    if (stages.length > 1) for (const stage of stages) await this.planAgain(stage);
    const hasBlockedFiles = this.documents.some(({ stage, summary }) => stage === 'data' && summary.block > 0);
    if (hasBlockedFiles && !canReencryptFiles(this.#work.from, this.#work.to)) return false;
    const isBlocked = ({ summary, blocks }: StageDocument): boolean => summary.block + blocks.length > 0;
    return stages.length === 1 || !stages.some((stage) => isBlocked(this.documentOf(stage)));
  }

  /**
   * After the old keys are destroyed, the plan blocks all their files. This method drops such a plan if the cut-over
   * has already replaced all of these files. The final check still looks at every old key that is left.
   */
  dropFinishedData(): void {
    for (const [stage, { summary }] of this.#plans) {
      if (!isConverting(stage.name) || summary.block === 0 || summary.move > 0) continue;
      const cutOver = this.stages.find(
        ({ name, input }) => name === 'cut-over' && input?.manifest === stage.input?.manifest,
      );
      if (cutOver !== undefined && this.documentOf(cutOver).summary.duplicate === summary.total)
        this.#plans.delete(stage);
    }
  }

  /** Marks the plan of a stage that depends on the result of an earlier one with work. */
  #withLater(stage: Stage, document: StageDocument): StageDocument {
    // No file takes its place before all have their results.
    if (stage.name === 'cut-over' && this.documents.some(awaitsRecipient)) return { ...document, isLater: true };
    const needs = [...(STAGES[stage.name].needs ?? []), ...(awaitsRecipient(document) ? ['certificates'] : [])];
    const isWaiting = this.documents.some(
      ({ stage: name, isLater, summary }) => needs.includes(name) && (isLater || summary.move > 0),
    );
    if (!isWaiting || (isConverted(stage, document.summary) && !awaitsRecipient(document))) return document;
    if (canReencryptFiles(this.#work.from, this.#work.to)) return { ...document, isLater: true };
    // Between other devices, whole files are always refused, and data keys always pass through this computer.
    if (stage.name === 'data') return document;
    return { ...document, isLater: true, exposesPlaintext: document.exposesPlaintext || stage.name === 'deks' };
  }
}

async function isFinished(plan: Plan, stage: Stage, known: FileKnowledge): Promise<boolean> {
  for (const { action, source } of plan.items) {
    if (action !== 'duplicate' || source.kind !== 'file') return false;
    if ((await known.fileStates.observe(source.path)).current.state !== 'committed') return false;
  }
  return plan.items.length > 0 && (await countUnrecorded(plan, stage, known)) === 0;
}

/** The disk may have been full for the new manifest, or another state directory has made the cut-over. */
async function countUnrecorded({ items }: Plan, stage: Stage, { ledger, fileStates }: FileKnowledge): Promise<number> {
  let count = 0;
  for (const { action, source } of items) {
    if (action !== 'duplicate' || source.kind !== 'file') continue;
    const isBehind = fileStates.isNewRowBehind(await fileStates.observe(source.path), stage.input?.manifest ?? '');
    if (isBehind || ledger.files.placeOf(source.path) !== 'in-place') count += 1;
  }
  return count;
}

export const awaitsRecipient = ({ skipped }: StageDocument): boolean =>
  skipped.some(({ reason }) => reason === AWAITS_RECIPIENT);

const isExposingEscrow = ({ stage, exposesPlaintext, summary }: StageDocument): boolean =>
  stage === 'escrow' && exposesPlaintext && summary.move > 0;

/** True if every file of the stage has its result already, so that no earlier stage can give it more work. */
const isConverted = ({ name, pinned }: Stage, { total, duplicate, skip }: StageDocument['summary']): boolean =>
  isConverting(name) && pinned?.isWaiting !== true && duplicate > 0 && duplicate + skip === total;

/** Whole files always need plaintext, although a plan that depends on an earlier stage cannot show that yet. */
export const willExpose = ({ stage, exposesPlaintext }: StageDocument): boolean => exposesPlaintext || stage === 'data';

/** A plan that depends on an earlier stage knows only its total. */
export function amountOf({ isLater, summary, skipped }: StageDocument): number {
  const waiting = skipped.find(({ reason }) => reason === AWAITS_RECIPIENT)?.count ?? 0;
  return isLater ? summary.total - summary.skip + waiting - summary.duplicate : summary.move;
}
