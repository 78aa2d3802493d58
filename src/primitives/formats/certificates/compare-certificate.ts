/**
 * Compares a certificate that has come back from a CA with its request. The serial number, the validity, encodings,
 * the order of lists and additional names are no differences. A stricter limit is one if there is an old certificate,
 * because applications may use all that the old certificate allows.
 */
import { contentOf, elementsOf, TAG } from '../../encoding/der.ts';
import { type CertificateChange, type ChangeName, namedIssuer } from '../../keys/certificate-changes.ts';
import { certificateFields } from './certificate-fields.ts';
import type { RequestedIdentity } from './certificate-request.ts';
import {
  COPIED,
  dottedOid,
  type Extension,
  extensionName,
  hexOf,
  isForeign,
  PURPOSES,
  readExtension,
} from './extensions.ts';
import { alternativeName, type Comparable, distinguishedName } from './names.ts';

export interface Expected extends RequestedIdentity {
  /** The issuer of the old certificate (DER). Absent if the old key had no certificate. */
  readonly issuer?: Uint8Array;
}

type Extensions = ReadonlyMap<string, Extension>;

const byType = (extensions: readonly Uint8Array[]): Extensions =>
  new Map(extensions.map(readExtension).map((extension) => [extension.type, extension]));

export function changesIn(certificate: Uint8Array, expected: Expected): readonly CertificateChange[] {
  const fields = certificateFields(certificate);
  const [asked, given] = [byType(expected.extensions), byType(fields.extensions)];
  const [subject, issuer] = [distinguishedName(fields.subject), distinguishedName(fields.issuer)];
  const askedSubject = distinguishedName(expected.subject);
  const askedIssuer = distinguishedName(expected.issuer ?? expected.subject);
  const isSelfSigned = subject.form === issuer.form;
  // If one of the two certificates is self-signed, the gate asks for a statement about trust instead.
  const needsSameIssuer = askedIssuer.form !== askedSubject.form && !isSelfSigned;

  const changes: CertificateChange[] = [];
  const add = (name: ChangeName, text: string): number => changes.push({ name, text });
  if (subject.form !== askedSubject.form)
    add('subject', `has the subject "${subject.words}" instead of "${askedSubject.words}"`);
  if (needsSameIssuer && issuer.form !== askedIssuer.form)
    add(
      namedIssuer(issuer.commonName ?? issuer.words),
      `has the issuer "${issuer.words}" instead of "${askedIssuer.words}"`,
    );
  const names = missing(namesIn(asked), namesIn(given));
  if (names.length > 0) add('names', `lacks the ${names.length === 1 ? 'name' : 'names'} ${names.join(', ')}`);
  const uses = missing(usesIn(asked), usesIn(given));
  if (uses.length > 0) add('uses', `lacks the ${uses.length === 1 ? 'use' : 'uses'} ${uses.join(', ')}`);
  const purposes = gainedPurposes(asked, given);
  if (purposes.length > 0) add('uses', `adds ${purposes.join(', ')} to a critical list of purposes`);
  const restrictions = lostRestrictions(asked, given);
  if (restrictions.length > 0) add('restrictions', `lacks or changes the requested ${restrictions.join(', ')}`);
  // A verifier refuses a certificate with a critical extension that it does not know (RFC 5280 §4.2).
  for (const name of criticalOnlyIn(given, asked))
    add('restrictions', `has the critical extension ${name}, which was not requested`);
  // OpenSSL marks a self-signed certificate as a CA by default.
  const mustBeLeaf = !isAuthority(asked) && (asked.has(COPIED['basic constraints']) || !isSelfSigned);
  if (mustBeLeaf && isAuthority(given)) add('restrictions', 'is a CA certificate, which was not requested');
  if (expected.issuer !== undefined)
    changes.push(...newLimits(asked, given), ...lostHostName(askedSubject.commonName, asked, given));
  return changes;
}

function missing(asked: readonly Comparable[], given: readonly Comparable[]): readonly string[] {
  const forms = new Set(given.map(({ form }) => form));
  return asked.filter(({ form }) => !forms.has(form)).map(({ words }) => words);
}

function partsOf(extensions: Extensions, name: keyof typeof COPIED): readonly Uint8Array[] {
  const extension = extensions.get(COPIED[name]);
  return extension === undefined ? [] : elementsOf(extension.value);
}

const namesIn = (extensions: Extensions): readonly Comparable[] =>
  partsOf(extensions, 'alternative names').map(alternativeName);

