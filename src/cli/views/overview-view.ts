/**
 * Shows how far a whole migration is: a bar, the number of keys in each place, what needs attention, and the next
 * command.
 */

import { count, quantity } from '../../encoding/quantities.ts';
import type { Place } from '../../ledger/places.ts';
import { type Concern, type Overview, PLACES } from '../../report/overview.ts';
import { overviewJson, placeRows } from '../../report/overview-parts.ts';
import { escapeControls, folded } from '../terminal/display-width.ts';
import { resultLines, type Screen } from '../terminal/screen.ts';
import type { Styles } from '../terminal/styles.ts';
import { type Paint, tableLines } from '../terminal/table.ts';
import { LABEL, paintedCell } from './item-table.ts';

export interface OverviewView {
  show(overview: Overview): Promise<void>;
}

export interface OverviewOptions {
  readonly json: boolean;
  /** True to list every key. */
  readonly items: boolean;
  /** `CommonOptions.carried`. */
  readonly carried: string;
}

export const overviewView = (screen: Screen, options: OverviewOptions): OverviewView =>
  options.json ? new OverviewJson(screen, options) : new OverviewHuman(screen, options);

export class OverviewJson implements OverviewView {
  readonly #screen: Screen;
  readonly #options: OverviewOptions;

  constructor(screen: Screen, options: OverviewOptions) {
    this.#screen = screen;
    this.#options = options;
  }

  async show(overview: Overview): Promise<void> {
    await this.#screen.json(overviewJson(overview, this.#options));
  }
}

const ORDER = Object.keys(PLACES) as readonly Place[];

/** The parts of the bar differ without colours too. */
const LOOKS: Readonly<Record<Place, readonly [symbol: string, style: Exclude<keyof Styles, 'bold'>]>> = {
  moved: ['█', 'green'],
  replaced: ['▓', 'green'],
  openData: ['▒', 'yellow'],
  uncertified: ['▒', 'yellow'],
  backedUp: ['○', 'green'],
  leftBehind: ['·', 'cyan'],
  retired: ['■', 'cyan'],
  destroyed: ['·', 'dim'],
  packed: ['○', 'cyan'],
  cannotLeave: ['▒', 'red'],
  leftOut: ['░', 'yellow'],
  toDo: ['░', 'dim'],
  needsAttention: ['x', 'red'],
};

/** Width of the bar if the terminal is wide enough. */
const WIDEST = 72;
const SHOWN_LABELS = 5;

export class OverviewHuman implements OverviewView {
  readonly #screen: Screen;
  readonly #options: OverviewOptions;

  constructor(screen: Screen, options: OverviewOptions) {
    this.#screen = screen;
    this.#options = options;
  }

  async show(overview: Overview): Promise<void> {
    const { styles, width } = this.#screen;
    const { counts, concerns, knowledge, next, runs, sentence, total } = overview;
    await this.#screen.result(
      `${styles.bold(escapeControls(sentence))} ${styles.dim(`(after ${quantity(runs, 'run')})`)}`,
    );
    if (total > 0) {
      await resultLines(this.#screen, [
        '',
        `  ${bar(overview, Math.min(WIDEST, (width ?? WIDEST + 4) - 4), styles)}`,
        '',
        ...ORDER.filter((place) => counts[place] > 0).map((place) => {
          const [symbol, style] = LOOKS[place];
          return `  ${count(counts[place]).padStart(8)}  ${styles[style](symbol)} ${PLACES[place].name}`;
        }),
        '',
      ]);
    }
    if (this.#options.items) await this.#items(overview);
    await this.#screen.result(styles.bold('What needs attention:'));
    if (concerns.length === 0) await this.#screen.result('  Nothing.');
    for (const concern of concerns) await this.#concern(concern, next);
    if (knowledge.length > 0) await this.#screen.text('\n');
    for (const line of knowledge) await this.#screen.result(styles.dim(escapeControls(line)));
    if (next === null) return;
    await this.#screen.text('\n');
    await this.#screen.next(escapeControls(next));
  }

  async #concern({ text, keys, command }: Concern, next: string | null): Promise<void> {
    const { styles, width } = this.#screen;
    const more = keys.length > SHOWN_LABELS ? `, and ${count(keys.length - SHOWN_LABELS)} more (--items)` : '';
    const labels = `    ${keys.slice(0, SHOWN_LABELS).map(escapeControls).join(', ')}${more}`;
    await resultLines(this.#screen, [
      ...folded(`  ${styles.yellow('!')} ${escapeControls(text)}`, width),
      ...(keys.length === 0 ? [] : folded(styles.dim(labels), width)),
      ...(command === null || command === next
        ? []
        : [`    ${styles.cyan('keyferry')} ${escapeControls(command + this.#options.carried)}`]),
    ]);
  }

  async #items(overview: Overview): Promise<void> {
    const { styles, width } = this.#screen;
    const rows = [...placeRows(overview)].map(({ label, kind, place, run }) => {
      const paint: Paint = styles[LOOKS[place][1]];
      return [label, kind, paintedCell(PLACES[place].name, paint), run ?? '-'];
    });
    const columns = [LABEL, { title: 'TYPE' }, { title: 'WHERE' }, { title: 'RUN' }];
    await resultLines(this.#screen, tableLines(rows, { columns, styles, width }));
    await this.#screen.text('\n');
  }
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
      const [symbol, style] = LOOKS[place];
      return styles[style](symbol.repeat(1 + Math.round((free * seen) / total) - start));
    })
    .join('');
}
