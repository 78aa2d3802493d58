/**
 * Issues certificates for the random keys of a rehearsal. Each is like the real one, with the same subject, issuer,
 * serial number, dates and extensions, and with the public key of the random pair. keyferry checks that a certificate
 * belongs to its pair, so a copy of the real certificate would be refused.
 */

import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import { derElement, elementsOf, TAG } from '../primitives/encoding/der.ts';
import { certificateFields } from '../primitives/formats/certificates/certificate-fields.ts';
import { newKeyPair } from '../primitives/keys/new-key-pair.ts';
import { addTo } from '../primitives/lists-by-key.ts';
import { signedCertificate } from './issue-certificate.ts';

const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** Certificates of all devices, so that a certificate that is on two devices stays the same on both. */
export class TwinCertificates {
  readonly #bySubject = new Map<string, Uint8Array[]>();
  readonly #pairs: ReadonlyMap<string, Uint8Array>;
  /** Issuers get a new key when the first certificate that they have signed is issued. */
  readonly #issuerKeys = new Map<string, KeyObject>();
  readonly #issued = new Map<string, Uint8Array>();

  /**
   * `pairs` maps the real public keys (SPKI, DER, in hex) to the random private keys that stand for them (PKCS#8, DER).
   */
  constructor(originals: readonly Uint8Array[], pairs: ReadonlyMap<string, Uint8Array>) {
    this.#pairs = pairs;
    const different = [...new Map(originals.map((der) => [hexOf(der), der])).values()];
    for (const der of different) addTo(this.#bySubject, hexOf(certificateFields(der).subject), der);
    for (const der of different) this.#issue(der);
  }

  /** Returns the real certificate if no random key and no other new certificate needs another one. */
  certificateFor(der: Uint8Array): Uint8Array {
    return this.#issued.get(hexOf(der)) ?? der;
  }

  /** Null if nothing shows that the key of this certificate is replaced. */
  #keyOf(der: Uint8Array): KeyObject | null {
    const spki = hexOf(certificateFields(der).publicKey);
    const material = this.#pairs.get(spki);
    return material === undefined ? (this.#issuerKeys.get(spki) ?? null) : asPrivateKey(material);
  }

  #issue(der: Uint8Array): void {
    const key = this.#keyOf(der);
    if (key === null || this.#issued.has(hexOf(der))) return;
    // An entry without the new signature ends the recursion if two certificates name each other as issuers.
    this.#issued.set(hexOf(der), der);
    const signer = this.#signerOf(der);
    const issued = signedCertificate(signer, (algorithm) => withKey(der, createPublicKey(key), algorithm));
    this.#issued.set(hexOf(der), issued);
  }

  #signerOf(der: Uint8Array): KeyObject {
    const named = this.#bySubject.get(hexOf(certificateFields(der).issuer)) ?? [];
    const issuer = named.find((each) => hasSigned(each, der));
    if (issuer === undefined) return newSigner();
    const spki = hexOf(certificateFields(issuer).publicKey);
    if (this.#keyOf(issuer) === null) this.#issuerKeys.set(spki, newSigner());
    this.#issue(issuer);
    const key = this.#keyOf(issuer);
    return key !== null && ['rsa', 'ec'].includes(key.asymmetricKeyType ?? '') ? key : newSigner();
  }
}

/** Null for the unusable keys that stand for types which Node.js cannot generate. */
function asPrivateKey(material: Uint8Array): KeyObject | null {
  try {
    return createPrivateKey({ key: Buffer.from(material), format: 'der', type: 'pkcs8' });
  } catch {
    return null;
  }
}

const newSigner = (): KeyObject => newKeyPair({ namedCurve: 'P-256' }).privateKey;

function hasSigned(issuer: Uint8Array, der: Uint8Array): boolean {
  try {
    return new X509Certificate(der).verify(new X509Certificate(issuer).publicKey);
  } catch {
    return false;
  }
}

/** Returns TBSCertificate (DER, RFC 5280 §4.1) with another public key and signature algorithm. */
function withKey(der: Uint8Array, key: KeyObject, algorithm: Uint8Array): Uint8Array {
  const [tbs = der] = elementsOf(der);
  const { serial, publicKey } = certificateFields(der);
  const elements = elementsOf(tbs);
  const algorithmAt = elements.findIndex((element) => Buffer.compare(element, serial) === 0) + 1;
  return derElement(
    TAG.SEQUENCE,
    ...elements.map((element, index) => {
      if (index === algorithmAt) return algorithm;
      return Buffer.compare(element, publicKey) === 0 ? key.export({ format: 'der', type: 'spki' }) : element;
    }),
  );
}
