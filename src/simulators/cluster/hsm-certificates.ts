/** Creates the keys and certificates with which the HSMs of a simulated cluster attest keys. */
import { generateKeyPair, type KeyObject } from 'node:crypto';
import { promisify } from 'node:util';
import { derElement, TAG } from '../../primitives/encoding/der.ts';
import { pemBlock } from '../../primitives/encoding/pem.ts';
import { issueCertificate, nameOf, validityOf } from '../issue-certificate.ts';

/** The common name in an HSM's certificate. */
export const hsmName = (cluster: string, node: number): string => `${cluster} HSM ${node}`;

export interface HsmIdentity {
  /** PKCS#8, PEM. */
  readonly privateKey: string;
  /** PEM: the certificate of this HSM, then that of its issuer. */
  readonly chain: readonly string[];
}

export interface ClusterIdentity {
  /** PEM. */
  readonly root: string;
  /** Maps the node id, as a decimal string, to the HSM's identity. */
  readonly hsms: Readonly<Record<string, HsmIdentity>>;
}

export interface IdentityRequest {
  readonly cluster: string;
  readonly nodes: readonly number[];
  /** Milliseconds since the epoch. */
  readonly nowMs: number;
}

const ORGANIZATION = 'keyferry simulator - not a vendor certificate';
const DAY_MS = 86_400_000;
const YEARS = { root: 30, issuer: 25, hsm: 20 } as const;
/** Contents of object identifiers, in hex (RFC 5280 §4.2.1). */
const [BASIC_CONSTRAINTS, KEY_USAGE] = ['551d13', '551d0f'];
/** KeyUsage as a BIT STRING. The first byte is the number of unused bits. */
const [DIGITAL_SIGNATURE, KEY_CERT_SIGN] = [Uint8Array.of(7, 0x80), Uint8Array.of(2, 0x04)];

interface Party {
  readonly name: string;
  readonly publicKey: KeyObject;
  readonly privateKey: KeyObject;
}

interface Issue {
  readonly subject: Party;
  readonly issuer: Party;
  readonly serial: number;
  readonly isAuthority: boolean;
  readonly years: number;
}

/**
 * Creates a key and a certificate for each HSM. Their issuer exists only in this simulator, and its private keys are
 * not kept. The names in the certificates say that they are not from a vendor.
 */
export async function makeClusterIdentity({ cluster, nodes, nowMs }: IdentityRequest): Promise<ClusterIdentity> {
  const [root, issuer, ...parties] = await Promise.all([
    newParty('keyferry simulator root'),
    newParty('keyferry simulator HSM manufacturing'),
    ...nodes.map((node) => newParty(hsmName(cluster, node))),
  ]);
  const issue = (parts: Issue): string => certificateOf(parts, nowMs);
  const rootPem = issue({ subject: root, issuer: root, serial: 1, isAuthority: true, years: YEARS.root });
  const issuerPem = issue({ subject: issuer, issuer: root, serial: 2, isAuthority: true, years: YEARS.issuer });
  const hsms: Record<string, HsmIdentity> = {};
  for (const [place, node] of nodes.entries()) {
    const hsm = parties[place];
    if (hsm === undefined) throw new Error('an HSM without a key');
    const pem = issue({ subject: hsm, issuer, serial: 3 + place, isAuthority: false, years: YEARS.hsm });
    const privateKey = hsm.privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
    hsms[node] = { privateKey, chain: [pem, issuerPem] };
  }
  return { root: rootPem, hsms };
}

const makeKeyPair = promisify(generateKeyPair);

const newParty = async (name: string): Promise<Party> => ({
  name,
  ...(await makeKeyPair('rsa', { modulusLength: 2048 })),
});

/** Returns PEM. */
function certificateOf({ subject, issuer, serial, isAuthority, years }: Issue, nowMs: number): string {
  const constraints = isAuthority ? [derElement(TAG.BOOLEAN, Uint8Array.of(0xff))] : [];
  const usage = derElement(TAG.BIT_STRING, isAuthority ? KEY_CERT_SIGN : DIGITAL_SIGNATURE);
  const der = issueCertificate({
    serial: Uint8Array.of(serial),
    subject: nameOf(subject.name, ORGANIZATION),
    issuer: nameOf(issuer.name, ORGANIZATION),
    validity: validityOf(new Date(nowMs - DAY_MS), new Date(nowMs + years * 365 * DAY_MS)),
    publicKey: subject.publicKey,
    extensions: [
      { oid: BASIC_CONSTRAINTS, isCritical: true, value: derElement(TAG.SEQUENCE, ...constraints) },
      { oid: KEY_USAGE, isCritical: true, value: usage },
    ],
    signingKey: issuer.privateKey,
  });
  return pemBlock('CERTIFICATE', der);
}
