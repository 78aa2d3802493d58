/**
 * The functions that create keys from templates: C_CreateObject, C_GenerateKey and C_GenerateKeyPair. The caller stores
 * the new objects on the device.
 */
import { generateKeyPair, type KeyObject, randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { CKA, CKK, CKO, CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../adapters/pkcs11/module/cryptoki.ts';
import { curveOfParameters } from '../../primitives/keys/curve.ts';
import { CURVES, type NamedCurve } from '../../primitives/keys/key-record.ts';
import { CURVE_PARAMETERS } from '../../primitives/keys/key-types.ts';
import { readUlong } from './attributes.ts';
import { refuse } from './direct-cryptoki.ts';
import {
  ecPublicKey,
  publicComponents,
  RSA_PRIVATE_COMPONENTS,
  rsaPrivateKey,
  rsaPublicKey,
} from './key-components.ts';
import { type MechanismRow, OPERATION_KEY_TYPE } from './mechanism-table.ts';
import type { Role } from './partition.ts';
import type { Personality } from './personality.ts';
import type { SimulatedObject } from './simulated-object.ts';
import { type CheckedTemplate, checkTemplate, isSecretLength, makeObject } from './template.ts';

const generatePair = promisify(generateKeyPair);

export interface CreationContext {
  readonly personality: Personality;
  readonly session: number;
  readonly login: Role | null;
}

const publicDer = (key: KeyObject): Buffer => key.export({ format: 'der', type: 'spki' });
const privateDer = (key: KeyObject): Buffer => key.export({ format: 'der', type: 'pkcs8' });

export function createFromTemplate(context: CreationContext, template: readonly Attribute[]): SimulatedObject {
  const { personality } = context;
  const checked = checkTemplate(template, { personality, way: 'create', login: context.login });
  if (!personality.createClasses.includes(checked.class)) refuse(personality.refusals.createObject);
  const parts = { ...context, way: 'create', template: checked } as const;
  if (checked.class === CKO.CERTIFICATE || checked.class === CKO.DATA)
    return makeObject({ ...parts, material: required(checked, CKA.VALUE) });
  if (checked.class === CKO.SECRET_KEY) return makeObject({ ...parts, material: createdSecret(checked) });
  const key = checked.class === CKO.PUBLIC_KEY ? createdPublicKey(personality, checked) : createdPrivateKey(checked);
  const components = key === null ? null : publicComponents(key);
  if (key === null || components?.keyType !== checked.keyType) return refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  const material = checked.class === CKO.PUBLIC_KEY ? publicDer(key) : privateDer(key);
  return makeObject({ ...parts, material, components: components.values });
}

function required(template: CheckedTemplate, type: number): Uint8Array {
  return template.values.get(type) ?? refuse(CKR.TEMPLATE_INCOMPLETE);
}

function createdSecret(template: CheckedTemplate): Uint8Array {
  const value = required(template, CKA.VALUE);
  if (!isSecretLength(template.keyType, value.length)) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  return value;
}

const CURVE_KEY_TYPES: readonly number[] = [CKK.EC, CKK.EC_EDWARDS];

/** Refuses with CKR_ATTRIBUTE_VALUE_INVALID if the device does not support the curve in CKA_EC_PARAMS. */
export function curveIn({ curves = CURVES }: Personality, parameters: Uint8Array): NamedCurve {
  const curve = curveOfParameters(parameters);
  return curves.find((each) => each === curve) ?? refuse(CKR.ATTRIBUTE_VALUE_INVALID);
}

function createdPublicKey(personality: Personality, template: CheckedTemplate): KeyObject | null {
  if (template.keyType === CKK.RSA)
    return rsaPublicKey(required(template, CKA.MODULUS), required(template, CKA.PUBLIC_EXPONENT));
  if (!CURVE_KEY_TYPES.includes(template.keyType)) return refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  const parameters = required(template, CKA.EC_PARAMS);
  curveIn(personality, parameters);
  return ecPublicKey(parameters, required(template, CKA.EC_POINT));
}

/** Only RSA private keys can be created from components. EC private keys must be unwrapped. */
function createdPrivateKey(template: CheckedTemplate): KeyObject | null {
  if (template.keyType !== CKK.RSA) return refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  for (const type of RSA_PRIVATE_COMPONENTS) required(template, type);
  return rsaPrivateKey(template.values);
}

/** DES keys have odd parity in every byte. */
export function withOddParity(key: Buffer): Buffer {
  for (let i = 0; i < key.length; i += 1) {
    const high = (key[i] ?? 0) & 0xfe;
    let ones = 0;
    for (let bit = 1; bit < 8; bit += 1) ones += (high >> bit) & 1;
    key[i] = high | (ones % 2 === 0 ? 1 : 0);
  }
  return key;
}

export function generateSecret(
  context: CreationContext,
  row: MechanismRow,
  template: readonly Attribute[],
): SimulatedObject {
  const { personality, login } = context;
  const keyType = OPERATION_KEY_TYPE[row.operation][0] ?? refuse(CKR.MECHANISM_INVALID);
  const checked = checkTemplate(template, { personality, way: 'generate', class: CKO.SECRET_KEY, keyType, login });
  const bytes = generatedLength(row, keyType, checked);
  const material = keyType === CKK.DES3 ? withOddParity(randomBytes(bytes)) : randomBytes(bytes);
  return makeObject({ way: 'generate', template: checked, material, mechanism: row.type, ...context });
}

function generatedLength(row: MechanismRow, keyType: number, template: CheckedTemplate): number {
  const valueLen = template.values.get(CKA.VALUE_LEN);
  // DES3 keys have no CKA_VALUE_LEN (pkcs11-curr v2.40 §2.16.2).
  if (keyType === CKK.DES3) return valueLen === undefined ? 24 : refuse(CKR.ATTRIBUTE_TYPE_INVALID);
  if (valueLen === undefined) return refuse(CKR.TEMPLATE_INCOMPLETE);
  const bytes = readUlong(valueLen) ?? 0;
  if (bytes < row.minKeySize || bytes > row.maxKeySize || !isSecretLength(keyType, bytes)) {
    refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  }
  return bytes;
}

export interface PairTemplates {
  readonly publicTemplate: readonly Attribute[];
  readonly privateTemplate: readonly Attribute[];
}

/** The checked templates of a key pair. They are checked first because `generate` is slow. */
export interface PairRequest {
  readonly publicTemplate: CheckedTemplate;
  readonly privateTemplate: CheckedTemplate;
  generate(): Promise<{ readonly publicKey: KeyObject; readonly privateKey: KeyObject }>;
}

export function checkPair(context: CreationContext, row: MechanismRow, templates: PairTemplates): PairRequest {
  const { personality, login } = context;
  const keyType = OPERATION_KEY_TYPE[row.operation][0] ?? refuse(CKR.MECHANISM_INVALID);
  const common = { personality, way: 'generate', keyType, login } as const;
  const publicTemplate = checkTemplate(templates.publicTemplate, { ...common, class: CKO.PUBLIC_KEY });
  const privateTemplate = checkTemplate(templates.privateTemplate, { ...common, class: CKO.PRIVATE_KEY });
  if (CURVE_KEY_TYPES.includes(keyType)) {
    const curve = curveIn(personality, required(publicTemplate, CKA.EC_PARAMS));
    const { bits } = CURVE_PARAMETERS[curve];
    if (bits < row.minKeySize || bits > row.maxKeySize) refuse(CKR.KEY_SIZE_RANGE);
    if (curve === 'Ed25519') return { publicTemplate, privateTemplate, generate: () => generatePair('ed25519') };
    if (keyType !== CKK.EC) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
    return { publicTemplate, privateTemplate, generate: () => generatePair('ec', { namedCurve: curve }) };
  }
  const modulusLength = readUlong(required(publicTemplate, CKA.MODULUS_BITS)) ?? 0;
  const { leastExponent, bitsStep } = personality.rsaPairs ?? { leastExponent: 3, bitsStep: 1 };
  if (modulusLength < row.minKeySize || modulusLength > row.maxKeySize || modulusLength % bitsStep !== 0) {
    refuse(personality.rsaBits?.publicRefusal ?? CKR.KEY_SIZE_RANGE);
  }
  const publicExponent = exponentOf(publicTemplate.values.get(CKA.PUBLIC_EXPONENT), leastExponent);
  return { publicTemplate, privateTemplate, generate: () => generatePair('rsa', { modulusLength, publicExponent }) };
}

function exponentOf(exponent: Uint8Array | undefined, least: number): number {
  if (exponent === undefined) return 65_537;
  const value = exponent.reduce((sum, byte) => sum * 256 + byte, 0);
  if (value < least || value > 0xffff_ffff || value % 2 === 0) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  return value;
}

export function makePair(
  context: CreationContext,
  row: MechanismRow,
  request: PairRequest,
  pair: { readonly publicKey: KeyObject; readonly privateKey: KeyObject },
): { readonly publicKey: SimulatedObject; readonly privateKey: SimulatedObject } {
  const common = { ...context, way: 'generate', mechanism: row.type } as const;
  const components = (key: KeyObject): ReadonlyMap<number, Uint8Array> => publicComponents(key)?.values ?? new Map();
  return {
    publicKey: makeObject({
      ...common,
      template: request.publicTemplate,
      material: publicDer(pair.publicKey),
      components: components(pair.publicKey),
    }),
    privateKey: makeObject({
      ...common,
      template: request.privateTemplate,
      material: privateDer(pair.privateKey),
      components: components(pair.privateKey),
    }),
  };
}
