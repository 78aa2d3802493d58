import { Command } from 'commander';
import { describe, expect, test } from 'vitest';
import { addCommonOptions, type CommonOptions, optionsOf } from '../../../src/cli/shell.ts';

function parsed(...args: readonly string[]): CommonOptions {
  const program = new Command();
  addCommonOptions(program);
  let options: CommonOptions | undefined;
  program.command('resume').action((_own: unknown, command: Command) => {
    options = optionsOf(command);
  });
  program.parse(args, { from: 'user' });
  if (options === undefined) throw new Error('the command was not carried out');
  return options;
}

describe('a suggested command repeats', () => {
  test.each([
    ['nothing if the user typed no options', ['resume'], ''],
    ['the devices file as the user typed it', ['resume', '-d', 'lab/kms.yaml'], ' -d lab/kms.yaml'],
    ['options before the command', ['--home', 'state', 'resume'], ' --home state'],
    [
      'both the devices file and the state directory',
      ['resume', '--home', 'state', '--devices', 'x.yaml'],
      ' -d x.yaml --home state',
    ],
    ['a default value that the user typed', ['resume', '-d', 'devices.yaml'], ' -d devices.yaml'],
    [
      'a value with special characters, quoted for the shell',
      ['resume', '-d', "my lab's.yaml"],
      " -d 'my lab'\\''s.yaml'",
    ],
    ['no inputs and no device bindings, because the run stores them', ['resume', '-i', 'a=b', '--device', 'x=y'], ''],
  ])('%s', (_name, args, carried) => {
    expect(parsed(...args).carried).toBe(carried);
  });
});
