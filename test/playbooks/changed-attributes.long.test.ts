/** A change of an attribute is an effect like a deletion: the plan names it, and it is restored or called final. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { PlanDocument } from '../../src/operations/report/documents.ts';
import { startCli } from '../support/cli/built-cli.ts';
import { COMPARE, DELETE, FINALLY, MOVE, ownMove, ref, set, unwrap, WRAP } from '../support/playbooks/own-move.ts';
import { everyNth } from '../support/runner/sizes.ts';

const LOCK = set('extractable', false);
const RENAME = set('label', `OLD-${ref('key.label')}`);
const FIND = { id: 'found', do: 'source.find-key', with: { name: 'pay-0001' } };
const CANARY = { do: 'source.generate-key', with: { type: 'aes', bits: 256, label: 'canary', extractable: true } };
/** Only the run can know that this check fails. */
const FAILING = { do: 'target.require-attribute', with: { key: ref('steps.copy.key'), name: 'trusted' } };
const FIRST_ONLY = 'key.label == "pay-0001"';

describe('a lock of the source key', () => {
  test.each([
    ['before the wrap', [LOCK, ...MOVE]],
    ['before the unwrap', [WRAP, LOCK, unwrap(), COMPARE]],
    ['before the comparison', [WRAP, unwrap(), LOCK, COMPARE]],
    ['without a comparison', [WRAP, unwrap(), LOCK]],
    ['to trusted keys, before the wrap', [set('wrap-with-trusted', true), ...MOVE]],
    ['to trusted keys, before the comparison', [WRAP, unwrap(), set('wrap-with-trusted', true), COMPARE]],
    [
      'through the output of another change',
      [set('derive', true), set('extractable', false, 'steps.set_derive.key'), ...MOVE],
    ],
  ])('%s is refused before anything changes', async (_, each) => {
    const fixture = await ownMove({ each });
    const before = await fixture.keysOn('source');
    expect(await fixture.said(2, 'validate', '--strict', 'own.yaml')).toContain('could be stranded');
    expect(await fixture.said(3, 'run', 'own.yaml', '--yes')).toMatch(
      /could be stranded.*0 of 2 keys will move, 2 blocked/,
    );
    expect(await fixture.keysOn('source')).toEqual(before);
  });

  test('blocks only the key whose comparison a condition leaves out', async () => {
    const fixture = await ownMove({ each: [WRAP, unwrap(), { ...COMPARE, when: FIRST_ONLY }, LOCK] });
    const { items } = await fixture.json<PlanDocument>(3, 'plan', 'own.yaml');
    expect(items.map(({ action }) => action)).toEqual(['move', 'block']);
  });

  test('may stand between the comparison and a file with the wrapped key', async () => {
    const write = { do: 'file.write', with: { path: `${ref('key.label')}.bin`, data: ref('steps.wrapped.data') } };
    const fixture = await ownMove({ each: [...MOVE, LOCK, write] });
    expect(await fixture.said(0, 'run', 'own.yaml', '--yes')).toContain('2 migrated');
  });

  test('in prepare blocks the wrap of that key', async () => {
    const fixture = await ownMove({ prepare: [FIND, set('extractable', false, 'steps.found.key')], each: MOVE });
    const screen = await fixture.said(3, 'plan', 'own.yaml');
    expect(screen).toMatch(
      /Cannot be undone (?:.* )?- Changed on source: 1 secret key \(pay-0001\): set extractable to false/,
    );
    expect(screen).toMatch(/pay-0001.*not extractable \(after step set_extractable has set extractable to false\)/);
  });

  test('is refused by the run if only the run knows that the comparison is left out', async () => {
    const reading = { id: 'is', do: 'target.get-attributes', with: { key: ref('steps.copy.key') } };
    const each = [WRAP, unwrap(), reading, { ...COMPARE, when: 'steps.is.label == ""' }, LOCK];
    const fixture = await ownMove({ each });
    const before = await fixture.keysOn('source');
    await fixture.runOwn(1);
    expect((await fixture.run('report', '--format', 'csv')).stdout).toContain('could be stranded');
    expect(await fixture.keysOn('source')).toEqual(before);
  });

  test('in after-each spares a key that has failed', async () => {
    const each = [...MOVE, { ...FAILING, when: 'key.label == "pay-0002"' }];
    const fixture = await ownMove({ each, 'after-each': [LOCK] });
    await fixture.runOwn(1);
    expect((await fixture.keysOn('source')).map(({ attributes }) => attributes.extractable)).toEqual([false, true]);
  });

  test('after the proof is announced, and a rollback keeps the copy but restores the rest', async () => {
    const fixture = await ownMove({ each: [...MOVE, set('decrypt', false), LOCK] });
    await fixture.exitsWith(0, 'validate', '--strict', 'own.yaml');
    const plan = await fixture.said(0, 'plan', 'own.yaml');
    expect(plan).toMatch(
      /Cannot be undone (?:.* )?- Changed on source: 2 secret keys .*: set extractable to false\. Such a key/,
    );
    expect(plan).not.toMatch(/Cannot be undone(?:(?! Notes ).)*set decrypt/);
    const screen = await fixture.said(1, 'rollback', await fixture.runOwn(), '--yes');
    expect(screen).toContain('its source key can no longer be exported');
    expect(await fixture.keysOn('target')).toHaveLength(2);
    for (const { attributes } of await fixture.keysOn('source'))
      expect(attributes).toMatchObject({ decrypt: true, extractable: false });
  });

  test('keeps the copy if a later step fails', async () => {
    const fixture = await ownMove({ each: [...MOVE, LOCK, { ...FAILING, when: FIRST_ONLY }] });
    await fixture.runOwn(1);
    expect((await fixture.keysOn('target')).map(({ label }) => label)).toContain('pay-0001');
  });
});

