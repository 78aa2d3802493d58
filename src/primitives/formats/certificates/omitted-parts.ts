/** Leaves the purposes and extensions that the input `csr_without` names out of a request. */
import { contentOf, derElement, elementsOf, TAG } from '../../encoding/der.ts';
import type { RequestedIdentity } from './certificate-request.ts';
import { COPIED, dottedOid, hexOf, PURPOSES, readExtension } from './extensions.ts';

/** The names are those of OpenSSL's configuration, where it has one. */
const EXTENSIONS: Readonly<Record<string, keyof typeof COPIED>> = {
  'must-staple': 'TLS features',
  tlsfeature: 'TLS features',
  keyUsage: 'key usage',
  extendedKeyUsage: 'extended key usage',
  subjectAltName: 'alternative names',
  basicConstraints: 'basic constraints',
  nameConstraints: 'name constraints',
  certificatePolicies: 'certificate policies',
  policyMappings: 'policy mappings',
  policyConstraints: 'policy constraints',
  inhibitAnyPolicy: 'inhibit anyPolicy',
  'sbgp-ipAddrBlock': 'IP address blocks',
  'sbgp-autonomousSysNum': 'AS numbers',
  'template-name': 'template name',
  template: 'template',
};

const plain = (name: string): string => name.toLowerCase().replaceAll(/[\s_-]/g, '');

const OIDS = new Map<string, string>();
for (const [oid, name] of Object.entries(PURPOSES)) OIDS.set(plain(name), oid);
for (const [name, words] of Object.entries(EXTENSIONS))
  for (const spelling of [name, words]) OIDS.set(plain(spelling), dottedOid(COPIED[words]));

const oidOf = (name: string): string | undefined =>
  /^[012](\.(0|[1-9]\d*))+$/.test(name) ? name : OIDS.get(plain(name));

export const omittedNames = (text = ''): readonly string[] => text.split(',').flatMap((name) => name.trim() || []);

/** Returns null if keyferry knows all names. */
export function omissionProblem(text = ''): string | null {
  const unknown = omittedNames(text).find((name) => oidOf(name) === undefined);
  return unknown === undefined ? null : `csr_without has no purpose or extension "${unknown}"`;
}

export const OMITTABLE = `${[...Object.values(PURPOSES), ...Object.keys(EXTENSIONS)].join(', ')}, or an object identifier`;

export interface Omission<Identity> {
  readonly identity: Identity;
  /** The names of the parts that the request had. */
  readonly omitted: readonly string[];
  /** True if the text names all purposes. They stay then, because a certificate without any would allow every one. */
  readonly keepsPurposes: boolean;
}

/** A name that keyferry does not know leaves nothing out. */
export function omitParts<Identity extends RequestedIdentity>(whole: Identity, text = ''): Omission<Identity> {
  const names = new Map(omittedNames(text).map((name) => [oidOf(name), name]));
  const nameOf = (purpose: Uint8Array): string | undefined => names.get(dottedOid(hexOf(contentOf(purpose))));
  const extensions: Uint8Array[] = [];
  const omitted: string[] = [];
  let keepsPurposes = false;

  for (const der of whole.extensions) {
    const { type, value } = readExtension(der);
    const name = names.get(dottedOid(type));
    if (name !== undefined) {
      omitted.push(name);
      continue;
    }
    const purposes = type === COPIED['extended key usage'] ? elementsOf(value) : [];
    const staying = purposes.filter((purpose) => nameOf(purpose) === undefined);
    if (purposes.length > 0 && staying.length === 0) keepsPurposes = true;
    if (staying.length === 0 || staying.length === purposes.length) {
      extensions.push(der);
      continue;
    }
    omitted.push(...purposes.flatMap((purpose) => nameOf(purpose) ?? []));
    extensions.push(withValue(der, derElement(TAG.SEQUENCE, ...staying)));
  }
  return { identity: { ...whole, extensions }, omitted, keepsPurposes };
}

/** Keeps the type and the critical flag of the extension. */
const withValue = (extension: Uint8Array, value: Uint8Array): Uint8Array =>
  derElement(TAG.SEQUENCE, ...elementsOf(extension).slice(0, -1), derElement(TAG.OCTET_STRING, value));
