/**
 * Checks attribute templates by the rules of pkcs11-base v2.40 §4.1.1, and creates objects from them. A template is
 * refused with CKR_ATTRIBUTE_TYPE_INVALID if it has an unknown attribute, CKR_ATTRIBUTE_READ_ONLY if it has an
 * attribute that is not allowed for this way of creation, CKR_ATTRIBUTE_VALUE_INVALID if a value is malformed,
 * CKR_TEMPLATE_INCONSISTENT if two values contradict each other, CKR_TEMPLATE_INCOMPLETE if an attribute is missing.
 */
import { randomBytes } from 'node:crypto';
import { CKA, CKK, CKO, CKR } from '../../adapters/pkcs11/module/constants.ts';
import type { Attribute } from '../../adapters/pkcs11/module/cryptoki.ts';
import { decodeTemplate } from '../../adapters/pkcs11/module/nested-template.ts';
import { modulusBits } from '../../primitives/keys/public-key.ts';
import {
  type AttributeRow,
  attributeRow,
  CLASS_BIT,
  CLASS_FLAGS,
  FLAG,
  readBool,
  readUlong,
  sameBytes,
  ValueList,
} from './attributes.ts';
import { refuse } from './direct-cryptoki.ts';
import { RSA_SECRETS } from './key-components.ts';
import type { Role } from './partition.ts';
import { type KeyOrigin, lackingRow, type Personality, type RefusedTemplate } from './personality.ts';
import { checkValue, type SimulatedObject, UnstoredObject } from './simulated-object.ts';

export interface CheckedTemplate {
  readonly class: number;
  readonly keyType: number;
  /** The values of the boolean attributes in the template. */
  readonly flags: number;
  /** The boolean attributes that the template contains, whether true or false. */
  readonly given: number;
  readonly values: ValueList;
}

export interface TemplateContext {
  readonly personality: Personality;
  readonly way: KeyOrigin;
  /** The class and key type that the mechanism implies. Absent: the template must contain them. */
  readonly class?: number;
  readonly keyType?: number;
  /**
   * Only the user may create private objects (otherwise CKR_USER_NOT_LOGGED_IN). Only the security officer may set
   * CKA_TRUSTED.
   */
  readonly login: Role | null;
}

const ULONG_BYTES = 8;

/**
 * Refuses with CKR_ATTRIBUTE_VALUE_INVALID if the value does not have the attribute's form. Returns the value of a
 * boolean, and false for other forms.
 */
export function checkForm(row: AttributeRow, value: Uint8Array): boolean {
  switch (row.form) {
    case 'bool':
      return readBool(value) ?? refuse(CKR.ATTRIBUTE_VALUE_INVALID);
    case 'ulong':
      if (readUlong(value) === null) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
      return false;
    case 'template':
      if (decodeTemplate(value) === null) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
      return false;
    case 'ulongs':
      if (value.length % ULONG_BYTES !== 0) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
      return false;
    case 'date':
      if (value.length > 0 && !/^\d{8}$/.test(Buffer.from(value).toString('latin1')))
        refuse(CKR.ATTRIBUTE_VALUE_INVALID);
      return false;
    case 'bytes':
      return false;
  }
}

function ulongIn(template: readonly Attribute[], type: number): number | null {
  for (const attribute of template) {
    if (attribute.type === type) return readUlong(attribute.value) ?? refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  }
  return null;
}

/** Returns null if the template names no class. */
export const classIn = (template: readonly Attribute[]): number | null =>
  readUlong(template.find(({ type }) => type === CKA.CLASS)?.value ?? new Uint8Array());

/** A search for one of these classes fails, and no search shows a session object of it. */
export const unlistableClasses = ({ defects = {} }: Personality): readonly number[] => [
  ...(defects.failsDataSearch === true ? [CKO.DATA] : []),
  ...(defects.failsCertificateSearch === true ? [CKO.CERTIFICATE] : []),
];

/** Refuses a search for a class that the device cannot list. */
export function checkSearch(template: readonly Attribute[], personality: Personality): void {
  const cls = classIn(template);
  if (cls === CKO.DATA && personality.defects?.noDataClass === true) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  if (cls !== null && unlistableClasses(personality).includes(cls)) refuse(CKR.FUNCTION_FAILED);
}

