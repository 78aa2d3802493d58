/**
 * Says in the plan whether the crypto user may wrap, change or delete a key. PKCS#11 shows a shared key like the user's
 * own, and does not show a quorum. Sources: AWS CloudHSM user guide, `cloudhsm_cli-key-share` and
 * `key-quorum-auth-chsm-cli-service-names`.
 */

import type { Finding } from '../../../device/adapter.ts';
import { type Arguments, block, note } from '../../../device/kit/action.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRecord, type KeyRef, labelHex } from '../../../primitives/keys/key-record.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import { sameUser, type ToolKey } from './admin-tool.ts';
import { type Administration, idOf } from './administration.ts';

interface Need {
  readonly argument: string;
  /** The end of "only its owner may …". Absent: every user who sees the key may do this. */
  readonly ownerMay?: string;
  /** True if a key with a quorum needs approvals for this. */
  readonly isManaged: boolean;
}

const WRAPPED: Need = { argument: 'key', ownerMay: 'wrap it', isManaged: true };
const CHANGED: Need = { argument: 'key', ownerMay: 'change it', isManaged: true };

const NEEDS: Readonly<Record<string, readonly Need[]>> = {
  'wrap-key': [WRAPPED, { argument: 'wrapping-key', isManaged: true }],
  'wrap-copies': [WRAPPED],
  'export-key': [WRAPPED],
  'unwrap-key': [{ argument: 'unwrapping-key', isManaged: true }],
  'stop-encrypting': [CHANGED],
  'stop-decrypting': [CHANGED],
  'delete-key': [{ argument: 'key', ownerMay: 'delete it', isManaged: false }],
};

/** A plan asks about its keys in many batches. They share one list for this time. */
const MAX_AGE_MS = 120_000;

/** The keys by their class, id and label, or the reason why nobody can list them. */
type Listing = ReadonlyMap<string, readonly ToolKey[]> | string;

export class KeyRights {
  readonly #admin: Administration | string;
  #listing: { readonly keys: Promise<Listing>; readonly sinceMs: number } | null = null;

  /** `admin` is a text if there is no tool. It says why. */
  constructor(admin: Administration | string) {
    this.#admin = admin;
  }

  dropListing(): void {
    this.#listing = null;
  }

  async findings(action: string, args: Arguments): Promise<readonly Finding[]> {
    const findings: Finding[] = [];
    for (const need of NEEDS[action] ?? []) {
      const key = args[need.argument];
      if (isKeyRef(key)) findings.push(...(await this.#findingsOf(key, need)));
    }
    return findings;
  }

  /** Returns undefined if there is no tool that can list keys. Rejects if the tool fails. */
  async sharingOf(key: KeyRef): Promise<KeyRecord['sharing']> {
    const admin = this.#admin;
    if (typeof admin === 'string' || !admin.has('crypto-user')) return undefined;
    const [listing, { locator }] = [await this.#listed(admin), key];
    const listed =
      typeof listing === 'string' ? undefined : listing.get([locator.class, locator.id, locator.label].join('/'));
    const [first, ...namesakes] = listed ?? [];
    const usersOf = ({ owners, sharedWith }: ToolKey): string => JSON.stringify([owners, sharedWith.toSorted()]);
    // The key may be newer than the list. If namesakes have different users, the tool refuses to choose one.
    const isClear = first !== undefined && namesakes.every((other) => usersOf(other) === usersOf(first));
    const { owners, sharedWith } = isClear ? first : await admin.key(key);
    return { owners, users: sharedWith };
  }

  #listed(admin: Administration): Promise<Listing> {
    if (this.#listing === null || performance.now() - this.#listing.sinceMs > MAX_AGE_MS)
      this.#listing = { keys: list(admin), sinceMs: performance.now() };
    return this.#listing.keys;
  }

  async #findingsOf({ locator }: KeyRef, need: Need): Promise<readonly Finding[]> {
    const admin = this.#admin;
    if (typeof admin === 'string') return unknown(need, admin);
    const listing = await this.#listed(admin);
    if (typeof listing === 'string') return unknown(need, listing);
    const namesakes = listing.get([locator.class, locator.id, locator.label].join('/')) ?? [];
    if (namesakes.length === 0) return unknown(need, 'cloudhsm-cli does not list a key with this id and label');
    const [refusal, ...others] = namesakes.flatMap((key) => refusalOf(key, need, admin.userName('crypto-user')) ?? []);
    if (refusal === undefined) return [];
    return [others.length + 1 === namesakes.length ? block(refusal) : note(`a key with this id and label ${refusal}`)];
  }
}

const unknown = ({ ownerMay }: Need, why: string): readonly Finding[] =>
  ownerMay === undefined
    ? []
    : [note(`only its owner may ${ownerMay}, but its owner and its quorum are unknown: ${why}`)];

async function list(admin: Administration): Promise<Listing> {
  try {
    const keys = new Map<string, ToolKey[]>();
    for (const key of await admin.keys([])) {
      const { class: keyClass, id, label } = key.attributes;
      addTo(keys, [String(keyClass).replace('-key', ''), idOf(id), labelHex(String(label))].join('/'), key);
    }
    return keys;
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    return error.message.replace(/\.$/, '');
  }
}

function refusalOf(
  { owners, manageQuorum }: ToolKey,
  { argument, ownerMay, isManaged }: Need,
  user: string,
): string | null {
  if (ownerMay !== undefined && owners.length > 0 && !owners.some((owner) => sameUser(owner, user)))
    return `belongs to ${owners.join(', ')}, not to ${user}, and only its owner may ${ownerMay}; log in as the owner`;
  if (!isManaged || !(manageQuorum > 1)) return null;
  const subject = argument === 'key' ? 'has' : `needs a ${argument.replace('-', ' ')} that has`;
  return `${subject} a quorum of ${manageQuorum} users, whose approvals PKCS#11 cannot submit; use cloudhsm-cli with a token for key-management`;
}
