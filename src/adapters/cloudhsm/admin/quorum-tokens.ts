/**
 * Quorum tokens are exchanged with the officers as files: the token as the tool wrote it, the bytes to sign, and one
 * signature per officer. The name of a signature file says which token it belongs to. keyferry checks signatures with
 * the officers' public keys, to report a wrong one early. The cluster's own check decides. Nothing in these files is
 * secret.
 */
import { createHash, createPublicKey, verify } from 'node:crypto';
import { existsSync, readdirSync, renameSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { bytesInFile } from '../../../primitives/encoding/text-form.ts';
import { pemFrom, readRegularFile, textFrom } from '../../../primitives/storage/read-file.ts';
import { writeWholeFile } from '../../../primitives/storage/write-file.ts';
import { isFields } from './admin-tool.ts';

type Fields = Readonly<Record<string, unknown>>;

/**
 * A token file of Client SDK 5. Officers sign the SHA-256 of `approval_data` (RSA-2048, PKCS#1 v1.5). Sources: AWS
 * CloudHSM user guide, `quorum-auth-chsm-cli-admin`, and `quorum-auth-chsm-cli-first-time` for registrations.
 */
export interface TokenFile {
  /** The tool's own document. keyferry changes only the signatures in it. */
  readonly document: Fields;
  /** The bytes that the officers sign, with one entry per HSM. */
  readonly approvalData: Uint8Array;
  readonly signatures: readonly TokenSignature[];
}

export interface TokenSignature {
  /** Empty in a registration, which only the officer who registers signs. */
  readonly username: string;
  /** `admin` or `crypto-user`. Empty in a registration. */
  readonly role: string;
  readonly signature: Uint8Array;
}

const VERSION = '2.0';

/** `fields` are the service and, in tokens for a single key, the key. */
export const newTokenFile = (approvalData: Uint8Array, fields: Fields): TokenFile => ({
  document: {
    version: VERSION,
    ...fields,
    approval_data: base64(approvalData),
    token: base64(tokenDigest(approvalData)),
    signatures: [],
  },
  approvalData,
  signatures: [],
});

export const newRegistration = (approvalData: Uint8Array): TokenFile => ({
  document: {
    version: VERSION,
    tokens: [{ approval_data: base64(approvalData), unsigned: base64(tokenDigest(approvalData)), signed: '' }],
  },
  approvalData,
  signatures: [],
});

const tokenDigest = (data: Uint8Array): Buffer => createHash('sha256').update(data).digest();

export function encodeTokenFile({ document, signatures }: TokenFile): string {
  const registration = registrationIn(document);
  const signed =
    registration === null
      ? { signatures: signatures.map((each) => ({ ...each, signature: base64(each.signature) })) }
      : { tokens: [{ ...registration, signed: base64(signatures[0]?.signature ?? new Uint8Array()) }] };
  return `${JSON.stringify({ ...document, ...signed }, null, 2)}\n`;
}

/** Returns the only token of a registration, or null if the document is a token for an operation. */
function registrationIn({ tokens }: Fields): Fields | null {
  const [token, ...others] = Array.isArray(tokens) ? (tokens as readonly unknown[]) : [];
  return isFields(token) && others.length === 0 ? token : null;
}

/** Returns null if `text` is not a token file, or if the digest does not match the data. */
export function decodeTokenFile(text: string): TokenFile | null {
  let document: unknown;
  try {
    document = JSON.parse(text);
  } catch {
    return null;
  }
  if (!isFields(document)) return null;
  const registration = registrationIn(document);
  const { approval_data: data, token, unsigned = token } = registration ?? document;
  const signatures = registration === null ? signaturesIn(document) : proofIn(registration);
  if (typeof document.version !== 'string' || typeof data !== 'string' || signatures === null) return null;
  const approvalData = bytesOf(data);
  return base64(tokenDigest(approvalData)) === unsigned ? { document, approvalData, signatures } : null;
}

function signaturesIn({ signatures }: Fields): TokenSignature[] | null {
  if (!Array.isArray(signatures)) return null;
  const read: TokenSignature[] = [];
  for (const entry of signatures as readonly unknown[]) {
    const { username, role = '', signature } = isFields(entry) ? entry : {};
    if (typeof username !== 'string' || typeof role !== 'string' || typeof signature !== 'string') return null;
    read.push({ username, role, signature: bytesOf(signature) });
  }
  return read;
}

function proofIn({ signed }: Fields): TokenSignature[] | null {
  if (typeof signed !== 'string') return null;
  return signed === '' ? [] : [{ username: '', role: '', signature: bytesOf(signed) }];
}

const bytesOf = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'base64'));
const base64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

/** For each officer, the PEM file of the public key that is registered on the cluster. */
export type Officers = Readonly<Record<string, string>>;

