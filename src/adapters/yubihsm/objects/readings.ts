/** Keeps what was read from the objects of one kind. */
import type { ObjectFilter } from '../commands/objects.ts';
import type { ObjectInfo } from '../wire/objects.ts';
import type { YubiHsm } from '../yubihsm.ts';

/**
 * Reads each object only once, because every key asks about all of them. The list is always new, and it shows by the
 * sequence of an object that somebody has written that object again.
 */
export class Readings<Content> {
  readonly #known = new WeakMap<YubiHsm, Map<string, Promise<Content | null>>>();
  readonly #filter: ObjectFilter;
  readonly #read: (hsm: YubiHsm, info: ObjectInfo) => Promise<Content | null>;

  constructor(filter: ObjectFilter, read: (hsm: YubiHsm, info: ObjectInfo) => Promise<Content | null>) {
    this.#filter = filter;
    this.#read = read;
  }

  async all(hsm: YubiHsm): Promise<readonly Content[]> {
    const known = this.#known.get(hsm) ?? new Map<string, Promise<Content | null>>();
    this.#known.set(hsm, known);
    const all: Content[] = [];
    for (const listed of await hsm.list(this.#filter)) {
      const name = `${listed.id}/${listed.sequence}`;
      const reading = known.get(name) ?? hsm.info(listed).then((info) => info && this.#read(hsm, info));
      known.set(name, reading);
      reading.catch(() => known.delete(name));
      const content = await reading;
      if (content !== null) all.push(content);
    }
    return all;
  }

  forget(hsm: YubiHsm): void {
    this.#known.delete(hsm);
  }
}
