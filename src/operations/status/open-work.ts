/** Collects the needs of all open objects into the tasks of a migration. */

import type { Dossier } from '../../gate/assessment/dossier.ts';
import { isToDestroy } from '../../gate/assessment/dossier.ts';
import { signsRequest } from '../../gate/needs/certificates.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { isHmacKey } from '../../primitives/keys/hmac-hash.ts';
import { consentWordsIn } from '../../records/plans/causes.ts';
import { type Context, type Need, needsOf } from './object-needs.ts';
import type { OpenObject } from './open-objects.ts';
import { mergeTasks, newTask, type Task, type TaskKind, type TaskObject } from './tasks.ts';

export interface OpenWork {
  /** They have no edits and no commands yet; see remedies.ts. */
  readonly tasks: readonly Task[];
  /**
   * The kinds of tasks that are due in each wave with open objects, by the name of the wave in lower case. Objects
   * without a wave have the empty name.
   */
  readonly waves: ReadonlyMap<string, ReadonlySet<TaskKind>>;
}

/** The block of a screen names this many objects of a task. */
export const NAMED_OBJECTS = 500;

/** Each task keeps the first `limit` of its objects, sorted by label. */
export function openWorkOf(objects: Iterable<OpenObject>, context: Context, limit = NAMED_OBJECTS): OpenWork {
  const { choices, rollbacks } = context.migration;
  const tallies = new Map<TaskKind, Tally>();
  const waves = new Map<string, Set<TaskKind>>();
  const count = (object: OpenObject, need: Need): void => {
    const tally = tallies.get(need.kind) ?? new Tally(limit);
    tallies.set(need.kind, tally);
    tally.add(object, need);
  };
  for (const object of objects) {
    if (object.isSettled) {
      count(object, { ...DECISION, isDue: object.awaitsDestruction === true });
      continue;
    }
    // The caller of an attempt has chosen the objects, with the list that its stages have used.
    const wave = context.attempt === undefined ? waveOf(object, context) : '';
    if (wave === undefined) {
      count(object, { kind: choices.whyLeft(object.name) === null ? 'unlisted' : 'decision', isDue: true });
      continue;
    }
    const due = waves.get(wave) ?? new Set<TaskKind>();
    waves.set(wave, due);
    for (const need of needsWithoutRoute(object) ?? needsOf(object, context)) {
      count(object, need);
      if (need.isDue) due.add(need.kind);
    }
  }
  const tasks = [...tallies].map(([kind, tally]) => tally.taskOf(kind));
  if (rollbacks.length === 0 || !tallies.has('uses')) return { tasks: mergeTasks([], tasks), waves };
  // On the way back, copies lack the uses that a retirement has disabled. Nobody should consent to that loss.
  const others = tasks.filter(({ kind }) => kind !== 'uses');
  return { tasks: mergeTasks(others, [newTask('way-back', { values: rollbacks })]), waves };
}

/** A `migrate` without a wave converts all listed files, so a cleared key needs no row in the list of keys for that. */
const waveOf = ({ name, isCleared }: OpenObject, { migration }: Context): string | undefined =>
  migration.choices.waveOf(name)?.toLowerCase() ?? (isCleared ? '' : undefined);

/** Returns no task if there are no objects. */
export function tasksFor(kind: TaskKind, all: readonly TaskObject[], fields: Partial<Task> = {}): readonly Task[] {
  const objects = all
    .slice(0, NAMED_OBJECTS)
    .map(({ name, label, hasArrived, values }) => ({ name, label, hasArrived, values }));
  return all.length === 0 ? [] : [newTask(kind, { count: all.length, objects, ...fields })];
}

/** A check, a survey and the ledger have different orders, and all screens should name the same objects. */
export const byLabel = (one: TaskObject, other: TaskObject): number =>
  Number(one.label > other.label) - Number(one.label < other.label);

const DECISION: Need = { kind: 'decision', isDue: true };

/** No other task can help an object that has no route. Returns undefined for any other object. */
function needsWithoutRoute({ objection, obstacle, hasArrived }: OpenObject): readonly Need[] | undefined {
  if (objection?.blocked === undefined || hasArrived) return undefined;
  return [obstacle === 'successor' ? { kind: obstacle, isDue: true } : DECISION];
}

const onlyComputesMacs = ({ view: { locator, kind, uses } }: Dossier): boolean =>
  isHmacKey({ type: locator.type, algorithm: kind }) && !uses.includes('derive');

const SELF_SIGNED = "For a self-signed certificate, let the new key sign it with the application's tool.";

