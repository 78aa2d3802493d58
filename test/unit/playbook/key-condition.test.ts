import { expect, test } from 'vitest';
import { compileKeyCondition } from '../../../src/playbook/condition.ts';
import { keyScope } from '../../../src/playbook/key-scope.ts';
import type { KeyRecord } from '../../../src/primitives/keys/key-record.ts';

const fields: Record<string, string | number | boolean> = {
  label: 'payments-1',
  bits: 256,
  type: 'aes',
  extractable: true,
};
const key = { ref: {}, field: (name: string) => fields[name] };

test('a condition on keys is true or false for each key', () => {
  expect(compileKeyCondition('key.bits == 256 && key.extractable')(key)).toBe(true);
  expect(compileKeyCondition('key.label.endsWith("2")')(key)).toBe(false);
});

test('a condition can use the curve of an EC key, which is empty for other keys', () => {
  const record: KeyRecord = {
    locator: { serial: '1', class: 'private', type: 'ec', id: '', label: '', fingerprint: null },
    ...{ handle: '1', label: '', labelIsHex: false, id: '', class: 'private', type: 'ec', bits: 256 },
    ...{ kcv: null, attributes: {}, exportable: true, reason: null },
  };
  const isOn = compileKeyCondition('key.curve == "secp256k1"');
  expect(isOn(keyScope({ ...record, curve: 'secp256k1' }, {}))).toBe(true);
  expect(isOn(keyScope({ ...record, curve: 'P-256' }, {}))).toBe(false);
  expect(compileKeyCondition('key.curve == ""')(keyScope(record, {}))).toBe(true);
});

test('an invalid condition is a usage error that suggests the nearest name', () => {
  expect(() => compileKeyCondition('key.lable == "x"')).toThrow(
    expect.objectContaining({
      code: 'usage',
      message: 'The expression of --where has a problem: key has no field lable (did you mean label?).',
    }),
  );
  expect(() => compileKeyCondition('inputs.x == 1')).toThrow(expect.objectContaining({ code: 'usage' }));
  expect(() => compileKeyCondition('')).toThrow(expect.objectContaining({ code: 'usage' }));
});
