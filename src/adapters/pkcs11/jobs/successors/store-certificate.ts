/**
 * store-certificate stores a certificate from a file beside its private key, so that applications find both under one
 * id. The key is found by the public key of the certificate. Certificates of its issuers in the same file are stored
 * too, except roots, which everybody must get from a trusted place.
 */
import { createHash, X509Certificate } from 'node:crypto';
import type { Finding } from '../../../../device/adapter.ts';
import { ABSENT, applied, block, done, note } from '../../../../device/kit/action.ts';
import { permanent } from '../../../../device/kit/arguments.ts';
import { contentOf, elementsOf } from '../../../../encoding/der.ts';
import { KeyferryError } from '../../../../errors/keyferry-error.ts';
import { certificateFields } from '../../../../formats/certificates/certificate-fields.ts';
import { certificatesOfPkcs7 } from '../../../../formats/certificates/pkcs7.ts';
import { labelHex } from '../../../../keys/key-record.ts';
import { object, path, required } from '../../../../schema/shape.ts';
import { pemFrom, readRegularFile } from '../../../../storage/read-file.ts';
import { imported } from '../../actions/certificates.ts';
import {
  allCertificates,
  certificateName,
  createCertificate,
  digestOf,
  inTurn,
  nameIn,
} from '../../objects/certificates.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { inWords } from '../../objects/locate.ts';
import { privateKeyOf } from '../../objects/public-half.ts';
import { certificateRefusal } from '../../probes/certificate-probe.ts';
import { pkcs11Action, type Token } from '../../token.ts';

interface KeyCertificate {
  readonly certificate: X509Certificate;
  readonly key: KeyFacts;
  /** The chain above the certificate, as far as the file has it. Without the root. */
  readonly issuers: readonly X509Certificate[];
}

/** Throws `file-unreadable` if the file has no certificate. */
function certificatesIn(file: string): X509Certificate[] {
  const fail = (why: string, cause?: unknown) =>
    new KeyferryError('file-unreadable', `${file} ${why}`, { scope: 'item', cause });
  let content: Buffer;
  try {
    content = readRegularFile(file);
  } catch (error) {
    throw fail(`cannot be read: ${error instanceof Error ? error.message : String(error)}`, error);
  }
  const text = pemFrom(content);
  const blocks = [...text.matchAll(/-----BEGIN (?:CERTIFICATE|PKCS7)-----(.*?)-----END/gs)];
  try {
    const all = blocks.flatMap(([, body = '']) => {
      const der = Buffer.from(body, 'base64');
      return (certificatesOfPkcs7(der) ?? [der]).map((each) => new X509Certificate(each));
    });
    // The certificate of the key is often there twice: alone, and at the beginning of its chain.
    const certificates = [...new Map(all.map((each) => [each.fingerprint256, each])).values()];
    if (certificates.length > 0) return certificates;
  } catch (error) {
    throw fail('has no readable certificate', error);
  }
  if (text.includes('CERTIFICATE REQUEST'))
    throw fail(
      'is a certificate signing request (CSR); send it to the certificate authority, and store the certificate that you get',
    );
  throw fail('has no readable certificate');
}

const hasExpired = ({ validTo }: X509Certificate): boolean => Date.parse(validTo) < Date.now();

/** Sorts the newest valid certificate first. Two that were issued in the same second differ in their end. */
const byAge = (a: X509Certificate, b: X509Certificate): number =>
  Number(hasExpired(a)) - Number(hasExpired(b)) ||
  Date.parse(b.validFrom) - Date.parse(a.validFrom) ||
  Date.parse(b.validTo) - Date.parse(a.validTo);

/** Returns the certificate to store, or the reason why the device cannot have it. Throws CryptokiError. */
async function certificateIn(token: Token, file: string): Promise<KeyCertificate | string> {
  const all = certificatesIn(file);
  const matches = new Map<string, Pick<KeyCertificate, 'certificate' | 'key'>>();
  // If a key has several certificates, the newest one has renewed the others.
  for (const certificate of all.toSorted(byAge)) {
    const spki = certificateFields(certificate.raw).publicKey;
    const name = Buffer.from(spki).toString('hex');
    const key = matches.has(name) ? null : await privateKeyOf(token, spki);
    if (key !== null) matches.set(name, { certificate, key });
  }
  const [match, other] = matches.values();
  const [first] = all;
  if (match === undefined)
    return `no private key on ${token.name} belongs to the certificate of ${first === undefined ? 'nobody' : subjectOf(first)}; remove this file from the folder, and have the current CSR signed instead`;
  if (other !== undefined)
    return `has certificates of ${matches.size} keys on ${token.name}; write each into a file of its own`;
  const { certificate, key } = match;
  if (key.id === '') return `the ${inWords(key)} has no id, so applications could not find its certificate`;
  if (hasExpired(certificate)) return `the certificate of ${subjectOf(certificate)} expired on ${dayOf(certificate)}`;
  return { ...match, issuers: issuersOf(certificate, all) };
}

async function requireCertificate(token: Token, file: string): Promise<KeyCertificate> {
  const result = await token.guard('reading', `look for the key of ${file}`, () => certificateIn(token, file));
  if (typeof result === 'string') throw token.fail('argument-invalid', `${file}: ${result}.`);
  return result;
}

