/** The folder in which a sequence is played: simulated devices, a folder for wrapped keys, files and approvers. */
import { generateKeyPairSync, sign } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { vi } from 'vitest';
import { runCli, type Said } from '../support/cli/cli-in-process.ts';
import { type DeviceContents, generateRsaKek } from './device-keys.ts';
import { type History, type Home, newHistory, type StartedRun } from './history.ts';
import { readStore, STORES, type StoreKind } from './stores.ts';
import type { KeyName, KeySpec, Theme } from './themes.ts';

/** The spare is a second HSM. Only a job with AWS KMS as its target or with an escrow uses it. */
export type Device = 'source' | 'target' | 'spare';
export type CommandLine = typeof runCli;

/** A fault of the simulator, as the devices file names it. */
export interface ReadFault {
  readonly device: Device;
  readonly [setting: string]: string | number;
}

/** The names of the devices in a second migration. */
const ONWARD_NAMES = { source: 'target', target: 'third', spare: 'second-spare' } as const;

const SIGNERS = ['admin1', 'admin2', 'courier'];
/** The ids of runs sort by their second, so each command begins in another minute. */
const COMMAND_MS = 60_000;

export class Fixture {
  /** Changes when the project is moved or copied. */
  dir: string;
  readonly theme: Theme;
  readonly history: History;
  /** The commands so far, each with its exit code and its output. */
  readonly transcript: string[] = [];
  readonly #commandLine: CommandLine;
  #fault: ReadFault | null = null;

  constructor(dir: string, theme: Theme, history = newHistory(), commandLine: CommandLine = runCli) {
    this.dir = dir;
    this.theme = theme;
    this.history = history;
    this.#commandLine = commandLine;
  }

  path(...names: readonly string[]): string {
    return join(this.dir, ...names);
  }

  write(name: string, content: string | Uint8Array): void {
    writeFileSync(this.path(name), content, { mode: 0o600 });
  }

  kindOf(device: Device): StoreKind {
    const { from = 'pkcs11', to = 'pkcs11' } = this.theme.migration ?? {};
    return ({ source: from, target: to, spare: 'pkcs11' } as const)[device];
  }

  isFips(device: Device): boolean {
    return device === 'target' && this.theme.migration?.isFips === true;
  }

  /** Returns the name in the devices file, which is also the name of the store's folder. */
  nameOf(device: Device): string {
    return this.theme.migration?.onward === undefined ? device : ONWARD_NAMES[device];
  }

  /** The folder with the stores and the listed files, relative to `dir`. */
  get site(): string {
    return this.theme.migration?.onward?.site ?? '.';
  }

  get devices(): readonly Device[] {
    const hasSpare = this.kindOf('target') === 'kms' || this.theme.migration?.hasSpare === true;
    return hasSpare ? ['source', 'target', 'spare'] : ['source', 'target'];
  }

  /** Leaves out the keys that have expired. */
  read(device: Device): DeviceContents {
    const contents = readStore(this.kindOf(device), this.path(this.site, this.nameOf(device)));
    return { ...contents, keys: contents.keys.filter(({ expiresAt = Infinity }) => expiresAt > this.history.now) };
  }

  get dataKey(): KeyName {
    if (this.theme.dataKey === undefined) throw new Error('This theme has no files.');
    return this.theme.dataKey;
  }

  /** Returns a number that the sequence has not used yet. */
  nextNumber(): number {
    this.history.invented += 1;
    return this.history.invented;
  }

  /** Creates the folders, the devices file and the key pairs of the people. */
  furnish(): void {
    for (const name of ['', 'folder', 'requests', 'certificates', 'people'])
      mkdirSync(this.path(name), { recursive: true, mode: 0o700 });
    for (const name of SIGNERS) {
      const { privateKey, publicKey } = generateKeyPairSync('ec', {
        namedCurve: 'P-256',
        privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
        publicKeyEncoding: { type: 'spki', format: 'pem' },
      });
      this.write(`people/${name}.key`, privateKey);
      this.write(`people/${name}.pem`, publicKey);
    }
    this.setFault(null);
  }

  get hasFault(): boolean {
    return this.#fault !== null;
  }

  setFault(fault: ReadFault | null): void {
    this.#fault = fault;
    this.writeDevices(this.devices);
  }

