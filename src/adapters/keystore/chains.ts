/**
 * Finds the certificates of a key by its public key and by signatures, because PEM and JWK sets state no links.
 *
 * Java takes the alias of a key on a token from the certificate with its id, and changes an alias that two certificates
 * have. So only the certificate of the entry gets the label and the id of its key.
 */

import type { X509Certificate } from 'node:crypto';
import { ownersAmong } from '../../device/certificate-owners.ts';
import type { StoredObject } from '../../device/store/key-store.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { certificateFields } from '../../primitives/formats/certificates/certificate-fields.ts';
import type { Certificate, Certificates } from '../../primitives/formats/certificates/certificates.ts';
import { labelHex, readable } from '../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../primitives/lists-by-key.ts';
import type { NamedCertificate } from './contents.ts';
import { type HeldKey, keyIdentifier, sha1Id } from './file-keys.ts';

/** A certificate, however often the file has it. */
interface Link {
  readonly certificate: X509Certificate;
  /** The keys whose public key it holds. */
  readonly owners: readonly HeldKey[];
  /** The owners that have it as the certificate of their entry. */
  readonly entries: readonly HeldKey[];
  readonly isTrusted: boolean;
  readonly name: string;
  readonly id: string;
}

/** The maximum number of objects that a plan lists by name, because a trust store has hundreds. */
const MAX_NAMES = 5;

export const inWords = (names: readonly string[]): string => namesAndMore(names, MAX_NAMES);

/** If the file states no link, programs use the first certificate of the key. */
const entryAmong = (own: readonly NamedCertificate[], key: HeldKey): NamedCertificate | undefined =>
  own.find(({ link }) => link !== undefined && link === key.link) ??
  own.find(({ alias }) => alias === key.label) ??
  own[0];

function linksOf(certificates: readonly NamedCertificate[], keys: readonly HeldKey[]): readonly Link[] {
  const pairs = ownersAmong(keys.flatMap((key) => (key.spki ? { id: key.id, label: '', spki: key.spki, key } : [])));
  const spkiOf = ({ raw }: X509Certificate): Uint8Array => certificateFields(raw).publicKey;
  const ownersOf = (certificate: X509Certificate): readonly HeldKey[] =>
    pairs({ id: '', label: '', spki: spkiOf(certificate) }).keys.map(({ key }) => key);
  const own = new Map<HeldKey, NamedCertificate[]>();
  for (const named of certificates) for (const key of ownersOf(named.certificate)) addTo(own, key, named);
  const labels = new Set(keys.map(({ label }) => label));

  // Java repeats the certificate of an issuer in each chain.
  return [...groupBy(certificates, ({ certificate }) => certificate.fingerprint256).values()].flatMap((all) => {
    const trusted = all.find(({ isTrusted }) => isTrusted);
    const named = trusted ?? all.find(({ alias }) => alias) ?? all[0];
    if (named === undefined) return [];
    const { alias, certificate } = named;
    const owners = ownersOf(certificate);
    const entries = owners.filter((key) => all.some((each) => each === entryAmong(own.get(key) ?? [], key)));
    const link = { certificate, owners, entries, isTrusted: trusted !== undefined };
    const [entry] = entries;
    if (entry !== undefined) return { ...link, name: entry.label, id: entry.id };

    const id = owners.length === 0 ? keyIdentifier(spkiOf(certificate)) : sha1Id(certificate.raw);
    const name = readable(alias || (/^CN=(.+)$/m.exec(certificate.subject ?? '')?.[1] ?? id));
    return { ...link, name: labels.has(name) ? `${name}-${id.slice(0, 8)}` : name, id };
  });
}

const certificateOf = ({ certificate, isTrusted }: Link, label: string): Certificate => ({
  der: certificate.raw,
  label: labelHex(label),
  ...(isTrusted && { traits: { trusted: 'true' } }),
});

export class Chains {
  readonly #links: readonly Link[];
  readonly #own = new Map<string, Link[]>();
  readonly #issuers = new Map<Link, readonly Link[]>();

  constructor(certificates: readonly NamedCertificate[], keys: readonly HeldKey[]) {
    this.#links = linksOf(certificates, keys);
    for (const link of this.#links)
      for (const key of link.entries.length > 0 ? link.entries : link.owners) addTo(this.#own, key.id, link);
  }

  of(key: HeldKey): Certificates {
    const own = this.#own.get(key.id) ?? [];
    const isOfEntry = ({ entries }: Link): boolean => entries.some(({ id }) => id === key.id);
    const apart = (link: Link): Certificate => ({ ...certificateOf(link, link.name), id: link.id });
    const certificates = [
      ...own.filter(isOfEntry).map((link) => certificateOf(link, key.label)),
      ...own.filter((link) => !isOfEntry(link)).map((link): Certificate => ({ ...apart(link), keepsName: true })),
    ];
    const issuers = [...this.#reachedFrom([key])].filter((link) => !own.includes(link)).map(apart);
    return { kind: 'certificates', certificates, ...(issuers.length === 0 ? {} : { issuers }) };
  }

  /** Returns the names of the certificates that none of these keys takes along. */
  unused(keys: readonly HeldKey[]): readonly string[] {
    const used = this.#reachedFrom(keys);
    return this.#links.filter((link) => !used.has(link)).map(({ name }) => name);
  }

  /** Returns every certificate, with the keys that take it along. Each alias has an object of its own. */
  objects(keys: readonly HeldKey[]): readonly StoredObject[] {
    const takers = new Map<Link, string[]>();
    for (const key of keys) for (const link of this.#reachedFrom([key])) addTo(takers, link, key.id);
    return this.#links.flatMap((link) => {
      const { certificate, entries, owners, isTrusted, name } = link;
      const names = entries.length > 0 ? entries : [{ label: name, id: owners[0]?.id ?? link.id }];
      return names.map(({ label, id }, position): StoredObject => {
        const [content, isFirst] = [certificate.raw, position === 0];
        const ids = isFirst
          ? takers.get(link)?.filter((each) => !names.slice(1).some((other) => other.id === each))
          : [id];
        return { kind: 'certificate', label, id, content, owners: ids, isTrusted: isTrusted && isFirst };
      });
    });
  }

  #reachedFrom(keys: readonly HeldKey[]): ReadonlySet<Link> {
    const reached = new Set(keys.flatMap(({ id }) => this.#own.get(id) ?? []));
    // The loop also visits the links that it adds, each once, so authorities that certify each other end it too.
    for (const link of reached) for (const issuer of this.#issuersOf(link)) reached.add(issuer);
    return reached;
  }

  #issuersOf(link: Link): readonly Link[] {
    const { certificate: issued, owners } = link;
    // `checkIssued` would also demand the extensions of an authority, which keytool leaves out by default.
    const issuers =
      this.#issuers.get(link) ??
      this.#links.filter(
        ({ certificate, owners: [owner] }) =>
          // Another certificate of the same key is no issuer, and may belong to another alias.
          (owner === undefined || !owners.includes(owner)) &&
          certificate.subject === issued.issuer &&
          issued.verify(certificate.publicKey),
      );
    this.#issuers.set(link, issuers);
    return issuers;
  }
}
