/** Loads the code for files, which a plain move of keys does not need. */

import { FILES } from '../../device/built-in/built-ins.ts';
import type { FilesAdapter } from '../../device/built-in/files-adapter.ts';
import { callsIn } from '../../playbook/actions.ts';
import { fieldOf, type SourceNode } from '../../playbook/source-tree.ts';
import { loadFiles } from './registry.ts';

type FileJob = { readonly files: FilesAdapter } & typeof import('../../records/ledger/moved-manifest.ts') &
  Pick<typeof import('../../gate/files/files-by-record.ts'), 'laterSerials'>;

/**
 * Rejects with the error of Node.js, which commands report as `package-unloadable`. It must not become a KeyferryError
 * here: the ledger would take that for one unreadable run, and go on without the files that the run lists.
 */
export async function loadFileJob(): Promise<FileJob> {
  const [{ files }, moved, { laterSerials }] = await Promise.all([
    loadFiles(),
    import('../../records/ledger/moved-manifest.ts'),
    import('../../gate/files/files-by-record.ts'),
    // The gate imports this module during a run, when the package may have been replaced.
    import('../../gate/files/listed-data.ts'),
  ]);
  return { files, ...moved, laterSerials };
}

/** Loads the adapter unless the playbook is known to have neither `items` nor an action on files. */
export async function filesNamedIn(playbook: SourceNode | undefined): Promise<FilesAdapter | undefined> {
  const isNamed =
    playbook === undefined ||
    fieldOf(playbook, 'items') !== undefined ||
    callsIn(playbook).some(({ target }) => target === FILES);
  return isNamed ? (await loadFileJob()).files : undefined;
}
