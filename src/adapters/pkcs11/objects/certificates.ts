/**
 * Reads and creates X.509 certificates on a token. key-certificates.ts says to which keys they belong.
 */

import { createHash, X509Certificate } from 'node:crypto';
import type { StoredCertificate } from '../../../device/abilities.ts';
import { publicKeyName } from '../../../device/certificate-owners.ts';
import { inParallel } from '../../../device/in-parallel.ts';
import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';
import type { Certificate } from '../../../primitives/formats/certificates/certificates.ts';
import { storedIssuers } from '../../../primitives/formats/certificates/stored-issuers.ts';
import { labelText } from '../../../primitives/keys/key-record.ts';
import type { TraitName, Traits } from '../../../primitives/keys/traits.ts';
import { addTo } from '../../../primitives/lists-by-key.ts';
import { hexOf } from '../module/attribute-codec.ts';
import { isGone } from '../module/ckr-errors.ts';
import { CKA } from '../module/constants.ts';
import type { Handle } from '../module/cryptoki.ts';
import type { PartialReading } from '../module/retried-reads.ts';
import { type ArrivingObject, sampleOf, templateWith } from '../probes/trait-probe.ts';
import type { Token } from '../token.ts';
import { certificateTemplate, X_509_TYPE } from './certificate-template.ts';
import { FailedSearch, findObjectsOf } from './class-search.ts';
import { createObject } from './template.ts';
import { traitsIn, traitTypes } from './traits.ts';

type Stored = Required<Pick<Certificate, 'der' | 'label' | 'id' | 'traits'>>;

/** How long a list of the certificates is used before the token is searched again. */
const MAX_AGE_MS = 30_000;
const LISTS = new WeakMap<Token['login'], CertificateList>();

/**
 * `id` is hex. Objects whose value is not a certificate are left out. Certificates that another program created less
 * than half a minute ago may be missing, unless `isFresh` is true.
 */
export async function certificatesWithId(token: Token, id: string, isFresh = false): Promise<readonly Certificate[]> {
  return id === '' ? [] : ((await listOn(token).all(isFresh ? 0 : MAX_AGE_MS)).get(id) ?? []);
}

/**
 * Returns all certificates of the token by their id (hex). Reads the token again, unless a list from the last half
 * minute is enough.
 */
export const allCertificates = (
  token: Token,
  isRecentEnough = false,
): Promise<ReadonlyMap<string, readonly Certificate[]>> => listOn(token).all(isRecentEnough ? MAX_AGE_MS : 0);

/** For each list of certificates: the ids of the certificates that have a label (hex). */
const IDS_BY_LABEL = new WeakMap<object, ReadonlyMap<string, readonly string[]>>();

/** Returns the label of a certificate with this id (hex), if it is text and no certificate with another id has it. */
export async function certificateLabelOf(token: Token, id: string): Promise<string | undefined> {
  const byId = await allCertificates(token, true);
  const idsByLabel = IDS_BY_LABEL.get(byId) ?? idsOfLabels(byId);
  IDS_BY_LABEL.set(byId, idsByLabel);
  const labels = (byId.get(id) ?? []).map(({ label = '' }) => label).sort();
  const own = labels.filter((label) => idsByLabel.get(label)?.every((other) => other === id));
  return own.map(labelText).find((text) => text !== undefined && text.trim() !== '');
}

function idsOfLabels(byId: ReadonlyMap<string, readonly Certificate[]>): ReadonlyMap<string, readonly string[]> {
  const ids = new Map<string, string[]>();
  for (const [id, certificates] of byId) for (const { label = '' } of certificates) addTo(ids, label, id);
  return ids;
}

/** True if the last list of the certificates has this object. */
export const isListedCertificate = (token: Token, handle: Handle): boolean => listOn(token).has(handle);

/** The SHA-256 digest of a certificate, in hex. */
export const digestOf = ({ der }: Pick<Certificate, 'der'>): string => createHash('sha256').update(der).digest('hex');

/** Names a certificate in the journal. `id` is hex. */
export const certificateName = (id: string, digest: string): string => `${id}/${digest}`;

/** Finds certificates that are on the token more than once. */
export async function repeatedCertificates(token: Token): Promise<readonly StoredCertificate[]> {
  const repeated: StoredCertificate[] = [];
  for (const [id, certificates] of await allCertificates(token)) {
    const digests = certificates.length > 1 && id !== '' ? certificates.map(digestOf) : [];
    const names = new Set(digests.filter((digest, index) => digests.indexOf(digest) !== index));
    for (const digest of names) repeated.push({ id, name: certificateName(id, digest) });
  }
  return repeated;
}

