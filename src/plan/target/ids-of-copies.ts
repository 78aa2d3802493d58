/**
 * A migration moves keys before it replaces others, and plans both at once. So the device does not show yet that a copy
 * will take the id which a successor needs for itself.
 */
import { type KeyRecord, shownName } from '../../primitives/keys/key-record.ts';
import { namedKey, namedSuccessorIn } from '../../records/plans/key-list.ts';
import type { Candidate } from '../decide-items.ts';
import type { PreviewContext } from '../steps/step-preview.ts';
import { placeOfSuccessor } from './target-room.ts';

/** Blocks the candidates whose successors would lose their ids in this way. `present` are all keys of the source. */
export function withoutIdsOfCopies(
  candidates: readonly Candidate[],
  { playbook, devices, gate, migration }: PreviewContext,
  present: readonly KeyRecord[],
): readonly Candidate[] {
  const target = devices.get(playbook.each.find(({ spec }) => spec.role?.kind === 'replace')?.target ?? '');
  if (migration === undefined || gate === undefined || target === undefined) return candidates;
  const { ledger } = gate;
  const { name } = target.settings;
  const choices = ledger.choicesOf(present[0]?.locator.serial ?? '').find(({ to }) => to === name);
  if (choices === undefined) return candidates;

  const placeOf = (key: KeyRecord, id = key.id): string | undefined => {
    const place = placeOfSuccessor({ class: key.class, id }, target);
    const isDue =
      place !== null && ledger.whereabouts.find(key)?.arrival === undefined && choices.whyLeft(namedKey(key)) === null;
    const wave = isDue ? choices.waveOf(namedKey(key)) : undefined;
    return wave === undefined ? undefined : `${place}/${wave.toLowerCase()}`;
  };
  const replaced = new Set(candidates.flatMap(({ source }) => (source.kind === 'key' ? source.record : [])));
  const copies = new Map<string, KeyRecord>();
  for (const key of present) {
    const isMoving =
      key.exportable && key.class !== 'public' && !key.isCertificate && !key.isLogin && !replaced.has(key);
    const place = isMoving ? placeOf(key, choices.newNameOf(namedKey(key))?.id) : undefined;
    if (place !== undefined) copies.set(place, key);
  }

  return candidates.map((candidate) => {
    const { source, problem } = candidate;
    if (source.kind !== 'key' || problem !== undefined || namedSuccessorIn(source) !== undefined) return candidate;
    const id = source.newName?.id ?? source.record.id;
    const moving = copies.get(placeOf(source.record, id) ?? '');
    if (moving === undefined) return candidate;
    return {
      ...candidate,
      problem: `its successor would get the id ${id} on ${name} like "${shownName(moving)}", which moves first; give it another id with the column new-id in a list of keys`,
    };
  });
}
