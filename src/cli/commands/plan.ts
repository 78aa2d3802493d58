/** The command `plan`: reads the devices and shows what a run would do with every key, and why. It changes nothing. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { quoted, quotedPath } from '../../encoding/shell-word.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { isMigrationPlan, readPlanFile, writePlanFile } from '../../plan/saved/plan-file.ts';
import type { Plan, PlanHead } from '../../plan-model/model.ts';
import { readPlaybook } from '../../session/project/named-playbook.ts';
import { saysMigration, USUAL_MIGRATION } from '../../session/project/read-migration.ts';
import { adapterOf } from '../../session/project/registry.ts';
import { type BoundPlaybook, bindPlaybook } from '../../session/runs/bound-playbook.ts';
import { keyListOf, type ListOptions, planFor } from '../../session/runs/ready-run.ts';
import { showPage } from '../output-file.ts';
import { warnAboutName } from '../output-name.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen, type Screen } from '../terminal/screen.ts';
import { showOpenHandovers } from '../views/open-handovers.ts';
import { printPlan } from '../views/plan-view.ts';
import { showUnfinishedRuns } from '../views/unfinished-runs.ts';

export interface PlanOptions extends ListOptions {
  readonly out?: string;
  readonly force: boolean;
  readonly override?: string | undefined;
  readonly fingerprint: boolean;
  readonly items: boolean;
  readonly verbose: boolean;
  /** The path of an HTML file to which the plan is also written. */
  readonly html?: string;
  /** `html`: only the page is written, to `out` or to stdout. */
  readonly format?: 'html';
  /** Set by `run --dry-run`. Absent: the playbook's concurrency. */
  readonly concurrency?: number;
}

export const isBlocked = (head: PlanHead): boolean => head.summary.block > 0 || head.blocks.length > 0;

/** True if every step that changes something does so on a simulated device. Files count as real. */
export function changesOnlySimulators(head: PlanHead): boolean {
  const simulated = new Set(head.devices.filter(({ trust }) => trust === 'simulated').map(({ name }) => name));
  const { prepare, canary, each, afterEach = [], finally: last } = head;
  return [...prepare, ...(canary ? [canary] : []), ...each, ...afterEach, ...last].every(
    ({ effect, device }) => effect === 'read' || simulated.has(device),
  );
}

export async function plan(
  shell: Shell,
  name: string | undefined,
  options: CommonOptions & PlanOptions,
): Promise<number> {
  await warnAboutNames(shell, options);
  if (name !== undefined && !saysMigration(name)) return await runPlan(shell, name, options);
  return await (await import('./migration-plan.ts')).planFromFile(
    shell,
    name ?? join(options.folder ?? '.', USUAL_MIGRATION),
    options,
  );
}

async function warnAboutNames(
  shell: Shell,
  { out, html, format }: Pick<PlanOptions, 'out' | 'html' | 'format'>,
): Promise<void> {
  await warnAboutName(shell, html, 'html');
  await warnAboutName(shell, out, format ?? 'plan');
}

export async function runPlan(shell: Shell, file: string, options: CommonOptions & PlanOptions): Promise<number> {
  const bound = await bindPlaybook(shell, await readPlaybook(file, options), {
    options,
    concurrency: options.concurrency ?? null,
    secrets: 'unused',
    keyList: await keyListOf(options),
  });
  try {
    const plan = await planFor(shell, bound, options);
    const screen = createScreen(shell.io);
    if (options.format === 'html') return await showPlanPage(screen, plan, options.out);
    if (options.out !== undefined) {
      await writePlanFile(options.out, plan, { force: options.force });
    }
    await printPlan(screen, plan, options);
    if (options.out !== undefined && !options.json)
      await screen.note(
        `Plan written to ${options.out}. Run it with: keyferry ${runOf(options.out, bound, plan, shell)}`,
      );
    if (options.html !== undefined) await showPlanPage(screen, plan, options.html);
    await showUnfinishedRuns(shell, plan, options);
    if (!options.json) {
      await showOtherRoutes(screen, plan, bound);
      await showOpenHandovers(screen, options.home);
    }
    return isBlocked(plan.head) ? 3 : 0;
  } finally {
    await bound.close();
  }
}

/**
 * Returns the command that runs a plan file. The file has the devices and inputs, but no secrets and no permissions.
 */
function runOf(file: string, { playbook }: BoundPlaybook, { head }: Plan, { io }: Shell): string {
  const given = io.secretInputs ?? '';
  const missing = Object.keys(playbook.inputs).filter(
    (name) => playbook.inputs[name]?.type === 'secret' && !new RegExp(` -i '?${name}=`).test(given),
  );
  return [
    `run ${quotedPath(file)}${given}`,
    ...missing.map((name) => `-i ${name}=prompt`),
    ...(head.override === undefined ? [] : [`--override ${quoted(head.override)}`]),
    ...(head.exposesPlaintext ? ['--allow-plaintext'] : []),
  ].join(' ');
}

/**
 * If some keys are non-exportable, but the vendor's tools may copy them to the other one, shows the command that
 * says how.
 */
async function showOtherRoutes(screen: Screen, plan: Plan, { playbook, devices }: BoundPlaybook): Promise<void> {
  const source = playbook.over?.kind === 'keys' ? devices.get(playbook.over.from)?.settings : undefined;
  const target = [...devices.values()].find(
    ({ settings }) => settings.adapter === source?.adapter && settings.name !== source.name,
  );
  const isHeld = plan.items.some(
    ({ action, source: item }) => action === 'skip' && item.kind === 'key' && !item.record.exportable,
  );
  if (source === undefined || target === undefined || !isHeld) return;
  if ((await adapterOf(source, [])).cloning === undefined) return;
  const command = `survey ${quoted(source.name)} --to ${quoted(target.settings.name)}`;
  await screen.next(command, 'see whether the tools of the vendor can copy the non-exportable keys');
}

export async function showPlan(
  shell: Shell,
  file: string,
  options: CommonOptions & Pick<PlanOptions, 'items' | 'verbose' | 'html' | 'format' | 'out'>,
): Promise<number> {
  if (options.out !== undefined && options.format === undefined)
    throw new KeyferryError('usage', '--out needs --format html, because the plan is already in a file.');
  await warnAboutNames(shell, options);
  if (existsSync(file) && isMigrationPlan(file))
    return await (await import('./migration-plan.ts')).showSavedPlan(shell, file, options);
  const plan = await readPlanFile(file);
  const screen = createScreen(shell.io);
  if (options.format === 'html') return await showPlanPage(screen, plan, options.out);
  await printPlan(screen, plan, options);
  if (options.html !== undefined) await showPlanPage(screen, plan, options.html);
  return isBlocked(plan.head) ? 3 : 0;
}

/** Resolves to the exit code of the plan. */
async function showPlanPage(screen: Screen, plan: Plan, path: string | undefined): Promise<number> {
  await showPage(screen, (await import('../../report/plan-page.ts')).planPage(plan), path);
  return isBlocked(plan.head) ? 3 : 0;
}
