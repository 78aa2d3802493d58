/**
 * The files in which the operator describes a migration, and the steps that edit them.
 *
 * | step | does |
 * |---|---|
 * | `edit manifest add FILE`, `remove FILE` | a row joins or leaves the manifest |
 * | `edit manifest ids`, `labels`, `broken` | its rows name their key in this way, or its heading is damaged |
 * | `edit deks add FILE`, `remove FILE` | a row joins or leaves the manifest of the data keys |
 * | `edit row FILE iv`, `FILE KEY`, `FILE right` | the row gets a wrong IV or this wrong key, or is corrected |
 * | `edit keys add KEY`, `remove KEY` | a row joins or leaves the list of keys, which begins with all keys |
 * | `edit keys rename KEY`, `wave KEY` | the key gets another new name, or changes its wave |
 * | `edit keys mistype KEY`, `retype KEY` | its new name gets a mistake, or is corrected |
 * | `edit keys adopt KEY` | the row names a key of the application as the successor |
 * | `edit algorithm add`, `remove` | the manifest of the data keys chooses OAEP in `new-algorithm`, or no longer does |
 * | `edit keys renumber KEY` | the key gets another new id |
 * | `edit leave add OBJECT`, `remove OBJECT` | a decision is written, with a new reason, or is removed |
 * | `edit decision ANSWER SELECTOR` | see decisions.ts |
 * | `edit statement add`, `remove` | the input `elsewhere` comes or goes |
 * | `edit trust add`, `remove` | a statement under `trust` names all keys of the job, or goes |
 * | `edit escrow add`, `remove` | the migration names the spare HSM under `escrow`, or no longer does |
 * | `edit consent add USES`, `remove` | the input `allow_lost` names these uses, or goes |
 * | `edit without-switch-off add`, `remove` | allows or forbids retiring keys that cannot be disabled |
 * | `edit unused add`, `remove` | the statement that no application uses these keys comes or goes |
 * | `edit approval add` | the migration asks for a quorum of two |
 * | `edit input NAME [VALUE]` | any other input gets this value, or goes |
 */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { pasted } from '../support/cli/pasted-block.ts';
import { UNUSED } from '../support/yubihsm/working-keys.ts';
import { type Entry, editDecision, entryText, writtenEntries } from './decisions.ts';
import type { Fixture } from './fixture.ts';
import {
  DEK_MANIFEST,
  type FileName,
  MANIFEST,
  type ManifestForm,
  manifestText,
  type WrongRow,
} from './listed-files.ts';
import { isService } from './stores.ts';
import { type KeyName, labelOf, type Name, originOf } from './themes.ts';

export const WAVES = ['pilot', 'rest'] as const;

export interface KeyRow {
  readonly wave: (typeof WAVES)[number];
  /** The new label ends with this number. Absent: the key keeps its name. */
  readonly year?: number;
  /** True if the new label ends with a wrong number instead. */
  readonly isMistyped?: boolean;
  /** True if the key with the new label comes from the application. */
  readonly isAdopted?: boolean;
  /** In hex. Absent: the key keeps its id. */
  readonly id?: string;
}

export interface Decision {
  /** Tells the reasons of two rows apart. */
  readonly ticket: number;
  /** The contents or materials that the object has had from the edit until the next check. */
  readonly covers: Set<string>;
  isChecked: boolean;
}

/** The oracle reads this, and never the files that are written from it. */
export interface Papers {
  /** Null: the migration names no manifest. */
  files: Set<FileName> | null;
  /** Null: the migration names no manifest of data keys. */
  deks: Set<FileName> | null;
  manifestForm: ManifestForm;
  wrongRow: WrongRow | undefined;
  choosesOaep: boolean;
  /** Null: the migration has no list, so it is about all objects. */
  keys: Map<KeyName, KeyRow> | null;
  /** Null: the migration names no such list. */
  leave: Map<Name, Decision> | null;
  /** The entry for the statement, and the one for the disposition. */
  readonly decisions: Map<'elsewhere' | 'disposition', Entry>;
  isStated: boolean;
  hasTrust: boolean;
  /** Tells the statements under `trust` apart. */
  trustTicket: number;
  hasEscrow: boolean;
  hasApproval: boolean;
  isWithoutSwitchOff: boolean;
  isStatedUnused: boolean;
  readonly otherInputs: Map<string, string>;
  /** The uses and restrictions that copies may lack. */
  consent: readonly string[];
}

export const newPapers = (): Papers => ({
  files: null,
  deks: null,
  manifestForm: 'labels',
  wrongRow: undefined,
  choosesOaep: false,
  keys: null,
  leave: null,
  decisions: new Map(),
  isStated: false,
  hasTrust: false,
  trustTicket: 0,
  hasEscrow: false,
  hasApproval: false,
  isWithoutSwitchOff: true,
  isStatedUnused: false,
  otherInputs: new Map(),
  consent: [],
});

export const STATEMENT = 'nothing, says Operations';
export const TRUST = 'the verifiers have the new key, says Operations';
const FIRST_YEAR = 2031;
export const WRONG_YEAR = 1999;

