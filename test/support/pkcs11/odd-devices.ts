/** Generates simulated PKCS#11 devices that lack mechanisms and refuse calls, as unknown HSMs do. */
import { cpSync } from 'node:fs';
import fc from 'fast-check';
import { NEUTRAL_PROFILE } from '../../../src/adapters/pkcs11/adapter.ts';
import { CKA, CKK, CKM, CKO, CKR } from '../../../src/adapters/pkcs11/module/constants.ts';
import { type Attribute, CryptokiError, type Mechanism } from '../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { BoundDevice } from '../../../src/device/adapter.ts';
import type { DirectCryptoki } from '../../../src/simulators/pkcs11/direct-cryptoki.ts';
import { GENERIC_PERSONALITY, type Personality } from '../../../src/simulators/pkcs11/personality.ts';
import { openStubbed, type StubOptions, temporaryHome } from './pkcs11-devices.ts';

const WRAPS = [
  'RSA_PKCS',
  'RSA_PKCS_OAEP',
  'RSA_AES_KEY_WRAP',
  'AES_KEY_WRAP',
  'AES_KEY_WRAP_PAD',
  'AES_KEY_WRAP_KWP',
  'AES_CBC_PAD',
] as const;
const OTHERS = ['AES_KEY_GEN', 'GENERIC_SECRET_KEY_GEN', 'EC_KEY_PAIR_GEN', 'AES_ECB', 'SHA256_HMAC'] as const;
type MechanismName = keyof typeof CKM;

interface Call {
  readonly name: 'generate' | 'create' | 'wrap' | 'unwrap';
  readonly mechanism?: number;
  readonly template: readonly Attribute[];
}

const numberIn = ({ template }: Call, type: number): number | undefined =>
  template.find((each) => each.type === type)?.value[0];
const isSet = (call: Call, type: number): boolean => numberIn(call, type) === 1;
const isUnwrapOf = (call: Call, keyType: number): boolean =>
  call.name === 'unwrap' && numberIn(call, CKA.KEY_TYPE) === keyType;

/** Each policy returns true for the calls that it refuses. */
const POLICIES = {
  'no key that wraps and decrypts': (call: Call) => isSet(call, CKA.WRAP) && isSet(call, CKA.DECRYPT),
  'no wrapping': (call: Call) => call.name === 'wrap',
  'no foreign wrapping key': (call: Call) => call.name === 'create' && isSet(call, CKA.WRAP),
  'no secret in plaintext': (call: Call) => call.name === 'create' && numberIn(call, CKA.CLASS) === CKO.SECRET_KEY,
  'no unwrapped key that unwraps': (call: Call) => call.name === 'unwrap' && isSet(call, CKA.UNWRAP),
  'no unwrapped EC key': (call: Call) => isUnwrapOf(call, CKK.EC),
  'no unwrapped generic secret': (call: Call) => isUnwrapOf(call, CKK.GENERIC_SECRET),
  'no unwrapped RSA key on the token': (call: Call) => isUnwrapOf(call, CKK.RSA) && isSet(call, CKA.TOKEN),
  'no unwrapped AES key on the token': (call: Call) => isUnwrapOf(call, CKK.AES) && isSet(call, CKA.TOKEN),
  'no session objects': (call: Call) => call.name !== 'wrap' && !isSet(call, CKA.TOKEN),
} as const;
export type PolicyName = keyof typeof POLICIES;

export interface OddDevice {
  readonly lacks?: readonly MechanismName[];
  /** The device lists these mechanisms, but neither wraps nor unwraps with them. */
  readonly refuses?: readonly MechanismName[];
  readonly policies?: readonly PolicyName[];
  readonly hasOnlySha1?: boolean;
  readonly keepsPrivateKeys?: boolean;
  readonly needsLength?: boolean;
  readonly hasUnreadableAttributes?: boolean;
  readonly maxSessions?: number;
}

const oneIn = (n: number) => fc.noBias(fc.nat(n - 1)).map((value) => value === n - 1);
const someOf = <T>(all: readonly T[], n: number) =>
  fc.tuple(...all.map(() => oneIn(n))).map((chosen) => all.filter((_, at) => chosen[at]));

