/**
 * import-object creates a certificate, a public key or a data object with the name and the attributes of its source,
 * and reads it back. delete-object undoes this. An object that the device has already stays as it is.
 */

import type { Finding, Outputs, Violation } from '../../../device/adapter.ts';
import { saltOf } from '../../../device/kit/acting-device.ts';
import { ABSENT, ambiguous, applied, blocks, done } from '../../../device/kit/action.ts';
import { artifact, asObject, key } from '../../../device/kit/arguments.ts';
import { allowedLosses, allowing, allowLost, blockLosses } from '../../../device/kit/lost-restrictions.ts';
import { NAME_LOSS } from '../../../primitives/keys/allowed-losses.ts';
import { ecFromSpki } from '../../../primitives/keys/curve.ts';
import type { KeyRef, Locator } from '../../../primitives/keys/key-record.ts';
import {
  contentFingerprint,
  isObjectContent,
  type ObjectContent,
  type ObjectName,
  objectInWords,
  sha256Hex,
} from '../../../primitives/keys/other-object.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { boolAttribute, bytesOf, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA, CKO } from '../module/constants.ts';
import { arrivingCertificate, expireCertificates } from '../objects/certificates.ts';
import { lookRepeatedly } from '../objects/locate.ts';
import { hasContent, namesakesOf, noteCreated, readObject } from '../objects/object-store.ts';
import { publicTemplate } from '../objects/public-template.ts';
import { createObject, type Template } from '../objects/template.ts';
import { traitAttribute } from '../objects/traits.ts';
import { certificateRefusal, roomFindings } from '../probes/certificate-probe.ts';
import { type ArrivingObject, fateOn, sampleOf, templateWith } from '../probes/trait-probe.ts';
import { pkcs11Action, type Token } from '../token.ts';

type ObjectRef = ReturnType<typeof asObject>;

const dataTemplate = ({ id, label }: ObjectName, value: Uint8Array): Template => ({
  required: [
    ulongAttribute(CKA.CLASS, CKO.DATA),
    boolAttribute(CKA.TOKEN, true),
    { type: CKA.LABEL, value: bytesOf(label) },
    { type: CKA.APPLICATION, value: bytesOf(id) },
    { type: CKA.VALUE, value },
  ],
  optional: [],
});

/** Tests never get the value of a real data object. */
const dataSample = (token: Token, name: ObjectName) =>
  sampleOf(token, 'data object', 'data', dataTemplate(name, Uint8Array.of(0)));

/** Throws CryptokiError. */
async function arriving(token: Token, { locator, record }: ObjectRef, bytes: Uint8Array): Promise<ArrivingObject> {
  const { id, label } = locator;
  const traits = record?.traits ?? {};
  if (locator.class === 'certificate') return await arrivingCertificate(token, { der: bytes, label, traits }, id);
  if (locator.class === 'data')
    return await templateWith(token, { ...dataSample(token, locator), template: dataTemplate(locator, bytes) }, traits);
  const curve = ecFromSpki(bytes)?.curve;
  const algorithm = curve !== undefined && /^(Ed|X)\d+$/.test(curve) ? curve.toLowerCase() : undefined;
  const type = curve === undefined ? 'rsa' : algorithm === undefined ? 'ec' : 'other';
  return await publicTemplate(token, { id, label, type, algorithm, spki: bytes, traits, usage: {} });
}

export const otherContent = ({ name }: Token): string =>
  `${name} has a data object with this label and application, and with another value; find out which of the two is right`;

/** Returns why the device cannot store the object, or null. Throws CryptokiError. */
async function refusalOf(token: Token, { locator, record }: ObjectRef): Promise<string | null> {
  if (locator.class === 'certificate') return await certificateRefusal(token);
  if (locator.class !== 'data' || !token.isProbing) return null;
  const sample = dataSample(token, locator);
  const label = { type: CKA.LABEL, value: bytesOf(locator.label) };
  if ((await fateOn(token, sample, label)) === 'untested')
    return `${token.name} refuses a temporary data object, so it probably stores none`;
  const isPrivate = record?.traits?.private === 'true';
  return isPrivate && (await fateOn(token, sample, boolAttribute(CKA.PRIVATE, true))) === 'lost'
    ? `${token.name} would show this private data object without a login`
    : null;
}

/** Applications can search for a data object by CKA_OBJECT_ID. Returns it, unless its loss is accepted. */
const neededObjectId = ({ record }: ObjectRef, allowed: string | undefined): string | undefined =>
  allowedLosses(allowed).has(NAME_LOSS) ? undefined : record?.traits?.['object-id'];

