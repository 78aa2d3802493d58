/**
 * A retirement can begin before a copy is lost, or before a file joins the manifest. The old key is then needed again,
 * but cannot be copied with its uses or read the file. This file names the rollbacks that let the work go on.
 */
import { type Locator, USAGE_ATTRIBUTES, type Usage } from '../../primitives/keys/key-record.ts';
import type { KeyEntry, KeyView } from './entry.ts';
import type { SwitchOff } from './facts.ts';
import type { Finding } from './findings.ts';
import type { Ledger } from './ledger.ts';
import type { CheckResult } from './records.ts';

/** Returns the runs that have disabled these uses, and that nobody has rolled back. */
export const switchingRuns = (...steps: readonly (SwitchOff | undefined)[]): readonly string[] =>
  steps.flatMap((step) => (step?.state === 'off' ? (step.by.run ?? []) : []));

/**
 * Returns the steps that have disabled the public keys of this key. Step 1 may have changed only these keys, or
 * may have changed them in another run than the private key. Until it is rolled back, a new copy could not encrypt.
 */
export const stepsOfPublicKeys = ({ publicKeys = [] }: KeyEntry): readonly (SwitchOff | undefined)[] =>
  publicKeys.map(({ encryption }) => encryption);

export const rollbacksOf = (runs: readonly string[]): string =>
  runs.map((run) => `keyferry rollback ${run}`).join(', then ');

/** No run is known if somebody has changed the key by hand, or if the state directory comes from an older backup. */
export const wayToSwitchOn = (runs: readonly string[]): string =>
  runs.length === 0
    ? 'no run in this state directory has disabled that, so enable it with the tools of the device, and repeat the command'
    : `enable it again first: ${rollbacksOf(runs)}`;

/** With these findings, the key has to be copied or replaced again. */
const WITHOUT_COPY: readonly Finding[] = ['only-here', 'other-key', 'not-comparable', 'lost-successor'];

/** The runs to roll back for a key, in this order. */
export interface WayBack {
  readonly moves?: readonly string[];
  readonly decryption?: SwitchOff | undefined;
  readonly encryption?: SwitchOff | undefined;
  readonly publicSteps?: readonly (SwitchOff | undefined)[];
}

/**
 * Returns the runs that must be rolled back before this key can be copied again or can read its files. `serials` are
 * the devices that were checked.
 */
export function wayBackFor(
  ledger: Ledger,
  key: KeyView,
  { finding, file, lost = [] }: CheckResult,
  serials: readonly string[],
): WayBack {
  const entry = ledger.find(key);
  if (!entry?.isSwitchedOff) return {};
  const { decryption, encryption } = entry;
  if (WITHOUT_COPY.includes(finding) || (finding === 'unread-data' && key.uses.length === 0))
    return { decryption, encryption, publicSteps: stepsOfPublicKeys(entry) };
  if (finding === 'open-data' && file !== undefined) return { decryption };
  // A copy gets the uses that its source has at that time. The ids of runs sort by their start.
  const isLate = (run: string): boolean => switchingRuns(decryption, encryption).some((each) => each < run);
  const moves = copyingRuns(entry, serials).filter(isLate);
  return inheritedLosses(key, lost).length > 0 && moves.length > 0 ? { moves, decryption, encryption } : {};
}

/** Returns the runs that have created the copies of this key on these devices. */
export const copyingRuns = ({ arrivals }: Pick<KeyEntry, 'arrivals'>, serials: readonly string[]): readonly string[] =>
  arrivals.flatMap(({ kind, state, locator, by: { run } }) =>
    kind === 'copy' && state === 'holds' && serials.includes(locator.serial) && run !== null ? run : [],
  );

/** Returns the uses in `lost` that the old key now lacks too. The ledger or an escrow copy has shown them. */
export const inheritedLosses = (key: KeyView, lost: readonly string[]): readonly Usage[] =>
  USAGE_ATTRIBUTES.filter((use) => lost.includes(use) && !key.uses.includes(use));

/** Returns each run once, in the order in which to roll them back. */
export const runsOf = (ways: readonly WayBack[]): readonly string[] => [
  ...new Set([
    ...ways.flatMap(({ moves = [] }) => moves),
    ...ways.flatMap(({ decryption }) => switchingRuns(decryption)),
    ...ways.flatMap(({ encryption, publicSteps = [] }) => switchingRuns(...publicSteps, encryption)),
  ]),
];

/**
 * For a migration back to the device from which the keys have come. Returns the runs that have disabled the
 * originals there. `isWanted` gets the name that a key has on the device `from`.
 */
export function runsBeforeReturn(
  ledger: Ledger,
  { from, to }: { readonly from: string; readonly to: readonly string[] },
  isWanted: (key: Locator) => boolean,
): readonly string[] {
  const originals: KeyEntry[] = [];
  for (const entry of ledger.keys()) {
    if (!entry.isSwitchedOff || entry.destroyed !== undefined) continue;
    const isReturning = entry.arrivals.some(({ kind, state, locator, by }) => {
      const nameOf = (key: Locator): string => by.devices.find(({ serial }) => serial === key.serial)?.name ?? '';
      const isCopy = kind !== 'successor' && state !== 'deleted';
      if (!isCopy || nameOf(locator) !== from || !to.includes(nameOf(entry.locator))) return false;
      return isWanted(locator) && !hasReturned(ledger.find({ locator }), entry);
    });
    if (isReturning) originals.push(entry);
  }
  // The check asks for the public keys. A rollback for one that somebody has deleted would be due for ever.
  return runsOf(originals);
}

/** True if a run has brought the copy back, for example because somebody had deleted the original. */
function hasReturned(copy: KeyEntry | undefined, original: KeyEntry): boolean {
  const arrival = copy?.arrivals.find(({ locator }) => locator.serial === original.locator.serial);
  return arrival?.state === 'holds' && arrival.by.run !== null && copy?.objection === undefined;
}

/** True if the key came from one of these devices, before anything went the other way. */
export function hasComeFrom(ledger: Ledger, key: Locator, serials: readonly string[]): boolean {
  // The index of all copies needs much memory, and keys have left the new device in hardly any migration.
  if (!serials.some((serial) => ledger.devices.has(serial))) return false;
  const origin = ledger.originOf(key);
  if (origin === undefined || !serials.includes(origin.locator.serial)) return false;
  const runsTo = (entry: KeyEntry | undefined, serial: string): readonly string[] =>
    entry === undefined ? [] : copyingRuns(entry, [serial]);
  const back = runsTo(ledger.find({ locator: key }), origin.locator.serial);
  // The ids of runs sort by their start.
  return runsTo(origin, key.serial).some((run) => back.every((other) => run < other));
}

export const returnAdvice = (runs: readonly string[]): string =>
  `An earlier retirement has disabled the keys to which you return. Enable them again with: ${rollbacksOf(runs)}`;
