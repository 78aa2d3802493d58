/**
 * Finds the stage that stores certificates. A plan that approvers sign has this stage too, although its certificates
 * can be issued only after its first runs.
 */

import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isKind } from '../../../device/adapter.ts';
import type { OpenMigration } from '../progress.ts';
import { playbookOf } from '../stages/playbook-changes.ts';
import { makeFolders } from '../stages/run-stages.ts';
import type { Stage } from '../stages/stage.ts';
import type { Work } from '../work.ts';

export const hasCertificateFiles = ({ migration: { certificates } }: Work): boolean =>
  existsSync(certificates) && readdirSync(certificates).some((name) => !name.startsWith('.'));

/** With `isAwaiting`, the stage is planned even if no certificate has arrived. */
export async function certificateStages(work: OpenMigration, isAwaiting: boolean): Promise<readonly Stage[]> {
  const { certificates } = work.migration;
  if (!(isAwaiting || hasCertificateFiles(work)) || !isKind(work.to, 'key-generator')) return [];
  if (isAwaiting) await makeFolders([certificates]);
  const input = { files: join(certificates, '*') };
  return [{ name: 'certificates', playbook: await playbookOf(work, 'certificates'), input }];
}
