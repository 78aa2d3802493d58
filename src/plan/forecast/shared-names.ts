/** Blocks a plan that gives one label to keys that have different labels now, where a device would allow that. */
import { canShareName } from '../../gate/names/shared-names.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { lossesIn, NAME_LOSS } from '../../primitives/keys/allowed-losses.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { decidedIn } from '../../records/plans/decision.ts';
import { type CountedEffect, type Effect, effectsOfItem, isNewKey } from '../../records/plans/effects.ts';
import { isEscrow, type PlanItem } from '../../records/plans/model.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

/** Many shared labels have one cause, which the first ones show. */
const MAX_BLOCKS = 3;

const isNewLabel = ({ attribute }: Effect): boolean => attribute === 'label';

export function sharedLabelBlocks(
  items: readonly PlanItem[],
  kinds: readonly CountedEffect[],
  context: PreviewContext,
): readonly string[] {
  // Most plans rename nothing, and should not pay for a table of all names.
  const isRenaming = items.some(({ effects }) => effects?.some(({ name, how }) => (name ?? how) !== undefined));
  if (!isRenaming || isEscrow(context) || lossesIn(context.planScope.inputs.allow_lost).includes(NAME_LOSS)) return [];

  const devices = [...context.devices.values()].filter((each) => canShareName(each, { label: 'any', id: '' }));
  const owners = new Map<string, string[]>();
  for (const item of items) {
    if (item.source.kind !== 'key' || lossesIn(decidedIn(item.source, 'allow-lost')).includes(NAME_LOSS)) continue;
    const effects = effectsOfItem(item, kinds);
    for (const [at, effect] of effects.entries()) {
      const { device, what, name, how } = effect;
      const label = isNewLabel(effect) ? how : isNewKey(effect) && name && `label ${name}`;
      const isInterim = effects.slice(at + 1).some((later) => isNewLabel(later) && later.name === name);
      if (label && !isInterim && devices.some(({ settings }) => settings.name === device))
        addTo(owners, `${device} (${what}, ${label})`, item.label);
    }
  }
  const shared = [...owners].filter(([, labels]) => new Set(labels).size > 1);
  return shared.slice(0, MAX_BLOCKS).map(([place, labels]) => {
    const fault = `${quantity(labels.length, 'key')} (${namesAndMore(labels, 3)}) would get the same label on ${place}`;
    return `${fault}; give each key its own; if all applications search by id, add ${NAME_LOSS} to the input allow_lost, which the playbook must declare`;
  });
}
