/**
 * import-public-key copies the public key of another device's wrapping key pair to this device. The new key can only
 * wrap.
 */

import type { Violation } from '../../../device/adapter.ts';
import { allOf } from '../../../device/in-parallel.ts';
import { done } from '../../../device/kit/action.ts';
import { artifact, id, label, permanent } from '../../../device/kit/arguments.ts';
import { labelHex } from '../../../primitives/keys/key-record.ts';
import {
  isPublicKey,
  type PublicKey,
  rsaFromSpki,
  spkiFromPem,
  spkiSha256,
} from '../../../primitives/keys/public-key.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import { pkcs11Creation } from '../objects/creation.ts';
import { publicNumbers, spkiAt } from '../objects/public-half.ts';
import { differences, makeWith, type Template, templateOf } from '../objects/template.ts';
import { WRAPPING_PUBLIC } from '../objects/wrapping-attributes.ts';
import type { Token } from '../token.ts';

function template(token: Token, { pem }: PublicKey, id: string, label: string): Template {
  return templateOf(token, {
    class: 'public',
    type: 'rsa',
    id,
    label: labelHex(label),
    attributes: WRAPPING_PUBLIC,
    more: publicNumbers('rsa', spkiFromPem(pem)),
  });
}

export const importPublicKey = pkcs11Creation({
  spec: {
    name: 'import-public-key',
    summary: 'Create a wrapping key from a public key',
    input: object({
      'public-key': artifact(isPublicKey, 'The public key'),
      label,
      purpose: required({ kind: 'enum', values: ['wrapping'], description: 'The key can only wrap' }),
      id,
    }),
    outputs: {
      key: permanent('key', 'The public key on this device'),
      spki_sha256: permanent('string', 'SHA-256 of the key as the device shows it, hex'),
    },
    undo: [{ action: 'delete-key', argument: 'key', output: 'key' }],
  },
  preview(_token, { 'public-key': publicKey }) {
    // Throws `argument-invalid`, which blocks the plan, if this is not an RSA key.
    if (publicKey !== undefined) rsaFromSpki(spkiFromPem(publicKey.pem));
    return [];
  },
  target: (_token, { label, id }) => ({
    classes: ['public'],
    type: 'rsa',
    label: labelHex(label),
    id: id?.toLowerCase(),
  }),
  async create(token, { args }, { id }) {
    const keyTemplate = template(token, args['public-key'], id, args.label);
    const handle = await token.guard('changing', `import the public key "${args.label}"`, () =>
      makeWith(token, [keyTemplate], ([attributes = []]) =>
        token.pool.use((session) => token.module.C_CreateObject(session, attributes)),
      ),
    );
    return [handle];
  },
  async compare(token, { args }, { name, handles: [handle] }) {
    const publicKey = args['public-key'];
    const [spki, widened] = await allOf([
      spkiAt(token, handle, 'public'),
      publicKey && differences(token, handle, template(token, publicKey, name.id, args.label), 'wrapping-key-widened'),
    ]);
    const actual = spkiSha256(spki);
    const outputs = { key: token.ref(name), spki_sha256: actual };
    const swapped = (rest: string): Violation => ({
      code: 'wrapping-key-swapped',
      message: `${token.name} has the public key ${actual}${rest}`,
    });
    if (publicKey === undefined) return done(outputs, [swapped('; the given key is no longer known.')]);
    const expected = spkiSha256(spkiFromPem(publicKey.pem));
    return done(outputs, [
      ...(expected === actual ? [] : [swapped(`, not the given key ${expected}.`)]),
      ...(widened ?? []),
    ]);
  },
});
