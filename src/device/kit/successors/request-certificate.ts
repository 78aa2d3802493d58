/**
 * request-certificate writes a certificate signing request (CSR) for a private key. The key signs it inside the
 * device. The CSR asks for the same names and uses as the certificate of an older key, or for those in the
 * playbook. An existing file stays as it is.
 */

import { createPublicKey, verify } from 'node:crypto';
import { lstat } from 'node:fs/promises';
import { KeyferryError } from '../../../errors/keyferry-error.ts';
import {
  identityFromText,
  identityOf,
  type RequestedIdentity,
  requestToSign,
  signedRequest,
  spkiOfRequest,
} from '../../../formats/certificates/certificate-request.ts';
import { nameIn, newest } from '../../../formats/certificates/certificates.ts';
import type { SignatureHash } from '../../../formats/certificates/x509-parts.ts';
import type { KeyAttributes, KeyRef } from '../../../keys/key-record.ts';
import type { LastingArgsOf } from '../../../schema/shape.ts';
import { readRegularFile } from '../../../storage/read-file.ts';
import { nameProblem, removeFile, unfinishedName, writeWholeFile } from '../../../storage/write-file.ts';
import type { ActingConnection } from '../acting-device.ts';
import { ABSENT, type Action, actionsOver, applied, block, done, note } from '../action.ts';
import { REQUEST_CERTIFICATE } from '../successor-contract.ts';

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
  /** True if the device has a certificate of the key. Absent: it stores none. */
  isCertified?(): Promise<boolean>;
}

export interface Signer<Connection> {
  keyOf(connection: Connection, ref: KeyRef): Promise<SigningKey>;
  /** Says why the successor of this old key will not be able to sign its CSR, or returns null. */
  refusal?(connection: Connection, old: KeyRef): string | null;
}

const NO_SUBJECT =
  'the old key has no certificate, so its CSR needs a subject; set the input subject to a name such as "CN={label}, O=Example, C=CH"';

const publicKeyOf = (spki: Uint8Array) => createPublicKey({ key: Buffer.from(spki), format: 'der', type: 'spki' });

/**
 * Throws `argument-invalid` if nothing says whom the certificate is for. `key` is absent in a plan for a key that does
 * not exist yet.
 */
function identityFor(
  { certificates, subject = '', names = '', label }: Partial<Args>,
  key?: SigningKey,
): RequestedIdentity {
  const old = certificates === undefined ? undefined : newest(certificates);
  if (old !== undefined) return identityOf(old.der);
  if (subject.trim() === '') throw new KeyferryError('argument-invalid', NO_SUBJECT);
  const isRsa = key !== undefined && publicKeyOf(key.spki).asymmetricKeyType === 'rsa';
  return identityFromText({
    subject,
    names,
    label: (label ?? key?.label) || 'label',
    attributes: key?.attributes ?? {},
    isRsa,
  });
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
  const holds = (dsaEncoding: 'der' | 'ieee-p1363'): boolean => {
    try {
      return verify(type === 'ed25519' ? null : hash, toSign, { key: publicKey, dsaEncoding }, signature);
    } catch {
      // Node.js throws for r and s of another length.
      return false;
    }
  };
  const isDer = holds('der');
  return isDer || holds('ieee-p1363') ? signedRequest(toSign, { type, hash, signature, isDer }) : null;
}

async function write(file: string, request: string): Promise<void> {
  const unfinished = unfinishedName(file);
  try {
    await removeFile(unfinished);
    // The request is public: people send it to an authority.
    await writeWholeFile(file, request, { temporary: unfinished, replace: false, mode: 0o644 });
  } catch (error) {
    await removeFile(unfinished).catch(() => undefined);
    throw unwritable(file, error);
  }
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
      const existing = await requestAt(file);
      const key = ref && (await signer.keyOf(connection, ref));
      if (key !== undefined && (isSame(existing, key.spki) || (await key.isCertified?.()))) return [];
      if (existing !== null) return [block(taken(file))];
      const refusal = ref === undefined && like !== undefined ? signer.refusal?.(connection, like) : null;
      if (refusal) return [block(refusal)];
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
    async perform(connection, { args }) {
      const { path: file } = args;
      const key = await signer.keyOf(connection, args.key);
      if ((await requestAt(file)) === null) {
        const request = await signedBy(key, requestToSign(identityFor(args, key), key.spki));
        if (request === null)
          throw connection.fail(
            'verification-failed',
            `the signature of the key "${key.label}" does not match its public key.`,
          );
        await write(file, request);
      }
      // Another run may have written to the same temporary file.
      if (!isSame(await requestAt(file), key.spki))
        throw new KeyferryError('file-unreadable', taken(file), { scope: 'item' });
      return done({ request: file });
    },
    async reconcile(connection, { args }) {
      const { spki } = await signer.keyOf(connection, args.key);
      // An interrupted call can leave this file even if the request is complete.
      await removeFile(unfinishedName(args.path)).catch((error) => {
        throw unwritable(args.path, error);
      });
      return isSame(await requestAt(args.path), spki) ? applied(done({ request: args.path })) : ABSENT;
    },
  });