class Tally {
  readonly #limit: number;
  readonly #objects: TaskObject[] = [];
  readonly #amounts: Record<string, number> = {};
  /** Several keys can have one file: the versions of a key, or the keys that have had the name in its row. */
  readonly #paths = new Set<string>();
  readonly #lost = new Set<string>();
  /** The values of an input that would let the blocked keys through. */
  readonly #answers = new Set<string>();
  /** Maps each combination of differences to the first key whose new certificate has it. */
  readonly #changed = new Map<string, { readonly label: string; readonly reason: string }>();
  /** The labels of the keys whose successors cannot sign a CSR. */
  readonly #withoutRequest: string[] = [];
  #count = 0;
  #isDue = false;
  #hasTrustAnchor = false;
  #isAboutMacs = true;
  #awaitsFiles = true;
  #example = { label: '', reason: '' };

  constructor(limit: number) {
    this.#limit = limit;
  }

  add({ name, label, hasArrived, objection, key }: OpenObject, { kind, isDue, files }: Need): void {
    const isTelling =
      objection !== null &&
      (kind === 'old-versions'
        ? objection.finding === 'old-version'
        : objection.finding !== 'only-here' || objection.blocked !== undefined);
    if (isTelling && this.#example.reason === '')
      this.#example = { label, reason: objection.blocked ?? objection.reason };
    if (kind === 'certificates' && key !== undefined && !signsRequest(key)) this.#withoutRequest.push(label);
    this.#count += 1;
    this.#isDue ||= isDue;
    this.#isAboutMacs &&= key !== undefined && onlyComputesMacs(key);
    this.#awaitsFiles &&= kind === 'decision' && objection?.finding === 'untried-data';
    this.#hasTrustAnchor ||= key?.isTrustAnchor === true;
    for (const { path } of files ?? []) this.#paths.add(path);
    const noun = key === undefined ? 'object' : 'key';
    if (files === undefined) this.#amounts[noun] = (this.#amounts[noun] ?? 0) + 1;
    else this.#amounts.file = this.#paths.size;
    const words = kind === 'old-versions' ? consentWordsIn(objection?.cause) : objection?.lost;
    for (const word of words ?? []) this.#lost.add(word);
    const cause = objection?.cause;
    const answers = cause?.code === 'lacks-input' && cause.question === kind ? cause.values : undefined;
    for (const each of answers ?? []) this.#answers.add(each);
    const isDiscarded = !hasArrived && key !== undefined && isToDestroy(key);
    this.#objects.push({ name, label, hasArrived, isToDestroy: isDiscarded, values: answers ?? words });
    if (this.#objects.length > 2 * this.#limit) this.#keepFirst();
    if (objection?.changed === undefined) return;
    const names = objection.changed.join(',');
    const first = this.#changed.get(names);
    if (first === undefined || label < first.label) this.#changed.set(names, { label, reason: objection.reason });
  }

  #changes(): Pick<Task, 'values' | 'remarks'> {
    return {
      values: [...this.#changed.keys()].flatMap((names) => names.split(',')),
      remarks: [...this.#changed.values()].map(({ label, reason }) => `For ${label}, ${reason}.`).sort(),
    };
  }

  #keepFirst(): void {
    this.#objects.sort(byLabel).splice(this.#limit);
  }

  taskOf(kind: TaskKind): Task {
    this.#keepFirst();
    const hasReason =
      ['decision', 'successor', 'rollover', 'other-hash', 'other-usage', 'not-prepared-key', 'old-versions'].includes(
        kind,
      ) && this.#example.reason !== '';
    const remark = `The check says about ${this.#count === 1 ? 'it' : this.#example.label}: ${this.#example.reason}.`;
    const remarks = hasReason ? [remark] : [];
    if (kind === 'certificates' && this.#hasTrustAnchor) remarks.push(SELF_SIGNED);
    if (this.#withoutRequest.length > 0)
      remarks.push(
        `A key that cannot sign has no CSR, so for ${firstNames(this.#withoutRequest.sort(), 3)}, give your CA the file that ends in .pub.pem, and ask for the names and uses of the old certificate.`,
      );
    return newTask(kind, {
      ...(this.#withoutRequest.length === this.#count && { hasNoRequests: true }),
      ...(this.#isAboutMacs && { isAboutMacs: true }),
      ...(this.#awaitsFiles && { awaitsFiles: true }),
      isDue: this.#isDue,
      count: this.#count,
      objects: this.#objects,
      amounts: this.#amounts,
      values: kind === 'uses' || kind === 'old-versions' ? [...this.#lost] : [...this.#answers],
      remarks,
      ...(kind === 'changed-certificates' && this.#changes()),
    });
  }
}
