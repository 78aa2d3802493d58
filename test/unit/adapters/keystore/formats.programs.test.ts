/** Key files as secret stores, ssh-keygen and other programs give them out, and the formats that stay unread. */
import { execFileSync, execSync } from 'node:child_process';
import { createHmac, createPrivateKey, createPublicKey, pbkdf2Sync, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { keysOf } from '../../../../src/adapters/keystore/file-keys.ts';
import { readKeystore } from '../../../../src/adapters/keystore/read-keystore.ts';
import { contentOf, derElement, derInteger, elementsOf, TAG } from '../../../../src/primitives/encoding/der.ts';
import { pemBlock } from '../../../../src/primitives/encoding/pem.ts';
import type { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import { usesIn } from '../../../../src/primitives/keys/key-record.ts';
import { keystoreFolder, PASSWORD, writeCertifiedKeys } from '../../../support/files/keystore-files.ts';

const folder = keystoreFolder();
const { openssl, read, write, path } = folder;
writeCertifiedKeys(folder);
const pkcs12 = openssl(`pkcs12 -export -inkey ec.pem -in ec.crt -name web -passout pass:${PASSWORD}`);
const [ec, rsa] = [createPrivateKey(read('ec.pem')), createPrivateKey(read('rsa.pem'))];

const open = (content: string | Uint8Array, password = PASSWORD) =>
  readKeystore(write('store', content), { store: password, keys: [password] });
const keyIn = async (content: string | Uint8Array) => (await open(content)).entries[0]?.material;
const refusalOf = (content: string | Uint8Array) =>
  open(content).then(
    () => expect.unreachable(),
    (error: KeyferryError) => error,
  );
const hex = (text: string): Buffer => Buffer.from(text, 'hex');
const sequence = (...parts: Uint8Array[]) => derElement(TAG.SEQUENCE, ...parts);

describe('PKCS#12', () => {
  const base64 = pkcs12.toString('base64');

  it.each([
    ['base64', base64],
    ['lines of base64 in UTF-16', Buffer.from(`\ufeff${base64.replaceAll(/.{64}/g, '$&\r\n')}`, 'utf16le')],
    ['a JSON string', `"${base64}"\n`],
    ['a PEM block', pemBlock('PKCS12', pkcs12)],
    ['the PEM block of certutil', pemBlock('CERTIFICATE', pkcs12)],
    ['a file with a line end and padding', Buffer.concat([pkcs12, hex('0d0a0000')])],
  ])('is read from %s', async (_form, content) => {
    const { entries, others } = await open(content);
    expect([entries[0]?.material.equals(ec), others]).toEqual([true, []]);
  });

  it('keeps other bytes after its end as an object that a check counts', async () => {
    const { entries, others } = await open(Buffer.concat([pkcs12, pkcs12]));
    expect([entries.length, others[0]?.label, others[0]?.content.export()]).toEqual([1, 'bytes after the end', pkcs12]);
  });

  /** RFC 9579, with HMAC-SHA-512 in PBKDF2 and HMAC-SHA-256 as the MAC. OpenSSL writes it only from 3.4 on. */
  function withPbmac1(keyBytes: number): Uint8Array {
    const [version = pkcs12, safe = pkcs12] = elementsOf(pkcs12);
    const content = contentOf(contentOf(elementsOf(safe)[1] ?? safe));
    const salt = randomBytes(8);
    const octets = (bytes: Uint8Array) => derElement(TAG.OCTET_STRING, bytes);
    const mac = createHmac('sha256', pbkdf2Sync(PASSWORD, salt, 100, keyBytes, 'sha512'))
      .update(content)
      .digest();
    const hmac = (last: string) => sequence(hex(`06082a864886f70d02${last}0500`));
    const numbers = [100, keyBytes].map((number) => derInteger(Uint8Array.of(number)));
    const kdf = sequence(hex('06092a864886f70d01050c'), sequence(octets(salt), ...numbers, hmac('0b')));
    const algorithm = sequence(hex('06092a864886f70d01050e'), sequence(kdf, hmac('09')));
    return sequence(version, safe, sequence(sequence(algorithm, octets(mac)), octets(Buffer.from('NOT USED'))));
  }

  it('checks PBMAC1', async () => {
    const bytes = Buffer.from(withPbmac1(32));
    expect((await keyIn(bytes))?.equals(ec)).toBe(true);
    await expect(open(bytes, 'wrong')).rejects.toMatchObject({ code: 'credentials-refused' });
    bytes.writeUInt8(bytes.readUInt8(300) ^ 1, 300);
    await expect(open(bytes)).rejects.toThrow('does not match its checksum');
    await expect(open(withPbmac1(1))).rejects.toThrow('PBMAC1 without a key length of 20 to 512 bytes');
  });
});

describe('OpenSSH', () => {
  function generated(options: string, password: string): string {
    const file = path(randomBytes(8).toString('hex'));
    execFileSync('ssh-keygen', ['-q', '-a', '1', '-N', password, '-f', file, ...options.split(' ')]);
    return file;
  }
  const contentIn = (file: string): Buffer => read(file.slice(folder.dir.length));

  it.each([
    ['-t ed25519', ''],
    ['-t ed25519', 'pässwörd'],
    ['-t rsa -b 1024', PASSWORD],
    ['-t ecdsa -b 256 -Z aes128-cbc', PASSWORD],
    ['-t ecdsa -b 384 -Z aes256-gcm@openssh.com', PASSWORD],
    ['-t ecdsa -b 521 -Z 3des-cbc', PASSWORD],
  ])('reads the key of ssh-keygen %s with the passphrase "%s"', async (options, password) => {
    const file = generated(options, password);
    const [entry] = (await open(contentIn(file), password)).entries;
    const { n, x } = createPublicKey(entry?.material ?? '').export({ format: 'jwk' });
    const stated = Buffer.from(String(contentIn(`${file}.pub`)).split(' ')[1] ?? '', 'base64');
    expect([stated.includes(Buffer.from(n ?? x ?? 'none', 'base64url')), entry?.isEncrypted]).toEqual([
      true,
      password !== '',
    ]);
    for (const wrong of password === '' ? [] : ['', 'wrong'])
      await expect(open(contentIn(file), wrong)).rejects.toMatchObject({ code: 'credentials-refused' });
  });

  it('refuses a key with a changed byte', async () => {
    const bytes = Buffer.from(String(contentIn(generated('-t ed25519 -C x', ''))).replaceAll(/-----.*/g, ''), 'base64');
    const seed = bytes.lastIndexOf(hex('00000040')) + 4;
    bytes.writeUInt8(bytes.readUInt8(seed) ^ 1, seed);
    await expect(open(pemBlock('OPENSSH PRIVATE KEY', bytes))).rejects.toThrow('does not belong to its public key');
  });

  it('gives advice that works for ChaCha20', async () => {
    const file = generated('-t ed25519 -Z chacha20-poly1305@openssh.com', PASSWORD);
    const [command] = /ssh-keygen .*/.exec((await refusalOf(contentIn(file))).hint ?? '') ?? ['false'];
    execSync(`${command.replace('COPY', file)} -a 1 -P ${PASSWORD} -N ${PASSWORD}`);
    expect((await keyIn(contentIn(file)))?.asymmetricKeyType).toBe('ed25519');
  });
});

describe('JWK', () => {
  const jwk = rsa.export({ format: 'jwk' });
  const without = (names: string, more = {}): string =>
    JSON.stringify({ ...jwk, ...Object.fromEntries(names.split(' ').map((name) => [name, undefined])), ...more });

  it.each(['dp dq qi', 'qi', 'p dp dq qi', 'p q dp dq qi'])('completes an RSA key without %s', async (names) => {
    expect((await keyIn(without(names)))?.export({ format: 'jwk' })).toEqual(jwk);
  });

  it('refuses a short RSA key whose numbers do not fit or are huge', async () => {
    await expect(open(without('p q dp dq qi', { d: jwk.dp }))).rejects.toThrow('do not give two primes');
    await expect(open(without('dp dq qi', { d: jwk.dp }))).rejects.toThrow('is damaged');
    await expect(open(without('p', { n: 'x'.repeat(100_000) }))).rejects.toThrow('more than 16,384 bits');
  });

  it.each([{ use: 'enc' }, { alg: 'RSA-OAEP-256' }])('lets an RSA key with %o unwrap', async (more) => {
    const [key] = keysOf(await open(JSON.stringify({ ...jwk, ...more })));
    expect(key && usesIn(key.attributes)).toEqual(['decrypt', 'unwrap']);
  });
});

describe('a sound file is not called damaged', () => {
  it('reads PEM with every label of RFC 7468', async () => {
    const { entries, others } = await open(`${read('ec.pem')}${pemBlock('X9.42 DH PARAMETERS', sequence())}`);
    expect([entries.length, others.map(({ label }) => label)]).toEqual([1, ['X9.42 DH PARAMETERS']]);
  });

  it('tells an unknown algorithm from damage', async () => {
    const unknown = sequence(hex('020100'), sequence(hex('06032a0304')), hex('040100'));
    for (const content of [pemBlock('PRIVATE KEY', unknown), '{"kty":"EC","crv":"BP-256","d":"AA"}'])
      await expect(open(content)).rejects.toThrow('whose algorithm or curve Node.js does not know');
    const cut = rsa.export({ type: 'pkcs8', format: 'der' }).subarray(0, 500);
    await expect(open(pemBlock('PRIVATE KEY', cut))).rejects.toThrow('is damaged');
    await expect(open(Buffer.from(sequence(hex('0403ffffff'))))).rejects.toThrow('is not PKCS#12');
  });

  const salted = `00000014${'ab'.repeat(20)}00000500`;
  it.each([
    ['a BCFKS file', hex(`308201003081f0306406092a864886f70d01050d${'ff'.repeat(99)}`), '-srcstoretype BCFKS'],
    ['a BKS file', hex(`00000002${salted}040003${'61'.repeat(99)}`), '-srcstoretype BKS'],
    ['an UBER file', hex(`00000002${salted}${'9c'.repeat(99)}`), '-srcstoretype UBER'],
    ['a key database (KDB)', hex(`37480402${'00'.repeat(99)}`), 'gsk8capicmd_64 -cert -export'],
    ['a JCEKS file, which only Java can read, in base64', hex('cececece00000002').toString('base64'), 'Decode it'],
    ['an encrypted JWK', 'eyJhbGciOiJkaXIifQ..aXY.dGV4dA.dGFn\n', 'Decrypt it'],
    ['a key file of PuTTY', 'PuTTY-User-Key-File-3: ssh-ed25519\n', 'PuTTYgen'],
  ])('names %s', async (name, content, advice) => {
    const { message, hint } = await refusalOf(content);
    expect([message, hint]).toEqual([expect.stringContaining(`is ${name}`), expect.stringContaining(advice)]);
  });

  it.each(['COSIGN', 'SIGSTORE'])('names the key file of cosign (%s), which OpenSSL cannot convert', async (type) => {
    const { message, hint } = await refusalOf(pemBlock(`ENCRYPTED ${type} PRIVATE KEY`, Buffer.from('{"kdf":{}}')));
    expect([message, hint]).toEqual([expect.stringContaining("cosign's own"), expect.stringContaining('a new key')]);
  });

  it('names PVK, with a command that converts it', async () => {
    const pvk = openssl(`rsa -in rsa.pem -outform PVK -provider default -provider legacy -passout pass:${PASSWORD}`);
    const [command] = /openssl .*/.exec((await refusalOf(pvk)).hint ?? '') ?? ['false'];
    execSync(`${command} -passin pass:${PASSWORD} -passout pass:${PASSWORD}`, { stdio: 'pipe' });
    expect((await keyIn(read('store.pem')))?.equals(rsa)).toBe(true);
  });
});
