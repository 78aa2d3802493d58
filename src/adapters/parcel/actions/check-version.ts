/**
 * check-version finds keys that a backup has in several versions, because the key on the HSM was replaced between two
 * runs. Only a person can say which one is right, and an application that looks for its key by name must not find two.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import type { Finding } from '../../../device/adapter.ts';
import { block, done } from '../../../device/kit/action.ts';
import { key } from '../../../device/kit/arguments.ts';
import type { KeyRef } from '../../../primitives/keys/key-record.ts';
import { object, withDefault } from '../../../primitives/schema/shape.ts';
import type { Packed } from '../key-index.ts';
import type { Parcel } from '../parcel.ts';
import { parcelAction } from './parcel-action.ts';

/** The date helps people to choose. Copying a folder can change it, so keyferry does not choose by it. */
function inWords(parcel: Parcel, { file, record: { kcv } }: Packed): string {
  const stats = statSync(join(parcel.folder, file), { throwIfNoEntry: false });
  const facts = [
    ...(kcv === null ? [] : [`KCV ${kcv}`]),
    ...(stats === undefined ? [] : [`written ${stats.mtime.toISOString().slice(0, 16).replace('T', ' ')} UTC`]),
  ];
  return facts.length === 0 ? file : `${file} (${facts.join(', ')})`;
}

function findingFor(parcel: Parcel, key: KeyRef, without: string): Finding | null {
  const leftOut = without.split(/[\s,]+/);
  const own = parcel.find(key);
  if (leftOut.includes(own.file)) return { level: 'skip', reason: `left out: ${own.file}` };
  const versions = parcel.index
    .namesakes(key.locator)
    .filter((packed) => !leftOut.includes(packed.file) && !parcel.index.isReplaced(packed));
  if (versions.length < 2) return null;
  const files = versions.map((each) => inWords(parcel, each)).join(' and ');
  return block(
    `the ${parcel.isBackup ? 'backup' : 'folder'} has ${versions.length} versions of this key: ${files}; name the files to leave out with -i without=FILE`,
  );
}

export const checkVersion = parcelAction({
  spec: {
    name: 'check-version',
    summary: 'Check that the parcel has only one version of a key',
    effect: 'read',
    role: { kind: 'check' },
    input: object({
      key: key('The key in the parcel'),
      without: withDefault(
        { kind: 'string', description: 'Names of files to leave out, with commas between them' },
        '',
      ),
    }),
    outputs: {},
  },
  preview(parcel, { key, without = '' }) {
    const finding = key === undefined ? null : findingFor(parcel, key, without);
    return finding === null ? [] : [finding];
  },
  async perform(parcel, { args: { key, without } }) {
    const finding = findingFor(parcel, key, without);
    if (finding !== null) throw parcel.fail('key-ambiguous', `${finding.reason}.`);
    return done({});
  },
});
