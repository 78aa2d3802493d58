/** The open work of a migration as data: what is left, for which objects, who must act, and what settles it. */

import type { Addition } from '../../playbook/migration-edit.ts';
import type { NamedObject } from '../../records/plans/key-list.ts';

/** `keyferry` needs nobody: the next command does the task. */
export type Actor = 'keyferry' | 'operator' | 'owners' | 'certificate-authority' | 'approvers';

export type ConsentOption = 'allow-plaintext' | 'cut-over';

interface Kind<Wait> {
  readonly who: Actor;
  /** The released name in `waitingFor`. Null: no command waits for such a task. */
  readonly wait: Wait;
  /** True if the words of the task say how to go on. */
  readonly hasNoCommand?: true;
  /** The option of `migrate` that settles the task. */
  readonly option?: ConsentOption;
  /** True if a line in the migration is enough, so that no further run is needed. */
  readonly isStatement?: true;
}

/** Every list of tasks has this order, in which people can do them. */
const KINDS = {
  'way-back': { who: 'operator', wait: 'uses' },
  'escrow-device': { who: 'operator', wait: 'decision' },
  successor: { who: 'owners', wait: 'decision' },
  usage: { who: 'owners', wait: 'decision' },
  hash: { who: 'owners', wait: 'decision' },
  domains: { who: 'owners', wait: 'decision' },
  'lost-certificates': { who: 'owners', wait: 'decision' },
  'lost-restrictions': { who: 'owners', wait: 'decision' },
  'other-hash': { who: 'operator', wait: 'decision' },
  'not-prepared-key': { who: 'operator', wait: 'decision' },
  'other-usage': { who: 'operator', wait: 'decision' },
  'guessed-hash': { who: 'owners', wait: 'decision', isStatement: true },
  uses: { who: 'owners', wait: 'uses', isStatement: true },
  aliases: { who: 'owners', wait: 'decision', isStatement: true },
  signatures: { who: 'approvers', wait: 'signatures', hasNoCommand: true },
  rollover: { who: 'owners', wait: 'decision' },
  move: { who: 'keyferry', wait: null },
  limits: { who: 'keyferry', wait: null },
  plaintext: { who: 'operator', wait: 'plaintext', option: 'allow-plaintext' },
  escrow: { who: 'operator', wait: 'escrow' },
  'new-versions': { who: 'operator', wait: 'decision' },
  'unlisted-versions': { who: 'operator', wait: 'decision' },
  simulated: { who: 'operator', wait: 'decision', hasNoCommand: true },
  decision: { who: 'owners', wait: 'decision' },
  blocked: { who: 'operator', wait: null },
  certificates: { who: 'certificate-authority', wait: 'certificates' },
  'changed-certificates': { who: 'owners', wait: 'certificates' },
  'shared-iv': { who: 'owners', wait: 'decision' },
  'file-cut-over': { who: 'operator', wait: 'cut-over', option: 'cut-over' },
  data: { who: 'owners', wait: 'data', isStatement: true },
  'old-versions': { who: 'owners', wait: 'data', isStatement: true },
  format: { who: 'owners', wait: 'data', isStatement: true },
  trust: { who: 'owners', wait: 'trust', isStatement: true },
  'cut-over': { who: 'operator', wait: 'cut-over', option: 'cut-over' },
  rotation: { who: 'operator', wait: 'cut-over', option: 'cut-over' },
  compare: { who: 'keyferry', wait: null },
  unlisted: { who: 'owners', wait: null },
  'not-retired': { who: 'operator', wait: 'migration' },
  'working-keys': { who: 'owners', wait: 'decision', hasNoCommand: true },
  'in-use': { who: 'owners', wait: 'step' },
  unused: { who: 'owners', wait: 'decision', hasNoCommand: true },
  unidentified: { who: 'operator', wait: 'decision', hasNoCommand: true },
  'too-early': { who: 'operator', wait: 'step', hasNoCommand: true },
  'last-statement': { who: 'owners', wait: 'data', hasNoCommand: true, isStatement: true },
  destruction: { who: 'approvers', wait: null },
} as const satisfies Readonly<Record<string, Kind<string | null>>>;

export type TaskKind = keyof typeof KINDS;
export const TASK_KINDS: Readonly<Record<TaskKind, Kind<(typeof KINDS)[TaskKind]['wait']>>> = KINDS;

export interface TaskObject {
  readonly name: NamedObject;
  /** As screens show it. */
  readonly label: string;
  /** True if the object has a copy or a successor. */
  readonly hasArrived: boolean;
  /** True if the object will be destroyed without either. */
  readonly isToDestroy?: boolean;
  /** The `values` of its task that concern this object. Default: all. */
  readonly values?: readonly string[] | undefined;
}

export interface Task {
  readonly kind: TaskKind;
  /** False if earlier tasks or runs must come first. */
  readonly isDue: boolean;
  /** The number of objects. */
  readonly count: number;
  /** The first of these objects. */
  readonly objects: readonly TaskObject[];
  /** For plaintext and the cut-over: maps `key`, `object` and `file` to the number that the consent covers. */
  readonly amounts: Readonly<Record<string, number>>;
  /** The words for `allow_lost`, the choices for `usage`, or the differences for `changed-certificates`. */
  readonly values: readonly string[];
  /** For `certificates`: true if none of the successors can sign a CSR. */
  readonly hasNoRequests?: boolean;
  /** True if all objects are HMAC keys, which encrypt nothing. */
  readonly isAboutMacs?: boolean;
  /** True if only listed files that are not converted yet hold up the objects. */
  readonly awaitsFiles?: boolean;
  /** Sentences with details that only the command knows. */
  readonly remarks: readonly string[];
  /** The lines for `migration.yaml` that settle the task. */
  readonly edit: readonly Addition[];
  /** The arguments of `keyferry` that settle the task, or that follow the edit. Null if the task is not due. */
  readonly command: string | null;
  /** True if the command makes a new plan, because the plan file of the operator cannot do the task. */
  readonly needsNewPlan?: boolean;
}

export function newTask(kind: TaskKind, fields: Partial<Task> = {}): Task {
  return {
    kind,
    isDue: true,
    count: 0,
    objects: [],
    amounts: {},
    values: [],
    remarks: [],
    edit: [],
    command: null,
    ...fields,
  };
}

const ORDER: readonly string[] = Object.keys(KINDS);

/** Returns one sorted list. A task of `newer` takes the place of the task of its kind in `older`. */
export function mergeTasks(older: readonly Task[], newer: readonly Task[]): readonly Task[] {
  const kept = older.filter(({ kind }) => newer.every((task) => task.kind !== kind));
  return [...kept, ...newer].sort((one, other) => ORDER.indexOf(one.kind) - ORDER.indexOf(other.kind));
}

export const needsPeople = ({ kind, isDue }: Task): boolean => isDue && TASK_KINDS[kind].who !== 'keyferry';

export const optionsOf = (tasks: readonly Pick<Task, 'kind' | 'isDue'>[]): readonly ConsentOption[] =>
  tasks.flatMap(({ kind, isDue }) => (isDue && TASK_KINDS[kind].option) || []);
