import { expect, test } from 'vitest';
import { survey } from '../../../../../src/operations/migration/survey/survey.ts';
import type { KeyRecord } from '../../../../../src/primitives/keys/key-record.ts';

function surveyed(algorithm: string, attributes: KeyRecord['attributes']) {
  const name = { class: 'private', type: 'other', id: '01', label: '61' } as const;
  const record: KeyRecord = {
    ...name,
    locator: { ...name, serial: '1', fingerprint: null },
    ...{ handle: '1', labelIsHex: false, bits: 0, kcv: null, exportable: false, reason: 'not extractable' },
    algorithm,
    attributes,
  };
  return survey({ keys: [record], destinations: [], certificates: new Map(), now: new Date() })[0];
}

test.for(['ml-kem', 'ckk-0x80000001'])('the uses of a key of the type %s are unknown', (algorithm) => {
  for (const attributes of [{}, { sign: true }, { derive: true }])
    expect(surveyed(algorithm, attributes)).toMatchObject({
      route: 'decide',
      reason: expect.stringContaining('its key usages are unknown'),
    });
});

test('the attributes of a known type show all its uses', () => {
  expect(surveyed('ed25519', {})?.reason).toContain('may not be used for anything');
});
