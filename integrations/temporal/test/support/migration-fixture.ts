/** The folder of one migration, and the people around it. */
import { generateKeyPairSync, sign } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Canary } from '../../../../test/support/secrets/canary-search.ts';
import { startProcess } from './processes.ts';
import { KEYFERRY, kcvOf, type PairOptions, type TokenPair } from './token-pairs.ts';

const APPROVERS = ['admin1', 'admin2'].map((name) => ({ name, ...generateKeyPairSync('ec', { namedCurve: 'P-256' }) }));

export interface SiteFixture {
  readonly name: string;
  readonly folder: string;
  readonly pin: string;
}

export class MigrationFixture {
  readonly name: string;
  readonly site: SiteFixture;
  readonly folder: string;
  readonly tokens: TokenPair;

  constructor(site: SiteFixture, name: string, count: number, makePair: (options: PairOptions) => TokenPair) {
    this.name = name;
    this.site = site;
    this.folder = join(site.folder, name);
    mkdirSync(this.folder, { recursive: true });
    this.tokens = makePair({ folder: this.folder, prefix: `label-${name}-`, count, pin: site.pin });
    const devices = (['source', 'target'] as const).map((role) => `  ${role}: ${this.tokens.entryOf(role)}`);
    const approvers = APPROVERS.map(({ name, publicKey }) => {
      this.write(`${name}.pem`, publicKey.export({ format: 'pem', type: 'spki' }));
      return `  ${name}: { public-key: ${name}.pem }`;
    });
    this.write('devices.yaml', ['devices:', ...devices, 'approvers:', ...approvers, ''].join('\n'));
    const inputs = 'inputs: { wrapping_bits: 2048, elsewhere: nothing }';
    this.write('migration.yaml', `keyferry: 1\nmigration: ${name}\nfrom: source\nto: target\n${inputs}\n`);
  }

  write(name: string, content: string | Buffer): void {
    writeFileSync(join(this.folder, name), content, { mode: 0o600 });
  }

  read = (name: string): string => readFileSync(join(this.folder, name), 'utf8');

  /** See disturb-task.mjs. */
  planAccident(accident: 'kill-all' | 'kill-worker' | 'hold'): void {
    this.release();
    this.write('accident', accident);
  }

  hasHadAccident = (): boolean => existsSync(join(this.folder, 'happened'));
  release = (): void => rmSync(join(this.folder, 'happened'), { force: true });
  setClock = (offsetMs: number): void => this.write('clock-offset', `${offsetMs}`);

  /** The different sets of uses that the old keys have. */
  oldUses = (): readonly string[] => [...new Set(this.tokens.objectsOn('source').map(({ usage }) => usage))];

  /** Label and KCV of every object on the target, sorted. */
  arrived(): readonly string[] {
    return this.tokens
      .objectsOn('target')
      .map(({ label, check }) => `${label} ${check}`)
      .sort();
  }

  /** What `arrived` must return in the end. */
  expected(): readonly string[] {
    return this.tokens.keys.map(({ label, value }) => `${label} ${kcvOf(value)}`).sort();
  }

  /** Types a command at the site, and rejects unless it succeeds. */
  async keyferry(...args: readonly string[]): Promise<void> {
    const command = [process.execPath, KEYFERRY, ...args, '--home', '../.keyferry'];
    const { ended, output } = startProcess(command, this.folder, process.env);
    if ((await ended) !== 0) throw new Error(output.stderr);
  }

  /** Both approvers sign for the run, at the site. */
  async sign(run: string): Promise<void> {
    await this.keyferry('approval-request', run, '--out', run);
    for (const { name, privateKey } of APPROVERS) {
      const request = readdirSync(join(this.folder, run)).find((file) => file.endsWith(`-${name}.txt`));
      this.write(`${name}.sig`, sign('sha256', readFileSync(join(this.folder, run, request ?? '')), privateKey));
      await this.keyferry('approve', run, '--as', name, '--signature', `${name}.sig`);
    }
  }

  /** The PIN, the keys and the wrapped keys. Labels are no secret, but they stay at the site too. */
  canaries(): readonly Canary[] {
    const wrapped = existsSync(join(this.folder, 'wrapped.log')) ? this.read('wrapped.log').trim().split('\n') : [];
    return [
      { name: `PIN of ${this.name}`, bytes: Buffer.from(this.site.pin) },
      { name: `labels of ${this.name}`, bytes: Buffer.from(`label-${this.name}-`) },
      ...this.tokens.keys.map(({ label, value }) => ({ name: `key ${label}`, bytes: value })),
      ...wrapped.map((hex, at) => ({
        name: `wrapped ${this.name} ${at}`,
        bytes: Buffer.from(hex, 'hex').subarray(0, 32),
      })),
    ];
  }
}
