/**
 * Encrypted files whose keys are on two SoftHSM tokens. The test knows the values of the keys, because it has created
 * them.
 */
import { randomBytes } from 'node:crypto';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from '../cli/built-cli.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../modules/softhsm.ts';
import { TokenOracle, type WantedKey } from '../modules/token-oracle.ts';
import { temporaryFolder } from '../runner/temporary-folder.ts';
import { EncryptedFiles } from './encrypted-files.ts';

const PIN = 'pin-48151623';

/** An odd number of one bits in each byte, as some modules demand of DES keys. */
const withParity = (key: Buffer): Buffer =>
  Buffer.from(key.map((byte) => (byte & 0xfe) | (1 ^ (((byte >> 1).toString(2).split('1').length - 1) % 2))));

export class DataFixture extends EncryptedFiles {
  readonly env: Readonly<Record<string, string>>;

  constructor() {
    super(temporaryFolder());
    const dir = join(this.dir, 'softhsm');
    const soft = makeSoftHsmToken({ dir, label: 'old', pin: PIN });
    makeSoftHsmToken({ dir, label: 'new', pin: PIN });
    useSoftHsm(soft);
    this.env = { SOFTHSM2_CONF: soft.conf, PIN };
    const token = (name: string) =>
      `{ adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${name}, pin: { env: PIN } }`;
    const devices = `devices:\n  source: ${token('old')}\n  target: ${token('new')}\n`;
    writeFileSync(join(this.dir, 'devices.yaml'), devices, { mode: 0o600 });
    for (const name of ['reencrypt-data.yaml', 'commit-data.yaml'])
      copyFileSync(join(REPOSITORY, 'playbooks', name), join(this.dir, name));
    this.addKey('aes', 'aes');
    this.addKey('des3', 'des3');
  }

  /** Puts a key and its successor on the tokens. `usage` is that of the successor. */
  addKey(label: string, type: 'aes' | 'des3', usage: WantedKey['usage'] = ['encrypt', 'decrypt']): void {
    const id = Buffer.from([this.keys.size + 1]);
    const value = () => (type === 'aes' ? randomBytes(32) : withParity(randomBytes(24)));
    const values = { old: value(), new: value() };
    this.keys.set(label, values);
    for (const side of ['old', 'new'] as const) {
      const oracle = new TokenOracle(SOFTHSM_MODULE, side, PIN);
      const uses = side === 'old' ? (['encrypt', 'decrypt'] as const) : usage;
      oracle.make({ type, label, id, extractable: false, usage: uses, value: values[side] });
      oracle.close();
    }
  }
}
