/**
 * `npm run programs` runs before every suite except `npm test`. If a program of the tests is missing, it ends with 1
 * and says what to install. As root on Debian and its relatives it installs SoftHSM and the programs itself. Nothing is
 * ever skipped: a test run without SoftHSM would prove nothing about real PKCS#11 modules.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { describeMissing, describeNativePackage, findModule, findTool } from './softhsm-places.mjs';
import { APPLICATION_PROGRAMS, describeProgram, MODULE_PROGRAMS, PROGRAMS } from './test-programs.mjs';

const INSTALLER = fileURLToPath(new URL('install-package.sh', import.meta.url));
const say = (lines) => process.stderr.write(`${lines.join('\n')}\n`);
// PATH may name a folder that this account cannot enter, and statSync alone would throw there.
const isFile = (path) => existsSync(path) && statSync(path).isFile();
const look = () => ({ module: findModule(process.env, isFile), tool: findTool(process.env, isFile) });

/** `service` is what the package would start. */
function installPackage(name, service) {
  const isRoot = process.getuid?.() === 0;
  const hasApt = spawnSync('apt-get', ['--version'], { stdio: 'ignore' }).status === 0;
  if (!isRoot || !hasApt) return;
  say([`+ apt-get install ${name}`]);
  const args = [INSTALLER, name, ...(service === undefined ? [] : [service])];
  spawnSync('/bin/sh', args, { stdio: ['ignore', 'inherit', 'inherit'] });
}

function requireSoftHsm() {
  const isNamed = (process.env.SOFTHSM2_MODULE ?? '') !== '';
  let found = look();
  if ((found.module === null && !isNamed) || found.tool === null) {
    installPackage('softhsm2');
    found = look();
  }
  if (found.module !== null && found.tool !== null) return true;
  say(describeMissing(process.env, found));
  return false;
}

/** A program of the system that tests run as their users do. */
function requireProgram({ places, debianPackage, service, why }) {
  const isThere = () => places.some(isFile);
  if (isThere()) return true;
  installPackage(debianPackage, service);
  if (isThere()) return true;
  say(describeProgram({ places, debianPackage, why }));
  return false;
}

/** Loads the package and uses it once. */
function requirePackage(name, use) {
  try {
    use(createRequire(import.meta.url)(name));
    return true;
  } catch (error) {
    say(describeNativePackage(name, String(error.message).split('\n')[0]));
    return false;
  }
}

const checks = [
  requireSoftHsm(),
  ...PROGRAMS.map(requireProgram),
  ...(process.argv.includes('--modules') ? MODULE_PROGRAMS.map(requireProgram) : []),
  ...(process.argv.includes('--applications') ? APPLICATION_PROGRAMS.map(requireProgram) : []),
  // CI installs the programs while npm is still installing the packages.
  process.argv.includes('--without-packages') || requirePackage('koffi', (koffi) => koffi.load(null)),
];
process.exitCode = checks.every(Boolean) ? 0 : 1;
