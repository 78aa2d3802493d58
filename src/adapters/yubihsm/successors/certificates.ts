/**
 * request-certificate lets a key sign its CSR. store-certificate stores the answer under the id of its key. An id has
 * room for one certificate, so those of the issuers stay in the file, and no certificate is ever replaced.
 */
import { createHash } from 'node:crypto';
import type { Finding } from '../../../device/adapter.ts';
import { ABSENT, applied, block, blocks, done, note } from '../../../device/kit/action.ts';
import { STORE_CERTIFICATE } from '../../../device/kit/successor-contract.ts';
import {
  certificateIn,
  dayOf,
  type KeyCertificate,
  staysInFile,
} from '../../../device/kit/successors/certificate-file.ts';
import { requestCertificateBy } from '../../../device/kit/successors/request-certificate.ts';
import { type KeyRef, labelText } from '../../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../../primitives/keys/public-key.ts';
import { exportable, inWords } from '../actions/new-object.ts';
import { longestContent } from '../actions/opaque.ts';
import { signEcdsa, signEddsa, signPkcs1 } from '../commands/keys.ts';
import { putOpaque } from '../commands/objects.ts';
import { certificatesOf, X509 } from '../objects/certificates.ts';
import { spkiOf } from '../objects/fingerprints.ts';
import { attributesOf, type HsmObject, kindOf, labelHexOf, objectInWords } from '../objects/key-model.ts';
import { locate } from '../objects/locate.ts';
import { giveName, keptName, nameReader } from '../objects/meta-objects.ts';
import { headerOf, type ObjectRequest, requestProblems, sessionLacks } from '../objects/request-checks.ts';
import { rightsFromText } from '../objects/rights.ts';
import { LABEL_BYTES } from '../wire/bytes.ts';
import { capabilityMask, hasCapability } from '../wire/capabilities.ts';
import { idHex } from '../wire/object-names.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';
import { BY_HAND } from './successor-object.ts';

/** Returns the capability and the command with which a key of this type signs a CSR. */
function signerOf(type: string) {
  if (type === 'rsa') return ['sign-pkcs', signPkcs1] as const;
  return type === 'ec' ? (['sign-ecdsa', signEcdsa] as const) : (['sign-eddsa', signEddsa] as const);
}

function signingRefusal(hsm: YubiHsm, { locator, record }: KeyRef): string | null {
  const [capability] = signerOf(locator.type);
  const old = rightsFromText(record?.rights);
  if (old !== undefined && !hasCapability(old.capabilities, capability))
    return `lacks ${capability}, so its successor could not sign a CSR; ${BY_HAND}`;
  const lacking = sessionLacks(hsm, capability);
  return lacking && `${lacking}, so the successor could not sign its CSR`;
}

export const requestCertificate = requestCertificateBy<YubiHsm>({
  async keyOf(hsm, ref) {
    const key = await locate(hsm, ref);
    const { info } = key;
    const { type } = kindOf(info);
    return {
      label: labelText(labelHexOf(info)) ?? '',
      attributes: attributesOf(key),
      spki: await spkiOf(hsm, key),
      isCertified: async () => (await certificatesOf(hsm, key)).length > 0,
      sign(message, hash) {
        const data = type === 'other' ? message : createHash(hash).update(message).digest();
        return hsm.call(signerOf(type)[1], { id: info.id, data }, `sign a CSR with the ${objectInWords(info)}`);
      },
    };
  },
  refusal: signingRefusal,
});

/** The SHA-256 of each public key that was read, by id and sequence. It saves calls, and a match is read again. */
const publicKeys = new WeakMap<YubiHsm, Map<string, string>>();

async function keyWith(hsm: YubiHsm, spki: Uint8Array): Promise<HsmObject | null> {
  const [known, wanted] = [publicKeys.get(hsm) ?? new Map<string, string>(), spkiSha256(spki)];
  publicKeys.set(hsm, known);
  for (const listed of await hsm.list({ type: OBJECT_TYPE['asymmetric-key'] })) {
    const name = `${listed.id}/${listed.sequence}`;
    const info = (known.get(name) ?? wanted) === wanted ? await hsm.info(listed) : null;
    if (info === null) continue;
    const key = { info, isHalf: false };
    known.set(name, spkiSha256(await spkiOf(hsm, key)));
    if (known.get(name) === wanted) return key;
  }
  return null;
}

type Found = KeyCertificate<HsmObject>;

const foundIn = (hsm: YubiHsm, path: string, like?: string): Promise<Found | string> =>
  certificateIn(path, hsm.name, (spki) => keyWith(hsm, spki), like);

/** The label of the old certificate may be too long for this device. */
const labelFor = ({ key, label }: Found): string =>
  label !== undefined && label.length / 2 <= LABEL_BYTES ? label : labelHexOf(key.info);