export const oddDevice: fc.Arbitrary<OddDevice> = fc.record({
  lacks: fc.tuple(someOf(WRAPS, 3), someOf(OTHERS, 12)).map((lists) => lists.flat()),
  refuses: someOf(WRAPS, 8),
  policies: someOf(Object.keys(POLICIES) as PolicyName[], 14),
  hasOnlySha1: oneIn(3),
  keepsPrivateKeys: oneIn(8),
  needsLength: oneIn(4),
  hasUnreadableAttributes: oneIn(6),
  maxSessions: fc.constantFrom(0, 2, 3),
});

function personalityOf(odd: OddDevice): Partial<Personality> {
  const lacking = (odd.lacks ?? []).map((name): number => CKM[name]);
  return {
    mechanisms: GENERIC_PERSONALITY.mechanisms
      .filter(({ type }) => !lacking.includes(type))
      .map((row) => (row.oaep && odd.hasOnlySha1 ? { ...row, oaep: { hashes: [CKM.SHA_1] } } : row)),
    tokens: GENERIC_PERSONALITY.tokens.map((token) => ({ ...token, maxSessions: odd.maxSessions ?? 0 })),
    privateKeysWrappable: !odd.keepsPrivateKeys,
    valueLenOnUnwrap: odd.needsLength ? 'required' : 'rejected',
    defects: { unreadableTemplates: odd.hasUnreadableAttributes, unreadableCheckValue: odd.hasUnreadableAttributes },
  };
}

function withPolicies(real: DirectCryptoki, { refuses = [], policies = [] }: OddDevice): Partial<DirectCryptoki> {
  const check = (
    call: string,
    name: Call['name'],
    templates: readonly (readonly Attribute[])[],
    mechanism?: Mechanism,
  ) => {
    if (refuses.some((each) => CKM[each] === mechanism?.type)) throw new CryptokiError(call, CKR.MECHANISM_INVALID);
    if (templates.some((template) => policies.some((policy) => POLICIES[policy]({ name, template }))))
      throw new CryptokiError(call, CKR.ATTRIBUTE_VALUE_INVALID);
  };
  return {
    C_CreateObject(session, template) {
      check('C_CreateObject', 'create', [template]);
      return real.C_CreateObject(session, template);
    },
    C_GenerateKey(session, mechanism, template) {
      check('C_GenerateKey', 'generate', [template]);
      return real.C_GenerateKey(session, mechanism, template);
    },
    C_GenerateKeyPair(session, mechanism, ...templates) {
      check('C_GenerateKeyPair', 'generate', templates);
      return real.C_GenerateKeyPair(session, mechanism, ...templates);
    },
    C_WrapKey(session, mechanism, wrapping, key) {
      check('C_WrapKey', 'wrap', [[]], mechanism);
      return real.C_WrapKey(session, mechanism, wrapping, key);
    },
    C_UnwrapKey(session, mechanism, unwrapping, wrapped, template) {
      check('C_UnwrapKey', 'unwrap', [template], mechanism);
      return real.C_UnwrapKey(session, mechanism, unwrapping, wrapped, template);
    },
  };
}

export interface OpenOddDevice {
  readonly bound: BoundDevice;
  /** The module with its policies. It is logged in. */
  readonly module: DirectCryptoki;
  readonly stateDir: string;
}

/** `estate` is the state directory whose keys the device gets. `stub` replaces further calls. */
export async function openOdd(
  role: 'source' | 'target',
  odd: OddDevice,
  {
    estate,
    stub,
    faults,
  }: {
    estate?: string;
    faults?: StubOptions['faults'];
    stub?: (module: DirectCryptoki) => Partial<DirectCryptoki>;
  } = {},
): Promise<OpenOddDevice> {
  const stateDir = temporaryHome();
  if (estate !== undefined) cpSync(estate, stateDir, { recursive: true });
  const personality = personalityOf(odd);
  const tokens = personality.tokens?.map((token) => (role === 'source' ? token : { ...token, serial: 'SIM2' }));
  const profile = { ...NEUTRAL_PROFILE, settle: { reads: 1, intervalMs: 0 } };
  const { device, module } = await openStubbed({
    stateDir,
    faults,
    personality: { ...personality, tokens },
    stub: (real) => ({ ...withPolicies(real, odd), ...stub?.(real) }),
    open: { name: role, adapter: 'pkcs11', profile },
  });
  const settings = { name: role, adapter: 'pkcs11', driver: 'simulated', values: {} };
  return { bound: { role, settings, device, description: await device.describe() }, module, stateDir };
}
