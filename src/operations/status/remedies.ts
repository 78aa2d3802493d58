/** Gives each task the lines for `migration.yaml` and the command that settle it. */

import { canReencryptFiles } from '../../device/migration-abilities.ts';
import { type Addition, editOf, type MigrationEdit } from '../../playbook/migration-edit.ts';
import { quoted, quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { orError } from '../../primitives/errors/or-error.ts';
import { allowedChanges, sortedChanges } from '../../primitives/keys/certificate-changes.ts';
import { labelText } from '../../primitives/keys/key-record.ts';
import { WITHOUT_SWITCH_OFF } from '../../primitives/keys/working-key.ts';
import type { FollowedMigration } from './followed-migration.ts';
import { NAMED_OBJECTS } from './open-work.ts';
import { TASK_KINDS, type Task, type TaskKind, type TaskObject } from './tasks.ts';

/** Tells how the operator calls `migrate`. */
export interface Invocation {
  readonly wave?: string | undefined;
  /** The path of the plan file that the command has run. */
  readonly planFile?: string | undefined;
}

export const withWave = (command: string, wave: string | undefined): string =>
  wave ? `${command} --wave ${quoted(wave)}` : command;

/** Returns the arguments that repeat the command. */
export function migrateCommand({ wave, planFile }: Invocation): string {
  if (planFile === undefined) return withWave('migrate', wave);
  return `migrate ${quotedPath(planFile)}`;
}

const LOSSES: readonly TaskKind[] = ['uses', 'lost-restrictions', 'shared-iv', 'old-versions'];

export function withRemedies(tasks: readonly Task[], migration: FollowedMigration, how: Invocation): readonly Task[] {
  // The file can have only one line for allow_lost, so each task offers the same one.
  const losses = tasks.flatMap(({ kind, values }) => (LOSSES.includes(kind) ? values : []));
  const edits = tasks.map((task) => additionsFor(task, migration, losses));
  // While the manifest is commented out, an active statement would release keys that its files still need.
  const offersManifest = edits.flat().some(({ name }) => name === 'data' || name === 'deks');
  return tasks.map((task, at) => {
    const edit = (edits[at] ?? []).map((line) => (line === ELSEWHERE && offersManifest ? CHOSEN_ELSEWHERE : line));
    return { ...task, edit, ...commandFor(task, how) };
  });
}

function commandFor({ kind, isDue, values }: Task, how: Invocation): Pick<Task, 'command' | 'needsNewPlan'> {
  const { option, isStatement, hasNoCommand } = TASK_KINDS[kind];
  if (!isDue || hasNoCommand) return { command: null };
  if (kind === 'way-back') return { command: `rollback ${values[0]}` };
  if (kind === 'in-use') return { command: 'retire --step 2' };
  // The file that keeps the key can belong to any wave.
  if (kind === 'not-retired' && values.includes('untried-data')) return { command: 'migrate' };
  if (option !== undefined) return { command: `${migrateCommand(how)} --${option}` };
  if (how.planFile === undefined) return { command: migrateCommand(how) };
  // A plan file does only what it has promised, and a new input may outdate it.
  if (isStatement) return { command: 'check' };
  return { command: `${withWave('migrate', how.wave)} --out FILE`, needsNewPlan: true };
}

const USUAL_HASHES = ['sha256', 'sha384', 'sha512'];

const ELSEWHERE: Addition = { section: 'inputs', name: 'elsewhere', value: '"nothing else, says NAME"' };

const CHOSEN_ELSEWHERE: Addition = { ...ELSEWHERE, isChoice: true, comment: 'only if no unlisted data needs them' };

/** A statement is offered only for keys that have arrived, because it cannot be true before. */
function additionsFor(task: Task, migration: FollowedMigration, losses: readonly string[]): readonly Addition[] {
  const { from, to, choices, manifests } = migration;
  const arrived = task.objects.filter(({ hasArrived }) => hasArrived);
  switch (task.kind) {
    case 'escrow-device':
      return [{ name: 'escrow', value: 'DEVICE', isChoice: true, comment: 'a second HSM of the devices file' }];
    case 'subject':
      return [
        { section: 'inputs', name: 'subject', value: '"CN={label}"', comment: 'add O= and C= as your CA needs' },
        {
          section: 'inputs',
          name: 'without_csr',
          value: 'true',
          isChoice: true,
          comment: 'if they need no certificate',
        },
      ];
    case 'successor':
      return task.values.map((name) => ({
        section: 'inputs',
        name,
        value: name === 'type' ? 'aes-256' : 'true',
        isChoice: true,
      }));
    case 'usage':
      return task.values.map((value) => ({ section: 'inputs', name: 'usage', value, isChoice: true }));
    case 'hash':
    case 'guessed-hash':
      return USUAL_HASHES.map((value) => ({ section: 'inputs', name: 'hmac_hash', value, isChoice: true }));
    case 'domains':
      return [
        { section: 'inputs', name: 'domains', value: '"1"', isChoice: true, comment: 'or several, such as "1,3"' },
      ];
    case 'lost-certificates':
      return [{ section: 'inputs', name: 'without_certificates', value: 'true', isChoice: true }];
    case 'lost-restrictions':
    case 'shared-iv':
    case 'old-versions':
    case 'uses': {
      if (task.kind === 'old-versions' && task.values.length === 0) return [];
      const value = JSON.stringify([...new Set([...(choices.allowedLosses ?? []), ...losses])].join(','));
      return [{ section: 'inputs', name: 'allow_lost', value, isChoice: true }];
    }
    case 'changed-certificates': {
      const value = JSON.stringify(sortedChanges([...allowedChanges(choices.inputs), ...task.values]).join(','));
      return [{ section: 'inputs', name: 'allow_changed', value, isChoice: true }];
    }
    case 'data':
    case 'format': {
      const [name, value] = canReencryptFiles(from, to) ? ['data', 'data/files.csv'] : ['deks', 'deks.csv'];
      const manifest = { name, value, isChoice: true, comment: 'your manifest, if there is such data' };
      return [
        ...(manifests.length === 0 && !task.isAboutMacs ? [manifest] : []),
        ...(task.isDue || arrived.length > 0 ? [ELSEWHERE] : []),
      ];
    }
    case 'working-keys':
      return choices.isWithoutSwitchOff ? [] : [{ name: WITHOUT_SWITCH_OFF, value: 'true', isChoice: true }];
    case 'in-use': {
      const value = '"the last application was stopped on DATE, says NAME"';
      return task.values.map((name) => ({ section: 'inputs', name, value }));
    }
    case 'unused':
      return [{ section: 'inputs', name: 'unused', value: '"no application has used them since DATE, says NAME"' }];
    case 'last-statement':
      return [ELSEWHERE];
    case 'trust':
      return arrived.slice(0, NAMED_OBJECTS).flatMap((key) => trustEntry(key, task, migration));
    default:
      return [];
  }
}

/** Each key gets a line of its own, because people must think about each. */
function trustEntry(
  { name, label: shown }: TaskObject,
  { objects }: Task,
  { choices }: FollowedMigration,
): readonly Addition[] {
  const isLabelShared = objects.some((other) => other.name !== name && other.name.label === name.label);
  // If a statement names the key already, its name fits other keys too.
  const needsId = isLabelShared || choices.trustIn(name).length > 0;
  const label = labelText(name.label) ?? '';
  const text = needsId ? name.id || label : label || name.id;
  if (text === '') return [];
  const entry: Addition = { section: 'trust', value: `{ keys: [${inQuotes(text)}], statement: "REASON, says NAME" }` };
  // The label of a certificate matches no key, but people know the key by it.
  const isNamedByCertificate = name.label === '' && shown !== `id ${name.id}`;
  return [isNamedByCertificate ? { ...entry, comment: inQuotes(shown) } : entry];
}

/** YAML reads these escapes too. Terminals and migration.yaml do not accept the invisible characters themselves. */
const inQuotes = (text: string): string =>
  JSON.stringify(text).replace(
    /[\p{Cc}\p{Zl}\p{Zp}\u00a0\u00ad\u061c\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]/gu,
    (character) => {
      return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
    },
  );

/** Returns the one block that has the lines of all tasks, or undefined if they have none. */
export function blockOf(tasks: readonly Task[], { file }: FollowedMigration): MigrationEdit | undefined {
  const additions = new Map(tasks.flatMap(({ edit }) => edit).map((addition) => [JSON.stringify(addition), addition]));
  const edit = orError(() => editOf(file, [...additions.values()]));
  // The next command reports a file that cannot be read.
  return edit instanceof KeyferryError ? undefined : edit;
}
