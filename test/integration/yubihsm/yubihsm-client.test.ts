/**
 * Tests the YubiHSM client with the simulated device: every command of the client, in process and over real HTTP, and
 * the effects of faults.
 */
import {
  createECDH,
  createHash,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  verify,
  X509Certificate,
} from 'node:crypto';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { followsInLog, getLogEntries, setLogIndex } from '../../../src/adapters/yubihsm/commands/audit-log.ts';
import {
  getDeviceInfo,
  getOption,
  getPseudoRandom,
  getStorageInfo,
  OPTION,
  readSwitches,
} from '../../../src/adapters/yubihsm/commands/device.ts';
import {
  decryptEcb,
  encryptEcb,
  generateAsymmetricKey,
  generateHmacKey,
  generateSymmetricKey,
  generateWrapKey,
  putPublicWrapKey,
  putWrapKey,
  signHmac,
} from '../../../src/adapters/yubihsm/commands/keys.ts';
import {
  deleteObject,
  getObjectInfo,
  getOpaque,
  getPublicKey,
  listObjects,
  putOpaque,
  signAttestationCertificate,
} from '../../../src/adapters/yubihsm/commands/objects.ts';
import {
  exportRsaWrapped,
  exportWrapped,
  getRsaWrappedKey,
  importRsaWrapped,
  importWrapped,
  putRsaWrappedKey,
} from '../../../src/adapters/yubihsm/commands/wrapping.ts';
import {
  type Connector,
  ConnectorFailure,
  parseConnectorStatus,
} from '../../../src/adapters/yubihsm/connector/connector.ts';
import { HttpConnector } from '../../../src/adapters/yubihsm/connector/http-connector.ts';
import { passwordLogin, staticKeysFromPassword } from '../../../src/adapters/yubihsm/session/login.ts';
import { openSession } from '../../../src/adapters/yubihsm/session/open-session.ts';
import { callPlain } from '../../../src/adapters/yubihsm/session/plain-exchange.ts';
import type { Session } from '../../../src/adapters/yubihsm/session/session.ts';
import { ALGORITHM, type AlgorithmName } from '../../../src/adapters/yubihsm/wire/algorithms.ts';
import { labelOf } from '../../../src/adapters/yubihsm/wire/bytes.ts';
import {
  ALL_CAPABILITIES,
  type CapabilityName,
  capabilityMask,
} from '../../../src/adapters/yubihsm/wire/capabilities.ts';
import { COMMAND, LARGE_MESSAGE_BYTES } from '../../../src/adapters/yubihsm/wire/frame.ts';
import { OBJECT_TYPE } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { digestOfLabel, rsaUnwrap } from '../../../src/adapters/yubihsm/wire/rsa-wrap.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';
import type { ListeningServer } from '../../../src/simulators/listen.ts';
import { serveConnector } from '../../../src/simulators/yubihsm/connector-server.ts';
import { DroppedReply, type YubiHsmFault } from '../../../src/simulators/yubihsm/faults.ts';
import { openSimulatedYubiHsm, type SimulatedYubiHsm } from '../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import {
  blinkDevice,
  changeAuthenticationKey,
  deriveEcdh,
  putAuthenticationKey,
  resetDevice,
  signEcdsa,
  signEddsa,
  unwrapData,
  wrapData,
} from '../../support/yubihsm/yubihsm-commands.ts';
import { aPrivateKey, modulusOf, primesOf } from '../../support/yubihsm/yubihsm-device-keys.ts';
import { setOption } from '../../support/yubihsm/yubihsm-set-option.ts';

function connectorOf(device: SimulatedYubiHsm): Connector {
  return {
    async status() {
      const status = parseConnectorStatus(device.status('127.0.0.1', 0));
      if (status === null) throw new Error('the simulated connector has no status');
      return status;
    },
    async send(message) {
      try {
        return await device.exchange(message);
      } catch (error) {
        if (!(error instanceof DroppedReply)) throw error;
        throw new ConnectorFailure('gave no answer', { code: 'device-lost', wasSent: true, cause: error });
      }
    },
    close: async () => undefined,
  };
}

let device: SimulatedYubiHsm;
let served: ListeningServer | undefined;
let connector: Connector;

async function start(way: 'in process' | 'over HTTP', faults: readonly YubiHsmFault[] = []): Promise<void> {
  device = await openSimulatedYubiHsm({ stateDir: null, faults: { faults } });
  served = way === 'over HTTP' ? await serveConnector(device, { port: 0 }) : undefined;
  connector = served === undefined ? connectorOf(device) : new HttpConnector({ url: served.url });
}

