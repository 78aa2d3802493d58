/** Builds the template of an X.509 certificate. */

import { certificateFields } from '../../../primitives/formats/certificates/certificate-fields.ts';
import type { Certificate } from '../../../primitives/formats/certificates/certificates.ts';
import { boolAttribute, bytesOf, ulongAttribute } from '../module/attribute-codec.ts';
import { CKA, CKO } from '../module/constants.ts';
import type { Attribute } from '../module/cryptoki.ts';

/** CKC_X_509, the value of CKA_CERTIFICATE_TYPE. */
const X_509 = 0;

export const X_509_TYPE = ulongAttribute(CKA.CERTIFICATE_TYPE, X_509);

const X_509_OBJECTS: readonly Attribute[] = [
  ulongAttribute(CKA.CLASS, CKO.CERTIFICATE),
  X_509_TYPE,
  boolAttribute(CKA.TOKEN, true),
];

export function certificateTemplate({ der, label }: Certificate, id: string): readonly Attribute[] {
  const { serial, issuer, subject } = certificateFields(der);
  return [
    ...X_509_OBJECTS,
    { type: CKA.ID, value: bytesOf(id) },
    { type: CKA.LABEL, value: bytesOf(label) },
    { type: CKA.SUBJECT, value: subject },
    // The standard makes these two optional, and NSS requires them.
    { type: CKA.ISSUER, value: issuer },
    { type: CKA.SERIAL_NUMBER, value: serial },
    { type: CKA.VALUE, value: der },
  ];
}
