/** The two sites of a handover. London calls the folder `target`, so that it stands where a connected HSM would. */
import { cpSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { newList, RECEIPT, sha256Of } from '../../src/adapters/parcel/contents.ts';
import { signatureOf } from '../../src/adapters/parcel/list-signature.ts';
import { screenOf } from '../support/files/listed-data.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { signFile } from '../support/migration/sign-file.ts';

const folderEntry = (name: string, path: string, more: string): string =>
  `  ${name}: { adapter: parcel, driver: folder, path: ${path}, ${more} }\n`;

export const stateOf = ({ dir }: MigrationFixture, device: string): string => join(dir, 'simulated', device);

/** Returns Berlin with an open handover. Generating its key pair is slow, so tests should share it. */
export async function openedHandover(target = simulated('target', 'pkcs11')): Promise<MigrationFixture> {
  const devices = simulated('source', 'pkcs11') + target + folderEntry('parcel', 'stick', 'signing-key: admin1.key');
  const berlin = new MigrationFixture(devices);
  await openHandover(berlin);
  return berlin;
}

export async function openHandover(berlin: MigrationFixture): Promise<void> {
  mkdirSync(join(berlin.dir, 'stick'), { mode: 0o700 });
  const screen = await screenOf(berlin, 'run', 'handover-1-open', '-i', 'name=h', '-i', 'folder=stick', '--yes');
  berlin.write('fingerprint.txt', /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/.exec(screen)?.[0] ?? screen);
}

export class TwoSites {
  readonly london: MigrationFixture;
  readonly berlin: MigrationFixture;
  readonly stick: string;

  constructor(berlin: MigrationFixture) {
    this.berlin = berlin;
    this.stick = join(berlin.dir, 'stick');
    const folder = folderEntry('target', this.stick, 'signing-key: admin1.key, signed-by: [berlin.pem]');
    this.london = new MigrationFixture(simulated('source', 'pkcs11') + folder + simulated('spare', 'pkcs11'));
    cpSync(join(berlin.dir, 'admin1.pem'), join(this.london.dir, 'berlin.pem'));
    cpSync(join(this.london.dir, 'admin1.pem'), join(berlin.dir, 'london.pem'));
    const devices = readFileSync(join(berlin.dir, 'devices.yaml'), 'utf8');
    berlin.write('devices.yaml', devices.replace('admin1.key }', 'admin1.key, signed-by: [london.pem] }'));
  }

  async pack(): Promise<void> {
    const input = `fingerprint=${readFileSync(join(this.berlin.dir, 'fingerprint.txt'), 'utf8')}`;
    await this.london.json(0, 'run', 'handover-2-pack', '--device', 'parcel=target', '-i', input, '--yes');
  }

  async handOver(...options: readonly string[]): Promise<void> {
    await this.pack();
    await this.berlin.json(0, 'run', 'handover-3-unpack', '-i', 'name=h', '--yes', ...options);
  }

  async ask(): Promise<void> {
    await this.london.json(0, 'run', 'handover-6-ask', '--device', 'parcel=target', '--yes');
  }

  async answer(): Promise<void> {
    await this.berlin.json(0, 'run', 'handover-7-answer', '--yes');
  }

  check(...options: readonly string[]): Promise<string> {
    return screenOf(this.london, 'check', 'source', 'target', '--items', ...options);
  }

  /** Changes the text of the receipts, and signs them as Berlin. */
  rewriteReceipts(change: (text: string) => string): void {
    const files = new Map<string, string>();
    for (const name of readdirSync(this.stick).filter((each) => each.endsWith(RECEIPT))) {
      const text = change(readFileSync(join(this.stick, name), 'utf8'));
      this.berlin.write(`stick/${name}`, text);
      files.set(name, sha256Of(text));
    }
    const { name, text } = newList(files);
    this.berlin.write(`stick/${name}`, text);
    signFile(this.berlin.dir, { key: 'admin1.key', file: `stick/${name}`, signature: `stick/${signatureOf(name)}` });
  }
}
