/**
 * Decides about listed files by their records, before any step is previewed. The steps cannot do this, because a
 * commit knows only the path of its file, and neither the row nor the migration.
 */
import { requireFiles } from '../device/built-in/built-ins.ts';
import { earlierRecords, type ReencryptionRecord } from '../device/built-in/file-record.ts';
import type { SourceFile } from '../device/built-in/files-adapter.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { migrationOf } from '../plan-model/model.ts';
import type { Candidate } from './decide-items.ts';
import type { PreviewContext } from './step-preview.ts';

/** An empty verdict leaves the file to the steps. */
export type FileVerdict = Pick<Candidate, 'problem' | 'skip' | 'done'>;

export async function judgeByRecord(file: SourceFile, manifest: string, context: PreviewContext): Promise<FileVerdict> {
  try {
    return await judgeFile(file, manifest, context);
  } catch (error) {
    // The error of a device concerns the whole plan.
    if (!(error instanceof KeyferryError) || (error.device !== undefined && error.scope !== 'item')) throw error;
    return { problem: `${file.place}: ${error.message}` };
  }
}

async function judgeFile(file: SourceFile, manifest: string, context: PreviewContext): Promise<FileVerdict> {
  const facts = context.playbook.each.map(({ spec }) => spec.establishes);
  const [isConverting, isCommitting] = [facts.includes('result'), facts.includes('result-in-place')];
  if (!(isConverting || isCommitting) || file.row === undefined || file.problem !== undefined) return {};
  const adapter = requireFiles(context.playbook.files);
  const record = adapter.readRecord(file.path);
  if (record === null || (isConverting && !isOnTarget(record, context))) return {};
  const ofDevice = isConverting ? null : judgeDevice(file, record, context);
  if (ofDevice !== null) return ofDevice;
  const question = { manifest, devices: context.devices };
  const isRewritten = await adapter.isRewrittenWithNewKey(file.path, question);
  if (isConverting && !isRewritten) return {};
  const correction = await adapter.whyListedOtherwise(file.path, question);
  if (correction !== null) return { problem: `${file.place}: ${correction}` };
  return isRewritten ? { done: 'it has been written since its cut-over, and the new key reads it' } : {};
}

/** False if the key of the result may be the old key of this conversion. */
function isOnTarget({ result }: ReencryptionRecord, { devices }: PreviewContext): boolean {
  const hasKey = (role: string): boolean => devices.get(role)?.description.serial === result.key.serial;
  return hasKey('target') && !hasKey('source');
}

/** The cut-over of a migration counts only results on its own new device. Returns null for such a result. */
function judgeDevice(file: SourceFile, record: ReencryptionRecord, context: PreviewContext): FileVerdict | null {
  const ledger = context.gate?.ledger;
  const migration = ledger?.migrations.find(({ name, choices }) => choices && name === migrationOf(context));
  if (ledger === undefined || migration?.choices === undefined) return null;
  const { to } = migration.choices;
  const { serial } = record.result.key;
  const holder = [...context.devices.values()].find(({ description }) => description.serial === serial);
  const notConverted = {
    problem: `${file.place}: it has no result under a key on ${to} yet; let migrate re-encrypt it first`,
  };
  if (holder?.settings.name === migration.from) return notConverted;
  if (ledger.hasHadName(serial, to)) return null;
  if (earlierRecords(record).some(({ result }) => ledger.hasHadName(result.key.serial, to)))
    return { skip: 'a later migration has converted it again' };
  return notConverted;
}
