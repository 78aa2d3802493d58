import { expect, test } from 'vitest';
import { MOVE_ACTION_SPECS, READ_ACTIONS } from '../../../../src/adapters/pkcs11/actions/actions.ts';
import { PKCS11_ACTION_SPECS } from '../../../../src/adapters/pkcs11/jobs/jobs.ts';
import { adaptersNamed } from '../../../../src/operations/project/read-devices.ts';
import { actionsIn } from '../../../../src/playbook/actions.ts';
import { fromJson } from '../../../../src/playbook/source-tree.ts';

test('the core knows which actions only read, also those of jobs', () => {
  const reading = Object.values(PKCS11_ACTION_SPECS).filter(({ effect }) => effect === 'read');
  expect(READ_ACTIONS.toSorted()).toEqual(reading.map(({ name }) => name).sort());
});

test('the actions of a move are undone without a job, and stay when the jobs are loaded', () => {
  for (const spec of Object.values(MOVE_ACTION_SPECS)) {
    expect(PKCS11_ACTION_SPECS[spec.name]).toBe(spec);
    for (const { action } of spec.undo ?? []) expect(MOVE_ACTION_SPECS).toHaveProperty(action);
  }
});

test.each([
  ['a move', [{ do: 'hsm.wrap-key' }, { do: 'verify.same-key' }], false],
  ['a job in a group', [{ steps: [{ do: 'hsm.stop-encrypting' }] }], true],
  ['a job in a rollback', [{ do: 'hsm.unwrap-key', rollback: { do: 'hsm.set-attribute' } }], true],
  ['an action on files', [{ do: 'file.reencrypt' }], true],
  ['a misspelt action', [{ do: 'hsm.rewarp-key' }], true],
])('the steps decide whether adapters get their jobs: %s', async (_name, each, hasJobs) => {
  const names = ['pkcs11', 'luna-classic', 'cloudhsm'];
  const adapters = await adaptersNamed(names, undefined, actionsIn(fromJson({ each }, 'playbook')));
  for (const name of names) expect(adapters[name]?.actions['rewrap-key'] !== undefined, name).toBe(hasJobs);
});
