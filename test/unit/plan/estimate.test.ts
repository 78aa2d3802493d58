import { join } from 'node:path';
import { expect, test } from 'vitest';
import { DEFAULT_QUOTAS } from '../../../src/adapters/kms/settings.ts';
import type { Capabilities } from '../../../src/device/adapter.ts';
import { estimate } from '../../../src/plan/forecast/estimate.ts';
import { mayRun } from '../../../src/plan/steps/preview-arguments.ts';
import type { Step } from '../../../src/playbook/model.ts';
import { loadPlaybook } from '../../../src/playbook/parse-playbook.ts';
import { REPOSITORY } from '../../support/cli/built-cli.ts';
import { ADAPTERS } from '../../support/engine/adapters.ts';
import { fakeDevice } from '../../support/engine/fake-device.ts';

const QUOTAS = { ...DEFAULT_QUOTAS, GetParametersForImport: 0.25 };

const estimateOf = (verify: string, keys = 100, capabilities: Partial<Capabilities> = {}, share = 1) => {
  const playbook = loadPlaybook(join(REPOSITORY, 'playbooks/cloudhsm-to-kms.yaml'), ADAPTERS);
  const account = fakeDevice({ role: 'account', capabilities: { rates: QUOTAS, ...capabilities } }).bound;
  const inputs = { prefix: 'payments-', alias_prefix: 'alias/', verify };
  const fields: Record<string, string | number | boolean> = { class: 'secret', type: 'aes', bits: 256 };
  const scope = { inputs, steps: {}, key: { ref: null, field: (name: string) => fields[name] } };
  const shareOf = (step: Step): number => (mayRun(step, scope) ? share : 0);
  return estimate(keys, playbook, { inputs, steps: {} }, new Map([['account', account]]), shareOf);
};
const secondsOf = (verify: string): number => estimateOf(verify).seconds;

test('steps that an input disables for every key cost no time', () => {
  // One call of GetParametersForImport in four seconds; the proof by another import takes two more calls for each key.
  expect(secondsOf('re-import')).toBe(1200);
  expect(secondsOf('functional')).toBe(400);
});

test('a step counts only for its share of the keys', () => {
  expect(estimateOf('re-import', 100, {}, 0.5).seconds).toBe(600);
});

test('the time to generate an RSA key pair counts, and the plan says so', () => {
  const playbook = loadPlaybook(join(REPOSITORY, 'playbooks/classic-to-cloudhsm.yaml'), ADAPTERS);
  const devices = new Map(['classic', 'cluster'].map((role) => [role, fakeDevice({ role, trust: 'hardware' }).bound]));
  const ofBits = (wrapping_bits: number) =>
    estimate(1, playbook, { inputs: { prefix: '', allow_lost: '', wrapping_bits }, steps: {} }, devices);
  expect(ofBits(2048)).toMatchObject({
    seconds: 2.1,
    inWords: expect.stringContaining('2 s to generate RSA key pairs'),
  });
  expect(ofBits(4096).seconds).toBe(32.1);
  expect(estimate(0, playbook, { inputs: {}, steps: {} }, devices).seconds).toBe(0);
});

test('keys wait until AWS KMS surely shows that their alias does not exist', () => {
  const settle = { reads: 5, intervalMs: 3000 };
  const rates = { GetParametersForImport: 10 };
  // The first key moves alone, and then the second. Each waits for four pauses of three seconds.
  const few = estimateOf('functional', 2, { settle, rates });
  expect(few.seconds).toBeCloseTo(2 * 12 + 2 * (12 / 16), 1);
  expect(few.inWords).toBe('2 keys: at least 26 s, because account shows changes late, and each key waits 12 s');
  // With many keys, the waiting times overlap.
  const many = estimateOf('functional', 1000, { settle });
  expect(many.seconds).toBe(4000 + 3 * 12);
  expect(many.inWords).toMatch(/limited by GetParametersForImport/);
});
