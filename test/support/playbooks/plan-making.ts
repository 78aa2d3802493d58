/** Makes plans with a source and a target of fake keys. Each test gets its own folder. */
import { makePlan } from '../../../src/plan/make-plan.ts';
import type { MakePlanOptions } from '../../../src/plan/plan-options.ts';
import type { Plan, PlanItem } from '../../../src/records/plans/model.ts';
import { type FakeDevice, type FakeDeviceOptions, fakeDevice } from '../engine/fake-device.ts';
import { aPlaybook } from './plan-playbook.ts';

export const SALT = new Uint8Array(16).fill(7);

export interface PlanSetup extends Partial<Omit<MakePlanOptions, 'devices'>> {
  readonly source?: FakeDeviceOptions;
  readonly target?: FakeDeviceOptions;
  /** Devices that exist already, instead of new ones. */
  readonly fakes?: { readonly source: FakeDevice; readonly target: FakeDevice };
}

export interface MadePlan {
  readonly plan: Plan;
  readonly items: readonly PlanItem[];
  readonly source: FakeDevice;
  readonly target: FakeDevice;
  readonly devices: MakePlanOptions['devices'];
}

export const theFakes = (setup: Pick<PlanSetup, 'source' | 'target'>): { source: FakeDevice; target: FakeDevice } => ({
  source: fakeDevice({ role: 'source', ...setup.source }),
  target: fakeDevice({ role: 'target', ...setup.target }),
});

export async function planned(setup: PlanSetup = {}): Promise<MadePlan> {
  const { source: _source, target: _target, fakes, ...options } = setup;
  const { source, target } = fakes ?? theFakes(setup);
  const devices = new Map([source.bound, target.bound].map((bound) => [bound.role, bound]));
  const plan = await makePlan({
    playbook: aPlaybook(),
    inputs: { bits: 2048 },
    approvers: {},
    fingerprint: true,
    version: '0.0.0',
    salt: SALT,
    now: () => new Date('2026-01-02T03:04:05Z'),
    ...options,
    devices,
  });
  return { plan, items: plan.items, source, target, devices };
}
