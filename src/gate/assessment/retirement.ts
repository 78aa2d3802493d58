/** Decides which step of the retirement an old key needs next, and when the waiting time before step 3 ends. */

import { canSwitchOffKeys } from '../../device/migration-abilities.ts';
import { readsData } from '../../primitives/keys/data-readers.ts';
import { DECRYPTING, ENCRYPTING, type Usage } from '../../primitives/keys/key-record.ts';
import { isOff, type KeyEntry } from '../../records/ledger/entry.ts';
import type { SwitchOff } from '../../records/ledger/facts.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { outOfService } from '../../records/ledger/out-of-service.ts';
import { EARLIER_RELEASE, isAtLeast, type Moment, outranks } from '../../records/order/moment.ts';
import { DAY_MS } from '../retirement/waiting-time.ts';
import type { Dossier, Route } from './dossier.ts';

export type RetirementStep = 1 | 2 | 3;

export interface Retirement {
  /**
   * The number of steps whose switch-off still holds. A key can get its uses back without a rollback, for example when
   * its device is restored from a backup.
   */
  readonly stepsInForce: 0 | 1 | 2;
  /** True if a run has disabled a use, and no rollback has followed. */
  readonly hasBegun: boolean;
  /** True if the key cannot be disabled, and an undisputed statement says that it is unused. */
  readonly isStatedUnused: boolean;
  /** When step 2 has taken the key out of service, in milliseconds since the epoch. */
  readonly since: number | undefined;
  /** The run that has disabled decryption. */
  readonly run: string | null;
}

const NOT_BEGUN: Retirement = { stepsInForce: 0, hasBegun: false, isStatedUnused: false, since: undefined, run: null };

export function retirementOf(entry: KeyEntry): Retirement {
  const { isSwitchedOff: hasBegun, isStatedUnused } = entry;
  if (!hasBegun && entry.unused === undefined) return NOT_BEGUN;
  const stepsInForce = hasBegun ? stepsInForceOf(entry) : 0;
  return {
    stepsInForce,
    hasBegun,
    isStatedUnused,
    since: outOfService(entry)?.at,
    run: entry.decryption?.by.run ?? null,
  };
}

function stepsInForceOf(entry: KeyEntry): 0 | 1 | 2 {
  const uses = usesNow(entry);
  if (encrypts(uses) || (uses.length > 0 && hasLeftPublicKeyOn({ ledgerEntry: entry }))) return 0;
  return uses.length === 0 && isWaiting(entry) ? 2 : 1;
}

type Key = Pick<Dossier, 'view' | 'ledgerEntry'>;
type Migration = Pick<Route, 'from' | 'choices'>;

/** True for a key that cannot be disabled, on a device whose keys can be retired. */
export const isWorkingKey = ({ view }: Pick<Key, 'view'>, { from }: Migration): boolean =>
  view.hasFixedUses === true || !canSwitchOffKeys(from);

export const isRetiredByStatement = (key: Pick<Key, 'view'>, migration: Migration): boolean =>
  migration.choices.isWithoutSwitchOff && isWorkingKey(key, migration);

/**
 * Returns null if no step takes the key: it cannot be disabled, and nobody has accepted that, or nothing shows
 * which material it has. Without a migration, the answer is for single playbooks.
 */
export function nextStepOf(key: Key, migration?: Migration): RetirementStep | null {
  const { view, ledgerEntry: entry } = key;
  if (migration !== undefined && isWorkingKey(key, migration)) {
    const { isWithoutSwitchOff } = migration.choices;
    if (entry !== undefined && (!isWithoutSwitchOff || entry.mark === undefined)) return null;
    // Step 1 has nothing to do for such a key.
    if (isWithoutSwitchOff) return entry?.isStatedUnused ? 3 : 2;
  }
  const isRecorded = entry === view;
  if (isRecorded && entry.seen === undefined && !entry.isSwitchedOff) return 1;
  const uses = isRecorded ? usesNow(entry) : view.uses;
  // A private key that decrypts has a public key that encrypts, and only step 1 looks at that key.
  const hasEncryptingHalf = view.locator.class === 'private' && (uses.includes('decrypt') || uses.includes('unwrap'));
  if (encrypts(uses) || (hasEncryptingHalf && (!entry?.isSwitchedOff || hasLeftPublicKeyOn(key)))) return 1;
  return uses.length === 0 && isWaiting(entry) ? 3 : 2;
}

