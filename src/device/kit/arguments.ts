/** Arguments and outputs that several actions share. */

import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import {
  ATTRIBUTE_NAMES,
  type AttributeName,
  isObjectClass,
  type KeyRef,
  kebabName,
} from '../../primitives/keys/key-record.ts';
import type { ObjectName } from '../../primitives/keys/other-object.ts';
import { FALLBACKS, WRAP_MECHANISMS } from '../../primitives/keys/wrap-mechanism.ts';
import { object, optional, required, withDefault } from '../../primitives/schema/shape.ts';
import type { OutputSpec } from '../action-spec.ts';

/**
 * Attributes that a playbook cannot set on a new key. `token` says where the key is stored, the next three record its
 * history, and only the security officer sets `trusted`.
 */
const FIXED: readonly AttributeName[] = ['token', 'alwaysSensitive', 'neverExtractable', 'local', 'trusted'];

export const key = (description: string) => required({ kind: 'opaque', type: 'key', description });
export const optionalKey = (description: string) => optional({ kind: 'opaque', type: 'key', description });
/** `accepts` returns true for artifacts that this argument can take, for example `isWrappedKey`. */
export const artifact = <Value extends object>(accepts: (value: unknown) => value is Value, description: string) =>
  required({ kind: 'opaque', type: 'artifact', accepts, description });
export const optionalArtifact = <Value extends object>(
  accepts: (value: unknown) => value is Value,
  description: string,
) => optional(artifact(accepts, description).shape);
export const label = required({ kind: 'string', description: 'Label of the new object' });
const OBJECT_ID = { kind: 'string', pattern: '^([0-9a-fA-F]{2}){1,64}$' } as const;
export const id = optional({
  ...OBJECT_ID,
  description: 'Object id in hex. By default, keyferry chooses a unique one',
});
/** For actions that look for keys. */
export const wantedId = optional({ ...OBJECT_ID, description: 'Object id in hex' });
export const extractable = withDefault(
  { kind: 'boolean', description: 'Whether the key is exportable, wrapped under another key' },
  false,
);
export const extractablePair = withDefault(
  {
    kind: 'boolean',
    description: 'Whether the private key is exportable, wrapped under another key. Not allowed for wrapping',
  },
  false,
);
export const mechanism = {
  kind: 'enum',
  values: Object.keys(WRAP_MECHANISMS),
  description: 'Wrapping mechanism',
} as const;
/** For the two actions with which a key can take a fallback. */
export const mechanismOrFallback = { ...mechanism, unlisted: [...FALLBACKS.keys()] } as const;
const BOOLEAN = optional({ kind: 'boolean' });
export const attributes = optional({
  ...object(
    Object.fromEntries(
      ATTRIBUTE_NAMES.filter((name) => !FIXED.includes(name)).map((name) => [kebabName(name), BOOLEAN]),
    ),
  ),
  description: 'Attributes of the new key that differ from the default',
});

/** Returns the reference if it names a certificate, a public key or a data object of its own. */
export function asObject(ref: KeyRef): KeyRef & { readonly locator: ObjectName } {
  const { locator } = ref;
  if (isObjectClass(locator.class)) return { ...ref, locator: { ...locator, class: locator.class } };
  throw new KeyferryError('argument-invalid', 'This step takes no key. Add "objects: true" to keys in the playbook.');
}

/** Declares an output that a resumed run takes from the journal. */
export const permanent = (type: OutputSpec['type'], description: string): OutputSpec => ({
  type,
  lifetime: 'permanent',
  description,
});
