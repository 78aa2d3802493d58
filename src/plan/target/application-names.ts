/**
 * Applications may know a key through PKCS#11 by another name than its own; see keys/meta-object.ts. Its new copy or
 * successor on a PKCS#11 device gets that name. For a key in a service, the plan says that the name stays behind.
 */
import { isKind } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import { applicationName } from '../../device/names/application-name.ts';
import { type KeyRecord, labelText, locatorName, renamed } from '../../primitives/keys/key-record.ts';
import { isEscrow } from '../../records/plans/model.ts';
import type { Candidate } from '../decide-items.ts';
import type { Pin } from '../saved/pin.ts';
import { keepsNames } from '../selection/listed-keys.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

/** Saved plans in earlier formats have promised the names of the keys themselves. */
const FIRST_FORMAT = 4;

const UNREADABLE =
  'has a meta object that keyferry cannot read, so applications may know it by another name; give the login get-opaque, or name it with the columns new-label and new-id';

export function withApplicationNames(
  candidates: readonly Candidate[],
  context: PreviewContext,
  pin: Pin | undefined,
): readonly Candidate[] {
  const { playbook, devices, gate } = context;
  const facts: readonly unknown[] = ['copy', 'service-copy', 'successor', 'packed'];
  const step = playbook.each.find(({ spec }) => facts.includes(spec.establishes));
  const target = devices.get(step?.target ?? '');
  const hasNames = candidates.some(({ source }) => source.kind === 'key' && source.record.pkcs11Name !== undefined);
  // An escrow copy keeps the name from which the alias of a key in a service follows.
  if (target === undefined || !hasNames || isEscrow(context)) return candidates;
  const isNaming =
    isKind(target.settings, 'pkcs11') && !keepsNames(playbook) && (pin?.head.format ?? FIRST_FORMAT) >= FIRST_FORMAT;
  return candidates.map((candidate) => {
    const { source } = candidate;
    if (source.kind !== 'key' || source.record.pkcs11Name === undefined) return candidate;
    const { record } = source;
    if (record.pkcs11Name?.isUnreadable) return { ...candidate, note: UNREADABLE };
    // The action writes a meta object there, and says so itself.
    if (conventionsOf(target.settings).hasMetaObjects) return candidate;
    const known = `applications know it through PKCS#11 as ${nameInWords(record)}`;
    if (!isNaming) return { ...candidate, note: `${known}, and it does not get that name on ${target.settings.name}` };
    const arrival = gate?.ledger.whereabouts
      .find(record)
      ?.arrivals.find(({ state, locator }) => state === 'holds' && locator.serial === target.description.serial);
    const newName = applicationName(record, arrival === undefined ? source.newName : undefined);
    const { locator } = renamed({ kind: 'key', device: '', locator: record.locator, newName });
    // A key that has arrived keeps its name.
    if (
      arrival !== undefined &&
      locatorName({ ...locator, serial: arrival.locator.serial }) !== locatorName(arrival.locator)
    )
      return candidate;
    const isListed = arrival === undefined && source.newName !== undefined;
    const note = `${known}, ${isListed ? 'but the list of keys gives it another name' : `and it gets that name on ${target.settings.name}`}`;
    return { ...candidate, note, source: { ...source, newName } };
  });
}

function nameInWords({ pkcs11Name = {}, locator }: KeyRecord): string {
  const { label = locator.label, id = locator.id } = pkcs11Name;
  return `"${labelText(label) ?? `0x${label}`}" with id ${id}`;
}
