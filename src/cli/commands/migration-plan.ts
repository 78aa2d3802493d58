/** Makes or shows the plan of a whole migration, for `migrate --out`, `plan` and `plan show`. It changes no device. */

import { type MigrateOptions, migrate } from '../../operations/migration/migrate.ts';
import { planDocument } from '../../operations/migration/planning/plan-draft.ts';
import type { MigrationDocument } from '../../operations/report/documents.ts';
import { objectLines } from '../../operations/report/migration-plan-lines.ts';
import { migrationPlanPage } from '../../operations/report/migration-plan-page.ts';
import { withCarried } from '../../operations/report/open-work-json.ts';
import { readMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { MigrationPlan } from '../../records/plans/migration-plan.ts';
import { showPage } from '../output-file.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { createScreen, type Screen } from '../terminal/screen.ts';
import { followingStage } from '../views/follow-run.ts';
import { LABEL, REASON_COLUMN, showTable } from '../views/item-table.ts';
import { MigrationView } from '../views/migration-view.ts';
import { showNext, showRoundAndNext } from '../views/next-view.ts';
import type { PlanOptions } from './plan-options.ts';

type ShowOptions = CommonOptions & Partial<Pick<PlanOptions, 'html' | 'format' | 'out' | 'items'>>;

export async function planMigration(shell: Shell, options: ShowOptions & MigrateOptions): Promise<number> {
  // With a format, `out` names the page.
  const out = options.format === undefined ? options.out : undefined;
  const screen = createScreen(shell.io);
  const callbacks = { follow: followingStage(shell, options) };
  const { document, exitCode, standing, plan } = await migrate(shell, { ...options, out, wantsPlan: true }, callbacks);
  if (plan === undefined) throw new Error('migrate has made no plan');
  // Only a plan in a file can be run, so no other has a digest that people could rely on.
  await show(screen, plan, out === undefined ? { ...document, digest: undefined } : document, options);
  if (options.json || options.format !== undefined) return exitCode;
  if (out !== undefined) await screen.note(`Plan written to ${out}`);
  else if (options.html !== undefined)
    await screen.note('The plan itself was not saved. To run what people sign, add --out FILE.');
  await (out === undefined ? showNext(screen, standing) : showRoundAndNext(screen, standing, options));
  return exitCode;
}

/** For `plan` with the file of a migration. */
export function planFromFile(shell: Shell, migration: string, options: CommonOptions & PlanOptions): Promise<number> {
  const { keys, sheet, override, fingerprint } = options;
  if (sheet !== undefined)
    throw new KeyferryError('usage', `--sheet is for a single playbook, and ${migration} is a migration.`, {
      hint: `Name the sheet under sheet in ${migration}.`,
    });
  const odd =
    keys !== undefined ? '--keys' : override !== undefined ? '--override' : fingerprint ? null : '--no-fingerprint';
  if (odd !== null)
    throw new KeyferryError('usage', `${odd} is for a single playbook, and ${migration} is a migration.`);
  return planMigration(shell, { ...options, migration, dryRun: true, allowPlaintext: false, cutOver: false });
}

export async function showSavedPlan(shell: Shell, file: string, options: ShowOptions): Promise<number> {
  const plan = await readMigrationPlan(file);
  const document = planDocument(plan);
  await show(createScreen(shell.io), plan, document, options);
  return document.state === 'blocked' ? 3 : 0;
}

async function show(
  screen: Screen,
  plan: MigrationPlan,
  document: MigrationDocument,
  options: ShowOptions,
): Promise<void> {
  if (options.format !== undefined) return await showPage(screen, migrationPlanPage(plan), options.out);
  if (options.json) {
    const items = options.items ? objectLines(plan) : undefined;
    await screen.json({ ...withCarried(document, options.carried), items });
  } else {
    await new MigrationView(screen, { ...options, cutOver: false, asks: plan.head.asks }).showPlan(document);
    if (options.items) await showObjects(screen, plan);
  }
  if (options.html !== undefined) await showPage(screen, migrationPlanPage(plan), options.html);
}

async function showObjects(screen: Screen, plan: MigrationPlan): Promise<void> {
  const columns = [LABEL, { title: 'NEW NAME' }, { title: 'TYPE' }, { title: 'WHAT HAPPENS' }, REASON_COLUMN];
  const lines = objectLines(plan);
  const rows = lines.map(({ label, newName, type, what, why }) => [label, newName, type, what, why]);
  await showTable(screen, columns, rows);
  for (const { label, effects = [] } of lines)
    for (const effect of effects) await screen.result(escapeControls(`${label}: ${effect}`));
}
