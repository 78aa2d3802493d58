/** Finds the certificates of a key by its public key and by signatures, because PEM and JWK sets state no links. */

import type { X509Certificate } from 'node:crypto';
import { ownersAmong } from '../../device/certificate-owners.ts';
import type { StoredObject } from '../../device/store/key-store.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { certificateFields } from '../../primitives/formats/certificates/certificate-fields.ts';
import type { Certificates } from '../../primitives/formats/certificates/certificates.ts';
import { labelHex, readable } from '../../primitives/keys/key-record.ts';
import { addTo, groupBy } from '../../primitives/lists-by-key.ts';
import type { NamedCertificate } from './contents.ts';
import { type HeldKey, keyIdentifier } from './file-keys.ts';

interface Link {
  readonly certificate: X509Certificate;
  readonly name: string;
  readonly id: string;
}

/** The maximum number of objects that a plan lists by name, because a trust store has hundreds. */
const MAX_NAMES = 5;

export const inWords = (names: readonly string[]): string => namesAndMore(names, MAX_NAMES);

export class Chains {
  readonly #links: readonly Link[];
  readonly #byId: ReadonlyMap<string, readonly Link[]>;
  readonly #issuers = new Map<Link, readonly Link[]>();

  constructor(certificates: readonly NamedCertificate[], keys: readonly HeldKey[]) {
    const ownersOf = ownersAmong(keys.flatMap(({ id, spki }) => (spki ? { id, label: '', spki } : [])));
    // Java repeats the certificate of an issuer in each chain.
    const links = new Map<string, Link>();
    for (const { alias, certificate } of certificates) {
      if (links.has(certificate.fingerprint256)) continue;
      // A file gives a certificate no id, so it gets the id of its key, or else one like it.
      const spki = certificateFields(certificate.raw).publicKey;
      const id = ownersOf({ id: '', label: '', spki }).keys[0]?.id ?? keyIdentifier(spki);
      const name = readable(alias || (/^CN=(.+)$/m.exec(certificate.subject ?? '')?.[1] ?? id));
      links.set(certificate.fingerprint256, { certificate, name, id });
    }
    this.#links = [...links.values()];
    this.#byId = groupBy(this.#links, ({ id }) => id);
  }

  /** The certificates of the key get its label, because Java takes the alias of a PKCS#11 key from its certificate. */
  of(key: HeldKey): Certificates {
    const chain = [...this.#reachedFrom([key])];
    const certificates = chain
      .filter(({ id }) => id === key.id)
      .map(({ certificate }) => ({ der: certificate.raw, label: labelHex(key.label) }));
    const issuers = chain
      .filter(({ id }) => id !== key.id)
      .map(({ certificate, name, id }) => ({ der: certificate.raw, label: labelHex(name), id }));
    return { kind: 'certificates', certificates, ...(issuers.length === 0 ? {} : { issuers }) };
  }

  /** Returns the names of the certificates that none of these keys takes along. */
  unused(keys: readonly HeldKey[]): readonly string[] {
    const used = this.#reachedFrom(keys);
    return this.#links.filter((link) => !used.has(link)).map(({ name }) => name);
  }

  /** Returns every certificate, with the keys that take it along. */
  objects(keys: readonly HeldKey[]): readonly StoredObject[] {
    const owners = new Map<Link, string[]>();
    for (const key of keys) for (const link of this.#reachedFrom([key])) addTo(owners, link, key.id);
    return this.#links.map((link) => {
      const { certificate, name: label, id } = link;
      return { kind: 'certificate', label, id, content: certificate.raw, owners: owners.get(link) };
    });
  }

  #reachedFrom(keys: readonly HeldKey[]): ReadonlySet<Link> {
    const reached = new Set(keys.flatMap(({ id }) => this.#byId.get(id) ?? []));
    // The loop also visits the links that it adds, each once, so authorities that certify each other end it too.
    for (const link of reached) for (const issuer of this.#issuersOf(link)) reached.add(issuer);
    return reached;
  }

  #issuersOf(link: Link): readonly Link[] {
    const { certificate: issued } = link;
    // `checkIssued` would also demand the extensions of an authority, which keytool leaves out by default.
    const issuers =
      this.#issuers.get(link) ??
      this.#links.filter(
        ({ certificate }) => certificate.subject === issued.issuer && issued.verify(certificate.publicKey),
      );
    this.#issuers.set(link, issuers);
    return issuers;
  }
}
