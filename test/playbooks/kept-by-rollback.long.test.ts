/** A plan says under "Cannot be undone" exactly which keys and names its rollback will keep. */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CKK, CKO } from '../../src/adapters/pkcs11/module/constants.ts';
import { isHarmless } from '../../src/cli/commands/plan.ts';
import type { PlanDocument, PlannedEffect } from '../../src/operations/report/documents.ts';
import { readPlanFile } from '../../src/plan/saved/plan-file.ts';
import { deleteFromHsm, inHsm } from '../sequences/device-keys.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import {
  COMPARE,
  FINALLY,
  MOVE,
  ownMove,
  ref,
  set,
  unwrap,
  WRAP,
  type WrittenStep,
} from '../support/playbooks/own-move.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const generate = (label: string, more: object = {}, device = 'source'): WrittenStep => ({
  id: 'fresh',
  do: `${device}.generate-key`,
  with: { type: 'aes', bits: 256, label, ...more },
});
const generatePair = (label: string): WrittenStep => ({
  do: 'source.generate-ec-key-pair',
  with: { curve: 'P-256', label },
});
const find = (name: string): WrittenStep => ({ id: 'found', do: 'source.find-key', with: { name } });
const named = (id: string, step: WrittenStep): WrittenStep => ({ ...step, id });
const only = (label: string): object => ({ from: 'source', where: `key.label == "${label}"` });

const LABEL = ref('key.label');
const RENAME = set('label', `${LABEL}.old`);
const RENAME_FOUND = named('aside', set('label', 'former', 'steps.found.key'));
const NEW_ID = set('id', `ff${ref('key.id')}`);
const CONSENT = { allow_lost: { type: 'string', default: 'name' } };
const DELETE_FRESH = { do: 'source.delete-key', with: { key: ref('steps.fresh.key') } };
const MOVE_FRESH = [
  generate('new', { extractable: true }),
  { ...WRAP, with: { ...WRAP.with, key: ref('steps.fresh.key') } },
];

type Fixture = Awaited<ReturnType<typeof ownMove>>;
type Blocks = Parameters<typeof ownMove>[0];

/** Counts the new keys and the changed attributes that are there after a rollback. */
type Kept = Readonly<Partial<Record<'keys' | 'label' | 'id' | 'encrypt', number>>>;

const ROWS: readonly (readonly [name: string, Blocks, Kept])[] = [
  ['a move', { each: MOVE }, {}],
  ['a new label and id', { each: [RENAME, set('id', `ff${ref('key.id')}`, 'steps.set_label.key')] }, {}],
  ['a temporary key under the former label', { each: [RENAME, generate(LABEL), DELETE_FRESH] }, {}],
  ['a generated key', { each: [generate(`${LABEL}.next`)] }, { keys: 2 }],
  ['a generated key beside a copy', { each: [...MOVE, generate(`${LABEL}.next`)] }, { keys: 4 }],
  ['a generated key in after-each', { each: MOVE, 'after-each': [generate(`${LABEL}.next`)] }, { keys: 4 }],
  [
    'a key that only one item gets',
    { each: [...MOVE, { ...generate('next'), when: 'key.label == "pay-0001"' }] },
    { keys: 2 },
  ],
  [
    'the copy of a generated key',
    {
      keys: only('pay-0001'),
      verify: 'weak',
      each: [...MOVE_FRESH, unwrap({ like: ref('steps.fresh.key') }), DELETE_FRESH],
    },
    { keys: 1 },
  ],
  [
    'a rotation',
    { each: [RENAME, set('encrypt', false, 'steps.set_label.key'), generate(LABEL)] },
    { keys: 2, label: 2 },
  ],
  [
    'a rotation of one key',
    { each: [RENAME, { ...generate(LABEL), when: 'key.label == "pay-0002"' }] },
    { keys: 1, label: 1 },
  ],
  [
    'a rotation that renames its new key last',
    { each: [generate(`${LABEL}.next`), RENAME, named('live', set('label', LABEL, 'steps.fresh.key'))] },
    { keys: 2, label: 2 },
  ],
  [
    'a rotation that shifts an earlier generation',
    {
      keys: only('pay-0001'),
      each: [
        find('pay-0002'),
        RENAME_FOUND,
        set('label', 'pay-0002'),
        set('encrypt', false, 'steps.set_label.key'),
        generate(LABEL),
      ],
    },
    { keys: 1, label: 2 },
  ],
  [
    'a shift without a new key',
    { keys: only('pay-0001'), each: [find('pay-0002'), RENAME_FOUND, set('label', 'pay-0002')] },
    {},
  ],
  ['a rotation with consent to shared labels', { inputs: CONSENT, each: [RENAME, generate(LABEL)] }, { keys: 2 }],
  ['a rotation by id', { each: [NEW_ID, generate(`${LABEL}.next`, { id: ref('key.id') })] }, { keys: 2, id: 2 }],
  ['a pair under the label of a secret key', { each: [RENAME, generatePair(LABEL)] }, { keys: 4 }],
  ['the former label on another device', { each: [RENAME, generate(LABEL, {}, 'target')] }, { keys: 2 }],
  [
    'a rotation whose new key comes from finally',
    { each: [RENAME], finally: [...FINALLY, generate('pay-0002')] },
    { keys: 1, label: 1 },
  ],
  [
    'a rename in prepare',
    { keys: only('pay-0001'), prepare: [find('pay-0002'), RENAME_FOUND], each: [generate('pay-0002')] },
    { keys: 1, label: 1 },
  ],
  ['a key from prepare', { prepare: [generate('once')], each: MOVE }, { keys: 1 }],
  [
    'a copy that nobody can delete',
    { each: [WRAP, unwrap({ 'allow-undeletable': true, attributes: { destroyable: false } }), COMPARE] },
    { keys: 2 },
  ],
];

