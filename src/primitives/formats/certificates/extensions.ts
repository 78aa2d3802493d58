/** Says which extensions of a certificate describe its subject, and which belong to its issuer or its key. */
import { contentOf, elementsOf, TAG } from '../../encoding/der.ts';

/**
 * A CSR copies these extensions. The values are the contents of their object identifiers, in hex. Sources: RFC 5280
 * §4.2.1, RFC 7633 for TLS features, and RFC 3779 for IP addresses and AS numbers. An enterprise CA of Microsoft
 * refuses a request that names no template (MS-WCCE §3.2.2.6.2.1.4.1).
 */
export const COPIED = {
  'key usage': '551d0f',
  'alternative names': '551d11',
  'basic constraints': '551d13',
  'extended key usage': '551d25',
  'name constraints': '551d1e',
  'certificate policies': '551d20',
  'policy mappings': '551d21',
  'policy constraints': '551d24',
  'inhibit anyPolicy': '551d36',
  'TLS features': '2b06010505070118',
  'IP address blocks': '2b06010505070107',
  'AS numbers': '2b06010505070108',
  'template name': '2b0601040182371402',
  template: '2b0601040182371507',
} as const;

/** The names of the purposes in an extended key usage (RFC 5280 §4.2.1.12). */
export const PURPOSES: Readonly<Record<string, string>> = {
  '1.3.6.1.5.5.7.3.1': 'serverAuth',
  '1.3.6.1.5.5.7.3.2': 'clientAuth',
  '1.3.6.1.5.5.7.3.3': 'codeSigning',
  '1.3.6.1.5.5.7.3.4': 'emailProtection',
  '1.3.6.1.5.5.7.3.8': 'timeStamping',
  '1.3.6.1.5.5.7.3.9': 'OCSPSigning',
};

/** A new certificate gets its own values for these extensions, so nobody misses them in a CSR. */
const OF_ISSUER_OR_KEY: readonly string[] = Object.values({
  'subject key identifier': '551d0e',
  'private key usage period': '551d10',
  'issuer alternative names': '551d12',
  'CRL distribution points': '551d1f',
  'authority key identifier': '551d23',
  'freshest CRL': '551d2e',
  'authority information access': '2b06010505070101',
  'signed certificate timestamps': '2b06010401d679020402',
});

/** Messages name all other extensions only by their object identifiers. */
const OTHER_NAMES: Readonly<Record<string, string>> = {
  '551d09': 'subject directory attributes',
  '2b06010505070103': 'QC statements',
  '2b0601050507010b': 'subject information access',
  '2b0601050507300105': 'OCSP no check',
  '6086480186f8420101': 'Netscape certificate type',
  '6086480186f842010d': 'Netscape comment',
};

export interface Extension {
  /** The content of its object identifier, in hex. */
  readonly type: string;
  readonly isCritical: boolean;
  /** DER. */
  readonly value: Uint8Array;
}

export const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

export function readExtension(der: Uint8Array): Extension {
  const [type = der, ...rest] = elementsOf(der);
  const [flag] = rest;
  const isCritical = flag?.[0] === TAG.BOOLEAN && contentOf(flag)[0] !== 0;
  return { type: hexOf(contentOf(type)), isCritical, value: contentOf(rest.at(-1) ?? der) };
}

export function isCopied(der: Uint8Array): boolean {
  const { type } = readExtension(der);
  return Object.values(COPIED).some((each) => each === type);
}

export const extensionName = (type: string): string => OTHER_NAMES[type] ?? dottedOid(type);

/** True for an extension that keyferry neither copies nor leaves to the issuer. */
export const isForeign = (type: string): boolean =>
  !OF_ISSUER_OR_KEY.includes(type) && !Object.values(COPIED).some((each) => each === type);

/** Names the extensions that a CSR leaves out although they may say something about the subject. */
export function leftOutExtensions(extensions: readonly Uint8Array[]): readonly string[] {
  const names: string[] = [];
  for (const der of extensions) {
    const { type, isCritical } = readExtension(der);
    if (!isForeign(type)) continue;
    const name = extensionName(type);
    names.push(isCritical ? `${name} (critical)` : name);
  }
  return names;
}

/** Turns the content of an object identifier (hex) into a text such as 2.5.29.30 (X.690 §8.19). */
export function dottedOid(content: string): string {
  const numbers: bigint[] = [];
  let number = 0n;
  for (const byte of Buffer.from(content, 'hex')) {
    number = number * 128n + BigInt(byte & 0x7f);
    if (byte >= 0x80) continue;
    numbers.push(number);
    number = 0n;
  }
  const [first = 0n, ...rest] = numbers;
  const top = first < 80n ? first / 40n : 2n;
  return [top, first - top * 40n, ...rest].join('.');
}
