/**
 * Proves by their token objects that two entries of a devices file are two tokens: one lists an object that the other
 * lacks. A value that only one entry shows is no difference, because a proxy or a setting can hide it.
 */
import { randomBytes } from 'node:crypto';
import { type BoundDevice, isWholeList } from '../../device/adapter.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import { FINGERPRINT_METHODS, type Fingerprint } from '../../primitives/keys/fingerprint.ts';
import { ATTRIBUTE_NAMES, type KeyAttributes, type KeyRecord } from '../../primitives/keys/key-record.ts';

interface TokenObject {
  readonly attributes: KeyAttributes;
  /** Changes if anything that was listed about the object changes. */
  readonly text: string;
  /** True for the certificate of a private key. A copy of it looks the same, so the key decides. */
  readonly followsKey: boolean;
  /** Returns null if the content is not known. Uses a key, so it is called only if the attributes do not decide. */
  content(): Promise<Fingerprint | null>;
}

/** The objects by class, id and label. */
type Listing = ReadonlyMap<string, readonly TokenObject[]>;

/** Returns null if a part of the token cannot be read. Rejects if the device fails to list its keys. */
async function listingOf({ role, device }: BoundDevice, salt: Buffer): Promise<Listing | null> {
  const listing = new Map<string, TokenObject[]>();
  const add = (name: string, object: TokenObject): unknown =>
    listing.get(name)?.push(object) ?? listing.set(name, [object]);
  const fingerprintOf = async ({ locator }: KeyRecord): Promise<Fingerprint | null> => {
    const key = { kind: 'key', device: role, locator, salt: salt.toString('hex') } as const;
    const result = await device.fingerprint({ key, salt, methods: FINGERPRINT_METHODS }).catch(operatorError);
    return result instanceof KeyferryError ? null : result;
  };
  for await (const batch of device.inventory({ kcv: false }))
    for (const key of batch) {
      if (key.isUnclear) return null;
      const { attributes, locator } = key;
      let fingerprint: Promise<Fingerprint | null> | undefined;
      const content = (): Promise<Fingerprint | null> => (fingerprint ??= fingerprintOf(key));
      const text = JSON.stringify([key.handle, attributes]);
      add([key.class, locator.id, locator.label].join('/'), { attributes, text, followsKey: false, content });
    }
  const others = await device.otherObjects?.(salt);
  if (others === undefined || !isWholeList(others)) return null;
  // The public keys are in the inventory. Objects of other classes may be a part of every token of a module.
  for (const { kind, id, label, digest, owners } of others.filter(({ kind }) => ['certificate', 'data'].includes(kind)))
    add([kind, id, label].join('/'), {
      attributes: {},
      text: digest ?? '',
      followsKey: owners.length > 0,
      content: async () => (digest === null ? null : { method: 'digest', value: digest }),
    });
  return listing;
}

/** Returns null if the contents cannot be compared. */
async function hasSameContent(one: TokenObject, other: TokenObject): Promise<boolean | null> {
  const [first, second] = await Promise.all([one.content(), other.content()]);
  return first === null || first.method !== second?.method ? null : first.value === second.value;
}

/** A copy differs from its source in attributes such as `local`, and a successor differs in its content. */
async function looksSame(one: TokenObject, other: TokenObject): Promise<boolean> {
  const isOpposite = ATTRIBUTE_NAMES.some((name) => {
    const values = [one.attributes[name], other.attributes[name]];
    return values.includes(true) && values.includes(false);
  });
  return !isOpposite && (await hasSameContent(one, other)) !== false;
}

/** Two logins on one token can each see objects of their own, and share others. */
async function mayShareObject(first: Listing, second: Listing, isKnownPair: boolean): Promise<boolean> {
  for (const [name, objects] of first)
    for (const one of objects)
      for (const other of second.get(name) ?? []) {
        // Two tokens never generate the same key.
        if (one.attributes.local && other.attributes.local && (await hasSameContent(one, other))) return true;
        // Once objects have moved, a copy can look like its source.
        if (!isKnownPair && !(one.followsKey && other.followsKey) && (await looksSame(one, other))) return true;
      }
  return false;
}

/**
 * The object must be on its token before and after the other token is listed. Otherwise another program may have
 * created, changed or deleted it on one token, between two listings.
 */
async function hasOwnObject(before: Listing, between: Listing, after: Listing): Promise<boolean> {
  for (const [name, objects] of after)
    for (const object of objects) {
      let isOwn = before.get(name)?.some(({ text }) => text === object.text) === true;
      for (const other of between.get(name) ?? []) isOwn &&= !(await looksSame(object, other));
      if (isOwn) return true;
    }
  return false;
}

/** `isKnownPair`: an earlier command has told the two apart. */
export async function areTwoTokens(one: BoundDevice, other: BoundDevice, isKnownPair: boolean): Promise<boolean> {
  const salt = randomBytes(16);
  const first = await listingOf(one, salt);
  const second = first && (await listingOf(other, salt));
  if (first === null || second === null || (await mayShareObject(first, second, isKnownPair))) return false;
  const firstAgain = await listingOf(one, salt);
  if (firstAgain === null) return false;
  if (await hasOwnObject(first, second, firstAgain)) return true;
  const secondAgain = await listingOf(other, salt);
  return secondAgain !== null && (await hasOwnObject(second, firstAgain, secondAgain));
}
