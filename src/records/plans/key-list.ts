/** A list of keys narrows a playbook to these keys, and can give them new names. */

import { type KmsKeyName, readKmsKeyName } from '../../device/services/kms-key-name.ts';
import type { Mistake } from '../../playbook/answers/decision-kinds.ts';
import type { Aliased, Versioned } from '../../primitives/keys/key-name.ts';
import { type KeyRecord, keyKind, type Locator, type NewName } from '../../primitives/keys/key-record.ts';

/** The part of a row that stays with the key in its plan and its report. */
export interface Listing {
  readonly newName?: NewName | undefined;
  readonly wave?: string | undefined;
  /** The cells of the columns that keyferry does not know, such as the owner, by their titles. */
  readonly columns?: Readonly<Record<string, string>> | undefined;
  /** The place of the row, if it has a `kms-usage` or `kms-key`, for messages. No plan file stores it. */
  readonly place?: string | undefined;
}

/** A key or another object, as a row can name it. */
export interface NamedObject extends Pick<Locator, 'id' | 'label'>, Versioned, Aliased {
  readonly class: string;
}

type KnownKey = Versioned & Aliased & Pick<KeyRecord, 'locator'> & Partial<Pick<KeyRecord, 'bits' | 'algorithm'>>;

/** `kind` is for example `aes-256`. The list under `leave` compares it. */
interface WithKind {
  readonly kind?: string;
}

export function namedKey(key: KnownKey & WithKind): Locator & Versioned & Aliased & WithKind {
  const { locator, versionOf, versions, bits, algorithm, aliases } = key;
  const kind = bits === undefined ? key.kind : keyKind({ type: locator.type, bits, algorithm });
  const named = kind ? { kind, ...locator } : locator;
  if (aliases !== undefined) return { ...named, aliases };
  return versionOf === undefined && versions === undefined ? named : { ...named, versionOf, versions };
}

/** A key must match every field that its row has. */
export interface KeyRow extends Listing {
  /** For example `keys.csv:12`. */
  readonly place: string;
  /** A label, or an id in hex. Only lists without a heading have it. */
  readonly name?: string | undefined;
  readonly label?: string | undefined;
  /** In lower-case hex. */
  readonly id?: string | undefined;
  readonly class?: string | undefined;
}

export type KeyList =
  | {
      readonly file: string;
      /** Set if the operator has named the sheet of a workbook. */
      readonly sheet?: string | undefined;
      readonly rows: readonly KeyRow[];
      readonly wave?: string | undefined;
      /** Warnings about the file, for example about an ignored column. */
      readonly notes?: readonly string[];
    }
  /**
   * Keys that were found on the device a moment ago, by their `locatorName`. Some may be gone. A playbook over a
   * manifest takes the files of these keys.
   */
  | {
      readonly found: ReadonlyMap<string, Listing>;
      /** If true, a private key does not take its public key along if that cannot be disabled. */
      readonly skipsFixedHalves?: boolean;
    };

/** Any other word may change the meaning, as in `previous owner`, `owner until 2020` or `owner approved`. */
const OWNER_TITLE =
  /^((key|app|application|business|technical|service|system|product|data|team|current|responsible) ?)?owners?( ?(name|team|group|e ?mail|\(s\)))?$/;

/** Returns the title of the cell that names the owner. `owner` takes precedence over titles such as `owner email`. */
export function ownerColumnIn({ columns = {} }: Listing): string | undefined {
  const titles = Object.keys(columns).filter(
    (title) => /owner/i.test(title) && OWNER_TITLE.test(title.toLowerCase().replaceAll(/[\s_-]+/g, ' ')),
  );
  return titles.find((title) => /^owners?$/i.test(title)) ?? titles[0];
}

/** Returns the empty text if the row names no owner. */
export const ownerIn = (listing: Listing): string => listing.columns?.[ownerColumnIn(listing) ?? ''] ?? '';

/** Two names of owners or waves are the same if this text is. People vary the case and the spaces. */
export const comparableName = (name: string): string => name.normalize().toLowerCase().replace(/\s+/g, ' ').trim();

export const isSuccessorColumn = (title: string): boolean => /^adopt[\s_-]?successor$/i.test(title);

/** Returns the label or id of the key on the new device that an application has generated in the place of this one. */
export const namedSuccessorIn = ({ columns = {} }: Listing = {}): string | undefined =>
  Object.entries(columns).find(([title]) => isSuccessorColumn(title))?.[1];

export const USAGE_COLUMN = 'kms-usage';

export const resemblesUsageColumn = (title: string): boolean =>
  /^(aws[\s_-]*)?kms[\s_-]*(key[\s_-]*)?usages?$/i.test(title);

export const PREPARED_COLUMN = 'kms-key';

export const isPreparedColumn = (title: string): boolean => /^kms[\s_-]*key$/i.test(title);

export const resemblesPreparedColumn = (title: string): boolean =>
  /^(aws[\s_-]*)?kms[\s_-]*(keys?|(key[\s_-]*)?(id|arn|alias))$/i.test(title);

/** Returns the cell that names the prepared key in AWS KMS. */
export const preparedCellIn = ({ columns }: Listing): string | undefined =>
  columns && Object.entries(columns).find(([title]) => isPreparedColumn(title))?.[1];

export const preparedNameIn = (listing: Listing): KmsKeyName | undefined =>
  readKmsKeyName(preparedCellIn(listing) ?? '');

/** Returns a function that gets the cells of that column from top to bottom, and returns null for a good one. */
export function preparedCellChecker(): (cell: { text: string; line: number }) => Mistake | null {
  const lines = new Map<string, number>();
  return ({ text, line }) => {
    const { name } = readKmsKeyName(text) ?? {};
    if (name === undefined)
      return {
        problem: `${text} is no name of a KMS key`,
        hint: 'write its id, its ARN or alias/NAME, or empty the cell',
      };
    if (lines.has(name))
      return {
        problem: `row ${lines.get(name)} names the KMS key ${name} too`,
        hint: 'prepare one KMS key for each key',
      };
    lines.set(name, line);
    return null;
  };
}

/** Returns undefined if the key keeps its name. */
export function newNameInWords({ newName }: Listing): string | undefined {
  if (newName === undefined) return undefined;
  const { label, id } = newName;
  return `becomes ${[label === undefined ? '' : `"${label}"`, id === undefined ? '' : `id ${id}`].filter(Boolean).join(' with ')}`;
}

/** The fields that plans and reports add for a key from a list. */
export const listingJson = ({ newName, wave, columns }: Listing): Listing => ({ newName, wave, columns });