  writeDevices(devices: readonly Device[]): void {
    const entry = (role: Device): string => {
      const { device, ...call } = this.#fault ?? {};
      const settings = { ...this.#settingsOf(role), ...(device === role && { faults: [call] }) };
      return `  ${this.nameOf(role)}: ${JSON.stringify(settings)}`;
    };
    const signing = 'signing-key: people/courier.key, signed-by: [ people/courier.pem ]';
    const lines = [
      'devices:',
      ...devices.map(entry),
      ...(this.theme.migration ? [] : [`  parcel: { adapter: parcel, driver: folder, path: folder, ${signing} }`]),
      'approvers:',
      '  admin1: { public-key: people/admin1.pem }',
      '  admin2: { public-key: people/admin2.pem }',
    ];
    this.write('devices.yaml', `${lines.join('\n')}\n`);
  }

  /** Signs a file as `openssl dgst -sha256 -sign` does. Returns the name of the signature's file. */
  sign(person: string, file: string): string {
    const key = readFileSync(this.path('people', `${person}.key`));
    this.write(`people/${person}.sig`, sign('sha256', readFileSync(file), key));
    return `people/${person}.sig`;
  }

  /** `caller` takes the place of the command line for this command. */
  async keyferry(home: Home, args: readonly string[], caller?: CommandLine): Promise<Said> {
    // The operator reads the reason for each key.
    const details = args[0] === 'check' ? ['--verbose'] : [];
    const said = await this.#call([...args, ...details, '--home', home], caller);
    const output = `${said.stdout}${said.stderr}`.trimEnd().replaceAll(/^/gm, '    ');
    this.transcript.push(`  $ keyferry ${args.join(' ')} --home ${home} (exit code ${said.code})\n${output}`);
    const known = new Set(this.history.runs.map(({ id }) => id));
    for (const id of this.#runIds(home))
      if (!known.has(id)) this.history.runs.push({ id, home, playbook: (args[0] === 'run' ? args[1] : args[0]) ?? '' });
    return said;
  }

  /** The runs that the state directories have now, oldest first. */
  get runs(): readonly StartedRun[] {
    return this.history.runs.filter(({ id, home }) => existsSync(this.path(home, 'runs', id)));
  }

  /** Generates keys as an application does, so that no state directory of the operator knows about it. */
  async generate(device: Device, keys: ReadonlyMap<string, KeySpec>): Promise<void> {
    const { generate } = STORES[this.kindOf(device)];
    if (generate !== undefined) {
      for (const [label, spec] of keys) await generate(this.path(device), label, spec);
      return;
    }
    const rsaKeys = [...keys].filter(([, { type }]) => type === 'rsa');
    for (const [label, spec] of rsaKeys) {
      // The first command gives a simulated device its serial number.
      await this.asApplication(device, ['keys', 'hsm']);
      await generateRsaKek(this.path(device), label, spec);
    }
    if (rsaKeys.length === keys.size) return;
    const steps = [...keys]
      .filter(([, { type }]) => type !== 'rsa')
      .map(([label, { id, type, isExportable, isKek }]) => {
        const uses = isKek ? ', attributes: { wrap: true, unwrap: true }' : '';
        const common = `label: ${label}, id: "${id}", extractable: ${isExportable}${uses}`;
        return type === 'ec'
          ? `  - { do: hsm.generate-ec-key-pair, with: { purpose: signing, curve: P-256, ${common} } }\n`
          : `  - { do: hsm.generate-key, with: { type: ${type}, bits: 256, ${common} } }\n`;
      });
    this.write(
      'generate.yaml',
      `keyferry: 1\nplaybook: generate\ndevices: { hsm: pkcs11 }\nprepare:\n${steps.join('')}`,
    );
    await this.asApplication(device, ['run', 'generate.yaml', '--yes']);
  }

  /** Runs a command that must succeed, with only this device and with a state directory that is deleted afterwards. */
  async asApplication(device: Device, args: readonly string[]): Promise<void> {
    this.write('application.yaml', JSON.stringify({ devices: { hsm: this.#settingsOf(device) } }));
    const { code, stdout, stderr } = await this.#call([...args, '-d', 'application.yaml', '--home', 'application']);
    rmSync(this.path('application'), { recursive: true, force: true });
    if (code !== 0) throw new Error(`The application could not ${args.join(' ')}:\n${stdout}${stderr}`);
  }

  #settingsOf(device: Device): Readonly<Record<string, unknown>> {
    const settings = STORES[this.kindOf(device)].settings(join(this.site, this.nameOf(device)));
    return this.isFips(device) ? { ...settings, nodes: undefined, fips: true } : settings;
  }

  #runIds(home: Home): readonly string[] {
    return existsSync(this.path(home, 'runs')) ? readdirSync(this.path(home, 'runs')) : [];
  }

  async #call(args: readonly string[], caller = this.#commandLine): Promise<Said> {
    this.history.now += COMMAND_MS;
    vi.useFakeTimers({ toFake: ['Date'], now: this.history.now, shouldAdvanceTime: true });
    try {
      return await caller(args, { cwd: this.dir });
    } finally {
      vi.useRealTimers();
    }
  }
}
