/**
 * wrap-copies wraps a key once under each of several public keys, for a key service that needs the same key in several
 * places. The public keys are session objects: the device never stores them.
 */

import { done } from '../../../../device/kit/action.ts';
import { artifact, key, mechanism } from '../../../../device/kit/arguments.ts';
import { isForPlaces, placeValues } from '../../../../device/services/place-values.ts';
import { isPublicKey, spkiFromPem } from '../../../../primitives/keys/public-key.ts';
import type { WrappedKey } from '../../../../primitives/keys/wrapped-key.ts';
import { object, required } from '../../../../primitives/schema/shape.ts';
import { previewWrap, wrapUnder } from '../../actions/wrap-key.ts';
import { pkcs11Action } from '../../token.ts';
import { withPublicKey } from '../data/rewrap-key.ts';

export const wrapCopies = pkcs11Action({
  spec: {
    name: 'wrap-copies',
    summary: 'Wrap a key under several public keys, inside the device',
    effect: 'read',
    input: object({
      key: key('The key to wrap'),
      'public-keys': artifact(isForPlaces(isPublicKey), 'The RSA keys that encrypt it, one for each place'),
      mechanism: required(mechanism),
    }),
    outputs: { data: { type: 'artifact', lifetime: 'run', description: 'The wrapped key for each place' } },
  },
  preview: (token, { key, mechanism }) => previewWrap(token, { key, mechanism }),
  async perform(token, { args: { key, mechanism, 'public-keys': publicKeys } }) {
    const copies: (readonly [string, WrappedKey])[] = [];
    for (const [place, { pem }] of Object.entries(publicKeys.values)) {
      const wrapped = await token.guard('reading', `use the public key for ${place}`, () =>
        withPublicKey(token, spkiFromPem(pem), (handle) =>
          wrapUnder(token, { key, mechanism }, () => token.facts(handle, 'public')),
        ),
      );
      copies.push([place, wrapped]);
    }
    return done({ data: placeValues(copies) });
  },
});