function matches(row: RefusedTemplate, template: readonly Attribute[], cls: number, keyType: number): boolean {
  if (row.classes?.includes(cls) === false || (row.keyType ?? keyType) !== keyType) return false;
  if (row.has !== undefined && !template.some(({ type }) => type === row.has)) return false;
  return (
    row.switchesOff === undefined || template.some(({ type, value }) => type === row.switchesOff && value[0] === 0)
  );
}

/**
 * Combines the value in the template with the one that the mechanism implies. Refuses if they differ or if both are
 * missing.
 */
function combined(templateValue: number | null, implied: number | undefined): number {
  if (templateValue === null) return implied ?? refuse(CKR.TEMPLATE_INCOMPLETE);
  if (implied !== undefined && templateValue !== implied) refuse(CKR.TEMPLATE_INCONSISTENT);
  return templateValue;
}

function isPrivate(template: readonly Attribute[], context: TemplateContext, cls: number, keyType: number): boolean {
  if (context.personality.alwaysPrivate === true) return true;
  const attribute = template.find((attribute) => attribute.type === CKA.PRIVATE);
  if (attribute !== undefined) return attribute.value[0] === 1;
  return (defaultFlags(context.personality, cls, keyType, context.way) & FLAG.PRIVATE) !== 0;
}

/** Certificates and data objects have no key type. This value is stored in its place. */
export const NO_KEY = 0xffff_ffff;

const USUAL_KEY_TYPES: readonly number[] = [CKK.RSA, CKK.EC, CKK.AES, CKK.DES3, CKK.DES2, CKK.GENERIC_SECRET];

export function checkTemplate(template: readonly Attribute[], context: TemplateContext): CheckedTemplate {
  const cls = combined(ulongIn(template, CKA.CLASS), context.class);
  const keyType =
    cls === CKO.CERTIFICATE || cls === CKO.DATA ? NO_KEY : combined(ulongIn(template, CKA.KEY_TYPE), context.keyType);
  const classBit = CLASS_BIT[cls];
  if (classBit === undefined) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  const { moreKeyTypes = [], maxLabelBytes = Number.POSITIVE_INFINITY } = context.personality;
  const isSupported = [NO_KEY, ...USUAL_KEY_TYPES, ...moreKeyTypes].includes(keyType);
  if (!isSupported) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
  // SoftHSM also checks the login before the rest of the template.
  if (context.login !== 'user' && isPrivate(template, context, cls, keyType)) refuse(CKR.USER_NOT_LOGGED_IN);
  for (const row of context.personality.refusedTemplates ?? [])
    if ((row.way ?? context.way) === context.way && matches(row, template, cls, keyType)) refuse(row.refusal);
  const lacking = lackingRow(context.personality, { class: cls, keyType });
  const isTolerated = context.way === 'generate' && lacking?.isTakenForPairs === true;
  const values = new ValueList();
  let flags = 0;
  let given = 0;
  for (const { type, value } of template) {
    const row = attributeRow(type);
    if (
      row === undefined ||
      (row.classes & (classBit ?? 0)) === 0 ||
      context.personality.unknownAttributes.includes(type)
    ) {
      refuse(CKR.ATTRIBUTE_TYPE_INVALID);
    } else if (lacking?.attributes.includes(type) === true && !isTolerated) {
      refuse(CKR.TEMPLATE_INCONSISTENT);
    } else if (type === CKA.LABEL && value.length > maxLabelBytes) {
      refuse(CKR.ATTRIBUTE_VALUE_INVALID);
    } else if (!row.given.includes(context.way)) {
      refuse(CKR.ATTRIBUTE_READ_ONLY);
    } else if (row.bit >= 0) {
      const bit = 1 << row.bit;
      const isSet = checkForm(row, value);
      if ((given & bit) !== 0 && ((flags & bit) !== 0) !== isSet) refuse(CKR.TEMPLATE_INCONSISTENT);
      if (isSet && type === CKA.TRUSTED && context.login !== 'officer') refuse(CKR.ATTRIBUTE_READ_ONLY);
      given |= bit;
      if (isSet) flags |= bit;
    } else {
      checkForm(row, value);
      const earlier = values.get(type);
      if (earlier !== undefined && !sameBytes(earlier, value)) refuse(CKR.TEMPLATE_INCONSISTENT);
      if (type !== CKA.CLASS && type !== CKA.KEY_TYPE) values.set(type, new Uint8Array(value));
    }
  }
  // pkcs11-base v2.40 §4.9: only a private object can ask for the PIN at each use.
  const asksAlways = (flags & FLAG.ALWAYS_AUTHENTICATE) !== 0;
  if (asksAlways && !isPrivate(template, context, cls, keyType)) refuse(CKR.TEMPLATE_INCONSISTENT);
  const isProtected = (flags & FLAG.SENSITIVE) !== 0 && (flags & FLAG.PRIVATE) !== 0;
  if (context.personality.needsProtectedSecrets === true && cls === CKO.SECRET_KEY && !isProtected)
    refuse(CKR.TEMPLATE_INCONSISTENT);
  if (context.personality.refusesPublicDerive === true && cls === CKO.PUBLIC_KEY && (flags & FLAG.DERIVE) !== 0)
    refuse(CKR.TEMPLATE_INCONSISTENT);
  const isExportable = (flags & FLAG.TOKEN) !== 0 && (flags & FLAG.EXTRACTABLE) !== 0;
  if (context.personality.generatesNoExportableKeys === true && context.way === 'generate' && isExportable)
    refuse(CKR.TEMPLATE_INCONSISTENT);
  return { class: cls, keyType, flags, given, values };
}

