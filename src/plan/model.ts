/** The data of a plan: a playbook with its devices, its inputs and the keys that were found. */

import { basename } from 'node:path';
import type { BoundDevice, Trust } from '../adapters/adapter.ts';
import type { FileRow } from '../adapters/files/source-files.ts';
import type { KeyRecord } from '../keys/key-record.ts';
import type { Json, PlaybookFile } from '../playbook/model.ts';

export const PLAN_FORMAT = 1;

export type ItemAction = 'move' | 'skip' | 'block' | 'duplicate';

export interface PlanItem {
  /** Position in the plan, starting at 0. */
  readonly index: number;
  /**
   * A short id that is unique in the plan: 16 hex digits, with `-2`, `-3`, … if several keys cannot be distinguished.
   */
  readonly key: string;
  readonly label: string;
  readonly action: ItemAction;
  readonly reason: string | null;
  /** Information that does not change the action. */
  readonly notes: readonly string[];
  readonly source:
    | { readonly kind: 'key'; readonly record: KeyRecord }
    | {
        readonly kind: 'file';
        readonly path: string;
        readonly size: number;
        /** Only for files that a manifest lists. */
        readonly row?: FileRow;
      };
}

export interface PlanDevice {
  /** Role in the playbook. */
  readonly role: string;
  /** Name in the devices file. */
  readonly name: string;
  readonly adapter: string;
  readonly driver: string;
  readonly trust: Trust;
  readonly serial: string;
  readonly label: string;
}

/** A device that a run changes. */
export interface DeviceUse {
  readonly device: BoundDevice;
  /** True if no other run may change the device at the same time. */
  readonly isExclusive: boolean;
}

/**
 * An object that a run creates on a device, or the source key from which it does so. Two runs must not use the same one
 * at the same time.
 */
export interface UsedObject {
  readonly device: BoundDevice;
  /** For comparison only. */
  readonly name: string;
  /** The label of the item, or null for an object that is created once. */
  readonly label: string | null;
}

export interface PlanSummary {
  readonly total: number;
  readonly move: number;
  readonly skip: number;
  readonly block: number;
  readonly duplicate: number;
}

export interface PlanStepLine {
  readonly id: string;
  readonly do: string;
  readonly summary: string;
  readonly device: string;
  readonly effect: string;
  readonly pointOfNoReturn: boolean;
  /** For steps that delete something: what they delete, in words. */
  readonly object?: string;
  /**
   * For steps that delete something. `temporary`: only objects that the run creates for itself, such as wrapping keys.
   * `source`: the key or file that is moved.
   */
  readonly deletes?: 'temporary' | 'source' | 'other';
  /**
   * Set if the step does something else with the items than to move them, for example if it generates successors for
   * keys.
   */
  readonly work?: keyof typeof VERBS;
  /** True if people who have a private key can read the keys. Other steps expose them to this computer. */
  readonly isForPeople?: true;
  /** How many approvers must sign before the step starts. Absent: no approval is needed. */
  readonly quorum?: number;
}

/** Everything in a plan except its items. */
export interface PlanHead {
  readonly format: typeof PLAN_FORMAT;
  readonly playbook: string;
  readonly title: string;
  readonly digest: string;
  /** The data that the digest covers. Its `items` field is the hash of all items. */
  readonly document: Json;
  readonly inputs: Readonly<Record<string, Json>>;
  readonly devices: readonly PlanDevice[];
  readonly approvers: Readonly<Record<string, string>>;
  readonly summary: PlanSummary;
  readonly prepare: readonly PlanStepLine[];
  readonly finally: readonly PlanStepLine[];
  readonly each: readonly PlanStepLine[];
  readonly canary?: PlanStepLine | null;
  readonly afterEach?: readonly PlanStepLine[];
  readonly exposesPlaintext: boolean;
  readonly estimateSeconds: number;
  /** The salt of all fingerprints in this plan, in hex. */
  readonly salt: string;
  readonly fingerprinted: boolean;
  readonly itemsHash: string;
  /** Problems of the whole plan that prevent a run. */
  readonly blocks: readonly string[];
  readonly warnings: readonly string[];
  readonly version: string;
  readonly createdAt: string;
  /**
   * How many keys the source device had, without public keys. Absent for plans over files, and in plans of earlier
   * releases.
   */
  readonly inventory?: { readonly serial: string; readonly keys: number };
  /**
   * Where the playbook was read. The digest covers the playbook itself and not this field. Absent in plans of earlier
   * releases.
   */
  readonly playbookFile?: PlaybookFile;
}

