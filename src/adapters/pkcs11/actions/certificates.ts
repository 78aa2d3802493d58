/**
 * export-certificates reads the certificates of a key and of their issuers. import-certificates creates those that are
 * missing on another device, and does not change existing ones. Certificates are public, so they travel in plaintext.
 * delete-certificates undoes an import, except for the certificates of issuers, which other keys may need.
 * report-certificates names what no key takes along.
 */

import type { ActionResult, Finding, Violation } from '../../../device/adapter.ts';
import { WITHOUT_CERTIFICATES } from '../../../device/certificate-room.ts';
import { ABSENT, applied, block, done, note } from '../../../device/kit/action.ts';
import { artifact, key, permanent } from '../../../device/kit/arguments.ts';
import { certificateFindings, certificateOutputs, certificatesInWords } from '../../../device/kit/companions.ts';
import { EXPORT_CERTIFICATES } from '../../../device/kit/contracts.ts';
import { creates } from '../../../device/kit/predictions.ts';
import type { Difference } from '../../../device/properties/differences.ts';
import {
  type Certificate,
  type Certificates,
  isCertificates,
} from '../../../primitives/formats/certificates/certificates.ts';
import type { KeyRef, ObjectClass } from '../../../primitives/keys/key-record.ts';
import { inWords } from '../../../primitives/keys/key-record.ts';
import { object, required } from '../../../primitives/schema/shape.ts';
import {
  allCertificates,
  arrivingCertificate,
  certificatesWithId,
  createCertificate,
  deleteStoredCertificates,
  digestOf,
  inTurn,
  isOnToken,
  issuersOnToken,
} from '../objects/certificates.ts';
import { certificatesOf } from '../objects/key-certificates.ts';
import { locate } from '../objects/locate.ts';
import { trustFindings } from '../objects/nss-trust.ts';
import { otherObjects } from '../objects/other-objects.ts';
import { certificateRefusal, roomFindings } from '../probes/certificate-probe.ts';
import { pkcs11Action, type Token } from '../token.ts';

const read = (token: Token, key: KeyRef): Promise<Certificates> =>
  token.guard('reading', `read the certificates of the ${inWords(key.locator)}`, async () => {
    const certificates = await takenAlong(token, key);
    const issuers = new Map<string, Certificate>();
    for (const certificate of certificates)
      for (const issuer of await issuersOnToken(token, certificate)) issuers.set(digestOf(issuer), issuer);
    for (const certificate of certificates) issuers.delete(digestOf(certificate));
    return { kind: 'certificates', certificates, ...(issuers.size === 0 ? {} : { issuers: [...issuers.values()] }) };
  });

async function takenAlong(token: Token, key: KeyRef): Promise<readonly Certificate[]> {
  if (key.locator.class !== 'private') return await certificatesWithId(token, key.locator.id);
  if ((await allCertificates(token, true)).size === 0) return [];
  return await certificatesOf(token, await token.recentFacts(await locate(token, key), 'private'));
}

export const exportCertificates = pkcs11Action({
  spec: { ...EXPORT_CERTIFICATES, summary: 'Read the certificates of a key and of their issuers' },
  async preview(token, { key }) {
    if (key === undefined) return [];
    const data = await read(token, key);
    const all = [...data.certificates, ...(data.issuers ?? [])];
    const trust = await token.guard('reading', 'read the trust flags', () => trustFindings(token, all));
    return [...certificateFindings(data), ...trust];
  },
  perform: async (token, { args }) => done(certificateOutputs(await read(token, args.key))),
});

export const reportCertificates = pkcs11Action({
  spec: {
    name: 'report-certificates',
    summary:
      'Name the certificates, public keys and data objects that no private key takes along, because they do not move',
    effect: 'read',
    input: object({}),
    outputs: {},
  },
  preview: (token) =>
    token.guard('reading', 'read the objects without a private key', async () => {
      const failures: Finding[] = [];
      const objects = await otherObjects(token, null, ({ words }) => {
        failures.push(note(`keyferry could not list ${words} on ${token.name}. If there are any, they stay there`));
      });
      const lone = objects.filter(({ owners }) => owners.length === 0);
      const staying = Object.entries(LONE_KINDS).flatMap(([kind, words]) => {
        const names = lone.filter((object) => object.kind === kind).map(({ name }) => name);
        const others = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
        const which = `${words} stay on ${token.name}: ${names.slice(0, MAX_NAMES).join(', ')}${others}`;
        return names.length === 0
          ? []
          : [note(`${which}. If your applications need them, use the playbook copy-objects or hsm-backup-objects`)];
      });
      return [...staying, ...failures];
    }),
  perform: async () => done({}),
});