describe('a step that finds the key of another item', () => {
  const found = { ...FIND, with: { name: 'pay-0002' } };
  const LOSSES = [
    ['locks', set('extractable', false, 'steps.found.key')],
    ['destroys', { ...DELETE, with: { key: ref('steps.found.key') } }],
  ] as const;

  describe.each(LOSSES)('and %s it', (_, loss) => {
    test.each([
      ['in prepare', { prepare: [found, loss], each: MOVE }],
      ['for the first item', { each: [...MOVE, found, loss] }],
      [
        'in finally, after a condition has left it out',
        { each: [{ ...WRAP, when: FIRST_ONLY }, unwrap(), COMPARE], finally: [found, loss, ...FINALLY] },
      ],
    ])('%s blocks the whole plan', async (_, blocks) => {
      const fixture = await ownMove(blocks);
      const before = await fixture.keysOn('source');
      expect(await fixture.said(3, 'run', 'own.yaml', '--yes', '--skip-blocked')).toMatch(
        /the key pay-0002, which has no proven copy by then/,
      );
      expect([await fixture.keysOn('source'), await fixture.keysOn('target')]).toEqual([before, []]);
    });

    test('in finally is left out if that item has failed', async () => {
      const each = [...MOVE, { ...FAILING, when: `!(${FIRST_ONLY})` }];
      const fixture = await ownMove({ each, finally: [found, loss, ...FINALLY] });
      const before = await fixture.keysOn('source');
      expect(await fixture.said(1, 'run', 'own.yaml', '--yes')).toContain('so the step is left out');
      expect(await fixture.keysOn('source')).toEqual(before);
    });

    test('in finally runs after the comparison, and the plan names the key', async () => {
      const fixture = await ownMove({ each: MOVE, finally: [found, loss, ...FINALLY] });
      expect(await fixture.said(0, 'run', 'own.yaml', '--yes')).toMatch(
        /Cannot be undone (?:.* )?- \w+ on source: 1 secret key \(pay-0002\)/,
      );
      const exportable = (await fixture.keysOn('source')).filter(({ attributes }) => attributes.extractable);
      expect(exportable.map(({ label }) => label)).toEqual(['pay-0001']);
    });
  });
});

