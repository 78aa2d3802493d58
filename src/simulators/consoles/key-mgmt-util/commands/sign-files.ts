/**
 * The commands sign and verify, for files (user guide, pages of the commands). The files are hashed on the host. EC
 * signatures have the form r ‖ s, as in PKCS#11. The form that the real tool writes is not documented.
 */
import { createHash, verify as verifySignature } from 'node:crypto';
import { CKA, CKK, CKM } from '../../../../adapters/pkcs11/module/constants.ts';
import { readNamedFile, writeNamedFile } from '../../../named-files.ts';
import { readPublicKey } from '../../../pkcs11/key-components.ts';
import { type SignatureHash, withDigestInfo } from '../../../rsa-signatures.ts';
import { flag } from '../../command-flags.ts';
import { Misuse } from '../../command-line.ts';
import { kmuCommand, RETURN, Refused, wantsApproval } from '../kmu-session.ts';

interface SignatureMechanism {
  readonly name: string;
  readonly hash: SignatureHash;
  readonly keyType: 'rsa' | 'ec';
  /** The CKM_… number. */
  readonly type: number;
}

const mechanism = (keyType: 'rsa' | 'ec', hash: SignatureHash, type: number): SignatureMechanism => ({
  name: keyType === 'rsa' ? `${hash.toUpperCase()}_RSA_PKCS` : `ECDSA_${hash.toUpperCase()}`,
  keyType,
  hash,
  type,
});

/**
 * The values of `-m` (AWS CloudHSM user guide, sign). The numbers 5 to 9 (RSA-PSS) are missing, because no source gives
 * the length of the salt.
 */
const SIGNATURES: Readonly<Record<number, SignatureMechanism>> = {
  0: mechanism('rsa', 'sha1', CKM.RSA_PKCS),
  1: mechanism('rsa', 'sha256', CKM.RSA_PKCS),
  2: mechanism('rsa', 'sha384', CKM.RSA_PKCS),
  3: mechanism('rsa', 'sha512', CKM.RSA_PKCS),
  4: mechanism('rsa', 'sha224', CKM.RSA_PKCS),
  15: mechanism('ec', 'sha1', CKM.ECDSA_SHA1),
  16: mechanism('ec', 'sha224', CKM.ECDSA_SHA224),
  17: mechanism('ec', 'sha256', CKM.ECDSA_SHA256),
  18: mechanism('ec', 'sha384', CKM.ECDSA_SHA384),
  19: mechanism('ec', 'sha512', CKM.ECDSA_SHA512),
};

function mechanismOf(number: number): SignatureMechanism {
  const known = SIGNATURES[number];
  if (known !== undefined) return known;
  const choices = Object.entries(SIGNATURES).map(([each, { name }]) => `${each} (${name})`);
  throw new Misuse(`-m ${number} is not supported. Choose one of ${choices.join(', ')}.`);
}

const signFile = kmuCommand({
  name: 'sign',
  summary: 'sign a file with a private key',
  flags: {
    f: flag.text.required('file'),
    k: flag.number.required('private key handle'),
    m: flag.number.required('signature mechanism'),
    out: flag.text.required('signature file'),
  },
  async run(k, { f: path, k: handle, m: number, out }) {
    const call = 'Cfm3Sign';
    const { session } = k.loggedIn;
    const { name, keyType, type, hash } = mechanismOf(number);
    const data = readNamedFile(path);
    const key = await k.object(call, handle);
    const [actualType] = k.module.C_GetAttributeValue(session, key, [CKA.KEY_TYPE]);
    if (actualType?.value?.[0] !== (keyType === 'rsa' ? CKK.RSA : CKK.EC))
      throw new Refused(call, `${name} needs a private key of type ${keyType.toUpperCase()}`);
    // For RSA, the host hashes the file, and the HSM adds the padding. For EC, the HSM hashes the file.
    const input = keyType === 'ec' ? data : withDigestInfo(hash, createHash(hash).update(data).digest());
    const sign = () => k.module.sign(session, { type }, key, input);
    writeNamedFile(out, await k.call(call, sign, wantsApproval(k, key)));
    k.returned(call);
    k.margin(`signature is written to file ${out}`);
    k.status();
  },
});

const verifyFile = kmuCommand({
  name: 'verify',
  summary: "check a file's signature with a public key",
  flags: {
    f: flag.text.required('file'),
    s: flag.text.required('signature file'),
    k: flag.number.required('public key handle'),
    m: flag.number.required('signature mechanism'),
  },
  async run(k, { f: path, s: signaturePath, k: handle, m: number }) {
    const call = 'Cfm3Verify';
    const { name, keyType, hash } = mechanismOf(number);
    const data = readNamedFile(path);
    const signature = readNamedFile(signaturePath);
    const object = await k.object(call, handle);
    const { session } = k.loggedIn;
    const key = await k.call(call, () => readPublicKey(k.module, session, object));
    const canVerify = k.module.C_GetAttributeValue(session, object, [CKA.VERIFY])[0]?.value?.[0] === 1;
    if (!canVerify) throw new Refused(call, `${name}: the key may not verify`);
    if (key?.asymmetricKeyType !== keyType)
      throw new Refused(call, `${name} needs a public key of type ${keyType.toUpperCase()}`);
    // The user guide shows the vendor's error number for a wrong RSA signature. For EC signatures, the number is not
    // known.
    if (!verifySignature(hash, data, { key, dsaEncoding: 'ieee-p1363' }, signature))
      throw new Refused(
        call,
        keyType === 'rsa' ? RETURN.badSignature : 'the signature does not match this key and file',
      );
    k.margin('Signature verification successful');
    k.returned(call);
  },
});

export const SIGNATURE_COMMANDS = [signFile, verifyFile];