/** Returns the files of both manifests. */
export const filesIn = (papers: Papers | null): readonly FileName[] => [
  ...(papers?.files ?? []),
  ...(papers?.deks ?? []),
];

/** Returns the label that the copy or successor of a key gets now. */
export function newLabelOf(papers: Papers | null, key: KeyName): string {
  const row = papers?.keys?.get(key);
  const year = row?.isMistyped ? WRONG_YEAR : row?.year;
  return year === undefined ? labelOf(key) : `${labelOf(key)}-${year}`;
}

export function editPapers(fixture: Fixture, step: string): void {
  const { papers } = fixture.history;
  if (papers === null) throw new Error(`The step "${step}" needs a theme with a migration.`);
  const [, paper, verb = '', subject = ''] = step.split(' ');
  if (paper === 'manifest') editManifest(fixture, papers, verb, subject as FileName);
  else if (paper === 'deks') editDeks(fixture, papers, verb, subject as FileName);
  else if (paper === 'row') editRow(fixture, papers, verb as FileName, subject);
  else if (paper === 'algorithm') writeManifests(fixture, Object.assign(papers, { choosesOaep: verb === 'add' }));
  else if (paper === 'input') editInput(papers, verb, subject);
  else if (paper === 'approval') papers.hasApproval = verb === 'add';
  else if (paper === 'keys') editKeys(fixture, papers, verb, subject as KeyName);
  else if (paper === 'leave') editLeave(fixture, papers, verb, subject as Name);
  else if (paper === 'decision') editDecision(fixture, papers, verb, subject);
  else if (paper === 'statement') papers.isStated = verb === 'add';
  else if (paper === 'without-switch-off') papers.isWithoutSwitchOff = verb === 'add';
  else if (paper === 'unused') papers.isStatedUnused = verb === 'add';
  else if (paper === 'trust') Object.assign(papers, { hasTrust: verb === 'add', trustTicket: fixture.nextNumber() });
  else if (paper === 'escrow') papers.hasEscrow = verb === 'add';
  else if (paper === 'consent') papers.consent = verb === 'add' ? subject.split(',') : [];
  else throw new Error(`The search does not know the step "${step}".`);
  writeMigration(fixture, papers);
}

