/**
 * Makes a plan with correct devices, and then runs it on devices that a test has changed. Also returns the keys that
 * existed before.
 */

import type { Playbook } from '../../../src/playbook/model.ts';
import type { PlanItem } from '../../../src/records/plans/model.ts';
import type { RunResult } from '../../../src/workflows/engine.ts';
import { type Fixture, keysOn, newFixture, openDevices, type Role, type SeenKey } from './engine-fixture.ts';
import { mainPlaybook, planOf, type RunOptions, runPlan } from './engine-harness.ts';
import { type CountedDevices, type ModuleOptions, openModules } from './engine-modules.ts';

export type Modules = Partial<Record<Role, ModuleOptions>>;

export interface StubbedRun {
  readonly fixture: Fixture;
  readonly before: readonly SeenKey[];
  readonly result: RunResult;
  readonly devices: CountedDevices;
}

export interface StubbedRunOptions extends Omit<RunOptions, 'devices' | 'opened'> {
  /** Default: a new one with three keys. */
  readonly fixture?: Fixture;
}

export async function runOn(modules: Modules, options: StubbedRunOptions = {}): Promise<StubbedRun> {
  const fixture = options.fixture ?? (await newFixture({ count: 3 }));
  const before = keysOn(fixture, 'classic');
  const playbook: Playbook = options.playbook ?? mainPlaybook();
  const sound = await openDevices(fixture);
  const plan = await planOf(sound, playbook, options.inputs);
  await sound.close();
  const devices = await openModules(fixture, modules);
  try {
    return {
      fixture,
      before,
      devices,
      result: await runPlan(fixture, plan, { ...options, playbook, opened: devices }),
    };
  } finally {
    await devices.close();
  }
}

/** What a plan made on stubbed devices says. */
export async function plannedOn(
  fixture: Fixture,
  modules: Modules,
  playbook = mainPlaybook(),
): Promise<{ readonly blocks: readonly string[]; readonly items: readonly PlanItem[] }> {
  const devices = await openModules(fixture, modules);
  const plan = await planOf(devices, playbook);
  try {
    return { blocks: plan.head.blocks, items: plan.items };
  } finally {
    await devices.close();
  }
}
