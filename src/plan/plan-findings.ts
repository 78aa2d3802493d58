/** Finds problems that concern the whole plan instead of single keys: steps, devices, approvers and the canary. */

import { setsAttribute } from '../device/action-spec.ts';
import type { BoundDevice, Finding } from '../device/adapter.ts';
import { COMPARISON } from '../device/built-in/built-ins.ts';
import { isConstantSerial, isOneDevice } from '../device/serial-numbers.ts';
import type { Playbook, Scope, Step } from '../playbook/model.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { stepSentence, type Warning } from '../records/plans/causes.ts';
import { EXPOSED, TO_PEOPLE } from '../records/plans/work.ts';
import { gateFindings } from './retirement/gate-findings.ts';
import { confirmationAdvice, uncomparedArrival } from './steps/comparisons.ts';
import { contradictionsIn, problemOf } from './steps/contradictions.ts';
import { lossOf } from './steps/gated-steps.ts';
import { mayRun, previewArguments } from './steps/preview-arguments.ts';
import { arrivalDevices, deletesOnlyTemporaryObjects, isRouteFixed, routeProblems } from './steps/routes.ts';
import { leakIn } from './steps/simulator-leaks.ts';
import { type PreviewContext, previewCalls } from './steps/step-preview.ts';
import { takenNameFindings } from './target/name-findings.ts';
import { placesOf, prepareProblems } from './target/target-room.ts';

export interface PlanFindings {
  readonly blocks: readonly string[];
  readonly warnings: readonly Warning[];
}

/** Maps names to the SHA-256 of their public keys. Two names with the same key count as one approver. */
type Approvers = Readonly<Record<string, string>>;

/**
 * `canaryBlocks` say why the source cannot generate the canary of the playbook. They are not among the `blocks`.
 * `doneSteps` are the steps whose result exists already.
 */
export async function planFindings(
  context: PreviewContext,
  approvers: Approvers,
  exposesPlaintext: boolean,
): Promise<PlanFindings & { readonly canaryBlocks: readonly string[]; readonly doneSteps: ReadonlySet<Step> }> {
  const { playbook, devices } = context;
  const canaryBlocks: string[] = [];
  const doneSteps = new Set<Step>();
  const blocks: string[] = [];
  const warnings: Warning[] = [];
  const once = [...playbook.prepare, ...(playbook.canary === null ? [] : [playbook.canary]), ...playbook.finally];
  for (const step of once) {
    for (const finding of await previewOnce(step, context)) {
      if (finding.level === 'duplicate') doneSteps.add(step);
      // These findings concern single keys. They are reported by the preview of the items.
      if (finding.level === 'missing' || finding.outputs !== undefined) continue;
      // A migration creates the folder for the CSRs just before its run, because a plan changes nothing.
      if (finding.cause === 'missing-folder' && context.migration !== undefined && 'folder' in playbook.inputs)
        continue;
      const isDecisive = finding.level === 'block' || finding.level === 'skip';
      const text = stepSentence(step, finding.reason);
      if (isDecisive) (step === playbook.canary ? canaryBlocks : blocks).push(text);
      else if (step.action !== 'report-certificates') warnings.push(text);
      else warnings.push({ text, cause: { code: 'left-behind', objects: finding.reason } });
    }
  }
  for (const route of context.routes.filter((each) => isRouteFixed(each, context.planScope))) {
    blocks.push(...routeProblems(route, context.planScope, devices).map(({ reason }) => reason));
  }
  const leak = leakIn(context.leaks ?? [], context.planScope);
  if (leak !== undefined) blocks.push(leak);
  blocks.push(
    ...quorumProblems(playbook, approvers, context.planScope),
    ...canaryProblems(playbook),
    ...rollbackProblems(playbook),
    ...prepareProblems(placesOf(playbook, devices)),
  );
  warnings.push(...stepWarnings(playbook, context.planScope, exposesPlaintext), ...deviceWarnings(playbook, devices));
  return { blocks: [...new Set(blocks)], canaryBlocks, doneSteps, warnings: [...new Set(warnings)] };
}

/**
 * Asks about the steps of `prepare` that only read and have no arguments, while the items are previewed. The context
 * keeps the answers. After a failure, `planFindings` asks again, so this never rejects.
 */
