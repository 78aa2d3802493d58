/**
 * Tells devices which keys the run has created for its items, on any machine. A device can then find the key of a lost
 * call without reading all its keys again.
 */

import type { CreationRecord, Expectation, KeyDevice } from '../../device/adapter.ts';
import type { Journal } from '../../records/journal/journal.ts';
import type { RunBasis } from './run-basis.ts';

export class CreatedKeys {
  readonly #journal: Journal;
  /** Maps the ids of steps that create something to their device. Empty for devices that need no such help. */
  readonly #devices = new Map<string, KeyDevice>();
  /** Maps calls that have not ended to the marks of what they create. */
  readonly #expectations = new Map<string, Expectation | null>();
  #lastSeq = 0;

  constructor({ journal, playbook, devices }: Pick<RunBasis, 'journal' | 'playbook' | 'devices'>) {
    this.#journal = journal;
    for (const { id, spec, target } of playbook.each) {
      const device = devices.get(target)?.device;
      if (spec.effect === 'create' && device?.noteCreations !== undefined) this.#devices.set(id, device);
    }
  }

  /** Passes on what is new in the journal. Call this before this process works on items. */
  async tellDevices(): Promise<void> {
    const creations = new Map([...this.#devices.values()].map((device) => [device, [] as CreationRecord[]]));
    const steps = [...this.#devices.keys()];
    const filter = { kinds: ['intent', 'outcome'], scopes: ['each'], steps, after: this.#lastSeq } as const;
    for (const { seq, entry } of this.#journal.entries(filter)) {
      this.#lastSeq = seq;
      if (entry.kind !== 'intent' && entry.kind !== 'outcome') continue;
      const call = JSON.stringify(entry.call);
      if (entry.kind === 'intent') this.#expectations.set(call, entry.expectation);
      else if (entry.settled) {
        const { outputs } = entry;
        const expectation = this.#expectations.get(call) ?? undefined;
        const device = this.#devices.get(entry.call.step);
        if (device !== undefined && outputs !== null) creations.get(device)?.push({ expectation, outputs });
        this.#expectations.delete(call);
      }
    }
    for (const [device, records] of creations) await device.noteCreations?.(records);
  }
}
