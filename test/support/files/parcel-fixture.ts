/**
 * HSMs at different places, each a SoftHSM token with its own state directory and devices file, and one folder that
 * people carry between them.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type CliResult, startCli } from '../cli/built-cli.ts';
import { runCli } from '../cli/cli-in-process.ts';
import { PlainModule } from '../modules/plain-module.ts';
import { makeSoftHsmToken, type SoftHsmToken } from '../modules/softhsm.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';

const PIN = 'pin-48151623';

export class ParcelFixture<Place extends string> {
  readonly dir: string = temporaryFolder();
  readonly folder: string = join(this.dir, 'backup');
  readonly #tokens: Readonly<Record<string, SoftHsmToken>>;

  /** Maps each place to the name that its HSM has in the playbooks. */
  constructor(roles: Readonly<Record<Place, string>>) {
    mkdirSync(this.folder);
    const places = Object.entries<string>(roles);
    this.#tokens = Object.fromEntries(
      places.map(([place]) => [place, makeSoftHsmToken({ dir: join(this.dir, place), label: place, pin: PIN })]),
    );
    for (const [place, role] of places) this.writeDevices(place as Place, role);
  }

  /** `settings`: more settings of the folder, such as `signed-by`. */
  writeDevices(place: Place, role: string, folder: string = this.folder, settings = ''): void {
    const hsm = `adapter: pkcs11, driver: pkcs11, module: ${this.#token(place).module}, token: ${place}, pin: { env: PIN }`;
    writeFileSync(
      join(this.dir, place, 'devices.yaml'),
      `devices:\n  ${role}: { ${hsm} }\n  parcel: { adapter: parcel, driver: folder, path: ${folder}${settings} }\n`,
      { mode: 0o600 },
    );
  }

  keyferry(place: Place, ...args: readonly string[]): Promise<CliResult> {
    return runCli(args, this.#surroundings(place));
  }

  start(place: Place, args: readonly string[], signals: NonNullable<Parameters<typeof startCli>[1]>['signals']) {
    return startCli(args, { ...this.#surroundings(place), signals });
  }

  #surroundings(place: Place) {
    return { cwd: join(this.dir, place), env: { SOFTHSM2_CONF: this.#token(place).conf, PIN } };
  }

  /** A process can use only one configuration of SoftHSM at a time, so the module is loaded for each look. */
  withToken<Result>(place: Place, use: (module: PlainModule, session: number | bigint) => Result): Result {
    const { conf, module: path } = this.#token(place);
    process.env.SOFTHSM2_CONF = conf;
    const module = PlainModule.load(path);
    try {
      return use(module, module.open(place, PIN));
    } finally {
      module.finalize();
      delete process.env.SOFTHSM2_CONF;
    }
  }

  /** `file`: PEM without a passphrase. */
  importPrivateKey(place: Place, file: string, label: string): void {
    const args = ['--import', file, '--token', place, '--label', label, '--id', '0c', '--pin', PIN];
    const env = { ...process.env, SOFTHSM2_CONF: this.#token(place).conf };
    execFileSync('softhsm2-util', args, { env, stdio: ['ignore', 'pipe', 'pipe'] });
  }

  delete(): void {
    rmSync(this.dir, { recursive: true, force: true });
  }

  #token(place: Place): SoftHsmToken {
    const token = this.#tokens[place];
    if (token === undefined) throw new Error(`${place} has no token`);
    return token;
  }
}
