/** Builds the template for the copy of a public key object, with the attributes that it has on its source. */
import { traitDifference } from '../../../device/properties/differences.ts';
import type { KeyAttributes, KeyRecord } from '../../../primitives/keys/key-record.ts';
import type { Traits } from '../../../primitives/keys/traits.ts';
import { CKA_OF } from '../module/attribute-codec.ts';
import { type ArrivingObject, arrivingTraits, sampleOf } from '../probes/trait-probe.ts';
import type { Token } from '../token.ts';
import type { ObjectName } from './object-index.ts';
import { publicNumbers } from './public-half.ts';
import { templateOf } from './template.ts';

const USES = ['encrypt', 'verify', 'wrap', 'derive'] as const;

export interface PublicObject extends Omit<ObjectName, 'class'>, Pick<KeyRecord, 'algorithm'> {
  readonly spki: Uint8Array;
  readonly traits: Traits;
  /** The uses that the copy gets if the traits do not state them. */
  readonly usage: KeyAttributes;
}

/** Throws CryptokiError. */
export async function publicTemplate(
  token: Token,
  { spki, traits, usage, ...name }: PublicObject,
): Promise<ArrivingObject> {
  const stated = USES.filter((use) => traits[use] === 'true' || traits[use] === 'false');
  const attributes = { ...usage, ...Object.fromEntries(stated.map((use) => [use, traits[use] === 'true'])) };
  const options = { ...name, class: 'public', attributes, more: publicNumbers(name.type, spki) } as const;
  const plain = templateOf(token, options);
  const others = Object.fromEntries(Object.entries(traits).filter(([each]) => !stated.some((use) => use === each)));
  const arriving = await arrivingTraits(token, sampleOf(token, 'public key', `public/${name.type}`, plain), others);
  const dropped = stated.filter(
    (use) => traits[use] === 'true' && !plain.required.some(({ type }) => type === CKA_OF[use]),
  );
  const reason = `${token.name} has no such use for this type of key`;
  return {
    template: templateOf(token, { ...options, restrictions: arriving.attributes }),
    differences: [
      ...dropped.map((use) => traitDifference('public key', traits, use, reason, 'none')),
      ...arriving.differences,
    ],
  };
}
