/** Writes the page of `graph`: the states of a run, and below them the picture of the steps. */

import { html, Markup } from '../../operations/report/markup.ts';
import type { Playbook } from '../../playbook/model.ts';
import type { RunState } from '../../workflows/run/run.machine.ts';
import { playbookPicture } from './playbook-picture.ts';
import { MEANINGS, OTHER_STATES, type RunPosition, USUAL_STATES } from './run-states.ts';

const STYLE = `
body { margin: 0 auto; max-width: 72rem; padding: 2rem 1.5rem; color: #1c2330; font: 1rem/1.4 system-ui, sans-serif; }
h1 { font-size: 1.5rem; } h2 { font-size: 1.125rem; margin-top: 2rem; } svg { max-width: 100%; height: auto; }
.states { display: grid; grid-template-columns: repeat(6, 1fr); gap: 1.75rem; padding: 0; list-style: none; }
.states li { position: relative; padding: .625rem; border: 1px solid #98a3b3; border-radius: .375rem; font-size: .8125rem; }
.states b, .states strong { display: block; } .states b { font-size: 1rem; } .states strong { color: #8a4b00; }
ul.states li { border-style: dashed; }
ol.states li + li::before { content: "\\2192"; position: absolute; left: -1.4rem; top: .5rem; font-size: 1rem; }
.states li.marked { border: 1px solid #d99a1c; outline: 2px solid #d99a1c; background: #fff6e0; }
@media (max-width: 48rem) {
  .states { grid-template-columns: 1fr; }
  ol.states li + li::before { content: "\\2193"; left: 50%; top: -1.6rem; }
}`;

export function graphPage(playbook: Playbook, position: RunPosition | undefined): string {
  const box = (state: RunState): Markup => {
    const mark = position?.stateMarks.get(state);
    if (mark === undefined) return html`<li><b>${state}</b>${MEANINGS[state]}</li>`;
    return html`<li class="marked"><b>${state}</b><strong>${mark}</strong>${MEANINGS[state]}</li>`;
  };
  return html`<!doctype html><html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1"><title>${playbook.title}</title><style>${new Markup(STYLE)}</style></head><body>
<h1>${playbook.title}</h1>
${position === undefined ? '' : html`<p>${position.sentence}</p>`}
<h2>The states of a run</h2>
<ol class="states">${USUAL_STATES.map(box)}</ol>
<p>A run can leave this path for these states:</p>
<ul class="states">${OTHER_STATES.map(box)}</ul>
<h2>The steps</h2>
${new Markup(playbookPicture(playbook, position?.stepMarks))}</body></html>`.text;
}
