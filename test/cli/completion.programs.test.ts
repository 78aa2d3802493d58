import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { runCli } from '../support/cli/cli-in-process.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

const cwd = temporaryFolder();
const script = async (shell: string): Promise<string> => (await runCli(['completion', shell], { cwd })).stdout;

describe('the bash completion', () => {
  const file = join(cwd, 'keyferry.bash');
  beforeAll(async () => {
    writeFileSync(file, await script('bash'));
  });

  /** The words that bash would offer after these words. */
  function offers(...words: string[]): string[] {
    const quoted = words.map((word) => `'${word}'`).join(' ');
    const typed = `COMP_WORDS=(keyferry ${quoted}); COMP_CWORD=${words.length}; _keyferry; printf '%s\\n' "\${COMPREPLY[@]}"`;
    const run = spawnSync('bash', ['--noprofile', '--norc', '-c', `source '${file}'; ${typed}`], { cwd });
    expect(run.stderr.toString()).toBe('');
    return run.stdout
      .toString()
      .split('\n')
      .filter((word) => word !== '');
  }

  test('has valid syntax', () => {
    expect(spawnSync('bash', ['-n', file]).stderr.toString()).toBe('');
  });

  test('offers the commands', () => {
    expect(offers('re')).toEqual(['retire', 'resume', 'retry', 'report', 'rehearse']);
  });

  test('offers the subcommands of a command', () => {
    expect(offers('plan', 'sho')).toEqual(['show']);
    expect(offers('--home', 'plan', 'simulator', '')).toEqual(['fill', 'encrypt', 'serve']);
  });

  test("offers a command's own options and the common ones", () => {
    expect(offers('run', '--exp')).toEqual(['--expect-digest']);
    expect(offers('run', '--retry')).toEqual(['--retry-pin']);
    expect(offers('status', '--exp')).toEqual([]);
  });

  test('offers the choices of an option and of an argument', () => {
    expect(offers('graph', '--format', '')).toEqual(['mermaid', 'svg', 'html', 'xstate', 'text']);
    expect(offers('report', '--format', '')).toEqual(['csv', 'json', 'html', 'mapping', 'env']);
    expect(offers('completion', '')).toEqual(['bash', 'zsh', 'fish']);
  });
});

test('bash offers the playbooks, and the devices and runs of the folder', async () => {
  writeFileSync(
    join(cwd, 'devices.yaml'),
    'approvers:\n  admin1: {}\ndevices:\n  classic:\n    adapter: pkcs11\n  cluster: # new\n  $(touch bad):\n',
  );
  for (const run of ['20261222-061214-26a685', '$(touch bad)'])
    mkdirSync(join(cwd, '.keyferry/runs', run), { recursive: true });
  const file = join(cwd, 'words.bash');
  writeFileSync(file, await script('bash'));
  const offered = (...words: string[]): string => {
    const typed = `COMP_WORDS=(keyferry ${words.map((word) => `'${word}'`).join(' ')}); COMP_CWORD=${words.length}`;
    const line = `source '${file}'; ${typed}; _keyferry; echo "\${COMPREPLY[*]}"`;
    return spawnSync('bash', ['--noprofile', '--norc', '-c', line], { cwd }).stdout.toString().trim();
  };
  expect(offered('plan', 'hsm-to-h')).toBe('hsm-to-hsm');
  expect(offered('run', 'dev')).toBe('devices.yaml');
  expect(offered('keys', '')).toBe('classic cluster');
  expect(offered('devices', 'cl')).toBe('classic cluster');
  expect(offered('survey', 'classic', '--to', '')).toBe('classic cluster');
  expect(offered('status', '')).toBe('latest 20261222-061214-26a685');
  expect(existsSync(join(cwd, 'bad'))).toBe(false);
});

test('zsh takes the bash functions through bashcompinit', async () => {
  const text = await script('zsh');
  expect(text.startsWith('#compdef keyferry\n')).toBe(true);
  expect(text).toContain('bashcompinit');
});

test('the fish completion has every command and option', async () => {
  const text = await script('fish');
  expect(text).toContain("-f -a 'resume'");
  expect(text).toMatch(/__fish_seen_subcommand_from run' -l expect-digest -r /);
  expect(text).toMatch(/-l format -x -a 'mermaid svg html xstate text'/);
});

test('completion for an unknown shell is a usage error', async () => {
  const { code, stdout } = await runCli(['completion', 'tcsh'], { cwd });
  expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
});
