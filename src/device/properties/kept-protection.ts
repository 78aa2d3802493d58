/**
 * Between HSMs, a copy is as exportable as its key. A key can be locked at any time, but never unlocked, and a locked
 * copy can never be backed up or moved again. A key from a file or from Vault is exportable only because nothing there
 * protects it, so its copy stays protected.
 */
import { isKeyRef, type KeyAttributes } from '../../primitives/keys/key-record.ts';
import { optional } from '../../primitives/schema/shape.ts';

export const keepProtection = optional({
  kind: 'boolean',
  description:
    'Whether the copy of a key from an HSM is exportable and readable if that key is. For such a key, it takes precedence over extractable in attributes',
});

export interface Protecting {
  readonly like?: unknown;
  readonly 'keep-protection'?: unknown;
  readonly attributes?: Readonly<Record<string, boolean | undefined>> | undefined;
}

/** Only HSMs and key services say whether a key is stored on a token. */
export const isOfHsm = (attributes: KeyAttributes): boolean => attributes.token !== undefined;

/** Returns the attributes of the key in `like` if its copy keeps its protection, and otherwise undefined. */
export function keptSource({ like, 'keep-protection': isKept }: Protecting): KeyAttributes | undefined {
  const attributes = isKept === true && isKeyRef(like) ? like.record?.attributes : undefined;
  return attributes !== undefined && isOfHsm(attributes) ? attributes : undefined;
}

/** Returns the argument `attributes` as it applies to the key in `like`. */
export function requestedAttributes(args: Protecting): Protecting['attributes'] {
  const source = keptSource(args);
  return source === undefined
    ? args.attributes
    : Object.assign({}, args.attributes, { extractable: source.extractable });
}
