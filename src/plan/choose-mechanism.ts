/**
 * Resolves `mechanism: auto`: each key gets the first candidate that no preview blocks. That is not always the
 * strongest one, because services refuse some mechanisms for some keys, and devices pad secrets under AES.
 */

import type { BoundDevice, Finding } from '../device/adapter.ts';
import type { KeyRecord } from '../keys/key-record.ts';
import type { PlanHead, PlanItem } from '../plan-model/model.ts';
import { choosesMechanisms, isAuto } from '../playbook/auto-mechanism.ts';
import { type CanaryKind, canaryKindOf, canaryName, ownCanaryName } from '../playbook/canary-kinds.ts';
import type { Playbook, Scope } from '../playbook/model.ts';
import type { Route } from './routes.ts';

const OAEP = ['rsa-oaep-sha256', 'rsa-oaep-sha1'];
const RSA_AES = ['rsa-aes-kwp-sha256', 'rsa-aes-kwp-sha1'];

interface Choosing {
  readonly playbook: Playbook;
  readonly routes: readonly Route[];
  readonly devices: ReadonlyMap<string, BoundDevice>;
  readonly planScope: Scope;
}

/** RSA-OAEP keeps the exact length of a secret. Most private keys are too long for it. */
const orderFor = (keyClass: KeyRecord['class']): readonly string[] =>
  keyClass === 'secret' ? [...OAEP, ...RSA_AES] : [...RSA_AES, ...OAEP];

/** The devices that wrap and unwrap with `auto`, each with the mechanisms that it has. */
const abilities = ({ routes, devices }: Choosing) =>
  routes
    .filter(({ mechanism }) => isAuto(mechanism))
    .flatMap((route) =>
      (['wrap', 'unwrap'] as const).flatMap((verb) => {
        const bound = devices.get(route[verb]?.target ?? '');
        return bound === undefined
          ? []
          : [{ name: bound.settings.name, verb, has: bound.description.capabilities[verb] }];
      }),
    );

/** Returns the mechanisms that both devices have, in the order in which the plan tries them. */
export function candidatesFor(keyClass: KeyRecord['class'], context: Choosing): readonly string[] {
  const all = abilities(context);
  return orderFor(keyClass).filter((name) => all.every(({ has }) => has.includes(name)));
}

export function noCommonMechanism(context: Choosing): string {
  const parts = abilities(context).map(({ name, verb, has }) => {
    const usable = orderFor('secret').filter((each) => has.includes(each));
    return `${name} can ${verb} with ${usable.join(', ') || 'none'}`;
  });
  return `the devices have no RSA mechanism in common: ${[...new Set(parts)].join(', and ')}`;
}

/**
 * Joins the reasons for which each candidate was blocked. A reason that holds for all of them does not depend on the
 * mechanism. The others stand with their candidates, without the advice to use a mechanism that has failed too.
 */
export function refusalsInWords(refusals: ReadonlyMap<string, readonly Finding[]>): string[] {
  const lists = [...refusals.values()];
  const withoutAdvice = ({ fact, reason }: Finding): string => fact ?? reason;
  const isCommon = ({ reason }: Finding): boolean => lists.every((list) => list.some((each) => each.reason === reason));
  const common = (lists[0] ?? []).filter(isCommon);
  const byReason = new Map<string, string[]>();
  for (const [mechanism, findings] of refusals) {
    const own = findings.filter((finding) => !isCommon(finding)).map(withoutAdvice);
    // This candidate would work, so the common reasons are all that the operator must remove.
    if (own.length === 0) return common.map(withoutAdvice);
    const text = own.join(', and ');
    byReason.set(text, [...(byReason.get(text) ?? []), mechanism]);
  }
  const each = [...byReason].map(([reason, mechanisms]) => `with ${mechanisms.join(' or ')}: ${reason}`);
  return [...common.map(({ reason }) => reason), `no mechanism works for this key; ${each.join('; ')}`];
}

/** Returns the fields of the plan's head for `mechanism: auto`. `others` are the kinds of the further canaries. */
export function chosenMechanisms(
  items: readonly PlanItem[],
  others: readonly CanaryKind[],
  context: Choosing,
): Pick<PlanHead, 'mechanisms' | 'canaryMechanisms'> {
  const { playbook, planScope } = context;
  if (!choosesMechanisms(playbook)) return {};
  const own = ownCanaryName(playbook, planScope.inputs);
  const sent = [...(own === null ? [] : [own]), ...others.map(canaryName)];
  const mechanisms: Record<string, number> = {};
  const canaryMechanisms: Record<string, string> = {};
  for (const { action, source } of items) {
    if (action !== 'move' || source.kind !== 'key' || source.mechanism === undefined) continue;
    mechanisms[source.mechanism] = (mechanisms[source.mechanism] ?? 0) + 1;
    const kind = canaryKindOf(source.record);
    if (kind !== null && sent.includes(canaryName(kind))) canaryMechanisms[canaryName(kind)] ??= source.mechanism;
  }
  // If no canary is like the real keys, the playbook's own one still tests the devices.
  const [first] = candidatesFor('secret', context);
  if (own !== null && first !== undefined && Object.keys(canaryMechanisms).length === 0) canaryMechanisms[own] = first;
  return { mechanisms, canaryMechanisms };
}
