/**
 * Follows the objects of a playbook through its previewed steps, and counts what the run will create, change and
 * destroy. An object that one step creates and another one deletes exists only during the run.
 */
import { isDeepStrictEqual } from 'node:util';
import { arrivalOf, type PredictedEffect, setsAttribute } from '../../device/action-spec.ts';
import { isNotYet } from '../../device/adapter.ts';
import { isInContract } from '../../playbook/bind-contracts.ts';
import type { Scope, Step, Template } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { changeInWords, isRenaming } from '../../primitives/keys/attribute-change.ts';
import { isKeyRef, locatorName } from '../../primitives/keys/key-record.ts';
import { CANARY, type CountedEffect, type Effect, type ItemEffect, UNKNOWN } from '../../records/plans/effects.ts';
import type { PlanItem } from '../../records/plans/model.ts';
import { type LastingCause, NameForecast } from '../steps/lasting-names.ts';
import { lastingSteps } from '../steps/lasting-steps.ts';
import { createsTransportKey, isAlwaysDeleted, keyRemovals } from '../steps/own-keys.ts';
import { isExpressionKnown, mayRun, namedSteps, previewArguments } from '../steps/preview-arguments.ts';
import { isComparable, type PreviewContext } from '../steps/step-preview.ts';
import {
  createdKeys,
  declaredEffects,
  existingObject,
  type NamedObject,
  nameOfNewKey,
  type PlannedChange,
  type PreviewedCall,
} from './predict-call.ts';
import { rightsOf } from './rights.ts';

type Changeable<Fields> = { -readonly [Name in keyof Fields]: Fields[Name] };

/** The effects of the steps for one item, or of those that run once. */
interface Walk {
  readonly scope: Scope;
  readonly effects: { readonly step: Step; readonly effect: Changeable<Effect> }[];
  /** Maps `STEP.OUTPUT` to the key that the run creates. A later deletion changes its fate. */
  readonly keys: Map<string, Changeable<Effect>>;
  /** Maps the ids of the steps that may run to true if they certainly run. */
  readonly steps: Map<string, boolean>;
  /** True after a check that may skip the item, and that only the run can make. */
  mayBeSkipped?: true;
}

/** Users and tags can differ for every key, so the head of a plan names only this many combinations. */
const MAX_RIGHTS = 6;
const OTHER_RIGHTS = 'other users or tags, which the items of the plan show';

const isNewName = ({ attribute }: Effect): boolean => attribute !== undefined && isRenaming({ name: attribute });

/** True for a step that may change a name, or prevent a rollback from restoring one. */
function mayTouchName({ spec, with: { name } }: Step): boolean {
  return (
    setsAttribute(spec) && (name?.kind !== 'literal' || ['label', 'id', 'modifiable'].includes(String(name.value)))
  );
}

const newWalk = (scope: Scope): Walk => ({ scope, effects: [], keys: new Map(), steps: new Map() });

export class EffectCounter {
  readonly #context: PreviewContext;
  readonly #once: Walk;
  readonly #temporarySteps: ReadonlySet<Step>;
  readonly #transportSteps: ReadonlySet<Step>;
  readonly #kinds = new Map<string, { readonly kind: number; readonly counted: Changeable<CountedEffect> }>();
  readonly #ofNewKeys = new WeakSet<Effect>();
  readonly #namedRights = new Set<string>();
  /** Null if the playbook changes no name. Otherwise, the effects of the items are counted only at the end. */
  readonly #names: NameForecast<Changeable<Effect>> | null;
  readonly #uncounted: (readonly [Changeable<ItemEffect>, Effect])[] = [];
  #previous: readonly ItemEffect[] = [];

  constructor(context: PreviewContext) {
    const { playbook, planScope } = context;
    const creating = [...playbook.prepare, ...playbook.each].filter((step) => keyRemovals(step).length > 0);
    this.#context = context;
    this.#temporarySteps = new Set(creating.filter((step) => isAlwaysDeleted(step, playbook, planScope.inputs)));
    this.#transportSteps = new Set(creating.filter((step) => createsTransportKey(step, playbook)));
    const all = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
    this.#names = all.some(mayTouchName) ? new NameForecast() : null;
    const scope = { ...planScope, steps: context.prepared?.steps ?? {} };
    this.#once = newWalk(scope);
    for (const step of [...playbook.prepare, ...playbook.finally]) {
      const call = context.prepared?.calls.get(step) ?? callOf(step, scope);
      if (call !== null) this.#follow(call, this.#once);
    }
  }

