/**
 * import-certificates copies the certificates of a key from one YubiHSM to another, as opaque objects with the same
 * content, names and rights. It replaces no object. A certificate from another kind of device is refused.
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
import { labelHexOf, objectInWords } from '../objects/key-model.ts';
import { giveName, keptName, nameReader, namingProblem } from '../objects/meta-objects.ts';
import { splitContent } from '../objects/opaque-content.ts';
import { headerOf, type ObjectRequest, requestProblems, sessionLacks } from '../objects/request-checks.ts';
import { rightsFromText } from '../objects/rights.ts';
import { objectIdOf } from '../wire/object-names.ts';
import { OBJECT_TYPE, type ObjectInfo } from '../wire/objects.ts';
import { type YubiHsm, yubihsmAction } from '../yubihsm.ts';
import { inWords } from './new-object.ts';
import { longestContent } from './opaque.ts';

/** Returns one certificate for each object. Those of the key take its new name. */
function objectsOf(given: Certificates, like: KeyRef | undefined): readonly Certificate[] {
  if (given.certificates.length === 0) return [];
  const renamed = ({ opaque, ...certificate }: Certificate): Certificate => {
    const label = like?.newName?.label === undefined ? undefined : like.locator.label;
    const name = keptName(opaque?.name, like?.newName);
    return { ...certificate, ...(opaque && { opaque: { ...opaque, label: label ?? opaque.label, name } }) };
  };
  const all = [...given.certificates.map(renamed), ...(given.issuers ?? [])];
  return all.filter((each, at) => all.findIndex((first) => isSame(contentOf(first), contentOf(each))) === at);
}

const contentOf = ({ der, opaque }: Certificate): Uint8Array => opaque?.content ?? der;
const isSame = (one: Uint8Array, other: Uint8Array): boolean => Buffer.compare(one, other) === 0;

/** A certificate counts as present under any id. An object is missing as long as one of its certificates is. */
async function absentOn(hsm: YubiHsm, objects: readonly Certificate[]): Promise<readonly Certificate[]> {
  const stored = objects.length === 0 ? [] : await storedCertificates(hsm);
  const isStored = (der: Uint8Array): boolean => stored.some((each) => isSame(each.der, der));
  return objects.filter((each) => !splitContent(contentOf(each)).certificates.every(isStored));
}

/** Returns the stored objects that still lack their meta objects. */
async function unnamedOn(hsm: YubiHsm, objects: readonly Certificate[]): Promise<readonly [ObjectInfo, Certificate][]> {
  const named = objects.filter(({ opaque }) => keptName(opaque?.name) !== undefined);
  if (named.length === 0 || namingProblem(hsm) !== null) return [];
  const [stored, nameOf] = [await storedCertificates(hsm), await nameReader(hsm)];
  return named.flatMap((certificate): [ObjectInfo, Certificate][] => {
    const holders = stored.filter(({ der }) => isSame(der, certificate.der)).map(({ info }) => info);
    const own = holders.find((info) => labelHexOf(info) === certificate.opaque?.label);
    return own === undefined || holders.some((info) => nameOf(info) !== undefined) ? [] : [[own, certificate]];
  });
}

async function missingOn(hsm: YubiHsm, given: Certificates, like: KeyRef | undefined): Promise<readonly Certificate[]> {
  const objects = objectsOf(given, like);
  return [...new Set([...(await absentOn(hsm, objects)), ...(await unnamedOn(hsm, objects)).map(([, each]) => each)])];
}

function requestFor({ authority }: YubiHsm, { label, rights, opaque }: Certificate): ObjectRequest {
  const { capabilities = 0n, domains = 0 } = rightsFromText(rights) ?? {};
  const object = { type: OBJECT_TYPE.opaque, algorithm: X509, label: opaque?.label ?? label };
  return { ...object, capabilities, domains: domains & authority.domains };
}

/** Returns undefined if the object has the id of its key. */
const ownIdOf = ({ id, opaque }: Certificate): string | undefined => (opaque === undefined ? id : opaque.id);

async function obstacleTo(hsm: YubiHsm, certificate: Certificate, like: KeyRef | undefined): Promise<string | null> {
  if (rightsFromText(certificate.rights) === undefined) return `keyferry stores none on ${hsm.name}`;
  const [bytes, limit] = [contentOf(certificate).length, longestContent(hsm)];
  if (bytes > limit) return `one has ${bytes} bytes, and ${hsm.name} stores ${limit} at most`;
  const problem =
    sessionLacks(hsm, 'put-opaque', 'get-opaque') ?? requestProblems(hsm, requestFor(hsm, certificate))[0];
  if (problem !== undefined) return problem;

  // Applications find a certificate with the id of its key by that id, so it cannot take another one.
  const id = ownIdOf(certificate) === undefined && like !== undefined ? objectIdOf(like.locator.id) : undefined;
  const other = id === undefined ? null : await hsm.info({ id, type: OBJECT_TYPE.opaque });
  if (other === null) return null;
  const isThere = (await storedCertificates(hsm)).some(
    ({ info, der }) => info.id === id && isSame(der, certificate.der),
  );
  return isThere ? null : `the ${objectInWords(other)} on ${hsm.name} has its id`;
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
  const objects = objectsOf(given, like);
  const missing = await absentOn(hsm, objects);
  const refusal = await refusalOf(hsm, missing, like);
  if (refusal !== null) throw hsm.fail('capability-missing', `the key ${refusal}.`);

  for (const certificate of missing) {
    const oldId = objectIdOf(ownIdOf(certificate) ?? like.locator.id);
    const isFree = oldId !== undefined && (await hsm.info({ id: oldId, type: OBJECT_TYPE.opaque })) === null;
    const id = isFree ? oldId : await hsm.freeId();
    const request = { ...headerOf(requestFor(hsm, certificate), id), data: contentOf(certificate) };
    await hsm.call(putOpaque, request, inWords('put', { type: OBJECT_TYPE.opaque, id }));
  }
  for (const [info, { opaque }] of await unnamedOn(hsm, objects)) await giveName(hsm, info, opaque?.name);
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
