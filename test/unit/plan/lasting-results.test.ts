/** The rules for what a rollback keeps, without a device. */
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { readPlaybook } from '../../../src/operations/project/named-playbook.ts';
import { NameForecast } from '../../../src/plan/steps/lasting-names.ts';
import { keepingOf } from '../../../src/plan/steps/lasting-steps.ts';
import { SHIPPED } from '../../../src/playbook/shipped.ts';
import { type Locator, labelHex } from '../../../src/primitives/keys/key-record.ts';
import { aRecord } from '../../support/journal/report-journal.ts';

test('no shipped playbook has a copy that a rollback takes for a generated key', async () => {
  const source = { kind: 'key', record: aRecord('orders') } as const;
  const generating: string[] = [];
  for (const name of Object.keys(SHIPPED)) {
    const playbook = await readPlaybook(fileURLToPath(new URL(`../../../playbooks/${name}.yaml`, import.meta.url)));
    const steps = [...playbook.each, ...playbook.afterEach];
    const work = { source, called: steps, created: steps };
    if (playbook.over?.kind === 'keys' && keepingOf(playbook, work)?.yieldsTo === 'deletion') generating.push(name);
  }
  expect(generating).toEqual([]);
});

const OLD: Locator = { ...aRecord('orders').locator, label: labelHex('orders'), id: '01' };
const CONSENT = { allow_lost: 'name' };

test.each<[fate: 'kept' | 'deleted' | 'temporary', label: string | null, id: string, Record<string, string>, string?]>([
  ['kept', 'orders', '02', {}, 'taken'],
  ['kept', 'other', '01', {}, undefined],
  ['kept', null, '02', {}, 'maybe-taken'],
  ['kept', 'orders', '02', CONSENT, undefined],
  ['kept', 'orders', '01', CONSENT, 'taken'],
  ['deleted', 'orders', '02', {}, undefined],
  ['deleted', 'orders', '01', {}, 'taken'],
  ['temporary', 'orders', '01', {}, undefined],
])(
  'beside a %s key with the label %s and the id %s, and the inputs %j, a label is %s',
  (fate, label, id, inputs, cause) => {
    const names = new NameForecast<string>();
    names.noteChange('old', OLD, { name: 'label', value: 'former' }, 'renaming');
    names.noteCreated('new', { ...OLD, label: label && labelHex(label), id }, () => fate);
    expect(names.lastingChanges(inputs).get('renaming')).toBe(cause);
  },
);

test('a key that becomes unmodifiable keeps all its changes', () => {
  const names = new NameForecast<string>();
  for (const name of ['encrypt', 'modifiable']) names.noteChange('old', OLD, { name, value: false }, name);
  expect(names.lastingChanges({}).get('encrypt')).toBe('unmodifiable');
});