export const playbookFileText = ({ path, isShipped }: PlaybookFile): string =>
  isShipped ? `${basename(path)}, which comes with keyferry` : path;

export const unusedFileNotes = (file: PlaybookFile | undefined): readonly string[] =>
  (file?.unused ?? []).map(
    (name) =>
      `${name} in this folder is not used, and differs from the playbook that comes with keyferry; to use it, write its name with the extension`,
  );

export interface Plan {
  readonly head: PlanHead;
  readonly items: readonly PlanItem[];
}

/**
 * Empties the list of items, for a plan whose items nobody reads any more. Functions that wait for a run still refer to
 * its plan, so the items would stay in memory until the command ends.
 */
export function releaseItems(plan: Plan): void {
  (plan.items as PlanItem[]).length = 0;
}

export function summaryOf(items: readonly PlanItem[]): PlanSummary {
  const counts = { move: 0, skip: 0, block: 0, duplicate: 0 };
  for (const { action } of items) counts[action] += 1;
  return { total: items.length, ...counts };
}

const VERBS = {
  move: { ask: 'Move', will: 'move', not: 'moved', now: 'Moving keys' },
  replace: { ask: 'Replace', will: 'be replaced', not: 'replaced', now: 'Replacing keys' },
  certify: { ask: 'Store', will: 'be stored', not: 'stored', now: 'Storing certificates' },
  retire: { ask: 'Retire', will: 'be retired', not: 'retired', now: 'Retiring keys' },
  destroy: { ask: 'Destroy', will: 'be destroyed', not: 'destroyed', now: 'Destroying keys' },
  reencrypt: { ask: 'Re-encrypt', will: 'be re-encrypted', not: 're-encrypted', now: 'Re-encrypting files' },
  pack: { ask: 'Pack', will: 'be packed', not: 'packed', now: 'Packing keys' },
  try: { ask: 'Try', will: 'be tried', not: 'tried', now: 'Trying keys' },
  confirm: { ask: 'Confirm', will: 'be confirmed', not: 'confirmed', now: 'Confirming keys' },
  commit: { ask: 'Replace', will: 'be replaced', not: 'replaced', now: 'Replacing files' },
  rotate: { ask: 'Rotate', will: 'be rotated', not: 'rotated', now: 'Rotating keys' },
} as const;

/** Says whether a run works on keys or on files. */
export const nounOf = ({ each }: Pick<PlanHead, 'each'>): 'key' | 'file' =>
  each.some(({ work = 'move' }) => ['reencrypt', 'commit', 'certify'].includes(work)) ? 'file' : 'key';

/**
 * Says what a run does with the items whose action is `move`: in a question (`ask`), after "will", after "not", and
 * while it goes on (`now`).
 */
export const verbsOf = ({ each }: Pick<PlanHead, 'each'>): Readonly<Record<'ask' | 'will' | 'not' | 'now', string>> =>
  VERBS[each.find(({ work }) => work !== undefined)?.work ?? 'move'];

/**
 * The word for what a run did with its keys if none of them arrives on another device, or else null. People see it
 * instead of `migrated`.
 */
export type WorkInPlace = 'retired' | 'destroyed' | 'stored' | 'tried' | 'rotated' | null;

