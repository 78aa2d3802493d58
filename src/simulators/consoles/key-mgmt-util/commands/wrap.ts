/**
 * The commands wrapKey and unWrapKey. They write keys to files and read keys from files. In the files, the keys are
 * encrypted under another key.
 */
import { boolAttribute } from '../../../../adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKK, CKO, CKR } from '../../../../adapters/pkcs11/module/constants.ts';
import { type Attribute, CryptokiError, type Handle } from '../../../../adapters/pkcs11/module/cryptoki.ts';
import { readNamedFile, unusable, writeNamedFile } from '../../../named-files.ts';
import { type Flags, flag } from '../../command-flags.ts';
import { Misuse } from '../../command-line.ts';
import { type CreationFlags, checkCreation, create, finishCreation, keyTemplate, OWNED_FLAGS } from '../creation.ts';
import { type KmuSession, kmuCommand, RETURN, type Refusal, Refused, wantsApproval } from '../kmu-session.ts';
import { MECHANISM_FLAGS, wrapMechanism } from './wrap-mechanisms.ts';
import { makeHeader, readWrappedFile } from './wrapped-key-file.ts';

const WRAP_CALL = 'Cfm2WrapKey';
/** The HSM chooses the IV. */
const GCM_IV_BYTES = 12;

const wrapKeyCommand = kmuCommand({
  name: 'wrapKey',
  summary: 'encrypt a key under another key and write it to a file',
  flags: {
    k: flag.number.required('key handle'),
    w: flag.number.required('wrapping key handle'),
    out: flag.text.required('file'),
    ...MECHANISM_FLAGS,
  },
  async run(k, flags) {
    const { session } = k.loggedIn;
    const { out } = flags;
    const { mechanism, ivFile } = wrapMechanism(k, flags, WRAP_CALL);
    const wrapping = await k.object(WRAP_CALL, flags.w);
    const key = await k.object(WRAP_CALL, flags.k);
    const ciphertext = await k.call(
      WRAP_CALL,
      () => k.module.C_WrapKey(session, mechanism, wrapping, key),
      (error) => wantsApproval(k, wrapping, key)(error) ?? wrapRefusal(k, wrapping, error),
    );
    const header = flags.noheader ? Buffer.alloc(0) : makeHeader(k, key);
    if (header === null) throw new Refused(WRAP_CALL, "the key's ID is too long for a header; wrap it with -noheader");
    const body = ivFile === null ? ciphertext : ciphertext.subarray(GCM_IV_BYTES);
    const file = Buffer.concat([header, body]);
    if (ivFile !== null) writeNamedFile(ivFile, ciphertext.subarray(0, GCM_IV_BYTES));
    writeNamedFile(out, file);
    k.paragraph('Key Wrapped.');
    // The real tool prints this line without the closing quotation mark.
    k.paragraph(`Wrapped Key written to file "${out} length ${file.length}`);
    k.returned(WRAP_CALL);
  },
});

/**
 * Returns the vendor's error number if the wrapping key may not wrap (support article on sharing keys). Null for other
 * errors, whose numbers are not known.
 */
function wrapRefusal(k: KmuSession, wrapping: Handle, error: unknown): Refusal | null {
  if (!(error instanceof CryptokiError) || error.value !== CKR.KEY_FUNCTION_NOT_PERMITTED) return null;
  const canWrap = k.module.C_GetAttributeValue(k.loggedIn.session, wrapping, [CKA.WRAP])[0]?.value?.[0] === 1;
  return canWrap ? null : RETURN.policy;
}

const KINDS: Readonly<Record<number, readonly number[]>> = {
  [CKO.PRIVATE_KEY]: [CKK.RSA, CKK.EC],
  [CKO.SECRET_KEY]: [CKK.GENERIC_SECRET, CKK.DES3, CKK.AES],
};

const FOREIGN_FLAGS = {
  l: flag.text.optional('label'),
  kc: flag.number.optional('key class'),
  kt: flag.number.optional('key type'),
  id: OWNED_FLAGS.id,
};

