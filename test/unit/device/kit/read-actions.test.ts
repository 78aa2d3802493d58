/** Tests the reading actions that are the same on every device, with a small set of keys. */
import { describe, expect, test } from 'vitest';
import { notYet } from '../../../../src/device/adapter.ts';
import { ActingDevice } from '../../../../src/device/kit/acting-device.ts';
import { type Action, tableOf } from '../../../../src/device/kit/action.ts';
import { id } from '../../../../src/device/kit/arguments.ts';
import { exportPublicKeyBy } from '../../../../src/device/kit/export-public-key.ts';
import { findKeysBy } from '../../../../src/device/kit/find-keys.ts';
import { getAttributesBy } from '../../../../src/device/kit/get-attributes.ts';
import { requireAttributeBy } from '../../../../src/device/kit/require-attribute.ts';
import type { ErrorCode } from '../../../../src/primitives/errors/codes.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import {
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  labelHex,
} from '../../../../src/primitives/keys/key-record.ts';

interface Box {
  readonly keys: readonly KeyRecord[];
  fail(code: ErrorCode, message: string): KeyferryError;
}

function aKey(label: string, keyId: string, attributes: KeyAttributes = {}): KeyRecord {
  return {
    locator: { serial: 'b1', class: 'secret', type: 'aes', id: keyId, label: labelHex(label), fingerprint: null },
    handle: keyId,
    label,
    labelIsHex: false,
    id: keyId,
    class: 'secret',
    type: 'aes',
    bits: 256,
    kcv: null,
    attributes,
    exportable: true,
    reason: null,
  };
}

const refOf = ({ locator }: KeyRecord): KeyRef => ({ kind: 'key', device: 'box', locator });
const boxOf = (...keys: KeyRecord[]): Box => ({ keys, fail: (code, message) => new KeyferryError(code, message) });

function recordAt(box: Box, { locator }: KeyRef): KeyRecord {
  const found = box.keys.find((each) => each.id === locator.id);
  if (found === undefined) throw box.fail('key-not-found', `no key ${locator.id}`);
  return found;
}

/** Calls the action as the engine does: through a device, which checks the arguments. */
const perform = (action: Action<Box>, box: Box, args: Record<string, unknown>) =>
  new ActingDevice(box, tableOf([action])).perform({ action: action.spec.name, args });

describe('find-keys', () => {
  const pay1 = aKey('pay-1', '01');
  const pay2 = aKey('pay-2', '02');
  const other = aKey('other', '0a');
  const box = boxOf(pay1, pay2, other);
  const findKeys = findKeysBy<Box>({
    order: 'ids',
    id,
    locatorId: (text) => text.toLowerCase(),
    find: async ({ keys }, isWanted) => keys.filter(({ locator }) => isWanted(locator)).map(refOf),
  });
  const labels = async (args: Record<string, unknown>) => {
    const { outputs } = await perform(findKeys, box, args);
    return (outputs.keys as KeyRef[]).map(({ locator }) => locator.id);
  };

  test.each([
    [{}, ['01', '02', '0a']],
    [{ label: 'pay-1' }, ['01']],
    [{ label: 'pay' }, []],
    [{ 'label-prefix': 'pay' }, ['01', '02']],
    [{ 'label-prefix': 'pay', id: '02' }, ['02']],
    [{ id: '0A' }, ['0a']],
    [{ class: 'private' }, []],
    [{ class: 'secret', type: 'aes', label: 'other' }, ['0a']],
    [{ type: 'rsa' }, []],
  ])('%j', async (args, expected) => {
    expect(await labels(args)).toEqual(expected);
  });

  test.each([{ id: 'xyz' }, { label: 7 }])('refuses %j', async (args) => {
    await expect(labels(args)).rejects.toMatchObject({ code: 'argument-invalid' });
  });
});

describe('get-attributes', () => {
  const getAttributes = getAttributesBy<Box>({ read: async (box, ref) => recordAt(box, ref) });

  test('reports every declared output, as false or empty if the key has no value', async () => {
    const record = aKey('pay-1', '01', { encrypt: true, wrapWithTrusted: false });
    const args = { key: refOf(record) };
    const { outputs } = await perform(getAttributes, boxOf(record), args);
    expect(outputs).toMatchObject({ label: 'pay-1', id: '01', bits: 256, curve: '', kcv: '', encrypt: true });
    expect(outputs).toMatchObject({ decrypt: false, wrap_with_trusted: false });
    expect(Object.keys(outputs).sort()).toEqual(Object.keys(getAttributes.spec.outputs).sort());
  });

  test.each([
    [undefined, 'argument-invalid'],
    ['pay-1', 'argument-invalid'],
    [refOf(aKey('gone', '09')), 'key-not-found'],
  ])('refuses the key %j', async (key, code) => {
    await expect(perform(getAttributes, boxOf(), { key })).rejects.toMatchObject({ code });
  });
});

