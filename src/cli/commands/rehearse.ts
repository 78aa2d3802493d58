/**
 * The command `rehearse`: creates a folder in which people practise a migration, and with `--trials` practises it there
 * by itself.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname, join, resolve, sep } from 'node:path';
import { deviceOpener, openDevices } from '../../operations/devices/open-devices.ts';
import { readPlaybook, sayUnusedFiles } from '../../operations/project/named-playbook.ts';
import { namedPlaybook } from '../../operations/project/package-files.ts';
import { readDevicesFile } from '../../operations/project/read-devices.ts';
import { USUAL_MIGRATION } from '../../operations/project/read-migration.ts';
import { DEVICES_FILE } from '../../operations/project/starter.ts';
import { readComparableKeys } from '../../operations/rehearsal/comparable-keys.ts';
import { createRehearsal, type RehearseOptions } from '../../operations/rehearsal/create-rehearsal.ts';
import type { Rehearsal } from '../../operations/rehearsal/rehearsal.ts';
import { requireSimulated } from '../../operations/rehearsal/trial-folder.ts';
import { runTrials, type Trial, type TrialOptions, type TrialsRequest } from '../../operations/rehearsal/trials.ts';
import type { Playbook } from '../../playbook/model.ts';
import { expandPath } from '../../playbook/source-tree.ts';
import { Interruption } from '../../primitives/errors/interruption.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { findStanding } from '../views/next-view.ts';
import { rehearsalReadme, rehearsalView, trialsView } from '../views/rehearsal-view.ts';

type RehearseCommandOptions = CommonOptions & RehearseOptions & Omit<TrialOptions, 'trials' | 'playbook'>;

export async function rehearse(
  shell: Shell,
  folder: string | undefined,
  playbook: string | undefined,
  options: RehearseCommandOptions & { readonly trials?: number },
): Promise<number> {
  const { trials } = options;
  const dir = folder ?? join(options.folder ?? '.', 'rehearsal');
  if ((trials === undefined) !== (playbook === undefined))
    throw new KeyferryError('usage', 'Trials need a playbook and their number; nothing was written.', {
      hint: 'For example: keyferry rehearse FOLDER PLAYBOOK --trials 20',
    });
  const screen = createScreen(shell.io);
  if (trials === undefined || playbook === undefined) {
    const rehearsal = await createRehearsal(shell, dir, options, rehearsalReadme);
    await rehearsalView(screen, options.json).show(rehearsal, await firstCommand(rehearsal));
    return 0;
  }
  const path = namedPlaybook(playbook);
  if (!existsSync(path)) throw new KeyferryError('file-unreadable', `The playbook ${path} does not exist.`);
  const named = await readPlaybook(playbook, options);
  await sayUnusedFiles(named, shell.notice);
  const { inputs } = named;
  requireOwnInputs(dir, inputs, options.input);
  if (existsSync(join(dir, DEVICES_FILE))) {
    await requireSimulated(dir);
  } else {
    const rehearsal = await createRehearsal(shell, dir, options, rehearsalReadme);
    if (!options.json) await rehearsalView(screen, false).show(rehearsal, await firstCommand(rehearsal));
  }
  const secretInputs = Object.keys(inputs).filter((name) => inputs[name]?.type === 'secret');
  return await practise(shell, resolve(dir), { ...options, trials, playbook: resolve(path), secretInputs });
}

async function firstCommand({ dir, migration }: Rehearsal): Promise<string> {
  if (migration === undefined) return 'devices';
  const standing = await findStanding({ home: join(dir, '.keyferry'), migration: join(dir, USUAL_MIGRATION) });
  return standing?.next.command ?? 'migrate';
}

/**
 * A path that leads out of the trial would let it change real files, and each trial would find what the one before has
 * left.
 */
function requireOwnInputs(dir: string, specs: Playbook['inputs'], given: CommonOptions['input']): void {
  for (const [name, text] of Object.entries(given)) {
    const type = specs[name]?.type;
    if (type === 'secret' && text === 'prompt')
      throw new KeyferryError('usage', `Trials ask no questions, so they need the secret ${name} from elsewhere.`, {
        hint: `Put it into an environment variable: -i ${name}=env:VARIABLE`,
      });
    if (type === 'secret' || !isOutside(text, type === 'path')) continue;
    throw new KeyferryError('usage', `The input ${name}=${text} is outside of the rehearsal; nothing was changed.`, {
      hint: `Copy what the playbook needs into ${dir}, and write paths as they are there.`,
    });
  }
}

/**
 * The names of files may also be in inputs of the type string. Their paths are then recognised by a folder that exists.
 */
function isOutside(text: string, isPath: boolean): boolean {
  const inside = resolve('/rehearsal');
  const path = expandPath(text, inside);
  if (path === inside || path.startsWith(inside + sep)) return false;
  return isPath || (dirname(path) !== '/' && existsSync(dirname(path))) || text.startsWith('..');
}

async function practise(
  shell: Shell,
  dir: string,
  options: CommonOptions & TrialOptions & { readonly secretInputs: readonly string[] },
): Promise<number> {
  const salt = new Uint8Array(randomBytes(32));
  const readKeys: TrialsRequest['readKeys'] = (copy) => readTwins(shell, options, copy, salt);
  const stop = new AbortController();
  const view = trialsView(createScreen(shell.io), options.json);
  const results: Trial[] = [];
  const { secretInputs } = options;
  const { env } = shell.io;
  const work = (async () => {
    for await (const trial of runTrials({ dir, options, secretInputs, env, readKeys, signal: stop.signal })) {
      results.push(trial);
      await view.show(trial);
    }
  })();
  const release = shell.interrupts.onInterrupt(async () => {
    stop.abort(new Interruption());
    await work.catch(() => undefined);
  });
  await work.finally(release);
  await view.finished(results);
  return results.every(({ problems }) => problems.length === 0) ? 0 : 5;
}

/** Without the planned faults, because this only looks at the result. */
async function readTwins(
  shell: Shell,
  options: CommonOptions,
  dir: string,
  salt: Uint8Array,
): ReturnType<TrialsRequest['readKeys']> {
  const { devices } = await readDevicesFile(join(dir, DEVICES_FILE));
  const calm = Object.values(devices).flatMap((settings) => {
    const { faults: _, 'hsm-faults': __, ...values } = settings.values;
    // The other devices are folders with wrapped keys.
    return settings.driver === 'simulated' ? [[settings.name, { ...settings, values }] as const] : [];
  });
  const open = await deviceOpener(shell, { options: { ...options, home: join(dir, '.keyferry') }, sessions: 4 });
  const opened = await openDevices(shell, new Map(calm), open);
  try {
    const keys = await readComparableKeys([...opened.devices.values()], { salt });
    const descriptions = new Map([...opened.devices].map(([name, { description }]) => [name, description]));
    return { keys, descriptions, most: Math.max(...[...keys.values()].map(({ length }) => length)) };
  } finally {
    await opened.close();
  }
}
