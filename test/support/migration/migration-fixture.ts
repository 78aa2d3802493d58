/**
 * A folder with a migration, and the people around it: approvers, a certificate authority, and the owner of the data.
 */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { cpSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll } from 'vitest';
import type { MigrationDocument } from '../../../src/operations/report/documents.ts';
import type { Said } from '../cli/cli-in-process.ts';
import { commandsIn, commandsThrough, type FolderCommands } from '../cli/folder-commands.ts';
import { workbookOf } from '../files/workbooks.ts';
import { folderOfTest } from '../runner/test-folders.ts';
import { acceptResultsIn, withAcceptedResults } from './accepted-results.ts';
import { CertificateAuthority } from './certificate-authority.ts';
import { signFile } from './sign-file.ts';

const APPROVERS = ['admin1', 'admin2'];

export const simulated = (name: string, adapter: string, more = ''): string =>
  `  ${name}: { adapter: ${adapter}, driver: simulated, state: simulated/${name}${more} }\n`;

/** Returns the line of migration.yaml that lets these replaced signing keys go. */
export const trusting = (...keys: readonly string[]): string =>
  `trust: [{ keys: ${JSON.stringify(keys)}, statement: "the verifiers have the new key, says Operations" }]`;

export class MigrationFixture {
  readonly dir = folderOfTest();
  readonly #commands: FolderCommands;

  /** `devices` are the entries `source` and `target` of the devices file. */
  constructor(devices = simulated('source', 'pkcs11') + simulated('target', 'pkcs11'), env = {}) {
    this.#commands = commandsIn(this.dir, env);
    for (const name of APPROVERS) {
      const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
      this.write(`${name}.key`, privateKey.export({ format: 'pem', type: 'pkcs8' }));
      this.write(`${name}.pem`, publicKey.export({ format: 'pem', type: 'spki' }));
    }
    const approvers = APPROVERS.map((name) => `  ${name}: { public-key: ${name}.pem }\n`).join('');
    this.write('devices.yaml', `devices:\n${devices}approvers:\n${approvers}`);
    this.describe('');
  }

  /** Returns a fixture with the content of another folder. The copy keeps the times of its files. */
  static copyOf(folder: string): MigrationFixture {
    const copy = new MigrationFixture();
    cpSync(folder, copy.dir, { recursive: true, preserveTimestamps: true });
    return copy;
  }

  write(name: string, content: string | Uint8Array): void {
    writeFileSync(join(this.dir, name), content, { mode: 0o600 });
  }

  /** Writes migration.yaml with these further lines. */
  describe(lines: string): void {
    this.write(
      'migration.yaml',
      `keyferry: 1\nmigration: leave\nfrom: source\nto: target\n${this.#withDomains(lines)}\n`,
    );
  }

  /** The login of a simulated YubiHSM has all domains, so the plan asks which of them a key from elsewhere gets. */
  #withDomains(lines: string): string {
    const devices = readFileSync(join(this.dir, 'devices.yaml'), 'utf8');
    const isYubiHsm = (name: string): boolean => devices.includes(`  ${name}: { adapter: yubihsm`);
    const isAsked = !isYubiHsm('source') && (isYubiHsm('target') || (isYubiHsm('spare') && /^escrow:/m.test(lines)));
    if (!isAsked || lines.includes('domains')) return lines;
    if (!/^inputs:/m.test(lines)) return `${lines}\ninputs: { domains: all }`;
    return lines.replace(/^inputs: \{/m, '$& domains: all,').replace(/^inputs:$/m, '$&\n  domains: all');
  }

  keyferry(...args: readonly string[]): Promise<Said> {
    return withAcceptedResults(this.dir, args, (...all) => this.#commands.run(...all));
  }

  /** From here on, the owner of the data accepts each conversion that nothing confirms. */
  acceptResults(): void {
    acceptResultsIn(this.dir);
  }

  json<Result = Record<string, unknown>>(code: number, ...args: readonly string[]): Promise<Result> {
    // A subclass may replace `keyferry`.
    return commandsThrough((...all) => this.keyferry(...all)).json(code, ...args);
  }

  migrate(code: number, ...args: readonly string[]): Promise<MigrationDocument> {
    return this.json(code, 'migrate', '--yes', ...args);
  }

  retire(code: number, step: number, ...args: readonly string[]): Promise<MigrationDocument> {
    return this.json(code, 'retire', '--yes', '--step', `${step}`, ...args);
  }

  async fill(prefix: string, count: number, { type = 'aes-256', isExportable = true } = {}): Promise<void> {
    const share = isExportable ? '0' : '1';
    await this.json(
      0,
      'simulator',
      'fill',
      'source',
      ...['--count', `${count}`, '--type', type, '--prefix', prefix, '--nonextractable-share', share],
    );
  }

  /** Returns the labels of the secret and private keys, sorted. */
  async labels(device: string, where = 'true'): Promise<string[]> {
    const { keys } = await this.json<{ keys: { label: string }[] }>(
      0,
      'keys',
      device,
      '--where',
      `key.class != "public" && ${where}`,
    );
    return keys.map(({ label }) => label).sort();
  }

  /** Both approvers sign for this plan file, or else for the run that waits. */
  async sign(...plan: readonly string[]): Promise<void> {
    const folder = `signing-${randomBytes(4).toString('hex')}`;
    mkdirSync(join(this.dir, folder));
    type Requests = { run: string; requests: { approver: string; file: string }[] };
    const { run, requests } = await this.json<Requests>(0, 'approval-request', ...plan, '--out', folder);
    for (const { approver, file } of requests) {
      signFile(this.dir, { key: `${approver}.key`, file, signature: `${file}.sig` });
      await this.json(0, 'approve', plan[0] ?? run, '--as', approver, '--signature', `${file}.sig`);
    }
  }

  /** An authority answers every CSR. */
  certify(): void {
    const authority = new CertificateAuthority(join(this.dir, 'authority'));
    for (const name of readdirSync(join(this.dir, 'requests')).filter((each) => each.endsWith('.csr')))
      this.write(`certificates/${name}.pem`, authority.issue(join(this.dir, 'requests', name)));
  }

  /** Returns a workbook (xlsx) with one sheet. Numbers are stored as numbers. */
  workbook(rows: readonly (readonly (string | number)[])[]): Buffer {
    return workbookOf([{ rows }]);
  }
}

export const waits = ({ waitingFor }: MigrationDocument): string[] => waitingFor.map(({ what }) => what).sort();

/** Maps the stages that have got a run to the number of their items. */
export const work = ({ stages }: MigrationDocument): Record<string, number> =>
  Object.fromEntries(stages.flatMap(({ stage, run, summary }) => (run === undefined ? [] : [[stage, summary.move]])));

/**
 * To be called at the top of a test file. The returned function gives a test its own copy of a fixture that is prepared
 * once. The folder in which it was prepared no longer exists then, as if the project had been moved.
 */
export function preparedOnce(prepare: () => Promise<MigrationFixture>): () => Promise<MigrationFixture> {
  let kept: string | undefined;
  afterAll(() => kept && rmSync(kept, { recursive: true, force: true }));
  return async () => {
    if (kept === undefined) {
      const { dir } = await prepare();
      kept = `${dir}-prepared`;
      renameSync(dir, kept);
    }
    return MigrationFixture.copyOf(kept);
  };
}
