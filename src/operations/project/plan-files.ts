/** Finds the saved plans beside the migrations that need signatures, so that every screen can lead on to them. */
import { readdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { readMigrationHead } from '../../plan/saved/migration-plan-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError, orError } from '../../primitives/errors/or-error.ts';
import { readRequests } from '../../records/approvals/plan-requests.ts';
import { hasExpired } from '../../records/approvals/statement.ts';
import type { PlanFile } from '../status/known-runs.ts';

/** Returns the plans that need signatures, oldest first. The command that runs a plan reports its damage. */
export async function planFilesIn(folder: string, home: string): Promise<readonly PlanFile[]> {
  const plans: PlanFile[] = [];
  for (const name of namesIn(folder).filter((each) => each.endsWith('.plan'))) {
    const path = relative('.', join(folder, name));
    const head = orError(() => readMigrationHead(path));
    if (head instanceof KeyferryError || head.quorum === 0) continue;
    const read = await readRequests({ home, digest: head.digest }, head.approvers).catch(operatorError);
    const requests = read instanceof KeyferryError ? [] : read;
    const isSigned = requests.some((each) => each.signatures.length >= head.quorum && !hasExpired(each, Date.now()));
    plans.push({ path, head, isRequested: requests.length > 0, isSigned });
  }
  return plans.sort((one, other) => one.head.createdAt.localeCompare(other.head.createdAt));
}

export async function planFilesBeside(files: readonly string[], home: string): Promise<readonly PlanFile[]> {
  const plans: PlanFile[] = [];
  for (const folder of new Set(files.map((file) => dirname(file)))) plans.push(...(await planFilesIn(folder, home)));
  return plans;
}

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    // The plans only improve a suggestion, so a folder that cannot be listed must not stop a command.
    return [];
  }
}