const withoutObjectId = ({ name }: Token, allowed: string | undefined): string =>
  `${name} does not store CKA_OBJECT_ID; if no application searches by it, set ${allowing([NAME_LOSS], allowed)}`;

/** Throws CryptokiError. */
async function objectIdFindings(token: Token, like: ObjectRef, allowed: string | undefined): Promise<Finding[]> {
  const id = neededObjectId(like, allowed);
  const fate = id && (await fateOn(token, dataSample(token, like.locator), traitAttribute('object-id', id)));
  return fate === 'lost' ? [blockLosses(withoutObjectId(token, allowed), [NAME_LOSS])] : [];
}

function locatorOn(token: Token, { locator }: ObjectRef, { bytes }: ObjectContent, salt: Uint8Array | undefined) {
  const { class: objectClass, type, id, label } = locator;
  const fingerprint = contentFingerprint(salt ?? new Uint8Array(0), bytes);
  const unique = objectClass === 'data' ? {} : { uniqueId: sha256Hex(bytes) };
  return { serial: token.serial, class: objectClass, type, id, label, fingerprint, ...unique };
}

const refTo = (token: Token, locator: Locator): KeyRef => ({ kind: 'key', device: token.name, locator });
const outputsFor = (token: Token, locator: Locator): Outputs => ({ key: refTo(token, locator), method: 'digest' });

export const importObject = pkcs11Action({
  spec: {
    name: 'import-object',
    summary: 'Create a certificate, a public key or a data object, and compare it with its source',
    effect: 'create',
    takesObjects: true,
    establishes: 'object-copy',
    role: { kind: 'import', like: 'like', key: 'key', method: 'method' },
    input: object({
      content: artifact(isObjectContent, 'The content of the object'),
      like: key('The new object gets the name and the attributes of this one'),
      'allow-lost': allowLost,
    }),
    outputs: {
      key: { type: 'key', lifetime: 'permanent', description: 'The new object' },
      method: { type: 'string', lifetime: 'permanent', description: 'The method that compared it with its source' },
    },
    undo: [{ action: 'delete-object', argument: 'key', output: 'key' }],
  },
  async preview(token, args, salt) {
    if (args.like === undefined) return [];
    const like = asObject(args.like);
    const { locator } = like;
    return await token.guard('reading', `look for the ${objectInWords(locator)}`, async () => {
      const matches = (await namesakesOf(token, locator)).map((each) => hasContent(each, locator, salt));
      const outputs = outputsFor(token, { ...locator, serial: token.serial });
      if (matches.includes(true)) return [{ level: 'duplicate', reason: `already on ${token.name}`, outputs }];
      const hasOther = locator.class === 'data' && matches.includes(false);
      const refusal = hasOther ? otherContent(token) : await refusalOf(token, like);
      if (refusal !== null) return blocks(refusal);
      if (locator.class !== 'certificate') return await objectIdFindings(token, like, args['allow-lost']);
      return await roomFindings(token, [`${locator.id}/${locator.label}/${locator.uniqueId}`], false);
    });
  },
  differences: (token, { like, content }) =>
    token.guard('reading', 'test attributes', async () => {
      const bytes = like?.locator.class === 'data' ? new Uint8Array(0) : content?.bytes;
      return like === undefined || bytes === undefined
        ? []
        : (await arriving(token, asObject(like), bytes)).differences;
    }),
  async expect(token, { args, salt = new Uint8Array(0) }) {
    const locator = locatorOn(token, asObject(args.like), args.content, salt);
    const what = objectInWords(locator);
    const namesakes = await token.guard('reading', `look for the ${what}`, () => namesakesOf(token, locator));
    const same = namesakes.filter((each) => hasContent(each, locator, salt)).length;
    if (locator.class === 'data' && same === 0 && namesakes.length > 0)
      throw token.fail('key-stale', `the ${what} was not created: ${otherContent(token)}.`);
    const expectation = { kind: 'count', locator, named: namesakes.length, same } as const;
    if (same === 0) return { expectation, already: null };
    return { expectation, already: refTo(token, locator), outputs: outputsFor(token, locator) };
  },
  async perform(token, { args, salt = new Uint8Array(0) }) {
    const like = asObject(args.like);
    const locator = locatorOn(token, like, args.content, salt);
    const what = objectInWords(locator);
    const { template } = await token.guard('reading', 'test attributes', () =>
      arriving(token, like, args.content.bytes),
    );
    const handle = await token.guard('changing', `create the ${what}`, () => createObject(token, template));
    expireCertificates(token);
    return await token.guard('checking', `read the ${what} back`, async () => {
      const created = await readObject(token, locator.class, handle);
      if (created !== null) await noteCreated(token, created);
      const isSame =
        created?.id === locator.id && created.label === locator.label && hasContent(created, locator, salt);
      const isExposed = like.record?.traits?.private === 'true' && created?.traits.private === 'false';
      const violations: Violation[] = [];
      if (!isSame)
        violations.push({ code: 'verification-failed', message: `${token.name} did not store the ${what} as it is.` });
      if (locator.class === 'data' && isExposed)
        violations.push({ code: 'attribute-mismatch', message: `${token.name} shows the ${what} without a login.` });
      const objectId = neededObjectId(like, args['allow-lost']);
      if (objectId !== undefined && created?.traits['object-id'] !== objectId)
        violations.push({ code: 'attribute-mismatch', message: `${withoutObjectId(token, args['allow-lost'])}.` });
      // The undo must find the object that the device has stored.
      const { id, label } = created ?? locator;
      const stored = isSame ? locator : { ...locator, id, label, fingerprint: null, uniqueId: undefined };
      return done(outputsFor(token, stored), violations);
    });
  },
  async reconcile(token, { expectation, wasAnswered, salt = new Uint8Array(0) }) {
    if (expectation?.kind !== 'count') return ambiguous('the journal does not say which object was expected');
    const { locator } = asObject(refTo(token, expectation.locator));
    const what = objectInWords(locator);
    return await token.guard('reading', `look for the new ${what}`, async () => {
      const look = async (isSearched: boolean) => {
        const namesakes = await namesakesOf(token, locator, isSearched);
        return namesakes.length > expectation.named ? namesakes : undefined;
      };
      const namesakes = (wasAnswered && (await look(false))) || (await lookRepeatedly(token, () => look(true)));
      if (namesakes === undefined) return ABSENT;
      if (namesakes.some((each) => hasContent(each, locator, salt))) return applied(done(outputsFor(token, locator)));
      // SoftHSM writes the name of an object before its value.
      const isEmpty = namesakes.length === 1 && !namesakes[0]?.content?.length && wasAnswered !== true;
      const nameOnly = { ...locator, fingerprint: null, uniqueId: undefined };
      if (isEmpty) return { state: 'unfinished', outputs: outputsFor(token, nameOnly) };
      return ambiguous(`${token.name} has one more ${what}, but with other content`);
    });
  },
});

