/** A certificate object of a YubiHSM can hold any bytes, and only certificates move with a key. */
import { expect, test } from 'vitest';
import { splitContent } from '../../../../../src/adapters/yubihsm/objects/opaque-content.ts';
import { Authority, newPair } from '../../../../support/migration/certified-keys.ts';

const authority = new Authority('Issuer');
const chain = [authority.issue('signer.example', newPair().publicKey), authority.root()];

test.each([
  ['subject=CN=signer.example\nissuer=CN=Issuer\n', false],
  ['Bag Attributes\r\n    localKeyID: 01 02\r\nsubject=CN=signer.example\r\n', false],
  ['# The PIN of the spare token is in the safe.\n', true],
  ['subject=CN=signer.example\nThe PIN of the spare token is in the safe.\n', true],
])('the text %j before each certificate counts as further content: %s', (text, hasMore) => {
  const content = Buffer.from(chain.map((certificate) => `${text}${certificate.toString()}`).join(''));
  expect(splitContent(content)).toEqual({ certificates: chain.map(({ raw }) => raw), hasMore });
});
