/** A backup names the keys that a forgotten retirement may have weakened. */
import { expect, test } from 'vitest';
import { weakBackupWarnings } from '../../../src/plan/retirement/switched-off-keys.ts';
import type { Playbook } from '../../../src/playbook/model.ts';
import type { PlanItem } from '../../../src/records/plans/model.ts';

const playbookFor = (establishes: string) => ({ finally: [{ spec: { establishes } }] }) as unknown as Playbook;

function item(name: string, keyClass: string, encrypt: boolean, decrypt = true): PlanItem {
  const locator = { class: keyClass, id: '', label: Buffer.from(name).toString('hex') };
  return { action: 'move', source: { kind: 'key', record: { locator, attributes: { encrypt, decrypt } } } } as PlanItem;
}

test('only a backup names each secret key that can decrypt but not encrypt', () => {
  const weak = ['a', 'b', 'c', 'd', 'e'].map((name) => item(name, 'secret', false));
  const others = [item('whole', 'secret', true), item('mac', 'secret', false, false), item('rsa', 'private', false)];
  expect(weakBackupWarnings(playbookFor('backup'), [...others, ...weak])).toEqual([
    expect.stringMatching(/^5 of these keys can decrypt but not encrypt.*: a, b, c, d, e;/),
  ]);
  expect(weakBackupWarnings(playbookFor('backup'), others)).toEqual([]);
  expect(weakBackupWarnings(playbookFor('packed'), weak)).toEqual([]);
});