/**
 * The template of a key that was wrapped by another device. Throws Misuse if its class and type are missing or do not
 * fit together.
 */
function foreignTemplate(flags: Flags<typeof FOREIGN_FLAGS> & CreationFlags): Attribute[] {
  const { kc: keyClass, kt: keyType, l: label } = flags;
  if (keyClass === undefined || keyType === undefined || label === undefined) {
    throw new Misuse('-noheader needs -l <label>, -kc <3 private, 4 secret> and -kt <key type>.');
  }
  const types = KINDS[keyClass];
  if (types === undefined) throw new Misuse(`-kc ${keyClass}: use 3 (private) or 4 (secret).`);
  if (!types.includes(keyType))
    throw new Misuse(`-kt ${keyType} does not fit -kc ${keyClass}. Use one of ${types.join(', ')}.`);
  return keyTemplate(keyClass, keyType, flags);
}

const unwrapKeyCommand = kmuCommand({
  name: 'unWrapKey',
  summary: 'create a key from a file that wrapKey or another HSM wrote',
  flags: {
    f: flag.text.required('file'),
    w: flag.number.required('unwrapping key handle'),
    ...MECHANISM_FLAGS,
    ...FOREIGN_FLAGS,
    nex: flag.switch,
    ...OWNED_FLAGS,
  },
  async run(k, flags) {
    checkCreation(k, flags);
    const isForeign = flags.noheader === true;
    const named = (Object.keys(FOREIGN_FLAGS) as (keyof typeof FOREIGN_FLAGS)[]).find(
      (name) => flags[name] !== undefined,
    );
    if (!isForeign && named !== undefined)
      throw new Misuse(`-${named} works only with -noheader. Otherwise the header contains this value.`);
    const call = isForeign ? 'Cfm2UnWrapWithTemplate3' : 'Cfm3UnWrapKey';
    const { mechanism, ivFile } = wrapMechanism(k, flags, call);
    const foreign = isForeign ? foreignTemplate(flags) : null;
    const file = readNamedFile(flags.f);
    const wrapped = foreign === null ? readWrappedFile(file) : { template: foreign, ciphertext: new Uint8Array(file) };
    if (wrapped === null)
      throw unusable(flags.f, 'has no header of this console; use -noheader for keys that were wrapped elsewhere');
    const iv = ivFile === null ? new Uint8Array() : readIv(ivFile);
    const ciphertext = new Uint8Array([...iv, ...wrapped.ciphertext]);
    const unwrapping = await k.object(call, flags.w);
    const template = foreign ?? [
      ...wrapped.template.filter(({ type }) => !flags.nex || type !== CKA.EXTRACTABLE),
      boolAttribute(CKA.TOKEN, !flags.sess),
      ...(flags.nex ? [boolAttribute(CKA.EXTRACTABLE, false)] : []),
    ];
    if (isForeign) k.returned('Cfm3CreateUnwrapTemplate2');
    const unwrap = () => k.module.C_UnwrapKey(k.loggedIn.session, mechanism, unwrapping, ciphertext, template);
    const key = await create(k, flags, call, unwrap, wantsApproval(k, unwrapping));
    k.returned(call);
    k.paragraph(`Key Unwrapped.${isForeign ? ' ' : '  '}Key Handle: ${k.handleOf(key)}`);
    await finishCreation(k, flags, key);
  },
});

/** Reads the IV as wrapKey wrote it, as raw bytes. Whether the real tool writes bytes or hex digits is not known. */
function readIv(path: string): Uint8Array {
  const iv = readNamedFile(path);
  if (iv.length === GCM_IV_BYTES) return iv;
  throw unusable(path, `does not contain an IV: it has ${iv.length} bytes instead of ${GCM_IV_BYTES}`);
}

export const WRAP_COMMANDS = [wrapKeyCommand, unwrapKeyCommand];
