/**
 * A device recognises a copy by its fingerprint. If one of the two devices has no fingerprint of a key, only keyferry
 * can compare the keys, with a challenge between them. It does this for the keys that have the old or the
 * new name of the source key, and for the copy that a run has recorded.
 */
import type { BoundDevice, Finding } from '../../device/adapter.ts';
import { hasCode, needsChallenge, refOn } from '../../device/proof/material.ts';
import { prove } from '../../device/proof/prove.ts';
import { DeviceIndex } from '../../gate/substitutes/device-index.ts';
import type { Step } from '../../playbook/model.ts';
import { isKeyRef, type KeyRef, type Locator, labelText, renamed } from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';

type Devices = ReadonlyMap<string, BoundDevice>;

/** Returns the source key if the step copies a key that only a challenge can compare. */
export function challengedSource(step: Step, args: Readonly<Record<string, unknown>>, devices: Devices): KeyRef | null {
  const like = step.spec.role?.kind === 'unwrap' && step.spec.effect === 'create' ? args[step.spec.role.like] : null;
  if (!isKeyRef(like) || !devices.has(like.device)) return null;
  return needsChallenge(like.locator, devices.get(like.device), devices.get(step.target)) ? like : null;
}

/** Other actions may bring more than one key, so the comparison of one key does not show that their work is done. */
export const bringsOneKey = ({ action }: Step): boolean => action === 'unwrap-key';

/** False also if nothing can compare the keys. */
export async function isCopyOf(source: KeyRef, copy: KeyRef, devices: Devices): Promise<boolean> {
  const [from, to] = [devices.get(source.device), devices.get(copy.device)];
  if (from === undefined || to === undefined) return false;
  const proof = await prove('namesake', { source: { bound: from, key: source }, copy: { bound: to, key: copy } });
  return proof?.isSame === true;
}

export class ChallengedCopies {
  readonly #devices: Devices;
  readonly #indexes: ReadonlyMap<string, DeviceIndex>;
  readonly #ledger: Ledger;

  constructor(devices: Devices, ledger: Ledger) {
    this.#ledger = ledger;
    this.#devices = devices;
    this.#indexes = new Map([...devices].map(([role, bound]) => [role, new DeviceIndex(bound)]));
  }

  /** Returns the findings that replace those of the device, or null if the device has no copy. */
  async findings(step: Step, args: Readonly<Record<string, unknown>>): Promise<readonly Finding[] | null> {
    const source = bringsOneKey(step) ? challengedSource(step, args, this.#devices) : null;
    const index = this.#indexes.get(step.target);
    if (source === null || index === undefined) return null;
    const { name } = index.bound.settings;
    for (const locator of await this.#candidates(source, index)) {
      const key = refOn(index.bound, locator);
      const label = `"${labelText(locator.label)}"`;
      try {
        if (await isCopyOf(source, key, this.#devices))
          return [{ level: 'duplicate', reason: `already on ${name} as secret key ${label}`, outputs: { key } }];
      } catch (error) {
        if (hasCode(error, 'key-ambiguous'))
          return [{ level: 'block', reason: `${name} has several keys ${label} with one id, and any may be its copy` }];
        if (!hasCode(error, 'key-not-found')) throw error;
      }
    }
    return null;
  }

  async #candidates(source: KeyRef, index: DeviceIndex): Promise<Iterable<Locator>> {
    const recorded = (this.#ledger.whereabouts.find({ locator: source.locator })?.arrivals ?? []).filter(
      ({ kind, locator }) => kind !== 'successor' && locator.serial === index.bound.description.serial,
    );
    const all = [...(await index.likelyCopies({ locator: source.locator, versions: source.record?.versions }))];
    for (const { locator } of [renamed(source), ...recorded]) all.push(...(await index.namesakes(locator)));
    return new Set(all);
  }
}
