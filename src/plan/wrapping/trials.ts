/**
 * Tries the route before the plan promises it: for each kind of key, a throw-away key goes from the source to the
 * target and is compared there. No device can say alone what two devices can do together.
 */
import { randomBytes } from 'node:crypto';
import { type TriesRoutes, triesRoutes } from '../../device/abilities.ts';
import type { BoundDevice } from '../../device/adapter.ts';
import { allOf } from '../../device/in-parallel.ts';
import { prove } from '../../device/proof/prove.ts';
import { requestedAttributes } from '../../device/properties/kept-protection.ts';
import {
  kindName,
  type Obstacle,
  type Trial,
  type TrialKind,
  type TrialRequest,
  type Tried,
} from '../../device/trial.ts';
import type { Playbook, Scope } from '../../playbook/model.ts';
import { losesHmacType } from '../../primitives/keys/allowed-losses.ts';
import { type KeyRecord, keyAttributes, usageOf } from '../../primitives/keys/key-record.ts';
import { mechanismNamed } from '../../primitives/keys/wrap-mechanism.ts';
import { isTemplateKnown, mayRun, previewArguments, templateValue } from '../steps/preview-arguments.ts';
import { commonFingerprints, type WrappingSteps, wrapsItem } from '../steps/routes.ts';
import { wrappingPair } from './wrapping-length.ts';

/** The results of one command, so that all its plans try each route once. */
export type TrialMemory = Map<string, Promise<Trial>>;

type Request = Omit<TrialRequest, 'salt' | 'methods'>;
type Outcome = Obstacle | Omit<Extract<Trial, { result: 'works' }>, 'kind' | 'mechanism'>;

const GENERIC_SECRET = { type: 'generic-secret', algorithm: undefined } as const;

/** One trial speaks for all keys of this kind. */
export function trialKindOf({ class: keyClass, type, bits, curve, algorithm, attributes }: KeyRecord): TrialKind {
  return { class: keyClass, type, bits, curve, algorithm, usage: usageOf(attributes) };
}

export interface Trying {
  readonly playbook: Playbook;
  readonly routes: readonly WrappingSteps[];
  readonly devices: ReadonlyMap<string, BoundDevice>;
  readonly planScope: Scope;
}

/** Returns the devices of a route that carries the keys of the plan from one device straight to another. */
function endsOf(
  route: WrappingSteps,
  { devices }: Pick<Trying, 'devices'>,
): readonly [BoundDevice, BoundDevice] | null {
  const [source, target] = [route.wrap, route.unwrap].map((step) => step && devices.get(step.target));
  return source && target && wrapsItem(route) && route.unwrap?.block === 'each' ? [source, target] : null;
}

/** True if a trial of the route shows what the previews of the two devices would otherwise guess. */
export const hasTrials = (route: WrappingSteps, context: Trying): boolean =>
  endsOf(route, context)?.every(({ device }) => triesRoutes(device)) === true &&
  context.routes.some((each) => wrappingPair(each, context.playbook, context.planScope) !== null);

export class Trials {
  /** After `end`: each different result once, by kind and then in the order of the ladder. */
  readonly results: Trial[] = [];
  readonly #memory: TrialMemory;
  readonly #asked = new Map<string, Promise<Trial>>();
  readonly #used = new Set<TriesRoutes>();

  constructor(memory: TrialMemory = new Map()) {
    this.#memory = memory;
  }

  /**
   * Lets the targets generate their wrapping key pairs while the source is still being read. The trial that needs a
   * pair gets the same answer again, so this never rejects.
   */
  async generateAhead(context: Trying): Promise<void> {
    const generate = async (route: WrappingSteps): Promise<void> => {
      const [source, target] = endsOf(route, context)?.map(({ device }) => device) ?? [];
      const bits = wrappingPair(route, context.playbook, context.planScope)?.bits;
      if (!source || !target || bits === undefined || !triesRoutes(source) || !triesRoutes(target)) return;
      this.#used.add(target);
      await target.trialPair(bits);
    };
    await Promise.allSettled(context.routes.map(generate));
  }

