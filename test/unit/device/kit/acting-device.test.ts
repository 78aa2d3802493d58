import { describe, expect, test } from 'vitest';
import { notYet } from '../../../../src/device/adapter.ts';
import { ActingDevice } from '../../../../src/device/kit/acting-device.ts';
import { actionsOver, block, done, type Source, specsOf, tableOf } from '../../../../src/device/kit/action.ts';
import { artifact, label, optionalKey } from '../../../../src/device/kit/arguments.ts';
import { isLater } from '../../../../src/device/kit/check-arguments.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import { type KeyRef, labelHex } from '../../../../src/primitives/keys/key-record.ts';
import { isWrappedKey } from '../../../../src/primitives/keys/wrapped-key.ts';
import { object, optional, withDefault } from '../../../../src/primitives/schema/shape.ts';

class Shelf {
  readonly calls: string[] = [];
  fail(code: 'argument-invalid', message: string): KeyferryError {
    return new KeyferryError(code, `shelf: ${message}`, { device: 'shelf' });
  }
}

const action = actionsOver<Shelf>();

const look = action({
  spec: {
    name: 'look',
    summary: 'Look',
    effect: 'read',
    input: object({ at: withDefault({ kind: 'string' }, 'the shelf') }),
    outputs: {},
  },
  async perform(shelf, { args }) {
    shelf.calls.push(`look ${args.at}`);
    return done({ seen: args.at });
  },
});

const put = action({
  spec: {
    name: 'put',
    summary: 'Put',
    effect: 'create',
    input: object({ at: optional({ kind: 'integer', minimum: 1 }) }),
    outputs: {},
  },
  perform: async () => done({}),
  preview: (_shelf, args, salt) => [block(`${isLater(args, 'at') ? 'later' : args.at} ${salt?.length}`)],
  expect: async (_shelf, _call, source) => ({
    expectation: { kind: 'marker', id: source?.fingerprint.value ?? 'none' },
    already: null,
  }),
  reconcile: async () => ({ state: 'absent' }),
});

const fill = action({
  spec: {
    name: 'fill',
    summary: 'Fill',
    effect: 'change',
    input: object({ label, 'wrapped-key': artifact(isWrappedKey, 'A wrapped key') }),
    outputs: {},
  },
  perform: async (_shelf, { args }) => done({ bytes: args['wrapped-key'].bytes.length }),
  reconcile: async (_shelf, { args }) => ({ state: 'ambiguous', reason: String(args['wrapped-key']) }),
});

class ShelfDevice extends ActingDevice<Shelf> {
  readonly salts: (number | undefined)[] = [];
  protected override keepSalt(salt: Uint8Array | null | undefined): void {
    this.salts.push(salt?.length);
  }
}

const name = action({
  spec: {
    name: 'name',
    summary: 'Name',
    effect: 'create',
    input: object({ label: optional({ kind: 'string' }), like: optionalKey('A key to copy the label of') }),
    outputs: {},
  },
  async perform(shelf, { args }) {
    shelf.calls.push(String(args.label));
    return done({});
  },
});

class ShortIds extends ActingDevice<Shelf> {
  protected override hasMarkedId(): boolean {
    return false;
  }
}

const aKey = (text: string): KeyRef => ({
  kind: 'key',
  device: 'shelf',
  locator: { serial: '1', class: 'secret', type: 'aes', id: '01', label: labelHex(text), fingerprint: null },
});

function aDevice(): { shelf: Shelf; device: ShelfDevice } {
  const shelf = new Shelf();
  return { shelf, device: new ShelfDevice(shelf, tableOf([look, put, fill])) };
}

const sourceOf = (value: string, saltBytes: number): Source => ({
  fingerprint: { method: 'mac', value },
  salt: new Uint8Array(saltBytes),
});

const refused = (message: string) => ({ code: 'argument-invalid', message: `shelf: ${message}`, device: 'shelf' });

