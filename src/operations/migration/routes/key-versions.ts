/** A key in Vault has versions, and each of them is an object of the old device. This file keeps them together. */

import { routesBetween } from '../../../playbook/shipped.ts';
import { type KeyRecord, labelText, locatorName } from '../../../primitives/keys/key-record.ts';
import { isWithdrawn } from '../../../primitives/keys/restrictions.ts';
import type { KeyView } from '../../../records/ledger/entry.ts';
import type { LeaveList } from '../../../records/ledger/leave-list.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import type { OpenMigration } from '../progress.ts';
import { replacingStage, type SurveyedKey } from '../survey/survey.ts';

type IsChosen = (key: KeyRecord) => boolean;

/** Returns a function that is true for the keys that the lists of the migration give to its stages. */
export const isChosenBy =
  (listed: ReadonlyMap<string, unknown> | null, leave: LeaveList | null): IsChosen =>
  (key) =>
    listed?.has(locatorName(key.locator)) !== false && !leave?.find(namedKey(key));

/** Returns the later versions that need no stage, because they move with their key or share its successor. */
export function versionsAlong(
  { from, to }: Pick<OpenMigration, 'from' | 'to'>,
  keys: readonly KeyRecord[],
  isChosen: IsChosen,
): ReadonlySet<KeyRecord> {
  const keepsVersions = routesBetween(from, to).some((route) => route.keepsVersions);
  const takesAll = (key: KeyRecord): boolean => keepsVersions || replacingStage(key) !== undefined;
  const moving = new Set(
    keys.flatMap((key) => (key.versions !== undefined && takesAll(key) && isChosen(key) ? key.label : [])),
  );
  return new Set(keys.filter(({ versionOf }) => versionOf !== undefined && moving.has(versionOf)));
}

/** A version moves only with all older ones, so it has no route while the oldest one is withdrawn. */
export function routesOfHeldVersions(
  { from, to }: Pick<OpenMigration, 'from' | 'to'>,
  keys: readonly SurveyedKey[],
  along: ReadonlySet<KeyRecord>,
  ledger: Ledger,
): readonly (readonly [SurveyedKey, { readonly kind: 'none'; readonly reason: string }])[] {
  const isHolding = (key: KeyRecord): boolean =>
    key.versions !== undefined && isWithdrawn(key) && replacingStage(key) === undefined;
  const holding = new Set(keys.flatMap(({ record }) => (isHolding(record) ? record.label : [])));
  const reason = `it moves only with the withdrawn versions of its key; set min_decryption_version to 1 and min_encryption_version to 0 on ${from.name}, and on ${to.name} if the key is there, repeat migrate, and then raise them on ${from.name} again`;
  return keys
    .filter(({ record }) => along.has(record) && holding.has(record.versionOf ?? ''))
    .filter(({ record }) => ledger.whereabouts.find(record)?.arrival === undefined)
    .map((key) => [key, { kind: 'none', reason }]);
}

const keyOf = ({
  locator,
  versionOf,
  versions,
}: Pick<KeyView, 'locator' | 'versionOf' | 'versions'>): string | undefined =>
  versionOf ?? (versions && labelText(locator.label));

/** Remembers the versions that the survey has seen of the chosen keys. */
export class SeenVersions {
  /** Maps the label of a key to its versions by `locatorName`, each with the answer whether it is chosen. */
  readonly #keys = new Map<string, Map<string, boolean>>();
  readonly #latest = new Map<string, number>();

  /** `appeared` has the keys that a saved plan does not know. They count as new. */
  constructor(keys: readonly KeyRecord[], isChosen: IsChosen, appeared: readonly { readonly label: string }[] = []) {
    const unknown = new Set(appeared.map(({ label }) => label));
    for (const key of keys) {
      if (key.versions !== undefined) this.#latest.set(locatorName(key.locator), key.versions.latest);
      const label = keyOf(key);
      if (label === undefined || unknown.has(key.label)) continue;
      this.#keys.set(label, (this.#keys.get(label) ?? new Map()).set(locatorName(key.locator), isChosen(key)));
    }
    for (const [label, versions] of this.#keys) if (![...versions.values()].includes(true)) this.#keys.delete(label);
  }

  /** Returns the number of the latest version of the key whose oldest version this is. */
  latestOf({ locator }: Pick<KeyView, 'locator'>): number | undefined {
    return this.#latest.get(locatorName(locator));
  }

  /** new: a rotation has added the version since. unlisted: only other versions of its key are chosen. */
  stateOf(key: KeyView): 'new' | 'unlisted' | undefined {
    const versions = this.#keys.get(keyOf(key) ?? '');
    const isChosen = versions?.get(locatorName(key.locator));
    if (versions === undefined || isChosen === true) return undefined;
    return isChosen === undefined ? 'new' : 'unlisted';
  }
}