const subjectOf = ({ raw }: X509Certificate): string => nameIn({ der: raw });
const dayOf = ({ validTo }: X509Certificate): string => new Date(validTo).toISOString().slice(0, 10);

/** Each issuer must have signed the certificate before it. */
function issuersOf(certificate: X509Certificate, all: readonly X509Certificate[]): X509Certificate[] {
  const issuer = all.find(
    (each) =>
      each.fingerprint256 !== certificate.fingerprint256 &&
      certificate.checkIssued(each) &&
      certificate.verify(each.publicKey),
  );
  if (issuer === undefined || issuer.checkIssued(issuer)) return [];
  return [
    issuer,
    ...issuersOf(
      issuer,
      all.filter((each) => each !== certificate),
    ),
  ];
}

async function isOn(token: Token, digest: string, id?: string): Promise<boolean> {
  const certificates = await allCertificates(token);
  const candidates = id === undefined ? [...certificates.values()].flat() : (certificates.get(id) ?? []);
  return candidates.some((certificate) => digestOf(certificate) === digest);
}

/**
 * The key identifier of RFC 5280 §4.2.1.2: the SHA-1 digest of the public key. Other programs give certificates of
 * issuers the same id.
 */
function ownId({ raw }: X509Certificate): string {
  const [, bits = new Uint8Array(0)] = elementsOf(certificateFields(raw).publicKey);
  return createHash('sha1').update(contentOf(bits).subarray(1)).digest('hex');
}

async function storageBlocks(token: Token): Promise<readonly Finding[]> {
  const refusal = await certificateRefusal(token);
  return refusal === null ? [] : [block(`${refusal}; give the file to your applications instead`)];
}

export const storeCertificate = pkcs11Action({
  spec: {
    name: 'store-certificate',
    summary: 'Store a certificate beside the private key that it belongs to',
    effect: 'create',
    establishes: 'certificate',
    role: { kind: 'certify' },
    input: object({
      path: required(
        path('A file with the certificate, in PEM or DER. It may also have the certificates of the issuers'),
      ),
    }),
    outputs: {
      imported: permanent('map', 'The certificate of the key. Absent if the device already had it'),
    },
    undo: [{ action: 'delete-certificates', argument: 'imported', output: 'imported' }],
  },
  async preview(token, { path: file }) {
    if (file === undefined)
      return await token.guard('reading', 'test the storage of certificates', () => storageBlocks(token));
    return await token.guard('reading', `look for the key of ${file}`, async () => {
      const result = await certificateIn(token, file);
      if (typeof result === 'string') return [block(result)];
      const { certificate, key, issuers } = result;
      if (await isOn(token, digestOf({ der: certificate.raw }), key.id))
        return [{ level: 'duplicate', reason: `the ${inWords(key)} already has this certificate` }];
      const blocks = await storageBlocks(token);
      if (blocks.length > 0) return blocks;
      const many = issuers.length === 1 ? '1 certificate of an issuer' : `${issuers.length} certificates of issuers`;
      const also = issuers.length === 0 ? '' : `, with ${many}`;
      return [note(`belongs to the ${inWords(key)}, valid until ${dayOf(certificate)}${also}`)];
    });
  },
  /**
   * The intent names the key and its certificate, and says whether the certificate was there before, because then it
   * must never be deleted.
   */
  async expect(token, { args }) {
    const { certificate, key } = await requireCertificate(token, args.path);
    const digest = digestOf({ der: certificate.raw });
    const isThere = await isOn(token, digest, key.id);
    return {
      expectation: { kind: 'named', name: certificateName(key.id, digest), count: isThere ? 1 : 0 },
      already: null,
    };
  },
  perform: (token, { args }) =>
    inTurn(token, async () => {
      const { certificate, key, issuers } = await requireCertificate(token, args.path);
      const digest = digestOf({ der: certificate.raw });
      return await token.guard('changing', `store the certificate of the ${inWords(key)}`, async () => {
        // The certificate of the key comes last. If it is there after a crash, nothing is missing.
        for (const issuer of issuers.toReversed()) {
          if (await isOn(token, digestOf({ der: issuer.raw }))) continue;
          await createCertificate(token, { der: issuer.raw, label: labelHex(subjectOf(issuer)) }, ownId(issuer));
        }
        if (await isOn(token, digest, key.id)) return done({});
        const shown = await createCertificate(token, { der: certificate.raw, label: key.label }, key.id);
        const message = `${token.name} did not store the certificate in ${args.path} for the ${inWords(key)}, but another one.`;
        return {
          ...imported(key.id, [shown === null ? digest : digestOf(shown)]),
          violations: shown !== null && digestOf(shown) === digest ? [] : [{ code: 'verification-failed', message }],
        };
      });
    }),
  async reconcile(token, { expectation }) {
    if (expectation?.kind !== 'named') return ABSENT;
    const [id = '', digest = ''] = expectation.name.split('/');
    if (!(await token.guard('reading', 'look for the new certificate', () => isOn(token, digest, id)))) return ABSENT;
    return applied(imported(id, expectation.count === 0 ? [digest] : []));
  },
});
