/** What the user guide of CloudHSM forbids, and both answers to the questions that it leaves open. */
import { describe, expect, test } from 'vitest';
import { cloudhsm } from '../../../../src/adapters/cloudhsm/adapter.ts';
import type { AdminTool } from '../../../../src/adapters/cloudhsm/admin/admin-tool.ts';
import { ToolRefusal } from '../../../../src/adapters/cloudhsm/admin/admin-tool.ts';
import { listedTokens } from '../../../../src/adapters/cloudhsm/admin/officer-session.ts';
import { CLOUDHSM_PROFILE } from '../../../../src/adapters/cloudhsm/profile.ts';
import { checkValue } from '../../../../src/adapters/cloudhsm/runbook/cli-keys.ts';
import { filterOf } from '../../../../src/adapters/cloudhsm/runbook/cloudhsm-cli.ts';
import { checkInFile } from '../../../../src/adapters/cloudhsm/runbook/key-mgmt-util.ts';
import { NEUTRAL_PROFILE } from '../../../../src/adapters/pkcs11/adapter.ts';
import { boolAttribute, ulongAttribute } from '../../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKF, CKK, CKM, CKR } from '../../../../src/adapters/pkcs11/module/constants.ts';
import { type Attribute, CryptokiError } from '../../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { Finding, KeyDevice } from '../../../../src/device/adapter.ts';
import { parametersOf } from '../../../../src/primitives/keys/curve.ts';
import { FINGERPRINT_METHODS } from '../../../../src/primitives/keys/fingerprint.ts';
import { type KeyRecord, type KeyRef, labelHex, usesIn } from '../../../../src/primitives/keys/key-record.ts';
import { cloudhsmPersonality } from '../../../../src/simulators/cluster/cloudhsm-personality.ts';
import { simulatedTool } from '../../../../src/simulators/cluster/tool/simulated-tool.ts';
import { administered, perform } from '../../../support/cloudhsm/cluster-administration.ts';
import { aCluster, flag, logIn, makeAes, nodeAt, userId } from '../../../support/cloudhsm/cluster-fixtures.ts';
import {
  listKeys,
  makeKey,
  makeRoute,
  openSimulated,
  openStubbed,
  refOf,
  SALT,
  type StubOptions,
  unwrapCall,
  wrapCall,
} from '../../../support/pkcs11/pkcs11-devices.ts';

const OPTIONS = { label: 'generic', serial: 'C1', pin: '1234', defects: {}, hsmType: 'unlimited' } as const;
const PERSONALITY = cloudhsmPersonality(OPTIONS);
const PROFILE = { ...CLOUDHSM_PROFILE, settle: { reads: 1, intervalMs: 0 } };

const openCluster = ({ personality, stub, open }: StubOptions = {}) =>
  openStubbed({ personality: { ...PERSONALITY, ...personality }, stub, open: { profile: PROFILE, ...open } });

const names = (template: readonly Attribute[], type: number): boolean => template.some((each) => each.type === type);

function refuse(value: number): never {
  throw new CryptokiError('the test', value);
}

/** A key of another device, as the plan knows it. */
function planned(more: Partial<KeyRecord>): KeyRef {
  const { class: keyClass = 'secret', type = 'aes', label = 'key' } = more;
  const locator = { serial: 'other', class: keyClass, type, id: '01', label: labelHex(label), fingerprint: null };
  const usual = { handle: '', labelIsHex: false, id: '01', bits: 256, kcv: null, exportable: true, reason: null };
  const record = { ...usual, locator, label, class: keyClass, type, attributes: { sign: true }, ...more };
  return { kind: 'key', device: 'source', locator, record };
}

const NOT_YET = {
  'wrapped-key': { kind: 'not-yet', type: 'artifact' },
  'unwrapping-key': { kind: 'not-yet', type: 'key' },
};

async function arrival(device: KeyDevice, more: Partial<KeyRecord>): Promise<readonly Finding[]> {
  const [findings = []] = await device.preview('unwrap-key', [{ ...NOT_YET, like: planned(more) }], SALT);
  return findings;
}

const only = (level: Finding['level'], words: string) => [{ level, reason: expect.stringContaining(words) }];
const refusedKind = (words: string) => only('block', words).map((finding) => ({ ...finding, isRefusedKind: true }));

