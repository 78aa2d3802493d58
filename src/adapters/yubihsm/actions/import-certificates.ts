/**
 * import-certificates copies the certificates of a key from one YubiHSM to another, as opaque objects with the same
 * label and rights. It replaces no object. A certificate from another kind of device is refused.
 */
import { WITHOUT_CERTIFICATES } from '../../../device/certificate-room.ts';
import { ABSENT, applied, block, done } from '../../../device/kit/action.ts';
import { certificatesInWords } from '../../../device/kit/companions.ts';
import { IMPORT_CERTIFICATES } from '../../../device/kit/contracts.ts';
import { creates } from '../../../device/kit/predictions.ts';
import type { Certificate, Certificates } from '../../../primitives/formats/certificates/certificates.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { putOpaque } from '../commands/objects.ts';
import { storedCertificates, X509 } from '../objects/certificates.ts';
import { objectInWords } from '../objects/key-model.ts';
import { headerOf, type ObjectRequest, requestProblems, sessionLacks } from '../objects/request-checks.ts';
import { rightsFromText } from '../objects/rights.ts';
import { objectIdOf } from '../wire/object-names.ts';
import { OBJECT_TYPE } from '../wire/objects.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';
import { inWords } from './new-object.ts';
import { longestContent } from './opaque.ts';

/** A certificate counts as present under any id. The certificates of the key take its new label. */
async function missingOn(hsm: YubiHsm, given: Certificates, like: KeyRef | undefined): Promise<readonly Certificate[]> {
  if (given.certificates.length === 0) return [];
  const renaming = like?.newName?.label === undefined ? {} : { label: like.locator.label };
  const all = [...given.certificates.map((each) => ({ ...each, ...renaming })), ...(given.issuers ?? [])];
  const stored = await storedCertificates(hsm);
  return all.filter(({ der }) => !stored.some((each) => Buffer.compare(each.der, der) === 0));
}

function requestFor({ authority }: YubiHsm, { label, rights }: Certificate): ObjectRequest {
  const { capabilities = 0n, domains = 0 } = rightsFromText(rights) ?? {};
  return { type: OBJECT_TYPE.opaque, algorithm: X509, label, capabilities, domains: domains & authority.domains };
}

async function obstacleTo(hsm: YubiHsm, certificate: Certificate, like: KeyRef | undefined): Promise<string | null> {
  if (rightsFromText(certificate.rights) === undefined) return `keyferry stores none on ${hsm.name}`;
  const [bytes, limit] = [certificate.der.length, longestContent(hsm)];
  if (bytes > limit) return `one has ${bytes} bytes, and ${hsm.name} stores ${limit} at most`;
  const problem =
    sessionLacks(hsm, 'put-opaque', 'get-opaque') ?? requestProblems(hsm, requestFor(hsm, certificate))[0];
  if (problem !== undefined) return problem;

  // Applications find a certificate with the id of its key by that id, so it cannot take another one.
  const id = certificate.id === undefined && like !== undefined ? objectIdOf(like.locator.id) : undefined;
  const other = id === undefined ? null : await hsm.info({ id, type: OBJECT_TYPE.opaque });
  return other && `the ${objectInWords(other)} on ${hsm.name} has its id`;
}

async function refusalOf(
  hsm: YubiHsm,
  missing: readonly Certificate[],
  like: KeyRef | undefined,
): Promise<string | null> {
  for (const certificate of missing) {
    const obstacle = await obstacleTo(hsm, certificate, like);
    if (obstacle !== null) return `has ${certificatesInWords(missing)}, but ${obstacle}; ${WITHOUT_CERTIFICATES}`;
  }
  return null;
}

async function store(hsm: YubiHsm, given: Certificates, like: KeyRef): Promise<void> {
  const missing = await missingOn(hsm, given, like);
  const refusal = await refusalOf(hsm, missing, like);
  if (refusal !== null) throw hsm.fail('capability-missing', `the key ${refusal}.`);

  for (const certificate of missing) {
    const oldId = objectIdOf(certificate.id ?? like.locator.id);
    const isFree = oldId !== undefined && (await hsm.info({ id: oldId, type: OBJECT_TYPE.opaque })) === null;
    const id = isFree ? oldId : await hsm.freeId();
    const request = { ...headerOf(requestFor(hsm, certificate), id), data: certificate.der };
    await hsm.call(putOpaque, request, inWords('put', { type: OBJECT_TYPE.opaque, id }));
  }
}

/** Several keys may have the same issuers, so the certificates of one key are stored after those of another. */
const LAST_IMPORTS = new WeakMap<YubiHsm, Promise<unknown>>();

export const importCertificates = yubihsmAction({
  spec: {
    ...IMPORT_CERTIFICATES,
    summary: 'Copy the certificates of a key from another YubiHSM. A rollback does not delete them',
    effect: 'change',
    followsNewName: true,
    predict: ({ like }, { isMissing }) => (isMissing ? [creates('certificate chain', like)] : []),
  },
  async preview(hsm, { certificates, like }) {
    const missing = certificates === undefined ? [] : await missingOn(hsm, certificates, like);
    if (missing.length === 0) return [];
    const refusal = await refusalOf(hsm, missing, like);
    if (refusal !== null) return [{ ...block(refusal), cause: 'lost-certificates' }];
    return [{ level: 'missing', reason: `${certificatesInWords(missing)} missing` }];
  },
  async perform(hsm, { args: { certificates, like } }) {
    const work = (): Promise<void> => store(hsm, certificates, like);
    const storing = (LAST_IMPORTS.get(hsm) ?? Promise.resolve()).then(work, work);
    LAST_IMPORTS.set(hsm, storing);
    await storing;

    const missing = await hsm.checking(() => missingOn(hsm, certificates, like));
    const message = `${hsm.name} does not show ${certificatesInWords(missing)} that keyferry has stored.`;
    return done({}, missing.length === 0 ? [] : [{ code: 'verification-failed', message }]);
  },
  /** A repeated call stores only the certificates that are still missing. */
  async reconcile(hsm, { args: { certificates, like } }) {
    if (certificates === undefined) return ABSENT;
    return (await missingOn(hsm, certificates, like)).length === 0 ? applied(done({})) : ABSENT;
  },
});
