/** A migration from a simulated YubiHSM to a served AWS KMS, with `spare` as its escrow. */
import { MigrationFixture, simulated } from '../migration/migration-fixture.ts';
import { asAdministrator, type NewKey } from '../yubihsm/working-keys.ts';
import type { ServedTarget } from './served-target.ts';

/** Such a key has no check value, because it may not encrypt with ECB. */
export const aCipher = (label: string, id: number): NewKey => [
  'generate-symmetric-key',
  { id, label, algorithm: 'aes256', can: ['encrypt-cbc', 'decrypt-cbc', 'exportable-under-wrap'] },
];

export class YubiHsmToKms extends MigrationFixture {
  constructor(kms: ServedTarget) {
    super(simulated('source', 'yubihsm') + kms.entry + simulated('spare', 'pkcs11'));
    this.list(null);
  }

  async generate(...keys: readonly NewKey[]): Promise<this> {
    await asAdministrator(this, async (client) => {
      for (const [command, key] of keys) await client.create(command, key);
    });
    return this;
  }

  /** Describes the migration with this list of keys, or without one. */
  list(csv: string | null, lines = ''): void {
    if (csv !== null) this.write('keys.csv', `${csv}\n`);
    const inputs = `inputs: { elsewhere: "nothing, says Operations"${lines.includes('escrow') ? ', wrapping_bits: 2048' : ''} }`;
    this.describe([csv === null ? '' : 'keys: keys.csv', inputs, lines].join('\n'));
  }

  /** Runs `migrate`, and returns its screen in one line. */
  async screen(...args: readonly string[]): Promise<string> {
    const { stdout, stderr } = await this.keyferry('migrate', '--yes', '--allow-plaintext', ...args);
    return `${stdout}${stderr}`.replaceAll(/\s+/g, ' ');
  }

  async mapping(): Promise<readonly Record<string, string>[]> {
    const { stdout } = await this.keyferry('report', '--all', '--format', 'mapping', '--json');
    const rows: Record<string, string>[] = JSON.parse(stdout).keys;
    return rows.sort((one, other) => String(one.label).localeCompare(String(other.label)));
  }
}
