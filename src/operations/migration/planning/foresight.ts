/** Finds everything that a migration or one of its waves will ask for, so that its first plan can name it. */

import { recordedConventions } from '../../../device/migration-abilities.ts';
import { dossierOf, isToDestroy } from '../../../gate/assessment/dossier.ts';
import { ONLY_HERE } from '../../../gate/assessment/open-keys.ts';
import { placesIn } from '../../../gate/assessment/places.ts';
import { needsTrustStatement } from '../../../gate/certificates/trust-rule.ts';
import { willLackPadding } from '../../../gate/copy/forecast.ts';
import { isRsaCipher } from '../../../gate/needs/unlisted-data.ts';
import { isInWave } from '../../../plan/selection/read-key-list.ts';
import { isHashGuessed } from '../../../primitives/keys/hmac-hash.ts';
import { locatorName, usesIn } from '../../../primitives/keys/key-record.ts';
import { viewOf } from '../../../records/ledger/entry.ts';
import { type NamedObject, namedKey } from '../../../records/plans/key-list.ts';
import { futureTasks } from '../../status/command-tasks.ts';
import type { Context } from '../../status/object-needs.ts';
import { type OpenObject, openKey, recordedObjects } from '../../status/open-objects.ts';
import type { Task } from '../../status/tasks.ts';
import type { SurveyedKey } from '../survey/survey.ts';
import { type DeviceSurvey, workingKeysOf } from '../survey/survey-device.ts';

/** Says what a stage would do with the key. Undefined if no stage takes it. */
type Fate = (key: SurveyedKey) => 'copy' | 'successor' | undefined;

type WaveContext = Context & { readonly wave?: string | undefined };

const isOfWave = (name: NamedObject, { migration, wave }: WaveContext): boolean =>
  wave === undefined || isInWave({ wave: migration.choices.waveOf(name) }, wave);

export function foreseenTasks(survey: DeviceSurvey, fateOf: Fate, context: WaveContext): readonly Task[] {
  const hasKeys = survey.keys.some(({ record }) => record.class !== 'public');
  const workingKeys = workingKeysOf(survey).filter((key) => isOfWave(namedKey(key), context));
  return futureTasks(objectsOf(survey, fateOf, context), { hasKeys, workingKeys }, context);
}

function* objectsOf(survey: DeviceSurvey, fateOf: Fate, context: WaveContext): Iterable<OpenObject> {
  const { ledger, migration } = context;
  for (const object of recordedObjects(ledger, placesIn(ledger), migration))
    if ((object.hasArrived || (object.key && isToDestroy(object.key))) && isOfWave(object.name, context)) yield object;
  const anchors = new Set(survey.replacedSigners?.flatMap(({ key, kind }) => (needsTrustStatement(kind) ? key : [])));
  const losesPadding =
    migration.choices.escrow === undefined && survey.targets.every((to) => willLackPadding(survey.source, to));
  const { hasFixedPurpose = false } = recordedConventions(migration.to);
  for (const surveyed of survey.keys) {
    const { record } = surveyed;
    const fate = fateOf(surveyed);
    const name = namedKey(record);
    const { decisions } = migration.choices;
    const disposition = record.class === 'public' ? undefined : decisions.valueFor('disposition', name);
    if (disposition === 'destroy' && ledger.whereabouts.find(record) === undefined)
      yield openKey(dossierOf(ledger, viewOf(record)), ONLY_HERE);
    if (fate === undefined || disposition === 'destroy' || migration.choices.whyLeft(name) !== null) continue;
    const hashes = { listed: decisions.valueFor('hmac-hash', name), input: migration.choices.hmacHash };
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
