/**
 * Checks values that exist at run time, such as results of expressions, against a shape. The caller adds the place to
 * the message.
 */
import { isKeyRef } from '../keys/key-record.ts';
import { Secret } from '../keys/secret.ts';
import { describeShape } from './describe-shape.ts';
import { durationLimit, parseDuration } from './duration.ts';
import type { ObjectShape, Shape } from './shape.ts';

/**
 * Returns undefined if the value fits the shape, or else a description of the problem. The description never contains
 * the value, because it may be long or secret.
 */
export function valueProblem(value: unknown, shape: Shape): string | undefined {
  const requirement = (): string => `must be ${describeShape(shape)}`;
  switch (shape.kind) {
    case 'string':
      if (typeof value !== 'string') return requirement();
      return shape.pattern !== undefined && !matches(value, shape.pattern) ? patternMessage(shape) : undefined;
    case 'integer':
      return isIntegerWithin(value, shape.minimum, shape.maximum) ? undefined : requirement();
    case 'number':
      return typeof value === 'number' && Number.isFinite(value) ? undefined : requirement();
    case 'boolean':
      return typeof value === 'boolean' ? undefined : requirement();
    case 'duration':
      if (typeof value !== 'string') return requirement();
      return parseDuration(value) === undefined ? (durationLimit(value) ?? requirement()) : undefined;
    case 'enum':
      return [...shape.values, ...(shape.unlisted ?? [])].some((known) => known === value) ? undefined : requirement();
    case 'list':
      return Array.isArray(value) ? firstMisfit(value.entries(), shape.of) : requirement();
    case 'map':
      if (!isPlainObject(value)) return requirement();
      return misnamedKey(value, shape.keyPattern) ?? firstMisfit(Object.entries(value), shape.of);
    case 'object':
      return isPlainObject(value) ? objectMisfit(value, shape) : requirement();
    case 'opaque':
      if (isOpaque(value, shape.type) && shape.accepts?.(value) !== false) return undefined;
      return shape.accepts === undefined
        ? requirement()
        : `${requirement()} (${shape.description ?? 'of another kind'})`;
    case 'union':
      return shape.of.length === 0 || shape.of.some((member) => valueProblem(value, member) === undefined)
        ? undefined
        : requirement();
  }
}

/** The arguments of every call are checked, so each pattern is compiled only once. */
const PATTERNS = new Map<string, RegExp>();

function matches(text: string, pattern: string): boolean {
  const compiled = PATTERNS.get(pattern) ?? new RegExp(pattern);
  PATTERNS.set(pattern, compiled);
  return compiled.test(text);
}

function isOpaque(value: unknown, type: 'key' | 'artifact' | 'secret'): boolean {
  if (type === 'key') return isKeyRef(value);
  return type === 'secret' ? value instanceof Secret : typeof value === 'object' && value !== null;
}

/** Nobody reads a longer pattern. The description says the same in words. */
const MAX_SHOWN_PATTERN = 100;

export function patternMessage({
  pattern = '',
  description,
}: {
  readonly pattern?: string;
  readonly description?: string;
}): string {
  if (description === undefined) return `must match ${pattern}`;
  return pattern.length > MAX_SHOWN_PATTERN
    ? `is not valid (${description})`
    : `must match ${pattern} (${description})`;
}

export function isIntegerWithin(value: unknown, minimum?: number, maximum?: number): value is number {
  return (
    typeof value === 'number' &&
    Number.isSafeInteger(value) &&
    value >= (minimum ?? -Infinity) &&
    value <= (maximum ?? Infinity)
  );
}

function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || prototype === Object.prototype;
}

function firstMisfit(entries: Iterable<[string | number, unknown]>, shape: Shape): string | undefined {
  for (const [key, value] of entries) {
    const problem = valueProblem(value, shape);
    if (problem !== undefined) return `${key} ${problem}`;
  }
  return undefined;
}

function misnamedKey(value: Readonly<Record<string, unknown>>, keyPattern: string | undefined): string | undefined {
  if (keyPattern === undefined) return undefined;
  const wrong = Object.keys(value).find((key) => !matches(key, keyPattern));
  return wrong === undefined ? undefined : `${wrong} must match ${keyPattern}`;
}

function objectMisfit(value: Readonly<Record<string, unknown>>, shape: ObjectShape): string | undefined {
  const unknown = Object.keys(value).find((key) => !Object.hasOwn(shape.fields, key));
  if (unknown !== undefined) return `has no field ${unknown}`;
  for (const [name, field] of Object.entries(shape.fields)) {
    const fieldValue = value[name];
    if (fieldValue === undefined) {
      if (field.required === true) return `lacks ${name}`;
      continue;
    }
    const problem = valueProblem(fieldValue, field.shape);
    if (problem !== undefined) return `${name} ${problem}`;
  }
  return undefined;
}