/** The bits of KeyUsage, from the first one (RFC 5280 §4.2.1.3). */
const KEY_USAGES = [
  'digitalSignature',
  'nonRepudiation',
  'keyEncipherment',
  'dataEncipherment',
  'keyAgreement',
  'keyCertSign',
  'cRLSign',
  'encipherOnly',
  'decipherOnly',
];

function usesIn(extensions: Extensions): readonly Comparable[] {
  const usage = extensions.get(COPIED['key usage']);
  const bits = usage === undefined ? [] : contentOf(usage.value).subarray(1);
  const uses = KEY_USAGES.filter((_, bit) => ((bits[bit >> 3] ?? 0) & (0x80 >> (bit % 8))) !== 0);
  uses.push(...purposesIn(extensions));
  if (isAuthority(extensions)) uses.push('CA');
  return uses.map((use) => ({ form: use, words: use }));
}

function purposesIn(extensions: Extensions): readonly string[] {
  const oids = partsOf(extensions, 'extended key usage').map((purpose) => dottedOid(hexOf(contentOf(purpose))));
  return oids.map((oid) => PURPOSES[oid] ?? oid);
}

/** For example, the certificate of a time-stamping authority must have no second purpose (RFC 3161 §2.3). */
function gainedPurposes(asked: Extensions, given: Extensions): readonly string[] {
  if (asked.get(COPIED['extended key usage'])?.isCritical !== true) return [];
  const before = purposesIn(asked);
  return purposesIn(given).filter((purpose) => !before.includes(purpose));
}

/** Names the extensions that keyferry does not interpret, and that are critical only in `one`. */
function criticalOnlyIn(one: Extensions, other: Extensions): readonly string[] {
  const critical = [...one.values()].filter(({ type, isCritical }) => isCritical && isForeign(type));
  return critical.filter(({ type }) => other.get(type)?.isCritical !== true).map(({ type }) => extensionName(type));
}

function isAuthority(extensions: Extensions): boolean {
  const [flag] = partsOf(extensions, 'basic constraints');
  return flag?.[0] === TAG.BOOLEAN && contentOf(flag)[0] !== 0;
}

/** Says whether the value of an extension (DER) keeps the restriction that was requested. */
type Keeps = (asked: Uint8Array, given: Uint8Array) => boolean;

const isEqual: Keeps = (asked, given) => Buffer.compare(asked, given) === 0;
const hasAll = (asked: readonly string[], given: readonly string[]): boolean =>
  asked.every((each) => given.includes(each));
const hasAllParts: Keeps = (asked, given) => hasAll(elementsOf(asked).map(hexOf), elementsOf(given).map(hexOf));

/** An absent number sets no limit. */
const limitOf = (integer: Uint8Array | undefined): number =>
  integer === undefined ? Number.POSITIVE_INFINITY : contentOf(integer).reduce((sum, byte) => sum * 256 + byte, 0);

const fieldOf = (sequence: Uint8Array, tag: number): Uint8Array | undefined =>
  elementsOf(sequence).find((element) => element[0] === tag);

const keepsLimit = (asked: Uint8Array, given: Uint8Array, tag: number): boolean =>
  limitOf(fieldOf(given, tag)) <= limitOf(fieldOf(asked, tag));

const PERMITTED_SUBTREES = 0xa0;
const EXCLUDED_SUBTREES = 0xa1;
const REQUIRE_EXPLICIT_POLICY = 0x80;
const INHIBIT_POLICY_MAPPING = 0x81;

function subtreesIn(constraints: Uint8Array, tag: number): readonly string[] {
  const subtrees = fieldOf(constraints, tag);
  const bases =
    subtrees === undefined ? [] : elementsOf(subtrees).flatMap((subtree) => elementsOf(subtree).slice(0, 1));
  return bases.map((base) => alternativeName(base).form);
}

/** One more permitted subtree widens the CA, and one less takes names away from it. */
function keepsNameConstraints(asked: Uint8Array, given: Uint8Array): boolean {
  const [before, now] = [subtreesIn(asked, PERMITTED_SUBTREES), subtreesIn(given, PERMITTED_SUBTREES)];
  const keepsExclusions = hasAll(subtreesIn(asked, EXCLUDED_SUBTREES), subtreesIn(given, EXCLUDED_SUBTREES));
  return hasAll(before, now) && hasAll(now, before) && keepsExclusions;
}

/** Leaves out the qualifiers, such as the address of the CA's practice statement. */
const policiesIn = (policies: Uint8Array): readonly string[] =>
  elementsOf(policies).flatMap((policy) => elementsOf(policy).slice(0, 1).map(hexOf));