describe('a device that is built from actions', () => {
  test('passes each call to the action with that name', async () => {
    const { shelf, device } = aDevice();
    expect(await device.perform({ action: 'look', args: { at: 'here' } })).toEqual(done({ seen: 'here' }));
    expect(shelf.calls).toEqual(['look here']);
    expect(await device.preview('put', [{ at: 1 }, { at: 2 }], new Uint8Array(4))).toEqual([
      [block('1 4')],
      [block('2 4')],
    ]);
    const source = sourceOf('ab', 2);
    expect((await device.expect({ action: 'put', args: {} }, source)).expectation).toEqual({
      kind: 'marker',
      id: 'ab',
    });
    expect(await device.reconcile({ action: 'put', args: {} }, null)).toEqual({ state: 'absent' });
  });

  test('checks the arguments and fills in defaults before it calls an action', async () => {
    const { device } = aDevice();
    expect(await device.perform({ action: 'look', args: {} })).toEqual(done({ seen: 'the shelf' }));
    const refusals: readonly [string, Record<string, unknown>, string][] = [
      ['look', { at: 7 }, 'the argument "at" must be text.'],
      ['fill', { label: 'a' }, 'the argument "wrapped-key" is missing.'],
      ['fill', { label: 'a', 'wrapped-key': {} }, 'the argument "wrapped-key" must be an artifact (A wrapped key).'],
      [
        'fill',
        { label: 'a', 'wrapped-key': notYet('artifact') },
        'the argument "wrapped-key" must be an artifact (A wrapped key).',
      ],
    ];
    for (const [action, args, message] of refusals)
      await expect(device.perform({ action, args })).rejects.toMatchObject(refused(message));
  });

  test('blocks a planned call with a wrong argument, and marks an argument whose value is not yet known', async () => {
    expect(await aDevice().device.preview('put', [{ at: 0 }, { at: notYet('int') }, {}], null)).toEqual([
      [block('shelf: the argument "at" must be a whole number, at least 1.')],
      [block('later undefined')],
      [block('undefined undefined')],
    ]);
  });

  test('reconciles a call whose artifact was lost, but not a call without its label', async () => {
    const { device } = aDevice();
    const lost = { 'wrapped-key': notYet('artifact') };
    const reconciled = await device.reconcile({ action: 'fill', args: { label: 'a', ...lost } }, null);
    expect(reconciled).toEqual({ state: 'ambiguous', reason: 'undefined' });
    await expect(device.reconcile({ action: 'fill', args: lost }, null)).rejects.toMatchObject(
      refused('the argument "label" is missing.'),
    );
  });

  test('returns no findings for an action without a preview', async () => {
    expect(await aDevice().device.preview('look', [{}, {}], null)).toEqual([[], []]);
  });

  test('prefers the salt of the source key over the salt of the call', async () => {
    const { device } = aDevice();
    await device.expect({ action: 'put', args: {}, salt: new Uint8Array(9) }, sourceOf('ab', 2));
    await device.reconcile({ action: 'put', args: {}, salt: new Uint8Array(9) }, null);
    await device.perform({ action: 'put', args: {} });
    expect(device.salts).toEqual([2, 9, undefined]);
  });

  test('puts a mark at the beginning of an id that has room for it', async () => {
    const mark = { text: 'aabb', isTemporary: false };
    const marked = async (id: string) =>
      (await aDevice().device.expect({ action: 'put', args: {}, mark }, sourceOf(id, 1))).expectation;
    expect(await marked('0123456789')).toEqual({ kind: 'marker', id: 'aabb456789' });
    expect(await marked('0123')).toEqual({ kind: 'marker', id: '0123' });
  });

  test.each([
    ['a label', { label: 'wrap' }, 'wrap 0123456789ab'],
    ['a label without room, which is cut', { label: 'ü'.repeat(20) }, `${'ü'.repeat(13)} 0123456789ab`],
    ['the label of the key that it is a copy of', { like: aKey('transit') }, 'transit 0123456789ab'],
    ['that label as it is, where it has the mark', { like: aKey('transit 0123456789ab') }, undefined],
  ])('puts the mark of a temporary object at the end of %s, where no id carries it', async (_, args, label) => {
    const shelf = new Shelf();
    const device = new ShortIds(shelf, tableOf([name]));
    await device.perform({ action: 'name', args, mark: { text: '0123456789ab', isTemporary: true } });
    await device.perform({ action: 'name', args, mark: { text: '0123456789ab', isTemporary: false } });
    expect(shelf.calls).toEqual([String(label), String('label' in args ? args.label : undefined)]);
  });

  test('refuses an unknown action in every method', async () => {
    const { device } = aDevice();
    const call = { action: 'toString', args: {} };
    const expected = refused('unknown action "toString".');
    await expect(device.perform(call)).rejects.toMatchObject(expected);
    await expect(device.preview('toString', [], null)).rejects.toMatchObject(expected);
    await expect(device.expect(call, null)).rejects.toMatchObject(expected);
    await expect(device.reconcile(call, null)).rejects.toMatchObject(expected);
  });

  test('refuses to forecast or reconcile an action that only reads', async () => {
    const { device } = aDevice();
    const call = { action: 'look', args: {} };
    await expect(device.expect(call, null)).rejects.toMatchObject(refused('look creates nothing.'));
    await expect(device.reconcile(call, null)).rejects.toMatchObject(refused('look changes nothing.'));
  });

  test('declares its actions by name', () => {
    expect(specsOf(tableOf([look, put]))).toEqual({ look: look.spec, put: put.spec });
  });
});
