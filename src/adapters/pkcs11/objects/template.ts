/**
 * Builds the templates of new objects. A template has required attributes, and optional ones that some modules do not
 * know. After an object has been created, all requested attributes are read back.
 */

import type { Violation } from '../../../device/adapter.ts';
import { idleUses } from '../../../primitives/keys/idle-uses.ts';
import {
  ATTRIBUTE_NAMES,
  type AttributeName,
  KEY_CLASSES,
  type KeyAttributes,
  type KeyClass,
  type KeyType,
  kebabName,
} from '../../../primitives/keys/key-record.ts';
import {
  boolAttribute,
  bytesOf,
  CKA_OF,
  CKO_OF,
  ckkOf,
  hexOf,
  ulongAttribute,
  ulongOf,
} from '../module/attribute-codec.ts';
import { isTemplateRefusal, isUnexplained, mayPass } from '../module/ckr-errors.ts';
import { CKA } from '../module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../module/cryptoki.ts';
import type { PartialReading } from '../module/retried-reads.ts';
import type { Token } from '../token.ts';
import { scopedState } from '../token-cache.ts';
import { numberOfAlgorithm } from './key-algorithms.ts';

export interface Template {
  readonly required: readonly Attribute[];
  /**
   * Left out if the device refuses them. Each of them has the value that devices use by default. The object is read
   * back afterwards.
   */
  readonly optional: readonly Attribute[];
  /**
   * Disable uses that no key of this type has (src/primitives/keys/idle-uses.ts). Left out if the device refuses
   * them. The object is read back afterwards.
   */
  readonly idle?: readonly Attribute[];
  /**
   * Traits and restrictions of the key that this one is a copy of. If the device refuses them in a template, the
   * restrictions are set afterwards.
   */
  readonly restrictions?: readonly Attribute[];
}

export interface TemplateOptions {
  readonly class: KeyClass;
  readonly type: KeyType;
  /** The exact type if `type` is `other`. */
  readonly algorithm?: string;
  /** Hex. */
  readonly id: string;
  readonly label: string;
  readonly attributes: KeyAttributes;
  /** True if the device generates the key. Such a key need not be exportable by default. */
  readonly isGenerated?: boolean;
  /** Additional attributes, which are passed on unchanged. */
  readonly more?: readonly Attribute[];
  readonly restrictions?: readonly Attribute[];
}

/** Raw operations with the key. They are disabled on devices that know these attributes. */
const RECOVER: Readonly<Partial<Record<KeyClass, number>>> = {
  private: CKA.SIGN_RECOVER,
  public: CKA.VERIFY_RECOVER,
};

export function templateOf(token: Token, options: TemplateOptions): Template {
  const ckk = ckkOf(options.type) ?? numberOfAlgorithm(options.algorithm);
  if (ckk === undefined) {
    throw token.fail('capability-missing', `it cannot create ${options.class} keys of this type.`);
  }
  const required: Attribute[] = [
    CLASS.get(options.class) ?? ulongAttribute(CKA.CLASS, CKO_OF[options.class]),
    KEY_TYPES.get(ckk) ?? ulongAttribute(CKA.KEY_TYPE, ckk),
    { type: CKA.LABEL, value: bytesOf(options.label) },
    boolAttribute(CKA.TOKEN, true),
  ];
  const optional: Attribute[] = [];
  // An empty id is set too. Otherwise, a device that chooses ids itself would change the key's name unnoticed.
  (options.id === '' ? optional : required).push({ type: CKA.ID, value: bytesOf(options.id) });
  const idle: Attribute[] = [];
  const idleNames: readonly AttributeName[] = idleUses(options);
  for (const name of Object.keys(options.attributes) as AttributeName[]) {
    const value = options.attributes[name];
    if (value === undefined) continue;
    if (name === 'derive' && options.class === 'public' && token.profile.lacksPublicDerive === true) continue;
    if (idleNames.includes(name) && (!value || token.profile.lacksIdleUses === true)) {
      idle.push(boolAttribute(CKA_OF[name], false));
      continue;
    }
    // An unwrapped key is exportable by default (pkcs11-base, C_UnwrapKey). openCryptoki 3.8 refuses the attribute with
    // this value.
    const isLeftOut = (name === 'derive' && !value) || (name === 'extractable' && value && !options.isGenerated);
    (isLeftOut ? optional : required).push(boolAttribute(CKA_OF[name], value));
  }
  const recover = RECOVER[options.class];
  const isKept = options.restrictions?.some(({ type }) => type === recover) === true;
  if (recover !== undefined && !isKept && token.profile.lacksRecovery !== true)
    optional.push(boolAttribute(recover, false));
  if (options.more !== undefined) required.push(...options.more);
  const { restrictions } = options;
  return { required, optional, idle, ...(restrictions === undefined ? {} : { restrictions }) };
}

