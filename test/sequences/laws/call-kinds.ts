/** Sorts the calls of all simulated PKCS#11 modules in this process into kinds, and refuses one kind for good. */
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { onTestFinished, vi } from 'vitest';
import { ulongOf } from '../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKM, CKO } from '../../../src/adapters/pkcs11/module/constants.ts';
import {
  type Attribute,
  CryptokiError,
  type Handle,
  type Mechanism,
} from '../../../src/adapters/pkcs11/module/cryptoki.ts';
import type { DirectCryptoki } from '../../../src/simulators/pkcs11/direct-cryptoki.ts';
import { GENERIC_PERSONALITY } from '../../../src/simulators/pkcs11/personality.ts';
import { createSimulatedModule } from '../../../src/simulators/pkcs11/simulated-module.ts';

type Template = readonly Attribute[];

function namesOf(numbers: Readonly<Record<string, number>>): (value: number) => string {
  const names = new Map(Object.entries(numbers).map(([name, value]) => [value, name]));
  return (value) => names.get(value) ?? `0x${value.toString(16)}`;
}
const [attributeName, mechanismName, className] = [namesOf(CKA), namesOf(CKM), namesOf(CKO)];

const valueIn = (template: Template, type: number) => template.find((each) => each.type === type)?.value ?? null;

const withHash = ({ type, parameter }: Mechanism): string =>
  parameter?.kind === 'oaep' ? `${mechanismName(type)} ${mechanismName(parameter.hash)}` : mechanismName(type);

function objectKind(template: Template, implied = ''): string {
  const objectClass = valueIn(template, CKA.CLASS);
  const place = valueIn(template, CKA.TOKEN)?.[0] === 1 ? 'token' : 'session';
  return `${place} ${objectClass === null ? implied : className(ulongOf(objectClass))}`;
}

/** An attribute is one kind in all templates, because a module that does not know it refuses it everywhere. */
const creation = (call: string, template: Template, implied?: string): readonly string[] => [
  `${call} ${objectKind(template, implied)}`,
  ...template.map(({ type }) => `template ${attributeName(type)}`),
];

function search(template: Template): readonly string[] {
  const objectClass = valueIn(template, CKA.CLASS);
  const others = template.filter(({ type }) => type !== CKA.CLASS);
  return [
    `C_FindObjectsInit ${objectClass === null ? 'any class' : className(ulongOf(objectClass))}`,
    ...others.map(({ type }) => `C_FindObjectsInit by ${attributeName(type)}`),
  ];
}

type Sorters = {
  readonly [Call in keyof DirectCryptoki]?: (...args: Parameters<DirectCryptoki[Call]>) => readonly string[];
};

/** The first kind of each call begins with the name of its function. */
const sortersWith = (kindOf: (session: Handle, object: Handle) => string): Sorters => ({
  C_GetSlotList: () => ['C_GetSlotList'],
  C_GetTokenInfo: () => ['C_GetTokenInfo'],
  C_GetMechanismList: () => ['C_GetMechanismList'],
  C_GetMechanismInfo: (_, type) => [`C_GetMechanismInfo ${mechanismName(type)}`],
  C_OpenSession: () => ['C_OpenSession'],
  C_CloseSession: () => ['C_CloseSession'],
  C_Login: () => ['C_Login'],
  isReadOnly: () => ['C_GetSessionInfo'],
  findObjects: (_, template) => search(template),
  C_GetAttributeValue: (_, _object, types) => types.map((type) => `C_GetAttributeValue ${attributeName(type)}`),
  C_SetAttributeValue: () => ['C_SetAttributeValue'],
  C_DestroyObject: (session, object) => [`C_DestroyObject ${kindOf(session, object)}`],
  C_CreateObject: (_, template) => creation('C_CreateObject', template),
  C_GenerateKey: (_, mechanism, template) => [
    `C_GenerateKey ${withHash(mechanism)}`,
    ...creation('C_GenerateKey', template, 'SECRET_KEY'),
  ],
  C_GenerateKeyPair: (_, mechanism, publicPart, privatePart) => [
    `C_GenerateKeyPair ${withHash(mechanism)}`,
    ...creation('C_GenerateKeyPair', [...privatePart, ...publicPart], 'PRIVATE_KEY'),
  ],
  C_WrapKey: (session, mechanism, _wrapping, key) => [
    `C_WrapKey ${withHash(mechanism)}`,
    `C_WrapKey ${kindOf(session, key)}`,
  ],
  C_UnwrapKey: (_, mechanism, _unwrapping, _bytes, template) => [
    `C_UnwrapKey ${withHash(mechanism)}`,
    ...creation('C_UnwrapKey', template),
  ],
  encrypt: (_, mechanism) => [`C_Encrypt ${withHash(mechanism)}`],
  decrypt: (_, mechanism) => [`C_Decrypt ${withHash(mechanism)}`],
  sign: (_, mechanism) => [`C_Sign ${withHash(mechanism)}`],
  digestKey: () => ['C_DigestKey'],
});

