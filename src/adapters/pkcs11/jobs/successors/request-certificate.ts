/**
 * request-certificate writes a certificate signing request (CSR) for a private key. The key signs it inside the
 * device. The CSR asks for the same names and uses as the certificate of an older key, or for those in the
 * playbook. An existing file stays as it is.
 */

import { createPublicKey, verify } from 'node:crypto';
import { lstat } from 'node:fs/promises';
import { ABSENT, applied, block, done, note } from '../../../../device/kit/action.ts';
import { key, optionalArtifact, optionalKey } from '../../../../device/kit/arguments.ts';
import { KeyferryError } from '../../../../errors/keyferry-error.ts';
import {
  identityFromText,
  identityOf,
  type RequestedIdentity,
  requestToSign,
  signedRequest,
  spkiOfRequest,
} from '../../../../formats/certificates/certificate-request.ts';
import { isCertificates } from '../../../../formats/certificates/certificates.ts';
import type { SignatureHash } from '../../../../formats/certificates/x509-parts.ts';
import { type KeyRef, labelText } from '../../../../keys/key-record.ts';
import { type LastingArgsOf, object, optional, path, required } from '../../../../schema/shape.ts';
import { readRegularFile } from '../../../../storage/read-file.ts';
import { nameProblem, removeFile, unfinishedName, writeWholeFile } from '../../../../storage/write-file.ts';
import { newest } from '../../actions/certificates.ts';
import { nameIn } from '../../objects/certificates.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { inWords, locate } from '../../objects/locate.ts';
import { isCertified, spkiOf } from '../../objects/public-half.ts';
import { sign } from '../../operations/signature.ts';
import { pkcs11Action, type Token } from '../../token.ts';

const input = object({
  key: key(
    'The private key that needs a certificate. It signs the certificate signing request (CSR) inside the device',
  ),
  path: required(path('The file to write, in PEM. An existing file stays as it is')),
  like: optionalKey('The key that this one replaces. It shows the plan whether the new key will be able to sign'),
  certificates: optionalArtifact(
    isCertificates,
    'The certificates of the old key. The CSR has the subject, names and uses of the newest one',
  ),
  subject: optional({
    kind: 'string',
    description: 'If there is no old certificate: the subject of the new one, such as CN={label}, O=Example, C=CH',
  }),
  names: optional({
    kind: 'string',
    description:
      'If there is no old certificate: host names, IP addresses, e-mail addresses or URIs, with commas between them',
  }),
  label: optional({
    kind: 'string',
    description: 'The text that replaces {label} in subject and names. By default, it is the label of the key',
  }),
});
type Args = LastingArgsOf<typeof input>;

const ASKS_FOR_PIN =
  'its successor would ask for the PIN at each use (always-authenticate), and keyferry cannot enter it at the PIN pad to sign the CSR; leave the key out, and generate its successor with the tool of the vendor';

const NO_SUBJECT =
  'the old key has no certificate, so the playbook must set the subject, such as "CN={label}, O=Example, C=CH"';

/**
 * Throws `argument-invalid` if nothing says whom the certificate is for. `facts` is absent in a plan for a key that
 * does not exist yet.
 */
function identityFor(
  { certificates, subject = '', names = '', label }: Partial<Args>,
  { attributes = {}, type, label: ownLabel = '' }: Partial<KeyFacts> = {},
): RequestedIdentity {
  const old = certificates === undefined ? undefined : newest(certificates);
  if (old !== undefined) return identityOf(old.der);
  if (subject.trim() === '') throw new KeyferryError('argument-invalid', NO_SUBJECT);
  const text = label ?? labelText(ownLabel) ?? ownLabel;
  return identityFromText({ subject, names, label: text || 'label', attributes, isRsa: type === 'rsa' });
}

/**
 * Returns the public key of the CSR in this file, `other` if the file is something else, or null if there is no
 * file.
 */
async function requestAt(file: string): Promise<Uint8Array | 'other' | null> {
  try {
    if (!(await lstat(file)).isFile()) return 'other';
    return spkiOfRequest(readRegularFile(file).toString('latin1')) ?? 'other';
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return null;
    throw unwritable(file, error);
  }
}

const isSame = (one: Uint8Array | 'other' | null, spki: Uint8Array): boolean =>
  one instanceof Uint8Array && Buffer.compare(one, spki) === 0;

const unwritable = (file: string, cause: unknown): KeyferryError => {
  const why = cause instanceof Error ? cause.message : String(cause);
  return new KeyferryError('file-unreadable', `the CSR cannot be written to ${file}: ${why}`, {
    cause,
    scope: 'item',
  });
};