const LONE_KINDS: Readonly<Record<ObjectClass, string>> = {
  certificate: 'certificates without a private key',
  'public-key': 'public keys without a private key',
  data: 'data objects',
};

/** The maximum number of objects of a kind that a plan lists by name, because a device may hold very many. */
const MAX_NAMES = 5;

/** Where a certificate belongs: its digest, after its id if that is not the id of the key. The journal stores it. */
const placeOf = (certificate: Certificate): string =>
  certificate.id === undefined ? digestOf(certificate) : `${certificate.id}/${digestOf(certificate)}`;

/** Returns the places, of those that are given, at which the token has the certificate. `keyId` is hex. */
async function placesOn(token: Token, keyId: string, places: readonly string[]): Promise<string[]> {
  if (places.length === 0) return [];
  const all = await allCertificates(token);
  return places.filter((place) => {
    const [digest, id = keyId] = place.split('/').reverse();
    return all.get(id)?.some((certificate) => digestOf(certificate) === digest);
  });
}

/** The certificates of a key take its new name too. The label by which applications know the key is not new. */
const withNewName = ({ id, ...certificate }: Certificate, { newName, locator, record }: KeyRef): Certificate => ({
  ...certificate,
  ...(id === undefined || newName?.id !== undefined ? {} : { id }),
  ...(newName?.label === undefined || locator.label === record?.pkcs11Name?.label ? {} : { label: locator.label }),
});

/** An issuer counts as present under any id. */
async function missingOn(token: Token, like: KeyRef, { certificates: given, issuers = [] }: Certificates) {
  const certificates = given.map((each) => (each.keepsName ? each : withNewName(each, like)));
  const isStored = await Promise.all(certificates.map((each) => isOnToken(token, each, each.id ?? like.locator.id)));
  const isThere = await Promise.all(issuers.map((issuer) => isOnToken(token, issuer)));
  return {
    own: certificates.filter((_, index) => !isStored[index]),
    issuers: issuers.filter((_, index) => !isThere[index]),
  };
}

const importedCertificates = object({
  name: required({ kind: 'string' }),
  id: required({ kind: 'string' }),
  sha256: required({ kind: 'list', of: { kind: 'string' } }),
});

/** If no certificate was missing, the result has no outputs, because delete-certificates then has nothing to delete. */
export const imported = (id: string, sha256: readonly string[]): ActionResult =>
  done(sha256.length === 0 ? {} : { imported: { name: `certificates with id ${id}`, id, sha256 } });

