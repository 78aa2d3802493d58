/** The one decision about the key to which a certificate belongs. */
import { ECDH, generateKeyPairSync } from 'node:crypto';
import { expect, test } from 'vitest';
import { ownersAmong, publicKeyName } from '../../../src/device/certificate-owners.ts';
import { contentOf, derElement, elementsOf, TAG } from '../../../src/primitives/encoding/der.ts';

const newSpki = (): Uint8Array =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ type: 'spki', format: 'der' });

const [WEB, MAIL, FOREIGN] = [newSpki(), newSpki(), newSpki()];

const ownersOf = ownersAmong([
  { id: '01', label: 'web', spki: WEB },
  { id: '01', label: 'mail', spki: MAIL },
  { id: '02', label: 'card', spki: null },
  { id: '02', label: 'door', spki: null },
  { id: '', label: 'bare', spki: null },
]);

test.each([
  ['the public key decides between keys with one id', '01', 'web', MAIL, 'own: mail'],
  ['the public key counts more than the id', '02', 'card', WEB, 'own: web'],
  ['a certificate that matches no key travels with its id', '01', 'web', FOREIGN, 'stray: web,mail'],
  ['the id decides without a public key', '02', 'other', FOREIGN, 'own: card,door'],
  ['the label then decides between keys with one id', '02', 'door', FOREIGN, 'own: door'],
  ['an empty id links nothing', '', 'bare', FOREIGN, 'stray: '],
])('%s', (_, id, label, spki, expected) => {
  const { kind, keys } = ownersOf({ id, label, spki });
  expect(`${kind}: ${keys.map((key) => key.label)}`).toBe(expected);
});

test('a compressed point is the same public key', () => {
  const [algorithm = WEB, bits = WEB] = elementsOf(WEB);
  const point = ECDH.convertKey(contentOf(bits).subarray(1), 'prime256v1', undefined, undefined, 'compressed');
  const short = derElement(TAG.SEQUENCE, algorithm, derElement(TAG.BIT_STRING, Uint8Array.of(0), point as Buffer));
  expect(publicKeyName(short)).toBe(publicKeyName(WEB));
});
