/**
 * request-certificate writes a certificate signing request (CSR) for a private key. The key signs it inside the
 * device. The CSR asks for the same names and uses as the certificate of an older key, or for those in the
 * playbook, by default CN={label}. An existing file stays as it is, unless it is an outdated CSR of this key and
 * `rewrite` is set.
 */

import { constants, createPublicKey, verify } from 'node:crypto';
import { dirname, join } from 'node:path';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';
import {
  identityFromText,
  identityOf,
  type RequestedIdentity,
  requestToSign,
  signedRequest,
  spkiOfRequest,
  verifiedRequestInfo,
} from '../../../primitives/formats/certificates/certificate-request.ts';
import { type Certificate, nameIn, newest } from '../../../primitives/formats/certificates/certificates.ts';
import { leftOutExtensions } from '../../../primitives/formats/certificates/extensions.ts';
import {
  OMITTABLE,
  type Omission,
  omissionProblem,
  omitParts,
} from '../../../primitives/formats/certificates/omitted-parts.ts';
import type { SignatureHash } from '../../../primitives/formats/certificates/x509-parts.ts';
import { type KeyAttributes, type KeyRef, renamed, shownName } from '../../../primitives/keys/key-record.ts';
import type { LastingArgsOf } from '../../../primitives/schema/shape.ts';
import { readRegularFile } from '../../../primitives/storage/read-file.ts';
import { nameProblem } from '../../../primitives/storage/write-file.ts';
import type { Finding, Outputs } from '../../adapter.ts';
import { otherRequestNames, subjectOf } from '../../names/request-names.ts';
import { certificatesToReplace, oldInWords } from '../../returned-certificates.ts';
import type { ActingConnection } from '../acting-device.ts';
import { ABSENT, type Action, actionsOver, applied, block, done, note, routineNote } from '../action.ts';
import { REQUEST_CERTIFICATE } from '../successor-contract.ts';
import { isSame, PublicFiles } from './public-file.ts';

type Args = LastingArgsOf<typeof REQUEST_CERTIFICATE.input>;

/** A private key on a device, with the small ability that a CSR needs. */
export interface SigningKey {
  readonly label: string;
  readonly attributes: KeyAttributes;
  /** SubjectPublicKeyInfo (DER). */
  readonly spki: Uint8Array;
  /**
   * Signs the data with PKCS#1 v1.5, ECDSA or Ed25519, which ignores `hash`. An ECDSA signature is DER, or r and s one
   * after the other.
   */
  sign(data: Uint8Array, hash: SignatureHash): Promise<Uint8Array>;
  /** True if `sign` uses RSA-PSS with SHA-256 and a salt of 32 bytes, because the key refuses PKCS#1 v1.5. */
  readonly isPss?: boolean;
  /** True if the device has a certificate of the key. Absent: it stores none. */
  isCertified?(): Promise<boolean>;
}

export interface Signer<Connection> {
  keyOf(connection: Connection, ref: KeyRef): Promise<SigningKey>;
  /** Says why the successor of this old key will not be able to sign its CSR, or returns null. */
  refusal?(connection: Connection, old: KeyRef): string | null;
}

const publicKeyOf = (spki: Uint8Array) => createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' });

/**
 * Throws `argument-invalid` if the subject or a name cannot be written. `key` is absent in a plan for a key that does
 * not exist yet.
 */
function wholeIdentity(
  { certificates, subject = '', names = '', label, like, key: ref }: Partial<Args>,
  key?: SigningKey,
): RequestedIdentity {
  const old = certificates === undefined ? undefined : newest(certificates);
  if (old !== undefined) return identityOf(old.der);
  const named = like ?? ref;
  // {label} can be a part of a host name, so a chosen subject gets the bare id.
  const unlabelled = named && subject.trim() === '' && names === '' ? shownName(named) : named?.locator.id;
  const isRsa = key !== undefined && publicKeyOf(key.spki).asymmetricKeyType === 'rsa';
  return identityFromText({
    subject: subjectOf(subject),
    names,
    label: label || key?.label || like?.newName?.label || unlabelled || 'unnamed',
    attributes: key?.attributes ?? {},
    isRsa,
  });
}