/** True if step 2 takes the key only with a statement `unused` that the migration does not have yet. */
export const lacksUnusedStatement = (key: Key & Pick<Dossier, 'ledger'>, migration: Migration): boolean =>
  isRetiredByStatement(key, migration) &&
  (key.ledger.statements.of('unused', key.view, migration.choices) === undefined ||
    key.ledgerEntry?.objection?.needsNewStatement === true ||
    isNewerThanEarlierStatement(key, migration));

/**
 * Releases up to 0.7.0 did not bind the input `unused` to keys, so only their step 2 shows how old its text is. The
 * text covers the keys for which a step 2 has recorded it, and those that a run had brought before the first such step.
 */
function isNewerThanEarlierStatement(
  { ledger, ledgerEntry, view }: Key & Pick<Dossier, 'ledger'>,
  { choices }: Migration,
): boolean {
  const stated = earlierStatementsIn(ledger).get(`${view.locator.serial}/${choices.unused}`);
  if (stated === undefined || ledgerEntry?.unused?.text === choices.unused) return false;
  if (ledger.statements.ownOf('unused', view, choices) !== undefined) return false;
  return !ledgerEntry?.arrivals.some(({ by }) => by.planned !== undefined && outranks(stated, by.planned));
}

const EARLIER_STATEMENTS = new WeakMap<Ledger, ReadonlyMap<string, Moment>>();

/** Maps each serial number and text to the first step 2 of a release up to 0.7.0 that has recorded it. */
function earlierStatementsIn(ledger: Ledger): ReadonlyMap<string, Moment> {
  const cached = EARLIER_STATEMENTS.get(ledger);
  if (cached !== undefined) return cached;
  const first = new Map<string, Moment>();
  for (const key of ledger.whereabouts.keys()) {
    const unused = ledger.find(key)?.unused;
    if (unused?.position !== EARLIER_RELEASE) continue;
    const name = `${key.locator.serial}/${unused.text}`;
    if (!outranks(unused, first.get(name) ?? unused)) first.set(name, unused);
  }
  EARLIER_STATEMENTS.set(ledger, first);
  return first;
}

/**
 * True if step 3 takes the key without the statement `elsewhere`, because it only signs, or is a data object. A key
 * that nobody has seen signing was disabled before these records began, and may have decrypted.
 */
export function neverDecrypts(ledger: Ledger, key: Parameters<Ledger['find']>[0]): boolean {
  const entry = ledger.find(key);
  if (key.locator.class === 'data') return true;
  return entry?.everUses.includes('sign') === true && !readsData(entry, entry.everUses);
}

const isWaiting = (entry: KeyEntry | undefined): boolean => outOfService(entry)?.isMisdated === false;

export const encrypts = (uses: readonly Usage[]): boolean => uses.some((use) => ENCRYPTING.includes(use));

/** True if step 1 has left out a public key, has stopped before it, has failed on it, or was rolled back. */
export function hasLeftPublicKeyOn({ ledgerEntry }: Pick<Key, 'ledgerEntry'>): boolean {
  const { publicKeys = [], missedPublicKeys = [] } = ledgerEntry ?? {};
  if (missedPublicKeys.length > 0) return true;
  return publicKeys.some((key) => !isOff(key.encryption) && encrypts(usesNow(key)));
}

/** The newer one of a sighting and a run counts, so a use that people have disabled by hand needs no step. */
function usesNow({ encryption, decryption, uses, lastUses, seen }: KeyEntry): readonly Usage[] {
  const among = (group: readonly Usage[], step: SwitchOff | undefined): readonly Usage[] => {
    const isNewer = step !== undefined && (isOff(step) ? isAtLeast(step, seen) : !outranks(seen, step));
    if (isNewer && isOff(step)) return [];
    return (isNewer ? uses : lastUses).filter((use) => group.includes(use));
  };
  return [...among(ENCRYPTING, encryption), ...among(DECRYPTING, decryption)];
}

/**
 * Returns when the last of these keys may be destroyed, in milliseconds since the epoch. Returns undefined if none has
 * passed step 2, or if the number of days is unknown. The playbook of step 3 checks each key itself.
 */
export function endOfWaitingTime(
  keys: Iterable<{ readonly retirement: Retirement; readonly isDestroyed: boolean }>,
  days: number | undefined,
): number | undefined {
  let since: number | undefined;
  for (const { retirement, isDestroyed } of keys) {
    const at =
      !isDestroyed && (retirement.isStatedUnused || retirement.stepsInForce === 2) ? retirement.since : undefined;
    if (at !== undefined) since = Math.max(since ?? at, at);
  }
  return since === undefined || days === undefined ? undefined : since + days * DAY_MS;
}
