/**
 * Judges the certificates that have come back for a successor. `migrate` stores only those that pass, and the gate
 * counts only those.
 */
import { X509Certificate } from 'node:crypto';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { certificateFields } from '../primitives/formats/certificates/certificate-fields.ts';
import { readRequestInfo } from '../primitives/formats/certificates/certificate-request.ts';
import {
  type Certificate,
  type Certificates,
  isCertificates,
  nameIn,
  newest,
  ownCertificates,
} from '../primitives/formats/certificates/certificates.ts';
import { chainEnds, isRoot, isSignedBy, issuersOf, whyInvalid } from '../primitives/formats/certificates/chain.ts';
import { changesIn, type Expected } from '../primitives/formats/certificates/compare-certificate.ts';
import { type Comparable, distinguishedName } from '../primitives/formats/certificates/names.ts';
import { omitParts } from '../primitives/formats/certificates/omitted-parts.ts';
import type { CertificateChange } from '../primitives/keys/certificate-changes.ts';
import type { KeyRef } from '../primitives/keys/key-record.ts';
import { spkiSha256 } from '../primitives/keys/public-key.ts';
import type { BoundDevice } from './adapter.ts';
import { byAge, hasExpired } from './certificate-files.ts';

export type { Certificates };
export { chainEnds, issuersOf };

/** `unknown`: a certificate was requested, but nothing shows its content any more. `none`: nothing was requested. */
export type Request = Expected | 'unknown' | 'none';

export async function certificatesOfKey({ device }: BoundDevice, key: KeyRef): Promise<Certificates> {
  const { data } = (await device.perform({ action: 'export-certificates', args: { key } })).outputs;
  if (isCertificates(data)) return data;
  throw new KeyferryError('device-refused', `${key.device} does not show the certificates of a key.`);
}

/** Something that a new certificate must answer: a certificate of the old key, or else the CSR. */
export type Demand = X509Certificate | Request;

export const parsed = ({ der }: Certificate): X509Certificate => new X509Certificate(der);

export const hasPublicKey = ({ der }: Certificate, spki: Uint8Array): boolean =>
  Buffer.compare(certificateFields(der).publicKey, spki) === 0;

export const withIssuers = ({ certificates, issuers = [] }: Certificates): readonly Certificate[] => [
  ...certificates,
  ...issuers,
];

/**
 * Returns the old certificates that each need a new one. The CSR follows the newest one, so that comes first. The
 * others count while they are valid, unless a newer one has renewed them.
 */
export function certificatesToReplace(old: Certificates): readonly X509Certificate[] {
  const first = newest(old);
  if (first === undefined) return [];
  const demands = [parsed(first)];
  const known = withIssuers(old).map(parsed);
  // A key that shows no public key owns all certificates with its id, and some programs store a whole chain there.
  for (const certificate of chainEnds(ownCertificates(old).map(parsed)).sort(byAge))
    if (!hasExpired(certificate) && !demands.some((newer) => hasRenewed(newer, certificate, known)))
      demands.push(certificate);
  return demands;
}

export function oldInWords({ raw, issuer }: X509Certificate): string {
  return `the certificate of "${nameIn({ der: raw })}" from "${issuer?.split('\n').toReversed().join(', ')}"`;
}

/** A renewal keeps the issuer and the names. */
function hasRenewed(newer: X509Certificate, older: X509Certificate, known: readonly X509Certificate[]): boolean {
  if (newer.raw.equals(older.raw)) return true;
  if (isRoot(newer) && !isRoot(older)) return false;
  return judgeCertificate(newer, older, known).every(({ name }) => ['uses', 'restrictions', 'validity'].includes(name));
}

/**
 * The one judgement of a successor's certificate, whether it is in a file or on a device. Returns everything for which
 * a verifier of the old certificate could refuse it. `known` are the certificates among which issuers are looked for.
 * `without` names the purposes and extensions that the CSR has left out.
 */
export function judgeCertificate(
  certificate: X509Certificate,
  demand: Demand,
  known: readonly X509Certificate[],
  without = '',
): readonly CertificateChange[] {
  try {
    return [...differences(certificate, demand, known, without), ...invalidLinks(certificate, known)];
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    return [{ name: 'unknown', text: 'cannot be compared, because a name in it is malformed' }];
  }
}

