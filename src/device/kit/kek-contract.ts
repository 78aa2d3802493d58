/** Declares the actions of the contract `kek-holder`: a device whose keys encrypt data keys (DEKs). */

import { isPublicKey } from '../../primitives/keys/public-key.ts';
import { isWrappedKey } from '../../primitives/keys/wrapped-key.ts';
import { object, optional, required } from '../../primitives/schema/shape.ts';
import { artifact, key, optionalArtifact, permanent } from './arguments.ts';

export const FIND_KEY = {
  name: 'find-key',
  summary: 'Find the one secret or private key with a given label or id',
  effect: 'read',
  input: object({ name: required({ kind: 'string', description: 'The label, or the id in hex' }) }),
  outputs: { key: permanent('key', 'The key') },
} as const;

export const CHECK_REWRAP = {
  name: 'check-rewrap',
  summary: 'Find out whether a key can unwrap or wrap data keys inside the device',
  effect: 'read',
  input: object({
    key: key('The key of the application'),
    mechanism: required({ kind: 'string', description: 'The algorithm with which this key encrypts data keys' }),
    direction: required({
      kind: 'enum',
      values: ['unwrap', 'wrap'],
      description: 'The operation that the key has to do',
    }),
    allowed: optional({ kind: 'boolean', description: 'true if an earlier step permits this operation for the key' }),
    digests: optional({
      kind: 'boolean',
      description: 'true if the device must also compute the SHA-256 of the data key',
    }),
    'earlier-reason': optional({
      kind: 'string',
      description: 'The reason from the check of another key. If it is not empty, this check has the same result',
    }),
  }),
  outputs: {
    possible: { type: 'bool', lifetime: 'run', description: 'Whether the key can do this' },
    reason: { type: 'string', lifetime: 'run', description: 'Why not, or an empty text' },
  },
} as const;

export const REWRAP_KEY = {
  name: 'rewrap-key',
  summary: 'Encrypt a data key under another key, inside the device',
  effect: 'read',
  input: object({
    'wrapped-key': artifact(isWrappedKey, 'The encrypted data key'),
    'unwrapping-key': key('The key that decrypts it'),
    'wrapping-key': optional({ kind: 'opaque', type: 'key', description: 'The key that rewraps the data key' }),
    'public-key': optionalArtifact(isPublicKey, "Instead of wrapping-key: another device's RSA key"),
    mechanism: required({ kind: 'string', description: 'How the data key is rewrapped' }),
    iv: optional({
      kind: 'string',
      pattern: '^([0-9a-fA-F]{2})*$',
      description: 'The IV for the new encryption, in hex',
    }),
    sha256: optional({
      kind: 'string',
      pattern: '^([0-9a-fA-F]{64})?$',
      description: 'SHA-256 of the data key in hex. The device compares it',
    }),
  }),
  outputs: {
    data: { type: 'artifact', lifetime: 'run', description: 'The data key, encrypted under the other key' },
  },
} as const;

/** A device may lack this action while the inputs disable its step. */
export const SET_USAGE = {
  name: 'set-attribute',
  summary: 'Only PKCS#11: change whether a key may wrap or unwrap',
  effect: 'change',
  input: object({
    key: key('The key to change'),
    name: required({ kind: 'enum', values: ['wrap', 'unwrap'], description: 'Attribute' }),
    value: required({ kind: 'boolean', description: 'The new value' }),
    from: optional({ kind: 'boolean', description: 'The expected value before the change' }),
  }),
  outputs: { key: permanent('key', 'The key') },
  role: { kind: 'set' },
} as const;

/**
 * These actions carry a data key from one device to another without plaintext. Their steps are left out unless every
 * `kek-holder` of the playbook has `rewrap-key`. So are the steps that take their outputs.
 */
export const INSIDE_ACTIONS: readonly string[] = [
  'generate-rsa-key-pair',
  'export-public-key',
  'rewrap-key',
  'delete-key',
];
