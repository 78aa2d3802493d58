/**
 * Shows how far a whole migration is: a bar, the number of keys in each place, what needs attention, and the next
 * command.
 */

import type { Place } from '../../gate/assessment/assessed-key.ts';
import { openWorkJson, withCarried } from '../../operations/report/open-work-json.ts';
import { overviewJson, placeRows } from '../../operations/report/overview-parts.ts';
import type { Concern } from '../../operations/status/concern.ts';
import { type Overview, placeWords, RETIRED_WORDS } from '../../operations/status/overview.ts';
import { PLACES } from '../../operations/status/places.ts';
import { nextArguments } from '../../operations/status/standing.ts';
import { needsPeople } from '../../operations/status/tasks.ts';
import { count, quantity } from '../../primitives/encoding/quantities.ts';
import { withCarriedOptions } from '../../primitives/encoding/shell-word.ts';
import { escapeControls, folded } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import type { Paint } from '../terminal/table.ts';
import { paragraph, type Section, showSections, titled } from './components/sections.ts';
import { editLines, taskSection } from './components/tasks.ts';
import { LABEL, paintedCell, showTable } from './item-table.ts';
import { showNext, type Verbosity } from './next-view.ts';

export interface OverviewOptions extends Verbosity {
  readonly json: boolean;
  /** True to list every key. */
  readonly items: boolean;
  /** `CommonOptions.carried`. */
  readonly carried: string;
}

export function showOverview(screen: Screen, overview: Overview, options: OverviewOptions): Promise<void> {
  if (!options.json) return showText(screen, overview, options);
  const { standing } = overview;
  const next = standing === undefined ? overview.next : nextArguments(standing);
  const work = standing && withCarried(openWorkJson(standing.tasks, standing.migration), options.carried);
  return screen.json({ ...work, ...overviewJson({ ...overview, next }, options) });
}

const ORDER = Object.keys(PLACES) as readonly Place[];

/** Width of the bar if the terminal is wide enough. */
const WIDEST = 72;
const SHOWN_LABELS = 5;

async function showText(screen: Screen, overview: Overview, options: OverviewOptions): Promise<void> {
  const { styles, width } = screen;
  const { concerns, knowledge, next, runs, sentence, total, standing } = overview;
  if (overview.filter !== undefined) await screen.result(styles.yellow(escapeControls(overview.filter.sentence)));
  await resultLines(screen, paragraph(screen, `${sentence} (after ${quantity(runs, 'run')})`).map(styles.bold));
  if (total > 0) {
    await resultLines(screen, [
      '',
      `  ${bar(overview, Math.min(WIDEST, (width ?? WIDEST + 4) - 4), styles)}`,
      ...placeLines(overview, styles),
      '',
    ]);
  }
  if (options.items) await showItems(screen, overview);
  const own = concerns.filter(({ task }) => task === undefined);
  const hasTasks = standing?.tasks.some(({ kind }) => kind !== 'compare') === true;
  const { openWork = [], edit } = standing && hasTasks ? openWorkJson(standing.tasks, standing.migration) : {};
  const isCalm = concerns.length === 0 && !standing?.tasks.some(needsPeople);
  await showSections(screen, [
    isCalm ? ['Nothing needs attention.'] : [],
    titled(
      styles.bold('Needs attention'),
      own.flatMap((concern) => concernLines(screen, concern, next, options.carried)),
    ),
    [...taskSection(screen, openWork, options.verbose), ...editLines(screen, edit)],
  ]);
  if (knowledge.length > 0 && edit === undefined) await screen.text('\n');
  for (const line of knowledge) await screen.result(styles.dim(escapeControls(line)));
  if (next === null) return;
  if (standing === undefined) await screen.next(escapeControls(next));
  else await showNext(screen, standing);
}

function placeLines({ counts, places }: Overview, styles: Styles): readonly string[] {
  const countOf = (words: string): number => places.keys.filter((key) => placeWords(key) === words).length;
  return ORDER.flatMap((place) => {
    const { symbol, colour } = PLACES[place];
    const line = (many: number, name: string): readonly string[] =>
      many === 0 ? [] : [`  ${count(many).padStart(8)}  ${styles[colour](symbol)} ${name}`];
    if (place !== 'retired') return line(counts[place], PLACES[place].name);
    return RETIRED_WORDS.flatMap((words) => line(countOf(words), words));
  });
}

function concernLines(screen: Screen, { text, keys, command }: Concern, next: string | null, carried: string): Section {
  const { styles, width } = screen;
  const more = keys.length > SHOWN_LABELS ? `, and ${count(keys.length - SHOWN_LABELS)} more (--items)` : '';
  const labels = `    ${keys.slice(0, SHOWN_LABELS).map(escapeControls).join(', ')}${more}`;
  return [
    ...folded(`  ${styles.yellow('!')} ${escapeControls(text)}`, width),
    ...(keys.length === 0 ? [] : folded(styles.dim(labels), width)),
    ...(command === null || command === next
      ? []
      : [`    ${styles.cyan('keyferry')} ${escapeControls(withCarriedOptions(command, carried))}`]),
  ];
}

async function showItems(screen: Screen, overview: Overview): Promise<void> {
  const { styles } = screen;
  const rows = [...placeRows(overview)].map(({ name, kind, place, words, run }) => {
    const paint: Paint = styles[PLACES[place].colour];
    return [name, kind, paintedCell(words, paint), run ?? '-'];
  });
  const columns = [LABEL, { title: 'TYPE' }, { title: 'WHERE' }, { title: 'RUN' }];
  await showTable(screen, columns, rows);
  await screen.text('\n');
}

/** Every place with keys gets at least one cell, so that three failures among 3,000 keys stay visible. */
function bar({ counts, total }: Overview, cells: number, styles: Styles): string {
  const places = ORDER.filter((place) => counts[place] > 0);
  const free = Math.max(0, cells - places.length);
  let seen = 0;
  return places
    .map((place) => {
      const start = Math.round((free * seen) / total);
      seen += counts[place];
      const { symbol, colour } = PLACES[place];
      return styles[colour](symbol.repeat(1 + Math.round((free * seen) / total) - start));
    })
    .join('');
}
