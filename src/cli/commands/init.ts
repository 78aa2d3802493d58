/**
 * The command `init`: writes a devices file and a playbook with comments, as a start for the operator's own files. It
 * never overwrites a file.
 */
import { quoted } from '../../encoding/shell-word.ts';
import { type RouteWish, readStarter, writeStarter } from '../../session/starter.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { commandName } from '../terminal/printed-commands.ts';
import { canAsk, choose } from '../terminal/prompt.ts';

export interface InitOptions extends CommonOptions, RouteWish {
  readonly yes: boolean;
  /** Maps names of devices to destinations of ssh. */
  readonly host?: Readonly<Record<string, string>>;
}

export async function init(shell: Shell, dir: string, options: InitOptions): Promise<number> {
  const { host = {} } = options;
  const files = await writeStarter(dir, await chosenRoute(shell, options), host);
  const inDir = dir === '.' ? [] : [`cd ${quoted(dir)}`];
  const logins = [...new Set(Object.values(host))].map((each) => `ssh ${quoted(each)} keyferry --version`);
  // Devices on other hosts are to become real ones soon, so they get no sample keys, and nothing runs before somebody
  // has read the plan.
  const isTrial = logins.length === 0;
  const fill = isTrial ? [`simulator fill ${files.sample} --count 10 --prefix payments-`] : [];
  const commands = ['devices', ...fill, `plan ${files.playbook}`, ...(isTrial ? [`run ${files.playbook}`] : [])].map(
    (each) => `${commandName(shell.io)} ${each}`,
  );
  const next = [...inDir, ...logins, ...commands].map((command) => `  ${command}\n`).join('');
  const text = options.json
    ? `${JSON.stringify({ dir, files: files.written })}\n`
    : `Wrote ${files.written.join(', ')}.\nNext:\n${next}`;
  await shell.io.stdout.write(text);
  return 0;
}

/**
 * Asks the operator which migration the files are for. Does not ask if the options already say it, or if there is no
 * terminal.
 */
async function chosenRoute({ io }: Shell, options: InitOptions): Promise<RouteWish> {
  if (options.from !== undefined || options.to !== undefined || options.json || options.yes || !canAsk(io))
    return options;
  const [first, ...others] = (await readStarter()).routes;
  return first === undefined ? options : await choose(io, 'Which keys do you want to move?', [first, ...others]);
}
