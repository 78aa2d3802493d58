/**
 * Finds everything that a migration will ask for, so that its first plan can name it. This covers all waves, also if
 * the plan is for one of them.
 */

import { recordedConventions } from '../../device/migration-abilities.ts';
import { dossierOf } from '../../gate/assessment/dossier.ts';
import { ONLY_HERE } from '../../gate/assessment/open-keys.ts';
import { placesIn } from '../../gate/assessment/places.ts';
import { willLackPadding } from '../../gate/copy/forecast.ts';
import { isRsaCipher } from '../../gate/needs/unlisted-data.ts';
import { needsTrustStatement } from '../../gate/trust-rule.ts';
import { isHashGuessed } from '../../primitives/keys/hmac-hash.ts';
import { locatorName, usesIn } from '../../primitives/keys/key-record.ts';
import { viewOf } from '../../records/ledger/entry.ts';
import { namedKey } from '../../records/plans/key-list.ts';
import { futureTasks } from '../status/command-tasks.ts';
import type { Context } from '../status/object-needs.ts';
import { type OpenObject, openKey, recordedObjects } from '../status/open-objects.ts';
import type { Task } from '../status/tasks.ts';
import type { SurveyedKey } from './survey/survey.ts';
import { type DeviceSurvey, workingKeysOf } from './survey/survey-device.ts';

/** Says what a stage would do with the key. Undefined if no stage takes it. */
type Fate = (key: SurveyedKey) => 'copy' | 'successor' | undefined;

export function foreseenTasks(survey: DeviceSurvey, fateOf: Fate, context: Context): readonly Task[] {
  const hasKeys = survey.keys.some(({ record }) => record.class !== 'public');
  return futureTasks(objectsOf(survey, fateOf, context), { hasKeys, workingKeys: workingKeysOf(survey) }, context);
}

function* objectsOf(survey: DeviceSurvey, fateOf: Fate, { ledger, migration }: Context): Iterable<OpenObject> {
  for (const object of recordedObjects(ledger, placesIn(ledger), migration)) if (object.hasArrived) yield object;
  const anchors = new Set(survey.replacedSigners?.flatMap(({ key, kind }) => (needsTrustStatement(kind) ? key : [])));
  const losesPadding =
    migration.choices.escrow === undefined && survey.targets.every((to) => willLackPadding(survey.source, to));
  const { hasFixedPurpose = false } = recordedConventions(migration.to);
  for (const surveyed of survey.keys) {
    const { record } = surveyed;
    const fate = fateOf(surveyed);
    const name = namedKey(record);
    if (fate === undefined || migration.choices.whyLeft(name) !== null) continue;
    const hashes = { listed: migration.choices.listedHashOf(name), input: migration.choices.hmacHash };
    const key = dossierOf(ledger, viewOf(record), {
      isReplaced: fate === 'successor',
      isCertified: survey.certificates.has(locatorName(record.locator)),
      isTrustAnchor: anchors.has(record),
      lacksPadding: losesPadding && isRsaCipher(record.type, usesIn(record.attributes)),
      lacksHash: hasFixedPurpose && isHashGuessed(record, fate, hashes),
    });
    if (key.arrival === null) yield openKey(key, ONLY_HERE);
  }
}
