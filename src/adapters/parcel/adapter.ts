/**
 * The adapter for parcels: folders with wrapped keys, which people carry from one HSM to another or keep as a backup.
 */

import type { Adapter } from '../../device/adapter.ts';
import { object, optional, path, required } from '../../primitives/schema/shape.ts';
import { PARCEL_ACTION_SPECS } from './actions/actions.ts';

export const parcel: Adapter = {
  name: 'parcel',
  // At the source, the parcel stands for the device of the other place: the playbooks that retire old keys read its
  // receipts.
  extends: 'pkcs11',
  summary: 'A folder with wrapped keys, which people carry to another HSM or keep as a backup',
  provides: ['key-holder'],
  drivers: {
    folder: {
      settings: object({
        path: required(path('the folder')),
        'signed-by': optional({
          kind: 'list',
          of: path('a public key (PEM)'),
          description:
            'the public keys of the people at the other site whose signatures keyferry accepts. Get these keys in person, and never together with the folder',
        }),
        'signing-key': optional(path('a private key (PEM) that signs what keyferry writes into the folder')),
        passphrase: optional({ kind: 'opaque', type: 'secret', description: 'the passphrase of signing-key' }),
      }),
      open: async (settings, context) => (await import('./device.ts')).openParcel(settings, context),
    },
  },
  actions: PARCEL_ACTION_SPECS,
};
