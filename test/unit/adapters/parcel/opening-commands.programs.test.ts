import { execFileSync } from 'node:child_process';
import { constants, createCipheriv, createHash, generateKeyPairSync, publicEncrypt, randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type PackedKey, writeKeyFile } from '../../../../src/adapters/parcel/key-file.ts';
import { openingCommands } from '../../../../src/adapters/parcel/opening-commands.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const custodian = generateKeyPairSync('rsa', { modulusLength: 2048 });

const oaep = (data: Uint8Array, oaepHash: string): Buffer =>
  publicEncrypt({ key: custodian.publicKey, padding: constants.RSA_PKCS1_OAEP_PADDING, oaepHash }, data);

/** What an HSM does for CKM_RSA_AES_KEY_WRAP. */
function hybrid(data: Uint8Array, hash: string): Buffer {
  const aes = randomBytes(32);
  const cipher = createCipheriv('id-aes256-wrap-pad', aes, Buffer.from('a65959a6', 'hex'));
  return Buffer.concat([oaep(aes, hash), cipher.update(data), cipher.final()]);
}

const packed = (mechanism: PackedKey['mechanism'], wrapped: Uint8Array): PackedKey => ({
  class: mechanism.startsWith('rsa-oaep') ? 'secret' : 'private',
  key: { type: mechanism.startsWith('rsa-oaep') ? 'aes' : 'ec', bits: 256, label: '', id: '01', attributes: {} },
  mechanism,
  wrapped,
  wrappingBytes: 256,
  address: createHash('sha256')
    .update(custodian.publicKey.export({ type: 'spki', format: 'der' }))
    .digest('hex'),
  publicKey: null,
  certificates: [],
  issuers: [],
  sealed: null,
  fingerprint: null,
  salt: null,
  kcv: null,
});

describe('the commands for a custodian', () => {
  let folder = '';
  beforeEach(() => {
    folder = temporaryFolder();
    writeFileSync(join(folder, 'PRIVATE_KEY.pem'), custodian.privateKey.export({ type: 'pkcs8', format: 'pem' }));
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  /** Runs the commands as they stand in the README. */
  function open(key: PackedKey, changed: (text: string) => string = (text) => text): Buffer {
    writeFileSync(join(folder, 'FILE.wrap'), changed(writeKeyFile(key)));
    execFileSync('sh', ['-e'], { cwd: folder, input: openingCommands(key.mechanism), stdio: 'pipe' });
    return readFileSync(join(folder, 'key.bin'));
  }

  it('open an AES-256 key', () => {
    const key = randomBytes(32);
    expect(open(packed('rsa-oaep-sha1', oaep(key, 'sha1')))).toEqual(key);
    expect(open(packed('rsa-oaep-sha256', oaep(key, 'sha256')))).toEqual(key);
    expect(open(packed('rsa-oaep-sha256', oaep(key, 'sha256')), (text) => text.replaceAll('\n', '\r\n'))).toEqual(key);
  });

  it('open a P-256 key, which openssl can read', () => {
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const der = privateKey.export({ type: 'pkcs8', format: 'der' });
    expect(open(packed('rsa-aes-kwp-sha1', hybrid(der, 'sha1')))).toEqual(der);
    expect(open(packed('rsa-aes-kwp-sha256', hybrid(der, 'sha256')))).toEqual(der);
    const [, convert = ''] = /^# (openssl pkey .*)$/m.exec(openingCommands('rsa-aes-kwp-sha256')) ?? [];
    execFileSync('sh', ['-c', convert], { cwd: folder });
    expect(readFileSync(join(folder, 'key.pem'), 'utf8')).toBe(privateKey.export({ type: 'pkcs8', format: 'pem' }));
  });
});
