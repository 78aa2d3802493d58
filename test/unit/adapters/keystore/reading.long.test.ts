/** Reads files that OpenSSL and NSS write. The files of keytool are in keystore-softhsm.long.test.ts. */
import { execFileSync } from 'node:child_process';
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto';
import { chmodSync, mkdirSync, truncateSync } from 'node:fs';
import { beforeAll, describe, expect, it } from 'vitest';
import { Keystore } from '../../../../src/adapters/keystore/keystore.ts';
import { readKeystore } from '../../../../src/adapters/keystore/read-keystore.ts';
import { derElement, derInteger, TAG } from '../../../../src/primitives/encoding/der.ts';
import { pemBlock } from '../../../../src/primitives/encoding/pem.ts';
import { labelHex, usesIn } from '../../../../src/primitives/keys/key-record.ts';
import { keystoreFolder, PASSWORD, writeCertifiedKeys } from '../../../support/files/keystore-files.ts';

const folder = keystoreFolder();
const { openssl, read, write } = folder;
beforeAll(() => writeCertifiedKeys(folder));

const openFile = async (path: string, password = PASSWORD) =>
  new Keystore(await readKeystore(path, { store: password, keys: [password] }));
const open = (content: string | Uint8Array, password?: string) => openFile(write('store.bin', content), password);
const keysIn = async (content: string | Uint8Array) => await (await open(content)).keys();
const derOf = (name: string) => new X509Certificate(read(name)).raw;
const jwkOf = (name: string) => createPrivateKey(read(name)).export({ format: 'jwk' });
const ed25519 = () => createPrivateKey(openssl('genpkey -algorithm ed25519')).export({ format: 'jwk' });
const oct = (bytes: number, more = {}) => ({ kty: 'oct', k: randomBytes(bytes).toString('base64url'), ...more });
const pkcs12 = (options = '', password = PASSWORD) =>
  openssl(`pkcs12 -export -inkey ec.pem -in ec.crt -certfile ca.crt -name wéb -passout pass:${password}${options}`);

async function expectEcKey(store: Keystore, label?: string): Promise<void> {
  const [key, ...others] = await store.keys();
  expect([key?.material.equals(createPrivateKey(read('ec.pem'))), others]).toEqual([true, []]);
  if (key === undefined || label === undefined) return;
  expect(key).toMatchObject({ label, type: 'ec', curve: 'P-256' });
  expect(store.chains.of(key)).toMatchObject({
    certificates: [{ der: derOf('ec.crt'), label: labelHex(label) }],
    issuers: [{ der: derOf('ca.crt') }],
  });
}

describe('PKCS#12', () => {
  it.each([
    ['', PASSWORD],
    [' -legacy', PASSWORD],
    ['', 'pässwörd-🔑'],
    [' -legacy', 'pässwörd-🔑'],
    ['', ''],
    [' -legacy', ''],
    [' -nomac', PASSWORD],
    [' -macalg sha224', PASSWORD],
    [' -macalg sha512 -keypbe NONE -certpbe NONE', PASSWORD],
    [' -legacy -keypbe PBE-SHA1-2DES -certpbe PBE-SHA1-RC2-128 -nomaciter', PASSWORD],
  ])('reads the key and its chain: options "%s", password "%s"', async (options, password) => {
    await expectEcKey(await open(pkcs12(options, password), password), 'wéb');
  });

  it('gives the name of the key only to the certificate of its entry', async () => {
    openssl('req -x509 -new -key ec.pem -subj /CN=wéb -utf8 -out earlier.crt');
    const store = await open(pkcs12(' -certfile earlier.crt'));
    const [key] = await store.keys();
    const [own, earlier] = key === undefined ? [] : store.chains.of(key).certificates;
    expect(own).toEqual({ der: derOf('ec.crt'), label: labelHex('wéb') });
    expect(earlier).toMatchObject({ der: derOf('earlier.crt'), id: expect.any(String), keepsName: true });
    expect([earlier?.label === own?.label, earlier?.id === key?.id]).toEqual([false, false]);
  });

  it('reads the indefinite lengths that NSS writes', async () => {
    write('for-nss.p12', pkcs12());
    mkdirSync(folder.path('nss'));
    const nss = (program: string, line: string) =>
      execFileSync(program, `-d sql:nss ${line}`.split(' '), { cwd: folder.dir, stdio: 'pipe' });
    nss('certutil', '-N --empty-password');
    nss('pk12util', `-i for-nss.p12 -W ${PASSWORD}`);
    nss('pk12util', `-o nss.p12 -n wéb -W ${PASSWORD}`);
    expect(read('nss.p12').toString('hex', 0, 2)).toBe('3080');
    await expectEcKey(await open(read('nss.p12')), 'wéb');
  });

  it.each(['', ' -legacy', ' -nomac'])('tells a wrong password from damage: options "%s"', async (options) => {
    const bytes = pkcs12(options);
    await expect(open(bytes, 'wrong')).rejects.toMatchObject({ code: 'credentials-refused' });
    await expect(open(bytes.subarray(0, -9))).rejects.toThrow('is damaged');
    if (options === ' -nomac') return;
    bytes.writeUInt8(bytes.readUInt8(300) ^ 1, 300);
    await expect(open(bytes)).rejects.toThrow('does not match its checksum');
  });
});

