/**
 * Writes sample files in place of the data of a migration. The twins have other material than the real keys, so they
 * could not read the real files. No real file is opened.
 */
import { createCipheriv, createHash, randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { ROW_COLUMNS } from '../../device/built-in/built-ins.ts';
import type { ManifestRow } from '../../device/built-in/described-files.ts';
import type { TwinKey } from '../../device/twin.ts';
import { DATA_CIPHERS, type DataCipherName } from '../../primitives/formats/encrypted-data/data-cipher.ts';
import { formsOfKey, formsOfName } from '../../primitives/keys/key-name.ts';

export const SAMPLE_MANIFEST = 'data/files.csv';

export interface RealManifest {
  readonly path: string;
  readonly rows: readonly ManifestRow[];
}

/** Keeps the key, the algorithm and the mistakes of each row, so that the rehearsal blocks the same files. */
export async function writeSamples(dir: string, { path, rows }: RealManifest, keys: readonly TwinKey[]): Promise<void> {
  const secret = keys.filter(({ record }) => record.class === 'secret');
  const byForm = new Map(secret.flatMap((key) => formsOfKey(key.record.locator).map((form) => [form, key] as const)));
  const folder = dirname(join(dir, SAMPLE_MANIFEST));
  await mkdir(folder, { mode: 0o700 });
  const names = new Map<string, string>();
  const lines = [ROW_COLUMNS.join(',')];
  for (const { values } of rows) {
    const real = resolve(dirname(path), values.path ?? '');
    // A number keeps files with one name apart, and no path leads out of the rehearsal.
    const name = names.get(real) ?? `${names.size + 1}-${basename(real).slice(-40).replaceAll('\0', '')}`;
    names.set(real, name);
    const content = Buffer.from(`This sample stands for the file ${name} in a rehearsal.\n`);
    const [key] = formsOfName(values.key ?? '').flatMap((form) => byForm.get(form) ?? []);
    await writeFile(join(folder, name), encrypted(content, key, values), { mode: 0o600 });
    const sha256 = values.sha256 && createHash('sha256').update(content).digest('hex');
    const row: ManifestRow['values'] = { ...values, path: values.path ? name : '', sha256: sha256 ?? '' };
    lines.push(ROW_COLUMNS.map((column) => cellOf(column, row[column])).join(','));
  }
  await writeFile(join(dir, SAMPLE_MANIFEST), `${lines.join('\n')}\n`, { mode: 0o600 });
}

/** Without 0x, the reader takes some IVs for numbers that a spreadsheet has rounded. */
function cellOf(column: string, text = ''): string {
  if (['iv', 'aad', 'sha256'].includes(column) && /^\d+0$/.test(text)) return `0x${text}`;
  return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** Returns random bytes for a row that no key can fit. The plan names the mistake of such a row. */
function encrypted(
  content: Buffer,
  key: TwinKey | undefined,
  { algorithm = '', iv = '', aad = '' }: ManifestRow['values'],
): Buffer {
  const spec = Object.hasOwn(DATA_CIPHERS, algorithm) ? DATA_CIPHERS[algorithm as DataCipherName] : undefined;
  const vector = Buffer.from(iv, 'hex');
  const fits = key?.record.type === spec?.keyType && vector.length > 0 && (spec?.iv ?? vector.length) === vector.length;
  if (key === undefined || !fits) return randomBytes(64);
  const bits = (key.material.length * 8) as 128 | 192 | 256;
  if (algorithm !== 'aes-gcm') {
    const cipher = createCipheriv(algorithm === 'aes-cbc' ? `aes-${bits}-cbc` : 'des-ede3-cbc', key.material, vector);
    return Buffer.concat([cipher.update(content), cipher.final()]);
  }
  const cipher = createCipheriv(`aes-${bits}-gcm`, key.material, vector).setAAD(Buffer.from(aad, 'hex'));
  return Buffer.concat([cipher.update(content), cipher.final(), cipher.getAuthTag()]);
}
