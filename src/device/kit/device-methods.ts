/**
 * Helps to wrap a device. A wrapper names only the methods that it changes. All others are passed on, also optional
 * methods that KeyDevice gets later.
 */
import type { KeyDevice } from '../adapter.ts';

type Methods = KeyDevice & Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

/**
 * Returns all methods of the device in one object, also those that it inherits. Optional methods that the device lacks
 * are absent.
 */
export function methodsOf(device: KeyDevice): Methods {
  const methods = new Map<string, unknown>();
  for (let level: object = device; level !== Object.prototype; level = Object.getPrototypeOf(level))
    for (const name of Object.getOwnPropertyNames(level)) {
      const method: unknown = Reflect.get(device, name);
      if (name !== 'constructor' && typeof method === 'function') methods.set(name, method.bind(device));
    }
  return Object.fromEntries(methods) as Methods;
}

/** Returns a device that has the methods with these names. `send` carries out their calls. */
export const deviceOver = (
  names: readonly string[],
  send: (method: string, args: readonly unknown[]) => unknown,
): KeyDevice =>
  Object.fromEntries(names.map((name) => [name, (...args: readonly unknown[]) => send(name, args)])) as Methods;
