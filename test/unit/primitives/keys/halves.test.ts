import { expect, it } from 'vitest';
import { otherHalves } from '../../../../src/primitives/keys/halves.ts';
import type { Locator } from '../../../../src/primitives/keys/key-record.ts';
import type { Traits } from '../../../../src/primitives/keys/traits.ts';

const locator: Locator = { serial: '1', class: 'private', type: 'rsa', id: '01', label: 'aa', fingerprint: null };
const attributes = { decrypt: true, unwrap: true, sign: false };

it.each<[Traits[], string[] | undefined]>([
  [[{ encrypt: 'true', wrap: 'false', verify: 'false' }], ['wrap']],
  [[{ encrypt: 'true', wrap: 'true', verify: 'false' }], undefined],
  [[{ wrap: 'false' }, { wrap: 'true' }], undefined],
  [[{}], undefined],
  [[], undefined],
])('public keys with %j withhold %j from the public key of a successor', (all, withheld) => {
  const publicKeys = all.map((traits) => ({ locator: { ...locator, class: 'public' } as const, traits }));
  expect(otherHalves('private', [{ locator, attributes }, ...publicKeys])(locator)?.withheld).toEqual(withheld);
});
