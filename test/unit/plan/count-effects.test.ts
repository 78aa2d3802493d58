import { expect, test } from 'vitest';
import type { ActionSpec } from '../../../src/device/action-spec.ts';
import { changes } from '../../../src/device/kit/predictions.ts';
import { effectLines } from '../../../src/records/plans/effects.ts';
import { planned, theFakes } from '../../support/playbooks/plan-making.ts';
import { anAction, aPlaybook, aStep, theKey } from '../../support/playbooks/plan-playbook.ts';

async function effectsOfExternal(spec: ActionSpec): Promise<readonly string[]> {
  const fakes = theFakes({ source: { keys: [{ label: 'a' }] } });
  Object.assign(fakes.source.bound.settings, { plugIn: { release: 'acme 1.0.0' } });
  const each = [aStep('source', spec, { with: { key: theKey } })];
  const { plan } = await planned({ fakes, playbook: aPlaybook({ prepare: [], canary: null, each, finally: [] }) });
  return effectLines(plan.head.effects);
}

test('a plan does not guess what an action of an external adapter does', async () => {
  expect(await effectsOfExternal(anAction('polish', 'change'))).toEqual([
    'Not predicted on source: 1 call (polish): polish of the test',
  ]);
});

test('an external adapter can predict its action', async () => {
  const spec = anAction('polish', 'change', { predict: ({ key }) => [changes('key', key, 'Polish it')] });
  expect(await effectsOfExternal(spec)).toEqual(['Changed on source: 1 key (a): Polish it']);
});
