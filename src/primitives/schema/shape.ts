/**
 * Shapes describe which values are allowed in YAML files. They are used to check files (src/playbook/check-shape.ts),
 * and to generate the JSON Schema for editors and the documentation. `ValueOf` and `ArgsOf` derive the TypeScript type
 * of the checked values from them.
 */
import type { KeyRef } from '../keys/key-record.ts';
import type { Secret } from '../keys/secret.ts';

/**
 * The types in expressions. `key`, `artifact` and `secret` are opaque: expressions can only pass them on as a whole.
 */
export type ValueType = 'string' | 'int' | 'double' | 'bool' | 'key' | 'artifact' | 'secret' | 'list' | 'map' | 'any';

export type Shape =
  | {
      readonly kind: 'string';
      readonly pattern?: string;
      readonly format?: 'path' | 'program';
      readonly description?: string;
    }
  | { readonly kind: 'integer'; readonly minimum?: number; readonly maximum?: number; readonly description?: string }
  | { readonly kind: 'number'; readonly description?: string }
  | { readonly kind: 'boolean'; readonly description?: string }
  | { readonly kind: 'duration'; readonly description?: string }
  | {
      readonly kind: 'enum';
      readonly values: readonly (string | number)[];
      /** Further values that keyferry itself may pass. No file can name them. */
      readonly unlisted?: readonly string[];
      readonly description?: string;
    }
  | { readonly kind: 'list'; readonly of: Shape; readonly description?: string }
  | { readonly kind: 'map'; readonly of: Shape; readonly keyPattern?: string; readonly description?: string }
  | {
      readonly kind: 'opaque';
      readonly type: 'key' | 'artifact' | 'secret';
      /**
       * A function that tells which artifacts are accepted, for example `isWrappedKey`. If it is absent, all are
       * accepted.
       */
      readonly accepts?: (value: unknown) => boolean;
      readonly description?: string;
    }
  | { readonly kind: 'union'; readonly of: readonly Shape[]; readonly description?: string }
  | ObjectShape;

export interface ObjectShape {
  readonly kind: 'object';
  readonly fields: Readonly<Record<string, Field>>;
  readonly description?: string;
}

export interface Field {
  readonly shape: Shape;
  readonly required?: boolean;
  readonly default?: string | number | boolean;
  /** Returns the mistakes in a text from an input that no shape can describe. It may also throw a KeyferryError. */
  readonly mistakesIn?: (text: string) => readonly string[];
}

/**
 * A file or folder. In the devices file, it is relative to the folder of that file, and `~` is the user's home
 * directory. After the check it is absolute.
 */
export const path = (description: string) => ({ kind: 'string', format: 'path', description }) as const;

/** A file with code that keyferry runs. It is refused if other users can change it. */
export const program = (description: string) => ({ kind: 'string', format: 'program', description }) as const;

/** Accepts any value. A union without members has this meaning. */
export const ANYTHING = { kind: 'union', of: [] } as const;

export const optional = <const Each extends Shape>(shape: Each) => ({ shape });
export const required = <const Each extends Shape>(shape: Each) => ({ shape, required: true }) as const;
export const withDefault = <const Each extends Shape>(shape: Each, value: string | number | boolean) => ({
  shape,
  default: value,
});
export const object = <const Fields extends ObjectShape['fields']>(fields: Fields) =>
  ({ kind: 'object', fields }) as const;

/** The type of the values that fit a shape. */
export type ValueOf<Each extends Shape> = Shape extends Each
  ? unknown
  : Each extends { kind: 'string' | 'duration' }
    ? string
    : Each extends { kind: 'integer' | 'number' }
      ? number
      : Each extends { kind: 'boolean' }
        ? boolean
        : Each extends { kind: 'enum'; values: readonly (infer Value)[] }
          ? Value
          : Each extends { kind: 'list'; of: infer Item extends Shape }
            ? readonly ValueOf<Item>[]
            : Each extends { kind: 'map'; of: infer Item extends Shape }
              ? Readonly<Record<string, ValueOf<Item>>>
              : Each extends { kind: 'opaque' }
                ? OpaqueValue<Each>
                : Each extends { kind: 'union'; of: readonly [] }
                  ? unknown
                  : Each extends { kind: 'union'; of: readonly (infer Member extends Shape)[] }
                    ? ValueOf<Member>
                    : Each extends ObjectShape
                      ? ArgsOf<Each>
                      : never;

type OpaqueValue<Each> = Each extends { accepts: (value: unknown) => value is infer Value }
  ? Value
  : Each extends { type: 'key' }
    ? KeyRef
    : Each extends { type: 'secret' }
      ? Secret
      : object;

type Artifact = { readonly kind: 'opaque'; readonly type: 'artifact' | 'secret' };
type NamesOf<Fields extends ObjectShape['fields'], State> = keyof {
  [Name in keyof Fields as StateOf<Fields[Name]> extends State ? Name : never]: true;
};
type StateOf<Each extends Field> = Each extends { required: true } | { default: string | number | boolean }
  ? Each['shape'] extends Artifact
    ? 'perishable'
    : 'present'
  : 'optional';
type ValuesOf<Fields extends ObjectShape['fields'], Names extends keyof Fields> = {
  readonly [Name in Names]: ValueOf<Fields[Name]['shape']>;
};

/**
 * The arguments of an action that are still available after a crash. Artifacts and secrets are never stored, so they
 * may be missing.
 */
export type LastingArgsOf<Input extends ObjectShape> = ValuesOf<Input['fields'], NamesOf<Input['fields'], 'present'>> &
  Partial<ValuesOf<Input['fields'], NamesOf<Input['fields'], 'optional' | 'perishable'>>>;

/** The type of the arguments after the check. Required fields and fields with a default are always present. */
export type ArgsOf<Input extends ObjectShape> = LastingArgsOf<Input> &
  ValuesOf<Input['fields'], NamesOf<Input['fields'], 'perishable'>>;

/** Returns the type that an expression must have for this shape. */
export function valueTypeOf(shape: Shape): ValueType {
  switch (shape.kind) {
    case 'string':
    case 'duration':
      return 'string';
    case 'integer':
      return 'int';
    case 'number':
      return 'double';
    case 'boolean':
      return 'bool';
    case 'enum':
      return shape.values.every((value) => typeof value === 'number') ? 'int' : 'string';
    case 'list':
      return 'list';
    case 'map':
    case 'object':
      return 'map';
    case 'opaque':
      return shape.type;
    case 'union':
      return 'any';
  }
}
