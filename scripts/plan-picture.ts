/** Renders docs/plan.png for the README: the top of the plan's page for the README's own example. Needs Chromium. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { commandsOf } from '../test/manual/page.ts';
import { startBrowser } from '../test/support/journal/browser.ts';

const ROOT = join(import.meta.dirname, '..');
const SIZE = { width: 1000, height: 700, deviceScaleFactor: 1, mobile: false };
/** A frame keeps the headings in the picture from looking like those of the README. */
const FRAME = `
  document.documentElement.style.overflow = 'hidden';
  document.body.appendChild(document.createElement('div')).style.cssText = 'position: fixed; inset: 0; border: 2px solid #8c959f';
`;

const printed = commandsOf('README.md').map(({ command }) => command);
const example = printed.slice(
  printed.findIndex((command) => command.startsWith('keyferry init')),
  printed.indexOf('keyferry migrate'),
);

const folder = mkdtempSync(join(tmpdir(), 'keyferry-picture-'));
const browser = await startBrowser();
try {
  let cwd = folder;
  for (const command of [...example, 'keyferry migrate --html plan.html']) {
    const [program, ...args] = command.split(' ');
    if (program === 'cd') cwd = join(cwd, ...args);
    else execFileSync(process.execPath, [join(ROOT, 'dist/main.js'), ...args], { cwd });
  }
  const page = await browser.open(pathToFileURL(join(cwd, 'plan.html')).href);
  await page.evaluate(FRAME);
  await page.send('Emulation.setDeviceMetricsOverride', SIZE);
  const { data } = await page.send('Page.captureScreenshot', { format: 'png' });
  writeFileSync(join(ROOT, 'docs/plan.png'), Buffer.from(String(data), 'base64'));
} finally {
  await browser.close();
  rmSync(folder, { recursive: true, force: true });
}
