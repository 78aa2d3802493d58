/** An old token that five teams share: 175 keys, 28 certificates, and the files and the list of its migration. */
import { createCipheriv, randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { aPair, aSecret, type PairKind, type SecretKind, write } from '../test/support/modules/object-kinds.ts';
import { CK, KEY, PlainModule } from '../test/support/modules/plain-module.ts';
import { SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';
import { writeEncryptedFiles } from './encrypted-files.ts';
import { BENCH_PIN, makeSoftHsmTokens } from './softhsm-tokens.ts';
import { KEK, KEK_LABEL } from './templates.ts';

/** The fields of the migration file. */
export const FILES_OF_TEAMS = { keys: 'keys.csv', data: 'files.csv', deks: 'deks.csv' };

const KINDS = {
  aes: (label: string): SecretKind => aSecret(label, KEY.AES, 32),
  'aes-128': (label: string): SecretKind => aSecret(label, KEY.AES, 16),
  hmac: (label: string): SecretKind => aSecret(label, KEY.GENERIC_SECRET, 32),
  rsa: (label: string): PairKind => aPair(label, 'rsa-2048', { certificates: 1 }),
  ec: (label: string): PairKind => aPair(label, 'P-256', { certificates: 1 }),
};

/** locked: the keys are not exportable. files: they are not exportable, and each has four encrypted files. */
type Group = readonly [name: string, wave: string, kind: keyof typeof KINDS, count: number, more?: 'locked' | 'files'];

const GROUPS: readonly Group[] = [
  ['hr-records', 'pilot', 'aes', 18],
  ['hr-sign', 'pilot', 'rsa', 2],
  ['hr-archive', 'pilot', 'aes', 1, 'files'],
  ['web-tls', '1', 'rsa', 8],
  ['web-edge', '1', 'rsa', 3, 'locked'],
  ['web-api', '1', 'ec', 3],
  ['web-cookie', '1', 'hmac', 5],
  ['idp-token', '1', 'ec', 5],
  ['idp-saml', '1', 'ec', 4, 'locked'],
  ['idp-otp', '1', 'hmac', 8],
  ['idp-session', '1', 'hmac', 3, 'locked'],
  ['idp-store', '1', 'aes', 6],
  ['dwh-column', '2', 'aes', 30],
  ['dwh-legacy', '2', 'aes-128', 8],
  ['pay-card', '3', 'aes', 55],
  ['pay-mac', '3', 'hmac', 10],
  ['pay-settle', '3', 'rsa', 3],
  ['pay-vault', '3', 'aes', 2, 'files'],
];

const DATA_KEYS = 13;
const KEY_WRAP_IV = Buffer.alloc(8, 0xa6);

/** Makes the tokens `source` and `target` in `dir`, and writes the files into `folder`. */
export function makeTokenOfTeams(dir: string, folder: string): void {
  makeSoftHsmTokens(dir, 0);
  const module = PlainModule.load(SOFTHSM_MODULE);
  const session = module.open('source', BENCH_PIN);
  const rows = ['label,wave', `${KEK_LABEL},2`];
  const withFiles: SecretKind[] = [];
  for (const [name, wave, kind, count, more] of GROUPS)
    for (let number = 1; number <= count; number += 1) {
      const key = KINDS[kind](`${name}-${number}`);
      write(module, session, { ...key, isLocked: more !== undefined });
      rows.push(`${key.label},${wave}`);
      if (more === 'files' && key.kind === 'secret') withFiles.push(key);
    }
  const kek = randomBytes(32);
  module.create(session, [...KEK, [CK.VALUE, kek]]);
  module.finalize();

  const save = (name: string, content: string | Buffer): void =>
    writeFileSync(join(folder, name), content, { mode: 0o600 });
  const paths = Array.from({ length: DATA_KEYS }, (_, index) => `${index}.dek`);
  for (const path of paths) save(path, createCipheriv('id-aes256-wrap', kek, KEY_WRAP_IV).update(randomBytes(32)));
  save(FILES_OF_TEAMS.deks, `path,key,algorithm\n${paths.map((path) => `${path},${KEK_LABEL},aes-kw\n`).join('')}`);
  save(FILES_OF_TEAMS.keys, `${rows.join('\n')}\n`);
  writeEncryptedFiles(folder, withFiles);
}
