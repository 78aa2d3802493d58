/**
 * Finds names for keys that cloud services accept. The services refuse an import under another name, and by then the
 * key is already packed.
 */
import { createHash } from 'node:crypto';

export interface NameRule {
  /** Matches every name that the service accepts. */
  readonly accepted: RegExp;
  /** Matches characters that no name can contain. */
  readonly refused: RegExp;
  readonly longest: number;
  /**
   * True if the service takes "Pay" and "pay" for the same name. Names are then in lower case, so that two keys cannot
   * share one unnoticed.
   */
  readonly ignoresCase?: boolean;
}

export const CLOUD_KEY_NAMES = {
  // https://learn.microsoft.com/azure/key-vault/general/about-keys-secrets-certificates#vault-name-and-object-name
  azure: { accepted: /^[a-z][a-z0-9-]{0,126}$/, refused: /[^a-z0-9-]+/g, longest: 127, ignoresCase: true },
  // https://cloud.google.com/kms/docs/reference/rest/v1/projects.locations.keyRings.cryptoKeys/create
  // The service also accepts names that begin with a hyphen, but `gcloud` takes them for options.
  google: { accepted: /^\w[\w-]{0,62}$/, refused: /[^\w-]+/g, longest: 63 },
  // GenericNameRegex in sdk/framework/path.go of Vault and OpenBao. Neither limits the length, but names of files do.
  transit: { accepted: /^\w(?:[\w.-]{0,198}\w)?$/, refused: /[^\w.-]+/g, longest: 200 },
  // A display name may be any text. This limit leaves room for the file names of packages.
  oracle: { accepted: /^[^\p{Cc}]{1,200}$/u, refused: /\p{Cc}+/gu, longest: 200 },
} as const satisfies Record<string, NameRule>;

/**
 * Returns `wish` if the service accepts it, else a similar name. A name that had to be cut ends with a digest of the
 * whole wish.
 */
export function nameFitting({ accepted, refused, longest, ignoresCase }: NameRule, wish: string): string {
  const text = ignoresCase === true ? wish.toLowerCase() : wish;
  if (accepted.test(text)) return text;
  const plain = text.replace(refused, '-').replace(/^[.-]+|[.-]+$/g, '');
  const named = /^[a-z]/i.test(plain) ? plain : `key-${plain}`;
  if (accepted.test(named)) return named;
  const digest = createHash('sha256').update(text).digest('hex').slice(0, 8);
  return `${named.slice(0, longest - digest.length - 1).replace(/[.-]+$/, '')}-${digest}`;
}