/** Returns the certificates of this public key (SPKI, DER), each with its id. */
export async function certificatesWithPublicKey(token: Token, spki: Uint8Array): Promise<readonly Certificate[]> {
  const list = listOn(token);
  await list.all(MAX_AGE_MS);
  return list.withPublicKey(spki);
}

/** True if the token has this certificate under the id (hex), or without that argument under any id. */
export async function isOnToken(token: Token, { der }: Certificate, id?: string): Promise<boolean> {
  const list = listOn(token);
  await list.all(MAX_AGE_MS);
  return list
    .withPublicKey(certificateFields(der).publicKey)
    .some((each) => (id ?? each.id) === each.id && Buffer.compare(each.der, der) === 0);
}

/** Returns the certificates of the issuers that the token has, from the nearest one to the root. */
export async function issuersOnToken(token: Token, { der }: Certificate): Promise<readonly Certificate[]> {
  const list = listOn(token);
  await list.all(MAX_AGE_MS);
  return storedIssuers(der, (name) => list.withSubject(name));
}

/**
 * Several keys may have the same issuers. So one certificate chain is stored after the other, and each issuer only
 * once.
 */
const LAST = new WeakMap<Token, Promise<unknown>>();

export function inTurn<T>(token: Token, work: () => Promise<T>): Promise<T> {
  const result = (LAST.get(token) ?? Promise.resolve()).then(work);
  LAST.set(
    token,
    result.catch(() => undefined),
  );
  return result;
}

function listOn(token: Token): CertificateList {
  const list = LISTS.get(token.login) ?? new CertificateList(token);
  LISTS.set(token.login, list);
  return list;
}

/**
 * All certificates of a token. A search for each key pair would take three or four calls, and most pairs have no
 * certificate. So the token is searched once for all of them, and each certificate is read once.
 */
class CertificateList {
  readonly #token: Token;
  readonly #certificates = new Map<Handle, Stored>();
  #byId = new Map<string, Certificate[]>();
  #byPublicKey = new Map<string, Stored[]>();
  #bySubject = new Map<string, Stored[]>();
  #searchedAtMs = Number.NEGATIVE_INFINITY;
  #update: Promise<void> = Promise.resolve();

  constructor(token: Token) {
    this.#token = token;
  }

