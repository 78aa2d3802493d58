/**
 * Checks the attestation of a key. In a valid attestation, the certificate chain leads to the pinned root, the HSM
 * named in the chain has signed the statement, the statement answers this request, and its facts about the key match
 * what the device shows.
 */
import { createHash, verify, X509Certificate } from 'node:crypto';
import type { AttestationStatement, CheckedAttestation } from '../../adapters/cloudhsm/admin/admin-tool.ts';
import { isSignedBy } from '../../primitives/formats/certificates/chain.ts';
import { decodeStatement } from './attestation.ts';
import type { Attestation } from './cluster.ts';
import { hsmName } from './hsm-certificates.ts';

/** The attestation is not valid. The message says why. */
export class AttestationRefusal extends Error {
  override readonly name = 'AttestationRefusal';
}

export interface CheckedChain {
  readonly leaf: X509Certificate;
  /** SHA-256 in hex over the DER of all certificates, from the leaf to the root. */
  readonly sha256: string;
}

const MAX_CERTIFICATES = 5;
const LEAST_RSA_BITS = 2048;

/**
 * Reads the pinned root. Throws AttestationRefusal if it is not a self-signed CA certificate. Does not check its dates.
 */
export function readRoot(pem: string): X509Certificate {
  const root = readCertificate(pem, 'the pinned root');
  if (!root.ca) throw new AttestationRefusal('the pinned root is not the certificate of a certificate authority');
  if (!root.checkIssued(root) || !isSignedBy(root, root)) {
    throw new AttestationRefusal('the pinned root was issued by another authority, so it is not a root');
  }
  return root;
}

/**
 * Checks a chain of X.509 certificates, leaf first, against the pinned root: issuers, signatures, dates and the right
 * to issue (RFC 5280 §6.1). Revocation, path length, name constraints and policies are not checked. Throws
 * AttestationRefusal.
 */
export function checkChain(chain: readonly string[], root: X509Certificate, nowMs: number): CheckedChain {
  if (chain.length === 0) throw new AttestationRefusal('there is no certificate');
  if (chain.length > MAX_CERTIFICATES) throw new AttestationRefusal('the chain has too many certificates');
  const certificates = chain.map((pem) => readCertificate(pem, 'the chain'));
  for (const [place, certificate] of certificates.entries()) {
    checkDates(certificate, nowMs);
    checkIssuer(certificate, certificates[place + 1] ?? null, root);
  }
  checkDates(root, nowMs);
  const [leaf] = certificates;
  if (leaf === undefined || leaf.ca) {
    throw new AttestationRefusal('the first certificate belongs to an authority, not to an HSM');
  }
  const { asymmetricKeyType, asymmetricKeyDetails } = leaf.publicKey;
  if (asymmetricKeyType !== 'rsa' || (asymmetricKeyDetails?.modulusLength ?? 0) < LEAST_RSA_BITS) {
    throw new AttestationRefusal(`the key of ${nameOf(leaf)} is not an RSA key with at least ${LEAST_RSA_BITS} bits`);
  }
  const hash = createHash('sha256');
  for (const { raw } of [...certificates, root]) hash.update(raw);
  return { leaf, sha256: hash.digest('hex') };
}

function checkIssuer(certificate: X509Certificate, next: X509Certificate | null, root: X509Certificate): void {
  const issuer = next ?? root;
  if (!certificate.checkIssued(issuer)) {
    const issuerName = quoted(certificate.issuer);
    throw new AttestationRefusal(
      next === null
        ? `${nameOf(certificate)} was issued by ${issuerName}, which is neither in the chain nor the pinned root`
        : `${nameOf(certificate)} was issued by ${issuerName}, not by ${nameOf(next)}, which follows it in the chain`,
    );
  }
  if (!issuer.ca) throw new AttestationRefusal(`${nameOf(issuer)} may not issue certificates`);
  if (!isSignedBy(certificate, issuer)) {
    const whom = next === null ? 'the pinned root' : nameOf(next);
    throw new AttestationRefusal(`${whom} has not signed the certificate of ${nameOf(certificate)}`);
  }
}

