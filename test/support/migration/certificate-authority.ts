/**
 * A certificate authority made of `openssl`: a root, and an authority below it that issues certificates for requests.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

export class CertificateAuthority {
  readonly #dir: string;

  /** `dir` must not exist. The certificate of the issuer is valid for this many days. */
  constructor(dir: string, days = 8) {
    this.#dir = dir;
    mkdirSync(dir, { mode: 0o700 });
    const newKey = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes'];
    this.#openssl(
      'req',
      '-x509',
      ...newKey,
      '-keyout',
      'root.key',
      '-out',
      'root.pem',
      '-subj',
      '/CN=Root',
      '-days',
      `${days + 1}`,
    );
    this.#openssl('req', '-new', ...newKey, '-keyout', 'issuer.key', '-out', 'issuer.csr', '-subj', '/CN=Issuer');
    writeFileSync(join(dir, 'ca.ext'), 'basicConstraints=critical,CA:TRUE\n');
    const signing = ['-CA', 'root.pem', '-CAkey', 'root.key', '-days', `${days}`, '-extfile', 'ca.ext'];
    this.#openssl('x509', '-req', '-in', 'issuer.csr', ...signing, '-out', 'issuer.pem');
  }

  #openssl(...args: readonly string[]): string {
    return execFileSync('openssl', args, { cwd: this.#dir, encoding: 'utf8', stdio: 'pipe' });
  }

  get root(): string {
    return readFileSync(join(this.#dir, 'root.pem'), 'utf8');
  }

  /**
   * Checks the signature of a request, and returns the request as `openssl` shows it. Throws if the signature is wrong.
   */
  inspect(request: string): string {
    return this.#openssl('req', '-verify', '-noout', '-text', '-in', request);
  }

  /** Returns the new certificate with those of the issuer and the root (PEM). Negative `days`: it has expired. */
  issue(request: string, days = 7): string {
    const signing = ['-CA', 'issuer.pem', '-CAkey', 'issuer.key', '-copy_extensions', 'copyall', '-days', `${days}`];
    const certificate = this.#openssl('x509', '-req', '-in', request, ...signing);
    // Authorities send chains in any order.
    return readFileSync(join(this.#dir, 'issuer.pem'), 'utf8') + certificate + this.root;
  }
}
