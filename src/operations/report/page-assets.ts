/**
 * The style sheet and the script of the HTML pages. The security policy of each page allows only these two, by their
 * hashes.
 */

export const PAGE_STYLE = `
:root { color-scheme: light dark;
  --text: #1c2330; --soft: #5b6678; --back: #fff; --card: #f5f7fa; --line: #dfe4ec; --good: #1a7f4b;
  --there: #5b8dc9; --kept: #98a3b3; --out: #c3cad5; --open: #d99a1c; --hard: #c2570c; --bad: #c4314b; }
@media screen and (prefers-color-scheme: dark) { :root {
  --text: #e4e8ef; --soft: #9aa5b6; --back: #12161d; --card: #1b212b; --line: #323b49; --good: #3fbf7f;
  --there: #6f9fd8; --kept: #77839a; --out: #525d70; --open: #e0ac3f; --hard: #f08a3c; --bad: #f0647c; } }
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 72rem; padding: 2.5rem 1.5rem 4rem; background: var(--back); color: var(--text);
  font: 1rem/1.5 system-ui, sans-serif; }
h1 { font-size: 1.75rem; line-height: 1.25; margin: .25rem 0 1.5rem; text-wrap: balance; }
h2 { font-size: 1.125rem; margin: 2.5rem 0 .75rem; }
h3 { font-size: 1rem; margin: 1.5rem 0 .5rem; break-after: avoid; }
p { margin: .5rem 0; } p:empty { display: none; }
.soft, dt, th, figcaption { color: var(--soft); }
.time { white-space: nowrap; }
.bad { color: var(--bad); }
code { font: .875em ui-monospace, monospace; overflow-wrap: anywhere; }
svg { display: block; width: 100%; }
.bar { height: 1.5rem; border-radius: .375rem; }
figure { margin: 0; position: relative; }
.scale { position: absolute; top: .25rem; left: .75rem; margin: 0; font-size: .875rem; color: var(--soft); }
.course { height: 9rem; background: var(--card); border-radius: .375rem; }
.course path { fill: none; stroke: var(--good); stroke-width: 2; vector-effect: non-scaling-stroke; }
.course .failures { stroke: var(--bad); }
.course rect { fill: var(--out); opacity: .5; }
figcaption { display: flex; justify-content: space-between; gap: 1rem; font-size: .875rem; margin-top: .25rem; }
.moved, .replaced, .retired, .limited-to-decrypting, .switched-off, .destroyed { fill: var(--good); } .already-there { fill: var(--there); } .cannot-leave { fill: var(--kept); }
.left-out, .rolled-back { fill: var(--out); } .to-do { fill: var(--open); } .much-to-do { fill: var(--hard); } .failed, .needs-attention { fill: var(--bad); }
.legend { display: flex; flex-wrap: wrap; gap: .25rem 1.5rem; padding: 0; margin: .75rem 0; list-style: none; }
.legend svg { display: inline; width: .75rem; height: .75rem; margin-right: .375rem; }
.banner { margin: 0 0 1.25rem; padding: .5rem 1rem; border: .125rem solid var(--open); border-radius: .375rem; font-weight: 600; }
.stages { display: grid; grid-template-columns: repeat(auto-fit, minmax(9rem, 1fr)); gap: .75rem; margin: .5rem 0 1rem; padding: 0;
  list-style: none; counter-reset: stage; font-size: .875rem; break-inside: avoid; }
.stages li { display: grid; grid-row: span 4; grid-template-rows: subgrid; gap: .375rem; padding: .75rem; background: var(--card); border-radius: .375rem; }
.stages b::before { counter-increment: stage; content: counter(stage) ". "; color: var(--soft); }
.stages strong { font-size: 2.25rem; line-height: 1.1; }
.stages svg { height: .625rem; background: var(--line); border-radius: .25rem; }
.attention, .notes, .verdict { border-left: .25rem solid var(--bad); background: var(--card); padding: .75rem 1rem; border-radius: .375rem; }
.attention.none { border-color: var(--good); }
.notes { border-color: var(--line); color: var(--soft); margin-top: .5rem; }
.verdict { border-color: var(--open); margin-bottom: .75rem; break-inside: avoid; }
.verdict.good { border-color: var(--good); } .verdict.open { border-color: var(--bad); }
.verdict p, .verdict ul { margin: .25rem 0; } .verdict b { font-size: 1.125rem; }
.answers { margin: 1rem 0; } .answers dl { row-gap: .625rem; } .answers dd div + div { margin-top: .25rem; }
.detail { font-weight: 400; color: var(--soft); overflow-wrap: anywhere; }
ul, ol { margin: .5rem 0; padding-left: 1.5rem; }
.attention li + li, .notes li + li { margin-top: .25rem; }
.attention ul, .notes ul { margin: 0; padding: 0; list-style: none; }
.attention ul + .wide { margin-top: .75rem; }
dl { display: grid; grid-template-columns: max-content 1fr; gap: .25rem 1.5rem; margin: 0; }
dd { margin: 0; overflow-wrap: anywhere; }
.wide { overflow-x: auto; }
.wide + .wide, .wide + p:empty + .wide { margin-top: 1rem; }
table { border-collapse: collapse; width: 100%; font-size: .875rem; }
th, td { text-align: left; vertical-align: top; padding: .375rem 1.25rem .375rem 0; border-bottom: 1px solid var(--line); white-space: nowrap; }
td.long { white-space: normal; overflow-wrap: anywhere; min-width: 6rem; }
td.uri, .keys td.uri { max-width: 7rem; white-space: nowrap; overflow: hidden; text-overflow: ellipsis; user-select: all; }
th:last-child, td:last-child { padding-right: 0; }
th { font-weight: 600; white-space: normal; vertical-align: bottom; }
.keys { font-size: .8125rem; }
.keys td, .keys th { padding-right: .75rem; white-space: normal; }
.keys td:first-child:not(.long), .keys td:nth-child(2):not(.long) { white-space: nowrap; }
.keys:has(th:nth-child(11)) :is(td, th) { padding-right: .5rem; }
.keys:has(th:nth-child(11)) td:first-child:not(.long) { white-space: normal; overflow-wrap: anywhere; min-width: 6rem; }
.changes dl { grid-template-columns: 4.75rem 1fr; gap: 0 .5rem; } .changes td:last-child { width: 70%; }
.own dl { grid-template-columns: 5.25rem 1fr; } .own td:first-child { width: 20%; } .own td:last-child { width: 62%; }
.tasks li + li { margin-top: .5rem; } .tasks .detail { font-size: .875rem; }
.label { display: inline-block; margin-right: .5rem; }
.changes th { overflow-wrap: anywhere; }
th[colspan] { color: var(--text); padding-top: .75rem; }
tbody:last-child tr:last-child td { border-bottom: 0; }
th button { all: unset; cursor: pointer; }
th button:focus-visible { outline: 2px solid var(--there); outline-offset: 2px; }
th[aria-sort=ascending] button::after { content: " \\2191"; }
th[aria-sort=descending] button::after { content: " \\2193"; }
tr.failed td, tr.needs-attention td { color: var(--bad); }
input { font: inherit; color: inherit; background: var(--card); border: 1px solid var(--line); border-radius: .375rem;
  padding: .5rem .75rem; width: min(100%, 28rem); margin-right: .75rem; }
.signatures { display: grid; grid-template-columns: repeat(auto-fit, minmax(15rem, 1fr)); gap: 3.5rem 2rem; padding-top: 3rem; }
.signatures div { border-top: 1px solid var(--text); padding-top: .25rem; font-size: .875rem; break-inside: avoid; }
@media screen and (max-width: 60rem) {
  table, .keys { font-size: .75rem; } th, td { padding-right: .75rem; } .keys td { white-space: normal; }
}
@media screen and (min-width: 60rem) { .keys tr:not(:has(td:nth-child(9))) td[title] { white-space: nowrap; } }
@media screen { .paper { display: none; } }
@media print {
  @page { size: A4; margin: 14mm 16mm; }
  :root { font-size: 11.5px; }
  body { max-width: none; padding: 0; }
  h1 { margin-bottom: 1rem; } h2 { margin: 1.25rem 0 .5rem; break-after: avoid; }
  th, td { padding-top: .2rem; padding-bottom: .2rem; } th[colspan] { break-after: avoid; }
  svg, .stages, .attention, .notes, .verdict { print-color-adjust: exact; }
  .wide { overflow: visible; }
  .course { height: 5rem; }
  .signatures { grid-template-columns: repeat(3, 1fr); padding-top: 2.5rem; }
  figure, tr, dd, footer { break-inside: avoid; }
  footer.long { break-before: page; break-inside: auto; }
  .paper td, .paper th { padding-right: .625rem; } .paper tr:has(td:nth-child(7)) td + td { white-space: normal; } .paper { margin-bottom: 1.5rem; }
  .screen, #live { display: none; }
}
`;

