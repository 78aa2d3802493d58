/** Reads the names of a key in AWS KMS: a key id, an alias, or the ARN of either. */

const KEY_ID = '[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}|mrk-[0-9a-fA-F]{32}';
const ALIAS = 'alias/[a-zA-Z0-9:/_-]{1,250}';
const PLAIN = RegExp(`^(?:(?<id>${KEY_ID})|(?<alias>${ALIAS}))$`);
const ARN = RegExp(
  `^arn:aws[a-z-]*:kms:(?<region>[a-z0-9-]+):(?<account>\\d{12}):(?:key/(?<id>${KEY_ID})|(?<alias>${ALIAS}))$`,
);

export interface KmsKeyName {
  /** The key id in lower case, or the alias with its prefix `alias/`. */
  readonly name: string;
  readonly isAlias: boolean;
  /** Only an ARN has these. */
  readonly region?: string | undefined;
  readonly account?: string | undefined;
}

/** Returns undefined if AWS KMS has no such form of name. */
export function readKmsKeyName(text: string): KmsKeyName | undefined {
  const { id, alias, region, account } = (PLAIN.exec(text) ?? ARN.exec(text))?.groups ?? {};
  const name = id?.toLowerCase() ?? alias;
  return name === undefined ? undefined : { name, isAlias: id === undefined, region, account };
}