export async function previewAhead(context: PreviewContext): Promise<void> {
  const steps = context.playbook.prepare.filter(
    (step) => step.spec.effect === 'read' && Object.keys(step.with).length === 0 && step.when === null,
  );
  const preview = (step: Step) => previewCalls(step, [previewArguments(step, context.planScope)], [], context);
  await Promise.allSettled(steps.map(preview));
}

/** True for the canary, and if an earlier step may rename or delete the key that has the label now. */
function mayFindLabelFree(step: Step, playbook: Playbook): boolean {
  const steps = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  const frees = (earlier: Step): boolean =>
    earlier.target === step.target && (setsAttribute(earlier.spec) || lossOf(earlier, playbook) === 'key');
  return step === playbook.canary || steps.slice(0, steps.indexOf(step)).some(frees);
}

async function previewOnce(step: Step, context: PreviewContext): Promise<readonly Finding[]> {
  try {
    if (!mayRun(step, context.planScope)) {
      return [];
    }
    const args = previewArguments(step, context.planScope);
    const [findings = []] = await previewCalls(step, [args], [], context);
    const once = { record: null, there: null, scope: context.planScope };
    const names = mayFindLabelFree(step, context.playbook)
      ? []
      : await takenNameFindings(step, once, { args, findings }, context);
    return [...(await gateFindings(step, args, null, context)), ...findings, ...names];
  } catch (error) {
    if (error instanceof KeyferryError && error.code === 'argument-invalid') {
      return [{ level: 'block', reason: error.message }];
    }
    throw error;
  }
}

/**
 * Returns the contradictions that belong to no single item. One in a clean-up step fails no item, so it is a warning.
 * `moves` is the number of items that move.
 */
export function contradictionFindings({ playbook, planScope }: PreviewContext, moves: number): PlanFindings {
  const [blocks, warnings]: [string[], string[]] = [[], []];
  const passes = moves + (playbook.canary === null ? 0 : 1);
  for (const contradiction of contradictionsIn(playbook)) {
    const { step, sparesFirstItem } = contradiction;
    if (sparesFirstItem ? passes < 2 : step.block === 'each') continue;
    const problem = problemOf(contradiction, playbook, planScope);
    if (problem !== null) (step.block === 'prepare' || step.block === 'each' ? blocks : warnings).push(problem);
  }
  return { blocks, warnings };
}

function quorumProblems(playbook: Playbook, approvers: Approvers, scope: Scope): string[] {
  const available = new Set(Object.values(approvers)).size;
  const steps = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  return steps.flatMap((step) =>
    step.approval !== null && step.approval.quorum > available && mayRun(step, scope)
      ? [
          `step ${step.id} waits for ${step.approval.quorum} approvals, but the devices file has ` +
            `${available === 0 ? 'no approvers' : `only ${available} approver${available === 1 ? '' : 's'} with a key of their own`}; add approvers there`,
        ]
      : [],
  );
}

/** A rollback undoes each step as its adapter declares, so a playbook must not promise another action. */
function rollbackProblems({ prepare, each, afterEach, finally: last }: Playbook): string[] {
  return [...prepare, ...each, ...afterEach, ...last].flatMap((step) => {
    const { rollback, target, spec } = step;
    if (rollback === null) return [];
    const undoing = setsAttribute(spec) ? [step.action] : (spec.undo ?? []).map(({ action }) => action);
    if (rollback.target === target && undoing.includes(rollback.action)) return [];
    const fault = `no rollback would run ${rollback.target}.${rollback.action}`;
    return stepSentence(step, `${fault}; remove its field rollback, and put that action into a playbook of its own`);
  });
}

function canaryProblems(playbook: Playbook): string[] {
  const { canary, over } = playbook;
  if (canary === null) {
    return [];
  }
  if (over === null || over.kind !== 'keys') {
    return ['the canary is a key, but this playbook does not move keys; remove the canary'];
  }
  return canary.target === over.from
    ? []
    : [
        `the canary is generated on ${canary.target}, but the keys come from ${over.from}, so it proves nothing; generate it on ${over.from}`,
      ];
}

