/**
 * Follows the attributes that the steps of a playbook change, so that later steps are previewed against the changed
 * keys, and the plan can say what each change means.
 */
import { setsAttribute } from '../../device/action-spec.ts';
import type { BoundDevice, Finding } from '../../device/adapter.ts';
import { readIfThere } from '../../device/proof/material.ts';
import type { Playbook, Scope, Step, Template } from '../../playbook/model.ts';
import {
  type AttributeChange,
  type AttributeValue,
  changeIn,
  changeInWords,
  isForbidden,
  isRenaming,
  useOf,
  valueIn,
  whyOneWay,
  withChange,
} from '../../primitives/keys/attribute-change.ts';
import { isKeyRef, type KeyRecord, type KeyRef, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import type { PlannedChange, PreviewedCall } from '../forecast/predict-call.ts';
import { producerIn } from './own-keys.ts';
import type { SideLoss } from './side-losses.ts';

/** The previews of `prepare` and `finally`, for a playbook that changes attributes or destroys a key that it finds. */
export interface PreparedChanges {
  /** The keys that these steps find or change, as outputs. */
  readonly steps: Scope['steps'];
  /** The changes that the steps for each item find. */
  readonly keys: ChangedKeys;
  /** The calls that change attributes. */
  readonly calls: ReadonlyMap<Step, PreviewedCall>;
  /** The previews of the items add their own. */
  readonly sideLosses: SideLoss[];
}

interface Surroundings {
  readonly playbook: Playbook;
  readonly devices: ReadonlyMap<string, BoundDevice>;
}

interface Changed extends AttributeChange {
  readonly step: Step;
  /** The value before the run. Undefined if the plan cannot know it. */
  readonly original: AttributeValue | undefined;
  /** Undefined for a key that the run creates. */
  readonly locator: Locator | undefined;
}

type Arguments = Readonly<Record<string, unknown>>;

const UNKNOWN_CHANGE: PlannedChange = {
  change: null,
  isIdle: false,
  switchesOff: true,
  whyFinal: 'Only the run will know this change, and some changes are for ever',
};

/** The argument `like` only describes a key, and a run takes that description from its plan. */
const usedKeys = (step: Step): readonly string[] => Object.keys(step.with).filter((name) => name !== 'like');

export class ChangedKeys {
  readonly #context: Surroundings;
  /** Maps a key to its changes, oldest first. `#identityOf` names the key. */
  readonly #changes: Map<string, readonly Changed[]>;

  /** `earlier` has the changes of the steps that run before these. */
  constructor(context: Surroundings, earlier?: ChangedKeys) {
    this.#context = context;
    this.#changes = new Map(earlier === undefined ? [] : earlier.#changes);
  }

  /** Gives each key among the arguments the attributes that it will have when the step runs. */
  applyTo(step: Step, args: Arguments): Arguments {
    const changed = { ...args };
    for (const name of usedKeys(step)) {
      const key = args[name];
      if (isKeyRef(key)) changed[name] = this.#changesOf(step.with[name], key).reduce(withChange, key);
    }
    return changed;
  }

  /** Adds the objections that follow from earlier changes, and names these changes in the objections of the device. */
  review({ step, args, findings }: PreviewedCall): readonly Finding[] {
    const earlier = usedKeys(step).flatMap((name) => this.#changesOf(step.with[name], args[name]));
    const causes = earlier.map((each) => `step ${each.step.id} has set ${changeInWords(each)}`).join(' and ');
    const explained = findings.map((finding) => {
      const isObjection = finding.level === 'block' || finding.level === 'skip';
      return isObjection && causes !== '' ? { ...finding, reason: `${finding.reason} (after ${causes})` } : finding;
    });
    const reason = this.#whyNotFound(step, args) ?? this.#whyNotDestroyed(step, args);
    return reason === null ? explained : [...explained, { level: 'block', reason }];
  }

  /** Says what a call of set-attribute will do, or why the device will refuse it. Call `add` if it takes place. */
  async predict({ step, args, findings }: PreviewedCall): Promise<PlannedChange & { readonly refusal?: string }> {
    const change = changeIn(args);
    if (change === null) return UNKNOWN_CHANGE;
    const record = await this.#recordOf(step, args.key);
    const earlier = this.#changesOf(step.with.key, args.key);
    const presentValue = (name: string): AttributeValue | undefined =>
      earlier.findLast((each) => each.name === name)?.value ?? (record && valueIn(record, name));
    const before = presentValue(change.name);
    const isIdle = before === change.value;
    const first = earlier.find(({ name }) => name === change.name);
    const original = first === undefined ? (originalIn(args) ?? before) : first.original;
    const whyFinal = whyOneWay(change) ?? findings.find((finding) => finding.whyFinal)?.whyFinal;
    return {
      change,
      isIdle,
      switchesOff: useOf(change) !== undefined && change.value === false && original !== false,
      whyFinal: isIdle || original === change.value ? undefined : whyFinal,
      refusal: refusalOf(step, { change, before, from: args.from, isFixed: presentValue('modifiable') === false }),
    };
  }

  async add({ step, args }: PreviewedCall, change: AttributeChange): Promise<void> {
    const identity = this.#identityOf(step.with.key, args.key);
    if (identity === undefined) return;
    const record = await this.#recordOf(step, args.key);
    const original = originalIn(args) ?? (record && valueIn(record, change.name));
    const locator = isKeyRef(args.key) ? args.key.locator : undefined;
    this.#changes.set(identity, [...(this.#changes.get(identity) ?? []), { ...change, step, original, locator }]);
  }

  /** Returns the present names of the keys that will have another label by this step. */
  vacatedNames(): readonly Locator[] {
    return [...this.#changes.values()].flatMap((changes) => {
      const last = changes.findLast(({ name }) => name === 'label');
      return last?.locator === undefined || last.original === last.value ? [] : [last.locator];
    });
  }

  #changesOf(template: Template | undefined, key: unknown): readonly Changed[] {
    return this.#changes.size === 0 ? [] : (this.#changes.get(this.#identityOf(template, key) ?? '') ?? []);
  }

  /** A key that exists is known by its present name, and any other key by the output that first returns it. */
  #identityOf(template: Template | undefined, key: unknown): string | undefined {
    if (isKeyRef(key)) return locatorName(key.locator);
    const origin = producerIn(template, this.#context.playbook);
    if (origin === undefined) return undefined;
    const { step, output } = origin;
    return setsAttribute(step.spec) ? this.#identityOf(step.with.key, undefined) : `${step.id}.${output}`;
  }

  async #recordOf(step: Step, key: unknown): Promise<KeyRecord | undefined> {
    if (!isKeyRef(key)) return undefined;
    const holder = this.#context.devices.get(key.device) ?? this.#context.devices.get(step.target);
    return key.record ?? (holder && (await readIfThere(holder, key))) ?? undefined;
  }

  /** A step finds its key by the label and the id that the argument had when an earlier step returned it. */
  #whyNotFound(step: Step, args: Arguments): string | null {
    for (const name of usedKeys(step)) {
      const template = step.with[name];
      const renaming = this.#changesOf(template, args[name]).findLast(isRenaming);
      if (renaming === undefined || renaming.original === renaming.value) continue;
      if (followsStep(template, renaming.step, this.#context.playbook)) continue;
      const { id } = renaming.step;
      return `step ${step.id} would not find its key, because step ${id} has changed the ${renaming.name}; give it "\${{ steps.${id}.key }}" as ${name}`;
    }
    return null;
  }

  #whyNotDestroyed(step: Step, args: Arguments): string | null {
    if (step.spec.effect !== 'destroy') return null;
    const last = this.#changesOf(step.with.key, args.key).findLast(({ name }) => name === 'destroyable');
    if (last?.value !== false) return null;
    return `step ${step.id} could not destroy its key, because step ${last.step.id} has set ${changeInWords(last)}`;
  }
}

