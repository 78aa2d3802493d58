/** Writes and reads the encrypted files of an application with Node's own cryptography. */

import { constants, publicEncrypt } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Cipher, decrypt, encrypt } from './ciphers.ts';
import type { DeviceKey } from './device-keys.ts';
import { KEYS, type KeyName, labelOf } from './themes.ts';

export const MANIFEST = 'files.csv';
export const DEK_MANIFEST = 'deks.csv';

/**
 * Maps the name of each file to its algorithm. CBC accepts a wrong IV, and GCM does not. Without padding, CBC also
 * accepts a wrong key.
 */
const FILES = {
  invoice: 'aes-cbc',
  order: 'aes-gcm',
  dek: 'aes-cbc-nopad',
  'vault-dek': 'vault-transit',
  'rsa-dek': 'rsa-pkcs1',
} as const satisfies Readonly<Record<string, Cipher>>;
export type FileName = keyof typeof FILES;

/** The whole files. Each of the other files holds a data key (DEK). */
export const FILE_NAMES: readonly FileName[] = ['invoice', 'order'];
export const isDek = (name: FileName): boolean => !FILE_NAMES.includes(name);

/** The IVs that the application uses with its old key, whether the manifest lists the file or not. */
const OLD_IVS = {
  invoice: '000102030405060708090a0b0c0d0e0f',
  order: '101112131415161718191a1b',
  dek: '202122232425262728292a2b2c2d2e2f',
  'vault-dek': '',
  'rsa-dek': '',
} as const;

/** The rows name their key by its label or by its id. A broken manifest has a heading that nobody can read. */
export type ManifestForm = 'labels' | 'ids' | 'broken';

/** A mistake in the row of one file: a wrong IV, or the name of this other key. */
export interface WrongRow {
  readonly file: FileName;
  readonly cell: 'iv' | KeyName;
}

export function manifestText(key: KeyName, files: readonly FileName[], form: ManifestForm, wrong?: WrongRow): string {
  const rows = files.map((file) => {
    const mistake = wrong?.file === file ? wrong.cell : undefined;
    const named = mistake === undefined || mistake === 'iv' ? key : mistake;
    const name = form === 'ids' ? KEYS[named].id : labelOf(named);
    // Only one bit of the IV is wrong, so the plaintext of CBC still looks like text.
    const iv = mistake === 'iv' ? OLD_IVS[file].replace(/^(.)0/, (_all, first) => `${first}1`) : OLD_IVS[file];
    return `${file},${name},${FILES[file]},${iv === '' ? '' : `0x${iv}`}\n`;
  });
  return `${form === 'broken' ? '"' : ''}path,key,algorithm,iv\n${rows.join('')}`;
}

export interface Encryption {
  readonly algorithm: string;
  /** In hex. */
  readonly iv: string;
}

/** Returns the rows of the file in the manifests that the cut-overs of a first and a second migration have written. */
function newRowsOf(dir: string, name: FileName): readonly Encryption[] {
  const first = join(dir, `${isDek(name) ? DEK_MANIFEST : MANIFEST}.new`);
  return [first, `${first}.new`].filter(existsSync).flatMap((manifest) => {
    const [heading = [], ...rows] = readFileSync(manifest, 'utf8')
      .split(/\r?\n/)
      .map((line) => line.split(','));
    const cell = (row: readonly string[], column: string): string => row[heading.indexOf(column)] ?? '';
    return rows
      .filter((row) => cell(row, 'path') === name)
      .map((row) => ({ algorithm: cell(row, 'algorithm'), iv: cell(row, 'iv').replace(/^0x/, '') }));
  });
}

/** Returns all that the manifests say about the file. */
export const listedEncryptions = (dir: string, name: FileName): readonly Encryption[] => [
  { algorithm: FILES[name], iv: OLD_IVS[name] },
  ...newRowsOf(dir, name),
];

/** An application with the new key prefers the IV in the new manifest. */
export function writeFile(dir: string, name: FileName, content: string, key: DeviceKey, isNewKey: boolean): void {
  const [row] = isNewKey ? newRowsOf(dir, name) : [];
  const bytes =
    key.rsa === undefined
      ? encrypt(FILES[name], key.material, row?.iv ?? OLD_IVS[name], content)
      : publicEncrypt({ key: key.rsa, padding: constants.RSA_PKCS1_PADDING }, Buffer.from(content));
  writeFileSync(join(dir, name), bytes);
}

export interface Readers {
  /** The keys with which an application reads the file in its place, as a manifest describes it. */
  readonly inPlace: readonly DeviceKey[];
  /** The keys that read any version of the file, as a manifest or the record beside the file describes it. */
  readonly anyVersion: readonly DeviceKey[];
}

/** Says which of these keys give the content that the application has written last, with a cipher of their store. */
export function readersOf(dir: string, name: FileName, content: string, keys: readonly DeviceKey[]): Readers {
  const read = (file: string): readonly Buffer[] =>
    existsSync(join(dir, file)) ? [readFileSync(join(dir, file))] : [];
  const listed = listedEncryptions(dir, name);
  const recorded = read(`${name}.reencrypted.json`).flatMap((record) => encryptionsIn(JSON.parse(record.toString())));
  const opens = (key: DeviceKey, bytes: Buffer, { algorithm, iv }: Encryption): boolean =>
    key.ciphers.some(
      (cipher) => cipher === algorithm && decrypt(cipher, key.rsa ?? key.material, iv, bytes) === content,
    );
  const reading = (versions: readonly Buffer[], encryptions: readonly Encryption[]): readonly DeviceKey[] =>
    keys.filter((key) => versions.some((bytes) => encryptions.some((each) => opens(key, bytes, each))));
  return {
    inPlace: reading(read(name), listed),
    anyVersion: reading([name, `${name}.original`, `${name}.reencrypted`].flatMap(read), [...listed, ...recorded]),
  };
}

/** A record describes the old file and its result, and can contain earlier records. */
function encryptionsIn(value: unknown): readonly Encryption[] {
  if (typeof value !== 'object' || value === null) return [];
  return 'iv' in value ? [value as Encryption] : Object.values(value).flatMap(encryptionsIn);
}
