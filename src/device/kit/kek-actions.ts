/** The actions of the contract `kek-holder`, for devices that hand data keys to another device only in plaintext. */

import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { formsOfKey, formsOfName } from '../../primitives/keys/key-name.ts';
import { type KeyRef, labelHex } from '../../primitives/keys/key-record.ts';
import type { Finding } from '../adapter.ts';
import type { ActingConnection } from './acting-device.ts';
import { type Action, actionsOver, block, done } from './action.ts';
import { CHECK_REWRAP, FIND_KEY } from './kek-contract.ts';

/** Returns the keys of the device that may have this name. */
type Candidates<Connection> = (connection: Connection, name: string) => Promise<readonly KeyRef[]>;

/** Previews a search that rejects with `key-not-found` or `key-ambiguous`. */
export async function searchFindings(search: Promise<KeyRef>): Promise<readonly Finding[]> {
  try {
    return [{ level: 'duplicate', reason: 'it was found', outputs: { key: await search } }];
  } catch (error) {
    if (error instanceof KeyferryError && ['key-not-found', 'key-ambiguous'].includes(error.code))
      return [block(error.message)];
    throw error;
  }
}

export function findKeyAmong<Connection extends ActingConnection>(
  candidates: Candidates<Connection>,
): Action<Connection> {
  const find = async (connection: Connection, name: string): Promise<KeyRef> => {
    const forms = formsOfName(name);
    const similar = (await candidates(connection, name)).filter(
      ({ locator }) => locator.class !== 'public' && formsOfKey(locator).some((form) => forms.includes(form)),
    );
    // Other spellings count only if no key has exactly this name.
    const exact = similar.filter(({ locator }) => locator.label === labelHex(name) || locator.id === name);
    const [only, ...others] = exact.length > 0 ? exact : similar;
    const shown = JSON.stringify(name);
    if (only === undefined)
      throw connection.fail('key-not-found', `the device has no secret or private key with the label or id ${shown}.`);
    if (others.length === 0) return only;
    throw connection.fail('key-ambiguous', `${others.length + 1} keys have the name ${shown}. Name the key by its id.`);
  };
  return actionsOver<Connection>()({
    spec: FIND_KEY,
    preview: (connection, { name }) => (name === undefined ? [] : searchFindings(find(connection, name))),
    perform: async (connection, { args }) => done({ key: await find(connection, args.name) }),
  });
}

export function neverRewrapsInside<Connection extends ActingConnection>(): Action<Connection> {
  const outputsOf = ({ name = 'the device' }: Connection, earlier: string | undefined) => ({
    possible: false,
    reason: earlier || `${name} takes and returns data keys only in plaintext`,
  });
  return actionsOver<Connection>()({
    spec: { ...CHECK_REWRAP, summary: 'Say that data keys cannot stay inside this device' },
    preview: (connection, args) => [
      { level: 'duplicate', reason: 'it is known', outputs: outputsOf(connection, args['earlier-reason']) },
    ],
    perform: async (connection, { args }) => done(outputsOf(connection, args['earlier-reason'])),
  });
}
