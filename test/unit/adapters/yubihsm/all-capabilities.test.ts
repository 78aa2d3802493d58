/** Yubico's tools turn `all` into 64 set bits, of which only 56 mean something. */
import { expect, it } from 'vitest';
import { restrictionsOf } from '../../../../src/adapters/yubihsm/objects/properties.ts';
import { grantable } from '../../../../src/adapters/yubihsm/objects/rights.ts';
import { ALGORITHM } from '../../../../src/adapters/yubihsm/wire/algorithms.ts';
import { ALL_CAPABILITIES } from '../../../../src/adapters/yubihsm/wire/capabilities.ts';
import { OBJECT_TYPE } from '../../../../src/adapters/yubihsm/wire/objects.ts';

const FULL = (1n << 64n) - 1n;
const NEWER = ALL_CAPABILITIES | (1n << 60n);

const wrapKey = (mask: bigint) =>
  restrictionsOf({
    type: OBJECT_TYPE['wrap-key'],
    algorithm: ALGORITHM['aes256-ccm-wrap'],
    domains: 1,
    capabilities: mask,
    delegated: mask,
  });

it('takes a full mask for the named capabilities, and a single unnamed bit for an unknown one', () => {
  expect(wrapKey(FULL)).toEqual(wrapKey(ALL_CAPABILITIES));
  expect(wrapKey(NEWER)['unknown-properties']).toBe('bit-60');
});

it.each([
  [FULL, FULL, FULL],
  [FULL, ALL_CAPABILITIES, ALL_CAPABILITIES],
  [NEWER, ALL_CAPABILITIES, NEWER],
])('a key with %d, for a login that delegates %d, asks for %d', (mask, delegated, expected) => {
  expect(grantable(mask, delegated)).toBe(expected);
});
