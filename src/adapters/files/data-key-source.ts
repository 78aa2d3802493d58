/** Reads the encrypted data key of a file, for the plan and for the run. */

import type { Finding, Outputs } from '../../device/adapter.ts';
import type { Encryption } from '../../device/built-in/file-record.ts';
import type { Arguments } from '../../device/kit/action.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import { DATA_CIPHERS, type DataCipherName } from '../../formats/encrypted-data/data-cipher.ts';
import { DATA_KEY_ALGORITHMS, dataKeyAlgorithm, lengthProblem } from '../../formats/encrypted-data/data-key.ts';
import {
  behindIv,
  type DataKeyFile,
  HEAD_BYTES,
  readDataKeyFile,
  wholeFile,
} from '../../formats/encrypted-data/data-key-file.ts';
import { isKeyRef, type KeyRef } from '../../keys/key-record.ts';
import type { WrappedKey } from '../../keys/wrapped-key.ts';
import { suggestion } from '../../schema/nearest.ts';
import { readRegularFile, statIfThere } from '../../storage/read-file.ts';
import { type KekRun, serviceFormatOf } from './keks.ts';
import { finishedMigration, versionUnder } from './later-migration.ts';
import { oldFilePath, recordInPlace } from './reencrypted-file.ts';

/** Maps algorithms of data keys to the cipher that decrypts them as data, for devices that cannot unwrap them. */
export const IN_CLEAR: Readonly<Record<string, DataCipherName | undefined>> = {
  'aes-gcm': 'aes-gcm',
  'aes-cbc': 'aes-cbc',
  'aes-cbc-nopad': 'aes-cbc',
};

/** Rejects with `data-invalid` if the file holds no data key that `key` can have encrypted. */
export async function readDataKey(
  run: KekRun,
  path: string,
  args: Arguments,
): Promise<WrappedKey & { readonly iv: Uint8Array }> {
  const { key } = args;
  if (!isKeyRef(key)) throw new KeyferryError('argument-invalid', 'file.read-data-key needs the old key');
  const isInPlace = (await finishedMigration(path, key, run.devices)) !== null;
  const committed = isInPlace ? null : await recordInPlace(path);
  const isConverted = committed !== null && committed.result.algorithm !== committed.original.algorithm;
  // The new manifest describes the result, and this reads the old file.
  const row = isConverted && describes(args, committed.result) ? committed.original : args;
  const iv = Buffer.from(String(row.iv ?? ''), 'hex');
  // Nothing is left to read if the old file is deleted. The later steps find the result, or block the file.
  if (isConverted && (await oldFilePath(path)) === path)
    return {
      kind: 'wrapped-key',
      mechanism: committed.original.algorithm,
      bytes: new Uint8Array(0),
      payload: null,
      iv,
    };
  const format = await serviceFormatOf(run, key);
  if (format !== undefined && row.algorithm && row.algorithm !== format)
    throw invalid(path, `its key reads only ${format}, and the row has the algorithm ${row.algorithm}`);
  const {
    algorithm: ownAlgorithm,
    bytes,
    bits,
  } = await dataKeyFile(run, path, { key, iv, isWhole: format !== undefined });
  const mechanism = format ?? ownAlgorithm ?? String(row.algorithm ?? '');
  const problem = format === undefined ? formProblem(mechanism, bytes.length, iv.length) : null;
  if (problem !== null) throw invalid(path, problem);
  const payload = bits === 0 ? null : ({ class: 'secret', type: 'aes', bits } as const);
  return { kind: 'wrapped-key', mechanism, bytes, payload, iv };
}

/** A key service has no IVs, so its format alone shows that a row describes its ciphertext. */
function describes({ algorithm, iv = '' }: Arguments, result: Encryption): boolean {
  return algorithm === result.algorithm && (result.isOfService === true || String(iv).toLowerCase() === result.iv);
}

interface Reading {
  readonly key: KeyRef;
  readonly iv?: Uint8Array | undefined;
  /** True if the file is a ciphertext of a key service. */
  readonly isWhole?: boolean;
  /** The beginning of the file. It is read again if it is absent. */
  readonly head?: Uint8Array;
}

/** Reads the old file, also if a result has taken its place. */
export async function dataKeyFile(
  run: KekRun,
  path: string,
  { key, iv, isWhole, head }: Reading,
): Promise<DataKeyFile> {
  const oldPath = await versionUnder(path, key, run.devices);
  const beginning = head ?? readRegularFile(oldPath, HEAD_BYTES);
  const size = Number((await statIfThere(oldPath))?.size ?? 0);
  const names = [key.locator.id, key.locator.label].map((text) => Buffer.from(text, 'hex'));
  const file = isWhole ? wholeFile(beginning, size) : readDataKeyFile(beginning, size, names);
  if (typeof file === 'string') throw invalid(path, file);
  return behindIv(file, iv);
}

const invalid = (path: string, problem: string): KeyferryError =>
  new KeyferryError('data-invalid', `keyferry cannot read a data key in ${path}: ${problem}`);

export function unknownAlgorithm(algorithm: string, known: readonly string[]): string {
  const hint = suggestion(algorithm, known);
  const problem = algorithm === '' ? 'the row names no algorithm' : `keyferry does not know the algorithm ${algorithm}`;
  return `${problem}${hint === undefined ? '' : `; ${hint}`}`;
}

function formProblem(algorithm: string, bytes: number, ivBytes: number): string | null {
  const known = [...new Set([...Object.keys(DATA_KEY_ALGORITHMS), ...Object.keys(IN_CLEAR)])];
  if (Object.hasOwn(DATA_CIPHERS, algorithm) && !known.includes(algorithm))
    return `data keys under ${algorithm} are not re-wrapped; use the playbook reencrypt-data for this file`;
  if (!known.includes(algorithm)) return unknownAlgorithm(algorithm, known);
  const needed = dataKeyAlgorithm(algorithm)?.iv;
  if (needed === undefined ? ivBytes === 0 : needed > 0 && ivBytes !== needed)
    return `${algorithm} needs an IV${needed === undefined ? '' : ` of ${needed} bytes`}, and the row has ${ivBytes === 0 ? 'none' : `${ivBytes} bytes`}`;
  return lengthProblem(algorithm, bytes);
}

/** The later steps of the plan get the data key as the run will read it. */
export async function dataKeyFindings(run: KekRun, path: string, args: Arguments): Promise<readonly Finding[]> {
  // If the key was not found, the step that looks for it has already reported this.
  if (!isKeyRef(args.key)) return [];
  try {
    return [{ level: 'duplicate', reason: 'it was read', outputs: dataKeyOutputs(await readDataKey(run, path, args)) }];
  } catch (error) {
    if (error instanceof KeyferryError && (error.device === undefined || error.scope === 'item'))
      return [{ level: 'block', reason: error.message }];
    if (error instanceof KeyferryError) throw error;
    const code = error instanceof Error && 'code' in error ? String(error.code) : null;
    if (code === null) throw error;
    return [{ level: 'block', reason: `${path} cannot be read (${code})` }];
  }
}

export const dataKeyOutputs = (data: WrappedKey): Outputs => ({ data, algorithm: data.mechanism });

export const cmsRefusal = (algorithm: string): string =>
  `it is a CMS message, which cannot hold a data key under ${algorithm}; convert it with the application, and take it off the list`;
