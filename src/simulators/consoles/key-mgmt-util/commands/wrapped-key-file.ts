/** The format of the files that wrapKey writes and unWrapKey reads. */
import { CKA } from '../../../../adapters/pkcs11/module/constants.ts';
import type { Attribute, Handle } from '../../../../adapters/pkcs11/module/cryptoki.ts';
import { decodeTemplate, encodeTemplate } from '../../../../adapters/pkcs11/module/nested-template.ts';
import type { KmuSession } from '../kmu-session.ts';

/**
 * The start of the header that wrapKey writes before a wrapped key. The rest of the header is the key's template, from
 * which unWrapKey restores the attributes. The vendor's format is not documented. The format of this console is
 * keyferry's own and has the length of the documented examples: 255 bytes plus the label. Only this console can read
 * files with such a header.
 */
const MAGIC = Buffer.from('keyferry wrapped key 2\0', 'latin1');
const FIXED_BYTES = 255;
const LABEL_LENGTH_AT = MAGIC.length;
const TEMPLATE_LENGTH_AT = LABEL_LENGTH_AT + 2;
const TEMPLATE_AT = TEMPLATE_LENGTH_AT + 1;

/** The attributes in the header, besides the label. CKA_TRUSTED is missing, because only an officer can set it. */
const KEPT: readonly number[] = [
  ...[CKA.CLASS, CKA.KEY_TYPE, CKA.ID, CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP, CKA.SIGN, CKA.VERIFY],
  ...[CKA.DERIVE, CKA.SENSITIVE, CKA.EXTRACTABLE, CKA.WRAP_WITH_TRUSTED],
];

/** Null if the key's ID is too long for the header. */
export function makeHeader(k: KmuSession, key: Handle): Buffer | null {
  const [first, ...rest] = k.module.C_GetAttributeValue(k.loggedIn.session, key, [CKA.LABEL, ...KEPT]);
  const label = first?.value ?? new Uint8Array();
  const template = encodeTemplate(rest.flatMap(({ type, value }) => (value?.length ? [{ type, value }] : [])));
  if (TEMPLATE_AT + template.length > FIXED_BYTES) return null;
  const header = Buffer.alloc(FIXED_BYTES + label.length);
  MAGIC.copy(header);
  header.writeUInt16BE(label.length, LABEL_LENGTH_AT);
  header.writeUInt8(template.length, TEMPLATE_LENGTH_AT);
  header.set(template, TEMPLATE_AT);
  header.set(label, FIXED_BYTES);
  return header;
}

interface WrappedFile {
  /** The attributes of the new key. The caller adds CKA_TOKEN. */
  readonly template: readonly Attribute[];
  readonly ciphertext: Uint8Array;
}

/** Null if the file has no header of this console. */
export function readWrappedFile(file: Buffer): WrappedFile | null {
  if (file.length < FIXED_BYTES || !file.subarray(0, MAGIC.length).equals(MAGIC)) return null;
  const end = FIXED_BYTES + file.readUInt16BE(LABEL_LENGTH_AT);
  const templateEnd = TEMPLATE_AT + file.readUInt8(TEMPLATE_LENGTH_AT);
  const template = decodeTemplate(file.subarray(TEMPLATE_AT, templateEnd));
  if (file.length <= end || templateEnd > FIXED_BYTES || template === null) return null;
  const label = { type: CKA.LABEL, value: new Uint8Array(file.subarray(FIXED_BYTES, end)) };
  return { template: [...template, label], ciphertext: new Uint8Array(file.subarray(end)) };
}