const CLASS: ReadonlyMap<KeyClass, Attribute> = new Map(
  KEY_CLASSES.map((keyClass) => [keyClass, ulongAttribute(CKA.CLASS, CKO_OF[keyClass])]),
);
const KEY_TYPES: ReadonlyMap<number, Attribute> = new Map(
  (['aes', 'des3', 'generic-secret', 'rsa', 'ec'] as const).map((type) => {
    const ckk = ckkOf(type) ?? 0;
    return [ckk, ulongAttribute(CKA.KEY_TYPE, ckk)];
  }),
);

/**
 * NSS fails without a reason if it cannot store an attribute. After so many failures, the restrictions are left out of
 * the template.
 */
const MAX_FAILURES = 2;

/** An attribute that some modules need and others refuse. */
export interface Disputed {
  /** The token remembers under this name whether the device needs the attribute. */
  readonly name: string;
  /** Whether the first template has the attribute if the token remembers nothing. */
  readonly isLikely: boolean;
  /** Called only when a template needs the value. null: there is no such attribute for this object. */
  readonly read: () => Promise<Attribute | null>;
}

type Optional = readonly (readonly Attribute[])[];

/**
 * For each of the `idleForms`, yields all optional attributes, then all except CKA_EXTRACTABLE, which a device may
 * refuse only when it unwraps a key, then only that one, and then none.
 */
function* formsOf(idleForms: readonly boolean[], offered: Optional): Iterable<{ kept: Optional; hasIdle: boolean }> {
  for (const hasIdle of idleForms) {
    yield { kept: offered, hasIdle };
    if (offered.flat().length === 0) continue;
    const parts = [false, true].map((isExtractable) =>
      offered.map((part) => part.filter(({ type }) => (type === CKA.EXTRACTABLE) === isExtractable)),
    );
    for (const kept of parts.some((part) => part.flat().length === 0) ? [[]] : [...parts, []]) yield { kept, hasIdle };
  }
}

const lessonsOf = scopedState(() => ({
  /** Says for each name in `Disputed` whether the device needs that attribute. */
  disputedForms: new Map<string, boolean>(),
  /** The device has refused these attributes because it does not know them. */
  unknownAttributes: new Set<number>(),
  /** Counts the unexplained failures for each set of restrictions (CKA_… numbers with commas between them). */
  failedRestrictions: new Map<string, number>(),
  /** Counts for each class (CKO_…) the creations in a row that have failed without a reason. */
  failuresInARow: new Map<number, number>(),
}));

/** True if new objects fail so steadily that an optional attribute may be the cause. */
export const keepsFailing = (token: Token): boolean =>
  [...lessonsOf(token).failuresInARow.values()].some((count) => count > MAX_FAILURES);

/** No later template has this optional attribute. */
export function leaveOut(token: Token, type: number): void {
  lessonsOf(token).unknownAttributes.add(type);
}

const classOf = (template: Template | undefined): number =>
  ulongOf(template?.required.find(({ type }) => type === CKA.CLASS)?.value ?? null);

/** Returns undefined until a call has shown whether the device needs the disputed attribute with this name. */
export const needsDisputed = (token: Token, name: string): boolean | undefined =>
  lessonsOf(token).disputedForms.get(name);

/**
 * Calls `make` with one template after the other until the device accepts one: with and without the restrictions, the
 * disputed attribute, the idle uses and the optional attributes. A refused template has created nothing. This module
 * remembers what the device needs and what it does not know, so the next call succeeds at once. Restrictions are always
 * tried, because a device may refuse only some values. Rejects with the first refusal.
 */
