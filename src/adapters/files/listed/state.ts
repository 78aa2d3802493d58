/** Turns the observation of a listed file and the proofs of the devices into its state. This file reads nothing. */
import type { FileReading } from '../../../device/built-in/file-record.ts';
import type { FileState, ListedRow } from '../../../device/built-in/file-states.ts';
import { originalPath, recordPath, resultPath } from './reencrypted-file.ts';

/** All that can be read without a device. */
export interface Observation {
  readonly file: FileReading;
  readonly manifest: string | null;
  readonly rows: readonly ListedRow[];
  /** The rows of the file in the manifest that the cut-over writes. */
  readonly newRows: readonly ListedRow[];
  /** False if that manifest is missing or cannot be read. */
  readonly hasNewManifest: boolean;
  /** The mistake in that manifest, if it may hide a row of the file. */
  readonly whyNewRowIsUnknown: string | null;
  /** True if the file has left the old key, and a later migration has converted it again. */
  readonly hasMovedOn: boolean;
}

/**
 * Says who has written a file that was cut over, and that no record describes. `cut-over`: a journal has its digest.
 * `untried`: the new device cannot try its key on this file. `two-rows`: the new manifest puts its IV in doubt.
 * `old-row`: the new key has, with an IV that only the old manifest knows.
 * `renamed`: its row is that of a file which was cut over and is gone.
 */
export type Writer = 'old-key' | 'new-key' | 'old-row' | 'cut-over' | 'renamed' | 'untried' | 'two-rows' | 'unknown';

export interface Proofs {
  readonly objection: string | null;
  /** Null if nothing shows a cut-over, or if the record describes the file. */
  readonly writer: Writer | null;
}

export function stateFrom(seen: Observation, { objection, writer }: Proofs): FileState {
  const { path, current, isThere, isOriginal, hasResult, hasOriginal } = seen.file;
  const inDoubt = (reason: string): FileState => ({ name: 'in-doubt', reason, objection });

  if (seen.hasMovedOn) return { name: 'moved-on', objection };
  if (objection !== null)
    return current.state === 'none' ? inDoubt(objection) : { name: 'outdated', reason: objection, objection };
  if (current.state === 'ready') return { name: 'converted', objection };
  if (current.state === 'committed') return { name: 'in-place', objection };

  if (!isThere && !hasResult && current.record !== null) {
    if (!hasOriginal) return { name: 'deleted', objection };
    return inDoubt(`only ${originalPath(path)} is left of it; put the file back, or delete both if nobody needs them`);
  }
  // A backup can bring the old content back after the cut-over.
  if (isOriginal && hasOriginal && !hasResult) return { name: 'old-again', objection };
  if (writer === null) return { name: 'unconverted', objection };
  if (writer === 'old-key') return { name: 'old-again', objection };
  if (writer === 'two-rows') return inDoubt(withTwoRows(seen));
  if (current.record === null) return inDoubt(withoutRecord(seen, writer));
  if (hasResult) return inDoubt(withSecondResult(path));
  return writer === 'new-key' || writer === 'old-row'
    ? { name: 'rewritten', objection }
    : inDoubt(withoutProof(seen, writer));
}

const OFF_THE_LIST = 'test the file with its application and take it off the list';

const newManifestOf = ({ manifest }: Observation): string =>
  manifest === null ? 'the new manifest' : `${manifest}.new`;

function withoutNewRow(seen: Observation): string {
  const list = newManifestOf(seen);
  return seen.hasNewManifest ? `delete its row in ${list}` : `create ${list} with only the heading`;
}

function withTwoRows(seen: Observation): string {
  if (seen.whyNewRowIsUnknown !== null)
    return `${newManifestOf(seen)} may give it another key or IV than its row, and has a mistake (${seen.whyNewRowIsUnknown}); correct that manifest`;
  return (
    `it has been written, and ${newManifestOf(seen)} gives it another key or IV than its row; ` +
    `a conversion goes by its row, so write the right values there, and ${withoutNewRow(seen)}`
  );
}

function withoutRecord(seen: Observation, writer: Writer): string {
  if (writer === 'renamed')
    return (
      'its row has the key and IV of a file that was cut over and is gone; ' +
      `if this is that file, rename its record to ${recordPath(seen.file.path)}, and correct its path in ${newManifestOf(seen)}; ` +
      'otherwise fill in its sha256, or delete the records of the files that are gone'
    );
  const ifNew = `restore ${recordPath(seen.file.path)}, or ${OFF_THE_LIST}`;
  if (writer === 'cut-over') return `a cut-over has already converted it, but its record is missing; ${ifNew}`;
  return (
    'it seems to have been cut over or rewritten, its record is missing, and a conversion could damage it; ' +
    `if it is under the new key, ${ifNew}; if it is under the old key, correct its row, and ${withoutNewRow(seen)}`
  );
}

function withSecondResult(path: string): string {
  return (
    `it has been written while ${resultPath(path)} waited to replace it; if it is right, delete that result; ` +
    `if it is damaged, move it away, give ${originalPath(path)} its name, and convert that again`
  );
}

function withoutProof(seen: Observation, writer: Writer): string {
  const list = newManifestOf(seen);
  const ifNew =
    writer === 'untried'
      ? `no open device can try that without showing a key, so ${OFF_THE_LIST}`
      : `write its IV and SHA-256 into ${list}, or ${OFF_THE_LIST}`;
  return (
    `it has changed since its commit, and nothing proves that the new key reads it; ${ifNew}; ` +
    `if the old device has written it, correct its row, move ${recordPath(seen.file.path)} away, and ${withoutNewRow(seen)}`
  );
}
