/** Tests successors of key pairs, their CSRs, and what devices and people can get wrong with them. */
import { createPublicKey } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { LoginGuard } from '../../../../src/adapters/pkcs11/login/login.ts';
import { CKM, CKU } from '../../../../src/adapters/pkcs11/module/constants.ts';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import {
  spkiOfRequest,
  verifiedRequestInfo,
} from '../../../../src/primitives/formats/certificates/certificate-request.ts';
import { nameFromText } from '../../../../src/primitives/formats/certificates/name-text.ts';
import { type KeyRecord, type KeyRef, labelHex } from '../../../../src/primitives/keys/key-record.ts';
import { Secret } from '../../../../src/primitives/keys/secret.ts';
import { GENERIC_PERSONALITY } from '../../../../src/simulators/pkcs11/personality.ts';
import { listKeys, openStubbed, type StubOptions } from '../../../support/pkcs11/pkcs11-devices.ts';
import { makeSigningPair } from '../../../support/pkcs11/pkcs11-private-keys.ts';
import { folderOfFile } from '../../../support/runner/test-folders.ts';

const dir = folderOfFile();

type Old = Partial<Pick<KeyRecord, 'type' | 'bits' | 'curve' | 'id' | 'attributes'>> & { readonly serial?: string };

/** A private key on another device. */
function oldKey({
  type = 'ec',
  bits = 256,
  id = '0a',
  attributes = { sign: true },
  serial = 'OLD',
  curve,
}: Old = {}): KeyRef {
  const locator = { serial, class: 'private', type, id, label: labelHex('tls'), fingerprint: null } as const;
  const record = { locator, type, bits, id, attributes, class: 'private', label: 'tls' } as const;
  const onCurve = type !== 'rsa' ? { curve: curve ?? ('P-256' as const) } : {};
  return { kind: 'key', device: 'source', locator, record: { ...record, ...onCurve } as unknown as KeyRecord };
}

/** Somebody enters the PIN at the device. */
const withPinPad: StubOptions['stub'] = (real) => ({
  C_Login: (session, userType, pin) => real.C_Login(session, userType, pin === '' ? '1234' : pin),
});

const ACTION = 'generate-successor-pair';

async function withDevice(options: StubOptions, test: (device: KeyDevice) => Promise<void>): Promise<void> {
  const { device } = await openStubbed(options);
  await test(device).finally(() => device.close());
}

const findingsOn = async (device: KeyDevice, like: KeyRef) => (await device.preview(ACTION, [{ like }], null))[0];