/** Each file NAME.pem in the folder is the public key of the officer NAME. A folder that is missing has none. */
export function officersIn(folder: string): Officers {
  const files = statSync(folder, { throwIfNoEntry: false })?.isDirectory() === true ? readdirSync(folder).sort() : [];
  return Object.fromEntries(
    files.filter((file) => /^\w{1,31}\.pem$/i.test(file)).map((file) => [file.slice(0, -4), join(folder, file)]),
  );
}

export interface CollectedSignatures {
  readonly valid: readonly TokenSignature[];
  /** Officers whose signature is missing, and the file where keyferry expects it. */
  readonly missing: readonly { readonly officer: string; readonly file: string }[];
  /** One line for each signature file or officer key that does not count, with the reason. */
  readonly refused: readonly string[];
  /** How many different public keys could be read. */
  readonly usableKeys: number;
}

export const toSignFile = (path: string): string => `${path}.to-sign`;
export const approvedFile = (path: string): string => `${path}.approved`;

/** The first 8 hex digits of the token's digest. They distinguish the files of one token from those of the next. */
export const shortName = ({ approvalData }: TokenFile): string => tokenDigest(approvalData).toString('hex').slice(0, 8);

export const sameToken = (one: TokenFile, other: TokenFile | null): boolean =>
  other !== null && shortName(one) === shortName(other);

/** Returns null if the file does not exist or is not a token file. */
export function readTokenFile(path: string): TokenFile | null {
  return existsSync(path) ? decodeTokenFile(textFrom(readRegularFile(path))) : null;
}

/** Renames the files of an earlier token, so that no file is ever overwritten. */
export function renameEarlierFiles(path: string): void {
  const token = readTokenFile(path);
  const suffix = token === null ? 'unknown' : shortName(token);
  for (const file of [path, toSignFile(path), approvedFile(path)]) {
    if (existsSync(file)) renameSync(file, `${file}.${suffix}`);
  }
}

export const writeBytesToSign = (path: string, token: TokenFile): Promise<void> =>
  writeWholeFile(toSignFile(path), token.approvalData);

export async function writeApproved(
  path: string,
  token: TokenFile,
  signatures: readonly TokenSignature[],
): Promise<string> {
  const file = approvedFile(path);
  await writeWholeFile(file, encodeTokenFile({ ...token, signatures }));
  return file;
}

const signatureFile = (path: string, token: TokenFile, officer: string): string =>
  `${path}.${shortName(token)}.${officer}.sig`;

export function collectSignatures(path: string, token: TokenFile, officers: Officers): CollectedSignatures {
  const valid: TokenSignature[] = [];
  const missing: { officer: string; file: string }[] = [];
  const refused = earlierSignatures(path, token, Object.keys(officers)).map(
    (file) => `${file} signs an earlier token, which is no longer valid`,
  );
  const keys = new Set<string>();
  for (const [officer, keyFile] of Object.entries(officers)) {
    const file = signatureFile(path, token, officer);
    const key = publicKeyOf(keyFile);
    if (key === null) {
      refused.push(`the public key of ${officer} cannot be read from ${keyFile}`);
      continue;
    }
    const name = key.export({ type: 'spki', format: 'der' }).toString('hex');
    if (keys.has(name)) {
      refused.push(`${officer} has the same key as another officer, and counts once`);
      continue;
    }
    keys.add(name);
    if (!existsSync(file)) {
      missing.push({ officer, file });
      continue;
    }
    const content = readRegularFile(file);
    // People send signatures by e-mail, as base64.
    const signature = new Uint8Array(bytesInFile(content) ?? content);
    if (verify('sha256', token.approvalData, key, signature))
      valid.push({ username: officer, role: 'admin', signature });
    else refused.push(`${file} is not a signature of this token by ${officer}`);
  }
  return { valid, missing, refused, usableKeys: keys.size };
}

/** Returns the signature files of these officers that belong to another token. */
function earlierSignatures(path: string, token: TokenFile, officers: readonly string[]): string[] {
  const folder = dirname(path);
  if (!existsSync(folder)) return [];
  const start = `${basename(path)}.`;
  return readdirSync(folder)
    .filter((name) => {
      const [digest = '', officer = '', end] = name.slice(start.length).split('.');
      const isSignature = name.startsWith(start) && end === 'sig' && officers.includes(officer);
      return isSignature && /^[0-9a-f]{8}$/.test(digest) && digest !== shortName(token);
    })
    .map((name) => join(folder, name))
    .sort();
}

function publicKeyOf(file: string) {
  try {
    const key = createPublicKey(pemFrom(readRegularFile(file)));
    return key.asymmetricKeyType === 'rsa' ? key : null;
  } catch {
    return null;
  }
}
