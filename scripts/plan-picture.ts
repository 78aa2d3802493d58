/** Renders docs/plan.png for the README: the top of the plan's page for a small simulated migration. Needs Chromium. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { startBrowser } from '../test/support/journal/browser.ts';

const ROOT = join(import.meta.dirname, '..');
const SIZE = { width: 1000, height: 700, deviceScaleFactor: 1, mobile: false };
const COMMANDS = [
  'init . --from luna-classic --to cloudhsm',
  'simulator fill classic --count 40 --prefix payments-',
  'migrate --html plan.html',
];

const folder = mkdtempSync(join(tmpdir(), 'keyferry-picture-'));
const browser = await startBrowser();
try {
  for (const command of COMMANDS)
    execFileSync(process.execPath, [join(ROOT, 'dist/main.js'), ...command.split(' ')], { cwd: folder });
  const page = await browser.open(pathToFileURL(join(folder, 'plan.html')).href);
  await page.send('Emulation.setDeviceMetricsOverride', SIZE);
  await page.send('Emulation.setScrollbarsHidden', { hidden: true });
  const { data } = await page.send('Page.captureScreenshot', { format: 'png' });
  writeFileSync(join(ROOT, 'docs/plan.png'), Buffer.from(String(data), 'base64'));
} finally {
  await browser.close();
  rmSync(folder, { recursive: true, force: true });
}
