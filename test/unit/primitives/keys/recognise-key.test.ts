import { describe, expect, it } from 'vitest';
import type { FingerprintMethod } from '../../../../src/primitives/keys/fingerprint.ts';
import {
  confirmKey,
  type KeySigns,
  type Recognition,
  recogniseKey,
} from '../../../../src/primitives/keys/recognise-key.ts';

type Signs = Partial<KeySigns['locator']> & Omit<KeySigns, 'locator'>;

function key({ serial = 'one', type = 'aes', id = '01', label = 'aa', ...rest }: Signs): KeySigns {
  const { class: keyClass = 'secret', ...signs } = rest;
  return { locator: { serial, class: keyClass, type, id, label }, ...signs };
}

const material = (value: string, salt = '00', method: FingerprintMethod = 'encrypt-ecb'): Signs => ({
  materials: [{ fingerprint: { method, value }, salt }],
});

const RENAMED = { id: '02', label: 'bb' };

describe('recogniseKey', () => {
  it.each<[string, Signs, Signs, Recognition]>([
    ['an unchanged name', {}, {}, 'same'],
    ['an unchanged name of a key that has lost its check value', { kcv: '111111' }, { kcv: null }, 'same'],
    ['the same material under another name', material('a'), { ...RENAMED, ...material('a') }, 'same'],
    ['the same material on another device', material('a'), { serial: 'two', ...material('a') }, 'same'],
    ['the same permanent id', { permanentId: 'x' }, { ...RENAMED, permanentId: 'x' }, 'same'],
    ['an unchanged name with a fingerprint of another salt', material('a'), material('b', '01'), 'same'],
    ['an unchanged name with a fingerprint of another method', material('a'), material('b', '00', 'mac'), 'same'],

    ['an unchanged id', {}, { label: 'bb' }, 'perhaps'],
    ['an unchanged label', {}, { id: '02' }, 'perhaps'],
    ['an unchanged name on another device', {}, { serial: 'two' }, 'perhaps'],
    ['an equal check value', { kcv: '111111' }, { ...RENAMED, kcv: '111111' }, 'perhaps'],
    ['an equal tag', { tag: 'x' }, { ...RENAMED, tag: 'x' }, 'perhaps'],

    ['another name', {}, RENAMED, 'other'],
    ['two empty ids', { id: '' }, { id: '', label: 'bb' }, 'other'],
    ['two empty labels', { label: '' }, { id: '02', label: '' }, 'other'],
    ['an equal time of creation alone', { createdAt: '1' }, { ...RENAMED, createdAt: '1' }, 'other'],
    ['another class', {}, { class: 'private' }, 'other'],
    ['another type', material('a'), { type: 'generic-secret', ...material('a') }, 'other'],
    ['other material under the name', material('a'), material('b'), 'other'],
    ['other material with an equal tag', { tag: 'x', ...material('a') }, { tag: 'x', ...material('b') }, 'other'],
    ['another check value under the name', { kcv: '111111' }, { kcv: '222222' }, 'other'],
    ['another permanent id under the name', { permanentId: 'x' }, { permanentId: 'y' }, 'other'],
    ['another time of creation under the name', { createdAt: '1' }, { createdAt: '2' }, 'other'],
  ])('judges %s', (_, recorded, present, answer) => {
    expect(recogniseKey(key(recorded), key(present))).toBe(answer);
  });

  it('puts the answer of a device above names and hints', () => {
    expect(recogniseKey(key({}), key(RENAMED), true)).toBe('same');
    expect(recogniseKey(key({ kcv: '111111' }), key({ kcv: '111111' }), false)).toBe('other');
  });
});

it.each<[string, Signs, Signs, boolean | null]>([
  ['an unchanged name alone', {}, {}, null],
  ['a lost check value', { kcv: '111111' }, { kcv: null }, null],
  ['an equal check value under another name', { kcv: '111111' }, { ...RENAMED, kcv: '111111' }, null],
  ['an unchanged name and check value', { kcv: '111111' }, { kcv: '111111' }, true],
  ['the same material', material('a'), material('a'), true],
  ['another check value', { kcv: '111111' }, { kcv: '222222' }, false],
  ['other material with an equal check value', { ...material('a'), kcv: '11' }, { ...material('b'), kcv: '11' }, false],
])('confirmKey judges %s', (_, recorded, present, answer) => {
  expect(confirmKey(key(recorded), key(present))).toBe(answer);
});
