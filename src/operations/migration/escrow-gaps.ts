/** Keeps a key from moving while the stage `escrow` cannot copy it. */
import { locatorName } from '../../primitives/keys/key-record.ts';
import type { Plan, PlanItem } from '../../records/plans/model.ts';

export class EscrowGaps {
  /** The keys whose escrow copy is blocked, by `locatorName`. */
  readonly #keys = new Set<string>();

  /** Gets each new plan of the stage `escrow`. */
  notePlan({ head, items }: Plan): void {
    this.#keys.clear();
    for (const { action, source } of items) {
      const isBlocked = action === 'block' || (action === 'move' && head.blocks.length > 0);
      if (isBlocked && source.kind === 'key') this.#keys.add(locatorName(source.record.locator));
    }
  }

  /** Returns null if this item of the stage `move` can stay as it is planned. */
  readonly hold = ({ action, source }: PlanItem): Pick<PlanItem, 'action' | 'reason'> | null => {
    if (action !== 'move' || source.kind !== 'key' || !this.#keys.has(locatorName(source.record.locator))) return null;
    return {
      action: 'block',
      reason: 'its escrow copy is blocked; solve that first, or change or remove escrow in the migration',
    };
  };
}
