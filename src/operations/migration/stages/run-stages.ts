/** Runs the stages that the operator has confirmed, one after the other. */
import { mkdir } from 'node:fs/promises';
import { bringsObjects } from '../../../playbook/stages.ts';
import { fileError } from '../../../primitives/storage/write-file.ts';
import type { RunResult } from '../../../workflows/engine.ts';
import type { Task } from '../../status/tasks.ts';
import type { CheckedObject } from '../check/check-device.ts';
import type { OpenMigration } from '../progress.ts';
import type { Work } from '../work.ts';
import type { PlannedStages } from './planned-stages.ts';
import { givenInputs, releaseKeys, runStage, type Stage } from './stage.ts';

/** A run has stopped the command, or a stage lacks the signatures in `tasks`. */
interface Stop {
  readonly tasks: readonly Task[];
}

/** Adds each run to `runs`. Returns null if the command can go on to its check. */
export async function runStages(
  work: Work,
  planned: PlannedStages,
  stages: readonly Stage[],
  runs: RunResult[],
): Promise<Stop | null> {
  let mayCutOver: boolean | undefined;
  for (const stage of stages) {
    if (stage.name === 'cut-over') {
      mayCutOver ??= await planned.canCutOver();
      if (!mayCutOver) continue;
    }
    if (stage.input?.folder !== undefined) await makeFolders([stage.input.folder, work.migration.certificates]);
    const { plan, result, signatures } = await runStage(
      work,
      stage,
      planned.consentFor(stage),
      planned.takeEarlierPlan(stage),
    );
    planned.update(stage, plan, result?.run);
    if (signatures !== undefined) return { tasks: [signatures] };
    if (result === null) continue;
    runs.push(result);
    releaseKeys(stage);
    if (result.exitCode === 0) continue;
    if (!holdsUpOnlyItself(stage, result)) return { tasks: [] };
    if (stage.name === 'escrow') await work.escrowGaps?.noteFailures(work.options.home, result.run);
  }
  return null;
}

/** True if the run has reached its end, and only single objects have failed. A file that fails stops the cut-over. */
const holdsUpOnlyItself = ({ name }: Stage, { state, error }: RunResult): boolean =>
  (bringsObjects(name) || name === 'certificates') && state === 'done' && error === null;

/** `open` are the objects of this wave that a check still needs. Returns true if another check may find fewer. */
export async function keepCertificates(work: OpenMigration, open: readonly CheckedObject[]): Promise<boolean> {
  if (givenInputs(work).without_certificates !== 'true' && work.to.conventions?.certificates === undefined)
    return false;
  const keys = open.flatMap((each) => {
    const { finding, copy } = each.result;
    return 'key' in each && finding === 'lost-certificate' && copy !== undefined ? { key: each.key, copy } : [];
  });
  return (
    keys.length > 0 && (await (await import('../certificates/keep-certificates.ts')).writeCertificates(work, keys))
  );
}

/** The plan of a blocked stage can suggest a command that writes CSRs into its folder. */
export async function makeFoldersOfBlocked(planned: PlannedStages): Promise<void> {
  const blocked = planned.stages.filter((stage) => planned.statusOf(stage).summary.block > 0);
  await makeFolders(blocked.flatMap(({ input }) => input?.folder ?? []));
}

export async function makeFolders(folders: readonly string[]): Promise<void> {
  for (const folder of folders)
    await mkdir(folder, { recursive: true, mode: 0o755 }).catch((error: unknown) => {
      throw fileError(error, `The folder ${folder} cannot be created`);
    });
}
