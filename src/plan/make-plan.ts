/** Makes a plan: what a run would do with every key, and why. The planner leaves every device as it is. */
import { digestDocument, documentDigest } from '../records/plans/digest.ts';
import type { Plan } from '../records/plans/model.ts';
import { previewAhead } from './plan-findings.ts';
import { headOf } from './plan-head.ts';
import type { PlannedItems } from './plan-items.ts';
import { planItems } from './plan-items.ts';
import type { MakePlanOptions } from './plan-options.ts';
import { blocksOf, remarksOn } from './plan-remarks.ts';
import { beginPlanning, type Planning } from './planning.ts';
import { outlineRun } from './run-outline.ts';

/** Rejects with errors of devices and expressions. */
export async function makePlan(options: MakePlanOptions): Promise<Plan> {
  const planning = await beginPlanning(options);
  const planned = await previewItems(planning);
  const run = await outlineRun(planning, planned);
  const remarks = await remarksOn(planning, planned, run);
  const head = headOf(planning, planned, run, remarks);
  const document = digestDocument(head, options.playbook.document);
  return { head: { ...head, document, digest: documentDigest(document) }, items: planned.items };
}

/** The part of a plan that says which keys a playbook can move. */
export interface SurveyPlan extends Pick<Plan, 'items'> {
  readonly head: Pick<Plan['head'], 'playbook' | 'exposesPlaintext' | 'blocks'>;
}

/** Nobody runs or reads the plan of a survey, so it has no effects, differences, warnings or digest. */
export async function makeSurveyPlan(options: Omit<MakePlanOptions, 'isSurvey' | 'keepsKeysOn'>): Promise<SurveyPlan> {
  const planning = await beginPlanning({ ...options, isSurvey: true });
  const planned = await previewItems(planning);
  const blocks = blocksOf(planning, planned, await outlineRun(planning, planned));
  const { items, exposesPlaintext } = planned;
  return { head: { playbook: options.playbook.name, exposesPlaintext, blocks }, items };
}

/**
 * Reads the source, tries the routes and decides about each item. The inventory comes first, because it reads
 * everything that the previews need to know about the source keys. So each key is read only once.
 */
async function previewItems({ options, context, trials }: Planning): Promise<PlannedItems> {
  let pairs: Promise<void> | undefined;
  let ahead: Promise<void> | undefined;
  let planned: PlannedItems;
  try {
    planned = await planItems(context, options.onProgress, options.keyList, options, {
      onExportable(key) {
        if (options.expectsMoves === true && options.needsTrial?.(key) !== false)
          pairs ??= trials.generateAhead(context);
      },
      onListed() {
        ahead = previewAhead(context);
      },
    });
  } finally {
    await pairs;
    await Promise.all([trials.end(), ahead]);
  }
  if (planned.present !== undefined) options.onInventory?.(planned.present);
  return planned;
}
