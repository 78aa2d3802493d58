import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { BoundDevice } from '../../../src/device/adapter.ts';
import { readPlaybook } from '../../../src/operations/project/named-playbook.ts';
import { lockedDevices, routeProblems, routesOf, usableMechanisms } from '../../../src/plan/steps/routes.ts';
import { ACTIONS, aPlaybook, aStep, literal } from '../../support/playbooks/plan-playbook.ts';
import { PLAYBOOKS, PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';

describe('the wrapping mechanisms that a playbook can use', () => {
  test.each([
    ['classic-to-cloudhsm', {}, ['rsa-oaep-sha1']],
    ['hsm-to-hsm', { oaep: 'rsa-oaep-sha256' }, ['rsa-oaep-sha256', 'aes-kwp']],
    ['split-wrap-roles', {}, ['aes-kwp']],
  ])('are those that %s names', async (name, inputs, mechanisms) => {
    const playbook = await readPlaybook(join(PLAYBOOKS, `${name}.yaml`));
    expect(usableMechanisms(playbook, inputs)?.toSorted()).toEqual(mechanisms.toSorted());
  });

  test.each([
    ['cloudhsm-to-kms', 'the mechanism depends on the key'],
    ['import-plaintext-key', 'the device chooses the mechanism for a key in plaintext'],
  ])('can be any in %s, because %s', async (name) => {
    const playbook = await readPlaybook(join(PLAYBOOKS, `${name}.yaml`));
    expect(usableMechanisms(playbook, {})).toBeUndefined();
  });

  test('include those of a rollback', () => {
    const rollback = {
      target: 'source',
      action: 'wrap-key',
      spec: ACTIONS.wrap,
      with: { mechanism: literal('aes-kw') },
    };
    const step = aStep('source', ACTIONS.generate, { rollback });
    expect(usableMechanisms(aPlaybook({ each: [step] }), {})).toContain('aes-kw');
  });
});

test.each([
  ['hsm-to-hsm', ['target']],
  ['store-certificates', ['target']],
  ['retire-keys-1-stop-encrypting', ['source']],
  ['retire-keys-3-destroy', ['source']],
])('%s keeps other runs away from %s', async (name, expected) => {
  const devices = new Map(['source', 'target'].map((role) => [role, { role } as BoundDevice]));
  const playbook = await readPlaybook(join(PLAYBOOKS, `${name}.yaml`));
  expect(lockedDevices(playbook, devices).map(({ role }) => role)).toEqual(expected);
});

test.each([
  ['', '', 1],
  [', mechanism: aes-kwp', '', 0],
  ['', ', mechanism: aes-kwp', 0],
])('a wrapped key from a file needs a mechanism in file.read%s or unwrap-key%s', async (read, unwrap, count) => {
  const fixture = new PlaybookFixture();
  fixture.write(
    'unwrap.yaml',
    `keyferry: 1
playbook: unwrap-file
title: Unwrap a key from a file
devices: { source: pkcs11 }
keys: { from: source }
each:
  - { id: wrapped, do: file.read, with: { path: key.bin, as: wrapped-key${read} } }
  - id: new
    do: source.unwrap-key
    with: { wrapped-key: "\${{ steps.wrapped.data }}", unwrapping-key: "\${{ key }}", like: "\${{ key }}", new-id: true${unwrap} }
`,
  );
  const routes = routesOf(await readPlaybook(join(fixture.dir, 'unwrap.yaml')));
  const problems = routes.flatMap((route) => routeProblems(route, { inputs: {}, steps: {} }, new Map()));
  expect(problems.filter(({ reason }) => reason.includes('add mechanism:'))).toHaveLength(count);
});
