/**
 * Surveys the old device of a migration. Trials can take a small HSM minutes, so the files of the migration are
 * compared with the device first, and only the keys that they select get trials.
 */

import { isKind } from '../../../device/adapter.ts';
import { isConstantSerial } from '../../../device/serial-numbers.ts';
import { type KeyRecord, locatorName } from '../../../primitives/keys/key-record.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { refuseSwappedDevices, requireOtherDevices } from '../../devices/swapped-devices.ts';
import { requireDecisions } from '../../project/decision-mistakes.ts';
import type { OpenMigration } from '../progress.ts';
import { followedBy } from '../result.ts';
import { listedIn, loneObjects } from '../routes/listed-objects.ts';
import { givenInputs } from '../stages/stage.ts';
import { type DeviceSurvey, listKeys, surveyDevice, withSurveyedDevices } from '../survey/survey-device.ts';

interface OldKeys extends Pick<DeviceSurvey, 'source' | 'targets'> {
  readonly keys: readonly KeyRecord[];
}

export interface MigrationSurvey extends DeviceSurvey {
  /** Sentences about the names under `trust` that match no key. */
  readonly trustNotes: readonly string[];
}

/** Rejects if the devices are the wrong ones, or if the list of keys or a decision does not fit the old device. */
export async function surveyMigration(work: OpenMigration, ledger: Ledger): Promise<MigrationSurvey> {
  const { caller, migration, list, decisions } = work;
  const hasTrials = isKind(work.to, 'pkcs11');
  const wrappingBits = hasTrials ? givenInputs(work).wrapping_bits : undefined;
  const options = { ...work.options, to: [migration.to], wrappingBits };
  // Without a list or decisions, the new device can generate its pair while the old one is read.
  if (!hasTrials || (list === undefined && decisions.isEmpty)) {
    const survey = await surveyDevice(caller, migration.from, options, ledger);
    const keys = survey.keys.map(({ record }) => record);
    return { ...survey, trustNotes: await requireFittingMigration(work, { ...survey, keys }, ledger) };
  }
  const old = await withSurveyedDevices(caller, migration.from, options, async (devices) => ({
    ...devices,
    keys: await listKeys(devices, ledger),
  }));
  const trustNotes = await requireFittingMigration(work, old, ledger);
  const listed = await listedIn(work, old.keys, { serial: old.source.description.serial, ledger });
  const needsTrial = ({ locator }: KeyRecord): boolean => listed?.has(locatorName(locator)) !== false;
  const survey = await surveyDevice(caller, migration.from, { ...options, listedKeys: old.keys, needsTrial }, ledger);
  return { ...survey, trustNotes };
}

async function requireFittingMigration(
  work: OpenMigration,
  { source, targets, keys }: OldKeys,
  ledger: Ledger,
): Promise<readonly string[]> {
  const [name, { serial }] = [work.migration.from, source.description];
  // Two tokens of some modules have the same number, and the plans explain how to tell those apart.
  if (!isConstantSerial(serial)) requireOtherDevices(source, targets, 'done');
  refuseSwappedDevices(ledger, source, targets);
  ledger.noteName({ name, serial });
  work.surveyed.serial = serial;
  const { choices } = await followedBy(work, ledger);
  return await requireDecisions(choices, { name, serial, keys, otherObjects: () => loneObjects(work) }, ledger);
}
