/** Foresees the questions of a migration for each key, so that the list of keys has to go to the owners only once. */
import { conventionsOf } from '../../../device/conventions.ts';
import { canRetireKeys, readsOnlyOwnFormat } from '../../../device/migration-abilities.ts';
import { isSigner, needsTrustStatement } from '../../../gate/certificates/trust-rule.ts';
import type { DecisionKind } from '../../../playbook/answers/decision-kinds.ts';
import { readsData } from '../../../primitives/keys/data-readers.ts';
import { isHashGuessed } from '../../../primitives/keys/hmac-hash.ts';
import { neededUses } from '../../../primitives/keys/idle-uses.ts';
import { isReadable, type KeyRecord, locatorName, type Usage, usesIn } from '../../../primitives/keys/key-record.ts';
import { USAGE_COLUMN } from '../../../records/plans/key-list.ts';
import { countsAsKey } from '../../status/key-total.ts';
import { isReplaced, type SurveyedKey } from './survey.ts';
import { type DeviceSurvey, workingKeysOf } from './survey-device.ts';

/** Every list has these columns. */
export const USUAL_COLUMNS = ['wave', 'owner', 'disposition', 'decided-by', 'decision-reason', 'elsewhere'] as const;

/** A list has these columns if one of its keys may need them. */
const FURTHER_COLUMNS = [
  'trust-statement',
  'unused',
  'hmac-hash',
  USAGE_COLUMN,
  'allow-lost',
  'extractable',
  'subject',
] as const satisfies readonly DecisionKind[];

export type ListColumn = (typeof USUAL_COLUMNS)[number] | (typeof FURTHER_COLUMNS)[number];

export interface Question {
  /** False if only another disposition would make the answer necessary. */
  readonly isNeeded: boolean;
  /** The answers that fit this key. Absent: the usual ones of the column. */
  readonly answers?: readonly string[];
}

export type Questions = Readonly<Partial<Record<ListColumn, Question | false>>>;

const NEEDED: Question = { isNeeded: true };

/** A key in a key service has at most one of these groups of uses. */
const PURPOSES: Readonly<Record<string, readonly Usage[]>> = {
  ENCRYPT_DECRYPT: ['encrypt', 'decrypt', 'wrap', 'unwrap'],
  SIGN_VERIFY: ['sign', 'verify'],
  KEY_AGREEMENT: ['derive'],
};

const usesOf = (record: KeyRecord): readonly Usage[] => neededUses(record, usesIn(record.attributes));

const purposesOf = (record: KeyRecord): readonly string[] =>
  Object.keys(PURPOSES).filter((name) => usesOf(record).some((use) => PURPOSES[name]?.includes(use)));

/** Returns the uses that a key service may withhold, once for each usage that people can choose. */
function possibleLosses(record: KeyRecord): readonly string[] {
  const choices = purposesOf(record).slice(0, record.class === 'secret' ? 1 : undefined);
  const isKept = (use: Usage, purpose: string): boolean =>
    use !== 'wrap' && use !== 'unwrap' && PURPOSES[purpose]?.includes(use) === true;
  const lostWith = (purpose: string): readonly Usage[] => usesOf(record).filter((use) => !isKept(use, purpose));
  return choices.map((purpose) => lostWith(purpose).join(' ')).filter(Boolean);
}

/** Returns a function that says what the owner of a key will be asked. */
export function questionsIn(survey: DeviceSurvey): (key: SurveyedKey) => Questions {
  const from = survey.source.settings;
  const targets = survey.targets.map(({ settings }) => settings);
  const hasFixedPurposes = targets.some((to) => conventionsOf(to).hasFixedPurpose);
  const isToToken = targets.some((to) => conventionsOf(to).isToken);
  const asksAboutAllData = canRetireKeys(from) || targets.some((to) => readsOnlyOwnFormat(from, to));
  const working = new Set(workingKeysOf(survey));
  const signers = survey.replacedSigners ?? [];
  const trusted = new Set(signers.flatMap(({ key, kind }) => (needsTrustStatement(kind) ? key : [])));

  return (key) => {
    const { record, route, losses } = key;
    if (!countsAsKey(record)) return {};
    const uses = usesIn(record.attributes);
    const isNew = isReplaced(key) || !record.exportable;
    const signs = isSigner(record.class, uses);
    const usages = hasFixedPurposes && record.class === 'private' ? purposesOf(record) : [];
    // Only a plan that moves the key knows its losses.
    const isUnplanned = hasFixedPurposes && (isNew || usages.length > 1);
    const lost = losses === undefined ? (isUnplanned ? possibleLosses(record) : []) : [losses.join(' ')];
    const lacksHash = hasFixedPurposes && isHashGuessed(record, isNew ? 'successor' : 'copy', {});
    const isMoving = route === 'move' || route === 'move-pair';
    return {
      disposition: { isNeeded: route === 'decide' && lost.length + usages.length === 0 && !lacksHash },
      elsewhere: readsData(record, uses) && { isNeeded: isNew || asksAboutAllData },
      'trust-statement': signs && { isNeeded: trusted.has(record) },
      unused: working.has(record) && NEEDED,
      'hmac-hash': lacksHash && NEEDED,
      [USAGE_COLUMN]: usages.length > 1 && { isNeeded: true, answers: usages },
      'allow-lost': lost.length > 0 && { isNeeded: true, answers: lost },
      extractable: isMoving && isToToken && isReadable(record.attributes) && NEEDED,
      subject: isNew && signs && !survey.certificates.has(locatorName(record.locator)) && NEEDED,
    };
  };
}

export function columnsToFill(survey: DeviceSurvey): readonly ListColumn[] {
  const questionsAbout = questionsIn(survey);
  const asked = new Set<ListColumn>();
  for (const key of survey.keys) {
    const questions = questionsAbout(key);
    for (const column of FURTHER_COLUMNS) if (questions[column]) asked.add(column);
  }
  return [...USUAL_COLUMNS, ...FURTHER_COLUMNS.filter((column) => asked.has(column))];
}
