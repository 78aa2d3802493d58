/** Creates and edits the folder of the demo. Each function prints the commands that have the same effect. */

import { appendFile } from 'node:fs/promises';
import { join, relative, resolve, sep } from 'node:path';
import { namedDevice } from '../../operations/devices/open-devices.ts';
import { readDevices } from '../../operations/project/read-devices.ts';
import { DEVICES_FILE, MIGRATION_FILE, type StarterDemo, writeStarter } from '../../operations/project/starter.ts';
import { readMigration } from '../../playbook/migration-file.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { quoted, quotedPath } from '../../primitives/encoding/shell-word.ts';
import { fileError } from '../../primitives/storage/write-file.ts';
import { fillDevice, writeEncryptedFiles } from '../commands/simulator-fill.ts';
import { type CommonOptions, carriedOptions, SAMPLE_PREFIX, type Shell } from '../shell.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Guide } from './guide.ts';

/** Everything that the steps of one demo share. */
export interface Demo {
  readonly shell: Shell;
  readonly guide: Guide;
  /** The folder, as people would type it. */
  readonly dir: string;
  /** The options of a command that is typed in that folder. */
  readonly options: CommonOptions & { readonly migration: string };
}

const DATA_FOLDER = 'data';

/** Returns a sentence for a reader who has changed into the folder, so that its paths start there. */
export function seenFrom(dir: string, sentence: string): string {
  const withoutAbsolute = sentence.replaceAll(` ${resolve(dir)}${sep}`, ' ');
  return escapeControls(withoutAbsolute.replaceAll(` ${relative('.', dir)}${sep}`, ' '));
}

export function demoIn(dir: string, shell: Shell, guide: Guide, { json, retryPin }: CommonOptions): Demo {
  const paths = { devices: join(dir, DEVICES_FILE), home: join(dir, '.keyferry') };
  const options: Demo['options'] = {
    json,
    retryPin,
    devices: resolve(paths.devices),
    hasDevices: false,
    home: resolve(paths.home),
    folder: dir,
    migration: join(dir, MIGRATION_FILE),
    carried: carriedOptions(paths),
    device: {},
    input: {},
  };
  const say = (text: string): Promise<void> => guide.say(seenFrom(dir, text));
  const inDemo: Shell = {
    ...shell,
    notice: json ? shell.notice : say,
    mention: say,
    // A slow computer would add lines of progress, although the demo has only a few keys to read.
    showReading: async () => ({ show: () => undefined, stop: () => undefined }),
  };
  return { shell: inDemo, guide, dir, options };
}

export async function createFolder({ guide, dir }: Demo, { from, to }: StarterDemo): Promise<void> {
  await guide.keyferry(`init ${quotedPath(dir)} --from ${from} --to ${to}`);
  await writeStarter(dir, { from, to });
  await guide.command(`cd ${quotedPath(dir)}`);
}

export async function createKeys({ shell, guide, options }: Demo, keys: StarterDemo['keys']): Promise<void> {
  const { from } = readMigration(options.migration);
  const share = keys.nonextractableShare === 0 ? '' : ` --nonextractable-share ${keys.nonextractableShare}`;
  await guide.keyferry(`simulator fill ${from} --count ${keys.count} --type ${keys.type}${share}`);
  const settings = namedDevice(await readDevices(options), from);
  await fillDevice(shell, options, { settings, request: { ...keys, prefix: SAMPLE_PREFIX } });
}

/** Encrypts sample files with the non-exportable keys, and lists the files in the migration. */
export async function createFiles(demo: Demo, count: number): Promise<void> {
  const { shell, guide, dir, options } = demo;
  const { from } = readMigration(options.migration);
  await guide.keyferry(`simulator encrypt ${from} --count ${count} --dir ${DATA_FOLDER}`);
  const manifest = await writeEncryptedFiles(shell, from, { ...options, count, dir: join(dir, DATA_FOLDER) });
  await addToMigration(demo, `data: ${relative(dir, manifest)}`);
}

/** Says what `createKeys` and `createFiles` are going to create. */
export function samplesText({ keys, data }: StarterDemo): string {
  const onDevice = `put ${quantity(keys.count, 'key')} on the old HSM`;
  if (data === undefined) return `and ${onDevice}`;
  return `${onDevice}, and encrypt ${quantity(data.files, 'file')} with a non-exportable key`;
}

export async function addToMigration({ guide, options }: Demo, line: string): Promise<void> {
  await guide.command(`echo ${quoted(line)} >> ${MIGRATION_FILE}`);
  await appendFile(options.migration, `${line}\n`).catch((error: unknown) => {
    throw fileError(error, `${options.migration} cannot be written`);
  });
}
