/** Shows the test of a device: each case when it ends, then the result, and the page that operators can send on. */

import type { DeviceDescription } from '../../device/adapter.ts';
import { countsBar } from '../../operations/report/charts.ts';
import { html, type Markup } from '../../operations/report/markup.ts';
import { attention, facts, PAGE_START, pageHead, table } from '../../operations/report/page.ts';
import { keys, time } from '../../primitives/encoding/quantities.ts';
import type { CaseResult, DeviceTest, LeftKey } from '../../testing/device-test.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';

const STATUSES = {
  passed: { words: 'passed', style: 'moved', colour: 'green' },
  failed: { words: 'failed', style: 'failed', colour: 'red' },
  skipped: { words: 'skipped', style: 'left-out', colour: 'dim' },
  'not-run': { words: 'not run', style: 'to-do', colour: 'yellow' },
} as const;

const withStatus = ({ cases }: DeviceTest, status: string): readonly CaseResult[] =>
  cases.filter((each) => each.status === status);

const sharesOf = (test: DeviceTest) =>
  Object.entries(STATUSES).map(([status, { words, style }]) => ({
    name: words,
    style,
    count: withStatus(test, status).length,
  }));

const summaryOf = (test: DeviceTest): string =>
  sharesOf(test)
    .flatMap(({ name, count }) => (count === 0 ? [] : `${count} ${name}`))
    .join(', ');

export function caseText({ styles }: Screen, result: CaseResult, position: number, total: number): string {
  const { words, colour } = STATUSES[result.status];
  const line = `${`${position}/${total}`.padStart(5)}  ${styles[colour](words.padEnd(7))}  ${result.name}`;
  const why = escapeControls(`${result.reason} ${result.detail}`.trim());
  return why === '' ? line : `${line}\n${' '.repeat(16)}${result.status === 'failed' ? why : styles.dim(why)}`;
}

const keyLines = (list: readonly LeftKey[]): readonly string[] =>
  list.map((key) => escapeControls(`  ${key.class} key "${key.label}" (id ${key.id})`));

function cleanUpLines(name: string, test: DeviceTest): readonly string[] {
  const { left, label, ending, deletedLeftovers, ofOtherTests, hasUnnamed } = test;
  const lines = deletedLeftovers === 0 ? [] : [`Deleted ${keys(deletedLeftovers)} that an earlier test had left.`];
  if (left === null)
    lines.push(`${name} did not answer, so keys with the label "${label} …" may be left. Test again to delete them.`);
  else if (left.length > 0)
    lines.push(`${keys(left.length)} of this test could not be deleted. Test again, or delete:`, ...keyLines(left));
  else if (ending === undefined) lines.push('All keys of this test are deleted.');
  if (ending !== undefined)
    lines.push(`${name} keeps ${keys(ending)} of this test until they expire, or until their scheduled deletion.`);
  if (ofOtherTests.length > 0)
    lines.push(
      'Tests with another --home have left keys. Delete them if no test is running:',
      ...keyLines(ofOtherTests),
    );
  if (hasUnnamed) lines.push(`${name} has empty objects without label and id. An interrupted call can leave them.`);
  return lines;
}

export async function showTest(screen: Screen, isJson: boolean, device: string, test: DeviceTest): Promise<void> {
  if (!isJson) {
    const lines = ['', `${screen.styles.bold(device)}: ${summaryOf(test)}.`, ...cleanUpLines(device, test)];
    return await screen.result(lines.join('\n'));
  }
  const cases = test.cases.map((each) => ({ ...each, reason: each.reason || null, detail: each.detail || null }));
  await screen.json({ device, ...test, cases });
}

export interface TestOrigin {
  readonly description: DeviceDescription;
  readonly version: string;
  readonly at: number;
}

/** The frame of the pages that people send to the project. */
export const pageToSend = (title: string, main: Markup): string =>
  PAGE_START +
  html`${pageHead(title)}
<body><main>
${main}
</main>
<footer><p class="soft">This page has no secrets, no serial number and no labels of keys.</p></footer>
</body>
</html>
`.text;

export function deviceFacts({ adapter, driver, trust, firmware, capabilities }: DeviceDescription): Markup {
  const list = (names: readonly string[]): readonly string[] => [names.join(', ') || 'nothing'];
  return facts([
    ['Adapter', [`${adapter} with driver ${driver} (${trust})`]],
    ['Firmware', [firmware || 'not reported']],
    ['Wraps with', list(capabilities.wrap)],
    ['Unwraps with', list(capabilities.unwrap)],
    ['Generates test keys', list(capabilities.generate)],
    ['Compares by', list(capabilities.fingerprints)],
  ]);
}

/** The page names neither the device nor a key, and has no message of the device, because such messages name keys. */
export function testPage(test: DeviceTest, { description, version, at }: TestOrigin): string {
  const { manufacturer, model } = description;
  const title = `${manufacturer} ${model}: ${summaryOf(test)}`;
  const problems = withStatus(test, 'failed').map(({ name, reason }) => `${name}. ${reason}`);
  if (test.left?.length !== 0) problems.push('Keys of the test may be left on the device.');
  const rows = test.cases.map(({ name, status, reason }) => [STATUSES[status].words, name, reason]);
  const main = html`<header><p class="soft">Conformance test by keyferry ${version}, ${time(at)}</p><h1>${title}</h1></header>
${countsBar(sharesOf(test))}
<h2>Needs attention</h2>
${attention(problems, [])}
<h2>Device</h2>
${deviceFacts(description)}
<h2>All cases</h2>
${table(['Result', 'Case', 'Reason'], rows)}`;
  return pageToSend(title, main);
}