afterEach(async () => {
  await connector.close();
  await served?.close();
  await device.close();
});

const peer = () => ({ connector, device: 'token' });
const login = async (password = 'password', keyId = 1): Promise<Session> =>
  await openSession({
    peer: peer(),
    login: await passwordLogin(keyId, new Secret(password)),
    messageLimit: LARGE_MESSAGE_BYTES,
  });

const EXPORTABLE: readonly CapabilityName[] = ['exportable-under-wrap', 'sign-ecdsa', 'sign-eddsa', 'derive-ecdh'];
const header = (algorithm: AlgorithmName, can: readonly CapabilityName[] = []) => ({
  id: 0,
  label: labelOf('a test object'),
  domains: 1,
  capabilities: capabilityMask(can),
  algorithm: ALGORITHM[algorithm],
});
const delegatedCapabilities = capabilityMask(EXPORTABLE);
const asymmetric = (id: number) => ({ type: OBJECT_TYPE['asymmetric-key'], id });

describe.each(['in process', 'over HTTP'] as const)('the YubiHSM client %s', (way) => {
  let session: Session;
  beforeEach(async () => {
    await start(way);
    session = await login();
  });

  test('reads the status and the device info', async () => {
    expect(await connector.status()).toMatchObject({ status: 'OK', serial: device.serial });
    expect(await callPlain(peer(), getDeviceInfo, undefined)).toMatchObject({
      serial: Number(device.serial),
      logTotal: 62,
    });
  });

  test('generates, lists, uses, exports, deletes and imports a key', async () => {
    const id = await session.call(generateAsymmetricKey, header('ecp256', EXPORTABLE));
    const before = await session.call(getPublicKey, asymmetric(id));
    const wrapKeyId = await session.call(generateWrapKey, {
      ...header('aes256-ccm-wrap', ['export-wrapped', 'import-wrapped']),
      delegatedCapabilities,
    });
    expect(await session.call(listObjects, { type: OBJECT_TYPE['asymmetric-key'] })).toEqual([
      { ...asymmetric(id), sequence: 0 },
    ]);
    const wrapped = await session.call(exportWrapped, { wrapKeyId, object: asymmetric(id) });
    await session.call(deleteObject, asymmetric(id));
    await expect(session.call(getObjectInfo, asymmetric(id))).rejects.toMatchObject({ native: { value: 0x0b } });
    expect(await session.call(importWrapped, { wrapKeyId, wrapped })).toEqual(asymmetric(id));
    expect(await session.call(getPublicKey, asymmetric(id))).toEqual(before);
    expect(await session.call(getObjectInfo, asymmetric(id))).toMatchObject({ origin: 0x11, sequence: 1 });
    await expect(session.call(importWrapped, { wrapKeyId, wrapped })).rejects.toMatchObject({
      native: { value: 0x11 },
    });
    const digest = createHash('sha256').update('message').digest();
    const signature = await session.call(signEcdsa, { id, digest });
    const point = createPublicKey({ key: jwkOf(await publicKeyBytes(session, id)), format: 'jwk' });
    expect(verify('sha256', Buffer.from('message'), point, signature)).toBe(true);
  });

  test('gets an attestation certificate for a key', async () => {
    const id = await session.call(generateAsymmetricKey, header('ecp384'));
    const certificate = new X509Certificate(await session.call(signAttestationCertificate, { id, attesterId: 0 }));
    const own = new X509Certificate(await session.call(getOpaque, { id: 0 }));
    expect(certificate.verify(own.publicKey)).toBe(true);
    expect(own.verify(new X509Certificate(device.attestationRoot).publicKey)).toBe(true);
  });

  test('reads the log, checks its chain, and frees it', async () => {
    const pairs = [COMMAND['get-pseudo-random'], COMMAND['put-opaque']].flatMap((command) => [command, 1]);
    await session.call(setOption, { option: OPTION.commandAudit, value: Uint8Array.from(pairs) });
    const settings = readSwitches(await session.call(getOption, { option: OPTION.commandAudit }));
    expect([settings.get(COMMAND['put-opaque']), settings.get(COMMAND['get-opaque'])]).toEqual([1, 0]);
    for (let count = 0; count < 3; count += 1) await session.call(getPseudoRandom, { count: 16 });
    const { entries } = await session.call(getLogEntries, undefined);
    expect(entries.map(({ command }) => command)).toEqual([0xff, 0, 0x51, 0x51, 0x51]);
    for (const [index, entry] of entries.entries())
      if (index > 0) expect(followsInLog(entry, entries[index - 1] ?? entry)).toBe(true);
    await session.call(setLogIndex, { number: entries[3]?.number ?? 0 });
    expect((await session.call(getLogEntries, undefined)).entries).toEqual(entries.slice(4));
  });

  test('exports a key under RSA, either alone or as an object for another YubiHSM', async () => {
    const host = aPrivateKey('rsa2048');
    const oaep = {
      oaepAlgorithm: ALGORITHM['rsa-oaep-sha256'],
      mgf1Algorithm: ALGORITHM['mgf1-sha256'],
      labelDigest: digestOfLabel('sha256'),
    };
    const publicId = await session.call(putPublicWrapKey, {
      ...header('rsa2048', ['export-wrapped']),
      delegatedCapabilities,
      modulus: modulusOf(host),
    });
    const privateId = await session.call(putWrapKey, {
      ...header('rsa2048', ['import-wrapped']),
      delegatedCapabilities,
      key: primesOf(host),
    });
    const id = await session.call(generateAsymmetricKey, header('ecp521', EXPORTABLE));
    const request = { wrapKeyId: publicId, object: asymmetric(id), aesAlgorithm: ALGORITHM.aes256, ...oaep };
    const alone = await session.call(getRsaWrappedKey, request);
    const whole = await session.call(exportRsaWrapped, request);
    const before = await session.call(getPublicKey, asymmetric(id));
    const opened = rsaUnwrap(alone, host, { hash: 'sha256', mgf1Hash: 'sha256', labelDigest: oaep.labelDigest });
    const spki = createPublicKey({ key: pem('PRIVATE KEY', opened ?? new Uint8Array(0)) }).export({
      type: 'spki',
      format: 'der',
    });
    expect(spki.includes(Buffer.from(await publicKeyBytes(session, id)))).toBe(true);
    await session.call(deleteObject, asymmetric(id));
    await session.call(importRsaWrapped, { wrapKeyId: privateId, wrapped: whole, ...oaep });
    expect(await session.call(getPublicKey, asymmetric(id))).toEqual(before);
    const wanted = { ...header('ecp521', ['sign-ecdsa']), type: OBJECT_TYPE['asymmetric-key'] };
    const put = await session.call(putRsaWrappedKey, { ...wanted, wrapKeyId: privateId, wrapped: alone, ...oaep });
    expect(await session.call(getPublicKey, put)).toEqual(before);
  });

  test('encrypts, computes MACs, agrees on secrets, signs with EdDSA, and wraps data', async () => {
    const aes = await session.call(
      generateSymmetricKey,
      header('aes256', ['encrypt-ecb', 'decrypt-ecb', 'encrypt-cbc', 'decrypt-cbc']),
    );
    const data = randomBytes(64);
    const ecb = await session.call(encryptEcb, { id: aes, data });
    expect(await session.call(decryptEcb, { id: aes, data: ecb })).toEqual(new Uint8Array(data));
    const hmac = await session.call(generateHmacKey, header('hmac-sha512', ['sign-hmac', 'verify-hmac']));
    expect(await session.call(signHmac, { id: hmac, data })).toHaveLength(64);
    const ec = await session.call(generateAsymmetricKey, header('ecp256', ['derive-ecdh']));
    const ecdh = createECDH('prime256v1');
    const point = ecdh.generateKeys();
    const secret = ecdh.computeSecret(Buffer.concat([Uint8Array.of(4), await publicKeyBytes(session, ec)]));
    expect(await session.call(deriveEcdh, { id: ec, point })).toEqual(new Uint8Array(secret));
    const ed = await session.call(generateAsymmetricKey, header('ed25519', ['sign-eddsa']));
    expect(await session.call(signEddsa, { id: ed, data })).toHaveLength(64);
    const wrap = await session.call(generateWrapKey, {
      ...header('aes128-ccm-wrap', ['wrap-data', 'unwrap-data']),
      delegatedCapabilities: 0n,
    });
    const wrapped = await session.call(wrapData, { id: wrap, data });
    expect(await session.call(unwrapData, { id: wrap, data: wrapped })).toEqual(new Uint8Array(data));
  });

  test('logs in with another password, with a changed one, and with a private key', async () => {
    const { enc, mac } = await staticKeysFromPassword('first');
    const base = {
      id: 9,
      label: labelOf('operator'),
      domains: 1,
      capabilities: ALL_CAPABILITIES,
      delegatedCapabilities,
    };
    await session.call(putAuthenticationKey, { ...base, material: { kind: 'symmetric', enc, mac } });
    const own = await login('first', 9);
    const next = await staticKeysFromPassword('second');
    await own.call(changeAuthenticationKey, { id: 9, material: { kind: 'symmetric', ...next } });
    await expect(login('first', 9)).rejects.toMatchObject({ code: 'login-refused' });
    await (await login('second', 9)).close();
    const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'prime256v1' });
    const { x = '', y = '' } = publicKey.export({ format: 'jwk' });
    const point = Buffer.concat([Buffer.from(x, 'base64url'), Buffer.from(y, 'base64url')]);
    await session.call(putAuthenticationKey, { ...base, id: 10, material: { kind: 'public-key', point } });
    const asymmetricSession = await openSession({
      peer: peer(),
      login: {
        kind: 'asymmetric',
        keyId: 10,
        privateKey: Buffer.from(String(privateKey.export({ format: 'jwk' }).d), 'base64url'),
        devicePoint: null,
      },
      messageLimit: LARGE_MESSAGE_BYTES,
    });
    expect(await asymmetricSession.call(getPseudoRandom, { count: 8 })).toHaveLength(8);
  });

  test('reads the free storage, blinks, stores an opaque object, and resets the device', async () => {
    const id = await session.call(putOpaque, {
      ...header('opaque-data', EXPORTABLE.slice(0, 1)),
      data: randomBytes(1968),
    });
    expect(await session.call(getOpaque, { id })).toHaveLength(1968);
    expect(await session.call(getStorageInfo, undefined)).toMatchObject({ freeRecords: 254 });
    await session.call(blinkDevice, { seconds: 1 });
    await session.call(resetDevice, undefined);
    await expect(session.call(getStorageInfo, undefined)).rejects.toThrow();
    expect(await (await login()).call(listObjects, {})).toHaveLength(1);
  });

  test('uses up no session with wrong passwords', async () => {
    for (let attempt = 0; attempt < 20; attempt += 1)
      await expect(login('wrong')).rejects.toMatchObject({ code: 'login-refused' });
    await (await login()).close();
  });

  test('reports that all sessions are in use', async () => {
    for (let count = 1; count < 16; count += 1) await login();
    await expect(login()).rejects.toMatchObject({ code: 'device-busy', native: { value: 5 } });
  });
});

