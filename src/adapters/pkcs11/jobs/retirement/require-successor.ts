/**
 * require-successor checks that this device has a key that can take the place of an old one: a key with the same class,
 * id and label, or a copy with the same material under any name. The key must have a use, and a certificate if the old
 * key has one. The playbooks that retire keys use it, so that no key is retired before its applications have another
 * one.
 */

import type { Finding } from '../../../../device/adapter.ts';
import { inParallel } from '../../../../device/in-parallel.ts';
import { saltOf } from '../../../../device/kit/acting-device.ts';
import { block, done, note } from '../../../../device/kit/action.ts';
import { optionalArtifact } from '../../../../device/kit/arguments.ts';
import { REQUIRE_SUCCESSOR } from '../../../../device/kit/contracts.ts';
import { isNShield, kmdataWarning } from '../../../../device/nshield.ts';
import { isCertificates } from '../../../../formats/certificates/certificates.ts';
import { inWords, KEY_TYPES, type KeyRef, USAGE_ATTRIBUTES } from '../../../../keys/key-record.ts';
import { type LastingArgsOf, object } from '../../../../schema/shape.ts';
import { bytesOf } from '../../module/attribute-codec.ts';
import { CKA } from '../../module/constants.ts';
import type { Handle } from '../../module/cryptoki.ts';
import { certificatesWithId } from '../../objects/certificates.ts';
import { duplicatesOn } from '../../objects/duplicates.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { findByName } from '../../objects/locate.ts';
import { nameOf, type ObjectName } from '../../objects/object-index.ts';
import { isCertified } from '../../objects/public-half.ts';
import { pkcs11Action, type Token } from '../../token.ts';

const input = object({
  ...REQUIRE_SUCCESSOR.input.fields,
  certificates: optionalArtifact(
    isCertificates,
    'The certificates of the old key. If it has any, its successor must have one too',
  ),
});
type OldKey = LastingArgsOf<typeof input> & { readonly salt: Uint8Array | null };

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

/** The key that can take the place of the old one, or why there is none. */
type Successor = KeyFacts | string;

/**
 * Reads each key through its handle, which the device may have given to another key by now. So only keys with the
 * class, id and label of `place` count. A key that is retired itself takes nobody's place.
 */
async function successorAmong(
  token: Token,
  handles: readonly Handle[],
  old: OldKey,
  place: ObjectName = old.like.locator,
): Promise<Successor> {
  const { class: keyClass } = old.like.locator;
  const needsCertificate = keyClass === 'private' && (old.certificates?.certificates ?? []).length > 0;
  let problem = none(token);
  for (const handle of handles) {
    const facts = await token.factsIfThere(handle, keyClass);
    if (facts === undefined || placeOf(facts) !== placeOf(place)) continue;
    if (!USAGE_ATTRIBUTES.some((name) => facts.attributes[name] === true)) continue;
    if (!needsCertificate || (await isCertified(token, facts))) return facts;
    if (await isWholeCopy(token, facts, old)) return facts;
    problem = `its successor on ${token.name} has no certificate yet`;
  }
  return problem;
}

/** An old key can have a certificate that is for another key. Its copy needs no better one. */
async function isWholeCopy(token: Token, facts: KeyFacts, { like, certificates, salt }: OldKey): Promise<boolean> {
  const copy = await duplicatesOn(token, salt).copyOf(like.locator);
  if (copy === null || placeOf(copy) !== placeOf(facts)) return false;
  const own = await certificatesWithId(token, facts.id);
  return (certificates?.certificates ?? []).every((old) => own.some(({ der }) => Buffer.compare(der, old.der) === 0));
}

/** Takes the candidates from the index, because a search takes as long as the device has keys. */
async function knownSuccessor(token: Token, old: OldKey): Promise<Successor> {
  const named = await successorAmong(token, isNamed(old.like) ? namesakesInIndex(token, old.like) : [], old);
  const copy = typeof named === 'string' ? await duplicatesOn(token, old.salt).copyOf(old.like.locator) : null;
  if (copy === null) return named;
  const copied = await successorAmong(token, token.index.handles(nameOf(copy)), old, copy);
  return typeof copied === 'string' ? named : copied;
}

/** Searches the device, because another program may have created the successor since the index was made. */
async function newSuccessor(token: Token, old: OldKey): Promise<Successor> {
  const { locator } = old.like;
  const { id, label, class: keyClass } = locator;
  const template = [
    ...(label === '' ? [] : [{ type: CKA.LABEL, value: bytesOf(label) }]),
    ...(id === '' ? [] : [{ type: CKA.ID, value: bytesOf(id) }]),
  ];
  const named = await successorAmong(token, isNamed(old.like) ? await token.find(keyClass, template) : [], old);
  const copy = typeof named === 'string' ? await duplicatesOn(token, old.salt).copyOf(locator) : null;
  return copy === null ? named : await successorAmong(token, await findByName(token, copy), old, copy);
}

export const requireSuccessor = pkcs11Action({
  spec: { ...REQUIRE_SUCCESSOR, input },
  previewAll: (token, calls, salt) =>
    token.guard('reading', 'look for successors', async () => {
      await token.ensureIndexed();
      return await inParallel(calls, token.parallel, async ({ like, certificates }): Promise<readonly Finding[]> => {
        if (like === undefined) return [];
        const problem = isOnItself(token, like);
        if (problem !== null) return [block(problem)];
        const old = { like, salt, ...(certificates === undefined ? {} : { certificates }) };
        const found = await knownSuccessor(token, old);
        if (typeof found === 'string') return [{ level: 'skip', reason: found }];
        return isNShield(token.info) ? [note(kmdataWarning(token.name))] : [];
      });
    }),
  async perform(token, { args }) {
    const { like } = args;
    const what = inWords(like.locator);
    const problem = isOnItself(token, like);
    if (problem !== null) throw token.fail('argument-invalid', `the ${what} ${problem}.`);
    await token.ensureIndexed();
    const found = await token.guard('reading', `look for a successor of the ${what}`, async () => {
      const old = { ...args, salt: saltOf(like, token) };
      const known = await knownSuccessor(token, old);
      return typeof known === 'string' ? await newSuccessor(token, old) : known;
    });
    if (typeof found === 'string') throw token.fail('key-not-found', `the ${what} is not retired: ${found}.`);
    return done({ key: token.ref(found) });
  },
});
