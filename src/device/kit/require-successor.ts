/** The action of the contract key-holder, for devices that store no certificates. */

import type { KeyRef } from '../../primitives/keys/key-record.ts';
import type { Finding } from '../adapter.ts';
import { isOneDevice } from '../serial-numbers.ts';
import { type ActingConnection, saltOf } from './acting-device.ts';
import { type Action, actionsOver, block, done } from './action.ts';
import { REQUIRE_SUCCESSOR } from './contracts.ts';

export interface KeyHolder<Connection> {
  serial(connection: Connection): string;
  /** Returns the usable key that takes the place of each old key, or null. Without a salt, no material is compared. */
  successors(
    connection: Connection,
    old: readonly KeyRef[],
    salt: Uint8Array | null,
  ): Promise<readonly (KeyRef | null)[]>;
}

const NO_SUCCESSOR = 'no usable copy or successor';
const ON_ITSELF = 'the key is on this device itself; choose the device that the applications use now';

/** The action only finds a candidate. The gate compares its material before it lets the old key go. */
export function successorAction<Connection extends ActingConnection>(
  holder: KeyHolder<Connection>,
): Action<Connection> {
  const isOnItself = (connection: Connection, key: KeyRef): boolean =>
    isOneDevice(key.locator.serial, holder.serial(connection));
  // Most of these devices keep a public key only as a part of its pair.
  const successors: KeyHolder<Connection>['successors'] = async (connection, old, salt) => {
    const found = [...(await holder.successors(connection, old, salt))];
    const halves = [...old.entries()].filter(([at, { locator }]) => found[at] === null && locator.class === 'public');
    if (halves.length === 0) return found;
    const pairs = halves.map(([, key]): KeyRef => ({ ...key, locator: { ...key.locator, class: 'private' } }));
    const ofPairs = await holder.successors(connection, pairs, salt);
    for (const [index, [at]] of halves.entries()) found[at] = ofPairs[index] ?? null;
    return found;
  };
  return actionsOver<Connection>()({
    spec: REQUIRE_SUCCESSOR,
    async previewAll(connection, calls, salt) {
      const { name = 'the device' } = connection;
      const old = calls.flatMap(({ like }) => like ?? []);
      const found = await successors(connection, old, salt);
      const lacking = new Set(old.filter((_, index) => found[index] === null));
      return calls.map(({ like }): readonly Finding[] => {
        if (like === undefined) return [];
        if (isOnItself(connection, like)) return [block(`${name}: ${ON_ITSELF}`)];
        return lacking.has(like) ? [{ level: 'skip', reason: `${name} has ${NO_SUCCESSOR}` }] : [];
      });
    },
    async perform(connection, { args: { like } }) {
      if (isOnItself(connection, like)) throw connection.fail('argument-invalid', `${ON_ITSELF}.`);
      const [key] = await successors(connection, [like], saltOf(like, connection));
      if (!key) throw connection.fail('key-not-found', `there is ${NO_SUCCESSOR}.`);
      return done({ key });
    },
  });
}