describe(ACTION, () => {
  it.each([
    [{ type: 'rsa', bits: 2048 }, { 'modulus-bits': 3072 }, { type: 'rsa', bits: 3072 }],
    [{ type: 'rsa', bits: 3072 }, {}, { type: 'rsa', bits: 3072 }],
    [{}, { curve: 'P-384' }, { type: 'ec', curve: 'P-384' }],
    [{ curve: 'P-521', bits: 521 }, { curve: 'P-384' }, { type: 'ec', curve: 'P-521' }],
    [{ curve: 'secp256k1' }, {}, { type: 'ec', curve: 'secp256k1' }],
  ] as const)('creates a successor of %o with %o that is at least as strong', async (old, args, expected) => {
    await withDevice({}, async (device) => {
      const { violations } = await device.perform({ action: ACTION, args: { like: oldKey(old), ...args } });
      expect(violations).toEqual([]);
      const keys = await listKeys(device);
      expect(keys.map((key) => key.class).sort()).toEqual(['private', 'public']);
      for (const key of keys) expect(key).toMatchObject({ ...expected, id: '0a', label: 'tls' });
      const attributes = {
        sign: true,
        decrypt: false,
        unwrap: false,
        derive: false,
        extractable: false,
        sensitive: true,
      };
      expect(keys.find((key) => key.class === 'private')?.attributes).toMatchObject(attributes);
    });
  });

  it.each([
    [{ encrypt: true }, { decrypt: true, sign: true }, { encrypt: true, verify: true }],
    [{ decrypt: true }, { decrypt: true }, { encrypt: true }],
    [{ wrap: true }, { unwrap: true }, { wrap: true }],
    [{ verify: false }, { sign: false }, { verify: false }],
    [{ sign: true, verify: false }, { sign: true }, { verify: false }],
  ])('gives the requested %o to the half that has it, and its counterpart to the other', (attributes, own, other) =>
    withDevice({}, async (device) => {
      const args = { like: oldKey({ type: 'rsa', bits: 2048 }), attributes };
      expect((await device.perform({ action: ACTION, args })).violations).toEqual([]);
      const keys = await listKeys(device);
      expect(keys.find((key) => key.class === 'private')?.attributes).toMatchObject(own);
      expect(keys.find((key) => key.class === 'public')?.attributes).toMatchObject(other);
    }),
  );

  it('never creates a second successor', () =>
    withDevice({}, async (device) => {
      await device.perform({ action: ACTION, args: { like: oldKey() } });
      expect(await findingsOn(device, oldKey())).toMatchObject([{ level: 'duplicate' }]);
      expect(await device.expect({ action: ACTION, args: { like: oldKey() } }, null)).toMatchObject({
        already: { locator: { class: 'private', id: '0a' } },
        outputs: { private_key: { locator: { class: 'private' } }, public_key: { locator: { class: 'public' } } },
      });
      await expect(device.perform({ action: ACTION, args: { like: oldKey() } })).rejects.toMatchObject({
        code: 'key-stale',
        outcome: 'not-applied',
      });
      expect(await listKeys(device)).toHaveLength(2);
    }));

  it.each([
    ['another key has the id', { label: 'other', id: '0a' }, /id 0a on stubbed belongs to another key.*"other"/],
    [
      'a weaker key has the name',
      { label: 'tls', id: '0a', like: { bits: 384, curve: 'P-384' } },
      /256 bits, not ec with 384/,
    ],
  ] as const)('is blocked if %s', (_name, { like, ...pair }: { like?: Old; label: string; id: string }, reason) =>
    withDevice({}, async (device) => {
      await makeSigningPair(device, 'P-256', pair);
      expect(await findingsOn(device, oldKey(like))).toEqual([
        { level: 'block', reason: expect.stringMatching(reason), isNameTaken: true },
      ]);
    }),
  );

  it('is blocked if only the public key of the old key is there', () =>
    withDevice({}, async (device) => {
      const { privateKey } = await makeSigningPair(device, 'P-256', { label: 'tls', id: '0a' });
      await device.perform({ action: 'delete-key', args: { key: privateKey } });
      const reason = expect.stringMatching(/has a public key with id 0a, but no private key for it/);
      expect(await findingsOn(device, oldKey())).toEqual([{ level: 'block', reason, isNameTaken: true }]);
    }));

  it.each([
    [{ id: '' }, /has no id/],
    [{ type: 'aes' }, /is not a private RSA, EC or Ed25519 key/],
    [{ serial: GENERIC_PERSONALITY.tokens[0]?.serial ?? '' }, /choose another device/],
  ] as const)('is blocked for %o', (old, reason) =>
    withDevice({}, async (device) => {
      expect(await findingsOn(device, oldKey(old))).toEqual([
        { level: 'block', reason: expect.stringMatching(reason) },
      ]);
    }),
  );

  it('warns if the old key also decrypts', () =>
    withDevice({}, async (device) => {
      const like = oldKey({ type: 'rsa', bits: 2048, attributes: { sign: true, decrypt: true } });
      const reason = expect.stringMatching(/only the old key can decrypt data that was encrypted for it$/);
      expect(await findingsOn(device, like)).toEqual([{ level: 'note', reason }]);
      expect(await findingsOn(device, oldKey())).toMatchObject([
        { level: 'note', reason: expect.stringMatching(/material$/) },
      ]);
    }));

  it.each([
    ['edwards-key-pair-gen', 'stubbed cannot generate Ed25519 keys; choose another device'],
    ['eddsa', 'stubbed cannot sign with Ed25519 keys; choose another device'],
  ])('is blocked for an Ed25519 key on a device without %s', (lacking, reason) => {
    const mechanisms = GENERIC_PERSONALITY.mechanisms.filter(({ operation }) => operation !== lacking);
    return withDevice({ personality: { mechanisms } }, async (device) => {
      const like = oldKey({ type: 'other', curve: 'Ed25519' });
      expect(await findingsOn(device, like)).toEqual([{ level: 'block', reason: expect.stringContaining(reason) }]);
    });
  });

  it('is blocked on a device that cannot sign', () => {
    const mechanisms = GENERIC_PERSONALITY.mechanisms.filter(({ operation }) => operation !== 'ecdsa');
    return withDevice({ personality: { mechanisms } }, async (device) => {
      const reason = 'stubbed cannot sign with EC keys; choose another device, or list the key under "leave"';
      expect(await findingsOn(device, oldKey())).toEqual([{ level: 'block', reason }]);
      expect(await findingsOn(device, oldKey({ type: 'rsa', bits: 2048 }))).toMatchObject([{ level: 'note' }]);
    });
  });
});

