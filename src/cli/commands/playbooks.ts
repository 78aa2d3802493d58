/** The command `playbooks`: lists the playbooks that come with keyferry by their job, or shows one of them. */

import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { usualMigration } from '../../operations/project/find-project.ts';
import { packagedPlaybook } from '../../operations/project/package-files.ts';
import { type ListedPlaybook, playbooksByJob, usualPlaybooks } from '../../operations/project/playbook-jobs.ts';
import { EXAMPLES, MAIN_MOVES, ROUTES } from '../../playbook/shipped.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import { capitalised } from '../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { nearest } from '../../primitives/schema/nearest.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen, resultLines, type Screen } from '../terminal/screen.ts';
import { definitionLines } from '../views/definition-lines.ts';

export async function playbooks(
  { io }: Shell,
  requested: string | undefined,
  options: CommonOptions & { readonly all: boolean },
): Promise<number> {
  const screen = createScreen(io, requested === undefined ? '' : options.carried);
  const all = playbooksByJob();
  if (requested !== undefined) {
    await showPlaybook(screen, namedIn(all, requested), options);
    return 0;
  }
  if (options.json) {
    await screen.json({ playbooks: all });
    return 0;
  }
  const isShort = screen.width !== null && !options.all;
  const examples = all.filter(({ name }) => EXAMPLES.includes(name));
  const others = all.filter((playbook) => !examples.includes(playbook));
  const linesOf = (heading: string, group: readonly ListedPlaybook[]): readonly string[] =>
    definitionLines(
      screen,
      heading,
      group.map(({ name, title }) => [name, title]),
    );
  const jobs = [...groupBy(isShort ? usualPlaybooks(others) : others, ({ job }) => job)];
  const main = MAIN_MOVES.join(' or ');
  await screen.result(`Most people need only ${main}. keyferry migrate chooses its playbooks by itself.`);
  await resultLines(screen, [
    ...jobs.flatMap(([job, group]) => linesOf(capitalised(job), group)),
    ...linesOf('Examples for one pair of products', isShort ? [] : examples),
    '',
  ]);
  if (isShort) await screen.next('playbooks --all', `list all ${all.length} playbooks, with the examples`);
  await screen.next(`playbooks ${all[0]?.name}`, 'see a playbook with its YAML');
  return 0;
}

/** Throws `usage` if no playbook has the name. The name of a series gets the names of its playbooks as the hint. */
function namedIn(all: readonly ListedPlaybook[], requested: string): ListedPlaybook {
  const stem = requested.replace(/\.yaml$|(?:…|\.{3})$/, '');
  const playbook = all.find(({ name }) => name === stem);
  if (playbook !== undefined) return playbook;
  const names = all.map(({ name }) => name);
  const series = stem === '' ? [] : names.filter((name) => name.startsWith(stem));
  const similar = series.length > 0 ? series.join(' or ') : nearest(stem, names);
  throw new KeyferryError('usage', `No playbook with the name "${requested}" comes with keyferry.`, {
    hint: similar === undefined ? 'List the names with: keyferry playbooks --all' : `Did you mean ${similar}?`,
  });
}

/** A file or a pipe gets only the YAML, so that people can begin their own playbook with it. */
async function showPlaybook(screen: Screen, playbook: ListedPlaybook, options: CommonOptions): Promise<void> {
  const { json, devices } = options;
  const { name, title } = playbook;
  const file = fileURLToPath(packagedPlaybook(`${name}.yaml`));
  const yaml = await readFile(file, 'utf8');
  if (json) return await screen.json({ ...playbook, file, yaml });
  await screen.text(yaml);
  if (screen.width === null) return;
  // The end of a long output stays on the screen.
  await screen.result(`\n${screen.styles.bold(name)}: ${title}\nFile: ${file}`);
  await screen.next(`graph ${name}`, 'see its steps in short');
  if (!existsSync(devices)) await screen.next('init', 'describe your devices, or get simulated ones');
  await screen.next(`run ${name}${roleOptions(name, options)} --dry-run`, 'see what it would do');
}

/** A general playbook calls its devices `source` and `target`, but this folder's migration may have other names. */
function roleOptions(playbook: string, options: CommonOptions): string {
  const migration = usualMigration({ ...options, folder: options.folder ?? '.' });
  if (migration === undefined || !ROUTES.some(({ name, isGeneral }) => name === playbook && isGeneral)) return '';
  return Object.entries({ source: migration.from, target: migration.to })
    .map(([role, device]) => (role === device ? '' : ` --device ${quoted(`${role}=${device}`)}`))
    .join('');
}
