/**
 * Decides about listed files by their records, before any step is previewed. The steps cannot do this, because a
 * commit knows only the path of its file, and neither the row nor the migration.
 */
import { AWAITS_RECIPIENT, requireFiles } from '../../device/built-in/built-ins.ts';
import {
  earlierRecords,
  type FileReading,
  isNameOf,
  type ReencryptionRecord,
} from '../../device/built-in/file-record.ts';
import type { SourceFile } from '../../device/built-in/files-adapter.ts';
import { KeyferryError } from '../../errors/keyferry-error.ts';
import type { Locator } from '../../keys/key-record.ts';
import { migrationOf } from '../../plan-model/model.ts';
import { refOn } from '../../proof/material.ts';
import type { Candidate } from '../decide-items.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

/** An empty verdict leaves the file to the steps. */
export type FileVerdict = Pick<Candidate, 'problem' | 'skip' | 'done'>;

export async function judgeByRecord(file: SourceFile, manifest: string, context: PreviewContext): Promise<FileVerdict> {
  try {
    for (const judge of [judgeFile, judgeAfterCutOver, judgeConversion]) {
      const verdict = await judge(file, manifest, context);
      if (Object.keys(verdict).length > 0) return verdict;
    }
    return {};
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
  const { latest: record, current } = await readingOf(file, context);
  if (record === null || (isConverting && !isOnTarget(record, context))) return {};
  const ofDevice = isConverting ? null : judgeDevice(file, record, context);
  if (ofDevice !== null) return ofDevice;
  const question = { manifest, devices: context.devices };
  const isRewritten = current.state === 'none' && (await adapter.isRewrittenWithNewKey(file.path, question));
  if (isConverting && !isRewritten) return {};
  const correction = await adapter.whyListedOtherwise(file.path, question, current);
  if (correction !== null) return { problem: `${file.place}: ${correction}` };
  return isRewritten ? { done: 'it has been written since its cut-over, and the new key reads it' } : {};
}

async function judgeAfterCutOver(file: SourceFile, manifest: string, context: PreviewContext): Promise<FileVerdict> {
  const { path, row, place, problem } = file;
  if (!isConversion(context) || row === undefined || problem !== undefined) return {};
  const { devices, gate, playbook } = context;
  const old = { serial: devices.get('source')?.description.serial ?? '', name: row.values.key ?? '' };
  const reading = await readingOf(file, context);
  if (reading.latest !== null && isOfOtherMigration(reading.latest, old)) return {};
  const objection = await requireFiles(playbook.files).whyMayBeNew(path, {
    devices,
    manifest,
    reading,
    row: row.values,
    isDataKey: !playbook.each.some(({ spec }) => spec.name === 'reencrypt'),
    cutOver: gate?.ledger.files.cutOverFrom(path, old),
    wasListedAs: (cells) => gate?.ledger.files.wasListedAs(path, cells) === true,
    keysNamed: async (role, name) => (gate !== undefined && devices.has(role) ? await gate.keysNamed(role, name) : []),
  });
  return objection === null ? {} : { problem: `${place}: ${objection}` };
}

/** The steps decide about a file that an earlier or later migration has converted. */
function isOfOtherMigration({ original, result }: ReencryptionRecord, old: Record<'serial' | 'name', string>): boolean {
  if (old.serial === '') return false;
  return original.key.serial !== old.serial || (result.key.serial === old.serial && isNameOf(old.name, result));
}

function readingOf({ path }: SourceFile, { playbook, readings }: PreviewContext): Promise<FileReading> {
  const adapter = requireFiles(playbook.files);
  return readings?.of(path, adapter) ?? adapter.readListedFile(path);
}

const isConversion = ({ playbook }: PreviewContext): boolean =>
  playbook.each.some(({ spec }) => spec.establishes === 'result');

export async function conversionNotes(
  files: readonly SourceFile[],
  manifest: string,
  context: PreviewContext,
): Promise<readonly string[]> {
  const listed = isConversion(context) ? files.filter(({ row }) => row !== undefined) : [];
  return listed.length === 0 ? [] : await requireFiles(context.playbook.files).conversionNotes(manifest, listed);
}

async function judgeConversion(file: SourceFile, manifest: string, context: PreviewContext): Promise<FileVerdict> {
  const { path, row, place, problem } = file;
  if (!isConversion(context) || row === undefined || problem !== undefined) return {};
  const { key = '', algorithm = '', encoding = 'raw', new_algorithm: chosen = algorithm } = row.values;
  const filled = [...(chosen === algorithm ? [] : ['new-algorithm']), ...(encoding === 'raw' ? [] : ['encoding'])];
  const ignored = filled.find((column) => !context.playbook.each.some((step) => Object.hasOwn(step.with, column)));
  if (ignored !== undefined)
    return {
      problem: `${place}: the column ${ignored} is for data keys, and this playbook does not read it; empty the cell, or list the file under deks`,
    };

  if (context.migration === undefined) return {};
  const { state, record } = (await readingOf(file, context)).current;
  if (state !== 'none' && isOnTarget(record, context)) return {};
  if (!(await requireFiles(context.playbook.files).formOf({ path, manifest, algorithm })).isCms) return {};
  const known = AWAITED.get(context) ?? new Map<string, Promise<Locator | undefined>>();
  AWAITED.set(context, known);
  if (!known.has(key)) known.set(key, uncertifiedSuccessor(key, context));
  const [successor, newKey] = [await known.get(key), row.values.new_key];
  const isAwaited = successor !== undefined && (newKey === undefined || isNameOf(newKey, { key: successor }));
  return isAwaited ? { skip: AWAITS_RECIPIENT } : {};
}

/** Thousands of messages name the same few keys. */
const AWAITED = new WeakMap<PreviewContext, Map<string, Promise<Locator | undefined>>>();

/** Returns the successor of the key with this name, if the gate still waits for its certificate. */
async function uncertifiedSuccessor(name: string, { gate, devices }: PreviewContext): Promise<Locator | undefined> {
  const source = devices.get('source');
  if (gate === undefined || source === undefined) return undefined;
  for (const locator of await gate.keysNamed('source', name)) {
    const successor = gate.ledger.find({ locator })?.successor?.locator;
    if (successor === undefined || locator.type !== 'rsa') continue;
    const record = await source.device.read(refOn(source, locator), { kcv: false });
    const { answers } = await gate.explain({ device: 'source', record, loss: 'use', isClaimed: true });
    if (answers.certificates?.state === 'open') return successor;
  }
  return undefined;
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