describe('the plan', () => {
  test.each(
    everyNth(2, [
      ['a change back to exportable', [LOCK, { ...set('extractable', true), id: 'back' }], /never lets/],
      ['a change of an unmodifiable key', [set('modifiable', false), set('decrypt', false)], /not modifiable/],
      ['a key under its former label', [RENAME, ...MOVE], /would not find its key.*steps.set_label.key/],
      [
        'a check that the change breaks',
        [set('decrypt', false), { do: 'source.require-attribute', with: { key: ref('key'), name: 'decrypt' } }],
        /not decrypt \(after step/,
      ],
      ['a deletion that the change prevents', [...MOVE, set('destroyable', false), DELETE], /could not destroy/],
    ]),
  )('blocks %s', async (_, each, reason) => {
    expect(await (await ownMove({ each })).said(3, 'plan', 'own.yaml')).toMatch(reason);
  });

  test('accepts a check that only the change lets pass', async () => {
    const check = { do: 'source.require-attribute', with: { key: ref('key'), name: 'derive' } };
    await (await ownMove({ each: [set('derive', true), check, ...MOVE] })).runOwn();
  });

  test('names the new label of each key, and keeps one line for all', async () => {
    const { effects, items } = await (await ownMove({ each: [RENAME] })).json<PlanDocument>(0, 'plan', 'own.yaml');
    expect(effects?.filter(({ fate }) => fate === 'changed')).toMatchObject([{ count: 2, attribute: 'label' }]);
    expect(items.map((item) => item.effects?.[0]?.how)).toEqual([1, 2].map((n) => `set label to "OLD-pay-000${n}"`));
  });

  test('calls a use final on a device that does not enable it again', async () => {
    const fixture = await ownMove({ each: [set('decrypt', false)] }, { defects: ['one-way-usage'] });
    expect(await fixture.said(0, 'plan', 'own.yaml')).toMatch(
      /Cannot be undone .*set decrypt to false\. source has refused/,
    );
    expect(await fixture.said(1, 'rollback', await fixture.runOwn(), '--yes')).toContain(
      'could not set decrypt to true',
    );
  });

  test('announces the destruction of a key that another step has returned', async () => {
    const each = [...MOVE, RENAME, { ...DELETE, with: { key: ref('steps.set_label.key') } }];
    const screen = await (await ownMove({ each })).said(0, 'run', 'own.yaml', '--yes');
    expect(screen).toMatch(/Cannot be undone (?:.* )?- Destroyed on source: 2 secret keys/);
    expect(screen).toMatch(/Done in .* 2 keys destroyed \(OLD-pay-000/);
  });
});

describe('a rollback', () => {
  const all = ['encrypt', 'decrypt', 'wrap', 'unwrap', 'sign', 'verify'].map((use) => set(use, false));
  test.each(
    everyNth(2, [
      ['a use', { each: [set('decrypt', false)] }],
      ['a use, and deletes the copies', { each: [...MOVE, set('decrypt', false)] }],
      ['all uses, and deletes the copies', { each: [...MOVE, ...all] }],
      ['a label and an id', { each: [...MOVE, RENAME, set('id', `ff${ref('key.id')}`, 'steps.set_label.key')] }],
      ['a label that the canary got too', { canary: CANARY, each: [...MOVE, RENAME] }],
      ['a change in prepare', { prepare: [FIND, set('decrypt', false, 'steps.found.key')], each: MOVE }],
      ['a key that every item changes', { prepare: [FIND], each: [...MOVE, set('derive', true, 'steps.found.key')] }],
      [
        'nothing on a copy that was renamed',
        { each: [...MOVE, set('label', `new-${ref('key.label')}`, 'steps.copy.key', 'target')] },
      ],
      ['nothing on a copy that lost a use', { each: [...MOVE, set('decrypt', false, 'steps.copy.key', 'target')] }],
    ]),
  )('restores %s', async (_, blocks) => {
    const fixture = await ownMove(blocks);
    const before = await fixture.keysOn('source');
    const run = await fixture.runOwn();
    const state = async () => [await fixture.keysOn('source'), await fixture.keysOn('target')];
    expect(await state()).not.toEqual([before, []]);
    await fixture.exitsWith(0, 'rollback', run, '--yes');
    expect(await state()).toEqual([before, []]);
    expect(await fixture.said(0, 'rollback', run, '--yes')).toContain('nothing to roll back');
  });

  test('leaves a value that the key had before the run', async () => {
    const fixture = await ownMove({ each: [{ ...set('decrypt', false), when: FIRST_ONLY }] });
    await fixture.runOwn();
    const before = await fixture.keysOn('source');
    fixture.writePlaybook({ each: [set('decrypt', false)] });
    await fixture.exitsWith(0, 'rollback', await fixture.runOwn(), '--yes');
    expect(await fixture.keysOn('source')).toEqual(before);
  });

  test('does not change another key that has taken the name', async () => {
    const fixture = await ownMove({ each: [set('derive', true)] });
    const run = await fixture.runOwn();
    fixture.writePlaybook({ inputs: { without_successor: { type: 'boolean', default: true } }, each: [DELETE] });
    await fixture.runOwn();
    const generate = { type: 'aes', bits: 256, label: 'pay-0001', attributes: { derive: true, encrypt: true } };
    const id = JSON.parse((await fixture.run('report', run, '--json')).stdout).items[0].source.locator.id;
    fixture.writePlaybook({ keys: undefined, prepare: [{ do: 'source.generate-key', with: { ...generate, id } }] });
    await fixture.runOwn();
    expect(await fixture.said(3, 'rollback', run, '--yes')).toContain('renamed or replaced it');
    expect(await fixture.keysOn('source')).toMatchObject([{ attributes: { derive: true } }]);
  });

  test('enables no use against a later retirement', async () => {
    const fixture = await ownMove({ each: [...MOVE, set('encrypt', false)] });
    const run = await fixture.runOwn();
    fixture.writeMigration();
    await fixture.exitsWith(0, 'retire', '--step', '1', '--yes');
    const retired = await fixture.keysOn('source');
    expect(await fixture.said(3, 'rollback', run, '--yes')).toMatch(
      /encrypt stays as it is, because run \S+ has retired/,
    );
    expect([await fixture.keysOn('source'), (await fixture.keysOn('target')).length]).toEqual([retired, 2]);
  });

  test('enables no use against a step 1 that has found nothing to do for this key', async () => {
    const each = [set('encrypt', false), set('wrap', false), set('sign', false)];
    const fixture = await ownMove({ keys: { from: 'source', where: FIRST_ONLY }, each });
    fixture.writeMigration();
    await fixture.exitsWith(0, 'migrate', '--yes');
    const run = await fixture.runOwn();
    expect(await fixture.said(0, 'retire', '--step', '1', '--yes')).toContain('1 key now only decrypts');
    const retired = await fixture.keysOn('source');
    expect(await fixture.said(3, 'rollback', run, '--yes')).toContain('has retired the key');
    expect(await fixture.keysOn('source')).toEqual(retired);
  });

  test('that keeps all copies does not call itself complete', async () => {
    const fixture = await ownMove({ each: [...MOVE, set('encrypt', false), LOCK] });
    expect(await fixture.said(1, 'rollback', await fixture.runOwn(), '--yes')).toMatch(
      /keep \d keys? .*pay-0001.* Partly rolled back/,
    );
  });
});

test('a failed item gets its attributes back, and leaves no renamed copy', async () => {
  const onCopy = set('label', 'renamed', 'steps.copy.key', 'target');
  const failing = { ...FAILING, with: { ...FAILING.with, key: ref('steps.on_copy.key') } };
  const each = [...MOVE, set('decrypt', false), RENAME, { ...onCopy, id: 'on_copy' }, failing];
  const fixture = await ownMove({ keys: { from: 'source', where: FIRST_ONLY }, each });
  const before = await fixture.keysOn('source');
  await fixture.runOwn(1);
  await fixture.run('cancel', '--yes');
  expect([await fixture.keysOn('source'), await fixture.keysOn('target')]).toEqual([before, []]);
});

describe('after a kill', () => {
  const kill = (dir: string, kind: 'intent' | 'item', ...args: string[]) => {
    const entry = kind === 'intent' ? { kind, action: 'set-attribute', isStored: true as const } : { kind };
    return startCli([...args, '--yes'], { cwd: dir, signals: [{ signal: 'SIGKILL', nth: 1, ...entry }] }).result;
  };

  test.each(
    everyNth(2, [
      ['a lock', [LOCK], { attributes: { extractable: false } }],
      ['a new label of its copy', [set('label', `new-${ref('key.label')}`, 'steps.copy.key', 'target')], {}],
      ['a new label', [RENAME], { label: expect.stringMatching(/^OLD-/) }],
      [
        'the loss of all uses',
        ['encrypt', 'decrypt', 'sign', 'wrap', 'unwrap'].map((use) => set(use, false)),
        { attributes: { unwrap: false } },
      ],
    ]),
  )('a resume finishes a key after %s', async (_, changes, changed) => {
    const fixture = await ownMove({ each: [...MOVE, ...changes] });
    expect((await kill(fixture.dir, 'item', 'run', 'own.yaml')).signal).toBe('SIGKILL');
    expect(await fixture.said(0, 'resume', 'latest')).toMatch(/Done in .*: 2 migrated run /);
    expect(await fixture.keysOn('source')).toMatchObject([changed, changed]);
    expect(await fixture.keysOn('target')).toHaveLength(2);
  });

  test('a rollback goes on, and restores every attribute', async () => {
    const fixture = await ownMove({ each: [...MOVE, set('decrypt', false), RENAME] });
    const before = await fixture.keysOn('source');
    const run = await fixture.runOwn();
    expect((await kill(fixture.dir, 'intent', 'rollback', run)).signal).toBe('SIGKILL');
    await fixture.exitsWith(0, 'resume', run);
    expect([await fixture.keysOn('source'), await fixture.keysOn('target')]).toEqual([before, []]);
  });
});

describe('migrate', () => {
  test.each([
    ['disables a use', { each: [...MOVE, set('decrypt', false)] }],
    ['does so in after-each', { each: MOVE, 'after-each': [set('encrypt', false)] }],
    ['does so in prepare', { prepare: [FIND, set('decrypt', false, 'steps.found.key')], each: MOVE }],
    [
      'retires in after-each',
      { each: MOVE, 'after-each': [{ do: 'source.stop-encrypting', with: { key: ref('key') } }] },
    ],
    ['deletes a renamed key', { each: [...MOVE, RENAME, { ...DELETE, with: { key: ref('steps.set_label.key') } }] }],
  ])('blocks a move that %s', async (_, blocks) => {
    const fixture = await ownMove(blocks);
    const before = await fixture.keysOn('source');
    fixture.writeMigration({ playbooks: { move: './own.yaml' } });
    expect(await fixture.said(3, 'migrate', '--yes')).toContain('which migrate never does');
    expect([await fixture.keysOn('source'), await fixture.keysOn('target')]).toEqual([before, []]);
  });

  test('takes a lock after the proof, and its page says so', async () => {
    const fixture = await ownMove({ each: [...MOVE, LOCK] });
    fixture.writeMigration({ playbooks: { move: './own.yaml' } });
    expect(await fixture.said(0, 'migrate', '--html', 'plan.html')).toMatch(
      /Cannot be undone (?:.* )?- Changed on source/,
    );
    const page = readFileSync(join(fixture.dir, 'plan.html'), 'utf8');
    expect(page).toContain('These attributes of its keys are changed: extractable.');
    expect(page).toContain('Such a key can never be exported again');
    expect(await fixture.said(0, 'migrate', '--yes')).toContain('source can go');
  });
});
