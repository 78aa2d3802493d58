/** Predicts what one call does to a device or to files, from its arguments and its preview. It asks no device. */
import { arrivalOf, type PredictedEffect } from '../../device/action-spec.ts';
import { type Finding, isNotYet } from '../../device/adapter.ts';
import type { Step } from '../../playbook/model.ts';
import type { AttributeChange } from '../../primitives/keys/attribute-change.ts';
import {
  isKeyRef,
  isObjectClass,
  type KeyClass,
  type KeyRef,
  labelHex,
  labelText,
  renamed,
} from '../../primitives/keys/key-record.ts';
import { OBJECT_NOUNS } from '../../primitives/keys/other-object.ts';
import type { EffectName } from '../../records/plans/effects.ts';
import type { KeyName } from '../steps/lasting-names.ts';
import { keyRemovals } from '../steps/own-keys.ts';

/** Says what a call of set-attribute means for its key. */
export interface PlannedChange {
  /** Null if only the run will know the attribute or its value. */
  readonly change: AttributeChange | null;
  /** True if the key has this value already. */
  readonly isIdle: boolean;
  /** True if the step may take away a use that the key had before the run. */
  readonly switchesOff: boolean;
  /** A sentence that says why nobody can take the change back. */
  readonly whyFinal: string | undefined;
}

export interface PreviewedCall {
  readonly step: Step;
  /** Values that only the run will know are `NotYet`. */
  readonly args: Readonly<Record<string, unknown>>;
  readonly findings: readonly Finding[];
  /** Only for a step that changes an attribute. */
  readonly planned?: PlannedChange;
}

export interface NamedObject extends EffectName {
  readonly what: string;
}

/** Returns undefined if the action has no prediction of its own. */
export function declaredEffects(call: PreviewedCall): readonly PredictedEffect[] | undefined {
  const { step, args, findings } = call;
  if (step.spec.predict === undefined) return undefined;
  const known = Object.fromEntries(Object.entries(args).filter(([, value]) => !isNotYet(value)));
  const like = likeOf(call);
  return step.spec.predict(like === undefined ? known : { ...known, like }, {
    isMissing: findings.some(({ level }) => level === 'missing'),
  });
}

/** Returns the key in `like`, with the new name that the action gets for it. */
function likeOf({ step: { spec }, args }: PreviewedCall): KeyRef | undefined {
  const arrival = arrivalOf(spec);
  const like = args[arrival?.like ?? 'like'];
  if (!isKeyRef(like)) return undefined;
  return arrival !== null || spec.followsNewName === true ? renamed(like) : like;
}

const nounOf = (keyClass: KeyClass): string => (isObjectClass(keyClass) ? OBJECT_NOUNS[keyClass] : `${keyClass} key`);

export function existingObject({ locator }: KeyRef): NamedObject {
  return { what: nounOf(locator.class), name: labelText(locator.label) ?? locator.label };
}

/**
 * Maps the outputs of a call to the keys that it creates. `model` stands for the key in `like`, if an earlier step of
 * the run creates that key.
 */
export function createdKeys(call: PreviewedCall, model: NamedObject | undefined): ReadonlyMap<string, NamedObject> {
  const { step, args } = call;
  const like = likeOf(call);
  const original = like === undefined ? model : existingObject(like);
  const label = textIn(args.label);
  const name = label === undefined ? (original?.name ?? null) : label;
  const listedId = arrivalOf(step.spec) === null ? undefined : like?.newName?.id;
  const givenId = args['new-id'] === true ? null : textIn(args.id);
  const id = givenId === undefined || givenId === '' ? listedId : givenId;
  const nounFor = (output: string): string => {
    if (output === 'private_key') return 'private key';
    if (output === 'public_key' || 'public-key' in args) return 'public key';
    return original?.what ?? (output === 'object' ? 'object' : 'key');
  };
  return new Map(keyRemovals(step).map(({ output }) => [output, { what: nounFor(output), name, id }]));
}

/** Returns the name of a key of `createdKeys`, in the form of a locator. The id is empty if the device chooses one. */
export function nameOfNewKey(call: PreviewedCall, output: string, { name, id }: EffectName): Omit<KeyName, 'serial'> {
  const like = likeOf(call)?.locator;
  const isPublic = output === 'public_key' || 'public-key' in call.args;
  const ownClass = output === 'private_key' ? 'private' : (like?.class ?? 'secret');
  const inheritedId = arrivalOf(call.step.spec) === null ? undefined : like?.id;
  const ownId = call.args['new-id'] === true ? '' : id;
  return {
    class: isPublic ? 'public' : ownClass,
    label: name === null ? null : labelHex(name),
    id: ownId === null ? null : (ownId?.toLowerCase() ?? inheritedId ?? ''),
  };
}

/** Returns null if only the run will know the argument, and undefined if it is absent. */
function textIn(argument: unknown): string | null | undefined {
  if (isNotYet(argument)) return null;
  return typeof argument === 'string' ? argument : undefined;
}
