/** Describes the files that a manifest or a pattern names, and the rows of a manifest. */

export interface DescribedFile {
  readonly path: string;
  readonly manifest: string | null;
  /** Empty if the row names none. */
  readonly algorithm: string;
}

export interface FileForm {
  /** A CMS message has one algorithm for each recipient that the key can be. Empty: keyferry knows none. */
  readonly algorithms: readonly string[];
  /** The size in bytes, or 0 if the file is missing. */
  readonly size: number;
  readonly isCms?: true;
  /** True if the file can hold a wrapped key. */
  readonly mayBeDataKey: boolean;
  /** The length of the IV of AES-GCM. */
  readonly ivBytes?: number | undefined;
}

export interface FileRow {
  /** When the file was last changed (ISO 8601), or an empty text if it does not exist. */
  readonly modified: string;
  /** The columns of the row, as expressions name them. */
  readonly values: Readonly<Record<string, string>>;
  /** For a row without `new-key`: the other name that the plan has found for the copy or successor of its key. */
  readonly newKey?: string;
  /** The name of today, if the row names its key by a former one. */
  readonly oldKey?: string;
}

/** A file that the playbook's `items:` names. */
export interface SourceFile {
  /** Absolute path. */
  readonly path: string;
  /** The name of the file, or its path as the manifest lists it. */
  readonly name: string;
  /** Size in bytes. */
  readonly size: number;
  /** Only for files that a manifest lists. */
  readonly row?: FileRow;
  /** Only for files that a manifest lists: the row, for example `files.csv:12`. */
  readonly place?: string;
  /** Only for files that a manifest lists: where the row has a mistake, and which. */
  readonly problem?: string;
}

export interface ManifestRow {
  /** For example `files.csv:12`. */
  readonly place: string;
  /** The cells that are not empty, by the name of their column. */
  readonly values: Readonly<Record<string, string>>;
  /** Says where the row has a mistake, and which. Null if the row is correct. */
  readonly problem: string | null;
  /** True if the file ends in the middle of this row, or if a missing line end may have joined two rows. */
  readonly mayHideRows?: true;
  /** The cells of the columns that keyferry does not know. */
  readonly others?: Readonly<Record<string, unknown>> | undefined;
  /** The comment lines that follow the row. */
  readonly comments?: readonly string[];
  /** The row as it is in the file, without the line end. */
  readonly text: string;
}
