import { describe, expect, test } from 'vitest';
import type { Finding } from '../../../src/device/adapter.ts';
import type { Step } from '../../../src/playbook/model.ts';
import { KeyferryError } from '../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { type FakeDeviceOptions, fakeRecord } from '../../support/engine/fake-device.ts';
import { planned, SALT } from '../../support/playbooks/plan-making.ts';
import {
  ACTIONS,
  anAction,
  anExpression,
  anOutput,
  aPlaybook,
  aStep,
  literal,
  mainSteps,
  ofKey,
  PLACE,
  theKey,
} from '../../support/playbooks/plan-playbook.ts';

const over = (where: ReturnType<typeof ofKey> | null) => ({
  kind: 'keys' as const,
  from: 'source',
  where,
  place: PLACE,
});
const actions = (items: readonly { action: string }[]) => items.map((item) => item.action);

describe('the decision for one key', () => {
  test('is to move if nothing prevents it', async () => {
    const { plan, items } = await planned({ source: { keys: [{ label: 'a', id: '01' }] } });
    expect(items).toHaveLength(1);
    expect(items[0]).toMatchObject({ index: 0, label: 'a', action: 'move', reason: null, notes: [] });
    expect(items[0]?.key).toMatch(/^[0-9a-f]{16}$/);
    expect(plan.head.summary).toEqual({ total: 1, move: 1, skip: 0, block: 0, duplicate: 0 });
    expect(plan.head.blocks).toEqual([]);
  });

  test('leaves out a key that "where" does not choose', async () => {
    const playbook = aPlaybook({ over: over(ofKey((key) => key.label === 'a' && key.extractable === true)) });
    const { items } = await planned({ playbook, source: { keys: [{ label: 'a' }, { label: 'b' }] } });
    expect(items.map((item) => item.label)).toEqual(['a']);
  });

  test('is to skip, with the reason of a check that says "otherwise: skip"', async () => {
    const { items, target } = await planned({
      source: {
        keys: [{ label: 'a' }],
        findings: { 'require-attribute': () => [{ level: 'skip', reason: 'not extractable' }] },
      },
    });
    expect(items[0]).toMatchObject({ action: 'skip', reason: 'not extractable' });
    expect(target.previewed.map((call) => call.action)).not.toContain('unwrap-key');
  });

  test('is to block if the check says "otherwise: fail"', async () => {
    const each = mainSteps().map((step) => (step.id === 'check' ? { ...step, otherwise: 'fail' as const } : step));
    const { items } = await planned({
      playbook: aPlaybook({ each }),
      source: {
        keys: [{ label: 'a' }],
        findings: { 'require-attribute': () => [{ level: 'skip', reason: 'not extractable' }] },
      },
    });
    expect(items[0]).toMatchObject({ action: 'block', reason: 'would fail: not extractable' });
  });

  test('is never to skip because of a step that is not a check', async () => {
    const { items } = await planned({
      source: { keys: [{ label: 'a' }], findings: { 'wrap-key': () => [{ level: 'skip', reason: 'odd' }] } },
    });
    expect(items[0]).toMatchObject({ action: 'block', reason: 'would fail: odd' });
  });

  test('lists all reasons of a block, each once, and stays to block', async () => {
    const { items } = await planned({
      source: {
        keys: [{ label: 'a' }],
        findings: {
          'wrap-key': () => [
            { level: 'block', reason: 'too long' },
            { level: 'block', reason: 'too long' },
          ],
        },
      },
      target: {
        findings: {
          'unwrap-key': () => [
            { level: 'block', reason: 'id taken' },
            { level: 'duplicate', reason: 'there' },
          ],
        },
      },
    });
    expect(items[0]).toMatchObject({ action: 'block', reason: 'too long; id taken' });
  });

  test('is "duplicate" if the target has the same material', async () => {
    const { items } = await planned({
      source: { keys: [{ label: 'a' }] },
      target: { findings: { 'unwrap-key': () => [{ level: 'duplicate', reason: 'on the target as "x"' }] } },
    });
    expect(items[0]).toMatchObject({ action: 'duplicate', reason: 'on the target as "x"' });
  });

  describe('for a key that the target already has', () => {
    const KEY: KeyRef = { kind: 'key', device: 'theirs', locator: fakeRecord({ label: 'a' }, 'serial-target').locator };
    const THERE: Finding = { level: 'duplicate', reason: 'there as "a"', outputs: { key: KEY } };
    const sharing = aStep('target', anAction('share-key', 'change'), {
      id: 'shared',
      with: { key: anOutput('arrived', 'key') },
    });
    const planWith = async (findings: FakeDeviceOptions['findings'], more: readonly Step[] = [sharing]) =>
      await planned({
        playbook: aPlaybook({ each: [...mainSteps(), ...more] }),
        source: { keys: [{ label: 'a' }] },
        target: { keys: [{ label: 'a' }], findings: { 'unwrap-key': () => [THERE], ...findings } },
      });

    test('is "duplicate" if the later steps also had their effect on that key', async () => {
      const { items, target } = await planWith({});
      expect(items[0]).toMatchObject({ action: 'duplicate', reason: 'there as "a"' });
      const [asked] = target.previewed.filter(({ action }) => action === 'share-key');
      expect(asked?.args.key).toEqual({ ...KEY, device: 'target' });
    });

    test('is to move if the effect of one of these steps is missing', async () => {
      const { items } = await planWith({ 'share-key': () => [{ level: 'missing', reason: 'it is not shared' }] });
      expect(items[0]).toMatchObject({
        action: 'move',
        notes: ['there as "a"; this run finishes it: it is not shared'],
      });
    });

    test('is to block if one of these steps is impossible', async () => {
      const { items } = await planWith({ 'share-key': () => [{ level: 'block', reason: 'somebody else owns it' }] });
      expect(items[0]).toMatchObject({ action: 'block', reason: 'somebody else owns it' });
    });

    test('is to move if another device, or the first of two, has no copy', async () => {
      const copyTo = (label: string, id: string): Step => {
        const [, , unwrap = sharing] = mainSteps();
        return { ...unwrap, id, with: { ...unwrap.with, label: literal(label) } };
      };
      const findings = {
        'unwrap-key': (args: Readonly<Record<string, unknown>>) => (args.label === 'b' ? [] : [THERE]),
      };
      for (const each of [
        [copyTo('a', 'one'), copyTo('b', 'two')],
        [copyTo('b', 'one'), copyTo('a', 'two')],
      ]) {
        const { items } = await planned({
          playbook: aPlaybook({ each }),
          source: { keys: [{ label: 'a' }] },
          target: { findings },
        });
        expect(items[0]).toMatchObject({ action: 'move', notes: [expect.stringContaining('target.unwrap-key')] });
      }
    });

    test('is to block if the existing key is another one', async () => {
      const { items } = await planned({
        source: { keys: [{ label: 'a' }] },
        target: { keys: [{ label: 'a', material: 'other' }], findings: { 'unwrap-key': () => [THERE] } },
      });
      expect(items[0]).toMatchObject({ action: 'block', reason: expect.stringContaining('different key material') });
    });

    test('needs no free place on a full device', async () => {
      const { items } = await planned({
        playbook: aPlaybook({ prepare: [], each: [...mainSteps(), sharing] }),
        source: { keys: [{ label: 'a' }] },
        target: {
          capabilities: { capacity: 0 },
          keys: [{ label: 'a' }],
          findings: {
            'unwrap-key': () => [THERE],
            'share-key': () => [{ level: 'missing', reason: 'it is not shared' }],
          },
        },
      });
      expect(items[0]).toMatchObject({ action: 'move' });
    });
  });

  test('follows the first decisive finding', async () => {
    const { items } = await planned({
      source: {
        keys: [{ label: 'a' }],
        findings: {
          'require-attribute': () => [
            { level: 'skip', reason: 'first' },
            { level: 'block', reason: 'second' },
          ],
        },
      },
    });
    expect(items[0]).toMatchObject({ action: 'skip', reason: 'first' });
  });

  test('contains notes', async () => {
    const { items } = await planned({
      source: { keys: [{ label: 'a' }] },
      target: { findings: { 'unwrap-key': () => [{ level: 'note', reason: 'usage derive is not set there' }] } },
    });
    expect(items[0]).toMatchObject({ action: 'move', reason: null, notes: ['usage derive is not set there'] });
  });

  test('contains the findings of after-each as notes', async () => {
    const afterEach = [aStep('source', ACTIONS.delete, { id: 'gone', block: 'after-each', with: { key: theKey } })];
    const { items } = await planned({
      playbook: aPlaybook({ afterEach }),
      source: {
        keys: [{ label: 'a' }],
        findings: { 'delete-key': () => [{ level: 'block', reason: 'not destroyable' }] },
      },
    });
    expect(items[0]).toMatchObject({ action: 'move', notes: ['afterwards, gone: not destroyable'] });
  });

  test('blocks only the key for which an expression fails', async () => {
    const where = anExpression([{ kind: 'key' }], (scope) => {
      if (scope.key?.field('label') === 'b') throw new KeyferryError('argument-invalid', 'division by zero');
      return true;
    });
    const each = mainSteps().map((step) => (step.id === 'wrapped' ? { ...step, when: where } : step));
    const { items } = await planned({
      playbook: aPlaybook({ each }),
      source: { keys: [{ label: 'a' }, { label: 'b' }] },
    });
    expect(items.map(({ action, reason }) => [action, reason])).toEqual([
      ['move', null],
      ['block', 'division by zero'],
    ]);
  });

  test('is not made if an expression has an internal error', async () => {
    const when = anExpression([{ kind: 'key' }], () => {
      throw new TypeError('bug');
    });
    const each = mainSteps().map((step) => ({ ...step, when }));
    await expect(planned({ playbook: aPlaybook({ each }), source: { keys: [{ label: 'a' }] } })).rejects.toThrow(
      TypeError,
    );
  });

  test('is not made if a device is lost during planning', async () => {
    const findings = {
      'unwrap-key': () => {
        throw new KeyferryError('device-lost', 'gone');
      },
    };
    await expect(planned({ source: { keys: [{ label: 'a' }] }, target: { findings } })).rejects.toMatchObject({
      code: 'device-lost',
    });
  });
});

