/** An old key that the gate judges, with its entry in the ledger. */
import type { BoundDevice } from '../device/adapter.ts';
import type { PendingComparison } from '../device/proof/evidence.ts';
import { KnownKey } from '../device/proof/known-key.ts';
import { needsChallenge, refOn } from '../device/proof/material.ts';
import { prove } from '../device/proof/prove.ts';
import { type Locator, USAGE_ATTRIBUTES, type Usage } from '../primitives/keys/key-record.ts';
import type { KeyEntry } from '../records/ledger/entry.ts';

export class OldKey extends KnownKey<KeyEntry> {
  /** The uses that applications may rely on: those that the key has now, and those that it has ever had. */
  get uses(): readonly Usage[] {
    return USAGE_ATTRIBUTES.filter((use) => this.record.attributes[use] === true || this.entry?.everUses.includes(use));
  }

  /** A key that is not known to have any use may have been retired with a state directory that is lost. */
  mayHaveHad(use: 'decrypt' | 'unwrap'): boolean {
    const { uses } = this;
    return uses.includes(use) || (uses.length === 0 && this.record.class !== 'public');
  }

  async compare(holder: BoundDevice, candidate: Locator): PendingComparison {
    const source = { bound: this.bound, key: this.ref };
    const copy = { bound: holder, key: refOn(holder, { ...candidate, fingerprint: null }) };
    return await prove(needsChallenge(candidate, holder) ? 'gateByChallenge' : 'gate', { old: this, source, copy });
  }
}