  /** Returns a result for each route that the key takes. */
  async ofKey(record: KeyRecord, scope: Scope, context: Trying): Promise<readonly Trial[]> {
    const trials: Trial[] = [];
    for (const route of context.routes) {
      const ends = endsOf(route, context);
      const { wrap, unwrap, mechanism } = route;
      if (!ends || !wrap || !unwrap || !mechanism || !mayRun(wrap, scope) || !mayRun(unwrap, scope)) continue;
      if (!isTemplateKnown(mechanism, scope)) continue;
      const name = String(templateValue(mechanism, scope));
      const isUnderAes = mechanismNamed(name)?.kind.startsWith('aes-') === true;
      // An AES key travels in `prepare`, under the pair that the trial imitates.
      const first = isUnderAes ? context.routes.find((each) => each.wrap?.block === 'prepare' && each.unwrap) : route;
      const kekMechanism = isUnderAes && first?.mechanism ? String(templateValue(first.mechanism, scope)) : undefined;
      const pairBits = (first && wrappingPair(first, context.playbook, scope)?.bits) ?? 0;
      const args = previewArguments(unwrap, scope);
      const own = trialKindOf(record);
      const kind = losesHmacType(record, args['allow-lost']) ? { ...own, ...GENERIC_SECRET } : own;
      const requested = keyAttributes(requestedAttributes(args));
      const arriving = { private: true, sensitive: true, extractable: false, ...requested };
      trials.push(await this.try(ends, { kind, mechanism: name, kekMechanism, pairBits, arriving }));
    }
    return trials;
  }

  /** Rejects if a device is lost. */
  try(ends: readonly [source: BoundDevice, target: BoundDevice], request: Request): Promise<Trial> {
    const name = JSON.stringify([
      ends.map(({ settings, description }) => [settings.name, description.serial]),
      request,
    ]);
    const names = { kind: kindName(request.kind), mechanism: request.mechanism };
    const trial =
      this.#memory.get(name) ??
      this.#send(ends, request).then((outcome): Trial => {
        if (outcome.result === 'works') return { ...names, ...outcome };
        const { lacksKey: _, ...result } = outcome;
        return { ...names, ...result };
      });
    this.#memory.set(name, trial);
    this.#asked.set(name, trial);
    trial.catch(() => this.#memory.delete(name));
    return trial;
  }

  /** Destroys the throw-away keys, and collects the results. */
  async end(): Promise<void> {
    const settled = await Promise.allSettled(this.#asked.values());
    // A device that is lost has deleted its session objects itself.
    await Promise.allSettled([...this.#used].map((device) => device.endTrials()));
    const trials = settled.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
    const different = [...new Map(trials.map((trial) => [JSON.stringify(trial), trial])).values()];
    this.results.push(
      ...different.toSorted((one, other) => one.kind.localeCompare(other.kind, 'en', { numeric: true })),
    );
  }

  async #send([source, target]: readonly [BoundDevice, BoundDevice], request: Request): Promise<Outcome> {
    const stop = (result: Obstacle['result'], { settings: { name } }: BoundDevice, why: string): Obstacle => ({
      result,
      device: name,
      reason: `${name} ${why}`,
    });
    const [from, to] = [source.device, target.device];
    if (!triesRoutes(from)) return stop('not-tried', source, 'is no PKCS#11 device');
    if (!triesRoutes(to)) return stop('not-tried', target, 'is no PKCS#11 device');
    if (request.pairBits === 0) return stop('not-tried', target, 'unwraps with a key that the run does not generate');
    this.#used.add(from).add(to);
    const [pair] = await allOf([to.trialPair(request.pairBits), from.prepareTrialKey(request.kind)]);
    if (pair.result === 'refused') return pair;
    // The target could not generate the wrapping key pair. It is still asked, because it may report that it lacks the
    // mechanism.
    if (pair.result !== 'works')
      return refusalIn(await to.receiveTrialKey({ ...request, salt: randomBytes(16), methods: [] })) ?? pair;
    const all = commonFingerprints(source.description.capabilities, [target]);
    const kind = `${kindName(request.kind)} keys`;
    for (let methods = all; ; ) {
      const whole = { ...request, salt: randomBytes(16), methods };
      const sent = await from.sendTrialKey(whole, pair.value);
      if (sent.result !== 'works') return (sent.lacksKey && refusalIn(await to.receiveTrialKey(whole))) || sent;
      const { fingerprint } = sent.value;
      // The previews decide about keys that not even their source can compare.
      if (fingerprint === null && methods !== all)
        return {
          ...stop('refused', target, `cannot use ${kind}, so a copy could not be compared`),
          isUncompared: true,
        };
      const arrived = await to.receiveTrialKey(whole, sent.value);
      if (arrived.result !== 'works') return arrived;
      if (fingerprint === null) return { result: 'works', ...(!arrived.value.isPair && { isUncompared: true }) };
      const proof = await prove('trial', { sent: fingerprint, arrived: arrived.value.fingerprint });
      if (proof?.isSame === false)
        return stop('refused', target, `gets other material for ${kind} with ${request.mechanism}`);
      if (proof !== null) return { result: 'works' };
      methods = methods.slice(methods.indexOf(fingerprint.method) + 1);
    }
  }
}

const refusalIn = (tried: Tried<unknown>): Obstacle | null => (tried.result === 'refused' ? tried : null);
