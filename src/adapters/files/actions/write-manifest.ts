/**
 * write-manifest writes a manifest again, with the keys, algorithms and IVs that its files have now. If no row has to
 * change, the old manifest is right, and a new one from earlier is deleted.
 */

import { rm } from 'node:fs/promises';
import { type FilesConnection, fileAction } from '../../../device/built-in/connection.ts';
import { ABSENT, block, done } from '../../../device/kit/action.ts';
import { changes, REWRITTEN } from '../../../device/kit/predictions.ts';
import { namesAndMore } from '../../../encoding/wording.ts';
import { KeyferryError } from '../../../errors/keyferry-error.ts';
import { object, path, required } from '../../../schema/shape.ts';
import { systemReason } from '../../../storage/read-file.ts';
import { copyRightsAt } from '../access-rights.ts';
import { writeArtifact } from '../artifact.ts';
import { attempt, exists, failure } from '../key-file.ts';
import { currentRows, type ManifestFile, mistakeInNewRows } from '../listed/current-rows.ts';
import { changedManifest, readManifest } from '../manifest.ts';
import { folderFindings } from '../paths.ts';
import { alone } from '../results.ts';
import { text } from './arguments.ts';

/** The number of files that a notice names. */
const NAMED_FILES = 10;

const FOREIGN = 'already exists and cannot be read as a manifest';

export const writeManifest = fileAction({
  spec: {
    name: 'write-manifest',
    summary: 'Write a manifest again with the keys, algorithms and IVs that its files have now',
    predict: ({ path: file }) => [changes('file', file, REWRITTEN)],
    effect: 'change',
    isRewritten: true,
    input: object({ manifest: required(path('the old manifest')), path: required(path('the new manifest')) }),
    outputs: { path: text('the new manifest') },
  },
  async preview(_connection, { manifest: old, path: file }) {
    if (file === undefined) return [];
    const earlier = await earlierManifest(file);
    if (earlier === 'foreign')
      return [block(`${file} ${FOREIGN}, so it cannot get the new IVs; correct it, or give it another name`)];
    const mistake = old === undefined ? null : await mistakeIn(earlier, old);
    return mistake === null ? await folderFindings(file) : [block(`${file} ${mistake}; correct that row first`)];
  },
  // Runs over different rows of one manifest can end at the same time.
  perform: (connection, { args: { manifest: old, path: file } }) =>
    alone(connection, file, async () => {
      const earlier = await earlierManifest(file);
      const obstacle = earlier === 'foreign' ? FOREIGN : await mistakeIn(earlier, old);
      if (earlier !== 'foreign' && obstacle === null)
        return done({ path: await write(connection, old, file, earlier) });
      // The obstacle has appeared since the plan. The results are committed, so their IVs go to another path.
      const written = await write(connection, old, `${file}.${connection.writtenFiles.run}`, null);
      throw failure(`${file} ${obstacle}, so it was left as it is; the keys and IVs of the files are in ${written}`);
    }),
  /** The call is safe to repeat: the manifest is written atomically, and gets the same content. */
  reconcile: async () => ABSENT,
  byHand: ({ path: file, manifest }) => [
    `Write ${file}: the rows of ${manifest}, with the new key, algorithm and IV of each file.`,
  ],
});

async function mistakeIn(earlier: ManifestFile | null, old: string): Promise<string | null> {
  const mistake = earlier && (await mistakeInNewRows({ path: old, manifest: readManifest(old) }, earlier));
  return mistake && `has a row that keyferry cannot read and would lose (${mistake})`;
}

/** Returns the path of the manifest that describes the files: `file`, or `old` if no row has changed. */
async function write(
  connection: FilesConnection,
  old: string,
  file: string,
  earlier: ManifestFile | null,
): Promise<string> {
  const { notice } = connection;
  const manifest = readManifest(old);
  const { rows, changes, unproven } = await currentRows({ path: old, manifest }, earlier, connection);
  if (changes.size === 0) {
    // A playbook may write the manifest in its own place.
    if (file !== old) await attempt(file, 'delete', () => rm(file, { force: true }));
    return old;
  }
  const bytes = Buffer.from(changedManifest({ ...manifest, rows }, changes));
  // Applications read and write this file. If its rights cannot be kept, they still need their IVs.
  const keepRights = (temporary: string): Promise<void> =>
    copyRightsAt(file, temporary).catch((error: unknown) => {
      if (!(error instanceof KeyferryError)) throw error;
      notice(`${file} could not keep its owner or its rights. Set them again, so that the applications can use it.`);
    });
  await writeArtifact({ path: file, bytes, replace: true, finish: earlier === null ? undefined : keepRights });
  notice(`The new keys, algorithms and IVs of the files are in ${file}`);
  if (unproven.length > 0) {
    notice(
      `Check the rows of these files. They keep the key and IV from an earlier commit, which keyferry could not prove again: ${namesAndMore(unproven, NAMED_FILES)}`,
    );
  }
  return file;
}

/** Returns null if there is no such file, and `foreign` if writing a manifest there would destroy something else. */
async function earlierManifest(file: string): Promise<ManifestFile | 'foreign' | null> {
  if (!(await exists(file))) return null;
  try {
    const manifest = readManifest(file);
    const isList = manifest.rows.length === 0 || manifest.rows.some(({ values }) => values.path !== undefined);
    return isList ? { path: file, manifest } : 'foreign';
  } catch (error) {
    const isFile = !['EISDIR', 'not a regular file'].includes(systemReason((error as Error).cause));
    if (error instanceof KeyferryError && (error.code !== 'file-unreadable' || !isFile)) return 'foreign';
    throw error;
  }
}
