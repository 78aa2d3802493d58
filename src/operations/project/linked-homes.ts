/**
 * A command with `--migration` can use a state directory outside the working folder. It then leaves a link in the
 * working folder, so that later commands without that option find the same runs, and begin no second state directory.
 */

import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { readMigrationPlan } from '../../plan/saved/migration-plan-file.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { operatorError, orError } from '../../primitives/errors/or-error.ts';
import { appendLines, linesOf } from '../../primitives/storage/line-file.ts';
import { stateFolder } from '../../primitives/storage/state-records.ts';
import { requireTrustworthy } from '../../primitives/storage/trusted-file.ts';
import { isInside } from '../../records/ledger/moved-manifest.ts';
import { LINKS_FILE } from './find-project.ts';
import { unfinishedRuns } from './find-run.ts';
import { hasHistory, realPath } from './named-migration.ts';

/** Each line of the file is a link in JSON. The file only grows, so commands can write it at the same time. */
interface Link {
  readonly home: string;
  /** The devices file that was used with that state directory. */
  readonly devices: string;
}

/** A copy of the working folder must lead to its own subfolders, and not to those of the original. */
const portable = (path: string): string =>
  isAbsolute(path) && isInside(realPath('.'), realPath(path)) ? relative(realPath('.'), realPath(path)) : path;

/** Does nothing in a folder that cannot be written, because the command itself does not need the link. */
export function linkHome({ home, devices }: Link): void {
  const line = JSON.stringify({ home: portable(home), devices: portable(devices) });
  orError(() => {
    if (existsSync(LINKS_FILE)) requireTrustworthy(LINKS_FILE, { isSecret: false });
    if (!linesOf(LINKS_FILE).includes(line)) appendLines(LINKS_FILE, [line]);
  });
}

function linkIn(line: string): readonly Link[] {
  try {
    const { home, devices } = JSON.parse(line) as Partial<Link>;
    return typeof home === 'string' && typeof devices === 'string' && existsSync(home) ? [{ home, devices }] : [];
  } catch {
    // A full disk can cut a line off.
    return [];
  }
}

/** Newest first. Another user may have put the file into a shared folder, such as /tmp, and then it does not count. */
function readLinks(): readonly Link[] {
  const lines = orError(() => {
    requireTrustworthy(LINKS_FILE, { isSecret: false });
    return linesOf(LINKS_FILE);
  });
  return lines instanceof KeyferryError ? [] : lines.flatMap(linkIn).reverse();
}

export interface HomeQuestion {
  /** The state directory that the command would use otherwise. */
  readonly home: string;
  readonly devices: string;
  /** `devices`: the command may begin runs or write records. The other two only read or continue what exists. */
  readonly purpose: 'devices' | 'runs' | 'unfinished-run';
  /** The id of a run, the beginning of that id, or the plan file of a migration. */
  readonly subject?: string | undefined;
  /** True if the working folder belongs to a migration of its own. */
  readonly hasProject?: boolean;
}

/** Returns the linked state directories that the command can mean, the best one first. Empty: it keeps its own. */
export async function linkedHomes(question: HomeQuestion): Promise<readonly string[]> {
  const { home, devices, purpose, subject, hasProject = false } = question;
  const links = existsSync(LINKS_FILE) ? readLinks() : [];
  const all = homesOf(links);
  if (all.length === 0) return [];
  const named = subject === undefined ? [] : await homesWith(subject, [home, ...all]);
  if (named.length > 0) return named.includes(home) ? [] : await newestFirst(named, purpose);
  if (hasProject || hasHistory(home)) return [];

  const fitting = homesOf(links.filter((link) => realPath(link.devices) === realPath(devices)));
  if (fitting.length > 0) return await newestFirst(fitting, purpose);
  // Records about other devices must not get into the state directory of a migration.
  const isOfOtherProject = purpose === 'devices' || hasHistory(join(dirname(devices), basename(home)));
  return isOfOtherProject ? [] : await newestFirst(all, purpose);
}

const homesOf = (links: readonly Link[]): readonly string[] => [
  ...new Map(links.map(({ home }) => [realPath(home), home])).values(),
];

/** Creates nothing, unlike `runsIn`. The command itself reports a state directory that cannot be read. */
function runNamesIn(home: string): readonly string[] {
  try {
    return readdirSync(stateFolder(home, 'journal')).sort();
  } catch {
    return [];
  }
}

async function homesWith(subject: string, homes: readonly string[]): Promise<readonly string[]> {
  if (!existsSync(subject)) return homes.filter((home) => runNamesIn(home).some((run) => run.startsWith(subject)));
  const plan = await readMigrationPlan(resolve(subject)).catch(operatorError);
  const planned = plan instanceof KeyferryError ? undefined : plan.stages[0]?.plan.head.project?.home;
  return homes.filter((home) => planned !== undefined && realPath(home) === realPath(planned));
}

/** Ids of runs sort by time. */
async function newestFirst(homes: readonly string[], purpose: HomeQuestion['purpose']): Promise<readonly string[]> {
  if (homes.length === 1) return homes;
  const newestRunOf = async (home: string): Promise<string> => {
    if (purpose !== 'unfinished-run') return runNamesIn(home).at(-1) ?? '';
    const runs = await unfinishedRuns(home, async () => undefined).catch(operatorError);
    return runs instanceof KeyferryError ? '' : runs[0].run;
  };
  const ranked = await Promise.all(homes.map(async (home) => ({ home, run: await newestRunOf(home) })));
  return ranked.sort((one, other) => other.run.localeCompare(one.run)).map(({ home }) => home);
}
