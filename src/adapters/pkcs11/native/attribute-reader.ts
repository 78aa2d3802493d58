/**
 * Reads the attributes of an object, if possible with one call of C_GetAttributeValue. A module returns the attributes
 * that it can, even if the object lacks others (CKR_ATTRIBUTE_TYPE_INVALID) or hides them (CKR_ATTRIBUTE_SENSITIVE)
 * (pkcs11-base v2.40 §5.7). Every other error is thrown, and retried-reads.ts deals with it. Mozilla NSS ignores the
 * lengths of the buffers for session objects and writes past their end, so it is asked for the lengths first.
 */
import { CKA_OF } from '../module/attribute-codec.ts';
import { CKA, CKR } from '../module/constants.ts';
import { type AttributeReading, CryptokiError, type Handle } from '../module/cryptoki.ts';
import { encodeTemplate, NESTED_TEMPLATES } from '../module/nested-template.ts';
import { restrictionTypes } from '../objects/restrictions.ts';
import { CK_ATTRIBUTE_BYTES, type ModuleFunctions } from './module-functions.ts';

export interface ObjectToRead {
  readonly functions: Pick<ModuleFunctions, 'call' | 'withMemory'>;
  readonly session: Handle;
  readonly object: Handle;
  readonly isSessionObject: boolean;
}

const ULONGS: ReadonlySet<number> = new Set([
  CKA.CLASS,
  CKA.KEY_TYPE,
  CKA.MODULUS_BITS,
  CKA.VALUE_LEN,
  CKA.KEY_GEN_MECHANISM,
  CKA.CERTIFICATE_CATEGORY,
  CKA.JAVA_MIDP_SECURITY_DOMAIN,
  CKA.NAME_HASH_ALGORITHM,
]);
const BOOLEANS: ReadonlySet<number> = new Set([
  ...Object.values(CKA_OF),
  CKA.SIGN_RECOVER,
  CKA.VERIFY_RECOVER,
  CKA.ALWAYS_AUTHENTICATE,
]);
const USUAL_BYTES = 1024;
/** Many objects lack these attributes, so a second call for each object would be costly. They get large buffers. */
const LONG: ReadonlySet<number> = new Set([
  CKA.MODULUS,
  CKA.SUBJECT,
  CKA.ISSUER,
  CKA.PUBLIC_KEY_INFO,
  CKA.ALLOWED_MECHANISMS,
]);
/** Enough for the modulus of an RSA-32768 key, and for 512 mechanisms. */
const LONG_BYTES = 4096;
/** The place of the address in CK_ATTRIBUTE. */
const ADDRESS_AT = 8;
/** CK_UNAVAILABLE_INFORMATION stands in place of the length if the module does not return an attribute. */
const UNAVAILABLE = 0xffff_ffff_ffff_ffffn;
/**
 * Nested templates are arrays of addresses, so they get no buffer: a module would write to wherever the unused bytes
 * point. A module replaces this length by the real one, which is a multiple of 24.
 */
const UNASKED_LENGTH = 1;
/**
 * Before the call, the buffer for a value is filled with this byte. If it contains nothing else after the call, the
 * module has written nothing. The byte is not 0xff, because every unwrapped key has CK_UNAVAILABLE_INFORMATION as the
 * value of CKA_KEY_GEN_MECHANISM.
 */
const UNUSED = 0xa5;

/** With these errors, the module has still returned all attributes that it can return. */
const PARTIAL: ReadonlySet<number> = new Set([CKR.ATTRIBUTE_TYPE_INVALID, CKR.ATTRIBUTE_SENSITIVE]);

/**
 * Attributes without a limit on their length, which an object rarely lacks. If an object lacks another attribute, the
 * module may report only that, and not that a buffer was too small. It marks both attributes in the same way.
 */
const UNLIMITED: ReadonlySet<number> = new Set([CKA.LABEL, CKA.ID, CKA.VALUE, CKA.APPLICATION]);

const RESTRICTIONS: ReadonlySet<number> = new Set([...restrictionTypes('secret'), ...restrictionTypes('private')]);

/** Throws CryptokiError, also for a restriction that the module hides, because the object may have it. */
export async function readAttributes(from: ObjectToRead, types: readonly number[]): Promise<AttributeReading[]> {
  const refusals = new Set<number>();
  const readings = await readSome({ ...from, refusals }, types);
  if (!refusals.has(CKR.ATTRIBUTE_SENSITIVE)) return readings;
  for (const { type, value } of readings) {
    if (value !== null || !RESTRICTIONS.has(type)) continue;
    if (types.length === 1) throw new CryptokiError('C_GetAttributeValue', CKR.ATTRIBUTE_SENSITIVE);
    await readAttributes(from, [type]);
  }
  return readings;
}

interface Request extends ObjectToRead {
  /** Collects the errors with which the module has returned only some attributes. */
  readonly refusals: Set<number>;
}

async function readSome(from: Request, types: readonly number[]): Promise<AttributeReading[]> {
  const readExactly = async (asked: readonly number[]) => await readWith(from, asked, await readLengths(from, asked));
  if (from.isSessionObject && !types.every((type) => ULONGS.has(type))) return await readExactly(types);
  let readings: AttributeReading[];
  try {
    readings = await readWith(from, types, types.map(usualLength));
  } catch (error) {
    if (!(error instanceof CryptokiError) || error.value !== CKR.BUFFER_TOO_SMALL) throw error;
    return await readExactly(types);
  }
  const doubtful = readings.flatMap(({ type, value }) => (value === null && UNLIMITED.has(type) ? [type] : []));
  if (doubtful.length === 0 || types.length === 1) return readings;
  const again = await readExactly(doubtful);
  return readings.map((reading) => again.find(({ type }) => type === reading.type) ?? reading);
}