function omissionFor(args: Partial<Args>, key?: SigningKey): Omission<RequestedIdentity> {
  const problem = omissionProblem(args.without);
  if (problem !== null) throw new KeyferryError('argument-invalid', `${problem}; choose among ${OMITTABLE}`);
  return omitParts(wholeIdentity(args, key), args.without);
}

const contentFor = (args: Partial<Args>, key: SigningKey): Uint8Array =>
  requestToSign(omissionFor(args, key).identity, key.spki);

const contentIn = (file: string): Uint8Array | null => verifiedRequestInfo(readRegularFile(file).toString('latin1'));

/** `file` has a CSR of this key. */
const needsRewriting = (file: string, args: Partial<Args>, key: SigningKey): boolean =>
  args.rewrite === true && !isSame(contentIn(file), contentFor(args, key));

const REQUESTS = new PublicFiles('CSR', spkiOfRequest);

/** Returns the file that has a CSR of this key already, or undefined. A key must not get a second CSR beside it. */
async function existingRequest(file: string, spki: Uint8Array, like: KeyRef | undefined): Promise<string | undefined> {
  const names = like?.locator.label === '' ? otherRequestNames([like.locator.id, renamed(like).locator.id]) : [];
  // A very long id gives a name that no file can have.
  const others = names.map((name) => join(dirname(file), name)).filter((path) => nameProblem(path) === null);
  for (const path of [file, ...others]) if (isSame(await REQUESTS.read(path), spki)) return path;
  return undefined;
}

/** The file may be that of another successor with this label. If it left the folder, migrate would write it again. */
const taken = (file: string): string => `${file} already exists, but is not a CSR of this key; rename that file`;

/** The hash that is as strong as the curve (NIST SP 800-57 Part 1, table 3). All other keys take SHA-256. */
const HASHES: Readonly<Record<string, SignatureHash>> = {
  secp384r1: 'sha384',
  brainpoolP320r1: 'sha384',
  brainpoolP384r1: 'sha384',
  secp521r1: 'sha512',
  brainpoolP512r1: 'sha512',
};

/** Returns the CSR (PEM), or null if the device has signed with another key than the one that its public key shows. */
async function signedBy(key: SigningKey, toSign: Uint8Array): Promise<string | null> {
  const publicKey = publicKeyOf(key.spki);
  const type = publicKey.asymmetricKeyType;
  if (type !== 'rsa' && type !== 'ec' && type !== 'ed25519')
    throw new KeyferryError('capability-missing', `keyferry writes no CSR for a key of the type ${type}.`);
  const hash = HASHES[publicKey.asymmetricKeyDetails?.namedCurve ?? ''] ?? 'sha256';
  const signature = await key.sign(toSign, hash);
  const { isPss } = key;
  const padding = isPss ? constants.RSA_PKCS1_PSS_PADDING : undefined;
  const holds = (dsaEncoding: 'der' | 'ieee-p1363'): boolean => {
    try {
      return verify(type === 'ed25519' ? null : hash, toSign, { key: publicKey, dsaEncoding, padding }, signature);
    } catch {
      // Node.js throws for r and s of another length.
      return false;
    }
  };
  const isDer = holds('der');
  return isDer || holds('ieee-p1363') ? signedRequest(toSign, { type, hash, signature, isDer, isPss }) : null;
}

const LAST_PURPOSES =
  'its CSR keeps its purposes, because csr_without names all of them, and a certificate without any allows every purpose; if you want that, name extendedKeyUsage';