/** The objects that a deletion may mean. A locator without a fingerprint means all that have its name. */
async function candidatesOf(token: Token, ref: ObjectRef, isSearched: boolean) {
  const { locator } = ref;
  const namesakes = locator.serial === token.serial ? await namesakesOf(token, locator, isSearched) : [];
  return namesakes.filter((each) => hasContent(each, locator, saltOf(ref, token)) !== false);
}

export const deleteObject = pkcs11Action({
  spec: {
    name: 'delete-object',
    summary: 'Destroy a certificate, a public key or a data object that import-object has created',
    effect: 'destroy',
    takesObjects: true,
    input: object({ key: key('The object to destroy') }),
    outputs: {},
    establishes: 'destroyed',
    pointOfNoReturn: true,
  },
  async perform(token, { args }) {
    const ref = asObject(args.key);
    const what = objectInWords(ref.locator);
    const [only, second] = await token.guard('reading', `find the ${what}`, async () => {
      const listed = await candidatesOf(token, ref, false);
      return listed.length > 0 ? listed : await candidatesOf(token, ref, true);
    });
    if (only === undefined) throw token.fail('key-not-found', `the device has no ${what} with this content.`);
    if (second !== undefined) throw token.fail('key-ambiguous', `the device has the ${what} more than once.`);
    await token.guard('changing', `delete the ${what}`, () => token.destroy(only.handle));
    token.cache.forget(only.handle);
    expireCertificates(token);
    return done({});
  },
  async reconcile(token, { args }) {
    const ref = asObject(args.key);
    const found = await token.guard('reading', `look for the ${objectInWords(ref.locator)}`, () =>
      candidatesOf(token, ref, true),
    );
    return found.length > 0 ? ABSENT : applied(done({}));
  },
});
