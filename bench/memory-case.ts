/**
 * The memory that the engine's process needs for a plan and a run. The simulated devices keep their keys in memory, so
 * each has a process of its own here, like a real module, and only the engine is measured.
 */
import { type CaseOptions, type CaseResult, caseResult, round } from './case.ts';
import { GOAL_MB } from './command-memory-case.ts';
import { runEngine } from './run-engine.ts';

export async function memoryCase({ keys, dir, progress }: Omit<CaseOptions, 'rounds'>): Promise<CaseResult> {
  progress(`memory: ${keys} keys`);
  const reply = await runEngine({ keys, devices: 'hosted', parentDir: dir });
  return caseResult({
    name: 'memory',
    keysPerSecond: round(keys / reply.runSeconds),
    ratio: reply.peakRssMb,
    goal: GOAL_MB,
    better: 'lower',
    unit: 'MB',
    detail: { keys, peakAfterPlanMb: round(reply.plannedRssMb), inUseMb: round(reply.retainedMb) },
  });
}