export const importCertificates = pkcs11Action({
  spec: {
    name: 'import-certificates',
    followsNewName: true,
    summary: 'Create the certificates of a key that the device does not have yet',
    predict: ({ like, certificates }, { isMissing }) => {
      if (!isMissing) return [];
      const hasIssuers = isCertificates(certificates) && certificates.issuers !== undefined;
      const issuers = { ...creates('issuer chain', like), isShared: true } as const;
      return [creates('certificate chain', like), ...(hasIssuers ? [issuers] : [])];
    },
    effect: 'create',
    input: object({
      certificates: artifact(isCertificates, 'The certificates from export-certificates'),
      like: key('The key that they belong to. They get its id'),
    }),
    outputs: {
      imported: permanent(
        'map',
        'The new certificates. Pass it to delete-certificates to undo the import. Absent if none was missing',
      ),
    },
    undo: [{ action: 'delete-certificates', argument: 'imported', output: 'imported' }],
  },
  async preview(token, { certificates, like }) {
    if (certificates === undefined || like === undefined) return [];
    const { own, issuers } = await token.guard('reading', 'look for the certificates', () =>
      missingOn(token, like, certificates),
    );
    const missing = [...own, ...issuers];
    if (missing.length === 0) return [];
    const refusal = await token.guard('reading', 'test the storage of certificates', () => certificateRefusal(token));
    if (refusal === null) {
      const needed = [...own.map((each) => `${like.locator.id}/${placeOf(each)}`), ...issuers.map(digestOf)];
      const room = await token.guard('reading', 'count the certificates', () => roomFindings(token, needed, true));
      return [{ level: 'missing', reason: `${certificatesInWords(missing)} missing` }, ...room];
    }
    const reason = `has ${certificatesInWords(missing)}, but ${refusal}; ${WITHOUT_CERTIFICATES}`;
    return [{ ...block(reason), cause: 'lost-certificates' }];
  },
  differences: (token, { certificates, like }) =>
    token.guard('reading', 'test attributes', async () => {
      if (certificates === undefined || like === undefined) return [];
      const { own, issuers } = await missingOn(token, like, certificates);
      const differences: Difference[] = [];
      for (const certificate of [...own, ...issuers]) {
        const found = (await arrivingCertificate(token, certificate, certificate.id ?? like.locator.id)).differences;
        differences.push(...found.map((each) => ({ ...each, shared: digestOf(certificate) })));
      }
      return differences;
    }),
  /**
   * The journal stores the digests of the missing certificates. After a crash, the digests distinguish new certificates
   * from older ones.
   */
  async expect(token, { args: { certificates, like } }) {
    const { own } = await token.guard('reading', 'look for the certificates', () =>
      missingOn(token, like, certificates),
    );
    return { expectation: { kind: 'named', name: own.map(placeOf).join(), count: 0 }, already: null };
  },
  async perform(token, { args: { certificates, like } }) {
    const created: string[] = [];
    const violations: Violation[] = [];
    const create = async (certificate: Certificate): Promise<string> => {
      const shown = await createCertificate(token, certificate, certificate.id ?? like.locator.id);
      if (shown === null || digestOf(shown) !== digestOf(certificate)) {
        const message = `${token.name} did not store the given certificate of the ${inWords(like.locator)}, but another one.`;
        violations.push({ code: 'verification-failed', message });
      }
      return placeOf({ ...certificate, der: shown?.der ?? certificate.der });
    };
    await token.guard('changing', `create the certificates of the ${inWords(like.locator)}`, async () => {
      // The certificates of the key come last. If they are there after a crash, nothing is missing.
      if (certificates.issuers !== undefined)
        await inTurn(token, async () => {
          for (const issuer of (await missingOn(token, like, certificates)).issuers) await create(issuer);
        });
      for (const certificate of (await missingOn(token, like, certificates)).own)
        created.push(await create(certificate));
    });
    return { ...imported(like.locator.id, created), violations };
  },
  async reconcile(token, { args: { like }, expectation }) {
    if (expectation?.kind !== 'named') return ABSENT;
    const expected = expectation.name === '' ? [] : expectation.name.split(',');
    const arrived = await token.guard('reading', 'look for the new certificates', () =>
      placesOn(token, like.locator.id, expected),
    );
    const result = imported(like.locator.id, arrived);
    if (arrived.length === expected.length) return applied(result);
    return arrived.length === 0 ? ABSENT : { state: 'unfinished', outputs: result.outputs };
  },
});

export const deleteCertificates = pkcs11Action({
  spec: {
    name: 'delete-certificates',
    summary: 'Delete the certificates that import-certificates has created',
    effect: 'destroy',
    input: object({
      imported: required({ ...importedCertificates, description: 'The output imported of import-certificates' }),
    }),
    outputs: {},
  },
  async perform(token, { args }) {
    const { name, id, sha256 } = args.imported;
    await token.guard('changing', `delete the ${name}`, () =>
      deleteStoredCertificates(token, (certificate) =>
        sha256.includes(certificate.id === id ? digestOf(certificate) : placeOf(certificate)),
      ),
    );
    return done({});
  },
  async reconcile(
    token,
    {
      args: {
        imported: { name, id, sha256 },
      },
    },
  ) {
    const existing = await token.guard('reading', `look for the ${name}`, () => placesOn(token, id, sha256));
    return existing.length > 0 ? ABSENT : applied(done({}));
  },
});