export async function makeWith<T>(
  token: Token,
  templates: readonly Template[],
  make: (attributes: readonly (readonly Attribute[])[]) => Promise<T>,
  disputed?: Disputed,
): Promise<T> {
  const { disputedForms, unknownAttributes, failedRestrictions, failuresInARow } = lessonsOf(token);
  const objectClass = classOf(templates.at(-1));
  const idleTypes = templates.flatMap(({ idle = [] }) => idle.map(({ type }) => type));
  const idleName = `idle/${idleTypes.join()}`;
  const takesIdle = disputedForms.get(idleName) ?? true;
  const idleForms = idleTypes.length === 0 ? [false] : [takesIdle, !takesIdle];
  const offered = templates.map(({ optional }) => optional.filter(({ type }) => !unknownAttributes.has(type)));
  const hasRestrictions = templates.some(({ restrictions = [] }) => restrictions.length > 0);
  const isNeeded = disputed !== undefined && (disputedForms.get(disputed.name) ?? disputed.isLikely);
  const restrictionNames = templates.flatMap(({ restrictions = [] }) => restrictions.map(({ type }) => type)).join();
  const failures = failedRestrictions.get(restrictionNames) ?? 0;
  let refusal: unknown = null;
  for (const isRestricted of hasRestrictions && failures < MAX_FAILURES ? [true, false] : [false]) {
    let latest: Attribute | null | undefined;
    for (const hasExtra of [isNeeded, !isNeeded]) {
      const extra = hasExtra && disputed !== undefined ? await disputed.read() : null;
      if (extra === latest) continue;
      latest = extra;
      for (const { kept, hasIdle } of formsOf(idleForms, offered)) {
        const attributes = templates.map(({ required, idle = [], restrictions = [] }, index) => [
          ...required,
          ...(hasIdle ? idle : []),
          ...(extra === null ? [] : [extra]),
          ...(kept[index] ?? []),
          // SoftHSM refuses attributes that follow CKA_MODIFIABLE (false) in the template of C_UnwrapKey.
          ...(isRestricted ? restrictions : []),
        ]);
        try {
          const result = await make(attributes);
          if (refusal !== null && disputed !== undefined) disputedForms.set(disputed.name, hasExtra);
          disputedForms.set(idleName, hasIdle);
          failuresInARow.delete(objectClass);
          const left = kept === offered ? [] : offered.flat().filter((attribute) => !kept.flat().includes(attribute));
          for (const { type } of left) if (type !== CKA.EXTRACTABLE) unknownAttributes.add(type);
          return result;
        } catch (error) {
          if (isRestricted && isUnexplained(error)) failedRestrictions.set(restrictionNames, failures + 1);
          if (mayPass(error)) failuresInARow.set(objectClass, (failuresInARow.get(objectClass) ?? 0) + 1);
          if (!isTemplateRefusal(error)) throw error;
          refusal ??= error;
        }
      }
    }
  }
  throw refusal;
}

/** Calls C_CreateObject. Throws CryptokiError. */
export const createObject = (token: Token, template: Template): Promise<Handle> =>
  makeWith(token, [template], ([attributes = []]) =>
    token.pool.use((session) => token.module.C_CreateObject(session, attributes)),
  );

const NAMES: ReadonlyMap<number, string> = new Map<number, string>([
  ...ATTRIBUTE_NAMES.map((name) => [CKA_OF[name], kebabName(name)] as const),
  [CKA.SIGN_RECOVER, 'sign-recover'],
  [CKA.VERIFY_RECOVER, 'verify-recover'],
  [CKA.LABEL, 'label'],
  [CKA.ID, 'id'],
  [CKA.KEY_TYPE, 'type'],
]);

/**
 * Reads the attributes back and returns the differences. An attribute that the object does not have is correct only if
 * it was requested to be off.
 */
export async function differences(
  token: Token,
  handle: Handle,
  template: Template,
  code: Violation['code'] = 'attribute-mismatch',
  ownSession?: Handle,
): Promise<Violation[]> {
  return (await findDeviations(token, handle, template, code, ownSession)).map(({ violation }) => violation);
}

/**
 * Like `differences`, but sets the permissions that the device has ignored, and reads them again. Some modules ignore a
 * part of the template of C_UnwrapKey, for example that the key must not be extractable.
 */
export async function differencesAfterSetting(
  token: Token,
  handle: Handle,
  template: Template,
  ownSession?: Handle,
): Promise<Violation[]> {
  const deviations = await findDeviations(token, handle, template, undefined, ownSession);
  const ignored = deviations.flatMap(({ expected }) => (PERMISSIONS.has(expected.type) ? [expected] : []));
  if (ignored.length === 0 || !token.profile.canSetAttributes) return deviations.map(({ violation }) => violation);
  const set = (session: Handle): Promise<void> => token.module.C_SetAttributeValue(session, handle, ignored);
  try {
    await (ownSession === undefined ? token.pool.use(set) : set(ownSession));
  } catch (error) {
    if (!(error instanceof CryptokiError)) throw error;
  }
  token.cache.forget(handle);
  return await differences(token, handle, template, undefined, ownSession);
}