describe('keys that resemble each other', () => {
  const twin = { label: 'a', id: '01', material: 'same' };

  test('if the source lists one object twice, the first moves and the second is a duplicate that names it', async () => {
    const { items } = await planned({ source: { keys: [twin, twin, twin] } });
    expect(actions(items)).toEqual(['move', 'duplicate', 'duplicate']);
    expect(items[1]?.reason).toMatch(/this key twice.*only one copy is moved/);
    expect(items.map((item) => item.key)).toEqual([items[0]?.key, `${items[0]?.key}-2`, `${items[0]?.key}-3`]);
  });

  test('the second moves when the first is skipped', async () => {
    const { items } = await planned({
      source: {
        keys: [
          { ...twin, attributes: { extractable: true } },
          { ...twin, attributes: { extractable: false } },
        ],
        findings: {
          'require-attribute': ({ key }) => {
            const record = (key as { record: { attributes: { extractable: boolean } } }).record;
            return record.attributes.extractable ? [] : [{ level: 'skip', reason: 'not extractable' }];
          },
        },
      },
    });
    expect(actions(items).sort()).toEqual(['move', 'skip']);
  });

  test('keys with the same name and other material both move', async () => {
    const { items } = await planned({
      source: {
        keys: [
          { label: 'a', material: '1' },
          { label: 'a', material: '2' },
        ],
      },
    });
    expect(actions(items)).toEqual(['move', 'move']);
    expect(new Set(items.map((item) => item.key)).size).toBe(2);
  });

  test('keys with the same name block without fingerprints, because a locator would match both', async () => {
    const { items, source } = await planned({
      fingerprint: false,
      source: { keys: [{ label: 'a' }, { label: 'a' }, { label: 'b' }] },
    });
    expect(actions(items)).toEqual(['block', 'block', 'move']);
    expect(items[0]?.reason).toContain('cannot be told apart');
    expect(items[1]?.key).toBe(`${items[0]?.key}-2`);
    expect(source.calls.find((call) => call.method === 'preview' && call.action === 'wrap-key')?.count).toBe(1);
  });

  test('a key with the same name counts even if "where" does not choose it', async () => {
    const playbook = aPlaybook({ over: over(ofKey((key) => key.bits === 256)) });
    const { items } = await planned({
      playbook,
      fingerprint: false,
      source: { keys: [{ label: 'a' }, { label: 'a', bits: 128 }] },
    });
    expect(actions(items)).toEqual(['block']);
  });

  test('of two keys with one id, only the first moves if the device requires unique ids, and the other names it', async () => {
    const keys = [
      { label: 'a', id: '0a' },
      { label: 'b', id: '0a' },
      { label: 'c', id: '0b' },
      { label: 'd' },
      { label: 'e' },
    ];
    const { items } = await planned({ source: { keys }, target: { capabilities: { uniqueIds: true } } });
    expect(actions(items)).toEqual(['move', 'block', 'move', 'move', 'move']);
    expect(items[1]?.reason).toContain('under id 0a like "a"');
  });

  test('if ids may repeat, this is only a note', async () => {
    const { items } = await planned({
      source: {
        keys: [
          { label: 'a', id: '0a' },
          { label: 'b', id: '0a' },
        ],
      },
    });
    expect(actions(items)).toEqual(['move', 'move']);
    expect(items[1]?.notes[0]).toContain('under id 0a like "a"');
  });

  test('an id is free if the first key with this id does not move', async () => {
    const { items } = await planned({
      source: {
        keys: [
          { label: 'a', id: '0a' },
          { label: 'b', id: '0a' },
        ],
        findings: {
          'require-attribute': ({ key }) =>
            (key as { record: { label: string } }).record.label === 'a' ? [{ level: 'skip', reason: 'no' }] : [],
        },
      },
      target: { capabilities: { uniqueIds: true } },
    });
    expect(actions(items)).toEqual(['skip', 'move']);
  });

  test('the two halves of a pair may share their id', async () => {
    const keys = [
      { label: 'a', id: '0a', class: 'public' as const },
      { label: 'a', id: '0a', class: 'private' as const },
    ];
    const { items } = await planned({ source: { keys }, target: { capabilities: { uniqueIds: true } } });
    expect(actions(items)).toEqual(['move', 'move']);
  });

  test('an id in the playbook replaces the id of the source', async () => {
    const each = mainSteps().map((step) =>
      step.id === 'arrived' ? { ...step, with: { ...step.with, id: literal('ff') } } : step,
    );
    const { items } = await planned({
      playbook: aPlaybook({ each }),
      source: {
        keys: [
          { label: 'a', id: '01' },
          { label: 'b', id: '02' },
        ],
      },
      target: { capabilities: { uniqueIds: true } },
    });
    expect(actions(items)).toEqual(['move', 'block']);
  });
});

