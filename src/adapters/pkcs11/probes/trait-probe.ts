/**
 * Decides which traits of an object its copy gets on a token, and names the others. Devices refuse an attribute that
 * they do not know, or ignore it. So each trait is tested once with a session object.
 */
import { type Difference, traitDifference, whyNeverCopied } from '../../../device/properties/differences.ts';
import { TRAIT_NAMES, type Traits } from '../../../primitives/keys/traits.ts';
import { boolAttribute, hexOf } from '../module/attribute-codec.ts';
import { CKA } from '../module/constants.ts';
import type { Attribute, Handle } from '../module/cryptoki.ts';
import { attempt, discard } from '../module/optional-calls.ts';
import { createObject, type Template } from '../objects/template.ts';
import { traitAttribute } from '../objects/traits.ts';
import type { Token } from '../token.ts';

/** An object like the copy. */
export interface Sample {
  readonly object: Difference['object'];
  /** Samples with the same kind share their tests. */
  readonly kind: string;
  /** Creates session objects. The first one has the attributes. Empty: the device cannot create such an object. */
  create(attributes: readonly Attribute[]): Promise<readonly Handle[]>;
}

type CreatedSample = Sample & { readonly template: Template };

/** A sample that C_CreateObject creates from the template of the copy. */
export const sampleOf = (token: Token, object: Sample['object'], kind: string, template: Template): CreatedSample => ({
  object,
  kind,
  template,
  async create(attributes) {
    const own = [boolAttribute(CKA.TOKEN, false), ...attributes];
    const required = [...template.required.filter(({ type }) => !own.some((each) => each.type === type)), ...own];
    return [await createObject(token, { ...template, required, optional: [] })];
  },
});

/** taken: the template must have the attribute. given: the device gives this value without being asked. */
export type Fate = 'taken' | 'given' | 'lost' | 'untested';

interface Tests {
  readonly fates: Map<string, Promise<Fate>>;
  /** The tests run one after the other, because NSS refuses a second object with the same certificate. */
  last: Promise<unknown>;
}
const TESTS = new WeakMap<Token, Tests>();

export function fateOn(token: Token, sample: Sample, attribute: Attribute): Promise<Fate> {
  if (!token.isProbing) return Promise.resolve('untested');
  const tests = TESTS.get(token) ?? { fates: new Map(), last: Promise.resolve() };
  TESTS.set(token, tests);
  const name = `${sample.kind}/${attribute.type}/${attribute.value.length === 1 ? attribute.value[0] : ''}`;
  const known = tests.fates.get(name);
  if (known !== undefined) return known;
  const fate = tests.last.then(() => test(token, sample, attribute));
  tests.fates.set(name, fate);
  tests.last = fate.catch(() => tests.fates.delete(name));
  return fate;
}

async function test(token: Token, sample: Sample, attribute: Attribute): Promise<Fate> {
  const shows = async (attributes: readonly Attribute[]): Promise<boolean | null> => {
    const handles = (await attempt(() => sample.create(attributes))) ?? [];
    const [handle] = handles;
    try {
      const readings = handle === undefined ? null : await attempt(() => token.read(handle, [attribute.type]));
      const shown = hexOf(readings?.[0]?.value ?? null);
      // A device may compute the public key itself, and that of the sample is another one.
      const isComputed = attribute.type === CKA.PUBLIC_KEY_INFO && shown !== '';
      return handle === undefined ? null : isComputed || shown === hexOf(attribute.value);
    } finally {
      for (const each of handles) await discard(token, each);
    }
  };
  if ((await shows([attribute])) === true) return 'taken';
  const isGiven = await shows([]);
  return isGiven === null ? 'untested' : isGiven ? 'given' : 'lost';
}

export interface ArrivingTraits {
  /** For `restrictions` of the template, so that the object is created without them if the device refuses them. */
  readonly attributes: readonly Attribute[];
  readonly differences: readonly Difference[];
}

/** Throws CryptokiError. */
export async function arrivingTraits(token: Token, sample: Sample, traits: Traits): Promise<ArrivingTraits> {
  const attributes: Attribute[] = [];
  const differences: Difference[] = [];
  for (const name of TRAIT_NAMES) {
    const value = traits[name];
    if (value === undefined) continue;
    const never = whyNeverCopied(name, value);
    const fate = never === null ? await fateOn(token, sample, traitAttribute(name, value)) : null;
    if (fate === 'taken' || fate === 'untested') attributes.push(traitAttribute(name, value));
    const reason =
      fate === 'lost'
        ? `${token.name} does not store this value`
        : fate === 'untested'
          ? `The copy gets the value only if ${token.name} accepts it, which keyferry could not test`
          : never;
    if (reason !== null) differences.push(traitDifference(sample.object, traits, name, reason));
  }
  return { attributes, differences };
}

export interface ArrivingObject extends Pick<ArrivingTraits, 'differences'> {
  readonly template: Template;
}

/** Returns the template of the sample with the traits that the device takes. Throws CryptokiError. */
export async function templateWith(token: Token, sample: CreatedSample, traits: Traits): Promise<ArrivingObject> {
  const { attributes, differences } = await arrivingTraits(token, sample, traits);
  const { required } = sample.template;
  // A trait can replace an attribute that the template needs, such as the subject of a certificate.
  const replaced = required.map((own) => attributes.find(({ type }) => type === own.type) ?? own);
  const restrictions = attributes.filter((attribute) => !replaced.includes(attribute));
  return { template: { ...sample.template, required: replaced, restrictions }, differences };
}