/** With the argument `from`, a step runs only if the key has that value. */
const originalIn = ({ from }: Arguments): boolean | undefined => (typeof from === 'boolean' ? from : undefined);

/** True if the argument is the key as `renaming` or a later change has returned it. */
function followsStep(template: Template | undefined, renaming: Step, playbook: Playbook): boolean {
  const step = producerIn(template, playbook)?.step;
  if (step === undefined) return false;
  return step === renaming || (step.spec.effect === 'change' && followsStep(step.with.key, renaming, playbook));
}

interface Attempt {
  readonly change: AttributeChange;
  readonly before: AttributeValue | undefined;
  readonly from: unknown;
  readonly isFixed: boolean;
}

function refusalOf({ id }: Step, { change, before, from, isFixed }: Attempt): string | undefined {
  const start = `step ${id} cannot set ${changeInWords(change)}`;
  if (isFixed) return `${start}, because the key is not modifiable`;
  if (isForbidden(change, before)) return `${start}, because PKCS#11 never lets that attribute change back`;
  const isUnexpected = typeof from === 'boolean' && before !== undefined && before !== from;
  return isUnexpected ? `${start}, because it expects the value ${from}, and the key has ${before}` : undefined;
}

/** Returns the output of set-attribute for the previews of later steps. */
export function changedKeyOf({ args }: PreviewedCall): { readonly key: KeyRef } | undefined {
  if (!isKeyRef(args.key)) return undefined;
  const { changes: _changes, ...key } = args.key;
  return { key };
}
