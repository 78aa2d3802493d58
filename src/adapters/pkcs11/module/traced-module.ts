/**
 * Writes the calls of a module to the trace, with the names of the standard. Only the attributes in PUBLIC_ATTRIBUTES
 * appear with their values. PINs, all other attributes, IVs and data appear with their length.
 */
import { isTracing, lengthOf, type TraceFields, traced } from '../../../primitives/storage/trace.ts';
import { boolOf, CKA_OF, hexOf } from './attribute-codec.ts';
import { CKA, CKG, CKK, CKM, CKO, CKU, ckrName } from './constants.ts';
import { type AttributeReading, type Cryptoki, CryptokiError, type Mechanism } from './cryptoki.ts';
import { decodeTemplate, NESTED_TEMPLATES } from './nested-template.ts';

function namesIn(prefix: string, numbers: Readonly<Record<string, number>>): (number: number) => string {
  const names = new Map(Object.entries(numbers).map(([name, number]) => [number, name]));
  return (number) => `${prefix}_${names.get(number) ?? `0x${number.toString(16)}`}`;
}
const attributeName = namesIn('CKA', CKA);
const mechanismName = namesIn('CKM', CKM);
const mgfName = namesIn('CKG', CKG);
const userName = namesIn('CKU', CKU);

/** Returns undefined for a value that does not have the expected form. */
type Show = (value: Uint8Array) => unknown;

const ulongs = (value: Uint8Array): number[] =>
  Array.from({ length: value.length >> 3 }, (_, index) => Number(Buffer.from(value).readBigUInt64LE(8 * index)));
const ulong =
  (name: (number: number) => unknown = (number) => number): Show =>
  (value) =>
    value.length === 8 ? name(ulongs(value)[0] ?? 0) : undefined;
const text: Show = (value) => Buffer.from(value).toString();
const flag: Show = (value) => (value.length === 1 ? boolOf(value) : undefined);
const nested: Show = (value) => {
  const attributes = decodeTemplate(value);
  return attributes === null ? undefined : template(attributes);
};

const each = (types: Iterable<number>, show: Show) => [...types].map((type) => [type, show] as const);

const PUBLIC_ATTRIBUTES: ReadonlyMap<number, Show> = new Map([
  ...each([...Object.values(CKA_OF), CKA.SIGN_RECOVER, CKA.VERIFY_RECOVER, CKA.ALWAYS_AUTHENTICATE], flag),
  ...each([CKA.VALUE_LEN, CKA.MODULUS_BITS, CKA.CERTIFICATE_TYPE, CKA.CERTIFICATE_CATEGORY], ulong()),
  ...each([CKA.LABEL, CKA.START_DATE, CKA.END_DATE], text),
  ...each([CKA.ID, CKA.UNIQUE_ID, CKA.EC_PARAMS, CKA.PUBLIC_EXPONENT], hexOf),
  ...each(NESTED_TEMPLATES, nested),
  [CKA.CLASS, ulong(namesIn('CKO', CKO))],
  [CKA.KEY_TYPE, ulong(namesIn('CKK', CKK))],
  [CKA.KEY_GEN_MECHANISM, ulong(mechanismName)],
  [CKA.ALLOWED_MECHANISMS, (value) => ulongs(value).map(mechanismName)],
]);

/** null: the object lacks the attribute, or hides it. */
const template = (attributes: readonly AttributeReading[]): TraceFields =>
  Object.fromEntries(
    attributes.map(({ type, value }) => [
      attributeName(type),
      value === null ? null : (PUBLIC_ATTRIBUTES.get(type)?.(value) ?? lengthOf(value)),
    ]),
  );

function mechanismFields({ type, parameter }: Mechanism): TraceFields {
  const mechanism = mechanismName(type);
  switch (parameter?.kind) {
    case undefined:
      return { mechanism };
    case 'oaep':
    case 'pss':
      return { mechanism, hash: mechanismName(parameter.hash), mgf: mgfName(parameter.mgf) };
    case 'ulong':
      return { mechanism, parameter: parameter.value };
    case 'bytes':
      return { mechanism, parameter: lengthOf(parameter.value) };
    case 'ecdh':
      return { mechanism, point: lengthOf(parameter.point) };
    case 'gcm':
      return { mechanism, iv: lengthOf(parameter.iv), aad: lengthOf(parameter.aad), tagBits: parameter.tagBits };
  }
}

/** For each call: what the trace says about its arguments, and about its result. */
type Descriptions = {
  readonly [Name in keyof Cryptoki]: readonly [
    input: (...args: Parameters<Cryptoki[Name]>) => TraceFields,
    output?: (result: Awaited<ReturnType<Cryptoki[Name]>>) => TraceFields,
  ];
};

const ofSlot = (slot: bigint): TraceFields => ({ slot });
const ofSession = (session: bigint): TraceFields => ({ session });
const newObject = (object: bigint): TraceFields => ({ object });
const bytes = (output: Uint8Array): TraceFields => ({ output: lengthOf(output) });
const useOfKey = (session: bigint, mechanism: Mechanism, key: bigint, data?: Uint8Array): TraceFields => ({
  session,
  ...mechanismFields(mechanism),
  key,
  data: data && lengthOf(data),
});

