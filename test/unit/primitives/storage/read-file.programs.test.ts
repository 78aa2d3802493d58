import { execFileSync } from 'node:child_process';
import { createPrivateKey, createPublicKey, generateKeyPairSync } from 'node:crypto';
import { chmodSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { isPlanFile, readPlanFile } from '../../../../src/plan/saved/plan-file.ts';
import { loadDevicesFile } from '../../../../src/playbook/devices-file.ts';
import { loadPlaybook } from '../../../../src/playbook/parse-playbook.ts';
import { resolveSecret } from '../../../../src/playbook/resolve-secret.ts';
import { pemFrom, readRegularFile } from '../../../../src/primitives/storage/read-file.ts';
import { act } from '../../../support/files/file-actions.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

let folder: string;
let pipe: string;
beforeAll(() => {
  folder = temporaryFolder();
  pipe = join(folder, 'pipe');
  execFileSync('mkfifo', ['-m', '600', pipe]);
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('a named pipe is refused without waiting', () => {
  const ports = { env: {}, prompt: () => Promise.reject(new Error('nobody is asked')) };
  test.each<[string, (path: string) => unknown]>([
    ['as a playbook', (path) => loadPlaybook(path, {})],
    ['as a playbook or plan file', isPlanFile],
    ['as a plan file', readPlanFile],
    ['as a devices file', (path) => loadDevicesFile({ path, adapters: {} })],
    ['as a secret file', (file) => resolveSecret({ file }, ports)],
    ['as a wrapped key', (path) => act('read', { path, as: 'wrapped-key' })],
  ])('%s', async (_name, read) => {
    await expect((async () => read(pipe))()).rejects.toMatchObject({
      code: 'file-unreadable',
      message: expect.stringMatching(/pipe.*not a regular file/),
    });
  });

  test("as an approver's public key", () => {
    const devices = join(folder, 'devices.yaml');
    writeFileSync(devices, `devices: {}\napprovers: { ada: { public-key: ${pipe} } }\n`);
    chmodSync(devices, 0o600);
    expect(() => loadDevicesFile({ path: devices, adapters: {} })).toThrow(
      expect.objectContaining({
        diagnostics: [expect.objectContaining({ message: expect.stringContaining('cannot be read') })],
      }),
    );
  });
});

test('a device that never ends is refused', () => {
  expect(() => readRegularFile('/dev/zero')).toThrow(expect.objectContaining({ code: 'not a regular file' }));
});

test('readRegularFile reads one byte more than the limit if a file is too large', () => {
  const path = join(folder, 'large');
  writeFileSync(path, Buffer.alloc(200_000, 7));
  expect(readRegularFile(path, 100_000)).toEqual(Buffer.alloc(100_001, 7));
  expect(readRegularFile(path, 200_000)).toEqual(Buffer.alloc(200_000, 7));
});

describe('a public key is read although a program has changed its text', () => {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const pem = publicKey.export({ type: 'spki', format: 'pem' }).toString();
  const der = publicKey.export({ type: 'spki', format: 'der' });
  test.each<[string, string | Buffer]>([
    ['UTF-16 with a byte order mark', Buffer.from(`\ufeff${pem}`, 'utf16le')],
    ['UTF-8 with a byte order mark', `\ufeff${pem}`],
    ['carriage returns as line ends', pem.replaceAll('\n', '\r')],
    ['indented lines after other text', `Operations's key:\n${pem.replaceAll(/^/gm, '    ')}`],
    ['everything in one line', pem.replaceAll('\n', ' ')],
    ['a string of JSON', JSON.stringify({ key: pem })],
    ['base64 without a frame', der.toString('base64')],
    ['DER', der],
  ])('%s', (_what, content) => {
    const read = createPublicKey(pemFrom(Buffer.from(content as string)));
    expect(read.export({ type: 'spki', format: 'der' })).toEqual(der);
  });

  test.each(['ecdsa', 'rsa'])('a line of ssh-keygen: %s', (type) => {
    const file = join(folder, type);
    execFileSync('ssh-keygen', ['-q', '-t', type, '-N', '', '-m', 'PKCS8', '-f', file]);
    const read = createPublicKey(pemFrom(readFileSync(`${file}.pub`)));
    expect(read.equals(createPublicKey(readFileSync(file)))).toBe(true);
    expect(pemFrom(Buffer.from('ssh-rsa AAAA name'))).toBe('ssh-rsa AAAA name');
  });

  test('DER of other kinds: PKCS#1, a certificate, and private keys, which must be recognised as such', () => {
    const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
    const pkcs1 = rsa.publicKey.export({ type: 'pkcs1', format: 'der' });
    expect(createPublicKey(pemFrom(pkcs1)).equals(rsa.publicKey)).toBe(true);
    const key = join(folder, 'key.pem');
    writeFileSync(key, rsa.privateKey.export({ type: 'pkcs8', format: 'pem' }));
    const certificate = execFileSync('openssl', ['req', '-x509', '-key', key, '-subj', '/CN=x', '-outform', 'DER']);
    expect(createPublicKey(pemFrom(certificate)).equals(rsa.publicKey)).toBe(true);
    for (const type of ['pkcs1', 'pkcs8'] as const)
      expect(createPrivateKey(pemFrom(rsa.privateKey.export({ type, format: 'der' }))).type).toBe('private');
    expect(createPrivateKey(pemFrom(privateKey.export({ type: 'sec1', format: 'der' }))).type).toBe('private');
  });

  test.each(['\n', '\r\n', '\r'])('an encrypted private key keeps its headers (line end %j)', (lineEnd) => {
    const options = { type: 'sec1', format: 'pem', cipher: 'aes-128-cbc', passphrase: 'x' } as const;
    const text = privateKey.export(options).toString().replaceAll('\n', lineEnd);
    expect(text).toContain('DEK-Info');
    expect(createPrivateKey({ key: pemFrom(Buffer.from(text)), passphrase: 'x' }).type).toBe('private');
  });

  test('other content stays as it is, so that the reader can refuse it', () => {
    expect(pemFrom(Buffer.from('no key'))).toBe('no key');
  });
});
