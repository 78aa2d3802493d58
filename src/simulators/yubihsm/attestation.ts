/**
 * The certificates of a simulated YubiHSM: its identity, and the attestation of its keys. Certificate extensions name
 * the firmware, the serial number and the attested object (docs.yubico.com, YubiHSM OIDs). The root that issued the
 * device's certificate belongs to this simulator, and its private key is not kept.
 */
import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import { ByteWriter } from '../../adapters/yubihsm/wire/bytes.ts';
import type { FirmwareVersion } from '../../adapters/yubihsm/wire/frame.ts';
import { derElement, derInteger, elementsOf, TAG } from '../../primitives/encoding/der.ts';
import { newKeyPair } from '../../primitives/keys/new-key-pair.ts';
import { type Extension, issueCertificate, nameOf, validityOf } from '../issue-certificate.ts';
import type { DeviceIdentity, StoredObject } from './device-state.ts';

/** Both parts are DER. */
export interface TemplateParts {
  readonly subject: Uint8Array;
  readonly validity: Uint8Array;
}

/** Reads the parts of the issuer's certificate that an attestation copies. Null if the bytes are not a certificate. */
export function readTemplate(certificate: Uint8Array): TemplateParts | null {
  if (!isCertificate(certificate)) return null;
  const [body = certificate] = elementsOf(certificate);
  const parts = elementsOf(body);
  // The order is: optional version, serial number, algorithm, issuer, validity, subject.
  const start = parts[0]?.[0] === VERSION ? 1 : 0;
  const [validity, subject] = [parts[start + 3], parts[start + 4]];
  if (validity === undefined || subject === undefined) return null;
  return elementsOf(subject).length > 0 ? { validity, subject } : null;
}

const VERSION = 0xa0;

/** Node.js also reads PEM and ignores bytes after a certificate. The device does neither. */
function isCertificate(bytes: Uint8Array): boolean {
  try {
    return Buffer.compare(new X509Certificate(bytes).raw, bytes) === 0;
  } catch {
    return false;
  }
}

const ORGANIZATION = 'keyferry simulator - not a vendor certificate';
/** Contents of object identifiers, in hex: 1.3.6.1.4.1.41482.4 of Yubico, and basicConstraints. */
const ARC = '2b0601040182c40a04';
const BASIC_CONSTRAINTS = '551d13';
const VALIDITY = validityOf(new Date('2020-01-01T00:00:00Z'), new Date('2049-12-31T23:59:59Z'));

const bits = (bytes: Uint8Array): Uint8Array => derElement(TAG.BIT_STRING, Uint8Array.of(0), bytes);

const newKey = (): KeyObject => newKeyPair({ namedCurve: 'prime256v1' }).privateKey;
const pkcs8 = (key: KeyObject): Uint8Array => new Uint8Array(key.export({ type: 'pkcs8', format: 'der' }));

export const keyFromPkcs8 = (der: Uint8Array): KeyObject =>
  createPrivateKey({ key: Buffer.from(der), type: 'pkcs8', format: 'der' });

const deviceExtensions = (firmware: FirmwareVersion, serial: number): readonly Extension[] => [
  {
    oid: `${ARC}01`,
    value: derElement(TAG.OCTET_STRING, Uint8Array.of(firmware.major, firmware.minor, firmware.patch)),
  },
  { oid: `${ARC}02`, value: derInteger(new ByteWriter().u32(serial).toBytes()) },
];

export function makeIdentity(serial: number, firmware: FirmwareVersion): DeviceIdentity {
  const [root, attestation, authentication] = [newKey(), newKey(), newKey()];
  const rootName = nameOf('keyferry simulator YubiHSM root', ORGANIZATION);
  const authority: Extension = {
    oid: BASIC_CONSTRAINTS,
    value: derElement(TAG.SEQUENCE, derElement(TAG.BOOLEAN, Uint8Array.of(0xff))),
  };
  const issue = (subject: Uint8Array, key: KeyObject, extensions: readonly Extension[]): Uint8Array =>
    issueCertificate({
      ...{ subject, validity: VALIDITY, extensions: [authority, ...extensions] },
      issuer: rootName,
      publicKey: createPublicKey(key),
      signingKey: root,
    });
  return {
    serial,
    authenticationKey: pkcs8(authentication),
    attestationKey: pkcs8(attestation),
    attestationCertificate: issue(
      nameOf(`YubiHSM Attestation (${serial})`, ORGANIZATION),
      attestation,
      deviceExtensions(firmware, serial),
    ),
    attestationRoot: issue(rootName, root, []),
  };
}

export interface AttestationRequest {
  readonly object: StoredObject;
  readonly publicKey: KeyObject;
  readonly template: TemplateParts;
  readonly signingKey: KeyObject;
  readonly firmware: FirmwareVersion;
  readonly serial: number;
}

/**
 * Returns the attestation certificate in DER. Its issuer and its dates come from the certificate of the attesting key.
 */
export function attest(request: AttestationRequest): Uint8Array {
  const { object, template, firmware, serial } = request;
  const writer = (): ByteWriter => new ByteWriter();
  const about: readonly Extension[] = [
    { oid: `${ARC}03`, value: bits(Uint8Array.of(object.origin)) },
    { oid: `${ARC}04`, value: bits(writer().u16(object.domains).toBytes()) },
    { oid: `${ARC}05`, value: bits(writer().u64(object.capabilities).toBytes()) },
    { oid: `${ARC}06`, value: derInteger(writer().u16(object.id).toBytes()) },
    { oid: `${ARC}09`, value: derElement(TAG.UTF8_STRING, object.label) },
  ];
  return issueCertificate({
    subject: nameOf(`YubiHSM Attestation id 0x${object.id.toString(16).padStart(4, '0')}`),
    issuer: template.subject,
    validity: template.validity,
    publicKey: request.publicKey,
    extensions: [...deviceExtensions(firmware, serial), ...about],
    signingKey: request.signingKey,
  });
}
