/** Surveys a device for people, and also names shared labels, other objects, and keys that a list lacks. */

import { basename } from 'node:path';
import { readDecisions, rowFinder } from '../../../plan/selection/listed-keys.ts';
import { readKeyList } from '../../../plan/selection/read-key-list.ts';
import { readMigration } from '../../../playbook/migration-file.ts';
import { quantity } from '../../../primitives/encoding/quantities.ts';
import { namesAndMore } from '../../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, shownLabel, shownName } from '../../../primitives/keys/key-record.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import { type Caller, type SessionOptions, withDevicePool } from '../../caller.ts';
import { countsAsKey } from '../../status/key-total.ts';
import { byName, type SurveyedKey } from './survey.ts';
import { type DeviceSurvey, surveyDevice, surveyNotes } from './survey-device.ts';

export interface RemarkedSurvey extends DeviceSurvey {
  /** Full sentences about what the routes of the keys do not show. */
  readonly remarks: readonly string[];
}

const NAMED = 5;

/** For the devices of a migration, the keys have the routes that `migrate` would choose. */
export async function surveyWithRoutes(
  caller: Caller,
  name: string,
  options: Parameters<typeof surveyDevice>[2],
): Promise<DeviceSurvey> {
  const { migrationFile: file } = options;
  if (file === undefined || options.to.length !== 1) return withSharedLabels(await surveyDevice(caller, name, options));
  return await withDevicePool({ ...caller, trials: new Map() }, {}, async (pooled) => {
    const survey = withSharedLabels(await surveyDevice(pooled, name, options));
    return await (await import('../routes/read-routes.ts')).withRoutes(pooled, options, file, survey);
  });
}

function withSharedLabels(survey: DeviceSurvey): DeviceSurvey {
  const labelOf = ({ record }: SurveyedKey): string => (countsAsKey(record) ? shownLabel(record) : '');
  const [seen, shared] = [new Set<string>(), new Set<string>()];
  for (const label of survey.keys.map(labelOf)) (label !== '' && seen.has(label) ? shared : seen).add(label);
  const keys = survey.keys.map((key) =>
    shared.has(labelOf(key)) ? { ...key, concerns: ['another key has the same label', ...key.concerns] } : key,
  );
  return { ...survey, keys };
}

export async function surveyWithRemarks(
  caller: Caller,
  name: string,
  options: SessionOptions & { readonly to: readonly string[] },
): Promise<RemarkedSurvey> {
  const survey = await surveyWithRoutes(caller, name, { ...options, withObjects: true });
  const keys = survey.keys.map(({ record }) => record).filter(countsAsKey);
  const unlisted = await unlistedKeys(name, { keys, names: survey.names }, options.migrationFile).catch(
    (error: unknown) => {
      if (!(error instanceof KeyferryError)) throw error;
      return [`The survey cannot say which keys the migration leaves out. ${error.message}`];
    },
  );
  return {
    ...survey,
    keys: survey.keys.toSorted(byName),
    remarks: [...surveyNotes(survey), ...unlisted, ...otherObjects(survey, keys.length)],
  };
}

async function unlistedKeys(
  device: string,
  { keys, names: history }: { readonly keys: readonly KeyRecord[]; readonly names: RemarkedSurvey['names'] },
  file?: string,
): Promise<readonly string[]> {
  const migration = file === undefined ? undefined : readMigration(file);
  if (migration?.from !== device || migration.keys === undefined) return [];
  const list = await readKeyList(migration.keys, { sheet: migration.sheet });
  const rowOf = rowFinder(list, history);
  const { leave } = readDecisions(migration, list, history, rowOf);
  const names = keys.filter((key) => rowOf(namedKey(key)) === undefined && !leave?.find(namedKey(key))).map(shownName);
  if (names.length === 0) return [];
  return [
    `${basename(migration.keys)} leaves out ${quantity(names.length, 'key')}: ${namesAndMore(names.sort(), NAMED)}. A key stays on ${device} until it has a row in that list.`,
  ];
}

function otherObjects({ source: { settings }, objects }: DeviceSurvey, keys: number): readonly string[] {
  const { name } = settings;
  if (!objects)
    return [`${name} has not listed its other objects, such as certificates, so this survey has only keys.`];
  const hidden = objects.filter(({ kind }) => kind === 'hidden').map((object) => object.name);
  const seen = objects.filter(({ kind }) => kind !== 'hidden').map((object) => object.name);
  const total = hidden.length > 0 ? '' : ` With the keys, these are ${quantity(keys + seen.length, 'object')}.`;
  return [
    ...(seen.length === 0
      ? []
      : [
          `${name} also has ${quantity(seen.length, 'object')} that no key takes along: ${namesAndMore(seen.sort(), NAMED)}.${total}`,
        ]),
    ...(hidden.length === 0 ? [] : [`The survey could not look at ${namesAndMore(hidden, NAMED)}.`]),
  ];
}