describe('comparison', () => {
  const mute = { label: 'mute', methods: [] };

  test('a key without a fingerprint blocks, and the hint says what to do', async () => {
    const { items } = await planned({ source: { keys: [mute] } });
    expect(items[0]).toMatchObject({ action: 'block' });
    expect(items[0]?.reason).toContain('verify: weak');
  });

  test('a private key without an id blocks for that reason', async () => {
    const half = { ...mute, class: 'private', type: 'ec' } as const;
    const { items } = await planned({ source: { keys: [half] } });
    expect(items[0]?.reason).toMatch(/the private key has no id, so its public key cannot be found; give both keys/);
  });

  test('a private key whose public key the device does not show blocks for that reason', async () => {
    const half = { ...mute, id: '0a', class: 'private', type: 'ec' } as const;
    const { items } = await planned({ source: { keys: [half] } });
    expect(items[0]?.reason).toMatch(/does not show which public key belongs to it; give exactly one public key/);
  });

  test('"verify: weak" lets it move with a note', async () => {
    const { items } = await planned({ playbook: aPlaybook({ verify: 'weak' }), source: { keys: [mute] } });
    expect(items[0]).toMatchObject({ action: 'move' });
    expect(items[0]?.notes[0]).toContain('weak');
  });

  test('without verify.same-key it moves, and the plan warns', async () => {
    const each = mainSteps().filter((step) => step.target !== 'verify');
    const { items, plan } = await planned({ playbook: aPlaybook({ each }), source: { keys: [mute] } });
    expect(items[0]?.action).toBe('move');
    expect(plan.head.warnings.join()).toContain('verify.same-key');
  });

  test('--no-fingerprint uses no key: neither fingerprint nor KCV', async () => {
    const { items, source, plan } = await planned({ fingerprint: false, source: { keys: [{ label: 'a' }] } });
    expect(source.calls.find((call) => call.method === 'inventory')?.query).toEqual({ kcv: false });
    expect(items[0]).toMatchObject({
      action: 'move',
      source: { record: { kcv: null, locator: { fingerprint: null } } },
    });
    expect(plan.head.fingerprinted).toBe(false);
    expect(plan.head.warnings.join()).toContain('the plan has no fingerprints');
  });

  test('the plan first uses methods that both devices have, then methods that distinguish the keys of the source', async () => {
    const { source } = await planned({
      source: { keys: [{ label: 'a' }], capabilities: { fingerprints: ['wrap-kw', 'mac', 'encrypt-ecb'] } },
      target: { capabilities: { fingerprints: ['mac', 'decrypt-ecb', 'wrap-kw'] } },
    });
    expect(source.calls.find((call) => call.method === 'inventory')?.query).toEqual({
      kcv: true,
      fingerprint: { salt: SALT, methods: ['mac', 'wrap-kw', 'encrypt-ecb'] },
    });
  });

  test('a fingerprint method that only the source supports does not allow a comparison', async () => {
    const { items } = await planned({
      source: {
        keys: [{ label: 'a', methods: ['encrypt-ecb'] }],
        capabilities: { fingerprints: ['mac', 'encrypt-ecb'] },
      },
      target: { capabilities: { fingerprints: ['mac'] } },
    });
    expect(items[0]).toMatchObject({
      action: 'block',
      source: { record: { locator: { fingerprint: { method: 'encrypt-ecb' } } } },
    });
  });

  test('devices without a common method block every key', async () => {
    const { items } = await planned({
      source: { keys: [{ label: 'a' }] },
      target: { capabilities: { fingerprints: [] } },
    });
    expect(items[0]?.action).toBe('block');
  });
});

describe('room on the target', () => {
  const keys = [{ label: 'a' }, { label: 'b' }, { label: 'c' }];

  test('keys for which the target has no room block, and the reason has the numbers', async () => {
    const { items } = await planned({ source: { keys }, target: { capabilities: { capacity: 4 } } });
    expect(actions(items)).toEqual(['move', 'move', 'block']);
    expect(items[2]?.reason).toBe(
      'no room on target: 4 free places, 2 of them for the prepare block, and 2 keys before this one; delete objects there or move fewer keys',
    );
  });

  test('the last free place can be used', async () => {
    const { items, plan } = await planned({ source: { keys }, target: { capabilities: { capacity: 5 } } });
    expect(actions(items)).toEqual(['move', 'move', 'move']);
    expect(plan.head.blocks).toEqual([]);
  });

  test('the plan blocks if there is no room for the keys of prepare', async () => {
    const { plan } = await planned({ source: { keys, capabilities: { capacity: 0 } } });
    expect(plan.head.blocks.join()).toContain('source has 0 free places, but the prepare block creates 1 key object');
  });
});