describe('uses that a type of key lacks', () => {
  test('are refused by the simulator, also if they are false, and other uses are off by default', async () => {
    const { module, session } = logIn(await aCluster());
    const generate = (type: number, ...more: Attribute[]) =>
      module.C_GenerateKey(session, { type }, [ulongAttribute(CKA.VALUE_LEN, 32), ...more]);
    await expect(generate(CKM.GENERIC_SECRET_KEY_GEN, boolAttribute(CKA.DECRYPT, false))).rejects.toMatchObject({
      value: CKR.TEMPLATE_INCONSISTENT,
    });
    const uses = module.C_GetAttributeValue(session, await generate(CKM.AES_KEY_GEN), [
      CKA.ENCRYPT,
      CKA.WRAP,
      CKA.SIGN,
    ]);
    expect(uses.map(({ value }) => value?.[0])).toEqual([0, 0, 1]);
  });

  test.each([
    ['cloudhsm', PROFILE, true],
    ['pkcs11', NEUTRAL_PROFILE, false],
  ])('do not keep an HMAC key from arriving with the adapter %s', async (_name, profile, encrypt) => {
    const [{ device: source }, { device: target }] = [await openStubbed(), await openCluster({ open: { profile } })];
    const key = await makeKey(source, { type: 'generic-secret', attributes: { encrypt } });
    const route = await makeRoute(source, target);
    const { outputs } = await source.perform(wrapCall(key, route));
    const result = await target.perform(unwrapCall(outputs.data, key, route));
    expect(result.violations).toEqual([]);
    expect(usesIn((await target.read(result.outputs.key as KeyRef)).attributes)).toEqual(['sign', 'verify']);
  });

  test('are named in the plan if they are true, and do not block', async () => {
    const { device } = await openCluster();
    const attributes = { sign: true, decrypt: true, unwrap: true };
    const differing = async (key: Partial<KeyRecord>): Promise<readonly string[]> => {
      const findings = await arrival(device, key);
      expect(findings.filter(({ level }) => level === 'block')).toEqual([]);
      const [differences = []] = await device.differences('unwrap-key', [{ ...NOT_YET, like: planned(key) }]);
      return differences.map(({ attribute }) => attribute);
    };
    expect(await differing({ class: 'private', type: 'ec', attributes })).toEqual(['decrypt', 'unwrap']);
    expect(await differing({ type: 'generic-secret' })).toEqual([]);
    expect(await differing({ type: 'aes', attributes })).toEqual([]);
  });
});

test('a pair stays extractable if the device refuses another optional attribute', async () => {
  const { device } = await openStubbed({ personality: { unknownAttributes: [CKA.SIGN_RECOVER, CKA.VERIFY_RECOVER] } });
  const args = { curve: 'P-256', label: 'pair', extractable: true };
  expect((await perform(device, 'generate-ec-key-pair', args)).violations).toEqual([]);
});

test('a label of 128 bytes blocks, and the simulator refuses it', async () => {
  const { device } = await openCluster();
  expect(await arrival(device, { label: 'x'.repeat(127) })).toEqual([]);
  expect(await arrival(device, { label: 'x'.repeat(128) })).toEqual(only('block', 'at most 127'));
  await expect(makeKey(device, { label: 'x'.repeat(128) })).rejects.toMatchObject({ outcome: 'not-applied' });
});

test.each([CKR.MECHANISM_INVALID, CKR.FUNCTION_FAILED])(
  'triple DES is compared by decryption if the cluster lists its encryption, and answers %i',
  async (code) => {
    const { device } = await openCluster({
      stub: (real) => ({
        encrypt: (session, mechanism, ...more) =>
          mechanism.type === CKM.DES3_ECB ? refuse(code) : real.encrypt(session, mechanism, ...more),
      }),
    });
    const like = planned({ type: 'des3', attributes: { encrypt: true } });
    expect(await device.differences?.('unwrap-key', [{ ...NOT_YET, like }])).toMatchObject([
      [{ attribute: 'encrypt', effect: 'can-do-less', reason: expect.stringContaining('FIPS') }],
    ]);
    const { device: source } = await openStubbed();
    const key = await makeKey(source, { type: 'des3', bits: 192 });
    const route = await makeRoute(source, device);
    const { outputs } = await device.perform(
      unwrapCall((await source.perform(wrapCall(key, route))).outputs.data, key, route),
    );
    expect(await device.fingerprint({ key: outputs.key as KeyRef, salt: SALT, methods: FINGERPRINT_METHODS })).toEqual(
      await source.fingerprint({ key, salt: SALT, methods: ['decrypt-ecb'] }),
    );
  },
);

