/** Lists the objects that a run could not delete. Each is listed once and stored in the journal. */

import { type Outputs, remainsIn } from '../../device/adapter.ts';
import type { Step } from '../../playbook/model.ts';
import { isKeyRef, isObjectClass, labelText } from '../../primitives/keys/key-record.ts';
import { OBJECT_NOUNS } from '../../primitives/keys/other-object.ts';
import type { LeftWrappingKey } from '../../records/journal/entry.ts';
import type { Journal } from '../../records/journal/journal.ts';
import { endingReason, isEnding, type LeftoverCause } from '../../records/plans/causes.ts';

export interface Leftover {
  readonly device: string;
  /** Describes the object so that an operator can find it: class, type, label, id. */
  readonly object: string;
  readonly reason: string;
  readonly cause?: LeftoverCause;
}

/** The name under which a clean-up step that has failed is listed. */
export const failedStep = ({ target, action, id }: Step): string => `${target}.${action} (step ${id})`;

export class LeftoverList {
  readonly #journal: Journal;
  readonly #all = new Map<string, Leftover>();

  constructor(journal: Journal) {
    this.#journal = journal;
    for (const { entry } of journal.entries({ kinds: ['leftover'] })) {
      if (entry.kind !== 'leftover') continue;
      const { device, object, reason, cause } = entry;
      if (reason === null) this.#all.delete(`${device} ${object}`);
      else this.#all.set(`${device} ${object}`, { device, object, reason, ...(cause && { cause }) });
    }
  }

  add(device: string, object: string, reason: string, wrappingKey?: LeftWrappingKey): void {
    this.#add({ device, object, reason }, wrappingKey);
  }

  /** Lists an attribute that has not got its earlier value back. */
  addUnrestored(device: string, object: string, reason: string): void {
    this.#add({ device, object, reason, cause: 'unrestored' });
  }

  #add(leftover: Leftover, wrappingKey?: LeftWrappingKey): void {
    const { device, object, reason, cause = null } = leftover;
    const name = `${device} ${object}`;
    if (this.#all.has(name)) return;
    this.#all.set(name, leftover);
    this.#journal.note({ kind: 'leftover', device, object, reason, cause, ...(wrappingKey && { wrappingKey }) });
  }

  /** Lists the key of a deletion with these outputs, if the device ends it only later. That is no failure. */
  noteRemains(device: string, outputs: Outputs): void {
    const remains = remainsIn(outputs);
    if (remains === undefined) return;
    const object = describeObject(remains.key);
    this.remove(device, object);
    this.#add({ device, object, reason: endingReason(remains.fate), cause: 'ending' });
  }

  /** Call this when a deletion has succeeded after all, for example in a second rollback. */
  remove(device: string, object: string): void {
    const listed = this.#all.get(`${device} ${object}`);
    if (listed !== undefined && isEnding(listed)) return;
    if (this.#all.delete(`${device} ${object}`)) this.#journal.note({ kind: 'leftover', device, object, reason: null });
  }

  list(): Leftover[] {
    return [...this.#all.values()];
  }
}

export function describeObject(value: unknown): string {
  if (typeof value === 'string') return value;
  if (!isKeyRef(value)) return nameIn(value) ?? 'an object';
  const { locator } = value;
  const label = labelText(locator.label) ?? `hex ${locator.label}`;
  const what = isObjectClass(locator.class) ? OBJECT_NOUNS[locator.class] : `${locator.class} key (${locator.type})`;
  return `${what} label "${label}"${locator.id === '' ? '' : ` id ${locator.id}`}`;
}

/** Outputs that are maps begin with the name of their object, for example the alias that a step has moved. */
function nameIn(value: unknown): string | undefined {
  const [name] = typeof value === 'object' && value !== null ? Object.values(value) : [];
  return typeof name === 'string' ? name : undefined;
}
