/**
 * The context of a sequence while its steps run: the values that existed before the first step, and what the steps have
 * done so far.
 */
import type { Expectation, Outputs } from '../../device/adapter.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import type { CallId, EntryScope, Verification } from '../../journal/entry.ts';
import { FINGERPRINT_METHODS, type Fingerprint, sameFingerprint } from '../../keys/fingerprint.ts';
import type { KeyRecord, KeyRef } from '../../keys/key-record.ts';
import { itemScope, keyRefOf, keyScope } from '../../plan/sources.ts';
import type { PlanItem } from '../../plan-model/model.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import type { RunContext } from '../run/run-context.ts';
import { boundDevice } from '../run/run-devices.ts';
import type { EarlierCall } from './earlier-calls.ts';
import { NO_CHAIN, type ValueChain } from './expiring-values.ts';
import { patiently } from './retry.ts';

export interface SequenceContext {
  readonly scope: EntryScope;
  readonly item: number | null;
  /** The item as the plan has it. Null for the canary, and for steps that run once. */
  readonly planned: PlanItem | null;
  /** Everything that the expressions of the playbook can refer to. Contains `steps`. */
  readonly values: Scope;
  /** Maps the ids of the steps that have run to their outputs. */
  readonly steps: Record<string, Outputs>;
  readonly source: SourceKey | null;
  /** Maps step ids to calls of earlier processes that this process has not handled yet. */
  readonly earlierCalls: Map<string, EarlierCall>;
  /** The steps with outputs that can be used only once, and the steps that depend on them. */
  readonly chain: ValueChain;
  /** Steps of the chain whose outputs no remaining step needs. */
  readonly unneededSteps: Set<string>;
  /**
   * Steps that this process has completed. When the chain runs again, completed steps outside the chain are skipped.
   */
  readonly finishedSteps: Set<string>;
  /** How often the chain ran again because an input had expired. */
  renewals: number;
  readonly attempts: Map<string, number>;
  readonly createdObjects: CreatedObject[];
  /** Objects that existed before this run and that the run finishes. They are never deleted. */
  readonly existingObjects: CreatedObject[];
  openCall: OpenCall | null;
  retryDelayMs: number;
  failure: KeyferryError | null;
  reason: string | null;
  target: KeyRef | null;
  /** True if `target` is the successor of the source key, and not a copy. */
  isReplaced: boolean;
  /**
   * Why the key may belong to another run, or null. Set only if an earlier process ended while it worked on the item.
   */
  doubt: string | null;
  verification: Verification | null;
}

export interface SourceKey {
  readonly ref: KeyRef;
  /** The fingerprint that this process has read from the source, or null if the device cannot compute one. */
  readonly fingerprint: Fingerprint | null;
}

/** A call whose result is not known yet. */
export interface OpenCall {
  readonly call: CallId;
  readonly args: Readonly<Record<string, unknown>>;
  readonly expectation: Expectation | null;
  /**
   * Resolves when the device has returned from the call, with success or an error. null if an earlier process made the
   * call.
   */
  readonly end: Promise<unknown> | null;
  /** When the answer was lost, in milliseconds since the epoch. */
  readonly lostAt: number;
}

/** The outputs of a step that created an object. */
export interface CreatedObject {
  readonly step: Step;
  readonly outputs: Outputs;
}

type ContextSeed = Pick<SequenceContext, 'scope' | 'item'> &
  Partial<Pick<SequenceContext, 'planned' | 'source' | 'earlierCalls' | 'chain'>> & {
    /** Inputs, outputs of other blocks, and the key or file of the item. */
    readonly values: Scope;
  };

export function newContext({ source = null, earlierCalls = new Map(), chain = NO_CHAIN, ...seed }: ContextSeed) {
  const steps = { ...seed.values.steps };
  const context: SequenceContext = {
    scope: seed.scope,
    item: seed.item,
    planned: seed.planned ?? null,
    values: { ...seed.values, steps },
    steps,
    source,
    earlierCalls,
    chain,
    unneededSteps: chain.unneededSteps(earlierCalls),
    finishedSteps: new Set(),
    renewals: 0,
    attempts: new Map(),
    createdObjects: [],
    existingObjects: [],
    openCall: null,
    retryDelayMs: 0,
    failure: null,
    reason: null,
    target: null,
    isReplaced: false,
    doubt: null,
    verification: null,
  };
  return context;
}

/** `prepared`: the outputs of the `prepare` block. */
export function itemContext(
  run: RunContext,
  planned: PlanItem,
  { prepared, ...seed }: Omit<ContextSeed, 'scope' | 'item' | 'values'> & { readonly prepared: Scope['steps'] },
): SequenceContext {
  const { index, source } = planned;
  const subject =
    source.kind === 'key' ? { key: keyScope(source.record, sourceRole(run.playbook)) } : { item: itemScope(source) };
  return newContext({
    scope: 'each',
    item: index,
    planned,
    values: { inputs: run.inputs, steps: prepared, ...subject },
    ...seed,
  });
}

/** Returns the role of the device that the items come from. */
export const sourceRole = ({ over }: Playbook): string => (over?.kind === 'keys' ? over.from : '');

/**
 * Reads the fingerprint of the source key now. Rejects with `key-stale` if the key has changed since the plan was made.
 * At that point, nothing has been done with the key. If the run itself has switched off the use that computed the
 * planned fingerprint, only the name of the key is compared.
 */
export async function readSource(run: RunContext, record: KeyRecord): Promise<SourceKey> {
  const role = sourceRole(run.playbook);
  const { device, settings } = boundDevice(run.devices, role);
  const ref = keyRefOf(record, role);
  const planned = record.locator.fingerprint;
  const methods = planned === null ? FINGERPRINT_METHODS : [planned.method];
  const fingerprint = await patiently(run.clock, () => device.fingerprint({ key: ref, salt: run.salt, methods }));
  const isRetired = fingerprint === null && run.playbook.each.some(({ spec }) => spec.role?.kind === 'retire');
  if (planned !== null && !isRetired && !sameFingerprint(planned, fingerprint)) {
    const message = `the key "${record.label}" on ${settings.name} has different key material than when the plan was made`;
    throw new KeyferryError('key-stale', message, { device: settings.name });
  }
  return { ref, fingerprint };
}