const defaultFlagsCache = new WeakMap<Personality, Map<string, number>>();

/** The boolean attributes that an object gets before its template is applied. */
function defaultFlags(personality: Personality, cls: number, keyType: number, way: KeyOrigin): number {
  let cache = defaultFlagsCache.get(personality);
  if (cache === undefined) {
    cache = new Map();
    defaultFlagsCache.set(personality, cache);
  }
  const key = `${cls}/${keyType}/${way}`;
  const cached = cache.get(key);
  if (cached !== undefined) return cached;
  let flags = 0;
  for (const row of personality.defaults) {
    if (row.class !== undefined && row.class !== cls) continue;
    if (row.keyType !== undefined && row.keyType !== keyType) continue;
    if (row.way !== undefined && row.way !== way) continue;
    for (const [type, value] of Object.entries(row.attributes)) {
      const bit = attributeRow(Number(type))?.bit ?? -1;
      if (bit >= 0) flags = value ? flags | (1 << bit) : flags & ~(1 << bit);
    }
  }
  flags &= CLASS_FLAGS[cls] ?? 0;
  cache.set(key, flags);
  return flags;
}

let pool = Buffer.alloc(0);
let poolAt = 0;

/**
 * 53 random bits, so that two processes never choose the same uid. The bits come from a buffer because each call of
 * randomBytes takes 3 µs.
 */
export function newUid(): number {
  if (poolAt + 8 > pool.length) {
    pool = randomBytes(4096);
    poolAt = 0;
  }
  const uid = (pool.readUInt32LE(poolAt) & 0x1f_ffff) * 0x1_0000_0000 + pool.readUInt32LE(poolAt + 4);
  poolAt += 8;
  return uid;
}

const SECRET_BYTES: Readonly<Record<number, readonly number[]>> = {
  [CKK.AES]: [16, 24, 32],
  [CKK.DES3]: [24],
  [CKK.DES2]: [16],
};

/** True if a secret key of this type may have this length. */
export function isSecretLength(keyType: number, bytes: number): boolean {
  const allowed = SECRET_BYTES[keyType];
  return allowed === undefined ? bytes >= 1 : allowed.includes(bytes);
}

/** Attributes that are read from the key material and therefore not stored. */
const FROM_MATERIAL = [CKA.CHECK_VALUE, CKA.VALUE, CKA.VALUE_LEN];

export interface ObjectParts {
  readonly personality: Personality;
  readonly way: KeyOrigin;
  readonly template: CheckedTemplate;
  readonly material: Uint8Array;
  /** Attributes that are derived from the material: modulus, exponent, curve. */
  readonly components?: ReadonlyMap<number, Uint8Array>;
  /** CKM_… number of the mechanism that generated the key. */
  readonly mechanism?: number;
  /** The session that owns the object if it becomes a session object. */
  readonly session: number;
}