const withoutZeros = (counts: Kept): Kept =>
  Object.fromEntries(Object.entries(counts).filter(([, count]) => count > 0));

function announcedIn({ effects = [] }: PlanDocument): Kept {
  const sum = (test: (effect: PlannedEffect) => boolean): number =>
    effects.filter((effect) => effect.outlastsRollback && test(effect)).reduce((all, { count }) => all + count, 0);
  const changes = (name: string): number => sum(({ attribute }) => attribute === name);
  const keys = sum(({ fate }) => fate === 'created');
  return withoutZeros({ keys, label: changes('label'), id: changes('id'), encrypt: changes('encrypt') });
}

/** The check value stands for one key, whatever its name is. */
async function keysIn(fixture: Fixture) {
  type Listed = { keys: { kcv: string | null; label: string; id: string; attributes: { encrypt?: boolean } }[] };
  const [source, target] = [
    await fixture.json<Listed>(0, 'keys', 'source'),
    await fixture.json<Listed>(0, 'keys', 'target'),
  ];
  const keys = source.keys.map(({ kcv, label, id, attributes }) => ({ kcv, label, id, encrypt: attributes.encrypt }));
  return { keys, count: keys.length + target.keys.length };
}

/** Compares the plan with the devices after its run and its rollback. Returns what the rollback has kept. */
async function keptBy(fixture: Fixture): Promise<Kept> {
  const plan = await fixture.json<PlanDocument>(0, 'plan', 'own.yaml');
  const before = await keysIn(fixture);
  const { run } = await fixture.json<{ run: string }>(0, 'run', 'own.yaml', '--yes', '--allow-plaintext');
  await fixture.run('rollback', run, '--yes');
  const after = await keysIn(fixture);
  const changes = (name: 'label' | 'id' | 'encrypt'): number =>
    before.keys.filter((key) => after.keys.find(({ kcv }) => kcv === key.kcv)?.[name] !== key[name]).length;
  const keys = after.count - before.count;
  const kept = withoutZeros({ keys, label: changes('label'), id: changes('id'), encrypt: changes('encrypt') });
  expect(announcedIn(plan)).toEqual(kept);
  const isAnnounced = plan.cannotBeUndone?.some((sentence) => sentence.includes('A rollback'));
  expect(isAnnounced).toBe(Object.keys(kept).length > 0);
  return kept;
}

test.each(everyNth(2, ROWS))('%s', async (_, blocks, kept) => {
  expect(await keptBy(await ownMove(blocks))).toEqual(kept);
});

