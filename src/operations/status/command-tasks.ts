/** Creates the tasks that no ledger shows. `migrate` and `retire` give the facts, from their surveys and plans. */
import { canRetireKeys, canSwitchOffKeys } from '../../device/migration-abilities.ts';
import { keys, quantity } from '../../primitives/encoding/quantities.ts';
import { type KeyRecord, shownName } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { KeyView } from '../../records/ledger/entry.ts';
import type { Question } from '../../records/plans/causes.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { Context } from './object-needs.ts';
import type { OpenObject } from './open-objects.ts';
import { openWorkOf, tasksFor } from './open-work.ts';
import { newTask, TASK_KINDS, type Task, type TaskKind, type TaskObject } from './tasks.ts';
import { taskAbout } from './working-keys.ts';

export const signaturesTask = (...remarks: readonly string[]): Task => newTask('signatures', { remarks });

export const blockedTask = (): Task => newTask('blocked');

export const unlistedTasks = (objects: readonly TaskObject[]): readonly Task[] => tasksFor('unlisted', objects);

/** `words` has the consent that each blocked file needs. */
export const sharedIvTasks = (words: readonly string[]): readonly Task[] =>
  words.length === 0 ? [] : [newTask('shared-iv', { count: words.length, values: [...new Set(words)] })];

export interface BlockedKey {
  readonly input: Question;
  /** The values of the input that would lift the block. */
  readonly values: readonly string[];
  readonly object: TaskObject;
}

export function inputTasks(blocked: readonly BlockedKey[]): readonly Task[] {
  return [...groupBy(blocked, ({ input }) => input)].flatMap(([kind, keys]) => {
    const objects = keys.map(({ object, values }) => ({ ...object, values }));
    return tasksFor(kind, objects, { values: [...new Set(keys.flatMap(({ values }) => values))] });
  });
}

/** Has one entry for each stage that waits for a consent. */
type Amounts = readonly { readonly noun: string; readonly count: number }[];

export const consentTasks = (exposed: Amounts, committed: Amounts, awaitsRecipient: boolean): readonly Task[] => [
  ...consentFor('plaintext', exposed, true),
  ...consentFor('file-cut-over', committed, exposed.length === 0 && !awaitsRecipient),
];

function consentFor(kind: TaskKind, stages: Amounts, isDue: boolean): readonly Task[] {
  const amounts: Record<string, number> = {};
  for (const { noun, count } of stages) amounts[noun] = (amounts[noun] ?? 0) + count;
  const count = stages.reduce((sum, stage) => sum + stage.count, 0);
  return stages.length === 0 ? [] : [newTask(kind, { isDue, count, amounts })];
}

/** Returns all that people will have to do. The plan itself says what keyferry will do. */
export function futureTasks(
  objects: Iterable<OpenObject>,
  { hasKeys, workingKeys }: { readonly hasKeys: boolean; readonly workingKeys: readonly KeyRecord[] },
  context: Context,
): readonly Task[] {
  const { from, choices } = context.migration;
  const tasks = openWorkOf(objects, context).tasks.filter(({ kind }) => TASK_KINDS[kind].who !== 'keyferry');
  if (choices.quorum > 0) {
    const remark = `Each run needs the signatures of ${quantity(choices.quorum, 'approver')}. They sign only once if you save the plan with --out.`;
    tasks.push(newTask('signatures', { isDue: false, remarks: [remark] }));
  }
  const isRetired = choices.isWithoutSwitchOff ? canRetireKeys(from) : canSwitchOffKeys(from);
  const isChosen = (key: KeyRecord): boolean =>
    choices.whyLeft(namedKey(key)) === null && choices.waveOf(namedKey(key)) !== undefined;
  tasks.push(...taskAbout('working-keys', workingKeys.filter(isChosen), { isDue: false }));
  if (hasKeys && isRetired) tasks.push(newTask('destruction', { isDue: false }));
  return tasks;
}

/** `usual` is the most frequent reason for which the step of the retirement has skipped keys. */
export function tooEarlyTasks(
  step: number,
  count: number,
  usual: { readonly reason: string; readonly examples: readonly string[] } | undefined,
): readonly Task[] {
  if (usual === undefined) return [];
  const example = `For example, ${usual.examples[0]}: ${usual.reason}.`;
  const remarks = [`Step ${step} is not possible yet for ${keys(count)}.`, example];
  return [newTask('too-early', { count, remarks })];
}

export function missedStepTasks(step: number, behind: readonly KeyView[]): readonly Task[] {
  const [first] = behind;
  const usual = first && { reason: `it has not passed step ${step - 1}`, examples: [shownName(first)] };
  return tooEarlyTasks(step, behind.length, usual);
}

/** `retire` itself waits for these tasks, because no run of `migrate` can settle them. */
const OWN_WAITS: readonly TaskKind[] = [
  'way-back',
  'other-hash',
  'other-usage',
  'not-prepared-key',
  'guessed-hash',
  'uses',
  'changed-certificates',
  'old-versions',
  'trust',
];

export function notRetiredTasks(objects: readonly OpenObject[], context: Context): readonly Task[] {
  if (objects.length === 0) return [];
  const { tasks } = openWorkOf(objects, context);
  const untried = objects.find(({ objection }) => objection?.finding === 'untried-data');
  const remarks = untried === undefined ? [] : [`The check says about ${untried.label}: ${untried.objection?.reason}.`];
  return [
    ...tasksFor('not-retired', objects, { remarks, values: untried === undefined ? [] : ['untried-data'] }),
    ...tasks.filter(({ kind, isDue }) => isDue && OWN_WAITS.includes(kind)),
  ];
}
