/**
 * Draws a playbook as an SVG picture for `graph --format svg`: one column for each device, one box for each step, in
 * the order in which they run. A key moves from left to right.
 */

import { html, type Markup } from '../../operations/report/markup.ts';
import { deletesOnlyTemporaryObjects } from '../../plan/steps/routes.ts';
import type { Playbook, Step } from '../../playbook/model.ts';

/** Sizes in pixels. */
const COLUMN = 280;
const BOX = { width: 248, height: 30 };
const ROW = 48;
const MARK = 18;
const MARGIN = 24;
const TITLE = 40;

/** The name of the column for steps that need no device. */
const ITSELF = 'keyferry';

const STYLE = `
text { font: 14px system-ui, sans-serif; fill: #1c2330; } .title { font-weight: 600; } .soft { fill: #5b6678; font-size: 13px; }
.column { fill: #f5f7fa; } .step { fill: #fff; stroke: #98a3b3; } .destroy { stroke: #c4314b; } .create { stroke: #1a7f4b; }
path { fill: none; stroke: #5b6678; } marker path { fill: #5b6678; }`;
const MARK_STYLE = `
.step.marked { fill: #fff6e0; stroke: #d99a1c; stroke-width: 3; } .mark { fill: #8a4b00; font-weight: 600; font-size: 13px; }`;

/** A step that deletes only the run's own wrapping keys must not look like one that destroys the user's keys. */
const isCleanUp = (step: Step, playbook: Playbook): boolean =>
  step.spec.effect === 'destroy' && deletesOnlyTemporaryObjects(step, playbook);

function textOf(step: Step, playbook: Playbook): string {
  const approvals = step.approval === null ? '' : ` (${step.approval.quorum} approvals)`;
  return `${step.action}${isCleanUp(step, playbook) ? ': a temporary key' : ''}${approvals}`;
}

interface Column {
  readonly name: string;
  readonly x: number;
}

function columnsOf({ over, devices }: Playbook, steps: readonly Step[]): readonly Column[] {
  const used = new Set(steps.map(({ target }) => target));
  const roles = Object.keys(devices).filter((role) => used.has(role));
  const source = over?.kind === 'keys' ? over.from : null;
  const names = [
    ...roles.filter((role) => role === source),
    ...(steps.some(({ target }) => !roles.includes(target)) ? [ITSELF] : []),
    ...roles.filter((role) => role !== source),
  ];
  return names.map((name, index) => ({ name, x: MARGIN + index * COLUMN }));
}

/** `marks` maps the ids of steps in `each` to a few words, which stand inside their boxes. */
export function playbookPicture(playbook: Playbook, marks?: ReadonlyMap<string, string>): string {
  const { prepare, canary, each, afterEach, finally: last } = playbook;
  const blocks = [
    { title: 'Before the keys', steps: prepare },
    { title: 'First a test with a throw-away key', steps: canary === null ? [] : [canary] },
    { title: 'For each key', steps: each },
    { title: 'After each key, even if it failed', steps: afterEach },
    { title: 'At the end', steps: last },
  ].filter(({ steps }) => steps.length > 0);
  const columns = columnsOf(
    playbook,
    blocks.flatMap(({ steps }) => steps),
  );
  const columnOf = ({ target }: Step): Column =>
    columns.find(({ name }) => name === target) ??
    columns.find(({ name }) => name === ITSELF) ?? { name: '', x: MARGIN };
  const parts: Markup[] = [];
  let y = 2 * TITLE + MARGIN;
  for (const { title, steps } of blocks) {
    parts.push(html`<text class="soft" x="${MARGIN + 16}" y="${y + 14}">${title}</text>`);
    y += TITLE - 14;
    for (const [index, step] of steps.entries()) {
      const { x } = columnOf(step);
      const middle = x + COLUMN / 2;
      const next = steps[index + 1];
      const mark = step.block === 'each' ? marks?.get(step.id) : undefined;
      const more = mark === undefined ? 0 : MARK;
      parts.push(
        html`<rect class="step ${isCleanUp(step, playbook) ? '' : step.spec.effect}${mark === undefined ? '' : ' marked'}" x="${middle - BOX.width / 2}" y="${y}" width="${BOX.width}" height="${BOX.height + more}" rx="6"/>
<text x="${middle}" y="${y + 20}" text-anchor="middle">${textOf(step, playbook)}</text>`,
      );
      y += more;
      if (mark !== undefined)
        parts.push(html`<text class="mark" x="${middle}" y="${y + 20}" text-anchor="middle">${mark}</text>`);
      if (next !== undefined) {
        const [from, to] = [y + BOX.height, y + ROW - 2];
        parts.push(
          html`<path d="M${middle} ${from}V${(from + to) / 2 - 2}H${columnOf(next).x + COLUMN / 2}V${to}" marker-end="url(#arrow)"/>`,
        );
      }
      y += ROW;
    }
    y += 8;
  }
  const width = 2 * MARGIN + columns.length * COLUMN;
  const height = y + MARGIN;
  return html`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}">
<title>${playbook.title}</title>
<style>${STYLE}${marks === undefined ? '' : MARK_STYLE}</style>
<defs><marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" orient="auto"><path d="M0 0L8 4L0 8Z"/></marker></defs>
<rect width="${width}" height="${height}" fill="#fff"/>
<text class="title" x="${MARGIN}" y="${MARGIN + 8}">${playbook.title}</text>
${columns.map(
  ({
    name,
    x,
  }) => html`<rect class="column" x="${x + 6}" y="${TITLE}" width="${COLUMN - 12}" height="${height - TITLE - MARGIN}" rx="8"/>
<text class="title" x="${x + COLUMN / 2}" y="${TITLE + 24}" text-anchor="middle">${name}</text>`,
)}
${parts}
</svg>`.text;
}
