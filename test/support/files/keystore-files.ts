/** Creates a folder in which OpenSSL and keytool write keystores, so that no key is stored in the repository. */
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll } from 'vitest';
import { temporaryFolder } from '../runner/temporary-folder.ts';

export const PASSWORD = 'correct-horse-7';
/** These options shorten the start of Java. */
const QUICK_JAVA = ['-J-XX:TieredStopAtLevel=1', '-J-XX:+UseSerialGC'];

export interface KeystoreFolder {
  readonly dir: string;
  path(name: string): string;
  read(name: string): Buffer;
  /** Only the owner can read the file. Returns its path. */
  write(name: string, content: string | Uint8Array): string;
  /** `line` is split at its spaces. */
  openssl(line: string): Buffer;
  keytool(line: string, env?: Readonly<Record<string, string>>): string;
}

/** Call it at the top level of a test file. */
export function keystoreFolder(): KeystoreFolder {
  const dir = temporaryFolder();
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const path = (name: string): string => join(dir, name);
  const run = (program: string, args: readonly string[], env = {}): Buffer =>
    execFileSync(program, args, { cwd: dir, stdio: 'pipe', env: { ...process.env, ...env } });
  return {
    dir,
    path,
    read: (name) => readFileSync(path(name)),
    write(name, content) {
      writeFileSync(path(name), content, { mode: 0o600 });
      return path(name);
    },
    openssl: (line) => run('openssl', line.split(' ')),
    keytool: (line, env) => String(run('keytool', [...QUICK_JAVA, ...line.split(' ')], env)),
  };
}

/** Writes `ca.crt`, and the keys `ec.pem` and `rsa.pem` with the certificates `ec.crt` and `rsa.crt` of that issuer. */
export function writeCertifiedKeys({ openssl }: KeystoreFolder): void {
  const ec = 'ec -pkeyopt ec_paramgen_curve:P-256';
  openssl(`req -x509 -nodes -newkey ${ec} -subj /CN=authority -keyout ca.pem -out ca.crt`);
  for (const [name, kind] of Object.entries({ ec, rsa: 'rsa:2048' }))
    openssl(
      `req -x509 -nodes -newkey ${kind} -subj /CN=${name} -CA ca.crt -CAkey ca.pem -keyout ${name}.pem -out ${name}.crt`,
    );
}