const RESTRICTIONS: readonly (readonly [keyof typeof COPIED, Keeps])[] = [
  ['name constraints', keepsNameConstraints],
  ['certificate policies', (asked, given) => hasAll(policiesIn(asked), policiesIn(given))],
  ['policy mappings', (asked, given) => hasAllParts(asked, given) && hasAllParts(given, asked)],
  [
    'policy constraints',
    (asked, given) =>
      keepsLimit(asked, given, REQUIRE_EXPLICIT_POLICY) && keepsLimit(asked, given, INHIBIT_POLICY_MAPPING),
  ],
  ['inhibit anyPolicy', (asked, given) => limitOf(given) <= limitOf(asked)],
  ['TLS features', hasAllParts],
  ['IP address blocks', isEqual],
  ['AS numbers', isEqual],
];

function lostRestrictions(asked: Extensions, given: Extensions): readonly string[] {
  const lost: string[] = [];
  for (const [name, keeps] of RESTRICTIONS) {
    const [before, now] = [asked.get(COPIED[name]), given.get(COPIED[name])];
    if (before === undefined) continue;
    if (now === undefined || !keeps(before.value, now.value)) lost.push(name);
    else if (before.isCritical && !now.isCritical) lost.push(`critical flag of the ${name}`);
  }
  for (const name of ['key usage', 'extended key usage', 'alternative names', 'basic constraints'] as const)
    if (asked.get(COPIED[name])?.isCritical && given.get(COPIED[name])?.isCritical === false)
      lost.push(`critical flag of the ${name}`);
  lost.push(...criticalOnlyIn(asked, given).map((name) => `critical extension ${name}`));
  const [before, now] = [asked, given].map((extensions) => extensions.get(COPIED['basic constraints'])?.value);
  if (before && now && isAuthority(given) && !keepsLimit(before, now, TAG.INTEGER)) lost.push('path length');
  return lost;
}

/** These extensions forbid nothing while they are absent. */
const LIMITS: readonly (keyof typeof COPIED)[] = [
  'name constraints',
  'policy mappings',
  'policy constraints',
  'inhibit anyPolicy',
  'TLS features',
];

/** Finds everything that the old certificate allows by its silence or by a wider limit, and the new one forbids. */
function newLimits(old: Extensions, given: Extensions): readonly CertificateChange[] {
  const changes: CertificateChange[] = [];
  // RFC 5280 §4.2.1.3 and §4.2.1.12: each of these extensions forbids all that it does not list.
  for (const name of ['key usage', 'extended key usage'] as const) {
    const first = old.has(COPIED[name]) ? undefined : given.get(COPIED[name]);
    if (first === undefined) continue;
    const uses = usesIn(new Map([[first.type, first]])).map(({ words }) => words);
    changes.push({ name: 'uses', text: `allows only ${uses.join(', ')}, while the old one has no ${name}` });
  }

  for (const [name, keeps] of RESTRICTIONS) {
    const [before, now] = [old.get(COPIED[name])?.value, given.get(COPIED[name])?.value];
    if (now === undefined || !LIMITS.includes(name)) continue;
    if (before === undefined) changes.push({ name: 'restrictions', text: `adds ${name}` });
    else if (keeps(before, now) && !keeps(now, before))
      changes.push({ name: 'restrictions', text: `has stricter ${name}` });
  }

  const [before, now] = [pathLengthOf(old), pathLengthOf(given)];
  if (isAuthority(old) && isAuthority(given) && now < before) {
    const earlier = Number.isFinite(before) ? before : 'an unlimited one';
    changes.push({ name: 'restrictions', text: `has the path length ${now} instead of ${earlier}` });
  }
  return changes;
}

const pathLengthOf = (extensions: Extensions): number =>
  limitOf(partsOf(extensions, 'basic constraints').find(([tag]) => tag === TAG.INTEGER));

const DNS_NAME = 0x82;

function hostNamesIn(extensions: Extensions): readonly string[] {
  const names = partsOf(extensions, 'alternative names').filter(([tag]) => tag === DNS_NAME);
  return names.map((name) => Buffer.from(contentOf(name)).toString('latin1').toLowerCase());
}

/** The common name counts as a host name only while a certificate has no other host names (RFC 6125 §6.4.4). */
function lostHostName(
  commonName: string | undefined,
  old: Extensions,
  given: Extensions,
): readonly CertificateChange[] {
  const host = commonName?.toLowerCase() ?? '';
  const names = hostNamesIn(given);
  if (!/^[\w*-]+(?:\.[\w-]+)+$/.test(host) || hostNamesIn(old).length > 0 || names.length === 0) return [];
  if (names.includes(host) || names.includes(host.replace(/^[^.]+/, '*'))) return [];
  return [{ name: 'names', text: `has other host names, so its common name ${host} no longer counts as one` }];
}
