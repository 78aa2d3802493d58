/** Builds the manual as a site, and uses it in a browser. The build needs the npm registry, but the site must not. */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { startBrowser } from '../support/journal/browser.ts';

const SITE = join(REPOSITORY, 'site');
const DIST = join(SITE, 'dist');

beforeAll(() => {
  execFileSync('npm', ['run', 'site'], { cwd: REPOSITORY, env: { ...process.env, NODE_OPTIONS: '' }, stdio: 'pipe' });
});

/** Starts the server of `npm run site:serve` on a free port, and returns its address. */
async function serve(): Promise<string> {
  const options = ['preview', '--host', '127.0.0.1', '--port', '0', '--outDir', 'dist'];
  const server = spawn(join(SITE, 'node_modules/.bin/vite'), options, {
    cwd: SITE,
    env: { ...process.env, NO_COLOR: '1' },
  });
  onTestFinished(() => void server.kill());
  for await (const line of createInterface(server.stdout)) {
    const [address] = /http:\/\/127\.0\.0\.1:\d+/.exec(line) ?? [];
    if (address !== undefined) return address;
  }
  throw new Error('The server has ended without an address.');
}

test('each link of the site leads to a file, and to a heading in it', () => {
  const pages = readdirSync(DIST, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.html'));
  const texts = new Map(pages.map((page) => [join(DIST, page), readFileSync(join(DIST, page), 'utf8')]));
  const broken = [...texts].flatMap(([page, text]) =>
    [...text.matchAll(/<a [^>]*href="([./][^"#:]*)(?:#([^"]+))?"/g)].flatMap(([, path = '', heading]) => {
      const file = join(path.startsWith('/') ? DIST : dirname(page), path);
      const works = heading === undefined ? existsSync(file) : texts.get(file)?.includes(`id="${heading}"`);
      return works ? [] : [`${page}: ${path}#${heading}`];
    }),
  );
  expect(pages).toContain('docs/migrate/plan.html');
  expect(broken).toEqual([]);
});

test.each(['CKA_EXTRACTABLE', 'CKM_RSA_PKCS_OAEP'])('the search finds %s, and asks no other host', async (word) => {
  const address = await serve();
  const browser = await startBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.open(`${address}/docs/README.html`);
  await page.until(
    `(document.querySelector('#local-search button').click(), document.querySelector('#localsearch-input'))`,
  );
  await page.evaluate(`document.querySelector('#localsearch-input').focus()`);
  await page.send('Input.insertText', { text: word });
  await page.until(`document.querySelector('.result[href*="/reference/mechanisms.html"]')`);
  expect(page.requests.filter((url) => !url.startsWith(address) && !url.startsWith('data:'))).toEqual([]);
  expect(page.errors).toEqual([]);
});
