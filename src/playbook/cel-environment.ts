/**
 * Declares to CEL which names a playbook's expressions can use, and their types. There is one environment per playbook.
 * Values are read through getters. So if an expression is evaluated for a million keys, only the fields that it uses
 * are converted. Before that, cel-rules.ts checks which names are visible, and that opaque values are only passed on as
 * a whole.
 */
import { Environment } from '@marcbachmann/cel-js';
import type { ValueType } from '../primitives/schema/shape.ts';
import { MAX_SUBJECT } from './cel-rules.ts';
import { BorderError, Opaque, toCel } from './cel-values.ts';
import type { Scope } from './model.ts';
import {
  COUNT_TYPES,
  FIELD_DEFAULTS,
  type FieldType,
  ITEM_FIELDS,
  inputType,
  isOpaque,
  KEY_FIELDS,
  ROW_FIELDS,
  type Symbols,
} from './symbols.ts';

const LIMITS = { maxAstNodes: 1000, maxDepth: 40, maxListElements: 200, maxMapEntries: 200, maxCallArguments: 8 };

const CEL_TYPES: Readonly<Record<string, string>> = {
  string: 'string',
  int: 'int',
  double: 'double',
  bool: 'bool',
  list: 'list',
  map: 'map',
  any: 'dyn',
};

export interface CelEnvironment {
  readonly environment: Environment;
  /** With `isBounded`, longer strings than `matches()` may search are refused. */
  context(scope: Scope, isBounded: boolean): Record<string, unknown>;
}

/** The scope of one evaluation. The getters of the declared classes read from it. */
class Reading {
  readonly scope: Scope;
  readonly isBounded: boolean;

  constructor(scope: Scope, isBounded: boolean) {
    this.scope = scope;
    this.isBounded = isBounded;
  }

  give(value: unknown, type: ValueType): unknown {
    if (this.isBounded && typeof value === 'string' && value.length > MAX_SUBJECT) {
      throw new BorderError(`matches() takes texts of at most ${MAX_SUBJECT} characters`);
    }
    if (type === 'double' && typeof value === 'number') return value;
    return toCel(value);
  }
}

type Read = (reading: Reading) => unknown;
type RecordClass = new (reading: Reading) => object;

export function createCelEnvironment(symbols: Symbols): CelEnvironment {
  const environment = new Environment({ limits: LIMITS, homogeneousAggregateLiterals: true });
  environment.registerType('OpaqueValue', { ctor: Opaque, fields: {} });
  // Without this, CEL would compare the wrappers, and two references to the same key would be different.
  environment.registerOperator('OpaqueValue == OpaqueValue', () => {
    throw new BorderError('keys and artifacts cannot be compared in an expression');
  });
  const Inputs = inputsClass(environment, symbols);
  const Steps = stepsClass(environment, symbols);
  const Key = declare(
    environment,
    'Key',
    plainFields(KEY_FIELDS, ({ key = unknownYet('key') }, name) => key.field(name)),
  );
  const Item = declare(
    environment,
    'Item',
    plainFields({ ...ROW_FIELDS, ...ITEM_FIELDS }, ({ item = unknownYet('item') }, name) => item[name]),
  );
  environment.registerVariable('inputs', 'Inputs');
  environment.registerVariable('steps', 'Steps');
  environment.registerVariable('key', 'Key');
  environment.registerVariable('item', 'Item');
  for (const [name, type] of Object.entries(COUNT_TYPES)) environment.registerVariable(name, type);
  return {
    environment,
    context: (scope, isBounded) => {
      const reading = new Reading(scope, isBounded);
      const views = {
        inputs: new Inputs(reading),
        steps: new Steps(reading),
        key: new Key(reading),
        item: new Item(reading),
      };
      return scope.counts === undefined ? views : { ...views, ...counts(scope.counts) };
    },
  };
}

/**
 * Throws an error for a value that is not known yet. CEL ignores this error in one operand of `&&` and `||` if the
 * other operand decides the result.
 */
function unknownYet(name: string): never {
  throw new BorderError(`${name} is not known yet`);
}

function counts({ failed, total, finished }: NonNullable<Scope['counts']>): Record<string, unknown> {
  return {
    failed: BigInt(failed),
    total: BigInt(total),
    finished: BigInt(finished),
    failed_share: finished === 0 ? 0 : failed / finished,
  };
}

function inputsClass(environment: Environment, symbols: Symbols): RecordClass {
  const fields: [string, string, Read][] = [];
  for (const [name, input] of symbols.inputs) {
    // The declaration of this input has an error, which has been reported already. Expressions that use it are not
    // checked.
    if (input === null) continue;
    const type = inputType(input);
    if (isOpaque(type)) continue;
    fields.push([
      name,
      CEL_TYPES[type] ?? 'dyn',
      (reading) => reading.give(reading.scope.inputs[name] ?? input.default, type),
    ]);
  }
  return declare(environment, 'Inputs', fields);
}

function stepsClass(environment: Environment, symbols: Symbols): RecordClass {
  const fields: [string, string, Read][] = [];
  for (const [id, step] of symbols.steps) {
    if (step.outputs === null) continue;
    const outputs: [string, string, Read][] = [];
    for (const [output, { type }] of Object.entries(step.outputs)) {
      if (isOpaque(type)) continue;
      const read: Read = (reading) => {
        const value = reading.scope.steps[id]?.[output];
        if (value === undefined) throw new BorderError(`step ${id} returned no ${output}`);
        return reading.give(value, type);
      };
      outputs.push([output, CEL_TYPES[type] ?? 'dyn', read]);
    }
    const Step = declare(environment, `Step_${id}`, outputs);
    fields.push([id, `Step_${id}`, (reading) => new Step(reading)]);
  }
  return declare(environment, 'Steps', fields);
}

function plainFields(
  types: Readonly<Record<string, FieldType>>,
  read: (scope: Scope, name: string) => unknown,
): [string, string, Read][] {
  return Object.entries(types).map(([name, type]) => [
    name,
    type,
    (reading) => reading.give(read(reading.scope, name) ?? FIELD_DEFAULTS[type], type),
  ]);
}

function declare(environment: Environment, name: string, fields: readonly [string, string, Read][]): RecordClass {
  const Declared = class {
    readonly #reading: Reading;

    constructor(reading: Reading) {
      this.#reading = reading;
    }

    static read(instance: object, read: Read): unknown {
      return instance instanceof Declared ? read(instance.#reading) : undefined;
    }
  };
  for (const [field, , read] of fields) {
    Object.defineProperty(Declared.prototype, field, {
      get(this: object) {
        return Declared.read(this, read);
      },
    });
  }
  environment.registerType(name, {
    ctor: Declared,
    fields: Object.fromEntries(fields.map(([field, type]) => [field, type])),
  });
  return Declared;
}
