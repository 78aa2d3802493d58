/**
 * Measures the core: the modules that `migrate` loads, in all its processes, when it moves five keys between two
 * SoftHSM tokens. A security officer has to read them, so the list in core-modules.txt grows only with a reason.
 * `npm run test:programs -- test/core --update` writes the list. The test's annotation has the number of lines,
 * which `--reporter=verbose` shows.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { REPOSITORY, startCli } from './support/cli/built-cli.ts';
import { MigrationFixture } from './support/migration/migration-fixture.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from './support/modules/softhsm.ts';
import { folderOfTest } from './support/runner/test-folders.ts';

const PIN = 'pin-48151623';
const RECORDER = new URL('support/repository/record-modules.mjs', import.meta.url);
const KEYS = [
  ['--keygen', '--key-type', 'AES:16', '--sensitive'],
  ['--keygen', '--key-type', 'AES:32', '--sensitive'],
  ['--keygen', '--key-type', 'AES:32', '--sensitive'],
  ['--keypairgen', '--key-type', 'EC:prime256v1', '--usage-sign'],
  ['--keypairgen', '--key-type', 'RSA:2048', '--usage-sign'],
];

const entry = (name: string): string =>
  `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${name}, pin: { env: PIN } }\n`;

/** Creates both tokens and the keys, and returns the environment that leads to them. */
function createTokens(): Record<string, string> {
  const dir = folderOfTest();
  makeSoftHsmToken({ dir, label: 'target', pin: PIN });
  const env = { SOFTHSM2_CONF: makeSoftHsmToken({ dir, label: 'source', pin: PIN }).conf, PIN };
  const login = ['--module', SOFTHSM_MODULE, '--token-label', 'source', '--login', '--pin', 'env:PIN'];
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

test('migrate loads only the listed modules', async ({ annotate }) => {
  const { dir } = new MigrationFixture(entry('source') + entry('target'));
  const log = join(dir, 'modules.log');
  const env = { ...createTokens(), LOADED_MODULES: log, NODE_OPTIONS: `--import=${RECORDER}` };
  const { code, stdout, stderr } = await startCli(['migrate', '--yes'], { cwd: dir, env }).result;
  expect(code, stdout + stderr).toBe(0);
  expect(stdout).toContain('source can go: none of its 5 objects needs it');

  const loads = linesOf(log).map((line) => line.split(' '));
  // The command has one process, and each device has another.
  expect(new Set(loads.map(([pid]) => pid)).size).toBeGreaterThanOrEqual(3);
  const modules = [...new Set(loads.flatMap(([, url = '']) => nameOf(url)))].sort();
  const sources = modules.filter((name) => name.startsWith('src/'));
  const lines = sources.flatMap((path) => linesOf(join(REPOSITORY, path))).length;
  await annotate(`migrate loads ${lines} lines in ${sources.length} files.`);
  await expect(`${modules.join('\n')}\n`).toMatchFileSnapshot('core-modules.txt');
});