const taken = (file: string): string =>
  `${file} already exists, but is not a CSR of this key; move it to another folder`;

async function publicFacts(
  token: Token,
  ref: KeyRef,
): Promise<{ readonly facts: KeyFacts; readonly spki: Uint8Array }> {
  return await token.guard('reading', `read the ${inWords(ref.locator)}`, async () => {
    const facts = await token.facts(await locate(token, ref), 'private');
    return { facts, spki: await spkiOf(token, facts) };
  });
}

/**
 * Returns the CSR (PEM). A device could sign with another key than the one that its public key shows, so the
 * signature is checked.
 */
async function signedBy(token: Token, facts: KeyFacts, toSign: Uint8Array, spki: Uint8Array): Promise<string> {
  const type = facts.type === 'rsa' ? 'rsa' : 'ec';
  const hash = hashFor(facts);
  const signature = await token.guard('reading', `sign the CSR of the ${inWords(facts)}`, () =>
    sign(token, facts, toSign, hash),
  );
  const publicKey = createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' });
  if (!verify(hash, toSign, { key: publicKey, dsaEncoding: 'ieee-p1363' }, signature))
    throw token.fail('verification-failed', `the signature of the ${inWords(facts)} does not match its public key.`);
  return signedRequest(toSign, { type, hash, signature });
}

/** The hash that is as strong as the key (NIST SP 800-57 Part 1, table 3). */
const hashFor = ({ type, bits }: KeyFacts): SignatureHash =>
  type === 'rsa' || bits <= 256 ? 'sha256' : bits <= 384 ? 'sha384' : 'sha512';

export const requestCertificate = pkcs11Action({
  spec: {
    name: 'request-certificate',
    followsNewName: true,
    summary: 'Write a certificate signing request (CSR), signed by the key inside the device',
    // The device stays as it is. But the request is a lasting result of the run, so the journal says where it is.
    effect: 'change',
    establishes: 'certificate-request',
    unique: ['path'],
    input,
    outputs: { request: { type: 'string', lifetime: 'permanent', description: 'The path of the CSR' } },
  },
  async preview(token, args) {
    const { key: ref, path: file } = args;
    if (file === undefined) return [];
    const problem = nameProblem(file);
    if (problem !== null) return [block(problem)];
    const existing = await requestAt(file);
    if (ref !== undefined) {
      const { facts, spki } = await publicFacts(token, ref);
      const readCertificates = `read the certificates of the ${inWords(facts)}`;
      if (isSame(existing, spki) || (await token.guard('reading', readCertificates, () => isCertified(token, facts))))
        return [];
    }
    if (existing !== null) return [block(taken(file))];
    if (token.isPinTyped && ref === undefined && args.like?.record?.restrictions?.['always-authenticate'] !== undefined)
      return [block(ASKS_FOR_PIN)];
    // A plan knows the certificates of the old key. If this argument is unknown, there are none, and the subject must
    // come from the playbook.
    identityFor(args);
    const old = args.certificates === undefined ? undefined : newest(args.certificates);
    const asked =
      old === undefined
        ? []
        : [note(`its CSR has the same subject, names and uses as the certificate of ${nameIn(old)}`)];
    return ref === undefined ? asked : [{ level: 'missing', reason: 'its CSR is missing' }, ...asked];
  },
  async perform(token, { args }) {
    const { path: file, key: ref } = args;
    const { facts, spki } = await publicFacts(token, ref);
    const unfinished = unfinishedName(file);
    const existing = await requestAt(file);
    if (existing !== null && !isSame(existing, spki))
      throw new KeyferryError('file-unreadable', taken(file), { scope: 'item' });
    if (existing === null) {
      const request = await signedBy(token, facts, requestToSign(identityFor(args, facts), spki), spki);
      try {
        await removeFile(unfinished);
        // The request is public: people send it to an authority.
        await writeWholeFile(file, request, { temporary: unfinished, replace: false, mode: 0o644 });
      } catch (error) {
        await removeFile(unfinished).catch(() => undefined);
        throw unwritable(file, error);
      }
      // Another run may have written to the same temporary file.
      if (!isSame(await requestAt(file), spki))
        throw new KeyferryError('file-unreadable', taken(file), { scope: 'item' });
    }
    return done({ request: file });
  },
  async reconcile(token, { args }) {
    const { spki } = await publicFacts(token, args.key);
    // An interrupted call can leave this file even if the request is complete.
    await removeFile(unfinishedName(args.path)).catch((error) => {
      throw unwritable(args.path, error);
    });
    return isSame(await requestAt(args.path), spki) ? applied(done({ request: args.path })) : ABSENT;
  },
});
