/** Collects what a plan says beside its items: why it blocks as a whole, its warnings, and its notes. */
import { storedWarnings, type Warning } from '../records/plans/causes.ts';
import { type CountedEffect, effectLines } from '../records/plans/effects.ts';
import type { KeyList } from '../records/plans/key-list.ts';
import type { PlanHead, PlanItem } from '../records/plans/model.ts';
import { roomWarnings } from './forecast/disk-room.ts';
import { leftOutSentences } from './forecast/left-out-items.ts';
import { sharedLabelBlocks } from './forecast/shared-names.ts';
import type { PlannedItems } from './plan-items.ts';
import type { MakePlanOptions } from './plan-options.ts';
import type { Planning } from './planning.ts';
import { openDataWarnings } from './retirement/open-data.ts';
import { trustStatementsIn, trustWarnings, unansweredIn } from './retirement/replaced-signers.ts';
import { switchedOffWarnings, weakBackupWarnings } from './retirement/switched-off-keys.ts';
import type { RunOutline } from './run-outline.ts';
import { emptyPlanBlocks } from './selection/missed-keys.ts';
import { sideLossBlocks } from './steps/side-losses.ts';

export interface Remarks extends Notes {
  readonly blocks: readonly string[];
  readonly warnings: ReturnType<typeof storedWarnings>;
}

interface Notes {
  /** The warnings that the short plan of a migration shows too. */
  readonly notable: readonly string[];
  readonly trustStatements: readonly string[];
  readonly workingKeys: PlanHead['workingKeys'];
  /** Sentences about the CSRs that have no answer. */
  readonly unanswered: readonly string[];
}

export async function remarksOn(planning: Planning, planned: PlannedItems, run: RunOutline): Promise<Remarks> {
  const notes = await notesOn(planning, planned);
  const blocks = blocksOf(planning, planned, run);
  const warnings = await warningsOf(planning, planned, run, notes.notable);
  return { ...notes, blocks, warnings: storedWarnings(warnings) };
}

export const movesWith = (gate: PlanItem['gate'], items: readonly PlanItem[]): number =>
  items.filter((item) => item.gate === gate && item.action === 'move').length;

async function notesOn(planning: Planning, { items, notes = [] }: PlannedItems): Promise<Notes> {
  const { options, ledger } = planning;
  const { playbook } = options;
  const trustStatements = trustStatementsIn(items);
  const workingKeys = await workingKeysOf(planning, items);
  const unanswered = await unansweredIn(items, options, ledger);
  const notable = [
    ...notes,
    ...leftOutSentences(items, playbook),
    ...(workingKeys?.sentences ?? []),
    ...(await trustWarnings(items, options)),
    ...trustStatements,
    ...unanswered,
  ];
  return { notable, trustStatements, workingKeys, unanswered };
}

async function workingKeysOf({ options, ledger }: Planning, items: readonly PlanItem[]): Promise<Notes['workingKeys']> {
  const stated = items.filter(({ unused }) => unused !== undefined);
  if (stated.length === 0) return undefined;
  const { workingKeysIn } = await import('./retirement/working-keys.ts');
  return await workingKeysIn(stated, { playbook: options.playbook, devices: options.devices, ledger });
}

export function blocksOf({ options, context }: Planning, planned: PlannedItems, run: RunOutline): readonly string[] {
  const { playbook, pin, keepsKeysOn } = options;
  const isNewlyExposing = planned.exposesPlaintext && pin?.mayExpose === false;
  return [
    ...(planned.blocks ?? []),
    ...(isNewlyExposing ? ['it now needs plaintext, and the saved plan does not'] : []),
    ...(run.canaries.hasOwn ? run.findings.canaryBlocks : []),
    ...run.findings.blocks,
    ...run.contradictions.blocks,
    ...sharedLabelBlocks(planned.items, run.effects, context),
    ...sideLossBlocks(context.prepared?.sideLosses ?? [], planned.items, playbook),
    ...(keepsKeysOn === undefined ? [] : lossesOn(keepsKeysOn, run.effects)),
    ...(run.around?.blocks ?? []),
    ...emptyPlanBlocks(playbook, run),
  ];
}

function lossesOn(device: string, effects: readonly CountedEffect[]): readonly string[] {
  const losses = effects.filter((each) => each.device === device && (each.fate === 'destroyed' || each.switchesOff));
  return effectLines(losses).map(
    (line) =>
      `its playbook would disable or destroy keys, which migrate never does (${line}); take that step out, and use keyferry retire`,
  );
}

const WITHOUT_FINGERPRINTS =
  'the plan has no fingerprints: only the run will find keys that are already on the target, and keys that cannot be compared';

async function warningsOf(
  { options, inputs, ledger, gateWarnings }: Planning,
  { items, warnings }: PlannedItems,
  run: RunOutline,
  notable: readonly string[],
): Promise<Parameters<typeof storedWarnings>[0]> {
  const { playbook } = options;
  const asOpenData = (text: string): Warning => ({ text, cause: { code: 'open-data' } });
  return [
    ...overrideWarnings(options, items),
    ...listNotes(options.keyList),
    ...gateWarnings,
    ...notable,
    ...(run.around?.warnings ?? []),
    ...run.findings.warnings,
    ...run.contradictions.warnings,
    ...warnings,
    ...(await roomWarnings(items, playbook)),
    ...openDataWarnings({ playbook, inputs, items }, ledger).map(asOpenData),
    ...switchedOffWarnings({ each: run.each, items }, ledger),
    ...weakBackupWarnings(playbook, items),
    ...(options.fingerprint ? [] : [WITHOUT_FINGERPRINTS]),
    ...(run.pace.inWords === null ? [] : [run.pace.inWords]),
  ];
}

function overrideWarnings({ override }: MakePlanOptions, items: readonly PlanItem[]): readonly string[] {
  if (override === undefined) return [];
  return [`the operator overrides the gate for ${movesWith('overridden', items)} of these keys, and says: ${override}`];
}

function listNotes(list: KeyList | undefined): readonly string[] {
  if (list === undefined || !('rows' in list)) return [];
  return list.notes ?? [];
}