  /** Returns the certificates by their id (hex). */
  async all(maxAgeMs: number): Promise<ReadonlyMap<string, readonly Certificate[]>> {
    const oldestMs = performance.now() - maxAgeMs;
    const searchIfOld = () => (this.#searchedAtMs < oldestMs ? this.#search() : undefined);
    // The searches run one after the other, so callers that wait together share one.
    const update = this.#update.then(searchIfOld, searchIfOld);
    this.#update = update;
    await update;
    return this.#byId;
  }

  has(handle: Handle): boolean {
    return this.#certificates.has(handle);
  }

  /** `all` must have been called before. */
  withPublicKey(spki: Uint8Array): readonly Stored[] {
    return this.#byPublicKey.get(publicKeyName(spki)) ?? [];
  }

  /** `name` is DER. `all` must have been called before. */
  withSubject(name: Uint8Array): readonly Stored[] {
    return this.#bySubject.get(hexOf(name)) ?? [];
  }

  async #search(): Promise<void> {
    const startedAtMs = performance.now();
    const earlierHandles = [...this.#certificates.keys()];
    const handles = await findObjectsOf(this.#token, 'certificate', [X_509_TYPE]).catch((error: unknown) => {
      // The operator has said that there are none. `check` still reports that it could not list them.
      if (error instanceof FailedSearch && this.#token.storesCertificates === false) return [];
      throw error;
    });
    const existing = new Set(handles);
    for (const handle of earlierHandles) if (!existing.has(handle)) this.#certificates.delete(handle);
    if (this.#certificates.size < earlierHandles.length) this.#token.index.hasDiffered = true;
    const newHandles = handles.filter((handle) => !this.#certificates.has(handle));
    await inParallel(newHandles, this.#token.parallel, async (handle) => void (await this.#read(handle)));
    this.#byId = new Map();
    this.#byPublicKey = new Map();
    this.#bySubject = new Map();
    for (const certificate of this.#certificates.values()) this.#add(certificate);
    this.#searchedAtMs = startedAtMs;
  }

  /** Returns null if the object is not a certificate, or does not exist any more. */
  async #read(handle: Handle): Promise<Stored | null> {
    try {
      const readings = await this.#token.readPartly(handle, [CKA.VALUE, CKA.LABEL, CKA.ID], traitTypes('certificate'));
      const [der = null, label = null, id = null] = readings.map(({ value }) => value);
      if (der === null || spkiOfCertificate(der) === null) return null;
      const certificate = { der, label: hexOf(label), id: hexOf(id), traits: certificateTraits(readings, der) };
      this.#certificates.set(handle, certificate);
      return certificate;
    } catch (error) {
      if (isGone(error)) return null;
      throw error;
    }
  }

  #add(certificate: Stored): void {
    const { publicKey, subject } = certificateFields(certificate.der);
    const { id, ...rest } = certificate;
    addTo(this.#byId, id, rest);
    addTo(this.#byPublicKey, publicKeyName(publicKey), certificate);
    addTo(this.#bySubject, hexOf(subject), certificate);
  }

  /** Reads a new certificate back. Returns null if it is not there. */
  async readBack(handle: Handle): Promise<Certificate | null> {
    const certificate = await this.#read(handle);
    if (certificate !== null) this.#add(certificate);
    return certificate;
  }

  async delete(isWanted: (certificate: Stored) => boolean): Promise<void> {
    await this.all(0);
    try {
      for (const [handle, certificate] of [...this.#certificates])
        if (isWanted(certificate)) await this.#token.destroy(handle);
    } finally {
      this.expire();
    }
  }

  /** The next caller searches the token again. */
  expire(): void {
    this.#searchedAtMs = Number.NEGATIVE_INFINITY;
  }
}

/** Subject, issuer and serial number are traits only if a program has stored other values than the certificate has. */
export function certificateTraits(readings: readonly PartialReading[], der: Uint8Array): Traits {
  const { subject, issuer, serial } = certificateFields(der);
  const usual: Traits = { subject: hexOf(subject), issuer: hexOf(issuer), 'serial-number': hexOf(serial) };
  const traits = Object.entries(traitsIn(readings, 'certificate'));
  return Object.fromEntries(traits.filter(([name, value]) => usual[name as TraitName] !== value));
}

/** Returns the public key of a certificate (SPKI, DER), or null if the bytes are not a certificate. */
export function spkiOfCertificate(der: Uint8Array): Uint8Array | null {
  try {
    return certificateFields(new X509Certificate(der).raw).publicKey;
  } catch {
    return null;
  }
}

/** The next caller searches the token again. */
export const expireCertificates = (token: Token): void => listOn(token).expire();

/** Deletes the certificates for which `isWanted` returns true. Each of them has an id. Throws CryptokiError. */
export const deleteStoredCertificates = (token: Token, isWanted: (certificate: Stored) => boolean): Promise<void> =>
  listOn(token).delete(isWanted);

/** Adds the traits of the certificate to its template. `id` is hex. Throws CryptokiError. */
export function arrivingCertificate(token: Token, certificate: Certificate, id: string): Promise<ArrivingObject> {
  const template = { required: certificateTemplate(certificate, id), optional: [] };
  return templateWith(token, sampleOf(token, 'certificate', 'certificate', template), certificate.traits ?? {});
}

/**
 * Returns the certificate as the device shows it afterwards, or null if it shows none. `id` is hex. Throws
 * CryptokiError.
 */
export async function createCertificate(
  token: Token,
  certificate: Certificate,
  id: string,
): Promise<Certificate | null> {
  const { template } = await arrivingCertificate(token, certificate, id);
  const list = listOn(token);
  const limit = token.profile.certificateLimit;
  // A full store fails without a reason, and the run would take that for a lost answer.
  if (limit !== undefined && [...(await list.all(MAX_AGE_MS)).values()].flat().length >= limit) {
    list.expire();
    const hint = 'Delete certificates that no application needs, then try again.';
    throw token.fail('device-refused', `it has ${limit} certificates, and holds no more.`, hint);
  }
  try {
    const handle = await createObject(token, template);
    return await list.readBack(handle);
  } catch (error) {
    // The device may have created the certificate although the call failed, so the list is read again.
    list.expire();
    throw error;
  }
}
