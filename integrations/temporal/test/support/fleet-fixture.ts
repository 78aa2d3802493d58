/** A folder with a fleet file, a Temporal server, and the built command as users start it. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { WorkflowHandle } from '@temporalio/client';
import { createLockFolder } from '../../../../test/support/runner/lock-folder.ts';
import { readFleet } from '../../src/fleet-file.ts';
import { observe } from '../../src/observe.ts';
import { workflowIdOf } from '../../src/protocol.ts';
import { type Line, progressOf, statusOf, tableOf } from '../../src/status.ts';
import { MigrationFixture, type SiteFixture } from './migration-fixture.ts';
import { type Started, startProcess, until } from './processes.ts';
import { freePort, TemporalServer } from './temporal-server.ts';
import { simulatedPair } from './token-pairs.ts';

export const MAIN = join(import.meta.dirname, '../../dist/main.js');
export const DAY_MS = 86_400_000;
const PRELOADED = [
  '../../../../test/support/runner/quick-imports.mjs',
  '../../../../test/support/runner/own-lock-folder.mjs',
  'disturb-task.mjs',
];

export class FleetFixture {
  readonly folder: string;
  readonly server: TemporalServer;
  readonly migrations: MigrationFixture[] = [];
  /** Nothing of the caller's own settings for Temporal gets into this environment. */
  env: NodeJS.ProcessEnv;
  readonly #sites = new Map<string, SiteFixture>();
  readonly #workers: Started[] = [];

  static async create(): Promise<FleetFixture> {
    const folder = mkdtempSync(join(tmpdir(), 'keyferry-fleet-'));
    mkdirSync(join(folder, 'server'));
    const fixture = new FleetFixture(folder, new TemporalServer(join(folder, 'server'), await freePort()));
    await fixture.server.start();
    return fixture;
  }

  private constructor(folder: string, server: TemporalServer) {
    this.folder = folder;
    this.server = server;
    this.env = {
      PATH: process.env.PATH,
      HOME: folder,
      TEMPORAL_ADDRESS: `127.0.0.1:${server.port}`,
      ...createLockFolder(folder),
    };
  }

  add(siteName: string, name: string, keyCount: number, makePair = simulatedPair): MigrationFixture {
    const site = this.#sites.get(siteName) ?? {
      name: siteName,
      folder: join(this.folder, siteName),
      pin: `pin-${randomBytes(8).toString('hex')}`,
    };
    this.#sites.set(siteName, site);
    const migration = new MigrationFixture(site, name, keyCount, makePair);
    this.migrations.push(migration);
    return migration;
  }

  /** Lists all migrations. Those that are not in `retiring` end with the check. */
  describe(retiring: readonly MigrationFixture[], heartbeatSeconds: number): string {
    const sites = [...this.#sites.keys()].map((site) => `  ${site}: { home: ${site}/.keyferry }`);
    const migrations = this.migrations.map((each) => {
      const { name, site } = each;
      return `  ${name}: { site: ${site.name}, file: ${site.name}/${name}/migration.yaml, retire: ${retiring.includes(each)} }`;
    });
    const head = ['keyferry: 1', 'fleet: bank', `heartbeat-seconds: ${heartbeatSeconds}`];
    return [...head, 'sites:', ...sites, 'migrations:', ...migrations, ''].join('\n');
  }

  write(text: string, name = 'fleet.yaml'): void {
    writeFileSync(join(this.folder, name), text);
  }

  /** `args` are separated by spaces. */
  async run(args: string, env: NodeJS.ProcessEnv = {}) {
    const { ended, output } = startProcess([process.execPath, MAIN, ...args.split(' ')], this.folder, {
      ...this.env,
      ...env,
    });
    return { code: await ended, ...output };
  }

  /** `args` begin with the site. The relative paths start in the folder of each migration, where its tasks run. */
  startWorker(args: string, env: NodeJS.ProcessEnv = {}): Started {
    const words = args.split(' ');
    const worker = startProcess([process.execPath, MAIN, 'worker', ...words], this.folder, {
      ...this.env,
      SITE_PIN: this.#sites.get(words[0] ?? '')?.pin,
      SOFTHSM2_CONF: 'softhsm2.conf',
      WRAP_LOG: 'wrapped.log',
      NODE_OPTIONS: PRELOADED.map((path) => `--import=${new URL(path, import.meta.url)}`).join(' '),
      ...env,
    });
    this.#workers.push(worker);
    return worker;
  }

  handle({ name }: MigrationFixture): WorkflowHandle {
    return this.server.client.workflow.getHandle(workflowIdOf({ fleet: 'bank', name }));
  }

  logs = (): string => this.#workers.map(({ output }) => output.stdout + output.stderr).join('\n');
  status = (): Promise<readonly Line[]> => statusOf(this.server.client, readFleet(join(this.folder, 'fleet.yaml')));

  /** The state and the detail, as `status` shows them. */
  async lineOf({ name }: MigrationFixture): Promise<string> {
    const seen = await observe(this.server.client, { fleet: 'bank', name });
    if (seen === undefined) return 'not-started';
    const { state, detail } = progressOf(seen.job, seen);
    return `${state} ${detail}`;
  }

  until(isTrue: () => unknown): Promise<void> {
    return until(isTrue, async () => `${tableOf(await this.status())}\n${this.logs()}`);
  }

  /** Waits until the line of the migration begins with this text, and returns the line. */
  async reach(migration: MigrationFixture, beginning: string): Promise<string> {
    let line = '';
    await this.until(async () => {
      line = await this.lineOf(migration);
      return line.startsWith(beginning);
    });
    return line;
  }

  async close(): Promise<void> {
    if (process.env.KEYFERRY_TEST_LOGS) process.stderr.write(this.logs());
    await Promise.all(this.#workers.map((worker) => worker.stop('SIGKILL')));
    await this.server.client.connection.close();
    await this.server.kill();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