function checkDates(certificate: X509Certificate, nowMs: number): void {
  const { validFrom, validTo } = certificate;
  // Do not rewrite these conditions without `!`. Date.parse returns NaN for an unreadable date, and every comparison
  // with NaN is false.
  if (!(Date.parse(validFrom) <= nowMs)) {
    throw new AttestationRefusal(`the certificate of ${nameOf(certificate)} is not valid before ${validFrom}`);
  }
  if (!(nowMs <= Date.parse(validTo))) {
    throw new AttestationRefusal(`the certificate of ${nameOf(certificate)} expired on ${validTo}`);
  }
}

function readCertificate(pem: string, where: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch {
    throw new AttestationRefusal(`${where} contains something that is not a certificate`);
  }
}

/** All common names (CN) of a distinguished name. */
const commonNames = (name: string): readonly string[] =>
  name
    .split('\n')
    .filter((line) => line.startsWith('CN='))
    .map((line) => line.slice('CN='.length));

/** Removes control characters and shortens the name, because an attacker may have chosen it. */
const quoted = (name: string): string => `"${(commonNames(name)[0] ?? '').replace(/[^ -~]/g, '?').slice(0, 80)}"`;

export const nameOf = (certificate: X509Certificate): string => quoted(certificate.subject);

const SHOWN = {
  serial: 'the serial number',
  firmware: 'the firmware',
  handle: 'the key handle',
  class: 'the class',
  type: 'the key type',
  kcv: 'the check value',
  spkiSha256: 'the public key',
  local: '"created on this HSM"',
  extractable: '"extractable"',
  sensitive: '"sensitive"',
  neverExtractable: '"never extractable"',
} as const;

/**
 * The facts that PKCS#11 shows about the key. Null: the device does not show the value, or the key does not have it.
 */
export type ShownKey = Pick<AttestationStatement, keyof typeof SHOWN>;

export interface AttestationQuestion {
  readonly nonce: Uint8Array;
  /** Id of the HSM that received the request. */
  readonly node: number;
  readonly shown: ShownKey;
  readonly root: X509Certificate;
  /** Milliseconds since the epoch. */
  readonly nowMs: number;
}

/** Throws AttestationRefusal, whose message names the check that failed. */
export function checkAttestation(answer: Attestation, question: AttestationQuestion): CheckedAttestation {
  const { leaf, sha256 } = checkChain(answer.chain, question.root, question.nowMs);
  if (!verify('sha256', answer.statement, leaf.publicKey, answer.signature)) {
    throw new AttestationRefusal('the statement was not signed with the key of the certificate');
  }
  const statement = decodeStatement(answer.statement);
  if (statement === null) throw new AttestationRefusal('the signed data is not a statement about a key');
  if (statement.nonce !== Buffer.from(question.nonce).toString('hex')) {
    throw new AttestationRefusal('the statement answers another request');
  }
  const names = commonNames(leaf.subject);
  if (statement.node !== question.node || names.join('\n') !== hsmName(statement.cluster, statement.node)) {
    throw new AttestationRefusal('the statement or the certificate belongs to another HSM');
  }
  compare(statement, question.shown);
  return { statement, chainSha256: sha256 };
}

function compare(statement: AttestationStatement, shown: ShownKey): void {
  for (const name of Object.keys(SHOWN) as (keyof ShownKey)[]) {
    // A check value or public key that the device does not show cannot be compared. All other facts are always present.
    if (shown[name] === null && (name === 'kcv' || name === 'spkiSha256')) continue;
    if (statement[name] !== shown[name]) {
      throw new AttestationRefusal(
        `${SHOWN[name]} is ${statement[name]} in the statement, but ${shown[name]} on the device`,
      );
    }
  }
}