  /** Counts the effects of an item that moves, and returns them in the form that the item stores. */
  addItem({ label, source }: PlanItem, calls: readonly PreviewedCall[], scope: Scope): readonly ItemEffect[] {
    const { playbook, salt } = this.#context;
    const walk = newWalk(scope);
    for (const call of calls) this.#follow(call, walk);
    const isWeak = playbook.verify === 'weak' && salt !== null && source.kind === 'key';
    const isUncompared = isWeak && !isComparable(source.record, this.#context);
    this.#markKept(walk.effects, lastingSteps(playbook, { source, calls, isUncompared }));
    const effects = walk.effects.map(({ effect }): ItemEffect => {
      const { rights } = effect;
      if (rights !== undefined && this.#namedRights.size < MAX_RIGHTS) this.#namedRights.add(rights);
      const isNamed = rights === undefined || this.#namedRights.has(rights);
      const stored: Changeable<ItemEffect> = isNamed ? { kind: -1 } : { kind: -1, rights };
      if (this.#names === null) this.#store(stored, effect);
      else this.#uncounted.push([stored, effect]);
      if (effect.name !== label) stored.name = effect.name;
      if (effect.id !== undefined) stored.id = effect.id;
      if (isNewName(effect)) stored.how = effect.how;
      return stored;
    });
    if (this.#names !== null || !isDeepStrictEqual(effects, this.#previous)) this.#previous = effects;
    return this.#previous;
  }

  /** Call this before the items are hashed. `steps` are those of `prepare` and `finally` that have something to do. */
  counted(steps: readonly Step[], canaries: number): readonly CountedEffect[] {
    const { playbook, planScope } = this.#context;
    const once = this.#once.effects.filter(({ step }) => steps.includes(step));
    this.#markKept(once, lastingSteps(playbook));
    for (const [effect, cause] of this.#names?.lastingChanges(planScope.inputs) ?? []) markLasting(effect, cause);
    for (const [stored, effect] of this.#uncounted.splice(0)) this.#store(stored, effect);
    return [
      ...[...this.#kinds.values()].map(({ counted }) => counted),
      ...once.map(({ effect }) => ({ ...effect, count: 1, isOfItems: false })),
      ...this.#canaryEffects(canaries),
    ];
  }

  /** The change of a key that the run creates shares the fate of that key. */
  #markKept(effects: Walk['effects'], isLasting: (step: Step) => boolean): void {
    for (const { step, effect } of effects) {
      if (effect.fate === 'temporary' || effect.fate === 'destroyed' || this.#ofNewKeys.has(effect)) continue;
      if (isLasting(step)) effect.outlastsRollback = true;
    }
  }

  #store(stored: Changeable<ItemEffect>, effect: Effect): void {
    stored.kind = this.#count(stored.rights === undefined ? effect : { ...effect, rights: OTHER_RIGHTS });
  }

  #count(effect: Effect): number {
    const { fate, device, what, isUncertain, rights, whyFinal, switchesOff } = effect;
    const how = isNewName(effect) ? effect.attribute : effect.how;
    const text = [fate, device, what, how, isUncertain, rights, whyFinal, switchesOff, effect.outlastsRollback].join(
      '\n',
    );
    let entry = this.#kinds.get(text);
    if (entry === undefined) {
      entry = { kind: this.#kinds.size, counted: { ...effect, count: 0, isOfItems: true } };
      this.#kinds.set(text, entry);
    }
    entry.counted.count += 1;
    return entry.kind;
  }

  #canaryEffects(count: number): readonly CountedEffect[] {
    const { playbook, planScope } = this.#context;
    if (playbook.canary === null || count === 0) return [];
    const label = callOf(playbook.canary, planScope)?.args.label;
    const name = typeof label === 'string' ? label : null;
    const steps = [playbook.canary, ...playbook.each.filter(({ spec }) => arrivalOf(spec) !== null)];
    const devices = new Set(steps.map((step) => this.#deviceOf(step)));
    return [...devices].map((device) => ({
      fate: 'temporary',
      device,
      what: CANARY,
      name,
      count,
      isOfItems: false,
    }));
  }

  #deviceOf({ target }: Step): string | null {
    return this.#context.devices.get(target)?.settings.name ?? null;
  }

  #follow(call: PreviewedCall, walk: Walk): void {
    const { step, findings } = call;
    const earlier = namedSteps(step).map((id) => walk.steps.get(id) ?? this.#once.steps.get(id));
    // A run leaves out a step that uses the output of a step that has not run.
    if (earlier.includes(undefined)) return;
    const isCertain = !earlier.includes(false) && (step.when === null || isExpressionKnown(step.when, walk.scope));
    walk.steps.set(step.id, isCertain);
    if (step.otherwise === 'skip' && isNotYet(call.args.key)) walk.mayBeSkipped = true;
    const isDone = call.planned === undefined && findings.some(({ level }) => level === 'duplicate');
    if (step.spec.effect === 'read' || isDone) return;
    const effects = this.#effectsOf(call, walk);
    const rights = rightsOf(call);
    const isOfNewKey = step.spec.effect === 'change' && this.#createdKey(step.with.key, walk) !== undefined;
    if (rights !== undefined && effects[0] !== undefined) effects[0].rights = rights;
    for (const effect of effects) {
      if (isOfNewKey && effect.device !== null) this.#ofNewKeys.add(effect);
      if (!isCertain || walk.mayBeSkipped) effect.isUncertain = true;
      walk.effects.push({ step, effect });
    }
  }

  #effectsOf(call: PreviewedCall, walk: Walk): readonly Changeable<Effect>[] {
    const { step } = call;
    const device = this.#deviceOf(step);
    const declared = declaredEffects(call);
    if (declared !== undefined) return this.#adopt(step, declared, walk);
    const isExternal = this.#context.devices.get(step.target)?.settings.plugIn !== undefined && !isInContract(step);
    if (!isExternal && keyRemovals(step).length > 0) return this.#create(call, walk);
    const argument = ['key', 'object'].find((name) => name in step.with);
    if (isExternal || argument === undefined || step.spec.effect === 'create')
      return [{ fate: 'unknown', device, what: 'call', name: step.action, how: step.spec.summary }];
    return this.#changeOrDestroy(call, argument, walk);
  }

  /** If the step creates a key, that key is the first of its effects. */
  #adopt(step: Step, declared: readonly PredictedEffect[], walk: Walk): readonly Changeable<Effect>[] {
    const effects = declared.map(
      ({ fate, what, how, whyFinal, isShared, name = null }): Changeable<Effect> => ({
        fate: fate === 'created' && this.#temporarySteps.has(step) ? 'temporary' : fate,
        device: what === 'file' ? null : this.#deviceOf(step),
        what,
        name,
        how,
        whyFinal,
        isUncertain: isShared,
        outlastsRollback: isShared,
      }),
    );
    const [removal] = keyRemovals(step);
    if (removal !== undefined && effects[0] !== undefined) walk.keys.set(`${step.id}.${removal.output}`, effects[0]);
    return effects;
  }

  #create(call: PreviewedCall, walk: Walk): readonly Changeable<Effect>[] {
    const { step } = call;
    const fate = this.#temporarySteps.has(step) ? 'temporary' : 'created';
    return [...createdKeys(call, this.#createdKey(step.with.like, walk))].map(([output, { what, name, id }]) => {
      const noun = this.#transportSteps.has(step) ? what.replace(/(wrapping )?key$/, 'wrapping key') : what;
      const effect: Changeable<Effect> = { fate, device: this.#deviceOf(step), what: noun, name, id };
      walk.keys.set(`${step.id}.${output}`, effect);
      const serial = this.#context.devices.get(step.target)?.description.serial ?? '';
      this.#names?.noteCreated(effect, { ...nameOfNewKey(call, output, effect), serial }, () => fateOf(effect));
      return effect;
    });
  }

  #changeOrDestroy(
    { step, args, planned, findings }: PreviewedCall,
    argument: string,
    walk: Walk,
  ): readonly Changeable<Effect>[] {
    const device = this.#deviceOf(step);
    const created = this.#createdKey(step.with[argument], walk);
    const key = args[argument];
    const { what, name }: NamedObject = created ?? (isKeyRef(key) ? existingObject(key) : { what: 'key', name: null });
    if (step.spec.effect === 'change') {
      if (created !== undefined) walk.keys.set(`${step.id}.key`, created);
      // The import into an empty key of a service is a part of its creation.
      if (created !== undefined && arrivalOf(step.spec) !== null) return [];
      const changed = { fate: 'changed', device, what, name } as const;
      if (planned !== undefined) {
        const effect = { ...changed, ...attributeEffect(planned, created) };
        const locator = created === undefined && isKeyRef(key) ? key.locator : undefined;
        if (planned.change !== null && !planned.isIdle)
          this.#names?.noteChange(created ?? (locator && locatorName(locator)), locator, planned.change, effect);
        return [effect];
      }
      const switchesOff = step.spec.role?.kind === 'retire' || undefined;
      const whyFinal = findings.find((finding) => finding.whyFinal !== undefined)?.whyFinal;
      return [{ ...changed, how: step.name ?? step.spec.summary, switchesOff, whyFinal }];
    }
    if (created === undefined)
      return this.#isHalfOfOneObject(step.with[argument], walk) ? [] : [{ fate: 'destroyed', device, what, name }];
    if (created.fate === 'created' && created.device === device) {
      if (walk.steps.get(step.id) === true) created.fate = 'temporary';
      else created.isUncertain = true;
    }
    return [];
  }

  #createdKey(template: Template | undefined, walk: Walk, output?: string): Changeable<Effect> | undefined {
    const [reference] = template?.kind === 'expression' ? template.expression.references : [];
    if (reference?.kind !== 'step') return undefined;
    const name = `${reference.step}.${output ?? reference.output}`;
    return walk.keys.get(name) ?? this.#once.keys.get(name);
  }

  /** Some devices keep a key pair as one object, which goes with its private key. */
  #isHalfOfOneObject(template: Template | undefined, walk: Walk): boolean {
    return this.#createdKey(template, walk, 'private_key') !== undefined;
  }
}

function fateOf({ fate, outlastsRollback }: Effect): 'temporary' | 'deleted' | 'kept' {
  if (fate === 'temporary') return fate;
  return outlastsRollback ? 'kept' : 'deleted';
}

function markLasting(effect: Changeable<Effect>, cause: LastingCause): void {
  effect.outlastsRollback = true;
  if (cause === 'unmodifiable') return;
  const { attribute } = effect;
  const will = cause === 'taken' ? 'will' : 'may';
  effect.whyFinal ??= `A rollback ${will} not restore the earlier ${attribute}, because another key ${will} have it, so applications will no longer find the old key by that ${attribute}`;
}

/** `created` is set if the run itself creates the key. */
function attributeEffect(planned: PlannedChange, created: Effect | undefined): Partial<Effect> {
  const { change, isIdle } = planned;
  const how = change === null ? `set an attribute that is ${UNKNOWN}` : `set ${changeInWords(change)}`;
  return {
    how: isIdle ? `${how}, as it is already` : how,
    attribute: change?.name,
    whyFinal: created?.fate === 'temporary' ? undefined : planned.whyFinal,
    switchesOff: (planned.switchesOff && created === undefined) || undefined,
  };
}

/** Returns null if the step does not run. If one of its expressions fails, plan-findings.ts blocks the plan. */
function callOf(step: Step, scope: Scope): PreviewedCall | null {
  try {
    return mayRun(step, scope) ? { step, args: previewArguments(step, scope), findings: [] } : null;
  } catch (error) {
    if (error instanceof KeyferryError) return null;
    throw error;
  }
}
