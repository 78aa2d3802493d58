/**
 * Says which fact a step establishes in its playbook, and which steps have to pass the gate. Plans and runs both use
 * this file, so they ask the gate the same question.
 */

import type { Fact } from '../../device/action-spec.ts';
import { FILES } from '../../device/built-in/built-ins.ts';
import type { KeyQuestion } from '../../gate/questions.ts';
import type { FreshArrival } from '../../gate/substitutes/find-substitute.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import { isBlocking, RESTRICTION_NAMES } from '../../primitives/keys/restrictions.ts';
import { consentIn } from '../../records/ledger/run-facts.ts';
import { decidedIn } from '../../records/plans/decision.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { isTemplateKnown, mayRun, namedSteps, templateReferences, templateValue } from './preview-arguments.ts';
import { deletesOnlyTemporaryObjects, deletesSource, isKept } from './routes.ts';

type Steps = Pick<Playbook, 'prepare' | 'each' | 'afterEach'>;

const usesKey = ({ with: args }: Step): boolean =>
  Object.values(args).some((template) => templateReferences(template).some(({ kind }) => kind === 'key'));

/** The fact of an action counts only if the step is about the item, and not about a temporary key of the run. */
export function factOf(step: Step, playbook: Steps): Fact | null {
  const { establishes = null } = step.spec;
  if (establishes === 'destroyed') return deletesSource(step) ? establishes : null;
  if (establishes === 'copy') return isKept(step, playbook) ? establishes : null;
  if (establishes !== 'package') return establishes;
  const wraps = playbook.each.filter((other) => other.spec.role?.kind === 'wrap' && usesKey(other));
  return wraps.some(({ id }) => namedSteps(step).includes(id)) ? establishes : null;
}

/**
 * Returns the attributes that the step sets, and the restrictions that the copy may lose. Consent to lost uses is not
 * included, because the gate reads that consent itself.
 */
export function differencesOf({ with: { attributes, 'allow-lost': allowed } }: Step, scope: Scope): readonly string[] {
  const literal = attributes?.kind === 'literal' ? attributes.value : undefined;
  // Sorted, because the uses in their usual order have another meaning in stored plans; see plan-model/facts.ts.
  const changed = Object.keys(attributes?.kind === 'map' ? attributes.entries : (literal ?? {})).sort();
  const lost = allowed !== undefined && isTemplateKnown(allowed, scope) ? String(templateValue(allowed, scope)) : '';
  return [...changed, ...RESTRICTION_NAMES.filter((name) => isBlocking(name) && lossesIn(lost).includes(name))];
}

export const isArrivalFact = (fact: Fact | null): fact is FreshArrival['kind'] =>
  fact === 'copy' || fact === 'service-copy' || fact === 'successor';

/** Returns what the step takes away from a key, or null if it need not pass the gate for that. */
export function lossOf(step: Step, playbook: Steps): KeyQuestion['loss'] | null {
  const { establishes, effect, role, keepsKeys } = step.spec;
  if (keepsKeys === true) return null;
  if (establishes === 'encryption-off' || establishes === 'decryption-off' || role?.kind === 'retire') return 'use';
  return effect === 'destroy' && step.target !== FILES && !deletesOnlyTemporaryObjects(step, playbook) ? 'key' : null;
}

export const isGated = (step: Step, playbook: Steps): boolean =>
  step.spec.establishes === 'successor' || lossOf(step, playbook) !== null;

export const hasGatedStep = (playbook: Playbook): boolean => stepsOf(playbook).some((step) => isGated(step, playbook));

/** Returns the roles of the devices on which the playbook disables or destroys keys. */
export const losingRoles = (playbook: Playbook): readonly string[] =>
  stepsOf(playbook).flatMap((step) => (lossOf(step, playbook) === null ? [] : step.target));

/** Returns the roles of the devices on which the playbook destroys keys, although no step looks for their copies. */
export function blindlyLosingRoles(playbook: Playbook, inputs: Scope['inputs']): readonly string[] {
  const destroying = stepsOf(playbook).filter((step) => lossOf(step, playbook) === 'key');
  return destroying.flatMap((step) => (questionOf(step, playbook, { inputs, steps: {} }).isClaimed ? [] : step.target));
}