async function publicKeyBytes(session: Session, id: number): Promise<Uint8Array> {
  const reply: Record<string, unknown> = { ...(await session.call(getPublicKey, asymmetric(id))) };
  const bytes = Object.values(reply).find((value) => value instanceof Uint8Array);
  return bytes instanceof Uint8Array ? bytes : new Uint8Array(0);
}

const jwkOf = (point: Uint8Array) => ({
  kty: 'EC',
  crv: 'P-256',
  x: Buffer.from(point.slice(0, 32)).toString('base64url'),
  y: Buffer.from(point.slice(32)).toString('base64url'),
});

const pem = (name: string, der: Uint8Array): string =>
  `-----BEGIN ${name}-----\n${Buffer.from(der).toString('base64')}\n-----END ${name}-----\n`;

describe.each(['in process', 'over HTTP'] as const)('the YubiHSM client %s after a fault', (way) => {
  const put = (session: Session) =>
    session.call(putOpaque, { ...header('opaque-data'), id: 5, data: Buffer.from('data') });
  const exists = async (): Promise<boolean> =>
    (await (await login()).call(listObjects, { type: OBJECT_TYPE.opaque })).length === 1;

  test.each([
    ['lose-reply', true],
    ['drop-before', false],
    ['corrupt-reply', true],
    ['outer-error', false],
  ] as const)('does not know the outcome, and closes the session (%s)', async (kind, isDone) => {
    await start(way, [{ command: 'put-opaque', kind }]);
    const session = await login();
    await expect(put(session)).rejects.toMatchObject({ outcome: 'unknown' });
    expect(session.isOpen).toBe(false);
    expect(await exists()).toBe(isDone);
  });
  test('knows that nothing was changed, and keeps the session (log-full)', async () => {
    await start(way, [{ command: 'put-opaque', kind: 'log-full', nth: 1 }]);
    const session = await login();
    await expect(put(session)).rejects.toMatchObject({ outcome: 'not-applied', native: { value: 0x0a } });
    expect(await put(session)).toBe(5);
  });
  test('reports a busy device, and can log in the next time (busy-sessions)', async () => {
    await start(way, [{ command: 'create-session', kind: 'busy-sessions', nth: 1 }]);
    await expect(login()).rejects.toMatchObject({ code: 'device-busy' });
    await (await login()).close();
  });
});