describe('key pairs in FIPS mode', () => {
  const { mechanisms } = cloudhsmPersonality({ ...OPTIONS, isFips: true });
  const OAEP_WORKS = (): void => undefined;

  /** Generates a pair whose private key has only this use, and returns a function that proves the pair. */
  async function pairFor(use: 'decrypt' | 'derive', options: StubOptions) {
    const { device } = await openCluster(options);
    const kind = use === 'decrypt' ? ({ type: 'rsa', bits: 2048 } as const) : ({ type: 'ec', curve: 'P-256' } as const);
    const like = planned({ class: 'private', ...kind, attributes: { [use]: true } });
    const { outputs, violations } = await perform(device, 'generate-successor-pair', { like });
    expect(violations).toEqual([]);
    const key = outputs.private_key as KeyRef;
    return () => device.fingerprint({ key, salt: SALT, methods: ['public-key'], byUse: true });
  }

  /** Lists the mechanisms with which RSA keys have decrypted. `answer` replaces the plaintext. */
  function watching(onOaep: () => void, answer?: Uint8Array) {
    const worked: number[] = [];
    const stub: StubOptions['stub'] = (real) => ({
      async decrypt(session, mechanism, ...more) {
        if (mechanism.type !== CKM.RSA_PKCS && mechanism.type !== CKM.RSA_PKCS_OAEP)
          return await real.decrypt(session, mechanism, ...more);
        if (mechanism.type === CKM.RSA_PKCS_OAEP) onOaep();
        const plaintext = await real.decrypt(session, mechanism, ...more);
        worked.push(mechanism.type);
        return answer ?? plaintext;
      },
    });
    return { worked, stub };
  }

  test('a key that only decrypts is proven with OAEP, and other material is noticed', async () => {
    const { worked, stub } = watching(OAEP_WORKS);
    await (await pairFor('decrypt', { personality: { mechanisms }, stub }))();
    expect(worked).toEqual([CKM.RSA_PKCS_OAEP]);
    const wrong = watching(OAEP_WORKS, new Uint8Array(16));
    const prove = await pairFor('decrypt', { personality: { mechanisms }, stub: wrong.stub });
    await expect(prove()).rejects.toMatchObject({ code: 'verification-failed' });
  });

  test.each([CKR.MECHANISM_INVALID, CKR.FUNCTION_FAILED])(
    'outside that mode, PKCS#1 v1.5 proves the key if OAEP answers %i',
    async (code) => {
      const { worked, stub } = watching(() => refuse(code));
      await (await pairFor('decrypt', { stub }))();
      expect(worked).toEqual([CKM.RSA_PKCS]);
    },
  );

  test('the refusal of PKCS#1 v1.5 shows no wrong key, even if the mode is not recognised', async () => {
    const { stub } = watching(() => refuse(CKR.FUNCTION_FAILED));
    const withoutTripleDes = mechanisms.filter(({ type }) => type !== CKM.DES3_ECB);
    const prove = await pairFor('decrypt', { personality: { mechanisms: withoutTripleDes }, stub });
    await expect(prove()).rejects.toMatchObject({ code: 'device-busy' });
  });

  test('the mode is recognised on a cluster that takes no triple-DES key, and the plan says what to do', async () => {
    const refusedTemplates = [{ keyType: CKK.DES3, refusal: CKR.ATTRIBUTE_VALUE_INVALID }];
    const { device } = await openCluster({ personality: { mechanisms, refusedTemplates } });
    expect((await device.describe()).capabilities.onlyDecryptsTripleDes).toBe(true);
    expect(await arrival(device, { type: 'des3', bits: 192 })).toEqual([
      { level: 'block', cause: 'refused-type', reason: expect.stringContaining('needs an AES successor') },
    ]);
  });

  test('a failure of OAEP stays an error', async () => {
    const { stub } = watching(() => refuse(CKR.FUNCTION_FAILED));
    const prove = await pairFor('decrypt', { personality: { mechanisms }, stub });
    await expect(prove()).rejects.toMatchObject({ code: 'device-busy' });
  });

  test('a key that only derives gives no proof in either mode, if the client refuses ECDH without a KDF', async () => {
    const stub: StubOptions['stub'] = (real) => ({
      C_GetMechanismList: (slot) => [...real.C_GetMechanismList(slot), CKM.ECDH1_DERIVE],
      C_DeriveKey: () => refuse(CKR.FUNCTION_FAILED),
    });
    const prove = await pairFor('derive', { personality: { mechanisms }, stub });
    expect(await prove()).toMatchObject({ method: 'public-key' });
    expect(await (await pairFor('derive', { stub }))()).toMatchObject({ method: 'public-key' });
    const key = { class: 'private', type: 'ec', bits: 256, attributes: { derive: true } } as const;
    const advice = only('note', '--enable-ecdh-without-kdf');
    expect(await arrival((await openCluster({ stub })).device, key)).toEqual([
      ...advice,
      { ...advice[0], cause: 'no-pair-proof' },
    ]);
  });

  test.each([
    ['rsa', { decrypt: true }, only('note', 'cannot decrypt or unwrap with PKCS#1 v1.5')],
    ['rsa', { unwrap: true }, only('note', 'cannot decrypt or unwrap with PKCS#1 v1.5')],
    ['rsa', { sign: true }, []],
    ['ec', { sign: true }, []],
  ] as const)('the plan names the limit of an %s key with %o', async (type, attributes, expected) => {
    const key = { class: 'private', type, bits: type === 'rsa' ? 2048 : 256, attributes } as const;
    expect(await arrival((await openCluster({ personality: { mechanisms } })).device, key)).toEqual(expected);
    expect(await arrival((await openCluster()).device, key)).toEqual([]);
  });
});

