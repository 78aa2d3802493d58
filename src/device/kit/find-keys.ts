/**
 * find-keys returns the keys with a given label, id, class or type. It always reads the device again. Each adapter
 * provides its own `find`.
 */
import { KEY_CLASSES, KEY_TYPES, type KeyRef, type Locator, labelHex } from '../../primitives/keys/key-record.ts';
import { type Field, object, optional, type Shape } from '../../primitives/schema/shape.ts';
import type { ActionSpec } from '../action-spec.ts';
import { actionsOver, done } from './action.ts';

type KeyName = Pick<Locator, 'class' | 'type' | 'id' | 'label'>;

interface KeySearch<Connection> {
  readonly summary?: string;
  /** How `find` sorts the keys. The description of the output names this order. */
  readonly order: 'names' | 'ids';
  readonly id: Field & { readonly shape: Extract<Shape, { kind: 'string' }> };
  /** Converts the argument `id` to the form in which locators contain ids. */
  readonly locatorId?: (id: string) => string;
  readonly deviceCalls?: ActionSpec['deviceCalls'];
  /** Returns the keys on the device for which `isWanted` is true, sorted as `order` says. */
  readonly find: (connection: Connection, isWanted: (name: KeyName) => boolean) => Promise<readonly KeyRef[]>;
}

export function findKeysBy<Connection>(search: KeySearch<Connection>) {
  const { summary = 'Find keys by label, id, class or type', order, id, locatorId, deviceCalls, find } = search;
  return actionsOver<Connection>()({
    spec: {
      name: 'find-keys',
      summary,
      effect: 'read',
      input: object({
        label: optional({ kind: 'string', description: 'Exact label' }),
        'label-prefix': optional({ kind: 'string', description: 'The beginning of the label' }),
        id,
        class: optional({ kind: 'enum', values: KEY_CLASSES }),
        type: optional({ kind: 'enum', values: KEY_TYPES }),
      }),
      outputs: {
        keys: { type: 'list', lifetime: 'run', description: `The keys found, in the order of their ${order}` },
      },
      deviceCalls,
    },
    async perform(connection, { args }) {
      const label = args.label === undefined ? undefined : labelHex(args.label);
      const prefix = labelHex(args['label-prefix'] ?? '');
      const wantedId = args.id === undefined ? undefined : (locatorId?.(args.id) ?? args.id);
      const isWanted = (name: KeyName): boolean =>
        (label === undefined || name.label === label) &&
        name.label.startsWith(prefix) &&
        (wantedId === undefined || name.id === wantedId) &&
        (args.type === undefined || name.type === args.type) &&
        (args.class === undefined || name.class === args.class);
      return done({ keys: await find(connection, isWanted) });
    },
  });
}
