/** Previews the re-encryption of whole files. */

import { open } from 'node:fs/promises';
import type { BoundDevice, Finding } from '../../device/adapter.ts';
import type { FilesConnection } from '../../device/built-in/connection.ts';
import { type Arguments, block } from '../../device/kit/action.ts';
import { charactersOf, isPrintable, LEAST_TEXT_BYTES } from '../../primitives/encoding/text-form.ts';
import {
  DATA_CIPHERS,
  type DataCipherName,
  GCM_TAG_BYTES,
} from '../../primitives/formats/encrypted-data/data-cipher.ts';
import { BY_APPLICATION, containsIv, IV_INSIDE } from '../../primitives/formats/encrypted-data/layout-signs.ts';
import {
  isKeyRef,
  type KeyAttributes,
  type KeyRecord,
  type KeyRef,
  type KeyType,
  labelText,
  locatorName,
} from '../../primitives/keys/key-record.ts';
import { statIfThere } from '../../primitives/storage/read-file.ts';
import { whyRightsAreLost } from './access-rights.ts';
import { unknownAlgorithm } from './data-key-source.ts';
import { earlierFindings, rowIn } from './earlier-result.ts';
import { beginningOf } from './listed/file-form.ts';
import { versionUnder } from './listed/later-migration.ts';
import { itemMessage } from './listed/result-proof.ts';

/** The new key uses the same mode. If an AES key replaces a 3DES key, the cipher changes with it. */
export const newCipher = (old: DataCipherName, type: KeyType): DataCipherName =>
  old === 'des3-cbc' && type === 'aes' ? 'aes-cbc' : old;

export async function reencryptionFindings(context: FilesConnection, args: Arguments): Promise<readonly Finding[]> {
  const path = String(args.path);
  const { 'old-key': oldKey, 'new-key': newKey } = args;
  // If a key was not found, the step that looks for it has already reported this.
  if (!isKeyRef(oldKey) || !isKeyRef(newKey)) return [];
  const earlier = await earlierFindings(path, rowIn(args, oldKey, newKey), context);
  if (earlier.some(({ level }) => level !== 'note')) return earlier;
  const algorithm = String(args.algorithm ?? '');
  if (/^(rsa-|aes-kw)/.test(algorithm))
    return [
      block(`${algorithm} encrypts data keys, so list the file under "deks" in the migration, or use rewrap-data-keys`),
    ];
  if (!isCipher(algorithm)) return [block(unknownAlgorithm(algorithm, Object.keys(DATA_CIPHERS)))];
  const source = await versionUnder(path, oldKey, context);
  const size = Number((await statIfThere(source))?.size ?? 0);
  const iv = Buffer.from(String(args.iv ?? ''), 'hex');
  const obstacle = size === 0 ? null : ((await whyRightsAreLost(source)) ?? (await layoutProblem(source, size, iv)));
  if (obstacle !== null) return [block(obstacle)];
  const reasons = [
    ...formProblems(algorithm, size, String(args.iv ?? ''), String(args.aad ?? '')),
    ...(await keyProblems(context, oldKey, algorithm, ['decrypt'], size)),
    ...(await keyProblems(context, newKey, newCipher(algorithm, newKey.locator.type), ['encrypt', 'decrypt'], size)),
  ];
  return reasons.length > 0 ? reasons.map(block) : earlier;
}

/** A header or a trailer is looked for in this many bytes at each end of a file. */
const EDGE_BYTES = 64 * 1024;

async function layoutProblem(path: string, size: number, iv: Uint8Array): Promise<string | null> {
  const head = beginningOf(path, EDGE_BYTES - 1);
  if (size >= LEAST_TEXT_BYTES && isPrintable(charactersOf(head)))
    return `it is text, such as base64 or hex, and keyferry re-encrypts only raw bytes; list a data key under "deks", or decode the file first, or ${BY_APPLICATION}`;
  if (containsIv(head, iv, 1)) return IV_INSIDE;
  if (size <= EDGE_BYTES) return null;
  const file = await open(path);
  const { buffer } = await file
    .read(Buffer.alloc(EDGE_BYTES), 0, EDGE_BYTES, size - EDGE_BYTES)
    .finally(() => file.close());
  return containsIv(buffer, iv, 0) ? IV_INSIDE : null;
}

const isCipher = (name: string): name is DataCipherName => Object.hasOwn(DATA_CIPHERS, name);

function formProblems(algorithm: DataCipherName, size: number, iv: string, aad: string): string[] {
  const { block: blockBytes, iv: ivBytes } = DATA_CIPHERS[algorithm];
  const actual = iv.length / 2;
  const problems: string[] = [];
  if (actual === 0 || (ivBytes !== null && actual !== ivBytes))
    problems.push(
      `${algorithm} needs an IV${ivBytes === null ? '' : ` of ${ivBytes} bytes`}, and the row has ${actual === 0 ? 'none; if the file begins with its IV, repeat it in the row' : `${actual} bytes`}`,
    );
  if (aad !== '' && blockBytes > 0) problems.push(`${algorithm} has no additional authenticated data`);
  if (blockBytes === 0 ? size < GCM_TAG_BYTES : size === 0 || size % blockBytes !== 0)
    problems.push(
      `the file has ${size} bytes, which is not a possible length for ${algorithm}; the file may be cut off`,
    );
  return problems;
}

async function keyProblems(
  context: FilesConnection,
  key: KeyRef,
  algorithm: DataCipherName,
  usage: readonly ('encrypt' | 'decrypt')[],
  size: number,
): Promise<string[]> {
  const bound = context.devices.get(key.device);
  if (bound === undefined) return [];
  const { name } = bound.settings;
  const limit = bound.description.capabilities.ciphers?.[algorithm];
  if (limit === undefined) return [`${name} cannot use ${algorithm}`];
  const record = await recordOf(context, bound, key);
  const what = `the key "${labelText(key.locator.label) ?? key.locator.id}" on ${name}`;
  if (typeof record === 'string') return [record];
  if (record.type !== DATA_CIPHERS[algorithm].keyType)
    return [`${what} is ${record.type}, which ${algorithm} cannot use`];
  const missing = usage.filter((use) => record.attributes[use as keyof KeyAttributes] !== true);
  // The successor of a key that only decrypts cannot encrypt either.
  const remedy = missing.includes('encrypt')
    ? '; allow that with the tools of the device, or name another key in the column new-key'
    : ', so that key usage must be enabled again';
  return [
    ...(missing.length === 0 ? [] : [`${what} may not ${missing.join(' or ')}${remedy}`]),
    ...(limit !== null && size - GCM_TAG_BYTES > limit
      ? [`${name} accepts at most ${limit.toLocaleString('en-US')} bytes of ${algorithm} in one call`]
      : []),
  ];
}

function recordOf(
  { keys: records }: FilesConnection,
  { device }: BoundDevice,
  key: KeyRef,
): Promise<KeyRecord | string> {
  const name = `${key.device}/${locatorName(key.locator)}`;
  const record = records.get(name) ?? device.read(key, { kcv: false }).catch(itemMessage);
  records.set(name, record);
  return record;
}