/** Whoever sees the key sees its certificate, and a backup of the key can take it too. */
const requestFor = (key: HsmObject, label: string): ObjectRequest => ({
  type: OBJECT_TYPE.opaque,
  algorithm: X509,
  label,
  domains: key.info.domains,
  capabilities: capabilityMask(['get-opaque']) | exportable(attributesOf(key).extractable),
});

const lackingRights = (hsm: YubiHsm): string | null => sessionLacks(hsm, 'put-opaque', 'get-opaque');

async function isStored(hsm: YubiHsm, { key, certificate }: Found): Promise<boolean> {
  return (await certificatesOf(hsm, key)).some(({ der }) => certificate.raw.equals(der));
}

/** A note says that the certificate will be stored. */
async function findingFor(hsm: YubiHsm, found: Found): Promise<Finding> {
  const { key, certificate, issuers } = found;
  const label = labelFor(found);
  const what = `the ${objectInWords(key.info)}`;
  const stored = await certificatesOf(hsm, key);
  const isThere = stored.some(({ der }) => certificate.raw.equals(der));
  if (isThere || stored.some(({ id }) => id === idHex(key.info.id))) {
    const which = isThere ? 'this certificate' : 'another certificate, which keyferry does not replace';
    return { level: 'duplicate', reason: `${what} already has ${which}` };
  }
  const [bytes, limit] = [certificate.raw.length, longestContent(hsm)];
  if (bytes > limit) return staysInFile(`the certificate has ${bytes} bytes, and ${hsm.name} stores ${limit} at most`);
  const [problem] = blocks(lackingRights(hsm), ...requestProblems(hsm, requestFor(key, label)));
  if (problem !== undefined) return problem;
  const other = await hsm.info({ id: key.info.id, type: OBJECT_TYPE.opaque });
  if (other !== null)
    return block(
      `the ${objectInWords(other)} on ${hsm.name} has the id of ${what}, but is not its certificate; delete that object, or store it under another id`,
    );
  const rest = issuers.length === 0 ? '' : '; the certificates of its issuers stay in the file';
  const renaming = (found.label ?? label) === label ? '' : '; a meta object keeps its old label, which is too long';
  return note(`belongs to ${what}, valid until ${dayOf(certificate)}${rest}${renaming}`);
}

/** Applications pair a certificate with its key by the CKA_ID, and Java takes the alias from its CKA_LABEL. */
async function nameCertificate(hsm: YubiHsm, found: Found): Promise<void> {
  const { id } = (await nameReader(hsm))(found.key.info) ?? {};
  const name = keptName({ id, label: found.label === labelFor(found) ? undefined : found.label });
  const info = name && (await hsm.info({ id: found.key.info.id, type: OBJECT_TYPE.opaque }));
  if (info) await giveName(hsm, info, name);
}

const imported = ({ key }: Found) => ({ imported: { id: idHex(key.info.id) } });

export const storeCertificate = yubihsmAction({
  spec: {
    ...STORE_CERTIFICATE,
    summary: 'Store a certificate as an opaque object with the id of its key. A rollback does not delete it',
    effect: 'change',
  },
  async preview(hsm, { path, like }) {
    if (path === undefined) return [];
    const found = await foundIn(hsm, path, like);
    return [typeof found === 'string' ? block(found) : await findingFor(hsm, found)];
  },
  async perform(hsm, { args: { path, like } }) {
    const found = await foundIn(hsm, path, like);
    if (typeof found === 'string') throw hsm.fail('argument-invalid', `${path}: ${found}.`);
    const { level, reason } = await findingFor(hsm, found);
    if (level === 'duplicate') return done({});
    if (level !== 'note') throw hsm.fail('argument-invalid', `${path}: ${reason}.`);
    const { id } = found.key.info;
    const request = { ...headerOf(requestFor(found.key, labelFor(found)), id), data: found.certificate.raw };
    await hsm.call(putOpaque, request, inWords('put', { type: OBJECT_TYPE.opaque, id }));
    await hsm.checking(() => nameCertificate(hsm, found));
    const message = `${hsm.name} does not show the certificate that keyferry has stored from ${path}.`;
    const isShown = await hsm.checking(() => isStored(hsm, found));
    return done(imported(found), isShown ? [] : [{ code: 'verification-failed', message }]);
  },
  async reconcile(hsm, { args: { path, like }, wasAnswered }) {
    const found = await foundIn(hsm, path);
    if (typeof found === 'string' || !(await isStored(hsm, found))) return ABSENT;
    const named = wasAnswered ? null : await foundIn(hsm, path, like);
    if (named !== null && typeof named !== 'string') await nameCertificate(hsm, named);
    return applied(done(imported(found)));
  },
});
