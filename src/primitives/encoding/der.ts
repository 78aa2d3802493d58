/**
 * Reads and writes DER (X.690 §8.1), as far as certificates and CSRs need it. Elements stay bytes, so
 * copies are exact. It also reads the indefinite lengths of BER, which some CAs write in PKCS#7.
 *
 * The package @peculiar/asn1-x509 encodes each field again, which changes a name or an extension that is not strict
 * DER. It also takes 80 times as long to read a certificate.
 */

export const TAG = {
  BOOLEAN: 0x01,
  INTEGER: 0x02,
  BIT_STRING: 0x03,
  OCTET_STRING: 0x04,
  NULL: 0x05,
  OID: 0x06,
  UTF8_STRING: 0x0c,
  PRINTABLE_STRING: 0x13,
  IA5_STRING: 0x16,
  UTC_TIME: 0x17,
  SEQUENCE: 0x30,
  SET: 0x31,
} as const;

/** Returns an element with this tag. Its content is the given parts, one after the other. */
export function derElement(tag: number, ...parts: readonly Uint8Array[]): Uint8Array {
  const content = Buffer.concat(parts);
  const digits = content.length.toString(16);
  const bytes = Buffer.from(digits.length % 2 === 0 ? digits : `0${digits}`, 'hex');
  const length = content.length < 0x80 ? [content.length] : [0x80 | bytes.length, ...bytes];
  const element = new Uint8Array(1 + length.length + content.length);
  element.set([tag, ...length]);
  element.set(content, 1 + length.length);
  return element;
}

/** Returns an INTEGER from unsigned big-endian bytes, in its shortest form. */
export function derInteger(bytes: Uint8Array): Uint8Array {
  const start = bytes.findIndex((byte) => byte !== 0);
  const digits = start < 0 ? Uint8Array.of(0) : bytes.subarray(start);
  const isNegative = (digits[0] ?? 0) >= 0x80;
  return derElement(TAG.INTEGER, ...(isNegative ? [Uint8Array.of(0)] : []), digits);
}

/** In place of a length, this byte says that two zero bytes end the content (X.690 §8.1.3.6). */
const INDEFINITE = 0x80;
const END_MARK_BYTES = 2;

/** Returns the position after the first element. It has no recursion, because a file can nest to any depth. */
function endOf(der: Uint8Array): number {
  let [at, depth] = [0, 0];
  do {
    const isIndefinite = der[at + 1] === INDEFINITE;
    if (isIndefinite) depth += 1;
    else if (der[at] === 0 && der[at + 1] === 0) depth -= 1;
    const { start, end } = bodyOf(der.subarray(at));
    at += isIndefinite ? start : end;
  } while (depth > 0 && at < der.length);
  return at;
}

/** Returns the elements inside an element, each with its tag and length. */
export function elementsOf(der: Uint8Array): Uint8Array[] {
  const elements: Uint8Array[] = [];
  const limit = der[1] === INDEFINITE ? endOf(der) - END_MARK_BYTES : der.length;
  for (let at = bodyOf(der).start; at < limit; ) {
    const end = endOf(der.subarray(at));
    elements.push(der.subarray(at, at + end));
    at += end;
  }
  return elements;
}

export const contentOf = (der: Uint8Array): Uint8Array => der.subarray(bodyOf(der).start, bodyOf(der).end);

function bodyOf(der: Uint8Array): { readonly start: number; readonly end: number } {
  const first = der[1] ?? 0;
  const digits = first < 0x80 ? 0 : first & 0x7f;
  const length = digits === 0 ? first : der.subarray(2, 2 + digits).reduce((sum, byte) => sum * 256 + byte, 0);
  return { start: 2 + digits, end: 2 + digits + length };
}
