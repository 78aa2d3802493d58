/** The effects that a plan predicts for devices and files, and the sentences that show them. */
import { basename, isAbsolute } from 'node:path';
import type { PredictedEffect } from '../../device/action-spec.ts';
import { count } from '../../primitives/encoding/quantities.ts';
import { isRenaming } from '../../primitives/keys/attribute-change.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';

/** The name of an object. `name` is a label or a path, and null if only the run can know it. */
export interface EffectName {
  readonly name: string | null;
  /** Set if the playbook or a list of keys chooses the id. */
  readonly id?: string | null | undefined;
}

export interface EffectKind extends Pick<PredictedEffect, 'what' | 'how' | 'whyFinal'> {
  /** temporary: the object exists only during the run. unknown: the action predicts nothing. */
  readonly fate: PredictedEffect['fate'] | 'temporary' | 'unknown';
  /** The name of the device, or null for files. */
  readonly device: string | null;
  /** True if a condition decides about the effect, and only the run can evaluate it. */
  readonly isUncertain?: true | undefined;
  /** Says who gets the use of the key, and which tags it gets. */
  readonly rights?: string | undefined;
  /** For the change of an attribute: its name in playbooks. `how` has its value. */
  readonly attribute?: string | undefined;
  /** True if a key that existed before the run may lose a use. */
  readonly switchesOff?: true | undefined;
  /** True for a new or changed object that a rollback leaves as it is. */
  readonly outlastsRollback?: true | undefined;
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
  /** Set if the item gets another label or id than the example in the head. */
  readonly how?: string | undefined;
}

export function effectsOfItem(
  item: { readonly label: string; readonly effects?: readonly ItemEffect[] | undefined },
  kinds: readonly CountedEffect[] = [],
): readonly Effect[] {
  return (item.effects ?? []).flatMap(({ kind, name = item.label, id, rights, how }) => {
    const counted = kinds[kind];
    if (counted === undefined) return [];
    const { fate, device, what, isUncertain, attribute, whyFinal, outlastsRollback } = counted;
    const own = { how: how ?? counted.how, isUncertain, rights: rights ?? counted.rights, attribute, whyFinal };
    return { fate, device, what, name, id, ...own, outlastsRollback };
  });
}

/** True for a lasting key on a device, but not for the public key of a pair. */
export const isNewKey = ({ fate, what }: Effect): boolean => fate === 'created' && KEY_NOUNS.includes(what);

export const newKeysOf: typeof effectsOfItem = (item, kinds) => effectsOfItem(item, kinds).filter(isNewKey);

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

const nounFor = (what: string, many: number): string =>
  many === 1 ? what : `${what}${what.endsWith('s') ? 'es' : 's'}`;

function effectInWords(effect: Effect, many: number): string {
  const { what, how, isUncertain, rights, attribute } = effect;
  const nouns = nounFor(what, many);
  const example = `${nameInWords(effect)}${many > 1 && effect.name !== null ? ', …' : ''}`;
  const objects = `${isUncertain ? 'at most ' : ''}${count(many)} ${nouns} (${example})`;
  // Each key can get another name, and `how` has that of the example.
  const others = many > 1 && attribute !== undefined && isRenaming({ name: attribute }) ? ', …' : '';
  return `${objects}${how === undefined ? '' : `: ${how}${others}`}${rights === undefined ? '' : `, with ${rights}`}`;
}

const NO_WAY_BACK = 'Nobody can bring back what is destroyed';

/** Returns a sentence for each effect that nothing can take back. `isSaid`: the caller names destroyed items itself. */
export function finalEffectSentences(effects: readonly CountedEffect[] = [], isSaid = false): readonly string[] {
  const final = effects.flatMap((effect) => {
    const isDestruction = effect.fate === 'destroyed' && !(isSaid && effect.isOfItems);
    const why = effect.whyFinal ?? (isDestruction ? NO_WAY_BACK : undefined);
    return why === undefined ? [] : `${headingOf(effect)}: ${effectInWords(effect, effect.count)}. ${why}.`;
  });
  return [...final, ...keptSentences(effects)];
}

function keptSentences(effects: readonly CountedEffect[]): readonly string[] {
  const lasting = effects.filter(({ outlastsRollback, whyFinal }) => outlastsRollback && whyFinal === undefined);
  const isCreated = (what: string, device: string | null): boolean =>
    lasting.some((each) => each.fate === 'created' && each.device === device && each.what === what);
  // The alias and the public key of a new key are parts of that key.
  const isPartOfKey = ({ fate, what, device }: CountedEffect): boolean =>
    (what === 'alias' && KEY_NOUNS.some((noun) => isCreated(noun, device))) ||
    (what === 'public key' && fate === 'created' && isCreated('private key', device));
  const kept = groupBy(
    lasting.flatMap((effect) =>
      isPartOfKey(effect) ? [] : { ...effect, what: isNewKey(effect) ? 'key' : effect.what },
    ),
    ({ fate, device, what }) => [fate, device, what].join('\n'),
  );
  const parts = [...kept.values()].flatMap((alike) =>
    alike.slice(0, 1).map(({ fate, device, what, name }) => {
      if (fate === 'unknown') return `the result of ${name} on ${device}`;
      const counts = alike.map((each) => each.count);
      // Several steps can change the same objects.
      const many = fate === 'created' ? counts.reduce((sum, each) => sum + each) : Math.max(...counts);
      const place = device === null ? '' : ` on ${device}`;
      const first = name !== null && what !== 'key' && isAbsolute(name) ? basename(name) : name;
      const example = first === null ? '' : ` (${first || 'no label'}${many > 1 ? ', …' : ''})`;
      const objects = `${nounFor(what, many)}${place}${example}`;
      const number = `${alike.some(({ isUncertain }) => isUncertain) ? 'at most ' : ''}${count(many)}`;
      return fate === 'created' ? `${number} new ${objects}` : `the change of ${number} ${objects}`;
    }),
  );
  return parts.length === 0 ? [] : [`A rollback keeps ${parts.join('; ')}.`];
}

/** Says what the effects of a migration's stages mean for the keys of its old device. */
export function oldKeysSentence(from: string, effects: readonly EffectKind[]): string {
  const here = effects.filter(({ device }) => device === from);
  if (here.some(({ fate }) => fate === 'unknown'))
    return `keyferry itself disables and destroys no key on ${from}, but cannot predict every step that runs there.`;
  if (here.some(({ fate, switchesOff }) => fate === 'destroyed' || switchesOff))
    return `A playbook would disable or destroy keys on ${from}, so its stage is blocked.`;
  const changed = [...new Set(here.flatMap(({ attribute }) => attribute ?? []))];
  const changes = changed.length === 0 ? '' : ` These attributes of its keys are changed: ${changed.join(', ')}.`;
  const hasOthers = here.some(({ fate, attribute }) => fate === 'changed' && attribute === undefined);
  const others = hasOthers ? ` The stages name further changes on ${from}.` : '';
  return `No key on ${from} is disabled or destroyed.${changes}${others}`;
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
