/** Works out what a run does as a whole, once the fate of each item is known. */

import { choosesMechanisms } from '../playbook/auto-mechanism.ts';
import type { Step } from '../playbook/model.ts';
import type { CountedEffect } from '../records/plans/effects.ts';
import type { PlanHead } from '../records/plans/model.ts';
import { type PlanItem, type PlanStepLine, summaryOf } from '../records/plans/model.ts';
import { estimate, fileEstimate } from './forecast/estimate.ts';
import { contradictionFindings, type PlanFindings, planFindings } from './plan-findings.ts';
import type { PlannedItems } from './plan-items.ts';
import type { Planning } from './planning.ts';
import { withPartialWork } from './step-lines.ts';
import { effectivePlaybook } from './steps/routes.ts';
import type { PreviewContext } from './steps/step-preview.ts';
import { chosenMechanisms } from './wrapping/choose-mechanism.ts';
import { moreCanaries } from './wrapping/more-canaries.ts';

export interface RunOutline {
  readonly summary: PlanHead['summary'];
  /** The findings about the steps that run once. */
  readonly findings: StepFindings;
  /** The findings about devices that the playbook does not name. */
  readonly around: PlanFindings | undefined;
  readonly contradictions: PlanFindings;
  readonly pace: ReturnType<typeof estimate>;
  readonly each: readonly PlanStepLine[];
  /** The playbook without the blocks that this run does not need. */
  readonly effective: ReturnType<typeof effectivePlaybook>;
  readonly canaries: Canaries;
  readonly effects: readonly CountedEffect[];
}

type StepFindings = Awaited<ReturnType<typeof planFindings>>;

interface Canaries {
  /** The kinds of keys that need a canary beside that of the playbook. */
  readonly others: Awaited<ReturnType<typeof moreCanaries>>;
  /** False if the run does without the canary of the playbook. */
  readonly hasOwn: boolean;
  readonly mechanisms: ReturnType<typeof chosenMechanisms>;
  readonly count: number;
}

export async function outlineRun(planning: Planning, planned: PlannedItems): Promise<RunOutline> {
  const { options, context } = planning;
  const { playbook } = options;
  const { items } = planned;
  const findings = await planFindings(context, options.approvers, planned.exposesPlaintext);
  const around = await options.lookAround?.();
  const summary = summaryOf(items);
  const contradictions = contradictionFindings(context, summary.move);
  const pace = paceOf(planning, planned, summary.move);
  const each = withPartialWork(planning.linesOf(playbook.each), planned.ways);
  const effective = effectivePlaybook(playbook, summary.move > 0 || items.some(({ fileSteps }) => fileSteps));
  const canaries = await canariesFor(items, findings, context);
  const openSteps = [...effective.prepare, ...effective.finally].filter((step) => !findings.doneSteps.has(step));
  const effects = planned.effects.counted(openSteps, effective.canary === null ? 0 : canaries.count);
  return { summary, findings, around, contradictions, pace, each, effective, canaries, effects };
}

function paceOf({ context }: Planning, { items, stepCounts }: PlannedItems, moves: number): RunOutline['pace'] {
  const { playbook, planScope, devices } = context;
  const shareOf = (step: Step): number => (stepCounts.get(step) ?? 0) / Math.max(1, moves);
  return fileEstimate(items, playbook) ?? estimate(moves, playbook, planScope, devices, shareOf);
}

async function canariesFor(
  items: readonly PlanItem[],
  findings: StepFindings,
  context: PreviewContext,
): Promise<Canaries> {
  const others = await moreCanaries(items, context);
  // A source that cannot generate the canary of the playbook may still generate those of the other kinds.
  const hasOwn = findings.canaryBlocks.length === 0 || others.length === 0 || !choosesMechanisms(context.playbook);
  const mechanisms = chosenMechanisms(items, { others, hasOwn }, context);
  const count = mechanisms.canaryMechanisms ? Object.keys(mechanisms.canaryMechanisms).length : others.length + 1;
  return { others, hasOwn, mechanisms, count };
}
