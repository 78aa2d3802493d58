/** Renders the open work of a migration for documents. Screens and pages print the same documents. */

import { FIXED_ANSWERS } from '../../playbook/answers/statement.ts';
import type { Addition } from '../../playbook/migration-edit.ts';
import { withCarriedOptions } from '../../primitives/encoding/shell-word.ts';
import type { FollowedMigration } from '../status/followed-migration.ts';
import { blockOf } from '../status/remedies.ts';
import { briefOf, wordsOf } from '../status/task-words.ts';
import { TASK_KINDS, type Task } from '../status/tasks.ts';
import type { MigrationDocument, OpenWorkDocument, Wait } from './documents.ts';

const SHOWN_OBJECTS = 20;

export function openWorkJson(tasks: readonly Task[], migration: FollowedMigration): OpenWorkDocument {
  const openWork = tasks.map((task) => ({
    what: task.kind,
    who: TASK_KINDS[task.kind].who,
    isDue: task.isDue,
    count: task.count,
    objects: task.objects.slice(0, SHOWN_OBJECTS).map(({ label }) => label),
    text: wordsOf(task, migration),
    // Nobody should paste a statement without having read what it is about.
    ...(!task.isDue &&
      task.edit.every(({ isChoice, name }) => isChoice && !Object.hasOwn(FIXED_ANSWERS, name)) && {
        brief: briefOf(task.kind),
      }),
    ...(task.awaitsFiles && { brief: 'converted files' }),
    command: task.command === null ? null : `keyferry ${task.command}`,
  }));
  return { openWork, edit: blockOf(tasks, migration) };
}

/** Programs show the text of a wait alone, so it also has the lines and the command that settle the task. */
export function waitsOf(tasks: readonly Task[], migration: FollowedMigration): readonly Wait[] {
  return tasks.flatMap((task) => {
    const what = TASK_KINDS[task.kind].wait;
    if (what === null || !task.isDue) return [];
    const lines = task.edit.slice(0, EXAMPLE_LINES).map((addition) => lineInWords(addition, migration.file));
    return { what, text: [wordsOf(task, migration), ...lines, ...commandInWords(task)].join(' ') };
  });
}

const EXAMPLE_LINES = 3;

function lineInWords({ section, name, value, keys }: Addition, file: string): string {
  const line = `${name}: ${value}`;
  const place = section === undefined ? file : `${section} in ${file}`;
  const text = keys === undefined ? line : `- { keys: [${keys.slice(0, SHOWN_OBJECTS).join(', ')}], ${line} }`;
  return `The line for ${place} is: ${text}.`;
}

function commandInWords({ command, needsNewPlan }: Task): readonly string[] {
  if (command === null) return [];
  return [
    `${needsNewPlan ? 'The plan file cannot have that work, so make a new plan' : 'To go on, run'}: keyferry ${command}`,
  ];
}

/** Adds the options that suggested commands repeat, such as `--home`, to the commands of a document. */
export function withCarried<Document extends OpenWorkDocument & Pick<MigrationDocument, 'next'>>(
  document: Document,
  carried: string,
): Document {
  const { openWork, next } = document;
  return {
    ...document,
    openWork: openWork?.map((task) => ({
      ...task,
      command: task.command && withCarriedOptions(task.command, carried),
    })),
    next: next && withCarriedOptions(next, carried),
  };
}
