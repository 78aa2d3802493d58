/**
 * Opens the listed files through the devices that stay, as an application does. It uses no bytes of a key, so it
 * notices a device that has the key and lacks the algorithm.
 */
import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { CKG, CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import { CryptokiError, type Mechanism } from '../../src/adapters/pkcs11/module/cryptoki.ts';
import { openKmsService } from '../../src/simulators/kms/kms-service.ts';
import { TransitEngine } from '../../src/simulators/vault/transit-engine.ts';
import { oaep } from '../support/pkcs11/cryptoki-module.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';
import { inHsm, type TokenKind } from './device-keys.ts';
import type { Device, Fixture } from './fixture.ts';
import { type Encryption, type FileName, listedEncryptions } from './listed-files.ts';
import { type Change, destroyedBy, listedFiles } from './oracle.ts';
import { KMS_PLACE } from './stores.ts';
import { decryptInYubiHsm } from './yubihsm-keys.ts';

interface Ciphertext extends Encryption {
  readonly label: string;
  readonly bytes: Buffer;
}

export async function unopenedFiles(fixture: Fixture, change: Change): Promise<readonly string[]> {
  const { before, after } = change;
  const problems: string[] = [];
  for (const name of destroyedBy(change).length === 0 ? [] : listedFiles(fixture)) {
    const isLostAlready = (before.files.get(name)?.inPlace ?? []).length === 0;
    const hasOldKey = after.files.get(name)?.anyVersion.some((key) => after.source.includes(key));
    if (isLostAlready || hasOldKey) continue;
    if (!(await opens(fixture, 'target', name)) && !(await opens(fixture, 'spare', name)))
      problems.push(`No device that stays decrypts ${name}.`);
  }
  return problems;
}

async function opens(fixture: Fixture, device: Device, name: FileName): Promise<boolean> {
  const state = fixture.path(fixture.site, fixture.nameOf(device));
  if (!existsSync(state)) return false;
  // The calls go to a copy of the device, so that no audit log shows them.
  const dir = temporaryFolder();
  try {
    cpSync(state, dir, { recursive: true });
    const bytes = readFileSync(fixture.path(fixture.site, name));
    for (const { label } of fixture.read(device).keys)
      for (const encryption of listedEncryptions(fixture.path(fixture.site), name))
        for (const plain of await decryptOn(fixture, device, dir, { ...encryption, label, bytes })) {
          const padding = encryption.algorithm === 'aes-cbc' ? (plain.at(-1) ?? 0) : 0;
          if (plain.toString('utf8', 0, plain.length - padding) === fixture.history.contents.get(name)) return true;
        }
    return false;
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** Returns the result of each key with the label that does not refuse. The padding of CBC stays. */
async function decryptOn(fixture: Fixture, device: Device, dir: string, text: Ciphertext): Promise<readonly Buffer[]> {
  const kind = fixture.kindOf(device);
  if (kind === 'vault') return inVault(dir, text);
  if (kind === 'kms') return await inKms(dir, text, fixture.history.now);
  if (kind === 'yubihsm') return text.algorithm.startsWith('aes-cbc') ? await decryptInYubiHsm(dir, text) : [];
  if (kind === 'keystore') return [];
  return await decryptInToken(dir, fixture.isFips(device) ? 'fips-cloudhsm' : kind, text);
}

function mechanismOf({ algorithm, iv }: Encryption): Mechanism | undefined {
  const value = Buffer.from(iv, 'hex');
  const cbc = { type: CKM.AES_CBC, parameter: { kind: 'bytes', value } } as const;
  const mechanisms: Readonly<Record<string, Mechanism>> = {
    'aes-cbc': cbc,
    'aes-cbc-nopad': cbc,
    'aes-gcm': { type: CKM.AES_GCM, parameter: { kind: 'gcm', iv: value, aad: Buffer.alloc(0), tagBits: 128 } },
    'rsa-pkcs1': { type: CKM.RSA_PKCS },
    'rsa-oaep-sha1': oaep(),
    'rsa-oaep-sha256': oaep(CKM.SHA256, CKG.MGF1_SHA256),
  };
  return mechanisms[algorithm];
}

export async function decryptInToken(dir: string, kind: TokenKind, text: Ciphertext): Promise<readonly Buffer[]> {
  const mechanism = mechanismOf(text);
  if (mechanism === undefined) return [];
  const results: Buffer[] = [];
  const decrypt: Parameters<typeof inHsm>[1] = async ({ module, session }) => {
    for (const key of await module.findObjects(session, template({ LABEL: text.label }))) {
      try {
        results.push(Buffer.from(await module.decrypt(session, mechanism, key, text.bytes)));
      } catch (error) {
        if (!(error instanceof CryptokiError)) throw error;
      }
    }
  };
  await inHsm(dir, decrypt, kind);
  return results;
}

function inVault(dir: string, { label, bytes }: Ciphertext): readonly Buffer[] {
  const engine = new TransitEngine(dir);
  try {
    const { status, body } = engine.respond({
      method: 'POST',
      path: `transit/decrypt/${label}`,
      body: { ciphertext: bytes.toString() },
    });
    return status === 200 ? [Buffer.from((body as { data: { plaintext: string } }).data.plaintext, 'base64')] : [];
  } finally {
    engine.close();
  }
}

async function inKms(stateDir: string, { bytes }: Ciphertext, now: number): Promise<readonly Buffer[]> {
  const service = await openKmsService({ ...KMS_PLACE, stateDir, signatures: 'off', clock: () => now });
  try {
    const { status, body } = await service.respond({
      method: 'POST',
      path: '/',
      headers: { 'x-amz-target': 'TrentService.Decrypt', 'content-type': 'application/x-amz-json-1.1' },
      body: Buffer.from(JSON.stringify({ CiphertextBlob: bytes.toString('base64') })),
    });
    return status === 200 ? [Buffer.from(JSON.parse(Buffer.from(body).toString()).Plaintext, 'base64')] : [];
  } finally {
    await service.close();
  }
}
