/**
 * Handles outputs that can be used only once or that expire, such as a KMS import token. It finds the steps that depend
 * on them, and the steps that must run again.
 */
import { arrivalOf } from '../../device/action-spec.ts';
import { namedSteps } from '../../plan/steps/preview-arguments.ts';
import type { Step } from '../../playbook/model.ts';
import type { EarlierCall } from './earlier-calls.ts';

/**
 * The chain: all steps whose outputs can be used only once or expire, and all steps whose outputs are derived from
 * those.
 *
 * Example: a KMS returns new import parameters for every request. A public key that was copied to the source, or a key
 * that was wrapped under it, is useless with the next parameters. The chain ends at the step that imports the key,
 * because the imported key stays valid.
 *
 * After a crash, the chain runs again from its start, unless its import has already taken place.
 */
export class ValueChain {
  /** Maps a step to the steps of the chain whose outputs it uses. */
  readonly #inputs = new Map<string, readonly string[]>();
  readonly #chain = new Map<string, Step>();
  readonly #steps: readonly Step[];

  constructor(steps: readonly Step[]) {
    this.#steps = steps;
    for (const step of steps) {
      const dependencies = namedSteps(step).filter((name) => this.#chain.has(name));
      if (dependencies.length > 0) this.#inputs.set(step.id, dependencies);
      if (hasExpiringOutput(step) || (dependencies.length > 0 && isDerived(step))) this.#chain.set(step.id, step);
    }
  }

  has(step: string): boolean {
    return this.#chain.has(step);
  }

  /** Returns the steps of the chain whose outputs this step uses directly. */
  inputsOf(step: string): readonly string[] {
    return this.#inputs.get(step) ?? [];
  }

  /** Returns the steps of the chain that this step depends on, directly or through other steps. */
  dependenciesOf(step: string): ReadonlySet<string> {
    const dependencies = new Set<string>();
    const add = (name: string): void => {
      for (const dependency of this.inputsOf(name)) {
        if (!dependencies.has(dependency)) {
          dependencies.add(dependency);
          add(dependency);
        }
      }
    };
    add(step);
    return dependencies;
  }

  /** Maps each step to the step from which the sequence restarts when an input has expired. */
  restarts(): Readonly<Record<string, string>> {
    const starts: Record<string, string> = {};
    for (const { id } of this.#steps) {
      const dependencies = this.dependenciesOf(id);
      const first = this.#steps.find((step) => dependencies.has(step.id));
      if (first !== undefined) starts[id] = first.id;
    }
    return starts;
  }

  /**
   * Returns the reading steps of the chain that no remaining step needs. They are skipped, so that they do not use up
   * quota. A step with an open call counts as done here, because its call is reconciled first. Only if that call had no
   * effect does the step need the chain again.
   */
  unneededSteps(earlierCalls: ReadonlyMap<string, EarlierCall>): Set<string> {
    const unneededSteps = new Set<string>();
    if (earlierCalls.size === 0) return unneededSteps;
    const consumers = (id: string): readonly Step[] =>
      this.#steps.filter((step) => step.spec.effect !== 'destroy' && this.inputsOf(step.id).includes(id));
    const isNeeded = (id: string): boolean => {
      const all = consumers(id);
      return all.length === 0 || all.some(isStillToCome);
    };
    const isStillToCome = (step: Step): boolean => {
      if (!this.#chain.has(step.id)) return !earlierCalls.has(step.id);
      return step.spec.effect === 'read' || earlierCalls.has(step.id) ? isNeeded(step.id) : true;
    };
    for (const [id, step] of this.#chain) if (step.spec.effect === 'read' && !isNeeded(id)) unneededSteps.add(id);
    return unneededSteps;
  }
}

export const NO_CHAIN = new ValueChain([]);

const hasExpiringOutput = (step: Step): boolean =>
  Object.values(step.spec.outputs).some(({ lifetime }) => lifetime === 'once' || lifetime === 'perishable');

/**
 * True if the output is derived from the step's input. Such an output must be recomputed when the input changes. A user
 * that was created with a quorum token is not derived from the token.
 */
function isDerived(step: Step): boolean {
  const { effect, role, outputs } = step.spec;
  if (role?.kind === 'check' || role?.kind === 'compare' || role?.kind === 'prove') return false;
  const isKeyMade = effect === 'create' && Object.values(outputs).some(({ type }) => type === 'key');
  return effect === 'read' || (isKeyMade && arrivalOf(step.spec) === null);
}

/** Inputs count as expired this long before they really expire, because a call may have to wait for its turn. */
const MARGIN_MS = 10 * 60_000;

/** Returns true if an argument has expired or will expire within MARGIN_MS. */
export function hasExpired(args: Readonly<Record<string, unknown>>, nowMs: number): boolean {
  return Object.values(args).some((value) => {
    const until = (value as { readonly validUntilMs?: unknown } | null)?.validUntilMs;
    return typeof until === 'number' && nowMs > until - MARGIN_MS;
  });
}
