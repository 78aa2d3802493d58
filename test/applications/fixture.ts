/** A folder with a migration between the SoftHSM tokens `old` and `new`, in which a test types commands. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { Reader } from '../manual/reader.ts';
import { CertificateAuthority } from '../support/migration/certificate-authority.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { installed } from '../support/runner/installed.ts';

export const PIN = 'pin-27182818';
/** The exit code with which `migrate` waits for people. */
export const WAITING = 4;

export type Token = 'old' | 'new';

const CAN_GO = /\bold can go\b/;

export const keyUri = (token: Token, label: string): string => `pkcs11:token=${token};object=${label};type=private`;

export class ApplicationFixture extends Reader {
  #authority: CertificateAuthority | null = null;

  /** The packages must be listed in scripts/test-programs.mjs. A missing one fails the test, and is named. */
  constructor(...debianPackages: readonly string[]) {
    super();
    for (const name of debianPackages) installed(name);
    const dir = join(this.dir, 'softhsm');
    const { conf } = makeSoftHsmToken({ dir, label: 'old', pin: PIN });
    makeSoftHsmToken({ dir, label: 'new', pin: PIN });
    Object.assign(this.env, { PIN, SOFTHSM2_CONF: conf, PATH: `${this.env.PATH}:/usr/sbin` });
    const device = (token: Token): string =>
      `  ${token}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${token}, pin: { env: PIN } }`;
    this.writeLines('devices.yaml', 'devices:', device('old'), device('new'));
    this.writeLines('migration.yaml', 'keyferry: 1', 'migration: application', 'from: old', 'to: new');
  }

  writeLines(name: string, ...lines: readonly string[]): void {
    this.write(name, `${lines.join('\n')}\n`);
  }

  appendLines(name: string, ...lines: readonly string[]): void {
    this.write(name, `${this.read(name)}${lines.join('\n')}\n`);
  }

  /** With this statement, only a missing certificate or missing trust can hold the old key back. */
  stateThatNoDataNeedsKeys(...moreInputs: readonly string[]): void {
    const inputs = ['elsewhere: "nothing: these keys have only signed, says Security office"', ...moreInputs];
    this.appendLines('migration.yaml', 'inputs:', ...inputs.map((input) => `  ${input}`));
  }

  /** Types a command that must fail for this reason. */
  async expectRefusal(command: string, reason: RegExp): Promise<void> {
    expect(await this.do(`! ${command}`)).toMatch(reason);
  }

  async pkcs11Tool(token: Token, options: string): Promise<string> {
    return await this.do(`pkcs11-tool --module ${SOFTHSM_MODULE} --token-label ${token} --pin env:PIN ${options}`);
  }

  /** Generates a P-256 key on the old token that can only sign. */
  async generateSigningKey(label: string, id: string, isExportable: boolean): Promise<void> {
    const options = `--key-type EC:prime256v1 --usage-sign --label ${label} --id ${id}`;
    await this.pkcs11Tool('old', `--keypairgen ${options}${isExportable ? ' --extractable' : ''}`);
  }

  /** Stores the first certificate of a PEM file on the old token. */
  async storeCertificate(file: string, label: string, id: string): Promise<void> {
    await this.do(`openssl x509 -in ${file} -outform DER -out ${file}.der`);
    await this.pkcs11Tool('old', `--write-object ${file}.der --type cert --label ${label} --id ${id}`);
  }

  /** Lets OpenSSL and nginx reach the tokens without a question for the PIN. */
  configureEngine(): void {
    const engine = ['engine_id = pkcs11', `MODULE_PATH = ${SOFTHSM_MODULE}`, `PIN = ${PIN}`];
    const sections = ['[main]', 'engines = engines', '[engines]', 'pkcs11 = hsm', '[hsm]', ...engine];
    const requests = ['[req]', 'distinguished_name = names', '[names]'];
    this.writeLines('openssl.cnf', 'openssl_conf = main', ...sections, ...requests);
    this.env.OPENSSL_CONF = join(this.dir, 'openssl.cnf');
  }

  /** Creates a CA whose keys are on no token. Its certificates are `authority/root.pem` and `authority/issuer.pem`. */
  createAuthority(): void {
    this.#authority = new CertificateAuthority(join(this.dir, 'authority'));
  }

  /** Lets that CA sign a CSR, and writes the certificate with its chain. */
  certify(request: string, file: string): void {
    if (this.#authority === null) throw new Error('Call createAuthority first.');
    const [issuer = '', certificate = '', root = ''] = this.#authority
      .issue(join(this.dir, request))
      .split(/(?=-----BEGIN)/);
    this.write(file, certificate + issuer + root);
  }

  /** Asserts that no screen so far has let the old token go, and that a check does not either. */
  async expectOldTokenNeeded(): Promise<void> {
    expect(await this.type('keyferry check', 5)).toContain('old cannot go yet');
    expect(this.seen).not.toMatch(CAN_GO);
  }

  /** Deletes the old token with all its keys, which keyferry must have allowed. */
  async removeOldToken(): Promise<void> {
    expect(this.seen).toMatch(CAN_GO);
    await this.do('softhsm2-util --delete-token --token old');
    expect(await this.do('softhsm2-util --show-slots')).not.toMatch(/Label:\s+old/);
  }

  /** Returns the rows of the mapping, from which the owner of an application learns what to change. */
  async mapping(): Promise<readonly Readonly<Record<string, string>>[]> {
    await this.do('keyferry report --all --format mapping --json > mapping.json');
    return JSON.parse(this.read('mapping.json')).keys;
  }
}
