/**
 * The files in which the operator describes a migration, and the steps that edit them.
 *
 * | step | does |
 * |---|---|
 * | `edit manifest add FILE`, `remove FILE` | a row joins or leaves the manifest |
 * | `edit manifest ids`, `labels`, `broken` | its rows name their key in this way, or its heading is damaged |
 * | `edit keys add KEY`, `remove KEY` | a row joins or leaves the list of keys, which begins with all keys |
 * | `edit keys rename KEY`, `wave KEY` | the key gets another new name, or changes its wave |
 * | `edit keys renumber KEY` | the key gets another new id |
 * | `edit leave add OBJECT`, `remove OBJECT` | a decision is written, with a new reason, or is removed |
 * | `edit statement add`, `remove` | the input `elsewhere` comes or goes |
 * | `edit trust add`, `remove` | a statement under `trust` names all keys of the job, or goes |
 * | `edit escrow add`, `remove` | the migration names the spare HSM under `escrow`, or no longer does |
 * | `edit consent add USES`, `remove` | the input `allow_lost` names these uses, or goes |
 */
import type { Use } from './device-keys.ts';
import type { Fixture } from './fixture.ts';
import { type FileName, MANIFEST, type ManifestForm, manifestText } from './listed-files.ts';
import { type KeyName, labelOf, type Name } from './themes.ts';

export const WAVES = ['pilot', 'rest'] as const;

export interface KeyRow {
  readonly wave: (typeof WAVES)[number];
  /** The new label ends with this number. Absent: the key keeps its name. */
  readonly year?: number;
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
  manifestForm: ManifestForm;
  /** Null: the migration has no list, so it is about all objects. */
  keys: Map<KeyName, KeyRow> | null;
  /** Null: the migration names no such list. */
  leave: Map<Name, Decision> | null;
  isStated: boolean;
  hasTrust: boolean;
  hasEscrow: boolean;
  /** The uses that copies may lack. */
  consent: readonly Use[];
}

export const newPapers = (): Papers => ({
  files: null,
  manifestForm: 'labels',
  keys: null,
  leave: null,
  isStated: false,
  hasTrust: false,
  hasEscrow: false,
  consent: [],
});

export const STATEMENT = 'nothing, says Anna';
export const TRUST = 'the verifiers have the new key, says Anna';
const FIRST_YEAR = 2031;

/** Returns the label that the copy or successor of a key gets now. */
export function newLabelOf(papers: Papers | null, key: KeyName): string {
  const year = papers?.keys?.get(key)?.year;
  return year === undefined ? labelOf(key) : `${labelOf(key)}-${year}`;
}

export function editPapers(fixture: Fixture, step: string): void {
  const { papers } = fixture.history;
  if (papers === null) throw new Error(`The step "${step}" needs a theme with a migration.`);
  const [, paper, verb = '', subject = ''] = step.split(' ');
  if (paper === 'manifest') editManifest(fixture, papers, verb, subject as FileName);
  else if (paper === 'keys') editKeys(fixture, papers, verb, subject as KeyName);
  else if (paper === 'leave') editLeave(fixture, papers, verb, subject as Name);
  else if (paper === 'statement') papers.isStated = verb === 'add';
  else if (paper === 'trust') papers.hasTrust = verb === 'add';
  else if (paper === 'escrow') papers.hasEscrow = verb === 'add';
  else if (paper === 'consent') papers.consent = verb === 'add' ? (subject.split(',') as Use[]) : [];
  else throw new Error(`The search does not know the step "${step}".`);
  writeMigration(fixture, papers);
}

function editManifest(fixture: Fixture, papers: Papers, verb: string, file: FileName): void {
  papers.files ??= new Set();
  if (verb === 'add') papers.files.add(file);
  else if (verb === 'remove') papers.files.delete(file);
  else papers.manifestForm = verb as ManifestForm;
  fixture.write(MANIFEST, manifestText(fixture.dataKey, [...papers.files], papers.manifestForm));
}

function editKeys(fixture: Fixture, papers: Papers, verb: string, key: KeyName): void {
  papers.keys ??= new Map(fixture.theme.keys.map((name) => [name, { wave: 'rest' }]));
  const row = papers.keys.get(key) ?? { wave: 'rest' };
  if (verb === 'remove') papers.keys.delete(key);
  else if (verb === 'rename') papers.keys.set(key, { ...row, year: FIRST_YEAR + fixture.nextNumber() });
  else if (verb === 'renumber') papers.keys.set(key, { ...row, id: String(FIRST_YEAR + fixture.nextNumber()) });
  else if (verb === 'wave') papers.keys.set(key, { ...row, wave: row.wave === 'rest' ? 'pilot' : 'rest' });
  else papers.keys.set(key, row);
  const rows = [...papers.keys].map(
    ([name, { wave, year, id = '' }]) =>
      `${labelOf(name)},${year === undefined ? '' : newLabelOf(papers, name)},${id},${wave}\n`,
  );
  fixture.write('keys.csv', `label,new-label,new-id,wave\n${rows.join('')}`);
}

function editLeave(fixture: Fixture, papers: Papers, verb: string, object: Name): void {
  papers.leave ??= new Map();
  if (verb === 'remove') papers.leave.delete(object);
  else {
    papers.leave.set(object, { ticket: fixture.nextNumber(), covers: new Set(), isChecked: false });
    fixture.history.everLeft.add(object);
  }
  const versions = fixture.kindOf('source') === 'vault' ? ':v*' : '';
  const rows = [...papers.leave].map(
    ([name, { ticket }]) => `${labelOf(name)}${versions},Anna Berg,see ticket ${ticket}\n`,
  );
  fixture.write('leave.csv', `label,by,reason\n${rows.join('')}`);
}

export function writeMigration(
  fixture: Fixture,
  { files, keys, leave, isStated, hasTrust, hasEscrow, consent }: Papers,
): void {
  const inputs = {
    subject: 'CN={label}',
    // Shorter wrapping keys save time. The playbooks for other targets do not have this input.
    ...((hasEscrow || ['pkcs11', 'yubihsm'].includes(fixture.kindOf('target'))) && { wrapping_bits: 2048 }),
    ...(isStated && { elsewhere: STATEMENT }),
    ...(consent.length > 0 && { allow_lost: consent.join(',') }),
  };
  const lists = {
    ...(files && { data: MANIFEST }),
    ...(keys && { keys: 'keys.csv' }),
    ...(leave && { leave: 'leave.csv' }),
  };
  const migration = {
    keyferry: 1,
    migration: 'job',
    from: 'source',
    to: 'target',
    ...(hasEscrow && { escrow: 'spare' }),
    ...lists,
    ...(hasTrust && { trust: [{ keys: fixture.theme.keys.map(labelOf), statement: TRUST }] }),
    inputs,
  };
  fixture.write('migration.yaml', JSON.stringify(migration));
}
