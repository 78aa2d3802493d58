/** After a move, applications use the copy. So it is given up for its original only if nothing speaks against that. */
import { onCode, refOn } from '../../device/proof/material.ts';
import { COPY_LOSS } from '../../primitives/keys/allowed-losses.ts';
import { hasComeFrom } from '../../records/ledger/way-back.ts';
import { type Answer, met, notConcerned, type Open, open } from '../answers.ts';
import type { CopyAtRisk, KeyAtRisk } from '../at-risk.ts';

/** A key service has a format of its own, so the original cannot decrypt what the service has encrypted. */
export async function useOfCopies({ context, stays, question: { copies, finishedAt } }: CopyAtRisk): Promise<Answer> {
  let answer: Answer = notConcerned('not-stated');
  for (const copy of copies) {
    const holder = context.indexes.get(copy.serial)?.bound;
    if (finishedAt === undefined || holder === undefined) continue;
    const use = await holder.device.lastUse?.(refOn(holder, copy)).catch(onCode('key-not-found', undefined));
    if (use === undefined) continue;
    answer = met(stays.seen(holder, 'no use of the copy by an application'));
    if (use.atMs <= finishedAt || use.isLikeComparison === true) continue;
    const way = 'if no application and no data need the copy, use --override';
    return open('in-use', `its copy on ${holder.settings.name} ${use.inWords}; ${way}`);
  }
  return answer;
}

/** A way back looks exactly like a slip with two addresses or names. */
export function reversedDirection({ context, kind, old, search, substitute }: KeyAtRisk): Open | undefined {
  if (kind === 'check' || substitute.kind !== 'copy' || search.allowedLosses?.includes(COPY_LOSS)) return undefined;
  const { settings, description } = substitute.on.bound;
  // Without a state directory, only the devices show which of them has generated the key.
  const isOriginal = substitute.record?.attributes.local === true && old.record.attributes.local === false;
  if (!isOriginal && !hasComeFrom(context.ledger, old.record.locator, [description.serial])) return undefined;
  const fault = `it is the copy, and ${settings.name} has its original, so the two devices may be swapped`;
  const way = `only if the applications have returned to ${settings.name}, add ${COPY_LOSS} to the input allow_lost`;
  return open('in-use', `${fault}; compare their serial numbers with keyferry devices; ${way}`);
}
