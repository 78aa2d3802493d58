/**
 * Remembers what the plans of several playbooks say about each key of a device. The plans themselves would need several
 * times more memory, so nobody has to keep them.
 */

import type { SurveyPlan } from '../../../plan/make-plan.ts';
import type { KeyRecord } from '../../../primitives/keys/key-record.ts';
import { hasCause } from '../../../records/plans/causes.ts';
import type { Choice } from './routes.ts';

export class PlannedRoutes {
  /** The name of the device to which the plans move keys. */
  readonly #target: string;
  readonly #routes = new Map<string, Choice>();
  /** For keys that no plan can move: the playbook that moves them if somebody accepts that restrictions get lost. */
  readonly #lossy = new Map<string, string>();
  readonly #losses = new Map<string, readonly string[]>();
  readonly #twins = new Set<string>();

  /** Maps the label of a key with versions to the name of its oldest version. */
  readonly #oldest = new Map<string, string>();

  constructor(target: string) {
    this.#target = target;
  }

  /** The route of a key comes from the first plan that moves it or finds it on the target. */
  add({ head, items }: SurveyPlan): void {
    const { playbook, exposesPlaintext } = head;
    const [obstacle] = head.blocks;
    const to = this.#target;
    const brief = exposesPlaintext ? 'it passes through this computer in plaintext' : '';
    const moving = { reason: `${playbook} moves it to ${to}${brief && `, and ${brief}`}`, brief, to, by: playbook };
    this.#noteTwins(items);
    const move: Choice = { route: 'move', ...moving };
    const movePair: Choice = { route: 'move-pair', ...moving };
    const there: Choice = { route: 'nothing', reason: `is already on ${to}`, to };
    for (const { action, reason, source, causes, lacks } of items) {
      if (source.kind !== 'key') continue;
      const name = nameOf(source.record);
      if (source.record.versions !== undefined) this.#oldest.set(source.record.label, name);
      // A key still has to move if only another key with its name has arrived.
      const isBehindNamesake = action === 'move' && this.#routes.get(name) === there;
      if (!this.#isOpen(name) && !isBehindNamesake) continue;
      const hasWay = action === 'duplicate' || (action === 'move' && obstacle === undefined);
      if (!hasWay && this.#routes.get(name)?.needsName) continue;
      const earlier = this.#routes.get(name);
      const refused = earlier === undefined || earlier.refused ? refusalIn({ causes }) : undefined;
      if (action === 'duplicate') this.#routes.set(name, there);
      else if (refused !== undefined)
        this.#routes.set(name, earlier ?? { route: 'decide', reason: reason?.replace(/\.$/, '') ?? '', refused });
      else if (hasCause({ causes }, 'name-taken') && obstacle === undefined)
        this.#routes.set(name, { route: 'decide', reason: reason ?? '', needsName: true });
      else if (action !== 'move' || obstacle !== undefined)
        this.#routes.set(name, { route: 'decide', reason: obstacle ?? reason ?? `cannot move to ${to}` });
      else this.#routes.set(name, source.record.class === 'private' ? movePair : move);
      const losses = lacks ?? causes?.find(({ code }) => code === 'lost-restrictions')?.values;
      if (losses !== undefined) this.#losses.set(name, losses);
    }
  }

  #noteTwins(items: SurveyPlan['items']): void {
    const firstKeys = new Map<string, KeyRecord>();
    for (const { source } of items) {
      if (source.kind !== 'key' || source.record.class === 'public') continue;
      const material = source.record.locator.fingerprint?.value;
      if (material === undefined) continue;
      const first = firstKeys.get(material);
      if (first === undefined) firstKeys.set(material, source.record);
      else for (const record of [first, source.record]) this.#twins.add(nameOf(record));
    }
  }

  /** True if the fingerprints of a plan show that another key has the same material. */
  hasTwin(record: KeyRecord): boolean {
    return this.#twins.size > 0 && this.#twins.has(nameOf(record));
  }

  /** Returns the words of `allow_lost` that the copy would need, as far as a plan has found any. */
  lossesOf(record: KeyRecord): readonly string[] | undefined {
    return this.#losses.size === 0 ? undefined : this.#losses.get(nameOf(record));
  }

  /** Adds a plan that lets the copies lose restrictions. */
  addLossy({ head, items }: SurveyPlan): void {
    if (head.blocks.length > 0) return;
    for (const { action, source, lacks = [] } of items) {
      if (action !== 'move' || source.kind !== 'key') continue;
      const name = nameOf(source.record);
      if (!this.#isOpen(name)) continue;
      this.#lossy.set(name, head.playbook);
      if (lacks.length > 0) this.#losses.set(name, [...new Set([...(this.#losses.get(name) ?? []), ...lacks])]);
    }
  }

  /**
   * Undefined if no plan has the key. The route `decide` means that no plan can move the key. Its reason says why. With
   * `by`, that playbook moves the key if somebody accepts that the copy loses restrictions.
   */
  of(record: KeyRecord): Choice | undefined {
    const own = nameOf(record);
    // A playbook that keeps the versions together has an item only for the oldest one.
    const isAlong = record.versionOf !== undefined && !this.#routes.has(own);
    const name = isAlong ? (this.#oldest.get(record.versionOf) ?? own) : own;
    const choice = this.#routes.get(name);
    const by = this.#lossy.get(name);
    return choice?.route !== 'decide' || by === undefined ? choice : { ...choice, to: this.#target, by };
  }

  /**
   * True if no further plan can change the route of one of these keys. No playbook moves public and non-exportable
   * keys.
   */
  hasRoutes(keys: readonly KeyRecord[]): boolean {
    return keys.every((key) => key.class === 'public' || !key.exportable || !this.#isOpen(nameOf(key)));
  }

  #isOpen(name: string): boolean {
    const route = this.#routes.get(name)?.route;
    return route === undefined || route === 'decide';
  }
}

function refusalIn(item: Parameters<typeof hasCause>[0]): Choice['refused'] {
  if (hasCause(item, 'refused-type')) return 'type';
  return hasCause(item, 'refused-kind') ? 'kind' : undefined;
}

/** Identifies a key in the inventory and in the plans. Exportable keys with the same name get the same route. */
const nameOf = ({ locator, exportable }: KeyRecord): string =>
  [locator.class, locator.type, locator.id, locator.label, exportable].join('/');
