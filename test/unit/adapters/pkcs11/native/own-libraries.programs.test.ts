import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runCli } from '../../../../support/cli/cli-in-process.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../../../../support/modules/softhsm.ts';
import { temporaryFolder } from '../../../../support/runner/temporary-folder.ts';

const dir = temporaryFolder();
const token = makeSoftHsmToken({ dir });
useSoftHsm(token);

/** The C++ names stand for `std::cout << 1` and `std::cerr << 1`, so that the test needs no C++ compiler. */
const MODULE = `
#include <dlfcn.h>
extern char **environ, _ZSt4cout[], _ZSt4cerr[];
void *_ZNSolsEi(void *stream, int number);
unsigned long OpenSSL_version_num(void);
unsigned long C_GetFunctionList(void **list) {
  if (OpenSSL_version_num() != 111 || !environ[0]) return 5;
  _ZNSolsEi(_ZSt4cout, 1);
  _ZNSolsEi(_ZSt4cerr, 1);
  unsigned long (*next)(void **) = dlsym(dlopen("${SOFTHSM_MODULE}", RTLD_NOW), "C_GetFunctionList");
  return next(list);
}`;

function compile(name: string, source: string, ...libraries: readonly string[]): string {
  const [file, library] = [join(dir, `${name}.c`), join(dir, `${name}.so`)];
  writeFileSync(file, source);
  execFileSync('cc', ['-shared', '-fPIC', '-o', library, file, ...libraries]);
  return library;
}

const ownOpenSsl = compile('crypto', 'unsigned long OpenSSL_version_num(void) { return 111; }');
const module = compile('module', MODULE, ownOpenSsl, '-l:libstdc++.so.6');

function listKeys(settings: object) {
  const old = { adapter: 'pkcs11', driver: 'pkcs11', module, token: token.token, pin: { env: 'PIN' }, ...settings };
  writeFileSync(join(dir, 'devices.yaml'), JSON.stringify({ devices: { old } }), { mode: 0o600 });
  return runCli(['keys', 'old'], { cwd: dir, env: { PIN: token.pin, SOFTHSM2_CONF: token.conf } });
}

test('a module gets its own OpenSSL, and can use the environment and the streams of C++', async () => {
  expect(await listKeys({})).toMatchObject({ code: 0 });
});

test('with own-libraries: false, the OpenSSL of Node.js comes first', async () => {
  const result = await listKeys({ 'own-libraries': false });
  expect(result).toMatchObject({ code: 7, stderr: expect.stringContaining('CKR_GENERAL_ERROR') });
});
