/** The effects that a plan predicts for devices and files, and the sentences that show them. */
import type { PredictedEffect } from '../device/action-spec.ts';
import { count } from '../encoding/quantities.ts';
import { groupBy } from '../lists-by-key.ts';

/** The name of an object. `name` is a label or a path, and null if only the run can know it. */
export interface EffectName {
  readonly name: string | null;
  /** Set if the playbook or a list of keys chooses the id. */
  readonly id?: string | null | undefined;
}

export interface EffectKind extends Pick<PredictedEffect, 'what' | 'how'> {
  /** temporary: the object exists only during the run. unknown: the action predicts nothing. */
  readonly fate: PredictedEffect['fate'] | 'temporary' | 'unknown';
  /** The name of the device, or null for files. */
  readonly device: string | null;
  /** True if a condition decides about the effect, and only the run can evaluate it. */
  readonly isUncertain?: true | undefined;
  /** Says who gets the use of the key, and which tags it gets. */
  readonly rights?: string | undefined;
}

export type Effect = EffectKind & EffectName;

/** The head of a plan has each kind of effect once, with the name of its first object as an example. */
export interface CountedEffect extends EffectKind, EffectName {
  readonly count: number;
  /** True if the items have the names of the other objects. */
  readonly isOfItems: boolean;
}

/** Most items share one list of these. `name` is absent if it is the label of the item. */
export interface ItemEffect extends Partial<EffectName> {
  /** The position in the `effects` of the head. */
  readonly kind: number;
  /** Set if the head does not have the rights of this item. */
  readonly rights?: string | undefined;
}

export function effectsOfItem(
  item: { readonly label: string; readonly effects?: readonly ItemEffect[] | undefined },
  kinds: readonly CountedEffect[] = [],
): readonly Effect[] {
  return (item.effects ?? []).flatMap(({ kind, name = item.label, id, rights }) => {
    const counted = kinds[kind];
    if (counted === undefined) return [];
    const { fate, device, what, how, isUncertain } = counted;
    return { fate, device, what, name, id, how, isUncertain, rights: rights ?? counted.rights };
  });
}

/** Returns the lasting keys that an item gets on devices, without the public keys of pairs. */
export const newKeysOf: typeof effectsOfItem = (item, kinds) =>
  effectsOfItem(item, kinds).filter(({ fate, what }) => fate === 'created' && KEY_NOUNS.includes(what));

const KEY_NOUNS: readonly string[] = ['key', 'secret key', 'private key'];

export const LATER_EFFECTS = 'Not predicted: the effects that depend on an earlier stage';

export const CANARY = 'throw-away key';

/** The order is that of the sentences. */
const FATES: Readonly<Record<Effect['fate'], string>> = {
  created: 'Created',
  changed: 'Changed',
  destroyed: 'Destroyed',
  unknown: 'Not predicted',
  temporary: 'Only during the run',
};

export const UNKNOWN = 'known only during the run';

const headingOf = ({ fate, device }: EffectKind): string => `${FATES[fate]}${device === null ? '' : ` on ${device}`}`;

function nameInWords({ name, id }: EffectName): string {
  const label = name === null ? `name ${UNKNOWN}` : name || 'no label';
  return id === undefined ? label : `${label}, id ${id ?? UNKNOWN}`;
}

function effectInWords(effect: Effect, many: number): string {
  const { what, how, isUncertain, rights } = effect;
  const nouns = many === 1 ? what : `${what}${what.endsWith('s') ? 'es' : 's'}`;
  const example = `${nameInWords(effect)}${many > 1 && effect.name !== null ? ', …' : ''}`;
  const objects = `${isUncertain ? 'at most ' : ''}${count(many)} ${nouns} (${example})`;
  return `${objects}${how === undefined ? '' : `: ${how}`}${rights === undefined ? '' : `, with ${rights}`}`;
}

export const lastingEffectLines: typeof effectLines = (effects = []) =>
  effectLines(effects.filter(({ fate }) => fate !== 'temporary'));

/** Returns one line for each fate and device, such as `Created on target: 3 secret keys (app-0001, …)`. */
export function effectLines(effects: readonly (Effect & { readonly count?: number })[] = []): readonly string[] {
  const sorted = Object.keys(FATES).flatMap((fate) => effects.filter((effect) => effect.fate === fate));
  return [...groupBy(sorted, headingOf)].map(
    ([heading, all]) => `${heading}: ${all.map((effect) => effectInWords(effect, effect.count ?? 1)).join('; ')}`,
  );
}
