/** Turns the objects that the last check of `migrate` still needs into the tasks for which the command waits. */

import { firstNames } from '../../primitives/encoding/wording.ts';
import type { RunResult } from '../../workflows/engine.ts';
import { unlistedTasks } from '../status/command-tasks.ts';
import type { Context } from '../status/object-needs.ts';
import { checkedObject, nameOfObject } from '../status/open-objects.ts';
import { openWorkOf } from '../status/open-work.ts';
import { mergeTasks, type Task, type TaskKind } from '../status/tasks.ts';
import type { CheckedObject } from './check/check-device.ts';
import type { OpenMigration } from './progress.ts';
import { isListed } from './routes/listed-objects.ts';
import type { FoundStages } from './stages/find-stages.ts';
import type { PlannedStages } from './stages/planned-stages.ts';
import type { GivenConsents } from './stages/stage-status.ts';
import { awaitsRecipient } from './stages/stage-status.ts';
import { exposingStages, optionTasks, type StageTasks } from './stages/stage-tasks.ts';

interface Attempt extends Pick<FoundStages, 'listed' | 'versions' | 'dueRequests' | 'obstacles'> {
  readonly planned: PlannedStages;
  readonly stageTasks: StageTasks;
  readonly given: GivenConsents;
  readonly runs: readonly RunResult[];
}

interface OwnObject {
  readonly object: CheckedObject;
  readonly obstacle: TaskKind | undefined;
}

/** Keeps nothing of the plans, so that their memory is free when `tasksIn` gets the ledger. */
export class RemainingWork {
  readonly #work: OpenMigration;
  readonly #own: OwnObject[] = [];
  /** The objects of other waves, and those that no list names. */
  readonly #others: CheckedObject[] = [];
  readonly #planned: readonly Task[];
  readonly #lacksOption: boolean;
  readonly #remarks: Partial<Record<TaskKind, readonly string[]>>;

  /** `objects` are those for which the old device is still needed. */
  constructor(work: OpenMigration, objects: readonly CheckedObject[], attempt: Attempt) {
    const { planned, stageTasks, given, listed, versions } = attempt;
    const hasOpenFile = objects.some(({ result }) => result.file !== undefined);
    const options = optionTasks(planned.statuses, given, hasOpenFile ? planned.unrecordedFiles : 0);
    const waitsForPlaintext = plaintextTest(attempt);
    for (const object of objects) {
      const version = 'key' in object ? versions.stateOf(object.key) : undefined;
      if (version !== undefined) this.#own.push({ object, obstacle: `${version}-versions` });
      else if (!isListed(object, listed)) this.#others.push(object);
      else this.#own.push({ object, obstacle: waitsForPlaintext(object) ? 'plaintext' : undefined });
    }
    this.#work = work;
    this.#planned = [...attempt.obstacles.questionsAbout(objects), ...stageTasks.sharedIvs, ...options];
    this.#lacksOption =
      options.length > 0 || planned.statuses.some((each) => awaitsRecipient(each) || each.hasSharedIv);
    this.#remarks = {
      certificates: [
        ...ignoredFiles(planned),
        ...waitingMessages(planned),
        ...unwrittenRequests(work, attempt.dueRequests),
      ],
      escrow: blockedStages(planned),
      decision: [...failedRuns(attempt), ...blockedStages(planned)],
    };
  }

  tasksIn(context: Context): readonly Task[] {
    const objects = this.#own.map(({ object, obstacle }) => ({
      ...checkedObject(object, context.ledger),
      ...(obstacle && { obstacle }),
    }));
    const { tasks } = openWorkOf(objects, { ...context, attempt: { lacksOption: this.#lacksOption } });
    return mergeTasks(tasks, [...this.#planned, ...this.#unlisted(context)]).map((task) => ({
      ...task,
      remarks: [...task.remarks, ...(this.#remarks[task.kind] ?? [])],
    }));
  }

  /** The migration does not wait for such objects, because a list may cover only a part of the device. */
  #unlisted({ ledger, migration: { choices } }: Context): readonly Task[] {
    const { list, options } = this.#work;
    // A wave has only some rows of the list.
    const isWhole = options.wave === undefined;
    const unlisted = this.#others.filter((object) => isWhole || choices.whyUnlisted(nameOfObject(object)) !== null);
    return list === undefined ? [] : unlistedTasks(unlisted.map((object) => checkedObject(object, ledger)));
  }
}

/** Returns a function that is true for an object whose stage lacks only `--allow-plaintext`. */
function plaintextTest({ planned, given }: Attempt): (object: CheckedObject) => boolean {
  const exposing = given.allowPlaintext ? [] : exposingStages(planned.statuses);
  const copiesData = exposing.some(({ stage }) => stage === 'objects');
  // Only stages that have not run are exposing, so none of them has released its list.
  const lists = planned.stages.flatMap((stage) => {
    const plan = planned.statusOf(stage);
    const { keyList, playbook } = stage;
    const isWaiting = exposing.includes(plan) && plan.summary.skip === 0 && playbook.over?.kind === 'keys';
    return isWaiting && keyList !== undefined && 'found' in keyList ? [keyList.found] : [];
  });
  const isExposed = (object: CheckedObject): boolean =>
    lists.some((keys) => isListed(object, keys)) || (copiesData && 'other' in object && object.other.kind === 'data');
  return (object) => object.result.finding === 'only-here' && isExposed(object);
}

const waitingMessages = ({ statuses }: PlannedStages): readonly string[] =>
  statuses.some(awaitsRecipient)
    ? ['The listed CMS messages wait for them, because they will name them as their recipient.']
    : [];

function ignoredFiles({ statuses }: PlannedStages): readonly string[] {
  const names = statuses.flatMap(({ strayFiles }) => strayFiles);
  return names.length === 0 ? [] : [`These files there are no certificates: ${firstNames(names, 3)}.`];
}

/** A plan file does only what it has promised. */
function unwrittenRequests({ options, requests }: OpenMigration, labels: readonly string[]): readonly string[] {
  if (options.plan === undefined || labels.length === 0 || requests.length > 0) return [];
  return [`The CSR for ${firstNames(labels, 3)} is missing or outdated. A new plan writes it again.`];
}

function failedRuns({ runs }: Attempt): readonly string[] {
  const { run } = runs.findLast(({ counts }) => counts.failed + counts.needsAttention > 0) ?? {};
  if (run === undefined) return [];
  return [
    `For those that have failed, remove the cause that "keyferry status ${run} --items" shows, and repeat migrate.`,
  ];
}

const blockedStages = ({ statuses }: PlannedStages): readonly string[] =>
  statuses.some(({ summary }) => summary.block > 0)
    ? ['If you can correct what the plan has blocked, do that first, and then repeat this command.']
    : [];