export function workInPlace({ each }: Pick<PlanHead, 'each'>): WorkInPlace {
  const work = each.find((line) => line.work !== undefined)?.work;
  const isInPlace =
    work === 'retire' || work === 'destroy' || work === 'certify' || work === 'try' || work === 'rotate';
  return isInPlace ? VERBS[work].not : null;
}

/** True if a plan exposes keys to people who have a private key, and not to this computer. */
export const isForPeople = ({ prepare }: Pick<PlanHead, 'prepare'>): boolean =>
  prepare.some((line) => line.isForPeople === true);

export const TO_PEOPLE = 'every key to the people who have the private key';
export const FOR_PEOPLE = 'The people who have the private key can read every key.';

/** Says which bytes the steps of a plan expose, and to whom. */
export function exposureOf(head: Pick<PlanHead, 'prepare' | 'each'>): string {
  if (isForPeople(head)) return TO_PEOPLE;
  return `${nounOf(head) === 'file' ? 'the content of the files' : 'key bytes'} in clear to this computer`;
}

/** What people read at the end of a run that has tried keys. */
export const TRIAL = 'This was a trial. It has left no key on the HSM.';

const DELETION = ['deleted', 'it was no longer there', 'delete everything that the run created'] as const;
const RESTORATION = ['its usage is on again', 'its usage was on already', 'switch its usage on again'] as const;
const RETURN = ['the old file is back', 'the old file was back already', 'put the old file back'] as const;

/** Says what a rollback has done with an item: now, earlier, and after "could not". */
export function undoWords(head: Pick<PlanHead, 'each'>): readonly [now: string, earlier: string, not: string] {
  const work = workInPlace(head);
  if (work !== null && work !== 'rotated') return RESTORATION;
  return head.each.some(({ work }) => work === 'commit') ? RETURN : DELETION;
}

/**
 * The word for what a run did with its items, or null if it moved keys. People see this word instead of `migrated` and
 * `moved`.
 */
export const outcomeWord = (head: Pick<PlanHead, 'each'>): string | null =>
  workInPlace(head) ?? (isPacking(head) || isConfirming(head) || nounOf(head) === 'file' ? verbsOf(head).not : null);

/** True if the run only asks whether the keys have arrived. */
const isConfirming = ({ each }: Pick<PlanHead, 'each'>): boolean => each.some(({ work }) => work === 'confirm');

/** True if the run wraps keys into a parcel. They have not arrived on any device then. */
export const isPacking = ({ each }: Pick<PlanHead, 'each'>): boolean => each.some(({ work }) => work === 'pack');

/**
 * Says what happens to the source keys. `text` is null if the plan cannot know it, because a step deletes something
 * else.
 */
export function sourceFate({ prepare, each, afterEach = [], finally: last }: PlanHead): {
  readonly isDeleted: boolean;
  readonly text: string | null;
} {
  if (workInPlace({ each }) === 'destroyed') {
    const loss = 'Nobody can bring them back, and everything that is still encrypted under them is lost.';
    return { isDeleted: true, text: `THIS DESTROYS THE KEYS FOR EVER. ${loss}` };
  }
  if (workInPlace({ each }) === 'rotated')
    return { isDeleted: false, text: 'The keys keep their ids and all their earlier material.' };
  const deletions = [...prepare, ...each, ...afterEach, ...last].filter(({ effect }) => effect === 'destroy');
  const ofSource = deletions.find(({ deletes }) => deletes === 'source');
  if (ofSource !== undefined) return { isDeleted: true, text: `Step ${ofSource.id} deletes source keys.` };
  const isOnlyTemporary = deletions.every(({ deletes }) => deletes === 'temporary');
  return { isDeleted: false, text: isOnlyTemporary ? 'The source keys stay where they are.' : null };
}

/** For plans without items: says whether no key was chosen, or the playbook only has steps that run once. */
export const nothingToDo = (plan: Pick<PlanHead, 'each'>): string =>
  plan.each.length === 0 ? 'no keys, only steps that run once' : `no ${nounOf(plan)}s to ${verbsOf(plan).will}`;