test('only the private key of a deriving pair gets CKA_DERIVE, which the simulator refuses for public keys', async () => {
  const { module, session } = logIn(await aCluster());
  const publicPart = [{ type: CKA.EC_PARAMS, value: parametersOf('P-256') }, flag(CKA.DERIVE, true)];
  await expect(module.C_GenerateKeyPair(session, { type: CKM.EC_KEY_PAIR_GEN }, publicPart, [])).rejects.toMatchObject({
    value: CKR.TEMPLATE_INCONSISTENT,
  });
  const like = planned({ class: 'private', type: 'ec', curve: 'P-256', attributes: { derive: true } });
  const derives = async (device: KeyDevice): Promise<Record<string, unknown>> =>
    Object.fromEntries((await listKeys(device)).map((key) => [key.class, key.attributes.derive]));
  const [{ device: generating }, { device: other }] = [await openCluster(), await openStubbed()];
  expect((await perform(generating, 'generate-successor-pair', { like })).violations).toEqual([]);
  expect(await derives(generating)).toEqual({ private: true, public: false });
  const { outputs } = await perform(other, 'generate-successor-pair', { like });
  expect(await derives(other)).toEqual({ private: true, public: true });

  const { device: importing } = await openCluster();
  const { pem } = (await perform(other, 'export-public-key', { key: outputs.private_key })).outputs;
  expect((await perform(importing, 'import-public-half', { like, 'public-key': pem })).violations).toEqual([]);
  expect(await derives(importing)).toEqual({ public: false });
});

