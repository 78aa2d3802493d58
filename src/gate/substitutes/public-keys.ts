/**
 * Lists the public objects of a PKCS#11 device by their material. Its applications verify, encrypt and wrap with such
 * an object, so a pair that had one needs it beside its copy or successor too.
 */

import { hash } from 'node:crypto';
import { saltBytes } from '../../device/proof/material.ts';
import { compactLocator, onlyCopy } from '../../primitives/keys/compact-record.ts';
import { idleUses } from '../../primitives/keys/idle-uses.ts';
import { type KeyRecord, type Locator, type Usage, usesIn } from '../../primitives/keys/key-record.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { switchingRuns } from '../../records/ledger/way-back.ts';
import type { GateContext } from '../context.ts';
import { PUBLIC_USES } from '../copy/weakness.ts';
import type { DeviceIndex } from './device-index.ts';

type Name = Pick<Locator, 'label' | 'id'>;

/** Finds the public keys that have the label of another public key. Only these stay in memory. */
class SharedLabels {
  readonly #first = new Map<string, { readonly fingerprint: string; readonly id: string }>();
  readonly #rivals = new Map<string, Name>();

  add(value: string, { label, id }: Name): void {
    if (label === '') return;
    const [fingerprint, first] = [onlyCopy(shortened(value)), this.#first.get(label)];
    if (first === undefined) this.#first.set(onlyCopy(label), { fingerprint, id: onlyCopy(id) });
    else if (first.fingerprint !== fingerprint)
      this.#rivals.set(fingerprint, { label, id: first.id }).set(first.fingerprint, { label, id });
  }

  forgetUniqueLabels(): void {
    this.#first.clear();
  }

  /** Returns the name of another public key that has the label of this one. */
  rivalOf(fingerprint: string): Name | undefined {
    return this.#rivals.get(shortened(fingerprint));
  }
}

/** Stands for a label in a comparison, with 26 bits. */
export const labelNumber = (label: string): number => hash('sha256', label, 'buffer').readUInt32BE() >>> 6;

/** A device can have 50,000 pairs, so each one takes only the first 128 bits of its fingerprint and one number. */
class PublicObjects {
  /** The low bits are the uses, and the others the `labelNumber` of the first object. */
  readonly #uses = new Map<string, number>();
  readonly #runs = new Map<string, readonly string[]>();
  readonly labels = new SharedLabels();

  add(fingerprint: string, label: string, uses: readonly (Usage | undefined)[], runs: readonly string[] = []): void {
    const name = onlyCopy(shortened(fingerprint));
    const bits = PUBLIC_USES.reduce((sum, use, bit) => (uses.includes(use) ? sum | (1 << bit) : sum), 0);
    this.#uses.set(name, bits | (this.#uses.get(name) ?? labelNumber(label) << PUBLIC_USES.length));
    if (runs.length > 0) this.#runs.set(name, runs);
  }

  /** Returns null if the device has no public object with this fingerprint. */
  usesOf(fingerprint: string): readonly Usage[] | null {
    const bits = this.#uses.get(shortened(fingerprint));
    return bits === undefined ? null : PUBLIC_USES.filter((_, bit) => bits & (1 << bit));
  }

  labelOf(fingerprint: string): number | undefined {
    const bits = this.#uses.get(shortened(fingerprint));
    return bits === undefined ? undefined : bits >>> PUBLIC_USES.length;
  }

  /** Returns the runs that have disabled uses of the object. A new copy of it would lack them too. */
  switchingRunsOf(fingerprint: string): readonly string[] {
    return this.#runs.get(shortened(fingerprint)) ?? [];
  }
}

const shortened = (fingerprint: string): string => fingerprint.slice(0, 32);

export function publicObjectsOn(index: DeviceIndex, salt: string): Promise<PublicObjects> {
  return index.once('public objects', async () => {
    const objects = new PublicObjects();
    for await (const [value, key] of publicKeysOn(index, salt)) {
      objects.add(value, key.locator.label, usesIn(key.attributes));
      objects.labels.add(value, key.locator);
    }
    objects.labels.forgetUniqueLabels();
    return objects;
  });
}

/** For an old device. It also counts the uses that the ledger remembers, and only those that a mechanism can have. */
export function formerPublicObjectsOn(index: DeviceIndex, salt: string, ledger: Ledger): Promise<PublicObjects> {
  return index.once('former public objects', async () => {
    const objects = new PublicObjects();
    for await (const [value, key] of publicKeysOn(index, salt)) {
      const entry = ledger.find(key);
      const uses = [...usesIn(key.attributes), ...(entry?.everUses ?? [])].filter(
        (use) => !idleUses(key).includes(use),
      );
      objects.add(value, key.locator.label, uses, switchingRuns(entry?.decryption, entry?.encryption));
      // No label tells the keys without one apart, so they may share a label on the new device.
      objects.labels.add(value, { id: key.locator.id, label: key.locator.label || 'none' });
    }
    // A key may go on sharing its label with the copy of a key that an earlier wave has destroyed.
    for (const { locator, destroyed } of ledger.keys())
      if (destroyed !== undefined && locator.class === 'public' && locator.serial === index.bound.description.serial)
        objects.labels.add('destroyed', locator);
    objects.labels.forgetUniqueLabels();
    return objects;
  });
}

/** True if the old device has a public object with this fingerprint, and no other public key has its label. */
export async function hasOwnPublicLabel(
  from: DeviceIndex,
  fingerprint: string,
  { ledger, options }: GateContext,
): Promise<boolean> {
  const former = await formerPublicObjectsOn(from, options.salt, ledger);
  return former.usesOf(fingerprint) !== null && former.labels.rivalOf(fingerprint) === undefined;
}

/** Keeps all public keys in memory, so ask only after one of them was renamed. */
export function publicKeysByLabel(index: DeviceIndex, salt: string): Promise<ReadonlyMap<string, readonly Locator[]>> {
  return index.once('public keys by label', async () => {
    const keys = new Map<string, Locator[]>();
    for await (const [, { locator }] of publicKeysOn(index, salt)) addTo(keys, locator.label, compactLocator(locator));
    return keys;
  });
}

async function* publicKeysOn({ bound }: DeviceIndex, salt: string): AsyncIterable<readonly [string, KeyRecord]> {
  const fingerprint = { salt: saltBytes(salt), methods: ['public-key'] } as const;
  for await (const batch of bound.device.inventory({ classes: ['public'], kcv: false, fingerprint }))
    for (const key of batch) if (key.locator.fingerprint !== null) yield [key.locator.fingerprint.value, key];
}
