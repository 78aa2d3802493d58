/** The command `plan`: reads the devices and shows what a run would do with every key, and why. It changes nothing. */

import { existsSync } from 'node:fs';
import { readPlaybook } from '../../operations/project/named-playbook.ts';
import { saysMigration } from '../../operations/project/read-migration.ts';
import { adapterOf } from '../../operations/project/registry.ts';
import { type BoundPlaybook, bindPlaybook } from '../../operations/runs/bound-playbook.ts';
import { keyListOf, planFor } from '../../operations/runs/ready-run.ts';
import { finalSentences, removesAnything } from '../../plan/forecast/highlights.ts';
import { keepSalts } from '../../plan/saved/kept-salts.ts';
import { isMigrationPlan, readPlanFile, writePlanFile } from '../../plan/saved/plan-file.ts';
import { quoted, quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Plan, PlanHead } from '../../records/plans/model.ts';
import { showPage } from '../output-file.ts';
import { warnAboutName } from '../output-name.ts';
import { type CommonOptions, migrationPath, type Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { createScreen, type Screen } from '../terminal/screen.ts';
import { showOpenHandovers } from '../views/open-handovers.ts';
import { printPlan } from '../views/plan-view.ts';
import { showUnfinishedRuns } from '../views/unfinished-runs.ts';
import type { PlanOptions } from './plan-options.ts';

export const isBlocked = (head: PlanHead): boolean => head.summary.block > 0 || head.blocks.length > 0;

/**
 * True if Enter may agree to the plan: it changes only simulated devices, and all of it can be undone. People practise
 * on simulators, so they must meet the same question there before a final step. Files count as real.
 */
export function isHarmless(head: PlanHead): boolean {
  if (finalSentences(head).length > 0 || removesAnything(head)) return false;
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
  return await (await import('./migration-plan.ts')).planFromFile(shell, migrationPath(options), options);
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
      keepSalts(options.home, [plan]);
      await writePlanFile(options.out, plan, { force: options.force });
    }
    await printPlan(screen, plan, options);
    if (options.out !== undefined && !options.json)
      await screen.note(
        `Plan written to ${options.out}. Run it with: keyferry ${runOf(options.out, bound, plan, shell)}`,
      );
    if (options.html !== undefined) await showPlanPage(screen, plan, options.html);
    const unfinished = await showUnfinishedRuns(shell, plan, options);
    if (!options.json) {
      if (screen.width !== null && options.out === undefined && unfinished.length === 0)
        await showWayOn(shell, { file, bound, plan }, options);
      await showOtherRoutes(screen, plan, bound);
      await showOpenHandovers(screen, options.home);
    }
    return isBlocked(plan.head) ? 3 : 0;
  } finally {
    await bound.close();
  }
}

/** Ends a plan that is not saved with the command that makes it again and runs it. */
async function showWayOn(
  shell: Shell,
  { file, bound, plan }: { readonly file: string; readonly bound: BoundPlaybook; readonly plan: Plan },
  options: CommonOptions & PlanOptions,
): Promise<void> {
  const screen = createScreen(shell.io);
  const { summary, blocks } = plan.head;
  if (blocks.length > 0 || (summary.total > 0 && summary.move === 0)) return;
  if ([...bound.devices.values()].every(({ description }) => description.salt === undefined))
    await screen.result(screen.styles.dim(NEW_DIGEST));
  const command = escapeControls([runOf(file, bound, plan, shell), ...choicesIn(options, bound)].join(' '));
  if (summary.block === 0) await screen.next(command);
  else await screen.next(`${command} --skip-blocked`, 'go on without what is blocked');
}

const NEW_DIGEST = 'Each plan has a random salt, so its digest is new each time. --out FILE saves a plan to run later.';

/** Returns the options with which the operator has chosen the devices, the inputs and the keys. */
function choicesIn(options: CommonOptions & PlanOptions, { playbook }: BoundPlaybook): readonly string[] {
  const { device, input, keys, sheet, wave, concurrency, fingerprint } = options;
  const inputs = Object.entries(input).filter(([name]) => playbook.inputs[name]?.type !== 'secret');
  return [
    ...Object.entries(device).map(([role, name]) => `--device ${quoted(`${role}=${name}`)}`),
    ...inputs.map(([name, value]) => `-i ${quoted(`${name}=${value}`)}`),
    ...(keys === undefined ? [] : [`--keys ${quotedPath(keys)}`]),
    ...Object.entries({ sheet, wave, concurrency }).flatMap(([name, value]) =>
      value === undefined ? [] : `--${name} ${quoted(String(value))}`,
    ),
    ...(fingerprint ? [] : ['--no-fingerprint']),
  ];
}

/**
 * Returns the command that runs a plan file or a playbook. A plan file has the devices and inputs, but no secrets and
 * no permissions.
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
  await showPage(screen, (await import('../../operations/report/plan-page.ts')).planPage(plan), path);
  return isBlocked(plan.head) ? 3 : 0;
}
