import { expect, test } from 'vitest';
import { readsData } from '../../../../src/primitives/keys/data-readers.ts';
import type { KeyRecord, Usage } from '../../../../src/primitives/keys/key-record.ts';

type Row = readonly [KeyRecord['class'], KeyRecord['type'], algorithm: string | undefined, readonly Usage[], boolean];

test.each<Row>([
  ['private', 'ec', undefined, ['sign', 'decrypt', 'unwrap'], false],
  ['private', 'ec', undefined, ['sign', 'derive'], true],
  ['private', 'rsa', undefined, ['sign', 'derive'], false],
  ['private', 'rsa', undefined, ['sign', 'decrypt'], true],
  ['private', 'rsa', undefined, ['sign', 'unwrap'], true],
  ['private', 'other', 'ed25519', ['sign', 'decrypt', 'unwrap', 'derive'], false],
  ['private', 'other', 'ed448', ['sign', 'derive'], false],
  ['private', 'other', 'x25519', ['derive'], true],
  ['private', 'other', undefined, ['sign', 'decrypt'], true],
  ['secret', 'generic-secret', undefined, ['sign', 'verify'], true],
  ['secret', 'other', 'hmac-sha256', ['sign'], true],
  ['secret', 'aes', undefined, [], true],
])('a %s key of the type %s (%s) with the uses %j reads data: %s', (keyClass, type, algorithm, uses, expected) => {
  const locator = { serial: '1', class: keyClass, type, id: '', label: '', fingerprint: null };
  expect(readsData({ class: keyClass, type, algorithm }, uses)).toBe(expected);
  expect(readsData({ locator, kind: algorithm ?? `${type}-256` }, uses)).toBe(expected);
});
