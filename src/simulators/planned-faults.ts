/**
 * Decides which calls of a simulated device fail as planned. The `faults.ts` of each device defines what the faults do.
 * The plan is plain data, so a devices file can contain it. Random faults use a seed, so that a failing test can be
 * repeated.
 */
import { type Field, optional, type Shape } from '../primitives/schema/shape.ts';

export interface PlannedFault {
  /** Only the nth call of this name in this process, counted from 1. */
  readonly nth?: number;
  /** Every nth call of this name. */
  readonly every?: number;
  /** Each call fails with this probability, from 0 to 1. Without `nth`, `every` and `probability`, every call fails. */
  readonly probability?: number;
}

export interface FaultPlan<Fault extends PlannedFault> {
  /** Default: 1. */
  readonly seed?: number;
  readonly faults: readonly Fault[];
}

/** The setting `faults` in a devices file. `fields` are the fields of one fault besides those that all devices have. */
export const faultsSetting = (fields: Readonly<Record<string, Field>>): Shape => ({
  kind: 'list',
  description: 'errors and delays that the simulated device produces',
  of: {
    kind: 'object',
    fields: {
      ...fields,
      nth: optional({ kind: 'integer', minimum: 1, description: 'the fault affects only the call with this number' }),
      probability: optional({
        kind: 'number',
        description: 'the probability that the fault affects a call, from 0 to 1',
      }),
      ms: optional({ kind: 'integer', minimum: 0, description: 'the length of a delay, in milliseconds' }),
    },
  },
});

export const FAULT_SEED = optional({
  kind: 'integer',
  minimum: 0,
  description:
    'a number that decides which calls get the faults with a probability; the same number repeats the same choice',
});

/** Chooses the faults for each call. A call has the name of a function, command or operation of the device. */
export class FaultChooser<Fault extends PlannedFault> {
  readonly random: () => number;
  readonly #uncountedRandom: () => number;
  readonly #faults: readonly Fault[];
  readonly #nameOf: (fault: Fault) => string;
  readonly #counts = new Map<string, number>();

  /** `nameOf` returns the name of the calls that a fault affects, or `*` for all calls. */
  constructor(plan: FaultPlan<Fault> | undefined, nameOf: (fault: Fault) => string) {
    this.#faults = plan?.faults ?? [];
    this.#nameOf = nameOf;
    this.random = seededRandom(plan?.seed ?? 1);
    this.#uncountedRandom = seededRandom(~(plan?.seed ?? 1));
  }

  /** True if no fault is planned. */
  get isIdle(): boolean {
    return this.#faults.length === 0;
  }

  /** Counts the call and returns the first fault that is planned for it. */
  first(call: string): Fault | undefined {
    return this.#faults.find(this.#planned(call));
  }

  /**
   * Like `first`, for a call that does not count. So `nth` and `every` never choose it, and it does not change which of
   * the other calls `probability` chooses.
   */
  firstUncounted(call: string): Fault | undefined {
    const isPlanned = this.#planned(call, false);
    return this.#faults.find((fault) => (fault.nth ?? fault.every) === undefined && isPlanned(fault));
  }

  /** Counts the call and returns all faults that are planned for it. */
  all(call: string): readonly Fault[] {
    return this.#faults.filter(this.#planned(call));
  }

  #planned(call: string, isCounted = true): (fault: Fault) => boolean {
    const [count, total] = isCounted ? [this.#count(call), this.#count('*')] : [0, 0];
    const random = isCounted ? this.random : this.#uncountedRandom;
    return (fault) => {
      const name = this.#nameOf(fault);
      if (name !== '*' && name !== call) return false;
      const nth = name === '*' ? total : count;
      if (fault.nth !== undefined && fault.nth !== nth) return false;
      if (fault.every !== undefined && nth % fault.every !== 0) return false;
      return fault.probability === undefined || random() < fault.probability;
    };
  }

  #count(name: string): number {
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    return count;
  }
}

export function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let t = Math.imul(state ^ (state >>> 15), state | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 0x1_0000_0000;
  };
}
