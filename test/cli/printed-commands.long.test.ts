/**
 * Runs commands of the documentation exactly as they are printed there: the tour in the README, a recipe, the example
 * playbook, and the pages that lead through a whole job.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { lastJson, REPOSITORY } from '../support/built-cli.ts';
import { runCli } from '../support/cli-in-process.ts';
import { NO_QUOTAS } from '../support/kms-route-files.ts';
import { readFences, readShellCommands } from '../support/markdown.ts';
import { sized } from '../support/sizes.ts';

const FINGERPRINT = /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/;

/** AWS gives out one import token in four seconds. Only the soak tests wait for this quota. */
const HAS_QUOTAS = sized(false, true);

let home = '';
beforeAll(() => {
  home = mkdtempSync(join(tmpdir(), 'keyferry-printed-'));
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

function partOf(file: string, from: string, to: string): string {
  const text = readFileSync(join(REPOSITORY, file), 'utf8');
  return text.slice(text.indexOf(from), text.indexOf(to));
}

function removeQuotas(folder: string): void {
  const file = join(home, folder, 'devices.yaml');
  const quotas = `$&    quotas: ${JSON.stringify(NO_QUOTAS)}\n`;
  writeFileSync(file, readFileSync(file, 'utf8').replace(/^ {4}adapter: kms\b.*\n/gm, quotas));
}

/** Runs a command in the folder. Returns the folder for the next one, and what the command printed. */
async function follow(command: string, folder: string, expectedExit: number) {
  const [tool = '', ...args] = [...command.matchAll(/(?:[^\s']|'[^']*')+/g)].map(([word]) => word.replaceAll("'", ''));
  if (tool === 'cd') {
    expect(existsSync(join(home, folder, args[0] ?? ''))).toBe(true);
    return { folder: join(folder, args[0] ?? ''), said: '' };
  }
  expect(tool).toBe('keyferry');
  // Nobody can answer a question here.
  const answered = args[0] === 'run' ? [...args, '--yes'] : args;
  const result = await runCli(answered, { cwd: join(home, folder) });
  expect(result.code, result.stderr).toBe(expectedExit);
  return { folder, said: result.stdout + result.stderr };
}

describe('the tour in the README', () => {
  // The test runs the built program itself, so it needs no link.
  const commands = readShellCommands(partOf('README.md', '## Two minutes', '## With real devices')).filter(
    (command) => command !== 'npm link',
  );
  let folder = '';

  test('has enough commands', () => {
    expect(commands.length).toBeGreaterThan(10);
  });

  test.each(commands)('%s', async (command) => {
    // Nothing was interrupted, so there is nothing to resume.
    ({ folder } = await follow(command, folder, command === 'keyferry resume' ? 2 : 0));
  });

  test('has moved every key that can be moved', async () => {
    const status = lastJson(await runCli(['status', '--json'], { cwd: join(home, folder) }));
    expect(status).toMatchObject({ state: 'done', summary: { total: 20, migrated: 16, skipped: 4, failed: 0 } });
  });
});

describe('the recipe for a backup', () => {
  const recipe = partOf('docs/recipes.md', '## Back up an HSM', '## Two HSMs whose clients');
  const folder = 'office';
  let fingerprint = '';

  beforeAll(() => {
    const devices = readFences(recipe).find(({ language }) => language === 'yaml')?.text ?? '';
    mkdirSync(join(home, folder));
    writeFileSync(join(home, folder, 'devices.yaml'), devices, { mode: 0o600 });
  });

  test.each(readShellCommands(recipe))('%s', async (command) => {
    if (command === 'mkdir backup') return mkdirSync(join(home, folder, 'backup'));
    // Each HSM has another fingerprint, which the reader types.
    const { said } = await follow(command.replace(FINGERPRINT, fingerprint), folder, 0);
    fingerprint = FINGERPRINT.exec(said)?.[0] ?? fingerprint;
  });
});

describe.each(['devices-file', 'simulated-devices'])('the page docs/%s.md', (page) => {
  let folder = page;
  beforeAll(() => mkdirSync(join(home, folder)));

  test.each(readShellCommands(readFileSync(join(REPOSITORY, `docs/${page}.md`), 'utf8')))('%s', async (command) => {
    ({ folder } = await follow(command, folder, 0));
  });
});

describe('the page docs/proof.md', () => {
  const page = partOf('docs/proof.md', '## The check', '## The gate');
  const textOf = (name: string): string => readFences(page).find(({ language }) => language === name)?.text ?? name;
  const folder = 'proof';

  beforeAll(() => {
    mkdirSync(join(home, folder));
    writeFileSync(join(home, folder, 'leave.csv'), `${textOf('csv')}\n`);
  });

  test.each(readShellCommands(page))('%s', async (command) => {
    const isOpen = command === 'keyferry check source target';
    const { said } = await follow(command, folder, isOpen ? 5 : 0);
    if (isOpen) expect(said).toContain(textOf('text'));
    if (command === 'keyferry overview') expect(said).toMatch(/2 +. left behind.*What needs attention:\s+Nothing/s);
  });
});

describe('the example in docs/playbooks.md', () => {
  const example = partOf('docs/playbooks.md', '# Playbooks', '## Fields');
  const folder = 'example';

  beforeAll(async () => {
    await follow(`keyferry init ${folder} --yes`, '.', 0);
    const playbook = readFences(example).find(({ language }) => language === 'yaml')?.text ?? '';
    writeFileSync(join(home, folder, 'public-keys.yaml'), playbook);
  });

  test.each(readShellCommands(example))('%s', async (command) => {
    await follow(command, folder, 0);
  });

  test('writes a file for each key pair', () => {
    expect(readdirSync(join(home, folder)).filter((name) => name.endsWith('.pem'))).toHaveLength(3);
  });
});

describe.each([
  { job: 'luna-to-cloudhsm', replaced: 3, files: 6 },
  { job: 'yubihsm-to-kms', replaced: 0, files: 0 },
  { job: 'hsm-to-hsm', replaced: 2, files: 0 },
])('the page docs/job-$job.md', ({ job, replaced, files }) => {
  let folder = `job-${job}`;
  beforeAll(() => mkdirSync(join(home, folder)));

  test.each(readShellCommands(readFileSync(join(REPOSITORY, `docs/job-${job}.md`), 'utf8')))('%s', async (command) => {
    ({ folder } = await follow(command, folder, command.includes('retire-keys-3-destroy') ? 3 : 0));
    if (command.startsWith('cd ') && !HAS_QUOTAS) removeQuotas(folder);
  });

  test('has moved the ten keys of the pilot, and every key that it names afterwards', async () => {
    const report = await runCli(['report', '--all', '--format', 'csv'], { cwd: join(home, folder) });
    const rows = report.stdout.split('\n').filter((line) => line.includes('pilot-'));
    expect(rows).toHaveLength(10);
    expect(rows.filter((row) => !/migrated|moved|already/.test(row))).toEqual([]);
    expect(report.stdout).not.toMatch(/failed|needs-attention/);
  });

  test('has replaced the non-exportable keys, and re-encrypted every file', async () => {
    const mapping = await runCli(['report', '--all', '--format', 'mapping'], { cwd: join(home, folder) });
    const outcomes = mapping.stdout.split('\n').map((line) => line.split(',').at(-2));
    expect(outcomes.filter((outcome) => outcome === 'replaced')).toHaveLength(replaced);
    const all = readdirSync(join(home, folder), { recursive: true, encoding: 'utf8' });
    expect(all.filter((name) => name.endsWith('.original'))).toHaveLength(files);
  });
});
