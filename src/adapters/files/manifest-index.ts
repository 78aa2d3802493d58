/** Finds the rows of a file in a manifest, as that manifest is on disk now. */
import { statSync } from 'node:fs';
import type { ManifestRow } from '../../device/built-in/files-adapter.ts';
import { addTo } from '../../lists-by-key.ts';
import { FileNames, listedPath } from '../../storage/file-names.ts';
import { readManifest } from './manifest.ts';

type Row = Pick<ManifestRow, 'values' | 'problem'>;
type RowsByPath = ReadonlyMap<string, readonly Row[]>;

/** Thousands of files share a manifest, so it is read again only when it has changed. */
const MANIFESTS = new Map<string, { readonly version: string; readonly rows: RowsByPath }>();

/** A manifest that does not exist has no rows. Throws if it exists and cannot be read. */
export function rowsOf(path: string, manifest: string): readonly Row[] {
  const stats = statSync(manifest, { bigint: true, throwIfNoEntry: false });
  if (stats === undefined) return [];
  const version = `${stats.size} ${stats.ctimeNs}`;
  const known = MANIFESTS.get(manifest);
  const rows = known?.version === version ? known.rows : readRows(manifest);
  MANIFESTS.set(manifest, { version, rows });
  return rows.get(path) ?? [];
}

function readRows(manifest: string): RowsByPath {
  const rows = new Map<string, Row[]>();
  const names = new FileNames();
  for (const { values, problem } of readManifest(manifest).rows)
    if (values.path !== undefined) addTo(rows, listedPath(manifest, values.path, names), { values, problem });
  return rows;
}

export const hasRow = (path: string, manifest: string): boolean => rowsOf(path, manifest).length > 0;