describe('export-public-key', () => {
  const exportPublicKey = exportPublicKeyBy<Box>(async (box, ref) => ({
    spki: Buffer.from(recordAt(box, ref).id, 'hex'),
  }));

  test('returns the key as PEM, and its hash', async () => {
    const record = aKey('pay-1', '0102');
    expect((await perform(exportPublicKey, boxOf(record), { key: refOf(record) })).outputs).toEqual({
      pem: { kind: 'public-key', pem: '-----BEGIN PUBLIC KEY-----\nAQI=\n-----END PUBLIC KEY-----\n' },
      spki_sha256: 'a12871fee210fb8619291eaea194581cbd2531e4b23759d225f6806923f63222',
    });
  });

  test.each([
    ['pay-1', 'argument-invalid'],
    [refOf(aKey('gone', '09')), 'key-not-found'],
  ])('refuses the key %j', async (key, code) => {
    await expect(perform(exportPublicKey, boxOf(), { key })).rejects.toMatchObject({ code });
  });
});

describe('require-attribute', () => {
  const record = aKey('pay-1', '01', { extractable: false, encrypt: true });
  const key = refOf(record);
  const box = boxOf(record);
  const look = async (at: Box, ref: KeyRef, name: keyof KeyAttributes) => ({
    value: recordAt(at, ref).attributes[name],
  });
  const plain = requireAttributeBy<Box>({ inWords: () => 'KEY', look });
  const wordy = requireAttributeBy<Box>({
    device: 'the box',
    lead: 'is not as wanted:',
    inWords: () => 'KEY',
    look: async (at, ref, name) => ({
      ...(await look(at, ref, name)),
      why: name === 'extractable' ? 'glued in' : null,
    }),
  });
  const preview = (action: Action<Box>, calls: readonly Record<string, unknown>[]) =>
    new ActingDevice(box, tableOf([action])).preview('require-attribute', calls, null);

  test.each([
    ['encrypt', true],
    ['encrypt', undefined],
    ['extractable', false],
  ])('accepts %s=%s if the key matches', async (name, value) => {
    expect(await perform(plain, box, { key, name, value })).toEqual({ outputs: {}, violations: [] });
    expect(await perform(wordy, box, { key, name, value })).toEqual({ outputs: {}, violations: [] });
  });

  test.each([
    ['extractable', true, 'key-not-extractable', 'the KEY is not extractable.'],
    ['encrypt', false, 'key-not-permitted', 'the KEY is encrypt.'],
    ['sign', true, 'key-not-permitted', 'the KEY: the device does not report whether it is sign.'],
    ['magic', true, 'argument-invalid', expect.stringContaining('the argument "name" must be one of')],
  ])('refuses %s=%s', async (name, value, code, message) => {
    await expect(perform(plain, box, { key, name, value })).rejects.toMatchObject({ code, message });
  });

  test('gives the reason in the words of the device', async () => {
    const message = 'the KEY is not as wanted: glued in.';
    await expect(perform(wordy, box, { key, name: 'extractable' })).rejects.toMatchObject({
      code: 'key-not-extractable',
      message,
    });
  });

  test('skips keys that do not match in a plan, and reports nothing about keys that do not exist yet', async () => {
    const calls = [
      { key, name: 'extractable' },
      { key, name: 'encrypt' },
      { key: notYet('key'), name: 'encrypt' },
      { key, name: 'sign' },
    ];
    expect(await preview(wordy, calls)).toEqual([
      [{ level: 'skip', reason: 'glued in' }],
      [],
      [],
      [{ level: 'skip', reason: 'the box does not report whether it is sign' }],
    ]);
  });

  test('also rejects in a plan if the key does not exist', async () => {
    const calls = [{ key: refOf(aKey('gone', '09')), name: 'encrypt' }];
    await expect(preview(plain, calls)).rejects.toMatchObject({ code: 'key-not-found' });
  });
});
