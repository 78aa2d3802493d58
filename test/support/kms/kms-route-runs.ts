/** Runs the KMS playbooks on a test fixture. Each run opens everything again, as a new process would. */
import type { Playbook } from '../../../src/playbook/model.ts';
import type { RunResult } from '../../../src/workflows/engine.ts';
import { planOf, type RunOptions, resume, runPlan } from '../engine/engine-harness.ts';
import { type AccountOptions, type KmsFixture, kmsPlaybook, openKmsRoute } from './kms-route-fixture.ts';

export interface KmsRunOptions extends Omit<RunOptions, 'devices' | 'opened' | 'playbook'> {
  readonly playbook?: Playbook;
  readonly account?: AccountOptions;
}

/** Plans on sound devices, runs on these. */
export async function runKmsRoute(fixture: KmsFixture, options: KmsRunOptions = {}): Promise<RunResult> {
  const playbook = options.playbook ?? kmsPlaybook(fixture.route);
  const planners = await openKmsRoute(fixture);
  const plan = await planOf(planners, playbook);
  await planners.close();
  const opened = await openKmsRoute(fixture, options.account);
  try {
    return await runPlan(fixture, plan, { ...options, playbook, opened });
  } finally {
    await opened.close();
  }
}

export async function resumeKmsRoute(
  fixture: KmsFixture,
  run: string,
  options: Omit<KmsRunOptions, 'playbook'> & Parameters<typeof resume>[2] = {},
): Promise<RunResult> {
  const opened = await openKmsRoute(fixture, options.account);
  try {
    return await resume(fixture, run, { ...options, opened });
  } finally {
    await opened.close();
  }
}
