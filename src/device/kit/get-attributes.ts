/**
 * get-attributes reads the attributes of a key, for conditions and reports. An attribute that the key does not have
 * counts as false.
 */
import { ATTRIBUTE_NAMES, type KeyRecord, type KeyRef, snakeName } from '../../primitives/keys/key-record.ts';
import { object } from '../../primitives/schema/shape.ts';
import type { ActionSpec, OutputSpec } from '../action-spec.ts';
import { type Action, actionsOver, done } from './action.ts';
import { key } from './arguments.ts';

const text = (description: string): OutputSpec => ({ type: 'string', lifetime: 'run', description });

interface AttributeReader<Connection> {
  /** Description of the key types that this device supports. Absent: all types. */
  readonly types?: string;
  readonly bits?: string;
  readonly deviceCalls?: ActionSpec['deviceCalls'];
  /** Reads the key from the device, not from a cache. */
  readonly read: (connection: Connection, key: KeyRef) => Promise<KeyRecord>;
}

export function getAttributesBy<Connection>(reader: AttributeReader<Connection>): Action<Connection> {
  const {
    types = 'aes, des3, generic-secret, rsa, ec or other',
    bits = 'Key length in bits, or 0 if the device does not report it',
    deviceCalls,
    read,
  } = reader;
  return actionsOver<Connection>()({
    spec: {
      name: 'get-attributes',
      summary: 'Read the attributes of a key',
      effect: 'read',
      input: object({ key: key('The key to read') }),
      outputs: {
        label: text('Label, in hex if it is not text'),
        id: text('Id in hex'),
        class: text('secret, public or private'),
        type: text(types),
        bits: { type: 'int', lifetime: 'run', description: bits },
        curve: text('Curve of the key, for example P-256 or brainpoolP256r1. Empty for other keys'),
        algorithm: text('Exact type of a key whose type is other, for example hmac-sha256. Empty for other keys'),
        kcv: text('Key check value. Empty if the key cannot compute one'),
        ...Object.fromEntries(
          ATTRIBUTE_NAMES.map((name): [string, OutputSpec] => [
            snakeName(name),
            { type: 'bool', lifetime: 'run', description: `Attribute ${snakeName(name).replaceAll('_', '-')}` },
          ]),
        ),
      },
      deviceCalls,
    },
    async perform(connection, { args }) {
      const record = await read(connection, args.key);
      return done({
        label: record.label,
        id: record.id,
        class: record.class,
        type: record.type,
        bits: record.bits,
        curve: record.curve ?? '',
        algorithm: record.algorithm ?? '',
        kcv: record.kcv ?? '',
        ...Object.fromEntries(ATTRIBUTE_NAMES.map((name) => [snakeName(name), record.attributes[name] ?? false])),
      });
    },
  });
}
