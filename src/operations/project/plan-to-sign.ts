/** Finds the plan file that `approval-request` and `approve` mean if people name nothing. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { readMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { runsIn } from './find-run.ts';
import { recordOf } from './read-run.ts';

/**
 * Returns the only plan in the folder of the migration that needs signatures. Returns undefined if there are several,
 * or if the latest run is unfinished, because the commands mean that run then.
 */
export async function planToSign(caller: Caller, { folder, home }: SessionOptions): Promise<string | undefined> {
  if (folder === undefined) return undefined;
  const [latest] = await runsIn(home);
  if (latest !== undefined && !(await recordOf(home, latest)).isOver) return undefined;
  const paths: string[] = [];
  for (const name of readdirSync(folder).filter((each) => each.endsWith('.plan'))) {
    const plan = await readMigrationPlan(join(folder, name)).catch(operatorError);
    if (!(plan instanceof KeyferryError) && plan.head.quorum > 0) paths.push(join(folder, name));
  }
  if (paths.length > 0)
    await caller.mention(
      paths.length === 1 ? `Using the plan ${paths[0]}.` : `To sign a plan, name one of these: ${paths.join(', ')}`,
    );
  return paths.length === 1 ? paths[0] : undefined;
}
