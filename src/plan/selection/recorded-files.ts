/**
 * Decides about listed files by their states, before any step is previewed. So a finished file costs no preview. The
 * steps cannot do this, because they know neither the manifest nor the migration.
 */

import { basename } from 'node:path';
import { requireFiles } from '../../device/built-in/built-ins.ts';
import type { SourceFile } from '../../device/built-in/described-files.ts';
import {
  earlierRecords,
  FINISHED,
  type FileReading,
  hasRecordedName,
  isNameOf,
  NO_RENAMES,
  type ReencryptionRecord,
} from '../../device/built-in/file-record.ts';
import type { FileHistory, FileStates } from '../../device/built-in/file-states.ts';
import { refOn } from '../../device/proof/material.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import type { Locator } from '../../primitives/keys/key-record.ts';
import { skipFor } from '../../records/plans/causes.ts';
import { migrationOf } from '../../records/plans/model.ts';
import type { Candidate } from '../decide-items.ts';
import { templateReferences } from '../steps/preview-arguments.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

/** An empty verdict leaves the file to the steps. */
export type FileVerdict = Pick<Candidate, 'problem' | 'skip' | 'skipCause' | 'done'>;

export async function judgeByRecord(file: SourceFile, manifest: string, context: PreviewContext): Promise<FileVerdict> {
  try {
    const verdict = await judgeFile(file, manifest, context);
    return Object.keys(verdict).length > 0 ? verdict : await judgeConversion(file, manifest, context);
  } catch (error) {
    // The error of a device concerns the whole plan.
    if (!(error instanceof KeyferryError) || (error.device !== undefined && error.scope !== 'item')) throw error;
    return { problem: `${file.place}: ${error.message}` };
  }
}

async function judgeFile(listed: SourceFile, manifest: string, context: PreviewContext): Promise<FileVerdict> {
  const isConverting = isConversion(context);
  const isCommitting = context.playbook.each.some(({ spec }) => spec.establishes === 'result-in-place');
  if (!(isConverting || isCommitting) || listed.row === undefined || listed.problem !== undefined) return {};
  const file = await ownerIn(context).observe(listed.path);
  return await (isConverting ? beforeConversion : beforeCutOver)({ listed, file, manifest }, context);
}

interface Subject {
  readonly listed: SourceFile;
  readonly file: FileReading;
  readonly manifest: string;
}

async function beforeCutOver({ listed, file, manifest }: Subject, context: PreviewContext): Promise<FileVerdict> {
  if (file.latest === null) return judgeIv({ listed, file, manifest }, context);
  const ofDevice = judgeDevice(listed, file.latest, context);
  if (ofDevice !== null) return ofDevice;
  const state = await ownerIn(context).stateOf(file, { manifest, devices: context.devices });
  if ('reason' in state) return { problem: `${listed.place}: ${state.reason}` };
  if (state.name === 'converted') return judgeIv({ listed, file, manifest }, context);
  return state.name === 'rewritten' ? { done: FINISHED.rewritten } : {};
}

/** Files share an IV if their application has it built in. With another IV, CBC spoils the first block silently. */
function judgeIv({ listed, file, manifest }: Subject, context: PreviewContext): FileVerdict {
  const { record } = file.current;
  const migrations = context.gate?.ledger.migrations ?? [];
  const own = migrations.filter((each) => each.manifest?.path === manifest || each.deks?.path === manifest);
  const iv = listed.row?.values.iv?.toLowerCase() ?? '';
  // Without a result, the first plan looks ahead. A data key usually keeps its IV, and a whole file never does.
  const getsNewIv =
    record === null ? own.some((each) => each.manifest?.path === manifest) : ![iv, ''].includes(record.result.iv);
  if (!getsNewIv || !ownerIn(context).manifestAt(manifest)?.sharedIvs().has(iv)) return {};
  const word = `iv:${iv}`;
  const written = own.flatMap(({ choices }) => choices?.allowedLosses ?? []);
  if ([...lossesIn(context.planScope.inputs.allow_lost), ...written].includes(word)) return {};
  const reason =
    `${listed.place}: it shares its IV with other files, and an application with a built-in IV cannot read its result; ` +
    `if the applications take their IVs from ${basename(manifest)}.new, add ${word} to the input allow_lost; ` +
    'otherwise let the application convert the file, and remove its row';
  return { problem: { level: 'block', reason, cause: 'shared-iv', values: [word] } };
}

async function beforeConversion(subject: Subject, context: PreviewContext): Promise<FileVerdict> {
  const { listed, file, manifest } = subject;
  const { devices } = context;
  const { latest: record, current } = file;
  const old = { serial: devices.get('source')?.description.serial ?? '', name: listed.row?.values.key ?? '' };
  if (record !== null && !isOnTarget(record, context) && isOfOtherMigration(record, old)) return {};
  if (current.state !== 'none') return await ifFinished(subject, current.record, context);
  // The steps name a file that is in the way.
  if (record === null && (file.hasOriginal || file.hasResult)) return {};
  const state = await ownerIn(context).stateOf(file, { manifest, devices, history: historyIn(context, old.serial) });
  if (state.name === 'in-doubt') return { problem: `${listed.place}: ${state.reason}` };
  return state.name === 'rewritten' ? { done: FINISHED.rewritten } : {};
}

