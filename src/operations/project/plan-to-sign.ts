/** Finds the plan file that `approval-request` and `approve` mean if people name nothing. */
import type { Caller, SessionOptions } from '../caller.ts';
import { runsIn } from './find-run.ts';
import { planFilesIn } from './plan-files.ts';
import { recordOf } from './read-run.ts';

/**
 * Returns the only plan in the folder of the migration that needs signatures. Returns undefined if there are several,
 * or if the latest run is unfinished, because the commands mean that run then.
 */
export async function planToSign(caller: Caller, { folder, home }: SessionOptions): Promise<string | undefined> {
  if (folder === undefined) return undefined;
  const runs = await runsIn(home);
  const latest = runs[0] === undefined ? undefined : await recordOf(home, runs[0]);
  if (latest?.isOver === false) return undefined;
  const all = await planFilesIn(folder, home);
  // The plans of earlier waves stay in the folder, and their signatures expire.
  const lastUsed = all.findIndex(({ head }) => head.digest === latest?.plan.migrationPlan?.digest);
  const later = all.slice(lastUsed + 1);
  const paths = (later.length > 0 ? later : all.slice(-1)).map(({ path }) => path).sort();
  if (paths.length > 0)
    await caller.mention(
      paths.length === 1 ? `Using the plan ${paths[0]}.` : `To sign a plan, name one of these: ${paths.join(', ')}`,
    );
  return paths.length === 1 ? paths[0] : undefined;
}