/**
 * Creates an object from a checked template and key material. Applies the standard's rules for CKA_LOCAL,
 * CKA_ALWAYS_SENSITIVE and CKA_NEVER_EXTRACTABLE (pkcs11-base v2.40 §4.7 to §4.10), then the personality's defaults and
 * defects.
 */
export function makeObject(parts: ObjectParts): SimulatedObject {
  const { personality, way, template, material, session } = parts;
  const isCheckValueEmpty = way === 'unwrap' && personality.checkValueOnUnwrap === 'empty';
  const values = template.values;
  checkGivenCheckValue(values.get(CKA.CHECK_VALUE), template.keyType, material);
  for (const type of FROM_MATERIAL) values.delete(type);
  if (template.class === CKO.PRIVATE_KEY) removePrivateComponents(values);
  if (parts.components !== undefined) for (const [type, value] of parts.components) values.set(type, value);
  checkRsaLength(parts);
  const flags = flagsOf(parts);
  return new UnstoredObject({
    uid: newUid(),
    index: 0,
    class: template.class,
    keyType: template.keyType,
    flags,
    keyGenMechanism: parts.mechanism ?? -1,
    isCheckValueEmpty,
    values,
    material,
    keyObject: null,
    session: (flags & FLAG.TOKEN) === 0 ? session : 0,
  });
}

/**
 * The template's boolean attributes with defaults for missing ones. Attributes that only the device sets, such as
 * CKA_LOCAL, are not final yet.
 */
export function requestedFlags(personality: Personality, way: KeyOrigin, template: CheckedTemplate): number {
  const defaults = defaultFlags(personality, template.class, template.keyType, way);
  const flags = (defaults & ~template.given) | template.flags;
  return personality.alwaysPrivate === true ? flags | FLAG.PRIVATE : flags;
}

function checkRsaLength({ personality: { rsaBits }, template, components }: ObjectParts): void {
  const modulus = components?.get(CKA.MODULUS);
  if (rsaBits === undefined || modulus === undefined) return;
  const bits = modulusBits(modulus);
  if (bits < rsaBits.min || bits > rsaBits.max)
    refuse(template.class === CKO.PRIVATE_KEY ? rsaBits.privateRefusal : rsaBits.publicRefusal);
}

function flagsOf({ personality, way, template }: ObjectParts): number {
  let flags = requestedFlags(personality, way, template);
  if (way === 'unwrap' && personality.defects?.unwrappedExtractable === true) flags |= FLAG.EXTRACTABLE;
  if (personality.defects?.widensWrappingKeys === true) flags = withExtraUses(flags);
  flags &= ~(FLAG.LOCAL | FLAG.ALWAYS_SENSITIVE | FLAG.NEVER_EXTRACTABLE);
  if (way === 'generate') {
    flags |= FLAG.LOCAL;
    if ((flags & FLAG.SENSITIVE) !== 0) flags |= FLAG.ALWAYS_SENSITIVE;
    if ((flags & FLAG.EXTRACTABLE) === 0) flags |= FLAG.NEVER_EXTRACTABLE;
  }
  return flags & (CLASS_FLAGS[template.class] ?? 0);
}

function withExtraUses(flags: number): number {
  if ((flags & (FLAG.WRAP | FLAG.UNWRAP)) === 0) return flags;
  return flags | FLAG.ENCRYPT | FLAG.DECRYPT | FLAG.SIGN;
}

/** An empty CKA_CHECK_VALUE in the template means that it is not compared (pkcs11-base §4.7.2). */
function checkGivenCheckValue(expected: Uint8Array | undefined, keyType: number, material: Uint8Array): void {
  if (expected === undefined || expected.length === 0) return;
  const actual = checkValue(keyType, material);
  if (actual === null || !sameBytes(actual, expected)) refuse(CKR.ATTRIBUTE_VALUE_INVALID);
}

/** Private components are read from the key material when somebody asks for them. */
function removePrivateComponents(values: ValueList): void {
  for (const type of RSA_SECRETS) values.delete(type);
}
