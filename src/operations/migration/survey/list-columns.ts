/** Foresees the questions of a migration, so that the list of keys has to go to the owners only once. */
import { conventionsOf } from '../../../device/conventions.ts';
import type { DecisionField } from '../../../playbook/answers/decision-kinds.ts';
import { isHashGuessed } from '../../../primitives/keys/hmac-hash.ts';
import { neededUses } from '../../../primitives/keys/idle-uses.ts';
import { type KeyRecord, type Usage, usesIn } from '../../../primitives/keys/key-record.ts';
import { USAGE_COLUMN } from '../../../records/plans/key-list.ts';
import { countsAsKey } from '../../status/key-total.ts';
import { isReplaced, type SurveyedKey } from './survey.ts';
import { type DeviceSurvey, workingKeysOf } from './survey-device.ts';

/** Every list has these columns. */
export const USUAL_COLUMNS = ['wave', 'owner', 'disposition', 'decided-by', 'decision-reason', 'elsewhere'] as const;

/** A key in a key service has at most one of these groups of uses. */
const PURPOSES: readonly (readonly Usage[])[] = [
  ['encrypt', 'decrypt', 'wrap', 'unwrap'],
  ['sign', 'verify'],
  ['derive'],
];

const usesOf = (record: KeyRecord): readonly Usage[] => neededUses(record, usesIn(record.attributes));

const hasSeveralPurposes = (record: KeyRecord): boolean =>
  PURPOSES.filter((purpose) => usesOf(record).some((use) => purpose.includes(use))).length > 1;

const getsSuccessor = (key: SurveyedKey): boolean => isReplaced(key) || !key.record.exportable;

export function columnsToFill(survey: DeviceSurvey): readonly string[] {
  const keys = survey.keys.filter(({ record }) => countsAsKey(record));
  const pairs = keys.filter(({ record }) => record.class === 'private');
  const targets = survey.targets.map(({ settings }) => conventionsOf(settings));
  const hasFixedPurposes = targets.some(({ hasFixedPurpose }) => hasFixedPurpose);
  const hasFewerUses = targets.some(({ isToken }) => !isToken);
  const mayLose = ({ record, reason }: SurveyedKey): boolean =>
    reason.includes('allow_lost') ||
    (hasFewerUses && (hasSeveralPurposes(record) || usesOf(record).includes('unwrap')));
  const isAsked = {
    'trust-statement': pairs.some(({ record }) => record.attributes.sign),
    unused: workingKeysOf({ source: survey.source, keys }).length > 0,
    'hmac-hash':
      hasFixedPurposes && keys.some((key) => isHashGuessed(key.record, getsSuccessor(key) ? 'successor' : 'copy', {})),
    [USAGE_COLUMN]: hasFixedPurposes && pairs.some(({ record }) => hasSeveralPurposes(record)),
    'allow-lost': keys.some(mayLose),
  } satisfies Partial<Record<DecisionField, boolean>>;
  return [...USUAL_COLUMNS, ...Object.entries(isAsked).flatMap(([title, isNeeded]) => (isNeeded ? title : []))];
}