const stepsOf = (all: Playbook): readonly Step[] => [...all.prepare, ...all.each, ...all.afterEach, ...all.finally];

/** Returns the role of the key service if these steps import a key there, and prove its material by another import. */
export function provingService(steps: readonly Step[]): string | undefined {
  const isProving = steps.some(({ spec }) => spec.role?.kind === 'prove' && spec.effect === 'change');
  return isProving ? steps.find(({ spec }) => spec.establishes === 'service-copy')?.target : undefined;
}

/** True if the plan or the run of this playbook depends on what earlier runs have done. */
export const needsLedger = (playbook: Playbook): boolean =>
  playbook.verify === 'weak' ||
  hasGatedStep(playbook) ||
  provingService(playbook.each) !== undefined ||
  usesServiceKeys(playbook) ||
  stepsOf(playbook).some(
    ({ spec }) => spec.asksRuns === true || spec.establishes === 'result' || spec.establishes === 'result-in-place',
  );

/** Only the ledger knows the keys that people have prepared in a key service, because they have no tags. */
export const usesServiceKeys = ({ each }: Playbook): boolean =>
  each.some(({ spec }) => spec.followsTies === true || spec.establishes === 'service-material');

/** Returns the steps that may run for the item before this one. */
export function stepsBefore(step: Step, { each, afterEach }: Steps, scope: Scope): readonly Step[] {
  const steps = [...each, ...afterEach];
  return steps.slice(0, Math.max(0, steps.indexOf(step))).filter((earlier) => mayRun(earlier, scope));
}

/** Returns the roles of the devices on which later steps may destroy a key for the same item. */
function laterLosses(step: Step, playbook: Steps, scope: Scope): readonly string[] {
  const steps = [...playbook.each, ...playbook.afterEach];
  if (!steps.includes(step)) return [];
  return steps
    .slice(steps.indexOf(step) + 1)
    .filter(
      (later) => later.spec.establishes === 'destroyed' && lossOf(later, playbook) === 'key' && mayRun(later, scope),
    )
    .map(({ target }) => target);
}

export const successorCheckBefore = (step: Step, playbook: Steps, scope: Scope): Step | undefined =>
  stepsBefore(step, playbook, scope).find(({ spec }) => spec.claimsCopy === true);

/** A playbook claims a copy of the item's key if an earlier step creates one, compares one or asks for one. */
export function questionOf(step: Step, playbook: Steps, scope: Scope): Omit<KeyQuestion, 'loss' | 'record'> {
  const claims = (earlier: Step): boolean =>
    earlier.spec.claimsCopy === true ||
    earlier.spec.role?.kind === 'compare' ||
    isArrivalFact(factOf(earlier, playbook));
  const isClaimed = stepsBefore(step, playbook, scope).some(claims);
  return {
    device: step.target,
    isClaimed,
    isSuccessorRequired: successorCheckBefore(step, playbook, scope) !== undefined,
    endsDecryption: endsDecryption(step, playbook),
    laterLosses: laterLosses(step, playbook, scope),
    ...consentIn(scope.inputs),
    unused: unusedStatementOf(step, scope),
  };
}

/** True if the plan shows the disposition `destroy` for the item. */
export const isPlannedDiscard = (item: Pick<PlanItem, 'source'> | null): boolean =>
  item?.source.kind === 'key' && decidedIn(item.source, 'disposition') === 'destroy';

const endsDecryption = ({ spec }: Step, { each }: Steps): boolean =>
  spec.establishes === 'decryption-off' && !each.some((step) => step.spec.establishes === 'encryption-off');

function unusedStatementOf({ spec, with: { statement } }: Step, scope: Scope): string | undefined {
  if (spec.establishes !== 'unused') return undefined;
  return statement !== undefined && isTemplateKnown(statement, scope) ? String(templateValue(statement, scope)) : '';
}
