/** Says how to go on when a listed file keeps a key. Nothing in this file decides whether a key may go. */

import { dirname } from 'node:path';
import { isKind } from '../../device/adapter.ts';
import { type FileReading, undoByHand } from '../../device/built-in/file-record.ts';
import type { ManifestRows } from '../../device/built-in/file-states.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import type { ListedFile } from '../../records/ledger/listed-files.ts';
import { rollbacksOf } from '../../records/ledger/way-back.ts';
import type { CopyTrials, Trial } from './copy-trials.ts';
import type { FileContext } from './file-context.ts';

const OFF_THE_LIST = 'take it off the list and run migrate or reencrypt-data again';

/** Names the list of a file if it is not the one that people would look at. */
export function otherListOf({ manifest }: ListedFile, current: readonly ManifestRows[]): string {
  if (manifest === null || current.length === 0 || current.some(({ path }) => path === manifest)) return '';
  const folder = dirname(manifest);
  const isElsewhere = current.every(({ path }) => dirname(path) !== folder);
  const way = `; migrate no longer reads that list, so name it in the migration again, or move ${folder} away if its files are only outdated copies`;
  return ` (it is listed in ${manifest})${isElsewhere ? way : ''}`;
}

export function lateWrite(path: string, original: string): string {
  return (
    `${original} has been written since the cut-over, probably by a program that had the file open; stop that program; ` +
    `to keep what it has written, move the file and ${path}.reencrypted.json away, delete its row in the manifest that ends in .new, give ${original} the name of the file, and convert it again; ` +
    `otherwise delete ${original}`
  );
}

export function whyMissing({ manifest }: ListedFile): string {
  return (
    'neither the file nor its record is there, which does not show that it was deleted; mount its folder, ' +
    `or if nobody needs the file, remove its row from ${manifest ?? 'its list'} and run migrate or reencrypt-data again`
  );
}

/** Says how a file gets its new key. */
export function adviceFor(
  file: ListedFile,
  key: Pick<Locator, 'serial'>,
  { ledger, devices }: Pick<FileContext, 'ledger' | 'devices'>,
): string {
  const migrating = 'run migrate with --allow-plaintext and --cut-over, or take it off the list';
  const others = [...devices.values()].filter(({ description }) => description.serial !== key.serial);
  const hasOnlyYubiHsms = others.length > 0 && others.every(({ settings }) => isKind(settings, 'yubihsm'));
  if (hasOnlyYubiHsms)
    return 'keyferry converts no file for a YubiHSM, so convert it with its application, and take it off the list';
  if (ledger.isDataKey(file)) return migrating;
  const old = [...devices.values()].find(({ description }) => description.serial === key.serial);
  if (old !== undefined && old.description.capabilities.ciphers === undefined)
    return `if it holds a data key, run rewrap-data-keys and commit-data, or list it under "deks"; otherwise convert it with its application, and ${file.isSeen ? OFF_THE_LIST : 'take it off the list'}`;
  return file.isSeen ? `run reencrypt-data and commit-data, or ${OFF_THE_LIST}` : migrating;
}

/** Returns null if a migration of this device lists the file already. */
export function adviceForResult({ manifest }: ListedFile, { serial }: Locator, ledger: Ledger): string | null {
  if (manifest === null || ledger.manifestsOf(serial).some(({ path }) => path === manifest)) return null;
  return `convert it again, with the manifest that its cut-over has written (${manifest}.new)`;
}

export function whyNoSample(
  file: ListedFile,
  key: Locator,
  { algorithms, failure }: Trial & Pick<CopyTrials, 'failure'>,
  context: FileContext,
): string {
  const cipher = algorithms.join(' and ') || file.algorithm || 'its cipher';
  const refusal = `no device with a copy can decrypt it with ${cipher}${failure === undefined ? '' : ` (${failure})`}`;
  if (context.ledger.isDataKey(file))
    return `it has not been re-encrypted, and ${refusal}; ${adviceFor(file, key, context)}`;
  return `${refusal}; copy the key to a PKCS#11 device that has it, or convert the file yourself and ${file.isSeen ? OFF_THE_LIST : 'take it off the list'}`;
}

/** A state directory from a backup can know the conversion and lack the cut-over. No rollback undoes the file then. */
export const hasLostCutOver = ({ path, inPlace }: FileReading, ledger: Ledger): boolean =>
  inPlace !== null && !ledger.files.knowsCutOver(path, inPlace.result.sha256);

export function wayByHand({ path, hasOriginal }: FileReading): string {
  return hasOriginal ? undoByHand(path) : `restore ${path}.original from a backup, ${undoByHand(path)}`;
}

/** `runs` has the runs that have put the result in place, as far as the state directory knows them. */
export const wayToOldFile = (file: FileReading, runs: readonly string[], ledger: Ledger): string =>
  runs.length === 0 || hasLostCutOver(file, ledger)
    ? wayByHand(file)
    : `put the old file back with: ${rollbacksOf(runs)}`;
