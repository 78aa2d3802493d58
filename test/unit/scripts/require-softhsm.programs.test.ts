import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  describeMissing,
  describeNativePackage,
  findModule,
  findTool,
  MODULE_PLACES,
} from '../../../scripts/softhsm-places.mjs';
import { describeProgram, PROGRAMS } from '../../../scripts/test-programs.mjs';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const SCRIPT = join(import.meta.dirname, '../../../scripts/require-softhsm.mjs');
const INSTALLER = join(import.meta.dirname, '../../../scripts/install-package.sh');
const only =
  (...paths: string[]) =>
  (path: string): boolean =>
    paths.includes(path);

describe('the SoftHSM module', () => {
  test.each(MODULE_PLACES)('is found at %s', (place) => {
    expect(findModule({}, only(place))).toBe(place);
  });

  test('is taken from SOFTHSM2_MODULE first', () => {
    expect(findModule({ SOFTHSM2_MODULE: '/own/module.so' }, only('/own/module.so', ...MODULE_PLACES))).toBe(
      '/own/module.so',
    );
  });

  test('is not searched elsewhere if SOFTHSM2_MODULE names a missing file', () => {
    expect(findModule({ SOFTHSM2_MODULE: '/own/module.so' }, only(...MODULE_PLACES))).toBeNull();
  });

  test('is searched in the usual places if SOFTHSM2_MODULE is empty', () => {
    expect(findModule({ SOFTHSM2_MODULE: '' }, only('/usr/lib/softhsm/libsofthsm2.so'))).toBe(
      '/usr/lib/softhsm/libsofthsm2.so',
    );
  });

  test('is null if it is in none of these places', () => {
    expect(findModule({}, only())).toBeNull();
  });
});

describe('the tool', () => {
  test('is found on PATH before the usual folders', () => {
    expect(findTool({ PATH: '/a:/b' }, only('/b/softhsm2-util', '/usr/bin/softhsm2-util'))).toBe('/b/softhsm2-util');
  });

  test('empty parts of PATH are not the working folder', () => {
    expect(findTool({ PATH: '::' }, only('softhsm2-util'))).toBeNull();
  });
});

describe('the error message', () => {
  test('lists every place and system for a missing module', () => {
    const text = describeMissing({}, { module: null, tool: '/usr/bin/softhsm2-util' }).join('\n');
    for (const part of [...MODULE_PLACES, 'apt-get install', 'dnf install softhsm', 'brew install softhsm'])
      expect(text).toContain(part);
    expect(text).not.toContain('softhsm2-util was not found');
  });

  test('names SOFTHSM2_MODULE and its wrong value', () => {
    expect(describeMissing({ SOFTHSM2_MODULE: '/nope' }, { module: null, tool: null }).join('\n')).toContain(
      'SOFTHSM2_MODULE names /nope',
    );
  });

  test('says why a native package is missing and how to install it', () => {
    const text = describeNativePackage('koffi', 'Cannot find module').join('\n');
    for (const part of ['koffi', 'Cannot find module', 'npm ci --include=optional']) expect(text).toContain(part);
  });
});

describe('a program that is missing', () => {
  test.each(PROGRAMS)('$debianPackage: what it is for, where it was looked for, how to get it', (program) => {
    const text = describeProgram(program).join('\n');
    for (const part of [
      ...program.places,
      program.why,
      `apt-get install --no-install-recommends ${program.debianPackage}`,
    ])
      expect(text).toContain(part);
  });
});

describe('the installation of a package', () => {
  let dir = '';
  beforeEach(() => {
    dir = temporaryFolder();
  });
  afterEach(() => rmSync(dir, { recursive: true, force: true }));

  /**
   * Runs the installer with programs that only write down how they were called, and what Debian's packages would learn
   * from the policy.
   */
  function install(apt: string, ...args: readonly string[]) {
    const log = 'echo "$(basename "$0") $* $(sh "$POLICY_RC_D" 2>/dev/null; echo $?)" >> "$LOG"\n';
    for (const name of ['apt-get', 'update-rc.d', 'systemctl'])
      writeFileSync(join(dir, name), `#!/bin/sh\n${log}${name === 'apt-get' ? apt : ''}\n`, { mode: 0o755 });
    const [policy, LOG] = [join(dir, 'policy-rc.d'), join(dir, 'log')];
    const env = { PATH: `${dir}:/usr/bin:/bin`, POLICY_RC_D: policy, LOG };
    const { status } = spawnSync('/bin/sh', [INSTALLER, ...args], { env });
    return { status, calls: readFileSync(LOG, 'utf8').trim().split('\n'), hasPolicy: existsSync(policy) };
  }
  const INSTALL = 'apt-get install -y --no-install-recommends openssh-server 101';

  test('starts no service, neither now nor with the system', () => {
    expect(install('', 'openssh-server', 'ssh')).toEqual({
      status: 0,
      calls: [INSTALL, 'update-rc.d ssh disable 101', 'systemctl --quiet disable ssh.socket 101'],
      hasPolicy: false,
    });
  });

  test('updates the lists of packages and tries again', () => {
    expect(install('test "$1" = update', 'openssh-server')).toEqual({
      status: 1,
      calls: [INSTALL, 'apt-get update 101', INSTALL],
      hasPolicy: false,
    });
  });

  test('keeps a policy of the administrator', () => {
    writeFileSync(join(dir, 'policy-rc.d'), 'exit 104');
    const { calls, hasPolicy } = install('', 'openssh-server');
    expect(calls).toEqual([INSTALL.replace('101', '104')]);
    expect(hasPolicy).toBe(true);
  });

  test('prevents the start of the ssh server', () => {
    expect(PROGRAMS.find(({ debianPackage }) => debianPackage === 'openssh-server')).toMatchObject({ service: 'ssh' });
  });
});

describe('the script', () => {
  test('passes here, where the tests run', () => {
    expect(spawnSync(process.execPath, [SCRIPT]).status).toBe(0);
  });

  test('ends with 1 and says why when the module is not where it is said to be', () => {
    const result = spawnSync(process.execPath, [SCRIPT], {
      env: { PATH: '/nonexistent', SOFTHSM2_MODULE: '/nope' },
      encoding: 'utf8',
    });
    expect(result.status).toBe(1);
    expect(result.stderr).toContain('SOFTHSM2_MODULE names /nope');
  });
});