function stepWarnings(playbook: Playbook, scope: Scope, exposesPlaintext: boolean): string[] {
  const warnings: string[] = [];
  const prepare = playbook.prepare.filter((step) => mayRun(step, scope));
  const all = [...prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  for (const step of all.filter((each) => exposesPlaintext && each.exposesPlaintext)) {
    const isObjects = playbook.over?.kind === 'keys' && playbook.over.isObjects === true;
    const what = step.spec.readsContent === true ? 'the content of files' : EXPOSED[isObjects ? 'object' : 'key'];
    const exposure = step.spec.isForPeople ? TO_PEOPLE : `${what} in plaintext to this computer`;
    warnings.push(`step ${step.id} (${step.target}.${step.action}) exposes ${exposure}`);
  }
  for (const step of [...playbook.each, ...playbook.afterEach]) {
    if (step.spec.pointOfNoReturn === true && mayRun(step, scope) && !deletesOnlyTemporaryObjects(step, playbook)) {
      warnings.push(`step ${step.id} (${step.target}.${step.action}) cannot be undone and runs for every key`);
    }
  }
  if (uncomparedArrival(playbook, scope) !== undefined) {
    const advice = confirmationAdvice(playbook) ?? `add ${COMPARISON} to each`;
    warnings.push(`no step compares the arrived keys with their source; ${advice}`);
  }
  return warnings;
}

/**
 * True if the playbook retires keys, or destroys anything that its runs have not created for themselves. People must
 * choose these keys and devices.
 */
export const losesKeys = (playbook: Playbook): boolean =>
  [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally].some(
    (step) =>
      step.spec.role?.kind === 'retire' ||
      (step.spec.effect === 'destroy' && !deletesOnlyTemporaryObjects(step, playbook)),
  );

/** The settings that say which HSM an entry of the devices file means. */
const placeOf = ({ settings: { remote, values } }: BoundDevice): string =>
  JSON.stringify([remote?.host, values.module, values['cluster-id']]);

/** Says what a device keeps of the keys that a run or its rollback deletes. */
const deletionWarnings = ({ settings: { name }, description: { capabilities } }: BoundDevice): string[] =>
  [
    capabilities.wrappingKeysExpire && `${name} cannot delete a wrapping key, so that key stays until it expires`,
    capabilities.schedulesDeletion && `${name} only schedules the deletion of a key, also for a canary or a rollback`,
    capabilities.keepsNames &&
      `${name} never frees a name, so a key that is rolled back needs a new label to move again`,
  ].filter((warning) => warning !== undefined);

function deviceWarnings(playbook: Playbook, devices: ReadonlyMap<string, BoundDevice>): string[] {
  const warnings: string[] = [];
  const source = playbook.over?.kind === 'keys' ? devices.get(playbook.over.from) : undefined;
  for (const target of arrivalDevices(playbook, devices)) {
    warnings.push(...deletionWarnings(target));
    const isFromHardware = source?.description.trust === 'hardware' || source?.description.mayBeHardware === true;
    if (isFromHardware && target.description.trust !== 'hardware') {
      warnings.push(
        `the keys leave hardware: ${source.settings.name} is hardware and ${target.settings.name} is ${target.description.trust}`,
      );
    }
    if (source === undefined || source.settings.name === target.settings.name) continue;
    if (!isOneDevice(source.description.serial, target.description.serial)) continue;
    const sameSerial = `${source.settings.name} and ${target.settings.name} show the same serial number, so keyferry takes them for one device, and retires no key of ${source.settings.name}`;
    if (source.description.serial !== target.description.serial)
      warnings.push(
        `${source.settings.name} and ${target.settings.name} show the same mount in two clusters, as replicas do, so keyferry takes them for one device`,
      );
    else if (isConstantSerial(source.description.serial)) warnings.push(sameSerial);
    else if (placeOf(source) !== placeOf(target))
      warnings.push(`${sameSerial}; if they are two devices, let one module reach both, and choose them with slot:`);
  }
  const busy = new Set(playbook.each.map((step) => step.target));
  for (const [role, { settings, description }] of devices) {
    const { sessions } = description.capabilities;
    if (busy.has(role) && sessions < playbook.policy.concurrency) {
      const noun = sessions === 1 ? 'session' : 'sessions';
      warnings.push(
        `concurrency is ${playbook.policy.concurrency}, but ${settings.name} has ${sessions} ${noun}, so the other keys wait`,
      );
    }
  }
  return warnings;
}