/** Some modules insist on the exact length of numbers and booleans. */
const usualLength = (type: number): number =>
  ULONGS.has(type) ? 8 : BOOLEANS.has(type) ? 1 : LONG.has(type) ? LONG_BYTES : USUAL_BYTES;

/**
 * Reads a template that is the value of an attribute: first the types and lengths of its attributes, then their values
 * (pkcs11-base §5.7).
 */
async function readNested({ functions, session, object }: ObjectToRead, type: number, length: number) {
  return await functions.withMemory(async (memory) => {
    const nested = memory.room(length);
    const outer = memory.ulongs(type, nested.address, length);
    const read = () => functions.call('C_GetAttributeValue', session, object, outer.address, 1);
    await read();
    const starts = Array.from({ length: length / CK_ATTRIBUTE_BYTES }, (_, index) => index * CK_ATTRIBUTE_BYTES);
    const rooms = starts.map((_, index) => memory.room(lengthIn(nested.bytes, index) ?? 0));
    for (const [index, start] of starts.entries())
      nested.bytes.writeBigUInt64LE(rooms[index]?.address ?? 0n, start + ADDRESS_AT);
    await read();
    return encodeTemplate(
      starts.map((start, index) => ({
        type: Number(nested.bytes.readBigUInt64LE(start)),
        value: new Uint8Array(rooms[index]?.bytes ?? []),
      })),
    );
  });
}

/** Returns null for attributes that the module does not return. */
async function readLengths(
  { functions, session, object, refusals }: Request,
  types: readonly number[],
): Promise<(number | null)[]> {
  return await functions.withMemory(async (memory) => {
    const template = memory.ulongs(...types.flatMap((type) => [type, 0, usualLength(type)]));
    await callForSome(refusals, () =>
      functions.call('C_GetAttributeValue', session, object, template.address, types.length),
    );
    return types.map((_, index) => lengthIn(template.bytes, index));
  });
}

/** Reads the attributes whose length is not null. */
async function readWith(
  from: Request,
  types: readonly number[],
  lengths: readonly (number | null)[],
): Promise<AttributeReading[]> {
  const { functions, session, object } = from;
  const requested: { readonly type: number; readonly start: number; readonly length: number }[] = [];
  let total = 0;
  for (const [index, type] of types.entries()) {
    const known = lengths[index] ?? null;
    if (known === null) continue;
    const length = NESTED_TEMPLATES.has(type) ? UNASKED_LENGTH : known;
    requested.push({ type, start: total, length });
    total += Math.ceil(length / 8) * 8;
  }
  if (requested.length === 0) return types.map((type) => ({ type, value: null }));
  /** A number is the length of a nested template. undefined: the module has skipped the attribute. */
  const values = new Map<number, Uint8Array | number | null | undefined>();
  await functions.withMemory(async (memory) => {
    // All values share one buffer, because a buffer for each takes longer than the call.
    const { address, bytes } = memory.room(total);
    const room = new Uint8Array(bytes.buffer, bytes.byteOffset, total).fill(UNUSED);
    const fields: (bigint | number)[] = [];
    for (const { type, start, length } of requested)
      fields.push(type, NESTED_TEMPLATES.has(type) ? 0 : address + BigInt(start), length);
    const template = memory.ulongs(...fields);
    const isWhole = await callForSome(from.refusals, () =>
      functions.call('C_GetAttributeValue', session, object, template.address, requested.length),
    );
    for (const [index, { type, start, length }] of requested.entries()) {
      const returned = lengthIn(template.bytes, index);
      const value = room.slice(start, start + Math.min(returned ?? 0, length));
      const isSkipped = !isWhole && returned === length && length > 0 && value.every((byte) => byte === UNUSED);
      values.set(type, isSkipped ? undefined : returned === null || NESTED_TEMPLATES.has(type) ? returned : value);
    }
  });
  const readings: AttributeReading[] = [];
  for (const type of types) {
    const value = values.get(type);
    // A module that stops at the first attribute it cannot return has skipped the others.
    const isSkipped = value === undefined && values.has(type) && types.length > 1;
    if (isSkipped) readings.push(...(await readAttributes(from, [type])));
    else
      readings.push({
        type,
        value: typeof value === 'number' ? await nestedValue(from, type, value) : (value ?? null),
      });
  }
  return readings;
}

async function nestedValue(from: ObjectToRead, type: number, length: number): Promise<Uint8Array | null> {
  if (length === UNASKED_LENGTH) return null;
  return length === 0 ? new Uint8Array(0) : await readNested(from, type, length);
}

/** Returns false if the module returned only some of the attributes. */
async function callForSome(refusals: Set<number>, call: () => Promise<void>): Promise<boolean> {
  try {
    await call();
    return true;
  } catch (error) {
    if (!(error instanceof CryptokiError) || !PARTIAL.has(error.value)) throw error;
    refusals.add(error.value);
    return false;
  }
}

function lengthIn(template: Buffer, index: number): number | null {
  const length = template.readBigUInt64LE(index * CK_ATTRIBUTE_BYTES + 16);
  return length === UNAVAILABLE ? null : Number(length);
}
