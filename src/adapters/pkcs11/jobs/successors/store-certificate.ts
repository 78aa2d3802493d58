/**
 * store-certificate stores a certificate from a file beside its private key, so that applications find both under one
 * id. The key is found by the public key of the certificate. Certificates of its issuers in the same file are stored
 * too. A root is stored only in a migration whose old device has the root of the old chain. No certificate gets a trust
 * flag, because trust is a decision about the applications of the new device.
 */
import { createHash, type X509Certificate } from 'node:crypto';
import type { Finding } from '../../../../device/adapter.ts';
import { ABSENT, applied, block, done, routineNote } from '../../../../device/kit/action.ts';
import { STORE_CERTIFICATE } from '../../../../device/kit/successor-contract.ts';
import {
  certificateIn,
  chainFindings,
  dayOf,
  type KeyCertificate,
  staysInFile,
  subjectOf,
} from '../../../../device/kit/successors/certificate-file.ts';
import { readInheritance } from '../../../../device/returned-certificates.ts';
import { contentOf, elementsOf } from '../../../../primitives/encoding/der.ts';
import { certificateFields } from '../../../../primitives/formats/certificates/certificate-fields.ts';
import { inWords, labelHex } from '../../../../primitives/keys/key-record.ts';
import { imported } from '../../actions/certificates.ts';
import {
  allCertificates,
  certificateName,
  createCertificate,
  digestOf,
  inTurn,
  isOnToken,
  issuersOnToken,
} from '../../objects/certificates.ts';
import type { KeyFacts } from '../../objects/key-facts.ts';
import { privateKeyOf } from '../../objects/public-half.ts';
import { certificateRefusal } from '../../probes/certificate-probe.ts';
import { pkcs11Action, type Token } from '../../token.ts';

/** Returns the certificate to store, or the reason why the device cannot have it. Throws CryptokiError. */
async function certificateFor(token: Token, file: string, like?: string): Promise<KeyCertificate<KeyFacts> | string> {
  const found = await certificateIn(file, token.name, (spki) => privateKeyOf(token, spki), like);
  return typeof found !== 'string' && found.key.id === ''
    ? `the ${inWords(found.key)} has no id, so applications could not find its certificate`
    : found;
}

async function requireCertificate(token: Token, file: string, like?: string): Promise<KeyCertificate<KeyFacts>> {
  const result = await token.guard('reading', `look for the key of ${file}`, () => certificateFor(token, file, like));
  if (typeof result === 'string') throw token.fail('argument-invalid', `${file}: ${result}.`);
  return result;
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

/** An issuer that the old device has too keeps its label. */
function issuerLabel(issuer: X509Certificate, like: string | undefined): string {
  const old = readInheritance(like)?.issuers.find(({ der }) => der === issuer.raw.toString('base64'));
  return old?.label || labelHex(subjectOf(issuer));
}

async function hasAll(token: Token, issuers: readonly X509Certificate[]): Promise<boolean> {
  for (const { raw } of issuers) if (!(await isOnToken(token, { der: raw, label: '' }))) return false;
  return true;
}

async function storageBlocks(token: Token): Promise<readonly Finding[]> {
  const refusal = await certificateRefusal(token);
  return refusal === null ? [] : [staysInFile(refusal)];
}

export const storeCertificate = pkcs11Action({
  spec: {
    ...STORE_CERTIFICATE,
    undo: [{ action: 'delete-certificates', argument: 'imported', output: 'imported' }],
  },
  async preview(token, { path: file, like }) {
    if (file === undefined)
      return await token.guard('reading', 'test the storage of certificates', () => storageBlocks(token));
    return await token.guard('reading', `look for the key of ${file}`, async () => {
      const result = await certificateFor(token, file, like);
      if (typeof result === 'string') return [block(result)];
      const { certificate, key, issuers } = result;
      const isStored = await isOn(token, digestOf({ der: certificate.raw }), key.id);
      // In a migration, people can complete the chain of a stored certificate.
      if (isStored && (!like || (await hasAll(token, issuers))))
        return [{ level: 'duplicate', reason: `the ${inWords(key)} already has this certificate` }];
      const blocks = await storageBlocks(token);
      if (blocks.length > 0) return blocks;
      const many = issuers.length === 1 ? '1 certificate of an issuer' : `${issuers.length} certificates of issuers`;
      const also = issuers.length === 0 ? '' : `, with ${many}`;
      const top = { der: (issuers.at(-1) ?? certificate).raw, label: '' };
      const gap = (await issuersOnToken(token, top)).length > 0 ? [] : chainFindings(result);
      return [routineNote(`belongs to the ${inWords(key)}, valid until ${dayOf(certificate)}${also}`), ...gap];
    });
  },
  /**
   * The intent names the key and its certificate, and says whether the certificate was there before, because then it
   * must never be deleted.
   */
  async expect(token, { args }) {
    const { certificate, key } = await requireCertificate(token, args.path, args.like);
    const digest = digestOf({ der: certificate.raw });
    const isThere = await isOn(token, digest, key.id);
    return {
      expectation: { kind: 'named', name: certificateName(key.id, digest), count: isThere ? 1 : 0 },
      already: null,
    };
  },
  perform: (token, { args }) =>
    inTurn(token, async () => {
      const { certificate, key, issuers, label = key.label } = await requireCertificate(token, args.path, args.like);
      const digest = digestOf({ der: certificate.raw });
      return await token.guard('changing', `store the certificate of the ${inWords(key)}`, async () => {
        // The certificate of the key comes last. If it is there after a crash, nothing is missing.
        for (const issuer of issuers.toReversed()) {
          if (await isOn(token, digestOf({ der: issuer.raw }))) continue;
          await createCertificate(token, { der: issuer.raw, label: issuerLabel(issuer, args.like) }, ownId(issuer));
        }
        if (await isOn(token, digest, key.id)) return done({});
        const shown = await createCertificate(token, { der: certificate.raw, label }, key.id);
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
