/**
 * Builds a release in a clone, and uses its archive as the manual says. A release has only committed files, so commit
 * your changes before you run this. It needs the npm registry, and micromamba with conda-forge.
 */
import { spawnSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { Spec, Validation } from '@cyclonedx/cyclonedx-library';
import { beforeAll, expect, test } from 'vitest';
import { isShown } from '../manual/output.ts';
import { commandsOf, type PrintedCommand } from '../manual/page.ts';
import { REPOSITORY } from '../support/cli/built-cli.ts';
import { makeSoftHsmToken } from '../support/modules/softhsm.ts';
import { OWN_LOCK_FOLDER } from '../support/runner/lock-folder.ts';
import { folderOfFile } from '../support/runner/test-folders.ts';

const dir = folderOfFile();

const readJson = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'));
const { version } = readJson(REPOSITORY, 'package.json');
const PLATFORM = `${process.platform}-${process.arch}`;
const NAME = `keyferry-${version}-${PLATFORM}`;
const [clone, host] = [join(dir, 'clone'), join(dir, 'host')];
const release = join(clone, 'release');
/** The archive must work in a folder of any name. */
const installed = join(dir, "an owner's #1 = 100% ü");

function attempt(cwd: string, command: string, env = {}) {
  const all = { ...process.env, NODE_OPTIONS: OWN_LOCK_FOLDER, INIT_CWD: cwd, NO_COLOR: '1', LC_ALL: 'C', ...env };
  return spawnSync('/bin/sh', ['-c', `exec 2>&1; ${command}`], { cwd, encoding: 'utf8', env: all });
}

function run(cwd: string, command: string, env = {}): string {
  const { status, stdout } = attempt(cwd, command, env);
  expect(status, `${command}\n${stdout}`).toBe(0);
  return stdout;
}

function type(cwd: string, { command, output }: PrintedCommand): string {
  const here = (text: string): string => text.replaceAll('linux-x64', PLATFORM);
  const screen = run(cwd, here(command));
  const expected = output?.map(here);
  if (expected !== undefined && !isShown(expected, screen)) expect(screen).toBe(expected.join('\n'));
  return screen;
}

/** The clone shares the libraries of this checkout, which only the script itself uses. */
function cloneTo(folder: string): void {
  run(dir, `git clone --quiet '${REPOSITORY}' '${folder}'`);
  symlinkSync(join(REPOSITORY, 'node_modules'), join(folder, 'node_modules'));
}

const [, building, , ...inRelease] = commandsOf('scripts/release/README.md');
const digesting = inRelease.pop() as PrintedCommand;
const BUILD = `${building?.command.replace('/opt/node/bin/node', process.execPath)}`;

beforeAll(() => {
  cloneTo(clone);
  run(clone, BUILD);
  for (const command of inRelease) type(release, command);

  mkdirSync(host);
  for (const name of [`${NAME}.tar.gz`, 'SHA256SUMS', 'SHA256SUMS.sig']) cpSync(join(release, name), join(host, name));
  cpSync(join(dir, 'release.pub'), join(host, 'release.pub'));
  for (const command of commandsOf('docs/start/install.md').filter(({ output }) => output !== null))
    type(host, command);
  renameSync(join(host, NAME), installed);
}, 1_800_000);

/** An account that may create namespaces gets one with only loopback, in which the installation is read-only. */
const ISOLATED = 'unshare --map-root-user --net --mount /bin/sh -ec';
const READ_ONLY = 'mount --bind "$INSTALLED" "$INSTALLED"; mount -o remount,bind,ro "$INSTALLED"; ';

const runtimeOf = (node: string) => ({
  version: run(dir, `'${node}' --print process.versions.node`).trim(),
  sha256: run(dir, `sha256sum '${node}'`).slice(0, 64),
});

function expectWholeMigration(installed: string, job: string, runtime: object): void {
  const [old] = ['old', 'new'].map((label) => makeSoftHsmToken({ dir: join(job, 'tokens'), label }));
  const device = (token: string): string =>
    `{ adapter: pkcs11, driver: pkcs11, module: ${old?.module}, token: ${token}, pin: { env: PIN } }`;
  writeFileSync(join(job, 'devices.yaml'), `devices:\n  old: ${device('old')}\n  new: ${device('new')}\n`, {
    mode: 0o600,
  });
  writeFileSync(join(job, 'migration.yaml'), 'keyferry: 1\nmigration: job\nfrom: old\nto: new\n', { mode: 0o600 });
  mkdirSync(join(job, 'bin'));
  symlinkSync(join('../..', installed.slice(dir.length), 'bin/keyferry'), join(job, 'bin/keyferry'));
  const env = { INSTALLED: installed, PIN: old?.pin, SOFTHSM2_CONF: old?.conf };
  const generate = `pkcs11-tool --module ${old?.module} --token-label old --pin $PIN --keygen --key-type aes:32 --sensitive --extractable`;
  run(job, `for n in 1 2 3; do ${generate} --label key-$n --id 0$n; done`, env);

  const commands = `PATH=$PWD/bin; keyferry demo --yes; keyferry migrate --yes; keyferry evidence --key ../release.pem`;
  const canIsolate = attempt(job, `${ISOLATED} '${READ_ONLY}'`, env).status === 0;
  const screen = run(job, canIsolate ? `${ISOLATED} '${READ_ONLY}${commands}'` : `set -e; ${commands}`, env);
  expect(screen).toMatch(/classic can go.*3 migrated.*old can go/s);

  const build = readJson(job, 'evidence/build.json');
  expect(build).toEqual(readJson(installed, 'build.json'));
  expect(build).toEqual({
    version,
    commit: run(clone, 'git rev-parse HEAD').trim(),
    code: type(installed, digesting).slice(0, 64),
    platform: PLATFORM,
    runtime,
  });
  // The list has every file but itself. keyferry has changed none, and has added only its compiled code.
  const listed = Number(run(installed, 'sha256sum --check --quiet CONTENTS.sha256 && wc -l < CONTENTS.sha256'));
  expect(Number(run(installed, "find . ! -type d ! -path './dist/joined/cache/*' | wc -l"))).toBe(listed + 1);
}

test('the archive runs the demo and a whole migration between SoftHSM tokens, with nothing else on the PATH', () => {
  expectWholeMigration(installed, join(dir, 'job'), runtimeOf(process.execPath));
});

test('the archive has the man pages', () => {
  expect(run(installed, 'cat man/man1/keyferry.1')).toContain('keyferry\\-migrate(1)');
  expect(run(installed, 'cat man/man1/keyferry-migrate.1')).toContain('.SH OPTIONS');
});

test("an archive with conda-forge's Node.js 24 does the same after the environment is gone", async () => {
  const [environment, other] = [join(dir, 'environment'), join(dir, 'with-conda')];
  const unpacked = `${installed} with conda`;
  run(dir, `micromamba create --yes --prefix '${environment}' --override-channels --channel conda-forge nodejs=24`);
  const runtime = runtimeOf(join(environment, 'bin/node'));
  cloneTo(other);
  run(other, `npm run release -- --runtime '${environment}/bin/node' --conda-libraries --no-fleet`);
  rmSync(environment, { recursive: true });
  run(other, `tar -xzf release/${NAME}.tar.gz`);
  renameSync(join(other, NAME), unpacked);

  expectWholeMigration(unpacked, join(dir, 'job-with-conda'), runtime);
  expect(attempt(unpacked, `grep -rlF '${environment}' .`)).toMatchObject({ status: 1, stdout: '' });
  expect(run(unpacked, `grep -ao 'OPENSSLDIR: "/[a-z]*' lib/libcrypto.so.*`)).toContain('/nonexistent');
  const list = readFileSync(join(other, `release/${NAME}.cdx.json`), 'utf8');
  expect(await new Validation.JsonStrictValidator(Spec.Version.v1dot6).validate(list)).toBeNull();
  expect(readdirSync(join(unpacked, 'lib')).filter((name) => !list.includes(`lib/${name}`))).toEqual([]);
  expect(readFileSync(join(unpacked, 'LICENSES-OF-LIBRARIES.txt'), 'utf8')).toContain('=== openssl ');
});

test('the CycloneDX list is valid, and names the archive, its runtime, and each library with a licence', async () => {
  const text = readFileSync(join(release, `${NAME}.cdx.json`), 'utf8');
  expect(await new Validation.JsonStrictValidator(Spec.Version.v1dot6).validate(text)).toBeNull();
  type Component = { 'bom-ref': string; name: string; version: string; hashes: [{ content: string }] };
  const { metadata, components, dependencies } = JSON.parse(text) as {
    metadata: { component: Component };
    components: [Component, ...Component[]];
    dependencies: { dependsOn: string[] }[];
  };
  const [node, ...libraries] = components;
  expect(/"keyferry:glibc",\s+"value": "2\.\d+"/.test(text)).toBe(process.platform === 'linux');
  expect(metadata.component.hashes[0].content).toBe(run(release, `sha256sum ${NAME}.tar.gz`).slice(0, 64));
  expect(node.hashes[0].content).toBe(readJson(installed, 'build.json').runtime.sha256);

  const folders = run(installed, 'npm ls --all --omit=dev --parseable').trim().split('\n').slice(1);
  const found = folders.map((folder) => readJson(folder, 'package.json')).map((each) => `${each.name} ${each.version}`);
  expect(libraries.map((each) => `${each.name} ${each.version}`).sort()).toEqual(found.sort());
  const licenses = readFileSync(join(installed, 'LICENSES-OF-LIBRARIES.txt'), 'utf8');
  expect(found.filter((library) => !licenses.includes(`=== ${library}: `))).toEqual([]);
  const needed = new Set(dependencies.flatMap(({ dependsOn }) => dependsOn));
  expect(needed).toEqual(new Set(components.map((each) => each['bom-ref'])));
});

test('the script refuses a used folder and uncommitted changes, and writes nothing', () => {
  const refusal = (options: string) => attempt(clone, `npm run --silent release -- ${options}`);
  expect(refusal('')).toMatchObject({ status: 1, stdout: expect.stringContaining('release is not empty') });
  appendFileSync(join(clone, 'README.md'), 'more\n');
  expect(refusal('--out other')).toMatchObject({
    status: 1,
    stdout: expect.stringMatching(/Commit or undo.*README.md/s),
  });
  expect(readdirSync(clone).filter((name) => name.startsWith('other'))).toEqual([]);
});

const sumsOf = (folder: string): string[] => readFileSync(join(folder, 'release/SHA256SUMS'), 'utf8').split('\n');

// In CI, tarball.programs.test.ts shows that the bytes depend only on the files.
test('a build in another folder, by an account with other settings, has the same bytes', () => {
  const other = join(dir, 'elsewhere/second');
  cloneTo(other);
  run(other, `git config core.autocrlf true; umask 077; TZ=Asia/Tokyo ${BUILD}`);
  expect(sumsOf(other)).toEqual(sumsOf(clone));
});

test('a build with --no-fleet lacks only the package of the fleet', () => {
  const other = join(dir, 'without-fleet');
  cloneTo(other);
  run(other, `${BUILD} --no-fleet`);
  expect(sumsOf(other)).toEqual(sumsOf(clone).filter((line) => !line.includes('keyferry-temporal')));
});

// cli/package.soak.test.ts installs the package file that npm itself has packed.
test('the package files of the release install together, outside the clone', () => {
  const site = join(dir, 'site');
  mkdirSync(site);
  for (const name of readdirSync(release).filter((each) => each.endsWith('.tgz')))
    cpSync(join(release, name), join(site, name));
  const installing = commandsOf('docs/automate/fleet.md').find(({ command }) => command.startsWith('npm install'));
  const screen = run(site, `${installing?.command} && npx keyferry demo --yes && npx keyferry-fleet --help`);
  expect(screen).toMatch(/classic can go: none of its 24 objects needs it.*worker/s);
});
