/** Plans all stages of one `migrate`, and finds what the migration will ask for. It changes no device. */

import { lossesIn } from '../../../primitives/keys/allowed-losses.ts';
import { locatorName } from '../../../primitives/keys/key-record.ts';
import { markClaims } from '../../../records/journal/device-claims.ts';
import { Ledger } from '../../../records/ledger/ledger.ts';
import { loadFileJob } from '../../project/file-job.ts';
import { ledgerIn } from '../../project/read-ledger.ts';
import type { OpenWorkDocument, StageDocument } from '../../report/documents.ts';
import { openWorkJson } from '../../report/open-work-json.ts';
import { mergeTasks, type Task } from '../../status/tasks.ts';
import { isAboutCertificates } from '../../status/wave-plan.ts';
import { certificateStages } from '../certificates/certificate-stage.ts';
import type { OpenMigration } from '../progress.ts';
import { followedBy, type Parts, remedied } from '../result.ts';
import { namesOfLeftKeys } from '../routes/left-files.ts';
import { type FoundStages, fileStages, findKeyStages, objectStages } from '../stages/find-stages.ts';
import { PlannedStages } from '../stages/planned-stages.ts';
import { byReason, type FileKnowledge, givenInputs, type Stage } from '../stages/stage.ts';
import type { GivenConsents } from '../stages/stage-status.ts';
import { optionTasks, StageTasks } from '../stages/stage-tasks.ts';
import type { PlanDraft } from './plan-draft.ts';
import type { SavedPlan } from './saved-plan.ts';

interface Sources {
  /** The plan file that the command runs. */
  readonly saved: SavedPlan | undefined;
  /** True if the command writes or shows the whole plan, and runs nothing. */
  readonly isSaving: boolean;
  /** True if it writes the plan to a file. */
  readonly isForFile: boolean;
}

export async function planMigration(
  opened: OpenMigration,
  given: GivenConsents,
  sources: Sources,
): Promise<MigrationDraft> {
  const { saved, isSaving } = sources;
  const work = saved === undefined ? opened : { ...opened, ...(await saved.currentLists(opened)) };
  const { options } = work;
  const { leave } = work.decisions;
  const file = isSaving ? new (await import('./plan-draft.ts')).PlanDraft(work, leave) : undefined;
  const since = options.dryRun ? null : await markClaims(options.home);
  const found = await findKeyStages(work, leave, {
    appeared: saved?.appeared,
    isForFile: sources.isForFile,
    surveyed(keys, listed, names) {
      if (leave !== null) work.surveyed.leftNames = namesOfLeftKeys(keys, leave, names);
      return (saved ?? file)?.surveyed(keys, listed, names);
    },
  });
  const expectsCertificates = found.foreseen.some(({ kind }) => isAboutCertificates(kind));
  const isAwaiting = sources.isForFile && work.migration.approval !== undefined && expectsCertificates;
  const stages = (await saved?.stages(work, found.unplanned)) ?? [
    ...found.stages,
    ...(await objectStages(work, found)),
    ...(await certificateStages(work, isAwaiting)),
    ...(await fileStages(work, found)),
  ];

  const planned = new PlannedStages(work, given, found.manifests);
  const stageTasks = new StageTasks(lossesIn(givenInputs(work).allow_lost));
  let known: FileKnowledge | undefined;
  for (const stage of options.items && !isSaving ? stages.map((each) => ({ ...each, listsKeys: true })) : stages) {
    if (saved === undefined && !isSaving && planned.isCutOverAlready(stage)) continue;
    const hasFiles = stage.input?.manifest !== undefined;
    if (hasFiles && known === undefined) {
      const ledger = await ledgerIn(options.home, options);
      known = { ledger, fileStates: (await loadFileJob()).files.newOwner('once', ledger.names) };
    }
    const plan = await planned.add(stage, since, hasFiles ? known : undefined);
    stageTasks.add(stage, plan);
    found.obstacles.notePlan(stage, plan);
    file?.add(stage, plan);
    saved?.planned(plan);
    for (const { source } of plan.items)
      if (source.kind === 'key') found.unplanned.delete(locatorName(source.record.locator));
  }
  planned.dropFinishedData();
  if (isAwaiting) file?.awaitCertificates(planned.certified);
  if (saved === undefined) found.obstacles.endPlans();

  // A plan file names the signatures that it lacks by itself.
  const isAsked = ({ kind }: Task): boolean => kind !== 'signatures' || (saved === undefined && planned.hasWork);
  const foreseen = foreseenBy(found, planned, stageTasks, given).filter(isAsked);
  // The words of the tasks need only the files of the migration, and no facts.
  const migration = await followedBy(work, new Ledger());
  const openWork = openWorkJson(remedied(work, foreseen, migration), migration);
  const startable = planned.stages.filter((stage) => planned.isAllowed(stage));
  const firstStage = startable.find((stage) => planned.statusOf(stage).state !== 'later');
  const hasChosenObjects = found.listed !== null || leave !== null;
  return { work, found, planned, stageTasks, foreseen, openWork, startable, firstStage, saved, file, hasChosenObjects };
}

