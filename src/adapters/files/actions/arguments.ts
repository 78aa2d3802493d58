/** Arguments and outputs that several actions on files declare. */

import type { OutputSpec } from '../../../device/action-spec.ts';
import { key } from '../../../device/kit/arguments.ts';
import { optional, path, required } from '../../../primitives/schema/shape.ts';

export const artifact = (description: string) => ({ kind: 'opaque', type: 'artifact', description }) as const;
export const text = (description: string): OutputSpec => ({ type: 'string', lifetime: 'permanent', description });

/** For actions on the file of an imported key. */
export const importedFile = {
  path: required(path('the file that the key was imported from')),
  key: key('the imported key; the file must still contain this key, and the device must have it'),
};

export const SHA256 = optional({ kind: 'string', description: 'the SHA-256 of the content in plaintext, in hex' });
export const MODIFIED = optional({
  kind: 'string',
  description: 'when the file was last changed; later changes are refused',
});

export const FORM_COLUMNS = {
  encoding: {
    shape: { kind: 'string', description: 'raw, hex, base64 or base64url; if it is empty, the file shows it' },
  },
  'new-algorithm': { shape: { kind: 'string', description: 'how the new key encrypts the data key; it may be empty' } },
} as const;