/** Pastes a block that a screen of the retirement offers. The operator chooses the consent, and fills in statements. */
export function pasteIntoMigration(fixture: Fixture, block: Parameters<typeof pasted>[1]): void {
  const { papers } = fixture.history;
  if (papers === null) throw new Error('Only a theme with a migration has a file for this block.');
  const lines = block.lines.map((line) =>
    line
      .replace('# without-switch-off', 'without-switch-off')
      .replace(/# unused: confirmed \d.*/, `unused: "${UNUSED}, and again at ${Date.now()}"`)
      .replace(/# unused: .*/, `unused: "${UNUSED}"`)
      .replace(/# elsewhere: none \d.*/, `elsewhere: "${STATEMENT}, and again at ${Date.now()}"`)
      .replace(/# elsewhere: .*/, `elsewhere: "${STATEMENT}"`),
  );
  const text = pasted(readFileSync(fixture.path('migration.yaml'), 'utf8'), { ...block, lines });
  fixture.write('migration.yaml', text);
  fixture.transcript.push(['paste', ...lines].join('\n    '));
  const migration = parse(text);
  const answers: { unused?: string; elsewhere?: string }[] = [migration.inputs, ...(migration.decisions ?? [])];
  papers.isWithoutSwitchOff = migration['without-switch-off'] !== false;
  papers.isStatedUnused = answers.some(({ unused }) => unused?.startsWith(UNUSED));
  papers.isStated = answers.some(({ elsewhere }) => elsewhere?.startsWith(STATEMENT));
}

function editManifest(fixture: Fixture, papers: Papers, verb: string, file: FileName): void {
  papers.files ??= new Set();
  if (verb === 'add') papers.files.add(file);
  else if (verb === 'remove') papers.files.delete(file);
  else papers.manifestForm = verb as ManifestForm;
  writeManifests(fixture, papers);
}

function editDeks(fixture: Fixture, papers: Papers, verb: string, file: FileName): void {
  papers.deks ??= new Set();
  if (verb === 'add') papers.deks.add(file);
  else papers.deks.delete(file);
  writeManifests(fixture, papers);
}

function editRow(fixture: Fixture, papers: Papers, file: FileName, cell: string): void {
  papers.wrongRow = cell === 'right' ? undefined : { file, cell: cell as WrongRow['cell'] };
  writeManifests(fixture, papers);
}

function writeManifests(fixture: Fixture, { files, deks, manifestForm, wrongRow, choosesOaep }: Papers): void {
  if (files !== null) fixture.write(MANIFEST, manifestText(fixture.dataKey, [...files], manifestForm, wrongRow));
  if (deks === null) return;
  const [heading, ...rows] = manifestText(fixture.dataKey, [...deks], 'labels', wrongRow)
    .trimEnd()
    .split('\n');
  const lines = choosesOaep
    ? [`${heading},new-algorithm`, ...rows.map((row) => `${row},rsa-oaep-sha256`)]
    : [heading, ...rows];
  fixture.write(DEK_MANIFEST, `${lines.join('\n')}\n`);
}

function editInput({ otherInputs }: Papers, name: string, value: string): void {
  if (value === '') otherInputs.delete(name);
  else otherInputs.set(name, value);
}

function editKeys(fixture: Fixture, papers: Papers, verb: string, key: KeyName): void {
  papers.keys ??= new Map(fixture.theme.keys.map((name) => [name, { wave: 'rest' }]));
  const row = papers.keys.get(key) ?? { wave: 'rest' };
  if (verb === 'remove') papers.keys.delete(key);
  else if (verb === 'rename') papers.keys.set(key, { ...row, year: FIRST_YEAR + fixture.nextNumber() });
  else if (verb === 'adopt') papers.keys.set(key, { ...row, isAdopted: true, year: FIRST_YEAR + fixture.nextNumber() });
  else if (verb === 'renumber') papers.keys.set(key, { ...row, id: String(FIRST_YEAR + fixture.nextNumber()) });
  else if (verb === 'wave') papers.keys.set(key, { ...row, wave: row.wave === 'rest' ? 'pilot' : 'rest' });
  else if (verb === 'mistype' || verb === 'retype') papers.keys.set(key, { ...row, isMistyped: verb === 'mistype' });
  else papers.keys.set(key, row);
  const rows = [...papers.keys].map(([name, { wave, id = '', isAdopted }]) => {
    const newLabel = newLabelOf(papers, name);
    if (isAdopted) return `${labelOf(name)},,,${wave},${newLabel}\n`;
    return `${labelOf(name)},${newLabel === labelOf(name) ? '' : newLabel},${id},${wave},\n`;
  });
  fixture.write('keys.csv', `label,new-label,new-id,wave,adopt-successor\n${rows.join('')}`);
}

function editLeave(fixture: Fixture, papers: Papers, verb: string, object: Name): void {
  papers.leave ??= new Map();
  if (verb === 'remove') papers.leave.delete(object);
  else {
    papers.leave.set(object, { ticket: fixture.nextNumber(), covers: new Set(), isChecked: false });
    fixture.history.everLeft.add(object);
  }
  const versions = fixture.kindOf('source') === 'vault' ? ':v*' : '';
  const labels = fixture.theme.migration?.onward?.labels ?? [];
  const oldLabelOf = (name: Name): string => labels.find((label) => originOf(label) === name) ?? labelOf(name);
  const rows = [...papers.leave].map(
    ([name, { ticket }]) => `${oldLabelOf(name)}${versions},Security office,see ticket ${ticket}\n`,
  );
  fixture.write('leave.csv', `label,by,reason\n${rows.join('')}`);
}

/** A second migration names the manifest that the cut-over of the first has written, if there was a cut-over. */
function manifestPath(fixture: Fixture, name: string): string {
  if (fixture.theme.migration?.onward === undefined) return name;
  const path = join(fixture.site, name);
  return existsSync(fixture.path(`${path}.new`)) ? `${path}.new` : path;
}

export function writeMigration(fixture: Fixture, papers: Papers): void {
  const { files, deks, keys, leave, isStated, hasTrust, hasEscrow, hasApproval, otherInputs } = papers;
  const consent = [...papers.consent, ...fixture.history.acceptedResults];
  const onward = fixture.theme.migration?.onward;
  const entries = writtenEntries(papers);
  const trust = `${TRUST} about ${fixture.nameOf('target')} in ticket ${papers.trustTicket}`;
  const inputs = {
    subject: 'CN={label}',
    // Shorter wrapping keys save time. The playbooks for other targets do not have this input.
    ...((hasEscrow || !isService(fixture.kindOf('target'))) && { wrapping_bits: 2048 }),
    ...(fixture.kindOf('target') === 'yubihsm' && fixture.kindOf('source') !== 'yubihsm' && { domains: 'all' }),
    ...(isStated && { elsewhere: STATEMENT }),
    ...(papers.isStatedUnused && { unused: UNUSED }),
    ...(consent.length > 0 && { allow_lost: consent.join(',') }),
    ...Object.fromEntries(otherInputs),
  };
  const lists = {
    ...(files && { data: manifestPath(fixture, MANIFEST) }),
    ...(deks && { deks: manifestPath(fixture, DEK_MANIFEST) }),
    ...(keys && { keys: 'keys.csv' }),
    ...(leave && { leave: 'leave.csv' }),
  };
  const migration = {
    keyferry: 1,
    migration: onward === undefined ? 'job' : 'second-job',
    from: fixture.nameOf('source'),
    to: fixture.nameOf('target'),
    ...(hasEscrow && { escrow: fixture.nameOf('spare') }),
    ...(hasApproval && { approval: { quorum: 2 } }),
    ...(!papers.isWithoutSwitchOff && { 'without-switch-off': false }),
    ...lists,
    ...(entries.length > 0 && { decisions: entries.map(entryText) }),
    ...(hasTrust && { trust: [{ keys: onward?.labels ?? fixture.theme.keys.map(labelOf), statement: trust }] }),
    inputs,
  };
  fixture.write('migration.yaml', JSON.stringify(migration));
}