/** The plans know their own items best. The survey adds the needs that come after the runs. */
function foreseenBy(
  found: FoundStages,
  planned: PlannedStages,
  stageTasks: StageTasks,
  given: GivenConsents,
): readonly Task[] {
  const isGiven = ({ kind }: Task): boolean =>
    (kind === 'plaintext' && given.allowPlaintext) ||
    ((kind === 'file-cut-over' || kind === 'cut-over' || kind === 'rotation') && given.cutOver);
  const isAdopted = ({ kind, count }: Task): boolean => kind === 'rollover' && count <= stageTasks.adopting;
  // A key that is blocked until its hash is named gets no guessed one.
  const unnamed = found.obstacles.questions.find(({ kind }) => kind === 'hash')?.count ?? 0;
  const isNeverGuessed = ({ kind, count }: Task): boolean => kind === 'guessed-hash' && count <= unnamed;
  // A stage may be about to create the key with the right hash or usage. The check after it reports what is left.
  const isCreating = planned.statuses.some(
    ({ stage, summary }) => ['move', 'replace', 'replace-pairs'].includes(stage) && summary.move > 0,
  );
  const isBeingCorrected = ({ kind }: Task): boolean => (kind === 'other-hash' || kind === 'other-usage') && isCreating;
  const ofSurvey = found.foreseen
    .flatMap((task) => stageTasks.remainderOf(task, planned.certified))
    .filter((task) => ![isGiven, isAdopted, isNeverGuessed, isBeingCorrected].some((is) => is(task)));
  const ofPlans = [
    ...found.obstacles.questions,
    ...stageTasks.sharedIvs,
    ...stageTasks.futureLosses,
    ...optionTasks(planned.statuses, given),
  ];
  const isLarger = (task: Task): boolean =>
    ofSurvey.every(({ kind, count }) => kind !== task.kind || count <= task.count);
  return mergeTasks(ofSurvey, ofPlans.filter(isLarger));
}

/** The plans of all stages, before anybody has confirmed them. */
export interface MigrationDraft {
  /** With a plan file, it has today's list of keys. */
  readonly work: OpenMigration;
  readonly found: FoundStages;
  readonly planned: PlannedStages;
  readonly stageTasks: StageTasks;
  /** The tasks that the migration will ask for. */
  readonly foreseen: readonly Task[];
  /** The same tasks, as the plan shows them. */
  readonly openWork: OpenWorkDocument;
  /** The stages that have all the options that they need. */
  readonly startable: readonly Stage[];
  /** Undefined if no stage can start. */
  readonly firstStage: Stage | undefined;
  readonly saved: SavedPlan | undefined;
  readonly file: PlanDraft | undefined;
  /** True if the migration has a list of keys, or leaves objects behind. */
  readonly hasChosenObjects: boolean;
}

export async function missingSignatures({ firstStage }: MigrationDraft): Promise<readonly Task[]> {
  const permission = await firstStage?.pinned?.permission();
  return permission !== undefined && 'kind' in permission ? [permission] : [];
}

/** A playbook names all objects that no key takes along. If people have chosen the objects, the tasks name the rest. */
export const shownStages = (stages: readonly StageDocument[], { hasChosenObjects }: MigrationDraft) =>
  hasChosenObjects ? stages.map((stage): StageDocument => ({ ...stage, leftBehind: [] })) : stages;

/** The stages as they stand now. */
export function partsOf(draft: MigrationDraft): Parts {
  const { planned, saved, found } = draft;
  return {
    ...(found.withoutCopy.length > 0 && { withoutCopy: found.withoutCopy }),
    stages: shownStages(planned.documents, draft),
    ...(saved && { digest: saved.head.digest, appeared: byReason(saved.appeared) }),
  };
}

/** Has also the fields that only a plan shows. */
export function partsOfPlan(draft: MigrationDraft): Parts {
  const unplanned = [...draft.found.unplanned.values()];
  const withoutStage = unplanned.length === 0 ? undefined : byReason(unplanned);
  return { ...partsOf(draft), cannotBeUndone: draft.planned.cannotBeUndone, withoutStage };
}
