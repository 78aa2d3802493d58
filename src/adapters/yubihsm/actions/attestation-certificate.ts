/**
 * Reads the extensions of the device's attestation certificates: firmware and serial number of the device, and origin,
 * domains, capabilities, id and label of the key (docs.yubico.com, "YubiHSM 2 OIDs", arc 1.3.6.1.4.1.41482.4). Only the
 * X.509 extensions (RFC 5280 §4.1.2.9) are read here. node:crypto reads the rest and verifies the signature.
 */

import { contentOf, elementsOf, TAG } from '../../../primitives/encoding/der.ts';
import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';

export interface CertificateFacts {
  /** For example `2.4.1`. Every field is null if the certificate does not contain it. */
  readonly firmware: string | null;
  readonly serial: number | null;
  readonly origin: number | null;
  readonly domains: number | null;
  readonly capabilities: bigint | null;
  readonly id: number | null;
  readonly label: string | null;
}

/** The object identifier 1.3.6.1.4.1.41482.4 in DER. One more byte follows it. */
const ARC = '2b0601040182c40a04';

/** Returns null if the certificate contains a fact twice, because nobody could say which one counts. */
export function certificateFacts(certificate: Uint8Array): CertificateFacts | null {
  const facts = new Map<number, Uint8Array>();
  for (const extension of certificateFields(certificate).extensions) {
    const [oid, ...rest] = elementsOf(extension);
    const id = Buffer.from(oid === undefined ? [] : contentOf(oid));
    if (id.length !== ARC.length / 2 + 1 || !id.toString('hex').startsWith(ARC)) continue;
    // The last element is an OCTET STRING with the value (RFC 5280 §4.1). Before it there may be a flag.
    const value = contentOf(rest.at(-1) ?? Uint8Array.of());
    const number = id.at(-1) ?? 0;
    if (facts.has(number)) return null;
    // The first byte of a BIT STRING is the number of its unused bits.
    facts.set(number, value[0] === TAG.BIT_STRING ? contentOf(value).subarray(1) : contentOf(value));
  }
  const digits = (fact: number): string => Buffer.from(facts.get(fact) ?? []).toString('hex');
  const integer = (fact: number): bigint | null => (digits(fact) === '' ? null : BigInt(`0x${digits(fact)}`));
  const number = (fact: number): number | null => (digits(fact) === '' ? null : Number(integer(fact)));
  return {
    firmware: facts.get(1)?.join('.') ?? null,
    serial: number(2),
    origin: number(3),
    domains: number(4),
    capabilities: integer(5),
    id: number(6),
    label: facts.has(9) ? digits(9) : null,
  };
}
