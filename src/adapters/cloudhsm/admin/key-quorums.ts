/**
 * Adds the restriction `quorum` to the keys of a cluster, because only cloudhsm-cli shows it. A key gets its quorum
 * values when it is created (AWS CloudHSM user guide, `quorum-auth-chsm-cli-service-names`), so one list of the keys
 * serves until a new key appears.
 */
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, labelHex } from '../../../primitives/keys/key-record.ts';
import { HIDDEN } from '../../../primitives/keys/restrictions.ts';
import type { ToolKey } from './admin-tool.ts';
import { type Administration, idOf } from './administration.ts';

interface Listing {
  /** By class, id and label. A key without a quorum has the value undefined. */
  readonly quorums: ReadonlyMap<string, string | undefined>;
  /** The class and id of each key with a quorum. */
  readonly guardedIds: ReadonlySet<string>;
}

const canHaveQuorum = (key: KeyRecord): boolean => key.class === 'secret' || key.class === 'private';
const idKey = ({ locator }: KeyRecord): string => `${locator.class}/${locator.id}`;
const nameKey = (key: KeyRecord): string => `${idKey(key)}/${key.locator.label}`;

export class KeyQuorums {
  readonly #admin: Administration;
  /** Resolves with the error if the tool has failed. */
  #listing: Promise<Listing | KeyferryError> | undefined;

  constructor(admin: Administration) {
    this.#admin = admin;
  }

  dropListing(): void {
    this.#listing = undefined;
  }

  /** Says why the quorums of the keys that were read are unknown. Empty if they are known. */
  async notes(): Promise<readonly string[]> {
    const listing = await this.#listing;
    return listing instanceof KeyferryError
      ? [`The quorums of the keys are unknown. ${listing.message} ${listing.hint}`]
      : [];
  }

  async addTo(key: KeyRecord): Promise<KeyRecord> {
    if (!canHaveQuorum(key)) return key;
    this.#listing ??= list(this.#admin);
    const quorum = quorumIn(await this.#listing, key);
    return quorum === undefined ? key : { ...key, restrictions: { ...key.restrictions, quorum } };
  }

  /** Asks the tool again, at most once, if its earlier list lacks a key. */
  async *addToInventory(batches: AsyncIterable<readonly KeyRecord[]>): AsyncIterable<readonly KeyRecord[]> {
    const earlier = this.#listing;
    const listing = await earlier;
    const known = listing instanceof KeyferryError ? undefined : listing?.quorums;
    for await (const batch of batches) {
      const hasNewKey = batch.some((key) => canHaveQuorum(key) && known?.has(nameKey(key)) !== true);
      if (hasNewKey && this.#listing === earlier) this.dropListing();
      yield await Promise.all(batch.map((key) => this.addTo(key)));
    }
  }
}

function quorumIn(listing: Listing | KeyferryError, key: KeyRecord): string | undefined {
  if (listing instanceof KeyferryError) return HIDDEN;
  if (listing.quorums.has(nameKey(key))) return listing.quorums.get(nameKey(key));
  // The tool may show another label, for example if the label is not text.
  return listing.guardedIds.has(idKey(key)) ? HIDDEN : undefined;
}

async function list(admin: Administration): Promise<Listing | KeyferryError> {
  const quorums = new Map<string, string | undefined>();
  const guardedIds = new Set<string>();
  try {
    for (const key of await admin.keys([])) {
      const id = `${String(key.attributes.class).replace('-key', '')}/${idOf(key.attributes.id)}`;
      const name = `${id}/${labelHex(String(key.attributes.label))}`;
      const quorum = quorumOf(key);
      const differsFromNamesake = quorums.has(name) && quorums.get(name) !== quorum;
      quorums.set(name, differsFromNamesake ? HIDDEN : quorum);
      if (quorum !== undefined) guardedIds.add(id);
    }
  } catch (error) {
    if (error instanceof KeyferryError) return error;
    throw error;
  }
  return { quorums, guardedIds };
}

function quorumOf({ useQuorum, manageQuorum }: ToolKey): string | undefined {
  // The tool shows no number if the HSMs of the cluster disagree.
  if (Number.isNaN(useQuorum) || Number.isNaN(manageQuorum)) return HIDDEN;
  if (useQuorum <= 1 && manageQuorum <= 1) return undefined;
  return `${Math.max(useQuorum, 1)} to use, ${Math.max(manageQuorum, 1)} to manage`;
}
