/** Two simulated HSMs with a signed folder between them, whose keys a test replaces under their names. */
import { generateKeyPairSync } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { PlaybookFixture, withSpareHsm } from '../playbooks/playbook-fixture.ts';

export type SecretType = 'aes' | 'generic-secret';

/** The two places have a state directory each: `source` and `target`. */
type Place = 'source' | 'target';

interface FolderPlan {
  readonly code: number | null;
  readonly blocks: readonly string[];
  readonly warnings: readonly string[];
  readonly items: readonly { label: string; action: string; reason: string | null; notes: string[] }[];
}

export class FolderFixture extends PlaybookFixture {
  readonly folder: string = join(this.dir, 'backup');
  #fingerprint = '';

  constructor() {
    super();
    withSpareHsm(this);
    const { privateKey, publicKey } = generateKeyPairSync('ec', {
      namedCurve: 'P-256',
      privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
      publicKeyEncoding: { type: 'spki', format: 'pem' },
    });
    this.write('signing.key', privateKey);
    this.write('signing.pem', publicKey);
    this.editDevices('path: backup', 'path: backup, signing-key: signing.key, signed-by: [ signing.pem ]');
  }

  editDevices(old: string | RegExp, text: string): void {
    this.write('devices.yaml', readFileSync(join(this.dir, 'devices.yaml'), 'utf8').replace(old, text));
  }

  /** The input with the fingerprint of to.pem. */
  get address(): readonly string[] {
    return ['-i', `fingerprint=${this.#fingerprint}`];
  }

  /** Generates the key pair `pair` on the target. */
  async open(home: string, ...inputs: string[]): Promise<void> {
    const { stderr } = await this.runAt(home, 'handover-1-open', '-i', 'name=pair', '-i', 'folder=backup', ...inputs);
    this.#fingerprint = /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/.exec(stderr)?.[0] ?? expect.fail(stderr);
  }

  runAt(home: string, ...args: readonly string[]) {
    return this.keyferry('run', ...args, '--yes', '--home', `home-${home}`);
  }

  /** The run must end with exit code 0. */
  async summaryAt(home: string, ...args: readonly string[]): Promise<unknown> {
    return (await this.json('run', ...args, '--yes', '--home', `home-${home}`)).summary;
  }

  async planAt(home: string, ...args: readonly string[]): Promise<FolderPlan> {
    const { code, stdout, stderr } = await this.keyferry('plan', ...args, '--json', '--home', `home-${home}`);
    return { ...JSON.parse(stdout || expect.fail(stderr)), code };
  }

  /** Generates the key `payments` with the id 01. */
  generate(place: Place, type: SecretType): Promise<void> {
    const key = `{ type: ${type}, bits: 256, label: payments, id: "01", extractable: true }`;
    return this.change(place, `prepare:\n  - { do: hsm.generate-key, with: ${key} }`);
  }

  /** Deletes keys as an application would, so that no state directory of a place knows about it. */
  delete(place: Place, label: string): Promise<void> {
    const each = `each:\n  - { do: hsm.delete-key, with: { key: "\${{ key }}" } }`;
    return this.change(place, `keys: { from: hsm, where: 'key.label == "${label}"' }\n${each}`);
  }

  async replace(place: Place, type: SecretType): Promise<void> {
    await this.delete(place, 'payments');
    await this.generate(place, type);
  }

  /** Runs steps on the device `hsm` of a place, as an application would. */
  async change(place: Place, steps: string): Promise<void> {
    const devices = 'devices-alone.yaml';
    this.write('change.yaml', `keyferry: 1\nplaybook: change\ndevices: { hsm: pkcs11 }\n${steps}\n`);
    this.write(devices, `devices:\n  hsm: { adapter: pkcs11, driver: simulated, state: state/${place} }\n`);
    this.devices = devices;
    await this.summaryAt('application', 'change.yaml', '--override', 'an application asks no gate');
    this.devices = 'devices.yaml';
  }

  /** Maps the names of the files with this ending to their content. */
  files(ending: string): Readonly<Record<string, string>> {
    const names = readdirSync(this.folder).filter((name) => name.endsWith(ending));
    return Object.fromEntries(names.map((name) => [name, readFileSync(join(this.folder, name), 'latin1')]));
  }
}