test.each([
  ['agrees to a renaming', [RENAME], true],
  ['does not agree to a rotation', [RENAME, generate(LABEL)], false],
])('on a simulator, Enter %s', async (_, each, isEnterYes) => {
  const fixture = await ownMove({ each });
  await fixture.exitsWith(0, 'plan', 'own.yaml', '--out', 'own.plan');
  expect(isHarmless((await readPlanFile(join(fixture.dir, 'own.plan'))).head)).toBe(isEnterYes);
});

test('a second rollback restores the labels after somebody has deleted the new keys', async () => {
  const fixture = await ownMove({ each: [RENAME, generate(LABEL)] });
  const before = await keysIn(fixture);
  const run = await fixture.runOwn();
  expect(await fixture.said(3, 'rollback', run, '--yes')).toContain('the new key of step fresh is the only copy');
  for (const { label } of before.keys) deleteFromHsm(join(fixture.dir, 'source'), label);
  await fixture.exitsWith(0, 'rollback', run, '--yes');
  expect(await keysIn(fixture)).toEqual(before);
});

test('a rotation to an imported key', async () => {
  const importing = {
    do: 'source.import-key',
    exposes: 'plaintext',
    with: { path: 'next.key', type: 'aes', label: LABEL },
  };
  const fixture = await ownMove({ keys: only('pay-0001'), verify: 'weak', each: [RENAME, importing] });
  writeFileSync(join(fixture.dir, 'next.key'), randomBytes(32), { mode: 0o600 });
  expect(await keptBy(fixture)).toEqual({ keys: 1, label: 1 });
});

const NO_CIPHER = { ENCRYPT: false, DECRYPT: false, SIGN: false, VERIFY: false, WRAP: false, UNWRAP: false };

test.each<[string, Blocks, Parameters<typeof template>[0]]>([
  [
    'nobody can delete',
    { each: [WRAP, unwrap({ 'allow-undeletable': true }), COMPARE] },
    { ENCRYPT: true, DESTROYABLE: false },
  ],
  ['nothing can compare', { verify: 'weak', each: MOVE }, { ...NO_CIPHER, DERIVE: true }],
])('the copy of a key that %s', async (_, blocks, attributes) => {
  const fixture = await ownMove(blocks);
  const key = { CLASS: CKO.SECRET_KEY, KEY_TYPE: CKK.AES, VALUE: randomBytes(32), LABEL: 'pay-0003', ID: Buffer.of(3) };
  await inHsm(join(fixture.dir, 'source'), ({ module, session }) =>
    module.C_CreateObject(
      session,
      template({ ...key, TOKEN: true, SENSITIVE: true, EXTRACTABLE: true, ...attributes }),
    ),
  );
  expect(await keptBy(fixture)).toEqual({ keys: 1 });
});

soakTest('the screen, the page and the approvers have the sentences of the JSON', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('pay-', 2);
  const each = [{ ...RENAME, approval: { quorum: 2 } }, generate(LABEL)];
  const playbook = { keyferry: 1, playbook: 'own', devices: { source: 'pkcs11' }, keys: { from: 'source' }, each };
  fixture.write('own.yaml', JSON.stringify(playbook));
  const { cannotBeUndone = [] } = await fixture.json<PlanDocument>(0, 'plan', 'own.yaml');
  const parts = ['A rollback will not restore the earlier label', 'A rollback keeps 2 new keys on source'];
  expect(cannotBeUndone).toEqual(parts.map((part) => expect.stringContaining(part)));
  const { run } = await fixture.json<{ run: string }>(4, 'run', 'own.yaml', '--yes');
  await fixture.json(0, 'approval-request', run, '--out', 'texts');
  const [text = ''] = readdirSync(join(fixture.dir, 'texts')).filter((name) => name.includes('admin1'));
  const views = [
    await screenOf(fixture, 'plan', 'own.yaml'),
    await screenOf(fixture, 'plan', 'own.yaml', '--format', 'html'),
    readFileSync(join(fixture.dir, 'texts', text), 'utf8').replace(/\s+/g, ' '),
  ];
  for (const view of views) for (const part of parts) expect(view).toMatch(new RegExp(`Cannot be undone.*${part}`));
});
