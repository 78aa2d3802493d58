/**
 * The command `run`: makes a plan, shows it, asks for confirmation and runs it. The operator can also give it a plan
 * file that was reviewed before.
 */
import { quoted } from '../../encoding/shell-word.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { checkPlanDevices, compareInventory, remainingPlan, UNCHANGED } from '../../plan/compare-inventory.ts';
import { isPlanFile, readPlanFile } from '../../plan/plan-file.ts';
import { type PlanHead, releaseItems } from '../../plan-model/model.ts';
import { exposureOf, nounOf, onlyHereText, verbsOf, workOf } from '../../plan-model/work.ts';
import { requireStatements } from '../../playbook/inputs.ts';
import type { RunRecord } from '../../report/run-record.ts';
import { bindPlaybook, pinnedPlaybook } from '../../session/bound-playbook.ts';
import { readPlaybook } from '../../session/named-playbook.ts';
import { namedPlaybook } from '../../session/package-files.ts';
import { recordRefusal } from '../../session/record-refusal.ts';
import { type ReadyRun, start } from '../../session/start-run.ts';
import { newRunId } from '../../storage/run-id.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { agrees, canAsk, confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { continueAndFollow, following } from '../views/follow-run.ts';
import { planView } from '../views/plan-view.ts';
import { showUnfinishedRuns } from '../views/unfinished-runs.ts';
import { changesOnlySimulators, isBlocked, planFor, runPlan } from './plan.ts';

export interface RunOptions {
  readonly yes: boolean;
  readonly dryRun: boolean;
  readonly allowPlaintext: boolean;
  readonly skipBlocked: boolean;
  readonly concurrency?: number;
  readonly wait: boolean;
  readonly expectDigest?: string;
  readonly fingerprint: boolean;
  readonly items: boolean;
  readonly out?: string;
  readonly force: boolean;
  readonly override?: string;
}

/** The exit code, or the unfinished run that the operator wants to resume instead of starting a new one. */
type Outcome = number | RunRecord;

export async function run(shell: Shell, name: string, options: CommonOptions & RunOptions): Promise<number> {
  const file = namedPlaybook(name);
  const hasPlan = await isPlanFile(file);
  if (options.out !== undefined && !options.dryRun) {
    throw new KeyferryError('usage', '--out works only with plan and with run --dry-run.', {
      hint: 'Write the plan first: keyferry plan PLAYBOOK --out FILE',
    });
  }
  if (options.dryRun && !hasPlan) return await runPlan(shell, name, options);
  const outcome = hasPlan ? await runPlanFile(shell, file, options) : await runPlaybook(shell, name, options);
  if (typeof outcome === 'number') return outcome;
  // The unfinished run has its own devices and inputs. It needs only its secrets again, which no run stores.
  const { inputs } = await pinnedPlaybook(outcome.plan);
  const input = Object.fromEntries(Object.entries(options.input).filter(([each]) => inputs[each]?.type === 'secret'));
  const { concurrency = null, wait } = options;
  return await continueAndFollow(
    shell,
    { ...options, input, device: {} },
    { run: outcome.run, mode: 'resume', concurrency, wait },
  );
}

async function runPlaybook(shell: Shell, name: string, options: CommonOptions & RunOptions): Promise<Outcome> {
  const run = newRunId();
  const bind = { options, concurrency: options.concurrency ?? null, run };
  const bound = await bindPlaybook(shell, await readPlaybook(name), bind);
  try {
    let plan = await planFor(shell, bound, options);
    // From the first claim on, no other run changes these keys, so the second plan is right.
    if (await bound.claimItems(() => plan.items)) {
      releaseItems(plan);
      plan = await planFor(shell, bound, options);
      await bound.claimItems(() => plan.items);
    }
    return await checkedRun(shell, { ...UNCHANGED, bound, run, plan }, options);
  } finally {
    await bound.close();
  }
}

async function runPlanFile(shell: Shell, file: string, options: CommonOptions & RunOptions): Promise<Outcome> {
  const plan = await readPlanFile(file);
  expectDigest(plan.head, options);
  if (!options.dryRun) requireSameOverride(plan.head, options);
  const run = newRunId();
  const bind = {
    options,
    concurrency: options.concurrency ?? null,
    plan: plan.head,
    ...(options.dryRun ? {} : { run }),
  };
  const playbook = await pinnedPlaybook(plan.head);
  // Earlier releases wrote plans with placeholders.
  requireStatements(playbook, plan.head.inputs);
  const bound = await bindPlaybook(shell, playbook, bind);
  try {
    checkPlanDevices(plan.head, bound.devices);
    await bound.claimItems(() => plan.items);
    const since = await compareInventory(plan, bound.devices, bound.playbook, (keys) => {
      bound.inventory.keys = keys;
    });
    return await checkedRun(shell, { bound, run, plan, ...since }, options);
  } finally {
    await bound.close();
  }
}

