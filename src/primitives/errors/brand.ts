/**
 * An adapter from another package may bring its own copy of keyferry, and with it other classes of the same names.
 * `instanceof` must recognise their objects too.
 */

/** Makes `instanceof` true for the objects of every class that has this name, in any copy of keyferry. */
export function brand(type: abstract new (...args: never[]) => object, name: string): void {
  const mark = Symbol.for(`keyferry.${name}`);
  Object.defineProperty(type.prototype, mark, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: object, value: unknown): boolean {
      // A subclass inherits this method, and must not accept the objects of its parent.
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === 'object' && value !== null && mark in value;
    },
  });
}
