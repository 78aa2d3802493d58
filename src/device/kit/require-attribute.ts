/**
 * require-attribute checks that an attribute of a key has the expected value. The preview does the same, so a plan
 * shows which keys will fail.
 */
import {
  ATTRIBUTE_NAMES,
  type AttributeName,
  attributeFromKebab,
  type KebabName,
  type KeyRef,
  kebabName,
  type Locator,
} from '../../primitives/keys/key-record.ts';
import { object, required, withDefault } from '../../primitives/schema/shape.ts';
import type { ActionSpec } from '../action-spec.ts';
import type { ActingConnection } from './acting-device.ts';
import { type Action, actionsOver, done } from './action.ts';
import { key } from './arguments.ts';

/** The value of one attribute, or undefined if the device does not say. */
interface AttributeValue {
  readonly value: boolean | undefined;
  /** A more precise reason why the key is not extractable. */
  readonly why?: string | null;
}

interface AttributeCheck<Connection> {
  /** The name for the device in the message that it does not report the attribute. Default: `the device`. */
  readonly device?: string;
  readonly deviceCalls?: ActionSpec['deviceCalls'];
  readonly inWords: (locator: Locator) => string;
  readonly look: (connection: Connection, key: KeyRef, name: AttributeName) => Promise<AttributeValue>;
  /** The verb before the reason in the error message. Default: `is`. */
  readonly lead?: string;
}

interface Shortcoming {
  readonly reason: string;
  /** The text between the key's name and the reason. */
  readonly joint: string;
}

export const REQUIRE_ATTRIBUTE = {
  name: 'require-attribute',
  summary: 'Check that an attribute of a key has the expected value',
  effect: 'read',
  input: object({
    key: key('The key to check'),
    name: required({ kind: 'enum', values: ATTRIBUTE_NAMES.map(kebabName), description: 'Attribute' }),
    value: withDefault({ kind: 'boolean', description: 'The value that the attribute must have' }, true),
  }),
  outputs: {},
  role: { kind: 'check' },
} as const;

export function requireAttributeBy<Connection extends ActingConnection>(
  check: AttributeCheck<Connection>,
): Action<Connection> {
  const { device = 'the device', deviceCalls, inWords, look, lead = 'is' } = check;

  /** Returns null if the attribute has the expected value. */
  async function shortcoming(
    connection: Connection,
    ref: KeyRef,
    kebab: KebabName,
    expected: boolean,
  ): Promise<Shortcoming | null> {
    const { value, why } = await look(connection, ref, attributeFromKebab(kebab));
    if (value === expected) return null;
    if (value === undefined) return { joint: ': ', reason: `${device} does not report whether it is ${kebab}` };
    // Examples: `not extractable`, `wrap-with-trusted`.
    return { joint: ` ${lead} `, reason: why ?? `${value ? '' : 'not '}${kebab}` };
  }

  return actionsOver<Connection>()({
    spec: { ...REQUIRE_ATTRIBUTE, deviceCalls },
    async preview(connection, { key, name, value }) {
      if (key === undefined || name === undefined || value === undefined) return [];
      const problem = await shortcoming(connection, key, name, value);
      return problem === null ? [] : [{ level: 'skip', reason: problem.reason }];
    },
    async perform(connection, { args: { key, name, value } }) {
      const problem = await shortcoming(connection, key, name, value);
      if (problem === null) return done({});
      const code = name === 'extractable' ? 'key-not-extractable' : 'key-not-permitted';
      throw connection.fail(code, `the ${inWords(key.locator)}${problem.joint}${problem.reason}.`);
    },
  });
}
