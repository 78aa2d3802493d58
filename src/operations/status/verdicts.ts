/** Says for each old device what its last recorded check has found, and whether that result still counts. */

import { isEditedSince } from '../../gate/assessment/open-keys.ts';
import { destroyingRuns } from '../../gate/assessment/places.ts';
import { count, dayOf, quantity, time } from '../../primitives/encoding/quantities.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { NamedDevice } from '../../records/ledger/facts.ts';
import type { CheckSummary, Ledger } from '../../records/ledger/ledger.ts';
import { MAX_CLOCK_SKEW_MS } from '../../records/order/moment.ts';
import type { KnownRuns } from './known-runs.ts';
import { isKnownTo, lastWorkOf, type RunRecord } from './run-record.ts';

export interface DeviceVerdict {
  /** The name of the old device; see `distinctName`. */
  readonly device: string;
  /**
   * The first of these that applies. `uncertain`: some records cannot be read, so nobody knows whether the check is
   * outdated. `rehearsed`: the device can go, but the check has read simulated devices.
   */
  readonly state: 'unchecked' | 'outdated' | 'needed' | 'uncertain' | 'rehearsed' | 'can-go';
  readonly check: CheckSummary | null;
  /** The runs that have worked since the check. */
  readonly laterRuns: readonly string[];
  /** True if the migration or one of its lists has changed since the check. */
  readonly isEdited?: boolean;
  /** No check sees a destroyed key, so these sentences have the grounds of the runs that have destroyed keys. */
  readonly destructions?: readonly string[];
}

/** Adds the serial number if the name has also stood for another old device, such as a token chosen by mistake. */
export function distinctName({ name, serial }: NamedDevice, ledger: Ledger): string {
  const isShared = ledger.oldDevices.some(
    ({ device }) => device.serial !== serial && ledger.hasHadName(device.serial, name),
  );
  return isShared ? `${name} (serial number ${serial})` : name;
}

export function foundSentence({ at, open, total }: CheckSummary, device: string): string {
  const found = open === 0 ? 'no object' : `${count(open)} of ${quantity(total, 'object')}`;
  return `The check of ${time(at)} found ${found} for which ${device} was needed.`;
}

export const editedSentence = (device: string): string =>
  `The check of ${device} is outdated, because the migration or one of its lists has changed since.`;

/** Returns a sentence if another computer may have a newer check. */
export const doubtsAboutOthers = ({ others }: Ledger): readonly string[] =>
  others?.problem === undefined ? [] : [`${others.problem.message} ${others.problem.hint}`];

export const runsAfter = (check: CheckSummary, records: readonly RunRecord[]): readonly string[] =>
  records.flatMap((record) => (isKnownTo(check, record) ? [] : record.run));

/** The order of the records does not depend on such a date, but readers of the evidence will wonder about it. */
export const futureSentences = (records: readonly RunRecord[]): readonly string[] =>
  records
    .filter((record) => lastWorkOf(record) > Date.now() + MAX_CLOCK_SKEW_MS)
    .map(
      (record) =>
        `Run ${record.run} is dated ${dayOf(lastWorkOf(record))}, which is in the future, so a clock was or is wrong.`,
    );

export function deviceVerdicts({ ledger, records, unreadable }: KnownRuns): readonly DeviceVerdict[] {
  const verdicts: DeviceVerdict[] = [];
  const doubts = [...unreadable, ...doubtsAboutOthers(ledger)];
  for (const { device, isLeaving } of ledger.oldDevices)
    if (isLeaving && !ledger.checks.has(device.serial))
      verdicts.push({ device: distinctName(device, ledger), state: 'unchecked', check: null, laterRuns: [] });
  for (const check of ledger.checks.values()) {
    const laterRuns = runsAfter(check, records);
    const isEdited = isEditedSince(check, ledger);
    const state = isEdited || laterRuns.length > 0 ? 'outdated' : stateOfCheck(check, doubts);
    const destructions = destructionsOn(check.device.serial, ledger, records);
    verdicts.push({ device: distinctName(check.device, ledger), state, check, laterRuns, isEdited, destructions });
  }
  return verdicts;
}

/** Grounds begin with "This", which is unclear where those of a check and of a destruction stand together. */
export const withSubject = (subject: string, grounds: string): string =>
  grounds.replace(/^This(?= rests on)/, () => subject);

function destructionsOn(serial: string, ledger: Ledger, records: readonly RunRecord[]): readonly string[] {
  const keysOfRuns = groupBy(destroyingRuns(ledger, serial), (run) => run);
  return records.flatMap(({ run, plan: { grounds } }) => {
    const destroyed = keysOfRuns.get(run)?.length;
    if (destroyed === undefined || grounds === undefined) return [];
    const basis = withSubject('That destruction', grounds.join(' '));
    return `Run ${run} has destroyed ${quantity(destroyed, 'key')}. ${basis}`;
  });
}

function stateOfCheck(check: CheckSummary, unreadable: readonly string[]): DeviceVerdict['state'] {
  if (check.open > 0) return 'needed';
  if (unreadable.length > 0) return 'uncertain';
  return check.simulated.length > 0 ? 'rehearsed' : 'can-go';
}
