/** Gives each task the lines for `migration.yaml` and the command that settle it. */

import { canReencryptFiles } from '../../device/migration-abilities.ts';
import { WITHOUT_SWITCH_OFF } from '../../device/properties/working-key.ts';
import { ROUTING_KINDS } from '../../playbook/answers/decision-kinds.ts';
import type { StatementKind } from '../../playbook/answers/statement.ts';
import { type Addition, editOf, type MigrationEdit } from '../../playbook/migration-edit.ts';
import { quoted, quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { orError } from '../../primitives/errors/or-error.ts';
import { NAME_LOSS } from '../../primitives/keys/allowed-losses.ts';
import { allowedChanges, sortedChanges } from '../../primitives/keys/certificate-changes.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { givesUp } from '../../records/decisions/answer.ts';
import type { FollowedMigration } from './followed-migration.ts';
import { type Answer, entriesFor, statementFor } from './offered-decisions.ts';
import { TASK_KINDS, type Task, type TaskKind, type TaskObject } from './tasks.ts';
import { isAboutCertificates } from './wave-plan.ts';

/** Tells how the operator calls `migrate`. */
export interface Invocation {
  readonly wave?: string | undefined;
  /** The path of the plan file that the command has run. */
  readonly planFile?: string | undefined;
  /** True if that plan stores the certificates that arrive later. */
  readonly awaitsCertificates?: boolean | undefined;
}

export const withWave = (command: string, wave: string | undefined): string =>
  wave ? `${command} --wave ${quoted(wave)}` : command;

/** Returns the arguments that repeat the command. */
export function migrateCommand({ wave, planFile }: Invocation): string {
  if (planFile === undefined) return withWave('migrate', wave);
  return `migrate ${quotedPath(planFile)}`;
}

export function withRemedies(tasks: readonly Task[], migration: FollowedMigration, how: Invocation): readonly Task[] {
  // The file can have only one input allow_lost, so each task offers the same one.
  const losses = tasks.flatMap(({ kind, values }) => (LOSSES.includes(kind) ? values.filter(isGeneralLoss) : []));
  return tasks.map((task) => ({ ...task, edit: additionsFor(task, migration, losses), ...commandFor(task, how) }));
}

const LOSSES: readonly TaskKind[] = ['uses', 'lost-restrictions', 'shared-iv', 'old-versions'];

/** A shared IV concerns files, and a device is opened with or without the right to use keys that have a limit. */
const isGeneralLoss = (word: string): boolean => word.startsWith('iv:') || word === 'usage-limit';

function commandFor({ kind, isDue, values }: Task, how: Invocation): Pick<Task, 'command' | 'needsNewPlan'> {
  const { option, isStatement, hasNoCommand } = TASK_KINDS[kind];
  if (!isDue || hasNoCommand) return { command: null };
  if (kind === 'way-back') return { command: `rollback ${values[0]}` };
  if (kind === 'in-use') return { command: 'retire --step 2' };
  // The file that keeps the key can belong to any wave.
  if (kind === 'not-retired' && values.includes('untried-data')) return { command: 'migrate' };
  if (option !== undefined) return { command: `${migrateCommand(how)} --${option}` };
  if (how.planFile === undefined || (how.awaitsCertificates && isAboutCertificates(kind)))
    return { command: migrateCommand(how) };
  // A plan file does only what it has promised, and a new input may outdate it.
  if (isStatement) return { command: 'check' };
  return { command: `${withWave('migrate', how.wave)} --out FILE`, needsNewPlan: true };
}

const USUAL_HASHES = ['sha256', 'sha384', 'sha512'];

const choicesOf = (name: Answer['name'], values: readonly string[]): readonly Answer[] =>
  values.map((value) => ({ name, value, isChoice: true }));

const JUSTIFICATION = [...choicesOf('decided-by', ['"NAME"']), ...choicesOf('decision-reason', ['"REASON"'])];

/** An object that a decision of its wave or owner does not cover can get the same one by its name. */
function decisionsFor({ name, hasArrived }: TaskObject, migration: FollowedMigration): readonly Answer[] {
  const doubts = migration.doubtsAbout(name, ROUTING_KINDS).map(({ answer }) => answer);
  const written = migration.choices.decisions.about(name).filter(({ kind }) => kind === 'disposition');
  const repeated = (doubts.length > 0 ? doubts : written.slice(0, 1)).filter(({ group }) => group !== undefined);
  // People want a key that has a copy or a successor, so its task names the repair.
  if (doubts.length + written.length === 0 && hasArrived) return [];
  if (doubts.length + written.length === 0)
    return [...choicesOf('disposition', 'serial' in name ? ['leave', 'destroy'] : ['leave']), ...JUSTIFICATION];
  return [
    ...repeated.flatMap(({ kind, value }) => choicesOf(kind, [kind === 'subject' ? JSON.stringify(value) : value])),
    ...(repeated.some(givesUp) ? JUSTIFICATION : []),
  ];
}

/** A statement is offered only for keys that have arrived, because it cannot be true before. */
function additionsFor(task: Task, migration: FollowedMigration, losses: readonly string[]): readonly Addition[] {
  const { from, to, choices, manifests } = migration;
  const { objects } = task;
  const arrived = objects.filter(({ hasArrived, isToDestroy }) => hasArrived || isToDestroy);
  const forEach = (answersOf: (values: readonly string[]) => readonly Answer[]): readonly Addition[] =>
    entriesFor(objects, ({ values = task.values }) => answersOf(values), migration);
  const statementAbout = (kind: StatementKind, asked: readonly TaskObject[]): readonly Addition[] =>
    entriesFor(asked, (object) => statementFor(kind, object, migration, task.kind === 'in-use'), migration);
  switch (task.kind) {
    case 'escrow-device':
      return [{ name: 'escrow', value: 'DEVICE', isChoice: true, comment: 'a second HSM of the devices file' }];
    case 'successor':
      return [
        ...forEach((values) => (values.includes('also_extractable') ? choicesOf('disposition', ['replace']) : [])),
        ...(task.values.includes('type')
          ? [{ section: 'inputs', name: 'type', value: 'aes-256', isChoice: true } as const]
          : []),
      ];
    case 'decision':
      if (choices.listProblem !== undefined) return [];
      return entriesFor(objects, (object) => decisionsFor(object, migration), migration);
    case 'aliases':
      return forEach(() => choicesOf('allow-lost', [JSON.stringify(NAME_LOSS)]));
    case 'usage':
      return forEach((values) => choicesOf('kms-usage', values));
    case 'hash':
    case 'guessed-hash':
      return forEach(() => choicesOf('hmac-hash', USUAL_HASHES));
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
      const value = JSON.stringify([...new Set([...(choices.allowedLosses ?? []), ...losses])].join(','));
      const general = { section: 'inputs', name: 'allow_lost', value, isChoice: true } as const;
      const own = forEach((values) => {
        const words = values.filter((word) => !isGeneralLoss(word));
        return choicesOf('allow-lost', words.length === 0 ? [] : [JSON.stringify(words.join(','))]);
      });
      return task.values.some(isGeneralLoss) ? [general, ...own] : own;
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
        ...statementAbout('elsewhere', arrived),
      ];
    }
    case 'working-keys':
      return choices.isWithoutSwitchOff ? [] : [{ name: WITHOUT_SWITCH_OFF, value: 'true', isChoice: true }];
    case 'in-use':
      if (task.values.length === 0) return [];
      return statementAbout('unused', objects);
    case 'unused':
      return statementAbout('unused', objects);
    case 'last-statement':
      return statementAbout('elsewhere', objects);
    case 'trust':
      return statementAbout('trust-statement', arrived);
    default:
      return [];
  }
}

/** An entry can have only one line `allow-lost`, which has each word of all tasks about its keys once. */
function withOneConsent(additions: readonly Addition[]): readonly Addition[] {
  const groups = groupBy(additions, (each) => (each.name === 'allow-lost' ? JSON.stringify(each.keys) : each));
  return [...groups.values()].flatMap(([first, ...others]) => {
    if (first?.name !== 'allow-lost') return first ?? [];
    const words = new Set([first, ...others].flatMap(({ value }) => String(JSON.parse(value)).split(',')));
    return { ...first, value: JSON.stringify([...words].join(',')) };
  });
}

/** Returns the one block that has the lines of all tasks, or undefined if they have none. */
export function blockOf(tasks: readonly Task[], { file }: FollowedMigration): MigrationEdit | undefined {
  const additions = new Map(tasks.flatMap(({ edit }) => edit).map((addition) => [JSON.stringify(addition), addition]));
  const edit = orError(() => editOf(file, withOneConsent([...additions.values()])));
  // The next command reports a file that cannot be read.
  return edit instanceof KeyferryError ? undefined : edit;
}
