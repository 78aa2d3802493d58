/**
 * Measures the core: the modules that `migrate` and `retire` load, in all their processes, when they move five keys
 * between two SoftHSM tokens and destroy the old ones. A security officer has to read them, so the list in
 * core-modules.txt grows only with a reason. `npm run test:programs -- test/core --update` writes the list. The test's
 * annotation has the number of lines, which `--reporter=verbose` shows.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { REPOSITORY, startCli } from './support/cli/built-cli.ts';
import { MigrationFixture } from './support/migration/migration-fixture.ts';
import { signFile } from './support/migration/sign-file.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from './support/modules/softhsm.ts';
import { RETIREMENT_HEADING } from './support/repository/core-border.ts';
import { folderOfTest } from './support/runner/test-folders.ts';

const PIN = 'pin-48151623';
const RECORDER = new URL('support/repository/record-modules.mjs', import.meta.url);
const CLOCK = new URL('support/cli/shifted-clock.mjs', import.meta.url);
const DAY_MS = 86_400_000;
const KEYS = [
  ['--keygen', '--key-type', 'AES:16', '--sensitive'],
  ['--keygen', '--key-type', 'AES:32', '--sensitive'],
  ['--keygen', '--key-type', 'AES:32', '--sensitive'],
  ['--keypairgen', '--key-type', 'EC:prime256v1', '--usage-sign'],
  ['--keypairgen', '--key-type', 'RSA:2048', '--usage-sign'],
];

const entry = (name: string): string =>
  `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${name}, pin: { env: PIN } }\n`;

const loginTo = (token: string): string[] => [
  '--module',
  SOFTHSM_MODULE,
  '--token-label',
  token,
  '--login',
  '--pin',
  'env:PIN',
];

/** Creates both tokens and the keys, and returns the environment that leads to them. */
function createTokens(): Record<string, string> {
  const dir = folderOfTest();
  makeSoftHsmToken({ dir, label: 'target', pin: PIN });
  const env = { SOFTHSM2_CONF: makeSoftHsmToken({ dir, label: 'source', pin: PIN }).conf, PIN };
  const login = loginTo('source');
  for (const [index, kind] of KEYS.entries())
    execFileSync('pkcs11-tool', [...login, ...kind, '--extractable', '--label', `key-${index}`, '--id', `0${index}`], {
      env: { ...process.env, ...env },
      stdio: 'pipe',
    });
  return env;
}

/** Returns the source files of one of keyferry's modules, or the name of a package. Test support has neither. */
function nameOf(url: string): string[] {
  const path = relative(REPOSITORY, fileURLToPath(url));
  if (path.startsWith('dist/')) return [path.replace(/^dist(.*)js$/, 'src$1ts')];
  // The SQLite package is loaded only if Node.js has no SQLite, and the name of koffi's binary contains the platform.
  if (/node_modules\/(?:@photostructure|node-gyp-build|@koromix)\//.test(path)) return [];
  return /node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path) ?? [];
}

const linesOf = (path: string): string[] => readFileSync(path, 'utf8').trimEnd().split('\n');

/** Returns the modules in a log of record-modules.mjs. */
function modulesIn(log: string): readonly string[] {
  const loads = linesOf(log).map((line) => line.split(' '));
  // The command has one process, and each device has another.
  expect(new Set(loads.map(([pid]) => pid)).size).toBeGreaterThanOrEqual(3);
  return [...new Set(loads.flatMap(([, url = '']) => nameOf(url)))].sort();
}

function sizeOf(modules: readonly string[]): readonly [files: number, lines: number] {
  const sources = modules.filter((name) => name.startsWith('src/'));
  return [sources.length, sources.flatMap((path) => linesOf(join(REPOSITORY, path))).length];
}

/** The figures of the page may be 1% off, so that it need not change with every commit. */
function isStatedInAudit(row: string, size: readonly number[]): boolean {
  const line = linesOf(join(REPOSITORY, 'src/AUDIT.md')).find((each) => each.startsWith(`| ${row} |`)) ?? '';
  const stated = line.replaceAll(',', '').split('|').slice(2).map(Number);
  return size.every((real, at) => Math.abs((stated[at] ?? 0) / real - 1) < 0.01);
}

test('a migration and its retirement load only the listed modules', async ({ annotate }) => {
  const fixture = new MigrationFixture(entry('source') + entry('target'));
  fixture.describe('inputs: { extractable: true, after_days: 7, elsewhere: "nothing, says the storage team" }');
  const { dir } = fixture;
  const tokens = createTokens();
  const keyferry = async (log: string, code: number, args: readonly string[], days = 0): Promise<string> => {
    const imports = `--import=${RECORDER} --import=${CLOCK}?now=${Date.now() + days * DAY_MS}`;
    const env = { ...tokens, LOADED_MODULES: join(dir, log), NODE_OPTIONS: imports };
    const result = await startCli(args, { cwd: dir, env }).result;
    expect(result.code, result.stdout + result.stderr).toBe(code);
    return result.stdout;
  };

  expect(await keyferry('move.log', 0, ['migrate', '--yes'])).toContain(
    'source can go: none of its 5 objects needs it',
  );
  for (const step of ['1', '2']) await keyferry('retirement.log', 0, ['retire', '--step', step, '--yes']);
  const later = (code: number, ...args: readonly string[]) => keyferry('retirement.log', code, args, 8);
  await later(4, 'retire', '--step', '3', '--yes');
  const { run, requests } = JSON.parse(await later(0, 'approval-request', '--out', '.', '--json'));
  for (const { approver, file } of requests) {
    signFile(dir, { key: `${approver}.key`, file, signature: `${file}.sig` });
    await later(0, 'approve', run, '--as', approver, '--signature', `${file}.sig`);
  }
  await later(0, 'retire', '--step', '3', '--yes');
  const objects = (token: string): string =>
    execFileSync('pkcs11-tool', [...loginTo(token), '--list-objects'], {
      env: { ...process.env, ...tokens },
      stdio: 'pipe',
    }).toString();
  const keysOn = (token: string): number => objects(token).match(/^(Secret|Private) Key Object/gm)?.length ?? 0;
  expect([keysOn('source'), keysOn('target')]).toEqual([0, KEYS.length]);

  const move = modulesIn(join(dir, 'move.log'));
  const added = modulesIn(join(dir, 'retirement.log')).filter((name) => !move.includes(name));
  const sizes = Object.entries({ '`migrate`': sizeOf(move), '`migrate` and `retire`': sizeOf([...move, ...added]) });
  const rows = sizes.map(([row, size]) => `| ${row} | ${size.map((each) => each.toLocaleString('en')).join(' | ')} |`);
  for (const row of rows) await annotate(row);
  await expect(`${[...move, '', RETIREMENT_HEADING, ...added].join('\n')}\n`).toMatchFileSnapshot('core-modules.txt');
  const isStated = sizes.every(([row, size]) => isStatedInAudit(row, size));
  expect(isStated, `src/AUDIT.md needs these rows:\n${rows.join('\n')}\n`).toBe(true);
});