describe('a cluster with one HSM', () => {
  const BOTH_TOOLS = 'run both configure-pkcs11 and configure-cli with --disable-key-availability-check';

  test.each(['rsa-oaep-sha256', 'rsa-aes-kwp-sha256'])(
    'names the availability check if %s fails',
    async (mechanism) => {
      const target = await administered(await aCluster({ nodes: [{ id: 1, address: '10.0.1.4' }] }));
      const { device: source } = await openStubbed();
      const [key, route] = [await makeKey(source), await makeRoute(source, target)];
      const wrap = wrapCall(key, route);
      const { outputs } = await source.perform({ ...wrap, args: { ...wrap.args, mechanism } });
      const unwrap = unwrapCall(outputs.data, key, route);
      await expect(target.perform({ ...unwrap, args: { ...unwrap.args, mechanism } })).rejects.toThrow(BOTH_TOOLS);
    },
  );

  test('names it if the tool refuses, and does not take that for a wrong password', async () => {
    const cluster = await aCluster();
    await makeAes(logIn(cluster));
    const real = simulatedTool(cluster);
    const refusal = new ToolRefusal(
      'Cannot perform the requested key operation as the key must be available on at least 2 HSMs. Either increase …',
    );
    const tool: AdminTool = {
      run: (args, call) => (args[0] === 'key' ? Promise.reject(refusal) : real.run(args, call)),
    };
    const device = await administered(cluster, { tool });
    const [key] = (await listKeys(device, { kcv: false })).map(refOf);
    await expect(perform(device, 'key-info', { key })).rejects.toMatchObject({
      code: 'device-refused',
      hint: expect.stringContaining(BOTH_TOOLS),
    });
  });
});

describe('the slot', () => {
  test('can have a number above 2^53', async () => {
    await (await openSimulated(cloudhsm, { slot: '0x2000000000000001' })).close();
    await (await openSimulated(cloudhsm, { slot: 0 })).close();
    await expect(openSimulated(cloudhsm, { slot: '2305843009213693954' })).rejects.toMatchObject({
      code: 'token-not-found',
    });
  });

  test('tells two clusters apart that show the same serial number', async () => {
    const tokens = PERSONALITY.tokens.flatMap((token) => [token, { ...token, slot: token.slot + 1n, serial: 'C2' }]);
    const serialIn = async (slotText: string): Promise<string> => {
      const { device } = await openCluster({
        personality: { tokens },
        stub: (real) => ({ C_GetTokenInfo: (slot) => ({ ...real.C_GetTokenInfo(slot), serial: 'same' }) }),
        open: { selector: { slotText } },
      });
      await device.ping();
      return (await device.describe()).serial;
    };
    expect(await serialIn('0x2000000000000001')).toBe('same');
    expect(await serialIn('0x2000000000000002')).toBe('same@2305843009213693954');
  });
});

describe('where the user guide is silent', () => {
  test('keys are listed if the token does not ask for a login, and cannot search for private objects', async () => {
    const { device } = await openCluster({
      stub: (real) => ({
        C_GetTokenInfo(slot) {
          const info = real.C_GetTokenInfo(slot);
          return { ...info, flags: info.flags & ~CKF.LOGIN_REQUIRED };
        },
        findObjects: (session, template, limit) =>
          names(template, CKA.PRIVATE)
            ? refuse(CKR.ATTRIBUTE_TYPE_INVALID)
            : real.findObjects(session, template, limit),
      }),
    });
    expect(await listKeys(device)).toEqual([]);
    await makeKey(device);
    expect(await listKeys(device)).toHaveLength(1);
  });

  test('a wrapping pair may show sign-recover and verify-recover', async () => {
    const { device } = await openCluster({
      stub: (real) => ({
        C_GetAttributeValue: (...args) =>
          real
            .C_GetAttributeValue(...args)
            .map((each) =>
              each.type === CKA.SIGN_RECOVER || each.type === CKA.VERIFY_RECOVER
                ? boolAttribute(each.type, true)
                : each,
            ),
      }),
    });
    const { violations } = await perform(device, 'generate-rsa-key-pair', { purpose: 'wrapping', label: 'pair' });
    expect(violations).toEqual([]);
  });

  test('a restriction blocks if only C_UnwrapKey refuses it', async () => {
    const restricted = { restrictions: { 'wrap-with-trusted': 'true' } };
    expect(await arrival((await openCluster()).device, restricted)).toEqual([]);
    const { device } = await openCluster({
      stub: (real) => ({
        C_UnwrapKey: (...args) =>
          names(args[4], CKA.WRAP_WITH_TRUSTED) ? refuse(CKR.TEMPLATE_INCONSISTENT) : real.C_UnwrapKey(...args),
      }),
    });
    expect(await arrival(device, restricted)).toMatchObject(only('block', 'wrap-with-trusted'));
  });

  test.each([
    ['HMAC keys of 128 bytes', { type: 'generic-secret', bits: 1024 }, 100, 200],
    ['RSA keys of 1024 bits', { class: 'private', type: 'rsa', bits: 1024 }, 500, 800],
  ] as const)('%s block only if the cluster refuses them', async (words, key, least, most) => {
    const taking = await openCluster({ personality: { rsaBits: undefined } });
    expect(await arrival(taking.device, key)).toEqual([]);
    expect(await listKeys(taking.device)).toEqual([]);
    const { device } = await openCluster({
      stub: (real) => ({
        C_UnwrapKey: (...args) =>
          args[3].length > least && args[3].length < most ? refuse(CKR.KEY_SIZE_RANGE) : real.C_UnwrapKey(...args),
      }),
    });
    expect(await arrival(device, key)).toEqual(refusedKind(words));
  });

  test.each(['approvals-required', 'minimum-token-count'])('a quorum token may have the field %s', async (field) => {
    const admin = { read: async () => ({ tokens: [{ username: 'admin', service: 'user', [field]: 2 }] }) };
    expect(await listedTokens(admin as never)).toMatchObject([{ required: 2 }]);
  });
});

