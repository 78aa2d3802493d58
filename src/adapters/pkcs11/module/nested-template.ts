/**
 * Templates that are the value of an attribute, such as CKA_UNWRAP_TEMPLATE. In C, such a value is an array of
 * CK_ATTRIBUTE with pointers. The Cryptoki interface passes it as a sequence of type (u32 LE), length (u32 LE) and
 * value, so that it can be copied and compared.
 */
import { CKA } from './constants.ts';
import type { Attribute } from './cryptoki.ts';

export const NESTED_TEMPLATES: ReadonlySet<number> = new Set([
  CKA.WRAP_TEMPLATE,
  CKA.UNWRAP_TEMPLATE,
  CKA.DERIVE_TEMPLATE,
]);

export function encodeTemplate(template: readonly Attribute[]): Uint8Array {
  const parts: Uint8Array[] = [];
  for (const { type, value } of template) {
    const head = Buffer.alloc(8);
    head.writeUInt32LE(type, 0);
    head.writeUInt32LE(value.length, 4);
    parts.push(head, value);
  }
  return new Uint8Array(Buffer.concat(parts));
}

/** Null if the bytes are not a nested template. */
export function decodeTemplate(bytes: Uint8Array): Attribute[] | null {
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const template: Attribute[] = [];
  let at = 0;
  while (at < view.length) {
    if (at + 8 > view.length) return null;
    const type = view.readUInt32LE(at);
    const length = view.readUInt32LE(at + 4);
    at += 8;
    if (at + length > view.length) return null;
    template.push({ type, value: Uint8Array.prototype.slice.call(view, at, at + length) });
    at += length;
  }
  return template;
}
