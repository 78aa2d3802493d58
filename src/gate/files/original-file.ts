/** A rollback makes the old version of a file its only one. So the old key must still read that version. */
import { dirname } from 'node:path';
import { requireFiles } from '../../device/built-in/built-ins.ts';
import type { ReencryptionRecord } from '../../device/built-in/file-record.ts';
import { readIfThere, refOn } from '../../device/proof/material.ts';
import { usesIn } from '../../primitives/keys/key-record.ts';
import { statIfThere } from '../../primitives/storage/read-file.ts';
import { switchingRuns, wayToSwitchOn } from '../../records/ledger/way-back.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { FileAtRisk } from '../at-risk.ts';
import { OldKey } from '../old-key.ts';

const refuse = (reason: string): Answer => open('open-data', reason);

export async function readerOfOriginal(file: FileAtRisk): Promise<Answer> {
  const { context, stays, question } = file;
  const record = requireFiles(context.ledger.files.adapter).readRecord(question.path, context.ledger.names);
  if (record === null) return await withoutRecord(dirname(question.path));
  if (!isResultOfRun(record, question.digest))
    return refuse('another run has converted it since; roll back that run instead');

  const { key } = record.original;
  const holder = context.indexes.get(key.serial)?.bound;
  if (holder === undefined)
    return refuse(
      `no open device has the serial number of its old key, ${key.serial}, so nothing shows that the old file can still be read`,
    );
  const name = `its old key on ${holder.settings.name}`;
  const now = await readIfThere(holder, refOn(holder, { ...key, fingerprint: null }), true);
  if (now === null) return refuse(`${name} no longer exists, so nobody could read the old file`);

  const old = new OldKey(holder, now, context.ledger.find({ locator: key }), context.options.salt);
  if (usesIn(now.attributes, ['decrypt', 'unwrap']).length === 0) {
    const remedy = wayToSwitchOn(switchingRuns(old.entry?.decryption));
    return refuse(`${name} can no longer decrypt, so nobody could read the old file; ${remedy}`);
  }
  if (await readsOriginal(file, record, old)) return met(stays.seen(holder, 'the key that reads the old file'));
  return refuse(`nothing proves that ${name} reads the old file`);
}

async function withoutRecord(folder: string): Promise<Answer> {
  if ((await statIfThere(folder)) !== null) return notConcerned('no-result');
  return refuse(`the folder ${folder} is missing; if it was moved, move it back for the rollback`);
}

function isResultOfRun(record: ReencryptionRecord, digest: string | undefined): boolean {
  if (digest === undefined) return record.earlier === undefined;
  return digest === record.result.sha256 || digest === record.replaces?.result.sha256;
}

async function readsOriginal(
  { context, question }: FileAtRisk,
  record: ReencryptionRecord,
  old: OldKey,
): Promise<boolean> {
  // Earlier releases recorded no fingerprint of the old key, and not every device can try a key on a data key. Then
  // the run that replaced the key is the best proof, although it may have seen another key than the file needs.
  const successor = record.isDataKey === true && !record.oldKey ? old.entry?.successor : undefined;
  if (successor !== undefined && (await old.wasSourceOf(successor)) === true) return true;
  return await requireFiles(context.ledger.files.adapter).readsOriginal(question.path, record, context.options.devices);
}
