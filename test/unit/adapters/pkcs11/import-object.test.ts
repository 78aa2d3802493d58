/** A data object keeps the CKA_OBJECT_ID by which applications may search for it. */
import { expect, test } from 'vitest';
import { CKA } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { labelHex } from '../../../../src/primitives/keys/key-record.ts';
import { openStubbed } from '../../../support/pkcs11/pkcs11-devices.ts';

const locator = { serial: 'OLD', class: 'data', type: 'other', id: '', label: labelHex('settings'), fingerprint: null };
const like = { kind: 'key', device: 'old', locator, record: { locator, traits: { 'object-id': '06032a0304' } } };

test.each([
  ['stores it', [], '', 0],
  ['does not know it', [CKA.OBJECT_ID], '', 1],
  ['does not know it, and the loss is accepted', [CKA.OBJECT_ID], 'name', 0],
])('the plan and the run agree for a token that %s', async (_, unknownAttributes, allowed, objections) => {
  const { device } = await openStubbed({ personality: { unknownAttributes } });
  const args = { like, content: { kind: 'object-content', bytes: Uint8Array.of(1) }, 'allow-lost': allowed };
  const [findings] = await device.preview('import-object', [args], null);
  const { violations } = await device.perform({ action: 'import-object', args });
  const advice = expect.stringContaining('-i allow_lost=name');
  expect(findings).toMatchObject(Array(objections).fill({ level: 'block', reason: advice }));
  expect(violations).toMatchObject(Array(objections).fill({ message: advice }));
});
