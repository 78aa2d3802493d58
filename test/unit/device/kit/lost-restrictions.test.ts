/** Tests that no device of any kind takes a key whose restrictions it cannot keep, unless the operator allows this. */
import { describe, expect, it, test } from 'vitest';
import { arrivalOf } from '../../../../src/device/action-spec.ts';
import type { Finding } from '../../../../src/device/adapter.ts';
import { ActingDevice } from '../../../../src/device/kit/acting-device.ts';
import { actionsOver, done, note, tableOf } from '../../../../src/device/kit/action.ts';
import { key } from '../../../../src/device/kit/arguments.ts';
import { UNWRAP_KEY } from '../../../../src/device/kit/create-object.ts';
import { allowLost } from '../../../../src/device/kit/lost-restrictions.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRecord, KeyRef } from '../../../../src/primitives/keys/key-record.ts';
import { object } from '../../../../src/primitives/schema/shape.ts';
import { ADAPTERS } from '../../../support/engine/adapters.ts';
import { filesDevice } from '../../../support/files/file-actions.ts';

/** These bring whole objects from another YubiHSM or Vault, which knows no restrictions either. */
const WHOLE_OBJECTS: readonly string[] = ['import-wrapped', 'import-rsa-wrapped', 'import-versions'];

test('every action that brings a key to a device has the argument allow-lost', () => {
  const arrivals = Object.values(ADAPTERS).flatMap(({ name, actions }) =>
    Object.values(actions)
      // The files of a parcel keep all restrictions, and the keys of a key service have none.
      .filter((spec) => arrivalOf(spec) !== null && !['pack', 'renew'].includes(spec.role?.kind ?? ''))
      .filter((spec) => !WHOLE_OBJECTS.includes(spec.name) && spec.takesObjects !== true)
      .map((spec) => ({ action: `${name}.${spec.name}`, hasArgument: 'allow-lost' in spec.input.fields })),
  );
  expect(arrivals.map(({ action }) => action)).toContain('kms.import-key-material');
  expect(arrivals.filter(({ hasArgument }) => !hasArgument)).toEqual([]);
});

const cloud = { name: 'cloud', fail: (code: 'argument-invalid', message: string) => new KeyferryError(code, message) };

const locator = { serial: '1', class: 'secret', type: 'aes', id: '01', label: '', fingerprint: null } as const;
const record = { locator, restrictions: { copyable: 'false', 'end-date': '2027-12-31' } } as unknown as KeyRecord;
const like: KeyRef = { kind: 'key', device: 'hsm', locator, record };

async function preview(more: Readonly<Record<string, unknown>>, own: readonly Finding[] = []) {
  const unwrapKey = actionsOver<typeof cloud>()({
    spec: { ...UNWRAP_KEY, effect: 'create', input: object({ like: key('The source key'), 'allow-lost': allowLost }) },
    preview: () => own,
    perform: async () => done({}),
  });
  const device = new ActingDevice(cloud, tableOf([unwrapKey]));
  return (await device.preview('unwrap-key', [{ like, ...more }], null))[0];
}

describe('a device that knows no restrictions', () => {
  it('blocks a key that has some, and names them', async () => {
    expect(await preview({}, [note('own')])).toMatchObject([
      {
        level: 'block',
        reason: expect.stringContaining('cloud cannot give its copy the restriction copyable, end-date'),
      },
      note('own'),
    ]);
  });

  it('blocks only those that the operator has not allowed', async () => {
    expect(await preview({ 'allow-lost': 'copyable' })).toMatchObject([
      {
        level: 'block',
        reason: expect.stringContaining(
          'end-date; to move it without, set allow-lost (-i allow_lost=copyable,end-date)',
        ),
      },
      { level: 'note', reason: expect.stringContaining('without the restriction copyable') },
    ]);
    expect(await preview({ 'allow-lost': 'copyable, end-date' })).toMatchObject([{ level: 'note' }]);
  });

  it('says nothing about a key that it has already', async () => {
    const there: Finding = { level: 'duplicate', reason: 'is there' };
    expect(await preview({}, [there])).toEqual([there]);
  });
});

test('a package for a cloud needs the same permission', async () => {
  const device = filesDevice();
  const of = { path: '/tmp/keyferry-no-package', service: 'google', like };
  const preview = async (more: Readonly<Record<string, unknown>>) =>
    (await device.preview('write-package', [{ ...of, ...more }], null))[0];
  expect(await preview({})).toMatchObject([
    {
      level: 'block',
      reason:
        'Google Cloud KMS cannot give its copy the restriction copyable, end-date; to move it without, set allow-lost (-i allow_lost=copyable,end-date)',
    },
  ]);
  expect(await preview({ 'allow-lost': 'copyable, end-date' })).toMatchObject([{ level: 'note' }]);
});
