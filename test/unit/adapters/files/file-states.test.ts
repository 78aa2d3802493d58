/** Decides the state of a listed file from the files in its folder. No device takes part, so nothing gets a proof. */

import { hash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ListedFileOwner } from '../../../../src/adapters/files/listed/owner.ts';
import { failsIfWrong } from '../../../../src/adapters/files/listed/writer.ts';
import { NO_RENAMES } from '../../../../src/device/built-in/file-record.ts';
import type { FileHistory } from '../../../../src/device/built-in/file-states.ts';
import type { OwnedContext } from '../../../../src/gate/files/file-context.ts';
import { unconvertedFiles } from '../../../../src/gate/files/unconverted-files.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const [OLD_IV, NEW_IV, OWN_IV] = ['00'.repeat(16), '11'.repeat(16), '22'.repeat(16)];
const [OLD, RESULT, WRITTEN] = ['o'.repeat(32), 'r'.repeat(32), 'w'.repeat(32)];
const HEADING = 'path,key,algorithm,iv,sha256\n';
const rowWith = (iv: string, algorithm = 'aes-cbc', sha256 = ''): string =>
  `${HEADING}a,orders,${algorithm},${iv},${sha256}\n`;
const BROKEN = `${rowWith(OWN_IV)}"x\n`;

const version = (content: string, iv: string, serial: string) => ({
  key: { serial, class: 'secret', type: 'aes', id: '01', label: Buffer.from('orders').toString('hex') },
  ...{ algorithm: 'aes-cbc', iv, aad: '' },
  ...{ size: content.length, modified: '0', inode: '0/0', sha256: hash('sha256', content) },
});
const RECORD = {
  'a.reencrypted.json': JSON.stringify({
    format: 2,
    proof: 'none',
    original: version(OLD, OLD_IV, '1'),
    result: version(RESULT, NEW_IV, '2'),
  }),
};
const WAITING = { ...RECORD, 'a.reencrypted': RESULT };

function folderWith(files: Readonly<Record<string, string>>) {
  const folder = temporaryFolder();
  for (const [name, content] of Object.entries({ 'files.csv': rowWith(OLD_IV), ...files }))
    writeFileSync(join(folder, name), content);
  return {
    path: join(folder, 'a'),
    manifest: join(folder, 'files.csv'),
    owner: new ListedFileOwner('each-time', NO_RENAMES),
  };
}

const historyWith = (isCutOver: boolean): FileHistory => ({
  isDataKey: false,
  names: NO_RENAMES,
  cutOverFrom: () =>
    isCutOver ? { iv: NEW_IV, digest: hash('sha256', RESULT), originalDigest: hash('sha256', OLD) } : undefined,
  resultsInPlace: () => new Map(),
  wasListedAs: (_path, { iv }) => iv === OLD_IV,
  keysNamed: async () => [],
});

test.each([
  ['has no new manifest', { a: OLD }, false, 'unconverted'],
  ['is repeated in the new manifest', { a: OLD, 'files.csv.new': rowWith(OLD_IV) }, false, 'unconverted'],
  ['has another IV there', { a: WRITTEN, 'files.csv.new': rowWith(OWN_IV) }, false, 'in-doubt'],
  ['has an unreadable new manifest', { a: WRITTEN, 'files.csv.new': BROKEN }, false, 'in-doubt'],
  [
    'may be meant by a row without a path',
    { a: WRITTEN, 'files.csv.new': `${HEADING},orders,,,\n` },
    false,
    'in-doubt',
  ],
  [
    'has an unreadable new manifest, and a digest that a conversion would compare',
    { a: OLD, 'files.csv': rowWith(OLD_IV, 'aes-cbc', 'ab'.repeat(32)), 'files.csv.new': BROKEN },
    false,
    'unconverted',
  ],
  [
    'waits unchanged beside an unreadable new manifest',
    { a: OLD, ...WAITING, 'files.csv.new': BROKEN },
    false,
    'converted',
  ],
  ['was written while its result waited', { a: WRITTEN, ...WAITING }, false, 'unconverted'],
  [
    'was written, with an unreadable new manifest',
    { a: WRITTEN, ...WAITING, 'files.csv.new': BROKEN },
    false,
    'in-doubt',
  ],
  [
    'was written, with a mistake in its new row',
    { a: WRITTEN, ...WAITING, 'files.csv.new': rowWith(OWN_IV, 'aes-cbc', 'short') },
    false,
    'in-doubt',
  ],
  ['has lost its record after the cut-over', { a: WRITTEN, 'files.csv.new': rowWith(NEW_IV) }, true, 'in-doubt'],
  ['has lost its record, and has its old content', { a: OLD, 'files.csv.new': rowWith(NEW_IV) }, true, 'old-again'],
  ['has lost its record and its new row', { a: OLD, 'files.csv.new': HEADING }, true, 'unconverted'],
  ['was restored from a backup', { a: OLD, 'a.original': OLD, ...RECORD }, true, 'old-again'],
  ['has left only its record', RECORD, true, 'deleted'],
])('a file that %s', async (_name, files, isCutOver, expected) => {
  const { path, manifest, owner } = folderWith(files);
  const question = { manifest, devices: new Map(), history: historyWith(isCutOver) };
  expect((await owner.stateOf(await owner.observe(path), question)).name).toBe(expected);
});

test.each([
  ['is in place', { a: RESULT, ...RECORD }, []],
  ['has left its record', RECORD, []],
  ['is missing together with its record', {}, [true]],
])('after its cut-over, a file that %s keeps keys only if it is unknown', async (_name, files, expected) => {
  const { path, manifest, owner } = folderWith(files);
  const ledger = {
    manifestsOf: () => [owner.manifestAt(manifest)],
    keys: () => [],
    files: { placeOf: () => 'in-place', resultsInPlace: () => new Map([[hash('sha256', RESULT), { path }]]) },
  };
  const open: (boolean | undefined)[] = [];
  const context = { ledger, owner, devices: new Map() } as unknown as OwnedContext;
  for await (const { isMissing } of unconvertedFiles('1', context)) open.push(isMissing);
  expect(open).toEqual(expected);
});

/** The beginning of a CMS message of the type EnvelopedData, without any recipient that can be read. */
const CMS = Buffer.from('308006092a864886f70d010703a0803080020100', 'hex');

test.each([
  ['aes-gcm', OLD, true],
  ['aes-kw', OLD, true],
  ['aws-kms', OLD, true],
  ['', 'vault:v1:AAAA', true],
  ['aes-cbc', OLD, false],
  ['rsa-pkcs1', OLD, false],
  ['aes-cfb', OLD, false],
  ['rsa-oaep-sha256', CMS, false],
  ['', CMS, false],
])(
  'the algorithm "%s" of file %# counts as authenticated only if it is known',
  async (algorithm, content, expected) => {
    const { path } = folderWith({});
    writeFileSync(path, content);
    expect(await failsIfWrong(path, { algorithm })).toBe(expected);
  },
);
