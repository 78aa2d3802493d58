/** Warns if a plan gives one name to keys that have different names now. Devices with unique names block such keys. */
import { quantity } from '../../primitives/encoding/quantities.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { addTo } from '../../primitives/lists-by-key.ts';
import { type CountedEffect, newKeysOf } from '../../records/plans/effects.ts';
import type { PlanItem } from '../../records/plans/model.ts';

const MAX_WARNINGS = 3;

export function sharedNameWarnings(items: readonly PlanItem[], kinds: readonly CountedEffect[]): readonly string[] {
  // Most plans rename nothing, and should not pay for a table of all names.
  if (!items.some((item) => newKeysOf(item, kinds).some(({ name }) => name !== item.label))) return [];

  const firstLabels = new Map<string, string>();
  const otherLabels = new Map<string, string[]>();
  for (const item of items)
    for (const { name, device } of newKeysOf(item, kinds)) {
      if (!name) continue;
      const place = `${name} on ${device}`;
      const first = firstLabels.get(place);
      if (first === undefined) firstLabels.set(place, item.label);
      else if (first !== item.label) addTo(otherLabels, place, item.label);
    }

  const warnings = [...otherLabels].slice(0, MAX_WARNINGS).map(([place, others]) => {
    const labels = [firstLabels.get(place) ?? '', ...others];
    return `${quantity(labels.length, 'key')} (${namesAndMore(labels, 3)}) get the same name ${place}. An application that searches by name may find the wrong key.`;
  });
  const more = otherLabels.size - warnings.length;
  return more === 0 ? warnings : [...warnings, `Several keys also share ${quantity(more, 'other name')}.`];
}
