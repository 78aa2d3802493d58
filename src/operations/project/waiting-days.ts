/** Reads how long the playbook of step 3 waits. It loads no adapter, because every screen of a migration may ask. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Migration } from '../../playbook/migration-file.ts';
import { fieldOf, itemsOf, numberOf, type SourceNode, textOf } from '../../playbook/source-tree.ts';
import { STAGES } from '../../playbook/stages.ts';
import { packagedPlaybook } from './package-files.ts';
import { treeOf } from './read-devices.ts';

const NAME = STAGES['retire-3'].playbook;
const INPUT = /^\$\{\{\s*inputs\.after_days\s*\}\}$/;

/**
 * Returns undefined unless the playbook waits for as many days as its input `after_days` says. `days` is the default of
 * that input. `folder` may have an edited copy of the playbook.
 */
export function defaultWaitingDays(
  migration: Migration,
  folder = dirname(migration.file),
): { readonly days: number | undefined } | undefined {
  const copy = [`${NAME}.yaml`, `${NAME}.yml`].map((name) => join(folder, name)).find((path) => existsSync(path));
  const file = migration.playbooks?.['retire-3'] ?? copy ?? fileURLToPath(packagedPlaybook(`${NAME}.yaml`));
  const playbook = treeOf(file);
  if (!waitsForInput(fieldOf(playbook, 'each'))) return undefined;
  return { days: numberOf(fieldOf(fieldOf(fieldOf(playbook, 'inputs'), 'after_days'), 'default')) };
}

function waitsForInput(steps: SourceNode | undefined): boolean {
  return itemsOf(steps).some((step) => {
    const days = textOf(fieldOf(fieldOf(step, 'with'), 'days'));
    return INPUT.test(days ?? '') || waitsForInput(fieldOf(step, 'steps'));
  });
}