/**
 * This script shows the keys that match the search. Text from devices reaches the page only as `textContent` and
 * `title`, so it cannot become HTML.
 */
export const PAGE_SCRIPT = `
(() => {
  const SHOWN = 200;
  const FOLLOW_MS = 2000;
  const byId = (id) => document.getElementById(id);
  const collator = new Intl.Collator('en', { numeric: true });
  const headings = [...document.querySelectorAll('th[data-column]')];
  let rows, styles, noun, texts, order;
  let sort = null;

  const rowOf = (index) => {
    const line = document.createElement('tr');
    line.className = styles[index];
    for (const text of rows[index]) {
      const cell = document.createElement('td');
      const isLongId = /^[0-9a-f]{17,}$/.test(text);
      cell.textContent = isLongId ? text.slice(0, 8) + '…' + text.slice(-4) : text;
      if (isLongId) cell.title = text;
      else if (text.startsWith('pkcs11:')) Object.assign(cell, { className: 'uri', title: text });
      else if (text.length > 22) cell.className = 'long';
      line.append(cell);
    }
    return line;
  };
  const show = () => {
    const words = byId('search').value.toLowerCase().split(/\\s+/).filter((word) => word !== '');
    const matches = order.filter((index) => words.every((word) => texts[index].includes(word)));
    byId('rows').replaceChildren(...matches.slice(0, SHOWN).map(rowOf));
    const all = matches.length.toLocaleString('en-US') + ' ' + noun + (matches.length === 1 ? '' : 's');
    byId('matches').textContent = matches.length > SHOWN ? all + ', the first ' + SHOWN + ' shown' : all;
  };
  const arrange = () => {
    order = rows.map((_, index) => index);
    if (sort === null) return;
    const { column, sign } = sort;
    order.sort((a, b) => sign * collator.compare(rows[a][column], rows[b][column]) || a - b);
  };
  const load = (text) => {
    ({ rows, styles, noun } = JSON.parse(text));
    texts = rows.map((row) => row.join('\\n').toLowerCase());
    arrange();
    show();
  };
  const sortBy = (heading) => {
    const isDown = heading.getAttribute('aria-sort') === 'ascending';
    for (const other of headings) other.removeAttribute('aria-sort');
    heading.setAttribute('aria-sort', isDown ? 'descending' : 'ascending');
    sort = { column: Number(heading.dataset.column), sign: isDown ? -1 : 1 };
    arrange();
    show();
  };
  // While a run goes on, the page replaces its parts with those of the newest page, and keeps the search and the order.
  const follow = async () => {
    let version = '';
    byId('live').textContent = 'This page follows the run.';
    for (;;) {
      await new Promise((done) => setTimeout(done, FOLLOW_MS));
      const answer = await fetch(location.href, { headers: { 'if-none-match': version } });
      if (answer.status === 304) continue;
      if (!answer.ok) throw new Error(answer.statusText);
      version = answer.headers.get('etag');
      const next = new DOMParser().parseFromString(await answer.text(), 'text/html');
      for (const part of document.querySelectorAll('[data-part]'))
        part.replaceWith(next.querySelector('[data-part=' + part.dataset.part + ']'));
      load(next.getElementById('data').textContent);
      if (next.body.dataset.live === undefined) break;
    }
    byId('live').textContent = '';
  };
  for (const heading of headings) heading.addEventListener('click', () => sortBy(heading));
  byId('search').addEventListener('input', show);
  load(byId('data').textContent);
  if (document.body.dataset.live !== undefined)
    follow().catch(() => {
      byId('live').textContent = 'keyferry no longer answers. This page shows the last state that it received.';
    });
})();
`;
