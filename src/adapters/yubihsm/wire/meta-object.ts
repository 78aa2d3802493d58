/**
 * The content of a meta object of Yubico's PKCS#11 module: the text `MDB1`, then the type, the id and the sequence of
 * its key, and then items with a tag of one byte and a length of two. Numbers are big-endian. See `read_meta_object` in
 * https://github.com/Yubico/yubihsm-shell/blob/master/pkcs11/util_pkcs11.c
 */

import type { MetaTarget } from '../../../device/names/meta-object.ts';
import type { Pkcs11Name } from '../../../primitives/keys/key-record.ts';
import { ByteWriter } from './bytes.ts';

const VERSION = 'MDB1';
const HEAD_BYTES = 8;
const ITEM_HEAD_BYTES = 3;
const TAG = { id: 1, label: 2, publicId: 3, publicLabel: 4 } as const;
const PARTS = Object.keys(TAG) as readonly (keyof typeof TAG)[];
const TAGS: readonly number[] = Object.values(TAG);

/** Returns null if the module would refuse these bytes, or if they are cut off. */
export function decodeMetaObject(content: Uint8Array): { target: MetaTarget; name: Pkcs11Name } | null {
  const bytes = Buffer.from(content);
  if (bytes.length < HEAD_BYTES || bytes.toString('latin1', 0, VERSION.length) !== VERSION) return null;
  const target = { type: bytes.readUInt8(4), id: bytes.readUInt16BE(5), sequence: bytes.readUInt8(7) };
  const values = new Map<number, string>();
  for (let at = HEAD_BYTES; at < bytes.length; ) {
    const start = at + ITEM_HEAD_BYTES;
    if (start > bytes.length || !TAGS.includes(bytes.readUInt8(at))) return null;
    const end = start + bytes.readUInt16BE(at + 1);
    if (end > bytes.length) return null;
    if (end > start) values.set(bytes.readUInt8(at), bytes.toString('hex', start, end));
    at = end;
  }
  const parts = PARTS.filter((part) => values.has(TAG[part]));
  return { target, name: Object.fromEntries(parts.map((part) => [part, values.get(TAG[part])])) };
}

export function encodeMetaObject({ type, id, sequence }: MetaTarget, name: Pkcs11Name): Uint8Array {
  const writer = new ByteWriter().bytes(Buffer.from(VERSION)).u8(type).u16(id).u8(sequence);
  for (const part of PARTS) {
    const value = Buffer.from(name[part] ?? '', 'hex');
    if (value.length > 0) writer.u8(TAG[part]).u16(value.length).bytes(value);
  }
  return writer.toBytes();
}

export const metaObjectLabel = ({ type, id, sequence }: MetaTarget): string =>
  `Meta object for 0x${Buffer.from(new ByteWriter().u8(sequence).u8(type).u16(id).toBytes()).toString('hex')}`;