function notesAbout(old: Certificate, { omitted, keepsPurposes }: Omission<unknown>): readonly Finding[] {
  const content =
    omitted.length === 0
      ? routineNote(`its CSR has the same subject, names and uses as the certificate of ${nameIn(old)}`)
      : note(`its CSR leaves out ${omitted.join(', ')}, as csr_without says`);
  const notes: string[] = [];
  if (keepsPurposes) notes.push(LAST_PURPOSES);
  const leftOut = leftOutExtensions(certificateFields(old.der).extensions);
  if (leftOut.length > 0)
    notes.push(`its CSR leaves out these extensions, so ask your CA for those that you need: ${leftOut.join(', ')}`);
  return [content, ...notes.map(note)];
}

const subjectNotes = ({ subject = '' }: Partial<Args>): readonly Finding[] =>
  subject.trim() === '' ? [note(`its CSR gets the subject ${subjectOf(subject)}; the input subject sets another`)] : [];

function furtherCertificates({ certificates }: Partial<Args>): readonly Finding[] {
  const further = certificates === undefined ? [] : certificatesToReplace(certificates).slice(1);
  return further.map((old) => note(`its successor needs a further certificate in place of ${oldInWords(old)}`));
}

/** Without an old certificate, only the journal keeps the request after people have moved its file. */
function outputsFor(file: string, { certificates }: Partial<Args>): Outputs {
  if (certificates !== undefined && newest(certificates) !== undefined) return { request: file };
  const info = contentIn(file);
  return info === null ? { request: file } : { request: file, content: { der: Buffer.from(info).toString('base64') } };
}

export const requestCertificateBy = <Connection extends ActingConnection>(
  signer: Signer<Connection>,
): Action<Connection> =>
  actionsOver<Connection>()({
    spec: REQUEST_CERTIFICATE,
    async preview(connection, args) {
      const { key: ref, path: file, like } = args;
      if (file === undefined) return [];
      const problem = nameProblem(file);
      if (problem !== null) return [block(problem)];
      const existing = await REQUESTS.read(file);
      const key = ref && (await signer.keyOf(connection, ref));
      const own = key && (await existingRequest(file, key.spki, like));
      if (key !== undefined && own !== undefined && !needsRewriting(own, args, key)) return [];
      if (args.rewrite !== true && (await key?.isCertified?.())) return [];
      if (own === undefined && existing !== null) return [block(taken(file))];
      const refusal = ref === undefined && like !== undefined ? signer.refusal?.(connection, like) : null;
      if (refusal) return [block(refusal)];
      // A plan knows the certificates of the old key. If this argument is unknown, there are none, and the subject must
      // come from the playbook.
      const omission = omissionFor(args);
      const old = args.certificates === undefined ? undefined : newest(args.certificates);
      const asked =
        old === undefined ? subjectNotes(args) : [...notesAbout(old, omission), ...furtherCertificates(args)];
      const reason = own === undefined ? 'its CSR is missing' : 'its CSR differs from the inputs';
      return ref === undefined ? asked : [{ level: 'missing', reason }, ...asked];
    },
    async perform(connection, { args }) {
      const key = await signer.keyOf(connection, args.key);
      const existing = await existingRequest(args.path, key.spki, args.like);
      const file = existing ?? args.path;
      if (existing !== undefined && !needsRewriting(existing, args, key)) return done(outputsFor(existing, args));
      if (existing !== undefined || (await REQUESTS.read(file)) === null) {
        const request = await signedBy(key, contentFor(args, key));
        if (request === null)
          throw connection.fail(
            'verification-failed',
            `the signature of the key "${key.label}" does not match its public key.`,
          );
        if (existing === undefined) await REQUESTS.write(file, request);
        else await REQUESTS.replace(file, request);
      }
      // Another run may have written to the same temporary file.
      if (!isSame(await REQUESTS.read(file), key.spki))
        throw new KeyferryError('file-unreadable', taken(file), { scope: 'item' });
      return done(outputsFor(file, args));
    },
    async reconcile(connection, { args }) {
      const key = await signer.keyOf(connection, args.key);
      await REQUESTS.removeUnfinished(args.path);
      const request = await existingRequest(args.path, key.spki, args.like);
      if (request === undefined || needsRewriting(request, args, key)) return ABSENT;
      return applied(done(outputsFor(request, args)));
    },
  });
