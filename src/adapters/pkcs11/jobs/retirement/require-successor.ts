/**
 * require-successor checks that this device has a key that can take the place of an old one: a key with the same class,
 * id and label, or a copy with the same material under any name. The key must have a use. It is only a candidate: the
 * gate decides whether it is ready, for example whether it has its certificate.
 */

import type { Finding } from '../../../../device/adapter.ts';
import { inParallel } from '../../../../device/in-parallel.ts';
import { saltOf } from '../../../../device/kit/acting-device.ts';
import { block, done, note } from '../../../../device/kit/action.ts';
import { optionalArtifact } from '../../../../device/kit/arguments.ts';
import { REQUIRE_SUCCESSOR } from '../../../../device/kit/contracts.ts';
import { isNShield, kmdataWarning } from '../../../../device/nshield.ts';
import { isCertificates } from '../../../../primitives/formats/certificates/certificates.ts';
import { inWords, KEY_TYPES, type KeyRef, USAGE_ATTRIBUTES } from '../../../../primitives/keys/key-record.ts';
import { object } from '../../../../primitives/schema/shape.ts';
import { bytesOf } from '../../module/attribute-codec.ts';
import { CKA } from '../../module/constants.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { duplicatesOn } from '../../objects/duplicates.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { findByName } from '../../objects/locate.ts';
import { nameOf, type ObjectName } from '../../objects/object-index.ts';
import { likelySpki, publicHalfOf } from '../../objects/public-half.ts';
import { pkcs11Action, type Token } from '../../token.ts';

const input = object({
  ...REQUIRE_SUCCESSOR.input.fields,
  certificates: optionalArtifact(
    isCertificates,
    'The certificates of the old key. With them, `otherwise: skip` also skips a key whose successor has none yet',
  ),
});

interface OldKey {
  readonly like: KeyRef;
  readonly salt: Uint8Array | null;
}

/** The type may differ: the successor of a triple-DES key can be an AES key. */
const placeOf = ({ class: keyClass, id, label }: Omit<ObjectName, 'type'>): string => `${keyClass}/${id}/${label}`;

const namesakesInIndex = (token: Token, { locator }: KeyRef): readonly Handle[] =>
  KEY_TYPES.flatMap((type) => token.index.handles(nameOf({ ...locator, type })));

const isNamed = ({ locator }: KeyRef): boolean => locator.id !== '' || locator.label !== '';

const isOnItself = (token: Token, { locator }: KeyRef): string | null =>
  locator.serial === token.serial
    ? `is on ${token.name} itself; choose the device that the applications use now`
    : null;

const none = (token: Token): string =>
  `${token.name} has no usable successor: no key with its id and label, and no copy of its material`;

/**
 * Reads each key through its handle, which the device may have given to another key by now. So only keys with the
 * class, id and label of `place` count. A key that is retired itself takes nobody's place.
 */
async function successorAmong(
  token: Token,
  handles: readonly Handle[],
  old: OldKey,
  place: ObjectName = old.like.locator,
): Promise<KeyFacts | null> {
  const { class: keyClass } = old.like.locator;
  for (const handle of handles) {
    const facts = await token.factsIfThere(handle, keyClass);
    if (facts === undefined || placeOf(facts) !== placeOf(place)) continue;
    if (USAGE_ATTRIBUTES.some((name) => facts.attributes[name] === true)) return facts;
  }
  return null;
}

/** The public key of a successor can have a label of its own, so the name may be only that of the private key. */
async function halfOfNamesake(token: Token, { like, salt }: OldKey): Promise<KeyFacts | null> {
  if (like.locator.class !== 'public' || !isNamed(like)) return null;
  const owner = { ...like, locator: { ...like.locator, class: 'private' } } as const;
  const key = await successorAmong(token, namesakesInIndex(token, owner), { like: owner, salt });
  const spki = key && (await likelySpki(token, key));
  const half = key && spki && (await publicHalfOf(token, key, spki));
  return half && USAGE_ATTRIBUTES.some((name) => half.attributes[name] === true) ? half : null;
}

/** Takes the candidates from the index, because a search takes as long as the device has keys. */
async function knownSuccessor(token: Token, old: OldKey): Promise<KeyFacts | null> {
  const named = await successorAmong(token, isNamed(old.like) ? namesakesInIndex(token, old.like) : [], old);
  const copy = named === null ? await duplicatesOn(token, old.salt).copyOf(old.like.locator) : null;
  if (copy === null) return named ?? (await halfOfNamesake(token, old));
  return await successorAmong(token, token.index.handles(nameOf(copy)), old, copy);
}

/** Searches the device, because another program may have created the successor since the index was made. */
async function newSuccessor(token: Token, old: OldKey): Promise<KeyFacts | null> {
  const { locator } = old.like;
  const { id, label, class: keyClass } = locator;
  const template = [
    ...(label === '' ? [] : [{ type: CKA.LABEL, value: bytesOf(label) }]),
    ...(id === '' ? [] : [{ type: CKA.ID, value: bytesOf(id) }]),
  ];
  const named = await successorAmong(token, isNamed(old.like) ? await token.find(keyClass, template) : [], old);
  const copy = named === null ? await duplicatesOn(token, old.salt).copyOf(locator) : null;
  return copy === null ? named : await successorAmong(token, await findByName(token, copy), old, copy);
}

export const requireSuccessor = pkcs11Action({
  spec: { ...REQUIRE_SUCCESSOR, input },
  previewAll: (token, calls, salt) =>
    token.guard('reading', 'look for successors', async () => {
      await token.ensureIndexed();
      return await inParallel(calls, token.parallel, async ({ like }): Promise<readonly Finding[]> => {
        if (like === undefined) return [];
        const problem = isOnItself(token, like);
        if (problem !== null) return [block(problem)];
        if ((await knownSuccessor(token, { like, salt })) === null) return [{ level: 'skip', reason: none(token) }];
        return isNShield(token.info) ? [note(kmdataWarning(token.name))] : [];
      });
    }),
  async perform(token, { args }) {
    const { like } = args;
    const what = inWords(like.locator);
    const problem = isOnItself(token, like);
    if (problem !== null) throw token.fail('argument-invalid', `the ${what} ${problem}.`);
    const found = await token.guard('reading', `look for a successor of the ${what}`, async () => {
      await token.ensureIndexed();
      const old = { like, salt: saltOf(like, token) };
      return (await knownSuccessor(token, old)) ?? (await newSuccessor(token, old));
    });
    if (found === null) throw token.fail('key-not-found', `the ${what} is not retired: ${none(token)}.`);
    return done({ key: token.ref(found) });
  },
});