describe('request-certificate', () => {
  const request = async (device: KeyDevice, path: string, more = {}) => {
    const { privateKey: key } = await makeSigningPair(device, 'P-256', { label: 'tls' });
    const call = { action: 'request-certificate', args: { key, path, subject: 'CN={label}', ...more } };
    return { call, key, result: device.perform(call) };
  };

  it('writes the request once, and finds it after a lost answer', () =>
    withDevice({}, async (device) => {
      const path = join(dir, 'once.csr');
      const { call, key, result } = await request(device, path);
      expect(await result).toEqual({
        outputs: { request: path, content: { der: expect.any(String) } },
        violations: [],
      });
      const text = readFileSync(path, 'latin1');
      const { outputs } = await device.perform({ action: 'export-public-key', args: { key } });
      const spki = createPublicKey((outputs.pem as { pem: string }).pem).export({ type: 'spki', format: 'der' });
      expect(Buffer.from(spkiOfRequest(text) ?? [])).toEqual(spki);
      expect(await device.reconcile(call, null)).toMatchObject({ state: 'done', outputs: { request: path } });
      await device.perform(call);
      expect(readFileSync(path, 'latin1')).toBe(text);
      rmSync(path);
      expect(await device.reconcile(call, null)).toEqual({ state: 'absent' });
    }));

  it('does not overwrite another file', () =>
    withDevice({}, async (device) => {
      const path = join(dir, 'taken.csr');
      writeFileSync(path, 'notes');
      const { call, result } = await request(device, path);
      await expect(result).rejects.toMatchObject({ code: 'file-unreadable', scope: 'item', outcome: 'not-applied' });
      expect(readFileSync(path, 'latin1')).toBe('notes');
      expect((await device.preview(call.action, [call.args], null))[0]).toMatchObject([{ level: 'block' }]);
    }));

  it('names the path if its folder does not exist', () =>
    withDevice({}, async (device) => {
      const { result } = await request(device, join(dir, 'none/tls.csr'));
      await expect(result).rejects.toMatchObject({
        code: 'file-unreadable',
        scope: 'item',
        message: expect.stringMatching(/cannot be written to .*none\/tls.csr/),
      });
    }));

  it('writes nothing if the signature does not match the key', () => {
    const sign = async () => new Uint8Array(64).fill(1);
    return withDevice({ stub: () => ({ sign }) }, async (device) => {
      const { result } = await request(device, join(dir, 'wrong.csr'));
      await expect(result).rejects.toMatchObject({ code: 'verification-failed' });
      expect(existsSync(join(dir, 'wrong.csr'))).toBe(false);
      expect(readdirSync(dir).filter((name) => name.includes('part'))).toEqual([]);
    });
  });

  it('is blocked in a plan if the label of the key cannot be in a host name', () =>
    withDevice({}, async (device) => {
      const key = { kind: 'not-yet', type: 'key' };
      const args = { key, path: join(dir, 'planned.csr'), subject: 'CN={label}', names: '{label}.example' };
      const plan = (label: string) => device.preview('request-certificate', [{ ...args, label }], null);
      expect(await plan('shop')).toEqual([[]]);
      const reason = expect.stringMatching(/"old shop.example" is not a host name/);
      expect(await plan('old shop')).toEqual([[{ level: 'block', reason }]]);
    }));

  it('is blocked in a plan if the successor would ask for the PIN at each use, and somebody has to enter it at the device', () =>
    withDevice({ stub: withPinPad, open: { pin: async () => new Secret('') } }, async (device) => {
      const old = oldKey();
      const like = { ...old, record: { ...old.record, restrictions: { 'always-authenticate': 'true' } } };
      const args = { key: { kind: 'not-yet', type: 'key' }, path: join(dir, 'pin.csr'), subject: 'CN=a', like };
      const reason = expect.stringContaining('would ask for the PIN at each use');
      expect(await device.preview('request-certificate', [args], null)).toEqual([[{ level: 'block', reason }]]);
    }));

  it('is signed by a successor that asks for the PIN at each use', () =>
    withDevice({}, async (device) => {
      const old = oldKey();
      const like = { ...old, record: { ...old.record, restrictions: { 'always-authenticate': 'true' } } };
      const args = { key: { kind: 'not-yet', type: 'key' }, path: join(dir, 'asks.csr'), subject: 'CN=a', like };
      expect(await device.preview('request-certificate', [args], null)).toEqual([[]]);
      const { outputs, violations } = await device.perform({ action: ACTION, args: { like } });
      expect(violations).toEqual([]);
      const key = outputs.private_key as KeyRef;
      expect((await device.read(key)).restrictions).toEqual({ 'always-authenticate': 'true' });
      await device.perform({ action: 'request-certificate', args: { key, path: args.path, subject: 'CN=a' } });
      const requested = spkiOfRequest(readFileSync(args.path, 'utf8')) ?? [];
      expect(new Uint8Array(requested)).toEqual(await device.publicKey(key));
    }));

  it('fails alone if the key has a PIN of its own', async () => {
    const logins: number[] = [];
    const login: LoginGuard = {
      login: async (module, session, _token, pin, userType = CKU.USER) => {
        logins.push(userType);
        if (userType !== CKU.USER) throw new KeyferryError('login-refused', 'refused the PIN');
        await module.C_Login(session, userType, pin.reveal());
      },
    };
    await withDevice({ open: { login } }, async (device) => {
      const old = oldKey();
      const like = { ...old, record: { ...old.record, restrictions: { 'always-authenticate': 'true' } } };
      const { outputs } = await device.perform({ action: ACTION, args: { like } });
      const args = { key: outputs.private_key, path: join(dir, 'own-pin.csr'), subject: 'CN=a' };
      await expect(device.perform({ action: 'request-certificate', args })).rejects.toMatchObject({
        code: 'key-not-permitted',
        message: expect.stringContaining('a PIN of its own'),
      });
      expect(logins).toContain(CKU.CONTEXT_SPECIFIC);
    });
  });

  it.each([
    ['tls', 'CN=tls'],
    ['a, O=Other + "b"', 'CN=a\\, O=Other \\+ \\"b\\"'],
    ['', 'CN=id 0a'],
  ])('without a subject or an old certificate, the key "%s" asks for %s', (label, subject) =>
    withDevice({}, async (device) => {
      const { privateKey: key } = await makeSigningPair(device, 'P-256', { label, id: '0a' });
      const path = join(dir, `unnamed-${label.length}.csr`);
      await device.perform({ action: 'request-certificate', args: { key, path, subject: ' ' } });
      const expected = Buffer.from(nameFromText(subject, ''));
      expect(Buffer.from(verifiedRequestInfo(readFileSync(path, 'latin1')) ?? []).includes(expected)).toBe(true);
    }),
  );
});

it('CKM_ECDSA signs a digest where the device has no mechanism with a hash', async () => {
  const mechanisms = GENERIC_PERSONALITY.mechanisms.map((row) =>
    row.type === CKM.ECDSA_SHA256 ? { ...row, type: CKM.ECDSA } : row,
  );
  const sizes: number[] = [];
  const stub: StubOptions['stub'] = (real) => ({
    sign(session, mechanism, key, data) {
      sizes.push(data.length);
      return real.sign(session, mechanism, key, data);
    },
  });
  await withDevice({ personality: { mechanisms }, stub }, async (device) => {
    const { privateKey: key } = await makeSigningPair(device, 'P-256', { label: 'tls' });
    sizes.length = 0;
    // The simulated device hashes the digest once more, so the signature is wrong. What counts here is its input.
    const args = { key, path: join(dir, 'raw.csr'), subject: 'CN=a' };
    await expect(device.perform({ action: 'request-certificate', args })).rejects.toThrow(/does not match/);
    expect(sizes).toEqual([32]);
  });
});
