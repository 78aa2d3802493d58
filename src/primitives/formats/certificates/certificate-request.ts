/**
 * Builds certificate signing requests (PKCS#10, RFC 2986). The private key signs them inside its device, so this file
 * only puts together the bytes around the signature. The subject and the extensions come from the certificate of an
 * older key, or from text.
 */
import { constants, createPublicKey, verify } from 'node:crypto';
import { isIP } from 'node:net';
import { contentOf, derElement, derInteger, elementsOf, TAG } from '../../encoding/der.ts';
import { pemBlock } from '../../encoding/pem.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import type { KeyAttributes } from '../../keys/key-record.ts';
import { certificateFields } from './certificate-fields.ts';
import { COPIED, isCopied } from './extensions.ts';
import { nameFromText } from './name-text.ts';
import { extension, hex, isPssAlgorithm, oid, type Signature, usageExtension, withSignature } from './x509-parts.ts';

/** Says for whom the new certificate is requested, and what it should allow. */
export interface RequestedIdentity {
  /** An X.501 name, DER. */
  readonly subject: Uint8Array;
  /** DER of each extension. */
  readonly extensions: readonly Uint8Array[];
}

/**
 * Asks for a certificate like this one. Extensions that only the authority can know, such as its own key, are left out.
 */
export function identityOf(certificate: Uint8Array): RequestedIdentity {
  const { subject, extensions } = certificateFields(certificate);
  return { subject, extensions: extensions.filter(isCopied) };
}

interface IdentityText {
  /** An X.500 name as people write it (RFC 4514), for example `CN=shop, O=Example, C=CH`. */
  readonly subject: string;
  /** Host names, IP addresses, e-mail addresses and URIs, separated by commas. */
  readonly names: string;
  /** Replaces `{label}` in both texts. */
  readonly label: string;
  /** The uses that the private key allows. */
  readonly attributes: KeyAttributes;
  readonly isRsa: boolean;
}

/** Throws `argument-invalid` if a text is not in the right form. */
export function identityFromText({ subject, names, label, attributes, isRsa }: IdentityText): RequestedIdentity {
  const withLabel = (text: string): string => text.replaceAll('{label}', () => label);
  const alternativeNames = names
    .split(',')
    .map((name) => withLabel(name.trim()))
    .filter(Boolean)
    .map(generalName);
  return {
    subject: nameFromText(subject, label),
    extensions: [
      usageExtension(attributes, isRsa),
      ...(alternativeNames.length === 0
        ? []
        : [extension(COPIED['alternative names'], derElement(TAG.SEQUENCE, ...alternativeNames))]),
    ],
  };
}

/** Tags of GeneralName (RFC 5280 §4.2.1.6). */
export const NAME_TAGS = { email: 0x81, dns: 0x82, uri: 0x86, ip: 0x87 } as const;

/** The kind of a name shows in its form. A prefix as in openssl's configuration, such as `DNS:`, is accepted. */
function generalName(text: string): Uint8Array {
  const name = text.replace(/^(DNS|IP|email|URI):/i, '');
  if (isIP(name) !== 0) return derElement(NAME_TAGS.ip, addressBytes(name));
  const kind = name.includes('://') ? 'uri' : name.includes('@') ? 'email' : 'dns';
  const form = {
    uri: /^[a-z][a-z0-9+.-]*:\/\/[!-~]+$/i,
    email: /^[!-~]+@[a-z0-9.-]+$/i,
    dns: /^(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*$/i,
  };
  if (!form[kind].test(name)) {
    const message = `"${text}" is not a host name, IP address, e-mail address or URI; separate several names with commas`;
    throw new KeyferryError('argument-invalid', message);
  }
  return derElement(NAME_TAGS[kind], Buffer.from(name, 'latin1'));
}

function addressBytes(address: string): Uint8Array {
  if (isIP(address) === 4) return Uint8Array.from(address.split('.').map(Number));
  // The URL parser writes an IPv4 address at the end of an IPv6 address as two groups.
  const [start = '', end] = new URL(`http://[${address}]`).hostname.slice(1, -1).split('::');
  const groups = (text = ''): string[] => (text === '' ? [] : text.split(':'));
  const zeros = Array<string>(8 - groups(start).length - groups(end).length).fill('0');
  const all = end === undefined ? groups(start) : [...groups(start), ...zeros, ...groups(end)];
  return hex(all.map((group) => group.padStart(4, '0')).join(''));
}

/** The attribute of a CSR that carries the extensions (RFC 2985 §5.4.2). */
const EXTENSION_REQUEST = '2a864886f70d01090e';

/** Returns CertificationRequestInfo (DER), which the private key has to sign. `spki` is its public key. */
export function requestToSign({ subject, extensions }: RequestedIdentity, spki: Uint8Array): Uint8Array {
  const attribute = [oid(EXTENSION_REQUEST), derElement(TAG.SET, derElement(TAG.SEQUENCE, ...extensions))];
  const attributes = extensions.length === 0 ? [] : [derElement(TAG.SEQUENCE, ...attribute)];
  return derElement(TAG.SEQUENCE, derInteger(Uint8Array.of(0)), subject, spki, derElement(0xa0, ...attributes));
}

/** Returns the whole request (PEM). */
export const signedRequest = (toSign: Uint8Array, signed: Signature): string =>
  pemBlock(LABEL, withSignature(toSign, signed));

const LABEL = 'CERTIFICATE REQUEST';

function partsOfRequest(pem: string): readonly Uint8Array[] {
  const [, body] = pem.split(`-----BEGIN ${LABEL}-----`);
  const der = Buffer.from(body?.split(`-----END ${LABEL}-----`)[0] ?? '', 'base64');
  return der.length === 0 ? [] : elementsOf(der);
}

/** Returns the public key (SPKI, DER) of a request, or null if the text is not a request. */
export function spkiOfRequest(pem: string): Uint8Array | null {
  const [toSign] = partsOfRequest(pem);
  return toSign === undefined ? null : (elementsOf(toSign)[2] ?? null);
}

export interface RequestInfo extends RequestedIdentity {
  readonly spki: Uint8Array;
}

/** Reverses `requestToSign`. */
export function readRequestInfo(info: Uint8Array): RequestInfo {
  const [, subject = info, spki = info, attributes] = elementsOf(info);
  const extensions: Uint8Array[] = [];
  for (const attribute of attributes === undefined ? [] : elementsOf(attributes)) {
    const [type = attribute, values = attribute] = elementsOf(attribute);
    if (Buffer.compare(type, oid(EXTENSION_REQUEST)) === 0) extensions.push(...elementsOf(values).flatMap(elementsOf));
  }
  return { subject, spki, extensions };
}

/** Returns CertificationRequestInfo (DER), or null unless the key in the request has signed it. */
export function verifiedRequestInfo(pem: string): Uint8Array | null {
  const [info, algorithm, signature] = partsOfRequest(pem);
  if (info === undefined || algorithm === undefined || signature === undefined) return null;
  try {
    const key = createPublicKey({ key: Buffer.from(readRequestInfo(info).spki), format: 'der', type: 'spki' });
    const hashes = key.asymmetricKeyType === 'ed25519' ? [null] : ['sha256', 'sha384', 'sha512'];
    const padding = isPssAlgorithm(algorithm) ? constants.RSA_PKCS1_PSS_PADDING : undefined;
    return hashes.some((hash) => verify(hash, info, { key, padding }, contentOf(signature).subarray(1))) ? info : null;
  } catch {
    // Node.js throws for a malformed key or signature.
    return null;
  }
}
