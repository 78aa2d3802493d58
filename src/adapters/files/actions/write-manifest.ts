/**
 * write-manifest writes a manifest again, with the keys, algorithms and IVs that its files have now. If no row has to
 * change, the old manifest is right, and a new one from earlier is deleted.
 */

import { fileAction } from '../../../device/built-in/connection.ts';
import { ABSENT, block, done } from '../../../device/kit/action.ts';
import { changes, REWRITTEN } from '../../../device/kit/predictions.ts';
import { object, path, required } from '../../../primitives/schema/shape.ts';
import { doubtAbout, readWithVersions } from '../new-manifest/reading.ts';
import { ManifestUpdate, obstacleIn, whyForeign } from '../new-manifest/update.ts';
import { folderFindings } from '../paths.ts';
import { alone } from '../results.ts';
import { text } from './arguments.ts';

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
    const reading = readWithVersions(file);
    if (reading.manifest === 'foreign')
      return [
        block(`${file} ${whyForeign(reading)}, so it cannot get the new IVs; correct it, or give it another name`),
      ];
    const mistake = old === undefined ? null : await obstacleIn(reading, old);
    if (mistake !== null) return [block(`${file} ${mistake}; correct that row first`)];
    const doubt = await doubtAbout(reading);
    return doubt === null ? await folderFindings(file) : [block(doubt)];
  },
  // Runs over different rows of one manifest can end at the same time.
  perform: (connection, { args: { manifest: old, path: file } }) =>
    alone(connection, file, async () => done({ path: await new ManifestUpdate(connection, old, file).perform() })),
  /** The call is safe to repeat: it reads the manifest again, together with the version that it may have replaced. */
  reconcile: async () => ABSENT,
  byHand: ({ path: file, manifest }) => [
    `Write ${file}: the rows of ${manifest}, with the new key, algorithm and IV of each file.`,
  ],
});
