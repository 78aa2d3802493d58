/** Translates between the certificate chain of a version and the certificates of a key on other devices. */
import { createHash, X509Certificate } from 'node:crypto';
import type { Certificates, StoredObject } from '../../adapter.ts';
import type { TransitKey } from './keys.ts';

export type Chain = readonly X509Certificate[];

export const parseChain = (pem: string): Chain =>
  (pem.match(/-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----/gs) ?? []).map(
    (block) => new X509Certificate(block),
  );

export const pemOf = (chain: Chain): string => chain.map(String).join('');

export function chainOf({ policy, version }: TransitKey): Chain {
  const entry = policy.keys?.[version];
  return parseChain(typeof entry === 'object' ? (entry.certificate_chain ?? '') : '');
}

const hexOf = (text: string): string => Buffer.from(text).toString('hex');

export const nameIn = ({ subject, serialNumber }: X509Certificate): string =>
  /^CN=(.+)$/m.exec(subject ?? '')?.[1] ?? serialNumber;

/** An issuer has no id in Vault, and a PKCS#11 device needs one. */
const issuerId = ({ raw }: X509Certificate): string => createHash('sha1').update(raw).digest('hex');

export function certificatesOf(key: TransitKey): Certificates {
  const [own, ...rest] = chainOf(key);
  const issuers = rest.map((each) => ({ der: each.raw, label: hexOf(nameIn(each)), id: issuerId(each) }));
  return {
    kind: 'certificates',
    certificates: own === undefined ? [] : [{ der: own.raw, label: hexOf(key.label) }],
    ...(issuers.length === 0 ? {} : { issuers }),
  };
}

export const chainObjects = (key: TransitKey): readonly StoredObject[] =>
  chainOf(key).map((certificate, index) => ({
    kind: 'certificate',
    label: nameIn(certificate),
    id: index === 0 ? key.id : issuerId(certificate),
    content: certificate.raw,
    owners: [key.id],
  }));

/** The extension basicConstraints (RFC 5280 §4.2.1.9) in hex. The group is there if cA is true. */
const BASIC_CONSTRAINTS = /^(?:..)*?0603551d13(?:0101..)?04..30(?:00|..(0101(?!00)..)?)/;

/** Vault goes only by this extension. `X509Certificate.ca` also looks at the key usage. */
export function roleOf({ raw }: X509Certificate): 'authority' | 'leaf' | 'unstated' {
  const match = BASIC_CONSTRAINTS.exec(raw.toString('hex'));
  return match === null ? 'unstated' : match[1] === undefined ? 'leaf' : 'authority';
}

interface Server {
  readonly isOpenBao: boolean;
}

/**
 * Observed on Vault 2.0.1: an issuer must not say that it is a leaf. OpenBao demands that it says it is an authority,
 * which a certificate of version 1 cannot do (sdk/helper/keysutil/policy.go, PersistCertificateChain).
 */
export const isAcceptedIssuer = (issuer: X509Certificate, { isOpenBao }: Server): boolean =>
  isOpenBao ? roleOf(issuer) === 'authority' : roleOf(issuer) !== 'leaf';

/**
 * Returns the chain that Vault can store, and the certificates for which it has no room. Observed on Vault 2.0.1: the
 * first certificate must have the public key and be no authority.
 */
export function chainFor(
  { certificates, issuers = [] }: Certificates,
  spki: Uint8Array | null,
  server: Server,
): { readonly chain: Chain; readonly rest: Chain } {
  const [own = [], others = []] = [certificates, issuers].map((all) => all.map(({ der }) => new X509Certificate(der)));
  const fits = (certificate: X509Certificate): boolean =>
    roleOf(certificate) !== 'authority' &&
    (spki === null || certificate.publicKey.export({ type: 'spki', format: 'der' }).equals(spki));
  const [newest] = own.filter(fits).sort((one, other) => Date.parse(other.validFrom) - Date.parse(one.validFrom));
  if (newest === undefined) return { chain: [], rest: own };
  const usable = others.filter((each) => isAcceptedIssuer(each, server));
  const chain = new Set([newest, ...(own.length === 1 ? usable : [])]);
  // The loop also visits the issuers that it adds. The issuers of older certificates stay with those.
  for (const link of chain) for (const issuer of usable) if (issuer.subject === link.issuer) chain.add(issuer);
  return { chain: [...chain], rest: [...own, ...others].filter((each) => !chain.has(each)) };
}
