/** The comparison of a key that has only some paddings with a new key on another kind of device. */
import { expect, it } from 'vitest';
import { compareKeys, consentTo } from '../../../../src/device/properties/compare-keys.ts';

const attributes = { sign: true };
const old = { class: 'private', type: 'rsa', attributes, restrictions: { capabilities: 'sign-pss' } } as const;

it.each([
  [true, '0xd, 0x43', {}],
  [true, '0xd, 0x40', { 'sign-pkcs': null }],
  [true, '0x3, 0xd', { 'allowed-mechanisms': 'allowed-mechanisms' }],
  [true, undefined, { 'allowed-mechanisms': 'allowed-mechanisms', 'sign-pkcs': null }],
  [false, undefined, { 'sign-pkcs': null }],
])('on a token (%s) with the mechanisms %s, the differences need %j', (isOnToken, list, consents) => {
  const restrictions = list === undefined ? {} : { 'allowed-mechanisms': list };
  const differences = compareKeys(old, { attributes, restrictions, isOnToken }, 'copy');
  expect(Object.fromEntries(differences.map((each) => [each.attribute, consentTo(each)]))).toEqual(consents);
});
