/** Keeps the objects of a migration that have no route, and gives that answer to the results of a check. */

import { canCopyObjects } from '../../../device/migration-abilities.ts';
import { listedName } from '../../../plan/selection/listed-keys.ts';
import { bringsObjects, STAGES } from '../../../playbook/stages.ts';
import { keptName } from '../../../primitives/keys/compact-record.ts';
import { type KeyRecord, locatorName, shownName } from '../../../primitives/keys/key-record.ts';
import type { CheckResult, ListedObject } from '../../../records/ledger/records.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import type { Plan } from '../../../records/plans/model.ts';
import { type BlockedKey, inputTasks } from '../../status/command-tasks.ts';
import { nameOfObject } from '../../status/open-objects.ts';
import type { Task } from '../../status/tasks.ts';
import type { OpenMigration } from '../progress.ts';
import type { Stage } from '../stages/stage.ts';
import { questionsIn, type Routes, routeOfItem } from './choose-route.ts';
import { isListed } from './listed-objects.ts';

/** The part of a check's result that says whether and how `migrate` can bring the object now. */
export type Obstacle = Pick<CheckResult, 'blocked' | 'cause' | 'hasRoute'>;

/** Beyond this many objects, the plans of the stages do not fit into memory beside a survey or a check. */
export const MAX_PLANNED_OBJECTS = 20_000;

/** Returns undefined for an object whose route nobody has chosen now. */
export type ObstacleOf = (object: ListedObject) => Obstacle | undefined;

const nameOf = (object: ListedObject): string =>
  'key' in object ? locatorName(object.key.locator) : listedName(nameOfObject(object));

export class Obstacles {
  readonly #work: OpenMigration;
  readonly #listed: ReadonlyMap<string, unknown> | null;
  /** By `locatorName` for keys, and by `listedName` for other objects. */
  readonly #obstacles = new Map<string, Obstacle>();
  /** The keys that have a route, until the plan of a stage has them. */
  readonly #unplanned = new Set<string>();
  /** The `listedName` of each object that the stage `objects` copies. */
  readonly #copied = new Set<string>();
  /** The inputs that each blocked key lacks, by its `locatorName`. */
  readonly #questions = new Map<string, readonly BlockedKey[]>();
  #hasAllPlans = false;

  constructor(work: OpenMigration, routes: Routes, listed: ReadonlyMap<string, unknown> | null) {
    this.#work = work;
    this.#listed = listed;
    for (const [{ record, refusal }, route] of routes) {
      if (route.kind === 'nothing') continue;
      const name = keptName(record.locator);
      if (route.kind !== 'none') {
        this.#unplanned.add(name);
        if (route.kind === 'replace' && refusal) this.#obstacles.set(name, { cause: { code: 'needs-successor' } });
        continue;
      }
      this.#obstacles.set(name, { blocked: route.reason });
      if (route.replacedWith) this.#ask(name, record, [{ input: 'successor', values: [route.replacedWith] }]);
    }
  }

  #ask(name: string, record: KeyRecord, questions: readonly Omit<BlockedKey, 'object'>[]): void {
    const [first] = questions;
    if (first === undefined) return;
    const cause = { code: 'lacks-input', question: first.input, values: first.values } as const;
    this.#obstacles.set(name, { ...this.#obstacles.get(name), cause });
    const object = { name: namedKey(record), label: shownName(record), hasArrived: false };
    this.#questions.set(
      name,
      questions.map((question) => ({ ...question, object })),
    );
  }

  /** Spares the next check its plans. A check of more objects makes none, so their names need no memory. */
  noteRoute(name: string): void {
    if (this.#obstacles.size < MAX_PLANNED_OBJECTS)
      this.#obstacles.set(name, { ...this.#obstacles.get(name), hasRoute: true });
  }

  /** The tasks that ask for the inputs which the blocked keys lack. */
  get questions(): readonly Task[] {
    return inputTasks([...this.#questions.values()].flat());
  }

  /** Nobody must answer for a key that the check no longer needs. */
  questionsAbout(open: readonly ListedObject[]): readonly Task[] {
    const names = new Set(this.#questions.size === 0 ? [] : open.map(nameOf));
    return inputTasks([...this.#questions].flatMap(([name, questions]) => (names.has(name) ? questions : [])));
  }

  /** The list or an input can block an object for which the survey has found a route. */
  notePlan({ name: stage, pinned }: Stage, { items }: Plan): void {
    for (const item of bringsObjects(stage) ? items : []) {
      if (item.source.kind !== 'key') continue;
      const name = (stage === 'objects' ? listedName : locatorName)(item.source.record.locator);
      if (this.#obstacles.get(name)?.blocked === undefined) this.#ask(name, item.source.record, questionsIn(item));
      // A plan file also blocks the keys that have changed since it was made, although they have a route.
      if (stage === 'escrow' || pinned !== undefined) continue;
      if (stage === 'objects') this.#copied.add(name);
      else if (!this.#unplanned.delete(name) || this.#work.escrowGaps?.hasGap(name)) continue;
      const route = routeOfItem(item, STAGES[stage].playbook);
      if (route.kind === 'none') this.#obstacles.set(name, { blocked: route.reason });
      else if (route.kind !== 'nothing' && route.question === undefined) this.noteRoute(name);
    }
  }

  /** Call this when every stage that brings objects has its plan. A plan file may lack some of these stages. */
  endPlans(): void {
    for (const name of this.#unplanned) this.#obstacles.set(name, { blocked: 'the playbook does not select it' });
    this.#unplanned.clear();
    this.#hasAllPlans = true;
  }

  ofKey(key: Parameters<typeof locatorName>[0]): Obstacle {
    return this.#obstacles.get(locatorName(key)) ?? {};
  }

  readonly of: ObstacleOf = (object) => {
    if (!isListed(object, this.#listed)) return this.#obstacles.get(nameOf(object));
    if ('key' in object) return this.ofKey(object.key.locator);
    const { from, to } = this.#work;
    if (!canCopyObjects(from, to)) return { blocked: 'only two PKCS#11 devices can exchange such an object' };
    const name = nameOf(object);
    if (this.#copied.has(name) || !this.#hasAllPlans) return this.#obstacles.get(name) ?? {};
    return { blocked: 'no stage copies such an object' };
  };
}
