/** Shows a survey: a summary that fits on a screen, or every key as a page, CSV, JSON or CycloneDX. */

import { createHash } from 'node:crypto';
import { SURVEY_ROUTES, type SurveyRoute } from '../../operations/migration/survey/routes.ts';
import type { SurveyedKey } from '../../operations/migration/survey/survey.ts';
import type { SurveyCommand } from '../../operations/migration/survey/survey-commands.ts';
import { surveyCsv } from '../../operations/migration/survey/survey-csv.ts';
import { surveyCyclonedx } from '../../operations/migration/survey/survey-cyclonedx.ts';
import { surveyJson } from '../../operations/migration/survey/survey-json.ts';
import type { RemarkedSurvey } from '../../operations/migration/survey/survey-remarks.ts';
import { countsAsKey, uncountedText } from '../../operations/status/key-total.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { compareNames, firstNames } from '../../primitives/encoding/wording.ts';
import { shownLabel, shownName } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { escapeControls, laidOut } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import { type Cell, tableLines } from '../terminal/table.ts';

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
  Record<SurveyFormat, (result: SurveyResult, screen: Screen) => AsyncIterable<string> | Iterable<string>>
> = {
  summary: summaryLines,
  csv: surveyCsv,
  html: htmlLines,
  json: surveyJson,
  cyclonedx: surveyCyclonedx,
};

export async function showSurvey(screen: Screen, result: SurveyResult, format: SurveyFormat): Promise<void> {
  await resultLines(screen, SURVEY_WRITERS[format](result, screen));
  if (format !== 'summary' || result.keys.length === 0) return;
  for (const { purpose, command } of result.commands) await screen.next(command, purpose);
  await screen.next(
    `${commandOf(result)} --format html --out survey.html`,
    result.hasNext ? 'see every key' : undefined,
  );
  if (result.lacksList) await screen.next(`${commandOf(result)} --out keys.csv`, 'write a list of keys for waves');
}

const commandOf = ({ source, targets }: SurveyResult): string =>
  `survey ${source.settings.name}${targets.map((each) => ` --to ${each.settings.name}`).join('')}`;

const ROUTES = Object.keys(SURVEY_ROUTES) as readonly SurveyRoute[];

/** Groups the keys of a route by their reason. The largest group comes first. */
function groupsOf(
  keys: readonly SurveyedKey[],
  route: SurveyRoute,
): readonly (readonly [string, readonly SurveyedKey[]])[] {
  const groups = groupBy(
    keys.filter((key) => key.route === route),
    ({ reason }) => reason,
  );
  return [...groups].sort(([, a], [, b]) => b.length - a.length);
}

/** Number of reasons that the summary shows for each route. */
const SHOWN_REASONS = 3;
const SHOWN_LABELS = 3;

async function* summaryLines(result: SurveyResult, screen: Screen): AsyncIterable<string> {
  const { source, targets } = result;
  const keys = result.keys.filter(({ record }) => countsAsKey(record));
  const remarks = result.remarks.map((remark) =>
    laidOut(`${screen.styles.yellow('!')} ${escapeControls(remark)}`, screen.width),
  );
  const { styles, width } = screen;
  const { settings, description } = source;
  const where =
    targets.length === 0 ? '' : ` and how they get to ${targets.map((each) => each.settings.name).join(' or ')}`;
  yield styles.bold(
    escapeControls(
      `${quantity(keys.length, 'key')} on ${settings.name} (${description.model || settings.adapter})${where}`,
    ),
  );
  const uncounted = uncountedText(result.keys.map(({ record }) => record));
  if (uncounted !== '') yield styles.dim(`This does not count ${uncounted}.`);
  if (keys.length === 0) return yield* remarks;
  yield '';
  const rows: (readonly Cell[])[] = [];
  for (const route of ROUTES) {
    const groups = groupsOf(keys, route);
    const reasons = groups.slice(0, SHOWN_REASONS).map(([reason, group]) => {
      const labels = group.map(({ record }) => shownLabel(record) || shownName(record)).sort(compareNames);
      return `${groups.length > 1 ? `${count(group.length)}: ` : ''}${reason} (${firstNames(labels, SHOWN_LABELS)})`;
    });
    const total = groups.reduce((sum, [, group]) => sum + group.length, 0);
    const hidden = groups.slice(SHOWN_REASONS).reduce((sum, [, group]) => sum + group.length, 0);
    if (hidden > 0) reasons.push(`${count(hidden)}: other reasons`);
    for (const [index, reason] of reasons.entries()) {
      rows.push(
        index > 0 ? ['', '', reason] : [count(total), { text: SURVEY_ROUTES[route], paint: styles.bold }, reason],
      );
    }
  }
  const columns = [{ title: 'KEYS', align: 'right' as const }, { title: 'ROUTE' }, { title: 'WHY', wraps: true }];
  yield* tableLines(rows, { columns, styles, width });
  const concerns = new Map<string, number>();
  for (const each of keys.flatMap((key) => key.concerns)) concerns.set(each, (concerns.get(each) ?? 0) + 1);
  if (concerns.size + remarks.length > 0) yield '';
  yield* remarks;
  for (const [concern, many] of concerns)
    yield `${styles.yellow('!')} ${escapeControls(`${quantity(many, 'key')}: ${concern}`)}`;
  yield '';
  for (const command of new Set(keys.flatMap(({ route, by }) => (route === 'clone' ? [by] : [])))) {
    yield `  To copy a key: ${command}`;
  }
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