describe('PEM', () => {
  it.each([
    'pkcs8 -topk8',
    'pkcs8 -topk8 -scrypt',
    'pkcs8 -topk8 -v2 des3 -v2prf hmacWithSHA1',
    'pkcs8 -topk8 -v1 PBE-MD5-DES -provider legacy -provider default',
    'pkcs8 -topk8 -outform DER',
    'ec -aes256',
  ])('decrypts the output of openssl %s', async (command) => {
    const bytes = openssl(`${command} -in ec.pem -passout pass:${PASSWORD}`);
    await expectEcKey(await open(bytes));
    await expect(open(bytes, 'wrong')).rejects.toMatchObject({ code: 'credentials-refused' });
  });

  it('takes the alias from the text that openssl pkcs12 writes, also as Windows saves it', async () => {
    write('named.p12', pkcs12());
    const text = String(openssl(`pkcs12 -in named.p12 -nodes -passin pass:${PASSWORD}`)).replace(/w.b\n/g, 'web\n');
    await expectEcKey(await open(Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le')), 'web');
  });

  it('gives each of several keys its own certificate, and names the certificates that stay', async () => {
    const store = await open(Buffer.concat(['ec.crt', 'rsa.pem', 'ec.pem', 'rsa.crt'].map(read)));
    const keys = await store.keys();
    expect(keys.map((key) => [key.label, usesIn(key.attributes), store.chains.of(key).certificates[0]?.der])).toEqual([
      ['store', ['decrypt', 'sign'], derOf('rsa.crt')],
      ['store-2', ['sign', 'derive'], derOf('ec.crt')],
    ]);
    const stated = String(openssl('x509 -in rsa.crt -noout -ext subjectKeyIdentifier')).trim().split(/\s/).at(-1);
    expect(keys[0]?.id).toBe(stated?.replaceAll(':', '').toLowerCase());
    expect((await open(Buffer.concat(['ec.pem', 'rsa.crt'].map(read)))).leftBehind()).toEqual([
      'certificates that belong to no key stay in store.bin: rsa',
    ]);
  });

  it('gives each alias of one key its own id and the certificate', async () => {
    const store = await open(Buffer.concat(['ec.pem', 'ec.pem', 'ec.crt'].map(read)));
    const keys = await store.keys();
    expect(new Set(keys.map(({ id }) => id)).size).toBe(2);
    expect(keys.map((key) => store.chains.of(key).certificates)).toEqual(
      ['store', 'store-2'].map((label) => [{ der: derOf('ec.crt'), label: labelHex(label) }]),
    );
  });

  it('takes an RSA-PSS key for an RSA key that only signs with that padding', async () => {
    const [key] = await keysIn(openssl('genpkey -algorithm RSA-PSS'));
    const limited = { type: 'rsa', bits: 2048, declared: { restrictions: { capabilities: 'sign-pss' } } };
    expect(key).toMatchObject({ ...limited, attributes: { sign: true, decrypt: false, unwrap: false } });
  });

  it('refuses a file in which a key has lost its first or last line', async () => {
    const [whole, cut] = [String(read('ec.pem')), String(read('rsa.pem'))];
    for (const text of [whole + cut.slice(0, 500), cut.slice(0, 500) + whole, cut.slice(40) + whole])
      await expect(open(text)).rejects.toThrow('is damaged');
  });

  it('lists a key in a form that no device takes, with advice that works', async () => {
    write('explicit.pem', openssl('ec -in ec.pem -param_enc explicit -conv_form compressed'));
    const [key] = await keysIn(read('explicit.pem'));
    await expectEcKey(await open(openssl(`${key?.reason?.split('try: openssl ')[1]} -in explicit.pem`)));
  });
});

describe('JWK', () => {
  it('takes labels, types and uses from a set', async () => {
    const keys = [
      { ...jwkOf('rsa.pem'), kid: 'a', use: 'sig' },
      { ...ed25519(), kid: 'a' },
      oct(32, { kid: 'a-2', alg: 'HS256' }),
      oct(16, { kid: 'kek', alg: 'A128KW' }),
      oct(32, { kid: 'reader', key_ops: ['decrypt'] }),
      oct(32, { kid: 'double', alg: 'A128CBC-HS256' }),
      oct(32),
      { ...jwkOf('ec.pem'), d: undefined, kid: 'theirs' },
    ];
    const store = await open(JSON.stringify({ keys }));
    expect((await store.keys()).map((key) => [key.label, key.type, usesIn(key.attributes), key.refusal])).toEqual([
      ['a', 'rsa', ['sign'], undefined],
      ['a-3', 'other', ['sign'], undefined],
      ['a-2', 'generic-secret', ['sign', 'verify'], undefined],
      ['kek', 'aes', ['wrap', 'unwrap'], undefined],
      ['reader', 'aes', ['decrypt'], undefined],
      ['double', 'other', [], undefined],
      ['store', 'aes', ['encrypt', 'decrypt'], expect.stringContaining('whether it is an AES key or an HMAC key')],
    ]);
    expect(store.leftBehind()).toEqual(['other objects stay in store.bin: the public key "theirs"']);
  });

  it('reads the chain in x5c', async () => {
    const x5c = ['ec.crt', 'ca.crt'].map((name) => derOf(name).toString('base64'));
    await expectEcKey(await open(JSON.stringify({ ...jwkOf('ec.pem'), kid: 'web', x5c })), 'web');
  });

  it('refuses a private key that does not belong to its public key', async () => {
    const ed = ed25519();
    const rsa = jwkOf('rsa.pem');
    const { d } = jwkOf('ca.pem');
    // Node 24 refuses some of these keys itself, and does not say why.
    for (const jwk of [
      { ...jwkOf('ec.pem'), d },
      { ...ed, d },
      { ...rsa, dp: rsa.dq, d: rsa.dp },
      { ...rsa, e: 'AQAD' },
    ])
      await expect(open(JSON.stringify(jwk))).rejects.toThrow(
        /does not belong to its public key|is damaged: the private key is not valid/,
      );
  });

  it.each(['d', 'p', 'q', 'dp', 'dq', 'qi'])(
    'computes a wrong %s of an RSA key from the other numbers',
    async (name) => {
      const rsa = jwkOf('rsa.pem');
      const [key] = await (await open(JSON.stringify({ ...rsa, [name]: name === 'dp' ? rsa.dq : rsa.dp }))).keys();
      const { n, e, p, q, dp, dq, qi } = rsa;
      const repaired = key?.material.export({ format: 'jwk' }) ?? {};
      // If p is wrong, the other prime takes its place.
      expect(repaired).toMatchObject(name === 'p' ? { n, e, p: q, q: p, dp: dq, dq: dp } : { n, e, p, q, dp, dq, qi });
    },
  );

  it.each([
    ['{"kty":"oct","k":c2VjcmV0c2VjcmV0}', /is damaged: it is not valid JSON\.$/],
    ['{"kty":"oct","k":"c2VjcmV0 c2Vj*mV0"}', /is not base64url\.$/],
    ['{"kty":"oct","alg":"A256GCM","k":"c2VjcmV0c2VjcmV0c2VjcmV0"}', /does not have the length/],
    ['{"kty":"oct","use":"Sig","k":"c2VjcmV0"}', /a "use" other than/],
    ['// comment\n{"kty":"oct","k":"c2VjcmV0"}', /not valid JSON/],
    ['{"name":"package"}', /neither a JWK nor a JWK set/],
  ])('refuses %s without quoting it', async (text, message) => {
    await expect(open(text)).rejects.toThrow(message);
  });
});

describe('the file', () => {
  /** The key of such a block cannot be decrypted, so a reader that tries reports a wrong password. */
  function costly(iterations: number): string {
    const count = derInteger(Buffer.from(iterations.toString(16).padStart(8, '0'), 'hex'));
    const tripleDes = Buffer.from('060a2a864886f70d010c0103', 'hex');
    const bytes = derElement(TAG.OCTET_STRING, randomBytes(8));
    const algorithm = derElement(TAG.SEQUENCE, tripleDes, derElement(TAG.SEQUENCE, bytes, count));
    return pemBlock('ENCRYPTED PRIVATE KEY', derElement(TAG.SEQUENCE, algorithm, bytes));
  }

  it('is refused before any key is derived if it asks for too many iterations', async () => {
    for (const text of [costly(1) + costly(2_000_001), costly(1) + costly(2_000_000).repeat(10)])
      await expect(open(text)).rejects.toThrow('the limits are 2,000,000 for one key and 20,000,000 for the file');
  });

  it('is refused if it is too large, has no keys or is no keystore', async () => {
    truncateSync(write('huge', ''), 8 * 2 ** 20 + 1);
    await expect(openFile(folder.path('huge'))).rejects.toThrow('larger than the limit of 8 MiB');
    await expect(open(read('ec.crt'))).rejects.toThrow('has no private or secret key');
    await expect(open('some words')).rejects.toThrow('is not PKCS#12, JKS, PEM or JWK');
  });

  it('may be read by others only if a password protects its keys, and never be written', async () => {
    const withMode = (content: Buffer, mode: number, password?: string) => {
      chmodSync(write('shared', content), mode);
      return openFile(folder.path('shared'), password);
    };
    await withMode(pkcs12(), 0o644);
    await expect(withMode(pkcs12(), 0o664)).rejects.toThrow('can be written by others');
    await expect(withMode(pkcs12('', ''), 0o644, '')).rejects.toThrow('can be read by others');
    await expect(withMode(read('ec.pem'), 0o640)).rejects.toThrow('can be read by others');
  });

  it('counts as lost when it changes, and then has another serial number', async () => {
    const store = await open(read('ec.pem'));
    const { serial } = await store.describe();
    expect((await (await open(read('rsa.pem'))).describe()).serial).not.toBe(serial);
    await expect(store.describe()).rejects.toMatchObject({ code: 'device-lost' });
  });
});
