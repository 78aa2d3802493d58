/**
 * The command `run`: makes a plan, shows it, asks for confirmation and runs it. The operator can also give it a plan
 * file that was reviewed before.
 */

import { namedPlaybook } from '../../operations/project/package-files.ts';
import { pinnedPlaybook } from '../../operations/runs/bound-playbook.ts';
import { withReadyRun } from '../../operations/runs/ready-run.ts';
import { type ReadyRun, start } from '../../operations/runs/start-run.ts';
import type { RunRecord } from '../../operations/status/run-record.ts';
import { remainingPlan } from '../../plan/saved/plan-again.ts';
import { isPlanFile } from '../../plan/saved/plan-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { PlanHead } from '../../records/plans/model.ts';
import { nounOf, onlyHereText, verbsOf, workOf } from '../../records/plans/work.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { agrees, canAsk, confirm } from '../terminal/prompt.ts';
import { createScreen } from '../terminal/screen.ts';
import { continueAndFollow, following } from '../views/follow-run.ts';
import { printPlan } from '../views/plan-view.ts';
import { showUnfinishedRuns } from '../views/unfinished-runs.ts';
import { isBlocked, isHarmless, runPlan } from './plan.ts';
import type { PlanOptions } from './plan-options.ts';

export interface RunOptions extends Omit<PlanOptions, 'html' | 'format'> {
  readonly yes: boolean;
  readonly dryRun: boolean;
  readonly allowPlaintext: boolean;
  readonly skipBlocked: boolean;
  readonly wait: boolean;
  readonly expectDigest?: string;
}

/** The exit code, or the unfinished run that the operator wants to resume instead of starting a new one. */
type Outcome = number | RunRecord;

export async function run(shell: Shell, name: string, options: CommonOptions & RunOptions): Promise<number> {
  const hasPlan = await isPlanFile(namedPlaybook(name));
  if (options.out !== undefined && !options.dryRun) {
    throw new KeyferryError('usage', '--out works only with plan and with run --dry-run.', {
      hint: 'Write the plan first: keyferry plan PLAYBOOK --out FILE',
    });
  }
  if (options.dryRun && !hasPlan) return await runPlan(shell, name, options);
  const outcome = await withReadyRun(shell, name, options, (ready) => shownRun(shell, ready, options));
  if (typeof outcome === 'number') return outcome;
  // The unfinished run has its own devices and inputs. It needs only its secrets again, which no run stores.
  const { inputs } = await pinnedPlaybook(outcome.plan, options);
  const input = Object.fromEntries(Object.entries(options.input).filter(([each]) => inputs[each]?.type === 'secret'));
  const { concurrency = null, wait } = options;
  return await continueAndFollow(
    shell,
    { ...options, input, device: {} },
    { run: outcome.run, mode: 'resume', concurrency, wait },
  );
}

/** Shows the plan, asks for confirmation and starts the run. */
async function shownRun(shell: Shell, ready: ReadyRun, options: CommonOptions & RunOptions): Promise<Outcome> {
  const { plan, objections = new Map(), appeared = [] } = ready;
  const arrived = [...objections.values()].filter((objection) => 'copy' in objection).length;
  const dropped = objections.size - arrived;
  const screen = createScreen(shell.io);
  if (!options.json || options.dryRun)
    await printPlan(screen, options.json ? plan : remainingPlan(plan, objections), options);
  if (!options.json) {
    if (dropped > 0)
      await screen.note(
        `${dropped} planned ${nounOf(plan.head)}s have changed or disappeared; they will fail, and the others will ${verbsOf(plan.head).will}.`,
      );
    if (arrived > 0)
      await screen.note(
        `${arrived} of the ${plan.head.summary.move} keys ${workOf(plan.head).kind === 'move' ? 'are already on the target' : 'were done before'}.`,
      );
    for (const label of appeared)
      await screen.note(`New since the plan, so not ${verbsOf(plan.head).not}: ${escapeControls(label)}`);
  }
  const unfinished = await showUnfinishedRuns(shell, plan, options);
  if (options.dryRun) return isBlocked(plan.head) ? 3 : 0;
  for (const record of options.yes || !canAsk(shell.io) ? [] : unfinished) {
    // --expect-digest allows one plan only.
    const isAllowed = options.expectDigest === undefined || record.plan.digest === plan.head.digest;
    if (record.isOwned || record.isRollback || !isAllowed) continue;
    const offer = `Resume run ${record.run} instead of starting a new one?`;
    if (await agrees(shell.io, offer, isHarmless(record.plan))) return record;
  }
  const asked = `${onlyHereText(plan.head)} ${question(plan.head, objections.size)}`.trim();
  const ask = () => confirm(shell.io, asked, { isEnterYes: isHarmless(plan.head) });
  const steps = { confirm: options.yes ? undefined : ask, follow: following(shell, options) };
  return (await start(ready, options, steps)).exitCode;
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
