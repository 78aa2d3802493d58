/** A map from the names of keys to values. It needs no text of its own for each key, as a map by `locatorName` does. */
import { type Locator, locatorName } from './key-record.ts';

const hasSameName = (a: Locator, b: Locator): boolean =>
  a.label === b.label && a.id === b.id && a.serial === b.serial && a.class === b.class && a.type === b.type;

/** Two locators have the same name if their `locatorName` is the same. */
export class ByName<Value> {
  /** A value stands under its label if that was free, else under its id if that was free, else under its whole name. */
  readonly #values = new Map<string, Value>();
  readonly #locatorOf: (value: Value) => Locator;
  #hasWholeNames = false;

  /** `locatorOf` must always return the same name for a value. */
  constructor(locatorOf: (value: Value) => Locator) {
    this.#locatorOf = locatorOf;
  }

  get(name: Locator): Value | undefined {
    const place = this.#placeOf(name);
    return place === undefined ? undefined : this.#values.get(place);
  }

  /** Replaces the value with the same name, and keeps its position. */
  set(value: Value): void {
    const name = this.#locatorOf(value);
    this.#values.set(this.#placeOf(name) ?? this.#freePlace(name), value);
  }

  delete(name: Locator): void {
    const place = this.#placeOf(name);
    if (place !== undefined) this.#values.delete(place);
  }

  /** In the order in which their names were added. */
  values(): IterableIterator<Value> {
    return this.#values.values();
  }

  #placeOf(name: Locator): string | undefined {
    if (this.#isAt(name.label, name)) return name.label;
    if (this.#isAt(name.id, name)) return name.id;
    const whole = this.#hasWholeNames ? locatorName(name) : undefined;
    return whole !== undefined && this.#isAt(whole, name) ? whole : undefined;
  }

  #isAt(place: string, name: Locator): boolean {
    const value = this.#values.get(place);
    return value !== undefined && hasSameName(this.#locatorOf(value), name);
  }

  /** Labels and ids are hex, so they are never the whole name of another key. */
  #freePlace(name: Locator): string {
    if (!this.#values.has(name.label)) return name.label;
    if (!this.#values.has(name.id)) return name.id;
    this.#hasWholeNames = true;
    return locatorName(name);
  }
}