function differences(
  certificate: X509Certificate,
  demand: Demand,
  known: readonly X509Certificate[],
  without: string,
): readonly CertificateChange[] {
  if (demand === 'none') return [];
  if (demand === 'unknown') return [{ name: 'unknown', text: 'cannot be compared, because its request is missing' }];
  if (!(demand instanceof X509Certificate)) return changesIn(certificate.raw, demand);
  const old = certificateFields(demand.raw);
  const fromOld = changesIn(certificate.raw, old);
  const fromRequest = without === '' ? fromOld : changesIn(certificate.raw, omitParts(old, without).identity);
  // A CA may add what the CSR has left out.
  const changes = fromOld.length < fromRequest.length ? fromOld : fromRequest;
  return [...changes, ...otherIssuerKey(certificate, demand, known)];
}

const issuerOf = ({ raw }: X509Certificate): Comparable => distinguishedName(certificateFields(raw).issuer);

/** Anybody can give a CA the name of another one. The old issuer is the one whose key verifies the old certificate. */
function otherIssuerKey(
  certificate: X509Certificate,
  old: X509Certificate,
  known: readonly X509Certificate[],
): readonly CertificateChange[] {
  const { form, words } = issuerOf(old);
  if (isRoot(old) || isRoot(certificate) || issuerOf(certificate).form !== form) return [];
  const issuer = known.find((each) => isSignedBy(old, each));
  if (issuer === undefined || isSignedBy(certificate, issuer)) return [];
  return [
    { name: 'issuer-key', text: `names the issuer "${words}", but is not signed with the key that signed the old one` },
  ];
}

export function invalidLinks(
  certificate: X509Certificate,
  known: readonly X509Certificate[],
): readonly CertificateChange[] {
  const own = whyInvalid(certificate);
  if (own !== null) return [{ name: 'validity', text: own }];
  // A root ends the chain, even if another root has certified it too.
  const rootsFirst = known.toSorted((one, other) => Number(isRoot(other)) - Number(isRoot(one)));
  for (const issuer of isRoot(certificate) ? [] : issuersOf(certificate, rootsFirst)) {
    const why = whyInvalid(issuer);
    if (why !== null)
      return [
        { name: 'validity', text: `depends on the certificate of "${nameIn({ der: issuer.raw })}", which ${why}` },
      ];
  }
  return [];
}

/** `info` is the signed part of a CSR in base64, as a journal has it. Returns null if it is for another key. */
export function recordedRequest(info: string | undefined, publicKeySha256: string): Expected | null {
  if (info === undefined) return null;
  const request = readRequestInfo(Buffer.from(info, 'base64'));
  return spkiSha256(request.spki) === publicKeySha256 ? request : null;
}

/** The argument `like` of store-certificate has this as JSON. */
export interface Inheritance {
  /** The SHA-256 fingerprint of the certificate that was compared. */
  readonly fingerprint: string;
  /** Hex. Absent: the certificate gets the label of its key. */
  readonly label: string | undefined;
  /** The chain above the old certificate, with each certificate in base64 and its label in hex. */
  readonly issuers: readonly Readonly<Record<'der' | 'label', string>>[];
  readonly hasRoot: boolean;
}

/** `replacedLabel` is the label of the old key (hex) if a list gives its successor a new one. */
export function inheritanceOf(
  certificate: X509Certificate,
  demand: Demand,
  old: Certificates,
  replacedLabel?: string,
): string {
  const own = old.certificates.find(({ der }) => demand instanceof X509Certificate && demand.raw.equals(der));
  const all = withIssuers(old);
  const chain = own === undefined ? [] : issuersOf(parsed(own), all.map(parsed));
  const inheritance: Inheritance = {
    fingerprint: certificate.fingerprint256,
    label: own?.label === '' || own?.label === replacedLabel ? undefined : own?.label,
    issuers: chain.map(({ raw }) => ({
      der: raw.toString('base64'),
      label: all.find(({ der }) => raw.equals(der))?.label ?? '',
    })),
    hasRoot: chain.some(isRoot),
  };
  return JSON.stringify(inheritance);
}

/** Returns undefined for the empty text. Throws `argument-invalid` if `inheritanceOf` has not written the text. */
export function readInheritance(text = ''): Inheritance | undefined {
  if (text === '') return undefined;
  try {
    const inheritance = JSON.parse(text) as Inheritance;
    for (const { der } of inheritance.issuers) new X509Certificate(Buffer.from(der, 'base64'));
    return inheritance;
  } catch (cause) {
    throw new KeyferryError('argument-invalid', 'the argument "like" takes only the value of item.like', { cause });
  }
}
