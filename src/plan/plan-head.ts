/** Writes the head of a plan. An optional field is absent if it has nothing to say, because the digest covers it. */
import { groundsInWords, hasGrounds } from '../gate/grounds.ts';
import type { Step } from '../playbook/model.ts';
import { isGuessable } from '../primitives/keys/key-record.ts';
import { type HeadWithoutDigest, hashItems, planDevice, saltDigestOf } from '../records/plans/digest.ts';
import type { KeyList } from '../records/plans/key-list.ts';
import type { PlanHead } from '../records/plans/model.ts';
import { PLAN_FORMAT, type PlanItem } from '../records/plans/model.ts';
import type { PlannedItems } from './plan-items.ts';
import type { MakePlanOptions } from './plan-options.ts';
import { movesWith, type Remarks } from './plan-remarks.ts';
import type { Planning } from './planning.ts';
import type { RunOutline } from './run-outline.ts';
import { stepLine } from './step-lines.ts';
import { mayRun } from './steps/preview-arguments.ts';

export function headOf(
  planning: Planning,
  planned: PlannedItems,
  run: RunOutline,
  remarks: Remarks,
): HeadWithoutDigest {
  const { options } = planning;
  const { playbook, devices } = options;
  const { items, differences } = planned;
  const roles = Object.keys(playbook.devices).sort();
  const salt = Buffer.from(planning.salt).toString('hex');
  const hidesSalt = items.some(hasGuessableFingerprint);
  return {
    format: PLAN_FORMAT,
    playbook: playbook.name,
    title: playbook.title,
    inputs: planning.inputs,
    devices: roles.flatMap((role) => devices.get(role) ?? []).map(planDevice),
    approvers: { ...options.approvers },
    summary: run.summary,
    ...stepFields(planning, run),
    exposesPlaintext: planned.exposesPlaintext,
    estimateSeconds: run.pace.seconds,
    salt,
    ...(hidesSalt && { saltDigest: saltDigestOf(salt) }),
    fingerprinted: options.fingerprint,
    itemsHash: hashItems(items),
    ...remarkFields(planning, remarks),
    ...(differences.length === 0 ? {} : { differences }),
    effects: run.effects,
    version: options.version,
    createdAt: (options.now?.() ?? new Date()).toISOString(),
    position: planning.ledger.positions.next().position,
    ...originFields(options, planned),
  };
}

function stepFields({ options, context, trials, linesOf }: Planning, { effective, canaries, each }: RunOutline) {
  const { playbook, devices } = options;
  const possibleLines = (steps: readonly Step[]) => linesOf(steps.filter((step) => mayRun(step, context.planScope)));
  return {
    prepare: possibleLines(effective.prepare),
    canary: effective.canary === null ? null : stepLine(effective.canary, devices, playbook),
    ...(canaries.others.length === 0 ? {} : { moreCanaries: canaries.others }),
    ...canaries.mechanisms,
    ...(trials.results.length === 0 ? {} : { trials: trials.results }),
    each,
    afterEach: possibleLines(playbook.afterEach),
    finally: linesOf(effective.finally),
  } satisfies Partial<PlanHead>;
}

function remarkFields({ counter: { grounds } }: Planning, remarks: Remarks) {
  const { blocks, warnings, notable, trustStatements, workingKeys, unanswered } = remarks;
  return {
    blocks,
    ...warnings,
    ...(notable.length === 0 ? {} : { notable }),
    ...(trustStatements.length === 0 ? {} : { trustStatements }),
    ...(workingKeys === undefined ? {} : { workingKeys }),
    ...(hasGrounds(grounds) && { grounds: [...groundsInWords(grounds), ...unanswered] }),
  } satisfies Partial<PlanHead>;
}

/** These fields say how the items were chosen, and by whom. */
function originFields(options: MakePlanOptions, { items, inventory }: PlannedItems) {
  const { playbook, keyList, migration, override } = options;
  const onlyHere = movesWith('only-here', items);
  return {
    ...(inventory === undefined ? {} : { inventory }),
    ...(keyList === undefined ? {} : { keyList: listInWords(keyList) }),
    ...(migration === undefined ? {} : { migration }),
    ...(override === undefined ? {} : { override }),
    ...(onlyHere === 0 ? {} : { onlyHere }),
    ...(playbook.file === undefined ? {} : { playbookFile: playbook.file }),
  } satisfies Partial<PlanHead>;
}

const hasGuessableFingerprint = ({ source }: PlanItem): boolean =>
  source.kind === 'key' && source.record.locator.fingerprint !== null && isGuessable(source.record);

function listInWords(list: KeyList): string {
  if ('found' in list) return 'the keys that the migration has chosen';
  return [list.file, list.sheet && `sheet ${list.sheet}`, list.wave && `wave ${list.wave}`].filter(Boolean).join(', ');
}
