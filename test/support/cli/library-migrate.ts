/** Calls the library with the arguments of `keyferry migrate`, so that a test can compare the two. */
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { KeyferryError, openSession } from '../../../src/index.ts';
import type { Said } from './cli-in-process.ts';

const OPTIONS = {
  home: { type: 'string', default: '.keyferry' },
  wave: { type: 'string' },
  yes: { type: 'boolean' },
  'dry-run': { type: 'boolean', default: false },
  'allow-plaintext': { type: 'boolean', default: false },
  'cut-over': { type: 'boolean', default: false },
} as const;

/** `stdout` has the sentences of the result that a program would show to people. */
export async function migrateByLibrary(args: readonly string[], { cwd }: { readonly cwd: string }): Promise<Said> {
  const { values, positionals } = parseArgs({ args: [...args], options: OPTIONS, allowPositionals: true });
  const [, plan] = positionals;
  const notices: string[] = [];
  try {
    const session = await openSession({
      devices: resolve(cwd, 'devices.yaml'),
      home: resolve(cwd, values.home),
      onNotice: (text) => notices.push(text),
    });
    const outcome = await session.migrate(resolve(cwd, 'migration.yaml'), {
      allowPlaintext: values['allow-plaintext'],
      cutOver: values['cut-over'],
      dryRun: values['dry-run'],
      ...(values.wave !== undefined && { wave: values.wave }),
      ...(plan !== undefined && { plan: resolve(cwd, plan) }),
    });
    const lines = [
      ...outcome.stages.flatMap(({ blocked }) => blocked.map(({ examples, reason }) => `${examples}: ${reason}`)),
      ...outcome.stages.flatMap(({ blocks, notes }) => [...blocks, ...notes]),
      ...(outcome.error === undefined ? [] : [outcome.error.message]),
      ...(outcome.check?.notes ?? []),
      ...outcome.waitingFor.map(({ text }) => text),
    ];
    const stdout = `${lines.join('\n')}\n`;
    return { code: outcome.exitCode, signal: null, stdout, stderr: notices.join('\n'), json: { ...outcome } };
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    return { code: error.exitCode, signal: null, stdout: '', stderr: `${error.message}\n${error.hint}\n`, json: {} };
  }
}
