/**
 * Says why a step is left out, and when that leaves an item without its work. Plans and runs both ask this file. A plan
 * knows fewer values, so it leaves out only what the run will certainly leave out.
 */

import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { leftOutReason } from '../../records/plans/causes.ts';
import { mayRun, namedSteps } from './preview-arguments.ts';

type Steps = Pick<Playbook, 'prepare' | 'each' | 'afterEach' | 'finally' | 'optionalSteps'>;

/**
 * Returns the cause as a clause that can follow "because", or null if the step may run. A step is left out by its own
 * condition, and together with any step whose outputs it needs. Throws if a condition fails on known values.
 */
export function whyLeftOut(step: Step, playbook: Steps, scope: Scope): string | null {
  for (const guard of guardsOf(step, playbook))
    if (guard.step === undefined || !mayRun(guard.step, scope)) return guard.cause;
  return null;
}

export const falseCondition = ({ when }: Step): string =>
  `the condition \`${when?.source.replace(/\s*\n\s*/g, ' ').trim()}\` is false`;

/**
 * Returns the reason why an item is skipped, or null as long as one of the steps that do its work is not left out.
 * `causeOf` answers like `whyLeftOut`.
 */
export function whyWorkIsLeftOut(work: readonly Step[], causeOf: (step: Step) => string | null): string | null {
  const causes = new Set<string>();
  for (const step of work) {
    const cause = causeOf(step);
    if (cause === null) return null;
    causes.add(cause);
  }
  return causes.size === 0 ? null : leftOutReason([...causes]);
}

/** Like `whyWorkIsLeftOut`, before the steps are reached. */
export function whyItemIsLeftOut(work: readonly Step[], playbook: Steps, scope: Scope): string | null {
  try {
    return whyWorkIsLeftOut(work, (step) => whyLeftOut(step, playbook, scope));
  } catch (error) {
    // A condition that fails is reported at its own step, because an earlier check may still skip the item.
    if (error instanceof KeyferryError) return null;
    throw error;
  }
}

/** Something that can leave out a step. */
interface Guard {
  /** A step with a condition. Absent if the bound playbook lacks the step, because its action is optional. */
  readonly step?: Step;
  readonly cause: string;
}

/** Plans ask for every step of every item. */
const GUARDS = new WeakMap<Steps, Map<Step, readonly Guard[]>>();

/** The guards of earlier steps come first, because a later condition may rely on them. */
function guardsOf(step: Step, playbook: Steps): readonly Guard[] {
  const known = GUARDS.get(playbook) ?? new Map<Step, readonly Guard[]>();
  const cached = known.get(step);
  if (cached !== undefined) return cached;

  const steps = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  const inherited = namedSteps(step).flatMap((id) => {
    if (playbook.optionalSteps?.includes(id)) return { cause: `these devices do not run step ${id}` };
    const needed = steps.find((each) => each.id === id);
    return needed === undefined ? [] : guardsOf(needed, playbook);
  });
  const all: Guard[] = step.when === null ? inherited : [...inherited, { step, cause: falseCondition(step) }];
  // The steps of a group share one condition.
  const guards = all.filter((guard, at) => all.findIndex((first) => first.step?.when === guard.step?.when) === at);
  GUARDS.set(playbook, known.set(step, guards));
  return guards;
}
