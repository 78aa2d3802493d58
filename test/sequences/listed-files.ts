/** Writes and reads the encrypted files of an application with Node's own cryptography. */
import { createCipheriv, createDecipheriv } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KEYS, type KeyName, labelOf } from './themes.ts';

export const MANIFEST = 'files.csv';
const NEW_MANIFEST = `${MANIFEST}.new`;

/** Maps the name of each file to its algorithm. CBC accepts a wrong IV, and GCM does not. */
export const FILES = { invoice: 'aes-cbc', order: 'aes-gcm' } as const;
export type FileName = keyof typeof FILES;
export type Cipher = (typeof FILES)[FileName];
export const FILE_NAMES = Object.keys(FILES) as FileName[];

const TAG_BYTES = 16;

/** The IVs that the application uses with its old key, whether the manifest lists the file or not. */
const OLD_IVS = { invoice: '000102030405060708090a0b0c0d0e0f', order: '101112131415161718191a1b' } as const;

/** The rows name their key by its label or by its id. A broken manifest has a heading that nobody can read. */
export type ManifestForm = 'labels' | 'ids' | 'broken';

export function manifestText(key: KeyName, files: readonly FileName[], form: ManifestForm): string {
  const name = form === 'ids' ? KEYS[key].id : labelOf(key);
  const rows = files.map((file) => `${file},${name},${FILES[file]},0x${OLD_IVS[file]}\n`);
  return `${form === 'broken' ? '"' : ''}path,key,algorithm,iv\n${rows.join('')}`;
}

/** Returns the IV of the file in the new manifest, if there is one. */
function newIvIn(dir: string, name: FileName): readonly string[] {
  if (!existsSync(join(dir, NEW_MANIFEST))) return [];
  const [heading = [], ...rows] = readFileSync(join(dir, NEW_MANIFEST), 'utf8')
    .split(/\r?\n/)
    .map((line) => line.split(','));
  const iv = rows.find((row) => row[heading.indexOf('path')] === name)?.[heading.indexOf('iv')];
  return iv === undefined ? [] : [iv.replace(/^0x/, '')];
}

/** An application with the new key prefers the IV in the new manifest. */
export function writeFile(dir: string, name: FileName, content: string, key: string, isNewKey: boolean): void {
  const [hex = OLD_IVS[name]] = isNewKey ? newIvIn(dir, name) : [];
  const [value, iv] = [Buffer.from(key, 'hex'), Buffer.from(hex, 'hex')];
  const gcm = FILES[name] === 'aes-gcm' ? createCipheriv('aes-256-gcm', value, iv) : null;
  const cipher = gcm ?? createCipheriv('aes-256-cbc', value, iv);
  const parts = [cipher.update(content), cipher.final(), ...(gcm === null ? [] : [gcm.getAuthTag()])];
  writeFileSync(join(dir, name), Buffer.concat(parts));
}

function decrypt(name: FileName, bytes: Buffer, key: string, hex: string): string | null {
  const [value, iv] = [Buffer.from(key, 'hex'), Buffer.from(hex, 'hex')];
  const isGcm = FILES[name] === 'aes-gcm';
  try {
    const cipher = isGcm
      ? createDecipheriv('aes-256-gcm', value, iv).setAuthTag(bytes.subarray(-TAG_BYTES))
      : createDecipheriv('aes-256-cbc', value, iv);
    return Buffer.concat([cipher.update(isGcm ? bytes.subarray(0, -TAG_BYTES) : bytes), cipher.final()]).toString();
  } catch {
    // The padding or the tag shows that the key is wrong.
    return null;
  }
}

export interface Readers {
  /** The keys with which an application reads the file in its place, with an IV from a manifest. */
  readonly inPlace: readonly string[];
  /** The keys that read any version of the file, with an IV from a manifest or from the record beside it. */
  readonly anyVersion: readonly string[];
}

/** Says which of these keys give the content that the application has written last. */
export function readersOf(dir: string, name: FileName, content: string, keys: readonly string[]): Readers {
  const read = (file: string): readonly Buffer[] =>
    existsSync(join(dir, file)) ? [readFileSync(join(dir, file))] : [];
  const listed = [OLD_IVS[name], ...newIvIn(dir, name)];
  const recorded = read(`${name}.reencrypted.json`).flatMap(
    (record) => record.toString().match(/(?<="iv": ")[0-9a-f]+/g) ?? [],
  );
  const reading = (versions: readonly Buffer[], ivs: readonly string[]): readonly string[] =>
    keys.filter((key) => versions.some((bytes) => ivs.some((iv) => decrypt(name, bytes, key, iv) === content)));
  return {
    inPlace: reading(read(name), listed),
    anyVersion: reading([name, `${name}.original`, `${name}.reencrypted`].flatMap(read), [
      ...new Set([...listed, ...recorded]),
    ]),
  };
}
