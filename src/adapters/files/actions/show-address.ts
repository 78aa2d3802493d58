/**
 * show-address shows the fingerprint of a public key that other HSMs will wrap keys for. One person reads it to
 * another, who packs the keys.
 */

import { boundDevice, fileAction } from '../../../device/built-in/connection.ts';
import { done } from '../../../device/kit/action.ts';
import { artifact, key } from '../../../device/kit/arguments.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { addressFingerprint } from '../../../primitives/keys/address-fingerprint.ts';
import { isPublicKey, spkiFromPem, spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { object, optional } from '../../../primitives/schema/shape.ts';
import { text } from './arguments.ts';

export const showAddress = fileAction({
  spec: {
    name: 'show-address',
    summary:
      "Show the fingerprint of the recipient's wrapping key, if its private key was generated in a device and is non-exportable",
    effect: 'read',
    establishes: 'opener',
    input: object({
      'public-key': artifact(isPublicKey, 'The public key'),
      'private-key': key('The private key'),
      generated: optional({
        kind: 'string',
        description:
          'The output spki_sha256 of the step that generated the pair, for devices that do not mark such keys',
      }),
    }),
    outputs: { fingerprint: text('the fingerprint, in groups of four digits') },
  },
  async perform(connection, { args: { 'public-key': publicKey, 'private-key': privateKey, generated } }) {
    const { device, settings } = boundDevice(connection, privateKey);
    const { attributes } = await device.read(privateKey, { kcv: false });
    const spki = spkiFromPem(publicKey.pem);
    if (attributes.extractable !== false || (attributes.local !== true && generated !== spkiSha256(spki)))
      throw new KeyferryError(
        'wrapping-key-not-local',
        `${settings.name} does not say that the private key was generated there and cannot be exported. Its public key was not shown.`,
        { device: settings.name },
      );
    const fingerprint = addressFingerprint(spki, 'hsm');
    connection.notice(`The fingerprint of the public key is  ${fingerprint}`);
    connection.notice(
      'Call the people who will pack the keys, and read it to them. Do not put it into the folder or into the same mail.',
    );
    return done({ fingerprint });
  },
});
