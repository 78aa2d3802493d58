/**
 * Finds the key service that has imported a key, and the exportable copies from which it could import the key again.
 * Two needs ask for them, so each answer is kept as long as its question lives.
 */

import { type BoundDevice, isKind } from '../../device/adapter.ts';
import { conventionsOf } from '../../device/conventions.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { serviceWrapsFor } from '../../primitives/keys/service-wraps.ts';
import { FINDINGS } from '../../records/ledger/findings.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import type { KeyAtRisk } from '../at-risk.ts';
import type { DeviceIndex } from './device-index.ts';
import { type Copy, copiesOf, findSubstitute, type SubstituteSearch } from './find-substitute.ts';
import { isImportedCopy, recordOfCopy } from './substitute.ts';

export interface Import {
  /** The name of the service. */
  readonly service: string;
  /** The run of the import, in words. */
  readonly run: string;
}

function oncePerQuestion<Result>(find: (key: KeyAtRisk) => Promise<Result>): (key: KeyAtRisk) => Promise<Result> {
  const results = new WeakMap<KeyAtRisk, Promise<Result>>();
  return (key) => {
    const result = results.get(key) ?? find(key);
    results.set(key, result);
    return result;
  };
}

/** Returns the name of the key service into which the run that asks imports the key. */
function serviceOfThisRun({ context, question: { fresh, expected }, substitute }: KeyAtRisk): string | undefined {
  if (fresh?.kind === 'service-copy') return context.indexes.get(fresh.locator.serial)?.bound.settings.name;
  return expected?.kind === 'service-copy' && substitute.kind === 'copy'
    ? substitute.on.bound.settings.name
    : undefined;
}

export const isImportedByThisRun = (key: KeyAtRisk): boolean => serviceOfThisRun(key) !== undefined;

export const importOf = oncePerQuestion(async (key): Promise<Import | undefined> => {
  const { context, old } = key;
  const importing = serviceOfThisRun(key);
  if (importing !== undefined) return { service: importing, run: 'this run' };
  const recorded = context.ledger.serviceOf(old.record);
  if (recorded !== undefined && hasMadeWayForSuccessor(key, recorded.name)) return undefined;
  if (recorded?.by.run) return { service: recorded.name, run: `run ${recorded.by.run}` };
  // The run of the import may be in another state directory.
  const service = recorded?.name ?? (context.mayUseKeys ? await serviceWithCopy(key) : undefined);
  return service === undefined ? undefined : { service, run: 'an earlier import' };
});

/** A key that has moved gets a successor on the same service only after people have deleted its copy there. */
const hasMadeWayForSuccessor = ({ context, old, substitute }: KeyAtRisk, service: string): boolean =>
  substitute.kind === 'successor' &&
  substitute.on.bound.settings.name === service &&
  old.entry?.service !== undefined &&
  context.ledger.decidedFor('disposition', old.record) === 'replace';

async function serviceWithCopy({ search, substitute }: KeyAtRisk): Promise<string | undefined> {
  if (substitute.kind === 'none') return undefined;
  if (recordOfCopy(substitute)?.expiresAt !== undefined) return substitute.on.bound.settings.name;
  const { exportable, attributes } = search.old.record;
  // Keeping a key that can never be exported would not help the service.
  if (!exportable && attributes.extractable === false) return undefined;
  if (isImportedCopy(substitute)) return substitute.on.bound.settings.name;
  if (!FINDINGS[substitute.finding].mayGo) return undefined;
  for (const index of search.others) {
    if (index === substitute.on || !conventionsOf(index.bound.settings).mayLoseImports) continue;
    const found = await findSubstitute({ ...search, others: [index] });
    // A symmetric key cannot be compared after its import, and neither can a key that has lost its material.
    if (isImportedCopy(found) || found.finding === 'not-comparable' || found.finding === 'lost-use')
      return index.bound.settings.name;
  }
  return undefined;
}

/** Returns the name of the device that must have an exportable copy of the key. */
export function escrowNameOf({ context, old }: KeyAtRisk): string | undefined {
  const key = namedKey(old.record);
  const migrations = context.ledger.choicesOf(key.serial);
  return migrations.find((choices) => choices.escrow !== undefined && choices.whyUnlisted(key) === null)?.escrow;
}

/** If no migration names an escrow device for the key, any open one counts. */
export function escrowsOf(key: KeyAtRisk): readonly DeviceIndex[] {
  const name = escrowNameOf(key);
  return key.stays.escrows.filter(({ bound }) => name === undefined || bound.settings.name === name);
}

export const copyInEscrow = oncePerQuestion((key) =>
  exportableCopy({ old: key.old, others: escrowsOf(key), ignoresUsers: true }),
);

async function exportableCopy(search: SubstituteSearch): Promise<Copy | undefined> {
  for await (const copy of copiesOf(search)) if (copy.record.exportable) return copy;
  return undefined;
}

/** Yields the exportable copy on the escrow device first, and then those on the other devices. */
export async function* exportableCopies(key: KeyAtRisk): AsyncIterable<Copy> {
  const escrowed = await copyInEscrow(key);
  if (escrowed !== undefined) yield escrowed;
  for await (const copy of copiesOf(key.search, key.substitute)) if (copy.record.exportable) yield copy;
}

/** Says why the service may not get such a key from this device again, with the remedy, or returns null. */
export async function whyNoSource(holder: BoundDevice, key: KeyRecord, service: string): Promise<string | null> {
  const obstacle = await obstacleOn(holder, key);
  return obstacle === null
    ? null
    : `${obstacle}, so ${service} may not be able to import the key from there again; name another HSM under "escrow" in the migration`;
}

async function obstacleOn({ device, settings, description }: BoundDevice, key: KeyRecord): Promise<string | null> {
  if (!isKind(settings, 'key-source')) return `${settings.name} wraps no keys`;
  // The public key of the service is not trusted.
  if (key.attributes.wrapWithTrusted === true)
    return `only a trusted wrapping key may wrap the key on ${settings.name}`;
  const kind = { class: key.class, type: key.type, ...(key.curve && { curve: key.curve }) };
  if (device.whyNoServiceSource !== undefined) return await device.whyNoServiceSource(kind);
  const names = serviceWrapsFor(kind);
  const hasMechanism = names.some((name) => description.capabilities.wrap.includes(name));
  return hasMechanism ? null : `${settings.name} does not wrap keys with ${names.join(' or ')}`;
}
