/** Says which steps will not run for the items whose work a condition leaves out. */

import type { Playbook } from '../../playbook/model.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { firstNames } from '../../primitives/encoding/wording.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { hasCause } from '../../records/plans/causes.ts';
import { itemName, type PlanItem } from '../../records/plans/model.ts';

const NAMED_ITEMS = 3;

/** The shipped playbooks leave out only items for which they have nothing to do, so they get no sentence. */
export function leftOutSentences(items: readonly PlanItem[], playbook: Playbook): readonly string[] {
  if (playbook.file?.isShipped === true) return [];
  const steps = [...playbook.each, ...playbook.afterEach].map(({ id }) => id);
  const leftOut = items.filter((item) => item.action === 'skip' && hasCause(item, 'work-left-out'));
  return [...groupBy(leftOut, ({ fileSteps = [] }) => fileSteps.join()).values()].map((alike) => {
    const running = alike[0]?.fileSteps ?? [];
    const names = firstNames(alike.slice(0, NAMED_ITEMS + 1).map(itemName), NAMED_ITEMS);
    const noun = playbook.over?.kind === 'files' ? 'file' : 'key';
    const others = steps.filter((id) => !running.includes(id)).join(', ');
    const still = running.length === 0 ? '' : `; these still run, to write files: ${running.join(', ')}`;
    return `for ${quantity(alike.length, noun)} (${names}) that a condition leaves out, these steps will not run: ${others}${still}`;
  });
}