export interface WatchedCalls {
  /** Each kind begins with the label of its token, for example `target C_Sign ECDSA_SHA256`. */
  readonly kinds: Set<string>;
  /** The functions that have failed because of `refusal`. */
  readonly refusedCalls: Set<string>;
  refusal: { readonly kind: string; readonly code: number } | null;
}

/** Watches until the test has finished. */
export async function watchCalls(): Promise<WatchedCalls> {
  const sample = createSimulatedModule({ stateDir: null, personality: GENERIC_PERSONALITY, cryptoWorkers: 0 });
  await sample.close();
  const prototype = Object.getPrototypeOf(sample);
  const { C_GetTokenInfo, C_GetAttributeValue }: DirectCryptoki = prototype;
  const watched: WatchedCalls = { kinds: new Set(), refusedCalls: new Set(), refusal: null };
  const labels = new WeakMap<DirectCryptoki, string>();

  function admit(module: DirectCryptoki, method: string, args: readonly unknown[]): void {
    const label = labels.get(module) ?? C_GetTokenInfo.call(module, 0n).label;
    labels.set(module, label);
    const sorters = sortersWith((session, object) =>
      objectKind(C_GetAttributeValue.call(module, session, object, [CKA.CLASS, CKA.TOKEN]) as Template),
    );
    const kinds: readonly string[] = Reflect.get(sorters, method)(...args);
    for (const kind of kinds) watched.kinds.add(`${label} ${kind}`);
    const { refusal } = watched;
    if (refusal === null || !kinds.some((kind) => `${label} ${kind}` === refusal.kind)) return;
    const [call = ''] = kinds.join(' ').split(' ');
    watched.refusedCalls.add(call);
    throw new CryptokiError(call, refusal.code);
  }

  for (const method of Object.keys(sortersWith(() => ''))) {
    const original = prototype[method];
    prototype[method] = function (this: DirectCryptoki, ...args: readonly unknown[]): unknown {
      admit(this, method, args);
      return original.apply(this, args);
    };
    onTestFinished(() => {
      prototype[method] = original;
    });
  }
  return watched;
}

/** Passes over the pauses between retries until the test has finished. Time limits keep their length. */
export function skipPauses(): void {
  const { setTimeout: startTimer } = globalThis;
  const { setTimeout: pause } = timers;
  const isCalledBy = (file: string): boolean => new Error().stack?.includes(file) === true;
  vi.stubGlobal('setTimeout', (act: () => void, ms: number, ...args: []) =>
    startTimer(act, isCalledBy('workflows/clock.') ? 0 : ms, ...args),
  );
  timers.setTimeout = (ms, value, options) =>
    isCalledBy('retried-reads.') ? timers.setImmediate(value) : pause(ms, value, options);
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.unstubAllGlobals();
    timers.setTimeout = pause;
    syncBuiltinESMExports();
  });
}
