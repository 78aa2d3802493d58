/** Shows a survey: a summary that fits on a screen, or every key as a page, CSV, JSON or CycloneDX. */

import { createHash } from 'node:crypto';
import type { SurveyRoute } from '../../operations/migration/survey/routes.ts';
import type { SurveyedKey } from '../../operations/migration/survey/survey.ts';
import type { SurveyCommand } from '../../operations/migration/survey/survey-commands.ts';
import { surveyCsv } from '../../operations/migration/survey/survey-csv.ts';
import { surveyCyclonedx } from '../../operations/migration/survey/survey-cyclonedx.ts';
import { surveyJson } from '../../operations/migration/survey/survey-json.ts';
import type { RemarkedSurvey } from '../../operations/migration/survey/survey-remarks.ts';
import { countsAsKey, uncountedText } from '../../operations/status/key-total.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames, firstNames } from '../../primitives/encoding/wording.ts';
import { shownLabel, shownName } from '../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../primitives/lists-by-key.ts';
import { escapeControls } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { type Group, groupLines } from './components/groups.ts';
import { notesSection, type Section, showSections } from './components/sections.ts';

export interface SurveyResult extends RemarkedSurvey {
  /** Shown only in the summary. */
  readonly commands: readonly SurveyCommand[];
  /** True if the next command of a migration follows. */
  readonly hasNext?: boolean;
  /** True for the survey of a migration that has no list of keys yet. */
  readonly lacksList?: boolean;
}

export type SurveyFormat = 'summary' | 'csv' | 'html' | 'json' | 'cyclonedx';

export const SURVEY_WRITERS: Readonly<
  Record<Exclude<SurveyFormat, 'summary'>, (result: SurveyResult) => AsyncIterable<string> | Iterable<string>>
> = {
  csv: surveyCsv,
  html: htmlLines,
  json: surveyJson,
  cyclonedx: surveyCyclonedx,
};

export async function showSurvey(screen: Screen, result: SurveyResult, format: SurveyFormat): Promise<void> {
  if (format !== 'summary') return await resultLines(screen, SURVEY_WRITERS[format](result));
  await showSections(screen, summaryOf(screen, result));
  if (result.keys.length === 0) return;
  await screen.result('');
  for (const command of new Set(result.keys.flatMap(({ route, by }) => (route === 'clone' ? [by] : []))))
    await resultLines(screen, [`  To copy a key: ${command}`]);
  for (const { purpose, command } of result.commands) await screen.next(command, purpose);
  await screen.next(
    `${commandOf(result)} --format html --out survey.html`,
    result.hasNext ? 'see every key' : undefined,
  );
  if (result.lacksList) await screen.next(`${commandOf(result)} --out keys.xlsx`, 'ask the teams');
}

const commandOf = ({ source, targets }: SurveyResult): string =>
  `survey ${source.settings.name}${targets.map((each) => ` --to ${each.settings.name}`).join('')}`;

/** The table has its rows in this order. */
const TITLES: Readonly<Record<SurveyRoute, string>> = {
  decide: 'decide',
  move: 'move',
  'move-pair': 'move',
  clone: 'clone',
  're-encrypt': 'replace',
  're-issue': 'replace',
  nothing: 'no work',
};

/** The number of rows that the table has for each route, besides one for all other reasons. */
const SHOWN_REASONS = 3;
const SHOWN_LABELS = 3;

const labelsOf = (keys: readonly SurveyedKey[]): readonly string[] =>
  keys.map(({ record }) => shownLabel(record) || shownName(record)).sort(compareNames);

function groupsOf(keys: readonly SurveyedKey[], hasSeveralTargets: boolean): readonly Group[] {
  const remarkOf = ({ reason, brief, to }: SurveyedKey): string =>
    brief === undefined ? reason : [hasSeveralTargets && to && `to ${to}`, brief].filter(Boolean).join('; ');
  const byRoute = groupBy(keys, ({ route }) => route);
  return (Object.keys(TITLES) as SurveyRoute[]).flatMap((route) => {
    const all = [...groupBy(byRoute.get(route) ?? [], remarkOf)].sort(([, a], [, b]) => b.length - a.length);
    const rest = all.slice(SHOWN_REASONS).flatMap(([, group]) => group);
    const shown = [...all.slice(0, SHOWN_REASONS), ...(rest.length === 0 ? [] : [['other reasons', rest] as const])];
    const noun = route === 'move-pair' || route === 're-issue' ? 'key pair' : 'key';
    return shown.map(([remark, group]) => ({
      title: TITLES[route],
      count: group.length,
      noun,
      names: labelsOf(group),
      remark,
    }));
  });
}

/** The owners must know these things too, so they also stand on the screen of a command that writes their list. */
export function surveyNotesSection(screen: Screen, { keys, remarks }: SurveyResult): Section {
  const concerned = new Map<string, SurveyedKey[]>();
  for (const key of keys)
    for (const concern of countsAsKey(key.record) ? key.concerns : []) addTo(concerned, concern, key);
  const concerns = [...concerned].map(
    ([concern, group]) =>
      `${quantity(group.length, 'key')} (${firstNames([...new Set(labelsOf(group))], SHOWN_LABELS)}): ${concern}.`,
  );
  return notesSection(screen, [...remarks, ...concerns]);
}

function summaryOf(screen: Screen, result: SurveyResult): readonly Section[] {
  const { source, targets } = result;
  const { settings, description } = source;
  const keys = result.keys.filter(({ record }) => countsAsKey(record));
  const where = targets.length === 0 ? '' : ` → ${targets.map((each) => each.settings.name).join(' or ')}`;
  const heading = screen.styles.bold(
    escapeControls(`${settings.name} (${description.model || settings.adapter})${where}`),
  );
  const uncounted = uncountedText(result.keys.map(({ record }) => record));
  return [
    [`${heading}   ${quantity(keys.length, 'key')}${uncounted && `, besides ${uncounted}`}`],
    groupLines(screen, groupsOf(keys, targets.length > 1)),
    surveyNotesSection(screen, result),
  ];
}

async function* htmlLines(result: SurveyResult): AsyncIterable<string> {
  const { source, targets, keys } = result;
  const list = createHash('sha256');
  for (const line of surveyCsv(result)) list.update(`${line}\n`);
  const { surveyPage } = await import('../../operations/migration/survey/survey-page.ts');
  yield* surveyPage({
    device: source.description,
    targets: targets.map((each) => each.settings.name),
    simulated: [source, ...targets]
      .filter(({ description }) => description.trust === 'simulated')
      .map(({ settings }) => settings.name),
    keys,
    remarks: result.remarks,
    at: new Date(),
    list: { command: `${commandOf(result)} --format csv`, sha256: list.digest('hex') },
  });
}
