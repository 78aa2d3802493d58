/**
 * A step can find a key by its name, and then lock or destroy it. If that key is another item of the same plan, this is
 * a *side loss*: the order of the steps for one item does not show whether the key has its copy by then.
 */
import { setsAttribute } from '../../device/action-spec.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import {
  type AttributeChange,
  changeIn,
  changeInWords,
  restrictsExport,
} from '../../primitives/keys/attribute-change.ts';
import { isKeyRef, type KeyRecord, locatorName } from '../../primitives/keys/key-record.ts';
import { itemName, type PlanItem } from '../../records/plans/model.ts';
import { isSourceKey } from './comparisons.ts';
import { transfersIn, whyTooEarly } from './early-locks.ts';
import { lossOf } from './gated-steps.ts';

export interface SideLoss {
  readonly step: Step;
  /** The `locatorName` of the key. */
  readonly key: string;
  /** Null if the step destroys the key. */
  readonly lock: AttributeChange | null;
}

interface Call {
  readonly step: Step;
  readonly args: Readonly<Record<string, unknown>>;
}

/** Returns null if the call cannot be a side loss. `own` is the key of the item for which the step runs. */
export function sideLossOf({ step, args }: Call, own: KeyRecord | null, playbook: Playbook): SideLoss | null {
  const change = setsAttribute(step.spec) ? changeIn(args) : null;
  const lock = change !== null && restrictsExport(change) ? change : null;
  if (lock === null && lossOf(step, playbook) !== 'key') return null;
  if (!isKeyRef(args.key) || args.key.locator.class === 'public' || isSourceKey(step.with.key, playbook)) return null;
  const key = locatorName(args.key.locator);
  if (own !== null && key === locatorName(own.locator)) return null;
  return transfersIn(playbook.each, playbook).length === 0 ? null : { step, key, lock };
}

/** Returns the `locatorName` of the item's key, if that key could leave its device and has no copy yet. */
export function keyAtStake({ source, action }: PlanItem): string | undefined {
  const isAtStake = source.kind === 'key' && source.record.exportable && action !== 'duplicate';
  return isAtStake ? locatorName(source.record.locator) : undefined;
}

/** The plan has previewed the wrap against the changes of `prepare`, and a trusted key can still wrap this key. */
export const isHarmless = ({ step, lock }: SideLoss, { action }: PlanItem): boolean =>
  step.block === 'prepare' && lock?.name === 'wrap-with-trusted' && action === 'move';

export function sideLossInWords({ step, lock }: SideLoss, item: PlanItem): string {
  const key = `the key ${itemName(item)}`;
  const deed = lock === null ? `destroy ${key}` : `set ${changeInWords(lock)} for ever on ${key}`;
  return `step ${step.id} (${step.target}.${step.action}) would ${deed}`;
}

/** These block the whole plan, because leaving out the item would not stop the step. */
export function sideLossBlocks(losses: readonly SideLoss[], items: readonly PlanItem[], playbook: Playbook): string[] {
  if (losses.length === 0) return [];
  const atStake = new Map(items.map((item) => [keyAtStake(item), item]));
  const firstOfStep = new Map<Step, string>();
  for (const loss of losses) {
    const item = atStake.get(loss.key);
    if (item === undefined || firstOfStep.has(loss.step) || isHarmless(loss, item)) continue;
    if (loss.step.block === 'finally' && comesAfterProof(loss, item, playbook)) continue;
    const remedy = 'do that to the key of the item after its comparison, or take this key out of "keys"';
    firstOfStep.set(loss.step, `${sideLossInWords(loss, item)}, which has no proven copy by then; ${remedy}`);
  }
  return [...firstOfStep.values()];
}

function comesAfterProof({ lock }: SideLoss, { action }: PlanItem, playbook: Playbook): boolean {
  const steps = [...playbook.each, ...playbook.afterEach];
  return action === 'move' && (lock === null || whyTooEarly(lock, playbook, { steps, isDone: () => true }) === null);
}
