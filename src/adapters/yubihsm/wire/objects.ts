/** The properties that every object on the device has: type, id, label, domains, capabilities and origin. */
import { ByteReader, ByteWriter } from './bytes.ts';

/** The types of objects. Only type and id together identify an object. */
export const OBJECT_TYPE = {
  opaque: 1,
  'authentication-key': 2,
  'asymmetric-key': 3,
  'wrap-key': 4,
  'hmac-key': 5,
  template: 6,
  'otp-aead-key': 7,
  'symmetric-key': 8,
  'public-wrap-key': 9,
} as const;

export type ObjectTypeName = keyof typeof OBJECT_TYPE;

const TYPE_NAMES: ReadonlyMap<number, ObjectTypeName> = new Map(
  Object.entries(OBJECT_TYPE).map(([name, value]) => [value, name as ObjectTypeName]),
);

/** Returns the name for messages, or for example `type-10` for a number without a name. */
export function objectTypeName(type: number): string {
  return TYPE_NAMES.get(type) ?? `type-${type}`;
}

export function isObjectTypeName(name: string): name is ObjectTypeName {
  return Object.hasOwn(OBJECT_TYPE, name);
}

/** The authentication key that every new YubiHSM has. On the device, more bytes follow this text in the label. */
export const FACTORY_KEY = {
  type: OBJECT_TYPE['authentication-key'],
  id: 1,
  label: 'DEFAULT AUTHKEY CHANGE THIS ASAP',
} as const;

/** The bits of the origin. `importedWrapped` is set together with one of the other two. */
export const ORIGIN = { generated: 0x01, imported: 0x02, importedWrapped: 0x10 } as const;

/** Returns for example `generated` or `generated, imported under wrap`. A byte without these bits is shown in hex. */
export function originName(origin: number): string {
  const words: string[] = [];
  if (origin & ORIGIN.generated) words.push('generated');
  if (origin & ORIGIN.imported) words.push('imported');
  if (origin & ORIGIN.importedWrapped) words.push('imported under wrap');
  return words.length === 0 ? `0x${origin.toString(16).padStart(2, '0')}` : words.join(', ');
}

/** In a request that creates an object: the device chooses the id. */
export const ANY_ID = 0;
/** True for ids that no object of a user can have. */
export const isReservedId = (id: number): boolean => id === 0 || id === 0xffff;

export const ALL_DOMAINS = 0xffff;

/** Turns `1,3` into 5, and `all` into 0xffff. Returns undefined if the text is not a list of domains from 1 to 16. */
export function domainsMask(text: string): number | undefined {
  if (text.trim() === 'all') return ALL_DOMAINS;
  let mask = 0;
  for (const part of text.split(',')) {
    if (!/^\s*\d{1,2}\s*$/.test(part)) return undefined;
    const domain = Number(part);
    if (domain < 1 || domain > 16) return undefined;
    mask |= 1 << (domain - 1);
  }
  return mask;
}

/** Turns 5 into `1,3`, and 0 into an empty text. */
export function domainsText(mask: number): string {
  const domains: number[] = [];
  for (let domain = 1; domain <= 16; domain += 1) if ((mask >> (domain - 1)) & 1) domains.push(domain);
  return domains.join(',');
}

/** Every object has these fields. They are the first 53 bytes of every command that creates an object. */
export interface ObjectHeader {
  /** In a command, 0 lets the device choose the id. */
  readonly id: number;
  /** Up to 40 bytes, without padding. */
  readonly label: Uint8Array;
  /** A mask: bit n-1 stands for domain n. */
  readonly domains: number;
  readonly capabilities: bigint;
  readonly algorithm: number;
}

export const OBJECT_HEADER_BYTES = 53;

export function writeObjectHeader(writer: ByteWriter, header: ObjectHeader): ByteWriter {
  return writer.u16(header.id).label(header.label).u16(header.domains).u64(header.capabilities).u8(header.algorithm);
}

export function readObjectHeader(reader: ByteReader): ObjectHeader {
  return {
    id: reader.u16(),
    label: reader.label(),
    domains: reader.u16(),
    capabilities: reader.u64(),
    algorithm: reader.u8(),
  };
}

/** Everything that the device says about one object: the 66 bytes of `get-object-info`. */
export interface ObjectInfo extends ObjectHeader {
  /** The number of bytes that the object occupies, as the device counts them. */
  readonly length: number;
  readonly type: number;
  /** Counts how often an object with this type and id was written. Begins again after 255. */
  readonly sequence: number;
  readonly origin: number;
  readonly delegatedCapabilities: bigint;
}

export function encodeObjectInfo(info: ObjectInfo): Uint8Array {
  return new ByteWriter()
    .u64(info.capabilities)
    .u16(info.id)
    .u16(info.length)
    .u16(info.domains)
    .u8(info.type)
    .u8(info.algorithm)
    .u8(info.sequence)
    .u8(info.origin)
    .label(info.label)
    .u64(info.delegatedCapabilities)
    .toBytes();
}

export function decodeObjectInfo(bytes: Uint8Array): ObjectInfo {
  const reader = new ByteReader(bytes);
  const info = {
    capabilities: reader.u64(),
    id: reader.u16(),
    length: reader.u16(),
    domains: reader.u16(),
    type: reader.u8(),
    algorithm: reader.u8(),
    sequence: reader.u8(),
    origin: reader.u8(),
    label: reader.label(),
    delegatedCapabilities: reader.u64(),
  };
  reader.end();
  return info;
}