/** Leaves the file to the steps unless both keys of its row are those of its record, and the result is proven. */
async function ifFinished(subject: Subject, record: ReencryptionRecord, context: PreviewContext): Promise<FileVerdict> {
  const { listed, file, manifest } = subject;
  const { devices, migration } = context;
  const mayNeedRecipient = record.result.recipient !== undefined && file.current.state === 'ready';
  if (migration === undefined || mayNeedRecipient) return {};
  const { values = {}, newKey: renamed, oldKey } = listed.row ?? {};
  const [key, newKey] = await keysOfRow(oldKey ?? values.key ?? '', renamed ?? values.new_key, context);
  if (key === undefined || newKey === undefined) return {};
  if (!hasRecordedName(record.original, key) || !hasRecordedName(record.result, newKey)) return {};

  const owner = ownerIn(context);
  const { name } = await owner.stateOf(file, { manifest, devices, key });
  if (name !== 'converted' && name !== 'in-place') return {};
  return (await owner.whyUnreadable(file, devices, values.sha256)) === null ? { done: FINISHED[name] } : {};
}

const KEYS_OF_ROWS = new WeakMap<PreviewContext, Map<string, Promise<readonly Locator[]>>>();

/** Returns the old and the new key, or no key unless the steps will find exactly these two. */
function keysOfRow(name: string, newName: string | undefined, context: PreviewContext): Promise<readonly Locator[]> {
  const find = async (): Promise<readonly Locator[]> => {
    if (!takesKeysFromRow(context)) return [];
    const found = [await keysOn('source', name, context), await keysOn('target', newName ?? name, context)];
    return found.every(({ length }) => length === 1) ? found.flat() : [];
  };
  const known = KEYS_OF_ROWS.get(context) ?? new Map<string, Promise<readonly Locator[]>>();
  const names = JSON.stringify([name, newName]);
  const keys = known.get(names) ?? find();
  KEYS_OF_ROWS.set(context, known.set(names, keys));
  return keys;
}

/** A playbook of the operator may choose other keys than the row names. */
function takesKeysFromRow({ playbook }: PreviewContext): boolean {
  const names = playbook.each.flatMap((step) => (step.action === 'find-key' && step.with.name) || []);
  const sources = names.map((name) => templateReferences(name).map(({ kind }) => kind));
  return sources.length === 2 && sources.every((kinds) => kinds.length > 0 && kinds.every((kind) => kind === 'item'));
}

const keysOn = async (role: string, name: string, { gate, devices }: PreviewContext): Promise<readonly Locator[]> =>
  gate !== undefined && devices.has(role) ? await gate.keysNamed(role, name) : [];

function historyIn(context: PreviewContext, serial: string): FileHistory | undefined {
  const { gate, playbook } = context;
  if (gate === undefined) return undefined;
  return {
    isDataKey: !playbook.each.some(({ spec }) => spec.readsContent === true),
    keysNamed: (side, name) => keysOn(side === 'old' ? 'source' : 'target', name, context),
    names: gate.ledger.names,
    ...gate.ledger.files.historyOf(serial),
  };
}

/** The steps decide about a file that an earlier or later migration has converted. */
function isOfOtherMigration({ original, result }: ReencryptionRecord, old: Record<'serial' | 'name', string>): boolean {
  if (old.serial === '') return false;
  return original.key.serial !== old.serial || (result.key.serial === old.serial && isNameOf(old.name, result));
}

const ownerIn = ({ fileStates, playbook, gate }: PreviewContext): FileStates =>
  fileStates ?? requireFiles(playbook.files).newOwner('each-time', gate?.ledger.names ?? NO_RENAMES);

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
      problem: `${place}: the column ${ignored} is for data keys, and this playbook does not read it; empty the cell, or list the file under "deks"`,
    };

  if (context.migration === undefined) return {};
  const { state, record } = (await ownerIn(context).observe(path)).current;
  if (state !== 'none' && isOnTarget(record, context)) return {};
  if (!(await ownerIn(context).formOf({ path, manifest, algorithm })).isCms) return {};
  const known = AWAITED.get(context) ?? new Map<string, Promise<Locator | undefined>>();
  AWAITED.set(context, known);
  if (!known.has(key)) known.set(key, uncertifiedSuccessor(key, context));
  const [successor, newKey] = [await known.get(key), row.values.new_key];
  const isAwaited = successor !== undefined && (newKey === undefined || isNameOf(newKey, { key: successor }));
  return isAwaited ? skipFor('awaits-recipient') : {};
}

/** Thousands of messages name the same few keys. */
const AWAITED = new WeakMap<PreviewContext, Map<string, Promise<Locator | undefined>>>();

/** Returns the successor of the key with this name, if the gate still waits for its certificate. */
async function uncertifiedSuccessor(name: string, { gate, devices }: PreviewContext): Promise<Locator | undefined> {
  const source = devices.get('source');
  if (gate === undefined || source === undefined) return undefined;
  for (const locator of await gate.keysNamed('source', name)) {
    const successor = gate.ledger.whereabouts.find({ locator })?.successor?.locator;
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
