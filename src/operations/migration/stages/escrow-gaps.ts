/** Keeps a key from moving while the stage `escrow` cannot copy it. */
import { locatorName } from '../../../primitives/keys/key-record.ts';
import type { Plan, PlanItem } from '../../../records/plans/model.ts';
import { withRecord } from '../../project/read-run.ts';

export class EscrowGaps {
  /** Maps the `locatorName` of each key that gets no escrow copy to the words that say why. */
  readonly #keys = new Map<string, 'is blocked' | 'has failed'>();

  /** Gets each new plan of the stage `escrow`. */
  notePlan({ head, items }: Plan): void {
    this.#keys.clear();
    for (const { action, source } of items) {
      const isBlocked = action === 'block' || (action === 'move' && head.blocks.length > 0);
      if (isBlocked && source.kind === 'key') this.#keys.set(locatorName(source.record.locator), 'is blocked');
    }
  }

  /** Gets each run of the stage `escrow` that has ended with failed or dropped keys. */
  async noteFailures(home: string, run: string): Promise<void> {
    await withRecord(home, run, async (record) => {
      for await (const { item, state, error } of record.items(['failed', 'needs-attention', 'skipped']))
        if (item.source.kind === 'key' && (state !== 'skipped' || error !== null))
          this.#keys.set(locatorName(item.source.record.locator), 'has failed');
    });
  }

  hasGap(name: string): boolean {
    return this.#keys.has(name);
  }

  /** Returns null if this item of the stage `move` can stay as it is planned. */
  readonly hold = ({ action, source }: PlanItem): Pick<PlanItem, 'action' | 'reason'> | null => {
    const gap = source.kind === 'key' ? this.#keys.get(locatorName(source.record.locator)) : undefined;
    if (action !== 'move' || gap === undefined) return null;
    return {
      action: 'block',
      reason: `its escrow copy ${gap}; solve that first, or change or remove escrow in the migration`,
    };
  };
}
