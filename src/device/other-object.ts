/** Describes an object of a device that is no key, such as a certificate. */
import type { ObjectClass } from '../primitives/keys/key-record.ts';
import type { CertificateBond } from './certificate-owners.ts';

/** An object of a device that is neither a secret key nor a half of a key pair. */
export interface OtherObject {
  /** other: keyferry does not know this kind of object. hidden: a part of the device that the login cannot see. */
  readonly kind: ObjectClass | 'other' | 'hidden';
  /** In hex. A data object has its application as its id. */
  readonly id: string;
  readonly label: string;
  /** Hex. Set if applications know a certificate through PKCS#11 by another label. See keys/meta-object.ts. */
  readonly pkcs11Label?: string;
  /** Names the object for people. */
  readonly name: string;
  /** The SHA-256 of the content, in hex, or null if it was not read. The salt comes before possible secrets. */
  readonly digest: string | null;
  /** For certificates: the SHA-256 of the certified public key (SPKI), in hex. */
  readonly publicKey?: string;
  /** For certificates that can be read. `lastDay` is the last day of the validity, for example 2031-05-03. */
  readonly role?: { readonly isAuthority: boolean; readonly isSelfSigned: boolean; readonly lastDay: string };
  /** The ids of the private keys that take the object along when they move. Empty if the object stands alone. */
  readonly owners: readonly string[];
  /** Names the same keys with their labels, because several keys can have one id. Absent: the ids are enough. */
  readonly bonds?: readonly CertificateBond[];
  /** For a public object that stands alone: the public keys (SPKI, hex) whose private keys would take it along. */
  readonly certifiedKeys?: readonly string[];
  /** Stands for content that cannot be read, such as hidden domains. A decision covers only the parts of its time. */
  readonly parts?: readonly string[];
  /** For `hidden`: the device has failed to list the objects of this kind. There may be any number of them. */
  readonly unlisted?: ObjectClass | 'other';
  /** For `hidden`: the login that sees this part. A check that passes under that login covers the part. */
  readonly login?: string;
  /** For `hidden`: a sentence, without its full stop, that tells the operator how keyferry gets to see the part. */
  readonly remedy?: string;
  /** Set for an object that only marks another one as trusted: the word in `allow_lost` that lets it go. */
  readonly loss?: 'trusted';
  /** Says why the object has no digest, if the device does not simply hide its content. */
  readonly problem?: string;
}
