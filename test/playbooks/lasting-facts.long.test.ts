/** Missing uses, destroyed keys, uncompared copies and left-out steps are named until the end. */
import { generateKeyPairSync } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { CheckDocument, PlanDocument } from '../../src/operations/report/documents.ts';
import { COMPARE, DELETE, MOVE, ownMove, ref, set, unwrap, WRAP } from '../support/playbooks/own-move.ts';

const ELSEWHERE = 'no data is under these keys, says the owner';
const without = (use: string) => [WRAP, unwrap({ attributes: { [use]: false, extractable: true } }), COMPARE];

describe('a use that a playbook has taken from the copies', () => {
  test('is no statement, and the check and the evidence name it', async () => {
    const fixture = await ownMove({ each: without('encrypt') });
    await fixture.runOwn();
    fixture.writeMigration();
    const sentence = '2 keys (pay-0001, pay-0002) cannot encrypt, because a playbook has disabled that';
    expect(await fixture.said(0, 'check')).toContain(sentence);
    const { grounds } = await fixture.json<CheckDocument>(0, 'check');
    expect(grounds).toMatchObject({ statements: 0, takenUses: [{ uses: ['encrypt'], keys: 2 }] });
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(join(fixture.dir, 'key.pem'), privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
    await fixture.exitsWith(0, 'evidence', '--all', '--key', 'key.pem', '--out', 'evidence');
    const pages = readdirSync(join(fixture.dir, 'evidence')).filter((name) => name.endsWith('.html'));
    expect(pages.map((name) => readFileSync(join(fixture.dir, 'evidence', name), 'utf8')).join()).toContain(sentence);
  });

  test('keeps the old key for unlisted data if no copy can decrypt', async () => {
    const fixture = await ownMove({ each: without('decrypt') });
    await fixture.runOwn();
    fixture.writeMigration({ inputs: { allow_lost: 'decrypt' } });
    expect(await fixture.said(5, 'check')).toMatch(/cannot decrypt, because its playbook.*elsewhere/);
    fixture.writeMigration({ inputs: { elsewhere: ELSEWHERE } });
    expect(await fixture.said(0, 'check')).toMatch(/and 1 statement\..*cannot decrypt, because a playbook/);
  });

  test('is among the sentences that the approvers of a destruction sign', async () => {
    const fixture = await ownMove({ each: without('encrypt') });
    await fixture.runOwn();
    fixture.writePlaybook({ each: [DELETE] });
    await fixture.exitsWith(0, 'plan', 'own.yaml', '--out', 'saved.plan');
    expect(readFileSync(join(fixture.dir, 'saved.plan'), 'utf8')).toMatch(/"grounds":\[.*cannot encrypt, because/);
  });

  test('blocks the deletion of the source in the same plan', async () => {
    const fixture = await ownMove({ each: [...without('decrypt'), DELETE] });
    expect(await fixture.said(3, 'plan', 'own.yaml')).toMatch(/cannot decrypt, because its playbook/);
  });
});

describe('the last line of a run and its report', () => {
  test.each([
    ['destroyed keys', [...MOVE, DELETE], '2 keys destroyed (pay-0001, pay-0002)', 'has destroyed the source key'],
    [
      'uncompared copies',
      [WRAP, unwrap(), { ...COMPARE, when: 'key.label == "pay-0001"' }],
      '1 copy not compared (pay-0002)',
      'has not compared the copy',
    ],
  ])('name %s', async (_, each, phrase, reason) => {
    const fixture = await ownMove({ each });
    expect(await fixture.said(0, 'run', 'own.yaml', '--yes')).toContain(`2 migrated, ${phrase}`);
    expect(await fixture.said(0, 'report', '--format', 'html')).toContain(phrase);
    expect(await fixture.said(0, 'report', '--format', 'csv')).toContain(reason);
    const { destroyed = [], uncompared = [] } = await fixture.json<Record<string, string[]>>(0, 'report');
    expect([...destroyed, ...uncompared]).toContain('pay-0002');
  });

  test('name neither after a plain move', async () => {
    const fixture = await ownMove({ each: MOVE });
    expect(await fixture.said(0, 'run', 'own.yaml', '--yes')).toMatch(/: 2 migrated run /);
  });
});

describe('a key whose move a condition leaves out', () => {
  const file = {
    id: 'file',
    do: 'file.write',
    with: { path: `${ref('key.label')}.bin`, data: ref('steps.wrapped.data') },
  };
  const reading = { id: 'is', do: 'source.get-attributes', with: { key: ref('key') } };
  const filesIn = (dir: string) => readdirSync(dir).filter((name) => name.endsWith('.bin'));

  test.each([
    ['the plan', 'key.label == "pay-0001"', 1],
    ['the plan, like all other keys', 'key.label == "none"', 0],
    ['the run', 'steps.is.label == "pay-0001"', 1],
  ])('in %s gets its file, and no other change', async (_, when, migrated) => {
    const each = [reading, WRAP, { ...unwrap(), when }, COMPARE, file, set('decrypt', false)];
    const fixture = await ownMove({ each, 'after-each': [set('encrypt', false)] });
    const [, before] = await fixture.keysOn('source');
    const status = await fixture.json(0, 'status', await fixture.runOwn());
    expect(status).toMatchObject({ summary: { migrated, skipped: 2 - migrated } });
    expect(filesIn(fixture.dir)).toEqual(['pay-0001.bin', 'pay-0002.bin']);
    expect((await fixture.keysOn('source'))[1]).toEqual(before);
    expect(await fixture.keysOn('target')).toHaveLength(migrated);
  });

  const SOME = [WRAP, file, { ...unwrap(), when: 'key.label == "pay-0001"' }, COMPARE, DELETE];

  test('has its file and the other steps in the plan, also in a saved one', async () => {
    const fixture = await ownMove({ each: SOME });
    const screen = await fixture.said(0, 'plan', 'own.yaml', '--out', 'saved.plan');
    expect(screen).toContain(
      'these steps will not run: copy, same, delete; these still run, to write files: wrapped, file',
    );
    const { items } = await fixture.json<PlanDocument>(0, 'plan', 'show', 'saved.plan');
    expect(items[1]).toMatchObject({ action: 'skip', effects: [{ fate: 'created', name: 'pay-0002.bin' }] });
    await fixture.exitsWith(0, 'run', 'saved.plan', '--yes');
    expect([filesIn(fixture.dir).length, await fixture.keysOn('source')]).toMatchObject([2, [{ label: 'pay-0002' }]]);
  });

  test('blocks nothing if its file cannot be written', async () => {
    const fixture = await ownMove({ each: SOME });
    writeFileSync(join(fixture.dir, 'pay-0002.bin'), 'mine');
    expect(await fixture.said(0, 'plan', 'own.yaml', '--items')).toContain('no file is written for it');
    await fixture.runOwn();
    expect(readFileSync(join(fixture.dir, 'pay-0002.bin'), 'utf8')).toBe('mine');
  });
});
