/**
 * Finds the key service that has imported a key, and the exportable copies from which it could import the key again.
 * Two needs ask for them, so each answer is kept as long as its question lives.
 */
import { isKind } from '../../device/adapter.ts';
import { namedKey } from '../../plan-model/key-list.ts';
import type { DeviceIndex } from './device-index.ts';
import { FINDINGS } from './findings.ts';
import type { GoingKey } from './going.ts';
import { type Copy, copiesOf, findWay, type WaySearch } from './other-ways.ts';
import { isImportedCopy, recordOfCopy, type Way } from './way.ts';

export interface Import {
  /** The name of the service. */
  readonly service: string;
  /** The run of the import, in words. */
  readonly run: string;
}

function oncePerQuestion<Result>(find: (key: GoingKey) => Promise<Result>): (key: GoingKey) => Promise<Result> {
  const results = new WeakMap<GoingKey, Promise<Result>>();
  return (key) => {
    const result = results.get(key) ?? find(key);
    results.set(key, result);
    return result;
  };
}

/** Returns the name of the key service into which the run that asks imports the key. */
function serviceOfThisRun({ scene, question: { fresh, expected }, way }: GoingKey): string | undefined {
  if (fresh?.kind === 'service-copy') return scene.indexes.get(fresh.locator.serial)?.bound.settings.name;
  return expected?.kind === 'service-copy' && way.kind === 'copy' ? way.on.bound.settings.name : undefined;
}

export const isImportedByThisRun = (key: GoingKey): boolean => serviceOfThisRun(key) !== undefined;

export const importOf = oncePerQuestion(async (key): Promise<Import | undefined> => {
  const { scene, old } = key;
  const importing = serviceOfThisRun(key);
  if (importing !== undefined) return { service: importing, run: 'this run' };
  const recorded = scene.ledger.serviceOf(old.record);
  if (recorded?.by.run) return { service: recorded.name, run: `run ${recorded.by.run}` };
  // The run of the import may be in another state directory.
  const service = recorded?.name ?? (scene.mayUseKeys ? await serviceWithCopy(key) : undefined);
  return service === undefined ? undefined : { service, run: 'an earlier import' };
});

async function serviceWithCopy({ search, way }: GoingKey): Promise<string | undefined> {
  if (way.kind === 'none') return undefined;
  if (recordOfCopy(way)?.expiresAt !== undefined) return way.on.bound.settings.name;
  const { exportable, attributes } = search.old.record;
  // Keeping a key that can never be exported would not help the service.
  if (!exportable && attributes.extractable === false) return undefined;
  if (isImportedCopy(way)) return way.on.bound.settings.name;
  if (!FINDINGS[way.finding].mayGo) return undefined;
  for (const index of search.others) {
    if (index === way.on || !isKind(index.bound.settings, 'kms')) continue;
    const found = await findWay({ ...search, others: [index] });
    // A symmetric key cannot be compared after its import, and neither can a key that has lost its material.
    if (isImportedCopy(found) || found.finding === 'not-comparable' || found.finding === 'lost-use')
      return index.bound.settings.name;
  }
  return undefined;
}

/** Returns the name of the device that must have an exportable copy of the key. */
export function escrowNameOf({ scene, old }: GoingKey): string | undefined {
  const key = namedKey(old.record);
  const migrations = scene.ledger.choicesOf(key.serial);
  return migrations.find((choices) => choices.escrow !== undefined && choices.whyUnlisted(key) === null)?.escrow;
}

/** If no migration names an escrow device for the key, any open one counts. */
export function escrowsOf(key: GoingKey): readonly DeviceIndex[] {
  const name = escrowNameOf(key);
  return key.stays.escrows.filter(({ bound }) => name === undefined || bound.settings.name === name);
}

export const copyInEscrow = oncePerQuestion((key) =>
  exportableCopy({ old: key.old, others: escrowsOf(key), ignoresUsers: true }),
);

/** `first` is a way that is known already. */
export async function exportableCopy(search: WaySearch, first?: Way): Promise<Copy | undefined> {
  for await (const copy of copiesOf(search, first)) if (copy.record.exportable) return copy;
  return undefined;
}
