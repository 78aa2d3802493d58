/**
 * Artifacts are public keys and certificates (PEM), wrapped keys and BYOK packages. The journal has the
 * digest of each file before the file is written. So a run recognises its own files after a crash or a retry, and never
 * replaces a file that belongs to another run, key or person.
 */

import type { ActionResult, Expectation, Forecast, Reconciliation } from '../../device/adapter.ts';
import { type FileOwner, type FilesConnection, versionOf } from '../../device/built-in/connection.ts';
import { ABSENT, applied, done } from '../../device/kit/action.ts';
import { pemBlock } from '../../primitives/encoding/pem.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { ClearKey } from '../../primitives/keys/clear-key.ts';
import { readRegularFile, systemReason } from '../../primitives/storage/read-file.ts';
import type { WriteOptions } from '../../primitives/storage/write-file.ts';
import { isNoSuchFile, removeFile, unfinishedName, writeWholeFile } from '../../primitives/storage/write-file.ts';
import { exists, failure } from './key-file.ts';

/** Artifacts are smaller than this. An RSA-8192 blob or a PEM file has a few kilobytes. */
export const LARGEST_ARTIFACT_BYTES = 64 * 1024;

export function readBytes(path: string): Buffer {
  try {
    return readRegularFile(path, LARGEST_ARTIFACT_BYTES);
  } catch (cause) {
    const message = cause instanceof Error ? cause.message : String(cause);
    throw failure(`cannot read ${path}: ${message}`, cause);
  }
}

export function artifactBytes(data: unknown): Uint8Array {
  if (data instanceof Uint8Array) return data;
  if (typeof data === 'object' && data !== null) {
    const artifact = data as { kind?: unknown; pem?: unknown; bytes?: unknown; certificates?: unknown };
    if (artifact.kind === 'public-key' && typeof artifact.pem === 'string') return Buffer.from(artifact.pem, 'utf8');
    if (artifact.kind === 'wrapped-key' && artifact.bytes instanceof Uint8Array) return artifact.bytes;
    if (artifact.kind === 'certificates' && Array.isArray(artifact.certificates))
      return certificateBytes(artifact.certificates);
  }
  throw new KeyferryError('argument-invalid', 'file.write takes a public key or a wrapped key, or certificates', {
    ...(data instanceof ClearKey ? { hint: 'Use file.write-plaintext for a key in plaintext.' } : {}),
  });
}

function certificateBytes(certificates: readonly { readonly der: Uint8Array }[]): Uint8Array {
  if (certificates.length > 0) return Buffer.from(certificates.map(({ der }) => pemBlock('CERTIFICATE', der)).join(''));
  throw new KeyferryError('argument-invalid', 'the key has no certificate, so no file was written', {
    scope: 'item',
    hint: 'To pass over such keys, give the step a condition: when: steps.ID.pem != ""',
  });
}

export interface FileContent extends Pick<WriteOptions, 'finish'> {
  readonly path: string;
  readonly bytes: Uint8Array;
  /** True if the playbook allows to replace a file of somebody else. */
  readonly replace?: boolean | undefined;
}

/**
 * Writes a file that only its owner can read. It gets its name when it is complete, so a crash never leaves half a file
 * under this name. An existing file stays as it is, unless `owner` has written it or `replace` is true.
 */
export async function writeArtifact(
  { path, bytes, replace = false, finish }: FileContent,
  owner?: FileOwner,
): Promise<void> {
  // The temporary name is always the same for this run. So after a crash, the next attempt replaces the unfinished
  // file, and until then its name shows that it is unfinished. Another run uses another name, so it never publishes
  // half of this file.
  const temporary = unfinishedName(path, owner?.run);
  try {
    await removeFile(temporary);
    const existing = (await exists(path)) ? readRegularFile(path) : null;
    if (existing !== null && Buffer.compare(existing, bytes) === 0) return;
    const isOwn = existing !== null && owner?.hasWritten(path, existing) === true;
    await writeWholeFile(path, bytes, { temporary, finish, replace: replace || isOwn });
  } catch (cause) {
    // The first error says what is wrong with the folder.
    await removeFile(temporary).catch(() => undefined);
    const isTaken = (cause as NodeJS.ErrnoException).code === 'EEXIST';
    const message = isTaken ? ALREADY_THERE : cause instanceof Error ? cause.message : String(cause);
    const hint = isTaken ? 'Move the existing file to another folder, or choose another path. Then retry.' : undefined;
    throw failure(`cannot write ${path}: ${message}`, cause, hint);
  }
}

const ALREADY_THERE = 'a file with this name already exists, and was left as it is';

/** The journal stores which content the first of these files will have. */
export const forecastOf = ([result]: readonly [FileContent, ...FileContent[]]): Forecast => named(versionOf(result));

export const named = (name: string): Forecast => ({ expectation: { kind: 'named', name, count: 0 }, already: null });

export async function writeArtifacts(
  { writtenFiles }: FilesConnection,
  files: readonly [FileContent, ...FileContent[]],
): Promise<ActionResult> {
  for (const file of files) await writeArtifact(file, writtenFiles);
  return done({ path: files[0].path });
}

/** `paths`: the files that the interrupted call was to write. The first one is the result of the step. */
export async function reconcileArtifacts(
  { writtenFiles }: FilesConnection,
  expectation: Expectation | undefined,
  paths: readonly [string, ...string[]],
): Promise<Reconciliation> {
  // An interrupted call can leave an unfinished file even if the complete one exists.
  for (const path of paths) await removeFile(unfinishedName(path, writtenFiles.run));
  const [result] = paths;
  const contents = paths.map(contentOf);
  const [bytes] = contents;
  const isWritten = bytes && expectation?.kind === 'named' && expectation.name === versionOf({ path: result, bytes });
  return isWritten && contents.every((content) => content !== null) ? applied(done({ path: result })) : ABSENT;
}

function contentOf(path: string): Uint8Array | null {
  try {
    return readRegularFile(path);
  } catch (cause) {
    if (isNoSuchFile(cause) || ['EISDIR', 'not a regular file'].includes(systemReason(cause))) return null;
    throw failure(`cannot read ${path} (${systemReason(cause)})`, cause);
  }
}