const CALLS: Descriptions = {
  C_Initialize: [() => ({})],
  C_Finalize: [() => ({})],
  C_GetSlotList: [(tokenPresent) => ({ tokenPresent }), (slots) => ({ slots })],
  C_GetTokenInfo: [
    ofSlot,
    ({ label, serial, manufacturer, model, firmware, flags, maxSessions }) => ({
      token: { label, serial, manufacturer, model, firmware, flags: BigInt(flags), maxSessions },
    }),
  ],
  isHardware: [ofSlot, (isHardware) => ({ isHardware })],
  C_GetMechanismList: [ofSlot, (numbers) => ({ mechanisms: numbers.map(mechanismName) })],
  C_GetMechanismInfo: [
    (slot, type) => ({ slot, mechanism: mechanismName(type) }),
    ({ minKeySize, maxKeySize, flags }) => ({ minKeySize, maxKeySize, flags: BigInt(flags) }),
  ],
  C_OpenSession: [ofSlot, ofSession],
  isReadOnly: [ofSession, (isReadOnly) => ({ isReadOnly })],
  C_CloseSession: [ofSession],
  C_Login: [(session, userType, pin) => ({ session, user: userName(userType), pin: lengthOf(pin) })],
  C_Logout: [ofSession],
  C_CreateObject: [(session, attributes) => ({ session, template: template(attributes) }), newObject],
  C_DestroyObject: [(session, object) => ({ session, object })],
  C_GetAttributeValue: [
    (session, object, types) => ({ session, object, types: types.map(attributeName) }),
    (readings) => ({ attributes: template(readings) }),
  ],
  C_SetAttributeValue: [(session, object, attributes) => ({ session, object, template: template(attributes) })],
  findObjects: [
    (session, attributes, limit) => ({ session, template: template(attributes), limit }),
    (objects) => ({ objects }),
  ],
  encrypt: [useOfKey, bytes],
  decrypt: [useOfKey, bytes],
  sign: [useOfKey, bytes],
  digestKey: [useOfKey, bytes],
  C_GenerateKey: [
    (session, mechanism, attributes) => ({ session, ...mechanismFields(mechanism), template: template(attributes) }),
    newObject,
  ],
  C_GenerateKeyPair: [
    (session, mechanism, ofPublic, ofPrivate) => ({
      session,
      ...mechanismFields(mechanism),
      publicTemplate: template(ofPublic),
      privateTemplate: template(ofPrivate),
    }),
    ({ publicKey, privateKey }) => ({ publicKey, privateKey }),
  ],
  C_WrapKey: [
    (session, mechanism, wrappingKey, key) => ({ session, ...mechanismFields(mechanism), wrappingKey, key }),
    bytes,
  ],
  C_UnwrapKey: [
    (session, mechanism, unwrappingKey, wrapped, attributes) => ({
      session,
      ...mechanismFields(mechanism),
      unwrappingKey,
      wrapped: lengthOf(wrapped),
      template: template(attributes),
    }),
    newObject,
  ],
  C_CopyObject: [(session, object, attributes) => ({ session, object, template: template(attributes) }), newObject],
  C_DeriveKey: [
    (session, mechanism, key, attributes) => ({ ...useOfKey(session, mechanism, key), template: template(attributes) }),
    newObject,
  ],
};

const failure = (error: unknown): TraceFields | null =>
  error instanceof CryptokiError ? { result: ckrName(error.value), in: error.call } : null;

type Call = (...args: readonly unknown[]) => Promise<unknown>;
type Description = readonly [(...args: readonly unknown[]) => TraceFields, ((result: unknown) => TraceFields)?];

/** Returns the module itself if there is no trace. */
export function tracedModule(device: string, module: Cryptoki): Cryptoki {
  if (!isTracing()) return module;
  const calls = Object.entries(CALLS as unknown as Record<string, Description>).map(([call, [input, output]]) => {
    const run: Call = (...args) =>
      traced(
        () => (module[call as keyof Cryptoki] as Call).apply(module, [...args]),
        () => ({
          device,
          call,
          input: input(...args),
          output: (result) => ({ result: 'CKR_OK', ...output?.(result) }),
          failure,
        }),
      );
    return [call, run];
  });
  return Object.fromEntries(calls) as Cryptoki;
}

/**
 * Writes a C function to the trace if it is only a part of a call above, as C_EncryptInit is of `encrypt`. One read of
 * attributes can take several functions too. `first` is the first argument: a session or a slot.
 */
export function tracedFunction(device: string, call: string, first: unknown, work: () => Promise<void>): Promise<void> {
  if (!isTracing() || (Object.hasOwn(CALLS, call) && call !== 'C_GetAttributeValue' && call !== 'C_Initialize'))
    return work();
  const input = call === 'C_Initialize' ? {} : { partOf: first };
  return traced(work, () => ({ device, call, input, output: () => ({ result: 'CKR_OK' }), failure }));
}