/** Throws CryptokiError if the module fails to read an attribute that must be compared after each creation. */
export async function requireReadable(token: Token, handle: Handle, template: Template): Promise<void> {
  const keyClass = KEY_CLASSES.find((each) => CKO_OF[each] === classOf(template)) ?? 'secret';
  const needed = template.required.filter(({ type, value }) => NAMES.has(type) && !isSame(value, null));
  try {
    const readings: readonly PartialReading[] = await token.readWithFacts(handle, keyClass, [
      CKA.TOKEN,
      ...needed.map(({ type }) => type),
    ]);
    for (const { failure } of readings)
      if (failure !== undefined) throw new CryptokiError('C_GetAttributeValue', failure);
  } finally {
    token.cache.forget(handle);
  }
}

interface Deviation {
  readonly expected: Attribute;
  readonly violation: Violation;
}

async function findDeviations(
  token: Token,
  handle: Handle,
  template: Template,
  code: Violation['code'] = 'attribute-mismatch',
  ownSession?: Handle,
): Promise<Deviation[]> {
  const { required, optional, idle = [] } = template;
  const ignored = token.profile.lacksRecovery === true ? Object.values(RECOVER) : [];
  const requested = [...required, ...idle, ...optional].filter(
    ({ type }) => NAMES.has(type) && !ignored.includes(type),
  );
  const types = requested.map(({ type }) => type);
  const objectClass = classOf(template);
  const keyClass = KEY_CLASSES.find((each) => CKO_OF[each] === objectClass);
  const readings: readonly PartialReading[] =
    ownSession === undefined && keyClass !== undefined
      ? await token.readWithFacts(handle, keyClass, types)
      : await token.read(handle, types, ownSession);
  const deviations: Deviation[] = [];
  for (let index = 0; index < requested.length; index += 1) {
    const expected = requested[index];
    if (expected === undefined) continue;
    const actual = readings[index]?.value ?? null;
    // A missing value counts as false. That would let the session object of a trial pass, and fail a stored one.
    const isUnread = expected.type === CKA.TOKEN && readings[index]?.failure !== undefined;
    if (isSame(expected.value, actual) && !isUnread) continue;
    const name = NAMES.get(expected.type) ?? '';
    const shown = actual === null ? 'nothing' : valueText({ type: expected.type, value: actual });
    const message =
      readings[index]?.failure === undefined
        ? `${token.name}: ${name} should be ${valueText(expected)}, but the device says ${shown}.${remedyFor(expected)}`
        : `${token.name}: the module keeps failing to read ${name} (C_GetAttributeValue).`;
    const violation = { code: PERMISSIONS.has(expected.type) ? code : 'attribute-mismatch', message } as const;
    deviations.push({ expected, violation });
  }
  return deviations;
}

const remedyFor = ({ type, value }: Attribute): string =>
  type === CKA.EXTRACTABLE && value[0] !== 0 ? ' If the device exports no such key, use -i extractable=false.' : '';

/** If one of these attributes differs, the key may be able to do more than requested. */
const PERMISSIONS: ReadonlySet<number> = new Set([
  CKA.SENSITIVE,
  CKA.EXTRACTABLE,
  CKA.ENCRYPT,
  CKA.DECRYPT,
  CKA.SIGN,
  CKA.SIGN_RECOVER,
  CKA.VERIFY,
  CKA.VERIFY_RECOVER,
  CKA.WRAP,
  CKA.UNWRAP,
  CKA.DERIVE,
]);

function isSame(expected: Uint8Array, actual: Uint8Array | null): boolean {
  if (actual === null || actual.length === 0)
    return expected.length === 0 || (expected.length === 1 && expected[0] === 0);
  if (expected.length === 1) return (expected[0] !== 0) === (actual[0] !== 0);
  return Buffer.compare(expected, actual) === 0;
}

const TEXTS: ReadonlySet<number> = new Set([CKA.LABEL, CKA.ID, CKA.KEY_TYPE]);

function valueText(attribute: Attribute): string {
  if (TEXTS.has(attribute.type)) return `0x${hexOf(attribute.value)}`;
  return attribute.value[0] === 0 ? 'false' : 'true';
}