/** A plan file never overrides the gate by itself, and the option cannot change a plan that people have reviewed. */
function requireSameOverride({ override }: PlanHead, options: RunOptions): void {
  if ((override === undefined) === (options.override === undefined)) return;
  const isPlanned = override !== undefined;
  throw new KeyferryError(
    'usage',
    `The plan was made ${isPlanned ? 'with' : 'without'} --override; nothing was done.`,
    {
      hint: isPlanned ? `To run it, add: --override ${quoted(override)}` : 'Make a new plan with --override.',
    },
  );
}

function expectDigest(head: PlanHead, options: RunOptions): void {
  if (options.expectDigest === undefined || options.expectDigest.toLowerCase() === head.digest) return;
  throw new KeyferryError(
    'plan-digest',
    `The plan's digest is ${head.digest}, not ${options.expectDigest}; nothing was done.`,
    {
      hint: 'Every new plan has another digest, so pass the plan file that was approved.',
    },
  );
}

/** Shows the plan, checks that the options allow it, asks for confirmation and starts the run. */
async function checkedRun(shell: Shell, ready: ReadyRun, options: CommonOptions & RunOptions): Promise<Outcome> {
  const { plan } = ready;
  const screen = createScreen(shell.io);
  expectDigest(plan.head, options);
  if (!options.json || options.dryRun)
    await planView(screen, { isJson: options.json, allItems: options.items }).show(
      options.json ? plan : remainingPlan(plan, ready),
    );
  if (!options.json) {
    if (ready.stale.size > 0)
      await screen.note(
        `${ready.stale.size} planned ${nounOf(plan.head)}s have changed or disappeared; they will fail, and the others will ${verbsOf(plan.head).will}.`,
      );
    if (ready.arrived.size > 0)
      await screen.note(
        `${ready.arrived.size} of the ${plan.head.summary.move} keys ${workOf(plan.head).kind === 'move' ? 'are already on the target' : 'were done before'}.`,
      );
    for (const label of ready.appeared)
      await screen.note(`New since the plan, so not ${verbsOf(plan.head).not}: ${escapeControls(label)}`);
  }
  const unfinished = await showUnfinishedRuns(shell, plan, options);
  if (options.dryRun) return isBlocked(plan.head) ? 3 : 0;
  for (const record of options.yes || !canAsk(shell.io) ? [] : unfinished) {
    // --expect-digest allows one plan only.
    const isAllowed = options.expectDigest === undefined || record.plan.digest === plan.head.digest;
    if (record.isOwned || record.isRollback || !isAllowed) continue;
    const offer = `Resume run ${record.run} instead of starting a new one?`;
    if (await agrees(shell.io, offer, changesOnlySimulators(record.plan))) return record;
  }
  const refusal = refusalOf(plan.head, options);
  if (refusal !== null) {
    await recordRefusal(options.home, plan);
    throw refusal;
  }
  if (plan.head.exposesPlaintext && !options.allowPlaintext) {
    throw new KeyferryError(
      'plaintext-not-allowed',
      `The playbook has a step that exposes ${exposureOf(plan.head)}; nothing was changed.`,
    );
  }
  const asked = `${onlyHereText(plan.head)} ${question(plan.head, ready.stale.size + ready.arrived.size)}`.trim();
  if (!options.yes) await confirm(shell.io, asked, { isEnterYes: changesOnlySimulators(plan.head) });
  return (await start(ready, options, following(shell, options))).exitCode;
}

/**
 * Returns the question that the operator confirms. `done` is the number of planned keys that can no longer move or have
 * already arrived.
 */
function question(head: PlanHead, done: number): string {
  const { total, move } = head.summary;
  const { ask, will } = verbsOf(head);
  if (total === 0) return 'Run these steps?';
  const noun = nounOf(head);
  if (move === 0) return `No ${noun} would ${will}. Start the run anyway?`;
  if (done > 0)
    return move > done
      ? `${ask} the remaining ${move - done} of ${move} ${noun}s?`
      : `No ${noun} is left. Start the run anyway?`;
  return move === 1 ? `${ask} this ${noun}?` : `${ask} ${move} ${noun}s?`;
}

function refusalOf(head: PlanHead, options: RunOptions): KeyferryError | null {
  if (head.blocks.length > 0) {
    return new KeyferryError(
      'plan-blocked',
      `The plan as a whole is blocked; nothing was changed: ${head.blocks.join('; ')}`,
    );
  }
  if (head.summary.block > 0 && !options.skipBlocked) {
    return new KeyferryError(
      'plan-blocked',
      `The plan blocks ${head.summary.block} of ${head.summary.total} ${nounOf(head)}s; nothing was changed.`,
      {
        hint: 'keyferry plan shows the reason for each. Solve the problems, or leave these items out with --skip-blocked.',
      },
    );
  }
  return null;
}