describe('the owner and the quorum of a key', () => {
  const wrapping = async (device: KeyDevice, action = 'wrap-key'): Promise<readonly (readonly Finding[])[]> => {
    const more = action === 'wrap-key' ? { 'wrapping-key': NOT_YET['unwrapping-key'], mechanism: 'aes-kwp' } : {};
    const calls = (await listKeys(device, { kcv: false })).map((record) => ({ key: refOf(record), ...more }));
    return await device.preview(action, calls, SALT);
  };

  test.each([
    ['user4', 0, 'wrap-key', []],
    ['user4', 2, 'wrap-key', only('block', 'a quorum of 2')],
    ['user4', 2, 'delete-key', []],
    ['user5', 0, 'wrap-key', only('block', 'belongs to user4')],
    ['user5', 0, 'export-key', only('block', 'belongs to user4')],
    ['user5', 0, 'delete-key', only('block', 'belongs to user4')],
  ])('decide for %s with a quorum of %i in %s', async (user, quorum, action, expected) => {
    const cluster = await aCluster();
    const owner = logIn(cluster);
    const guard = { quorum: { manage: quorum, use: quorum }, users: [userId(nodeAt(cluster, 0), 'user5')] };
    await cluster.createGuarded(owner.session, guard, () => makeAes(owner, [flag(CKA.EXTRACTABLE, true)]));
    expect(await wrapping(await administered(cluster, { user }), action)).toEqual([expected]);
  });

  test('are unknown if the tool fails', async () => {
    const cluster = await aCluster();
    await makeAes(logIn(cluster));
    const device = await administered(cluster, { tool: { run: async () => 'something else' } });
    expect(await wrapping(device)).toEqual([only('note', 'its owner and its quorum are unknown')]);
  });
});

test('runbooks do not ask the cluster for the check value of an HMAC key', () => {
  const named = { kind: 'runbook-key', name: 'mac', device: 'cluster', label: 'mac', id: '01' } as const;
  const key = { ...named, class: 'secret', type: 'generic-secret', bits: 256, kcv: 'a1b2c3', attributes: {} } as const;
  expect(JSON.stringify([filterOf(key), checkValue(key), checkInFile(key, 'stem')])).not.toContain('a1b2c3');
  expect(filterOf({ ...key, type: 'aes' }).text).toContain('a1b2c3');
});

test('an Ed25519 key is refused with its reason', async () => {
  const key = { class: 'private', type: 'other', algorithm: 'ed25519', curve: 'Ed25519' } as const;
  expect(await arrival((await openCluster()).device, key)).toEqual(refusedKind('only in a form of its vendor'));
});

test.each(['start-date', 'end-date', 'copyable'] as const)(
  'the first plan asks about the restriction %s',
  async (name) => {
    const { device } = await openCluster();
    const restrictions = { [name]: name === 'copyable' ? 'false' : '2040-12-31' };
    expect(await arrival(device, { restrictions })).toMatchObject([{ level: 'block', values: [name] }]);
  },
);
