/**
 * Draws the charts of the HTML report as SVG: a bar with the number of keys in each state, and the progress of the run
 * over time.
 */

import type { RunRecord } from '../status/run-record.ts';
import { html, type Markup } from './markup.ts';

export interface Share {
  readonly name: string;
  /** The CSS class that sets the colour. */
  readonly style: string;
  readonly count: number;
}

/** Width of every chart in SVG units. The page stretches it. */
const WIDTH = 1000;
const HEIGHT = 200;
/** Smallest width of a part of the bar. It keeps three failures among 3,000 keys visible. */
const MIN_PART = 8;

export function countsBar(shares: readonly Share[]): Markup {
  const parts = shares.filter(({ count }) => count > 0);
  const total = parts.reduce((sum, { count }) => sum + count, 0);
  const free = WIDTH - MIN_PART * parts.length;
  let x = 0;
  const bars = parts.map(({ name, style, count }) => {
    const width = MIN_PART + (free * count) / total;
    const bar = html`<rect class="${style}" x="${x.toFixed(1)}" width="${width.toFixed(1)}" height="24"><title>${name}: ${count}</title></rect>`;
    x += width;
    return bar;
  });
  const legend = parts.map(({ name, style, count }) => {
    const colour = html`<svg viewBox="0 0 1 1" aria-hidden="true"><rect class="${style}" width="1" height="1"/></svg>`;
    return html`<li>${colour}<strong>${count.toLocaleString('en-US')}</strong> ${name}</li>`;
  });
  return html`<svg class="bar" viewBox="0 0 ${WIDTH} 24" preserveAspectRatio="none" aria-hidden="true">${bars}</svg>
<ul class="legend">${legend}</ul>`;
}

export interface Course {
  /** The times when keys arrived and when failures were recorded, in milliseconds since the epoch. */
  readonly arrivals: number[];
  readonly failures: number[];
}

const MAX_POINTS = 300;
/** Every pause has this width, whatever its length. Otherwise a pause of a weekend would fill the whole chart. */
const PAUSE = 24;

/**
 * Draws the progress of a run. The line rises with each key that arrived. Pauses are grey, and failures are red marks
 * at the bottom.
 */
export function courseChart({ sessions }: Pick<RunRecord, 'sessions'>, { arrivals, failures }: Course): Markup {
  const last = [...arrivals, ...failures].reduce((latest, at) => Math.max(latest, at), 0);
  const spans = sessions.map(({ startedAt, endedAt }, index) => {
    const end = endedAt ?? Math.min(last, sessions[index + 1]?.startedAt ?? last);
    return { start: startedAt, end: Math.max(startedAt, end) };
  });
  const worked = spans.reduce((sum, { start, end }) => sum + end - start, 0) || 1;
  const scale = (WIDTH - PAUSE * Math.max(0, spans.length - 1)) / worked;
  const offsets: number[] = [];
  let offset = 0;
  for (const { start, end } of spans) {
    offsets.push(offset);
    offset += (end - start) * scale + PAUSE;
  }
  /**
   * Returns the horizontal position of a time. A time between two sessions, such as that of a later `keyferry verify`,
   * is placed at the end of the earlier session.
   */
  const place = (at: number): string => {
    const index = Math.max(
      0,
      spans.findLastIndex(({ start }) => start <= at),
    );
    const span = spans[index] ?? { start: at, end: at };
    const time = Math.min(Math.max(at, span.start), span.end) - span.start;
    return ((offsets[index] ?? 0) + time * scale).toFixed(1);
  };
  arrivals.sort((a, b) => a - b);
  const step = Math.max(1, Math.ceil(arrivals.length / MAX_POINTS));
  const points = arrivals.flatMap((at, index) => {
    const isShown = index % step === 0 || index === arrivals.length - 1;
    return isShown ? [`L${place(at)} ${(HEIGHT - ((index + 1) / arrivals.length) * (HEIGHT - 10)).toFixed(1)}`] : [];
  });
  const marks = [...new Set(failures.map(place))].map((x) => `M${x} ${HEIGHT}v-24`);
  const pauses = offsets
    .slice(1)
    .map(
      (x) => html`<rect x="${(x - PAUSE).toFixed(1)}" width="${PAUSE}" height="${HEIGHT}"><title>Pause</title></rect>`,
    );
  return html`<svg class="course" viewBox="0 0 ${WIDTH} ${HEIGHT}" preserveAspectRatio="none" role="img" aria-label="Keys that arrived, over time">
${pauses}<path d="M0 ${HEIGHT}${points.join('')}H${WIDTH}"/><path class="failures" d="${marks.join('')}"/></svg>`;
}
