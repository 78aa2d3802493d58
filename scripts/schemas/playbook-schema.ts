/** schema/playbook.schema.json: the playbook's shape, and the arguments of every action that a step may name. */

import { files } from '../../src/adapters/files/adapter.ts';
import type { ActionSpec } from '../../src/device/action-spec.ts';
import type { AdapterSpec } from '../../src/device/adapter.ts';
import { BUILT_IN_ROLES, builtInSpecs } from '../../src/device/built-in/built-ins.ts';
import { CONTRACTS } from '../../src/device/kit/contracts.ts';
import { CANARY, PLAYBOOK, STEP } from '../../src/playbook/shape.ts';
import { BLOCKS } from '../../src/playbook/steps.ts';
import type { ObjectShape } from '../../src/primitives/schema/shape.ts';
import type { GeneratedFile } from '../docs/error-docs.ts';
import { type JsonSchema, objectSchema, shapeSchema } from './shape-schema.ts';

type AdapterSpecs = Readonly<Record<string, AdapterSpec>>;

export function generatePlaybookSchema(adapters: AdapterSpecs): GeneratedFile {
  const elsewhere = new Map([
    [STEP, { $ref: '#/$defs/anyStep' }],
    [CANARY, { $ref: '#/$defs/canary' }],
  ]);
  const root = objectSchema(PLAYBOOK, { elsewhere });
  const step = objectSchema(STEP);
  const devices = {
    ...asObject(asObject(root.properties).devices),
    additionalProperties: { type: 'string', examples: [...Object.keys(adapters), ...Object.keys(CONTRACTS)] },
  };
  const schema: JsonSchema = {
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    title: 'keyferry playbook',
    ...root,
    properties: { ...asObject(root.properties), devices },
    ...onlyKnownActions({ ...adapters, ...CONTRACTS }),
    $defs: {
      step: knownStep({ ...adapters, ...CONTRACTS }),
      // Validators copy a definition without references to each of its uses. That is more code than they can run.
      anyStep: { ...step, properties: { ...asObject(step.properties), do: { $ref: '#/$defs/do' } } },
      do: { ...asObject(asObject(step.properties).do), examples: completions(adapters) },
      canary: { ...objectSchema(CANARY), description: CANARY.description, $ref: '#/$defs/anyStep' },
    },
  };
  return { path: 'schema/playbook.schema.json', text: `${JSON.stringify(schema, null, 2)}\n` };
}

/** An external adapter can have any action and argument. So these are checked only if all adapters are built in. */
function onlyKnownActions(adapters: AdapterSpecs): JsonSchema {
  const known = { $ref: '#/$defs/step' };
  const blocks = BLOCKS.map((block) => [block, { items: known }]);
  return {
    if: { properties: { devices: { additionalProperties: { enum: Object.keys(adapters) } } } },
    // biome-ignore lint/suspicious/noThenProperty: `then` is JSON Schema's own word
    then: { properties: { ...Object.fromEntries(blocks), canary: known } },
  };
}

const builtInCalls = (): readonly string[] =>
  BUILT_IN_ROLES.flatMap((role) => Object.keys(builtInSpecs(role, files)).map((action) => `${role}.${action}`));

const actionNames = (adapters: AdapterSpecs): readonly string[] =>
  [...new Set(Object.values(adapters).flatMap(({ actions }) => Object.keys(actions)))].sort();

function knownStep(adapters: AdapterSpecs): JsonSchema {
  const ofDevices = `(?!(${BUILT_IN_ROLES.join('|')})\\.)[^.]+\\.(${actionNames(adapters).join('|')})`;
  const calls = [...builtInCalls().map((call) => call.replace('.', '\\.')), ofDevices];
  const known = { $ref: '#/$defs/step' };
  return {
    properties: { do: { pattern: `^(${calls.join('|')})$` }, steps: { items: known }, rollback: known },
    allOf: argumentRules(adapters),
  };
}

/** A schema cannot read the roles of a playbook, so editors offer the actions with the two usual roles. */
const completions = (adapters: AdapterSpecs): readonly string[] => [
  ...['source', 'target'].flatMap((role) => actionNames(adapters).map((action) => `${role}.${action}`)),
  ...builtInCalls(),
];

/**
 * Roles are the author's names, so an action is known by what follows the dot; adapters that differ in it give
 * alternatives.
 */
function argumentRules(adapters: AdapterSpecs): JsonSchema[] {
  const builtIn = BUILT_IN_ROLES.flatMap((namespace) =>
    Object.values(builtInSpecs(namespace, files)).map((spec) => argumentRule(`^${namespace}\\.${spec.name}$`, [spec])),
  );
  const byName = new Map<string, ActionSpec[]>();
  for (const adapter of Object.values(adapters)) {
    for (const spec of Object.values(adapter.actions)) byName.set(spec.name, [...(byName.get(spec.name) ?? []), spec]);
  }
  const namespaces = BUILT_IN_ROLES.join('|');
  const ofDevices = [...byName].map(([name, specs]) => argumentRule(`^(?!(${namespaces})\\.)[^.]+\\.${name}$`, specs));
  return [...builtIn, ...ofDevices];
}

function argumentRule(pattern: string, specs: readonly ActionSpec[]): JsonSchema {
  const schemas = specs.map((spec) => ({
    description: spec.summary,
    ...shapeSchema(withAuto(spec.input), { expressions: true }),
  }));
  const distinct = [...new Map(schemas.map((schema) => [JSON.stringify(schema), schema])).values()];
  return {
    if: { properties: { do: { pattern } }, required: ['do'] },
    // biome-ignore lint/suspicious/noThenProperty: `then` is JSON Schema's own word
    then: { properties: { with: distinct.length === 1 ? distinct[0] : { anyOf: distinct } } },
  };
}

function withAuto(input: ObjectShape): ObjectShape {
  const { mechanism } = input.fields;
  if (mechanism?.shape.kind !== 'enum') return input;
  const shape = { ...mechanism.shape, values: [...mechanism.shape.values, 'auto'] };
  return { ...input, fields: { ...input.fields, mechanism: { ...mechanism, shape } } };
}

function asObject(value: unknown): JsonSchema {
  if (typeof value !== 'object' || value === null) throw new Error('the schema is not made as expected');
  return value as JsonSchema;
}
