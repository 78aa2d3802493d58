/**
 * Executes a runbook in the simulated consoles. It must create the same keys as a run of the same playbook on a copy of
 * the same clusters.
 */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type CliResult, lastJson } from '../../support/cli/built-cli.ts';
import { commandsIn } from '../../support/cli/folder-commands.ts';
import { playRunbook, runbookOf } from '../../support/cloudhsm/runbook-fixture.ts';
import { everyNth, soakTest } from '../../support/runner/sizes.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';
import { shipped } from '../../support/secrets/plaintext-fixture.ts';

interface Fixture {
  readonly dir: string;
  run(...args: string[]): Promise<CliResult>;
  done(...args: string[]): Promise<string>;
}

interface Key {
  readonly label: string;
  readonly [field: string]: unknown;
}

function aFixture(): Fixture {
  const dir = folderOfTest();
  const device = (name: string) =>
    `  ${name}: { adapter: cloudhsm, driver: simulated, state: state/${name}, nodes: 2 }`;
  writeFileSync(join(dir, 'devices.yaml'), ['devices:', device('old'), device('new'), ''].join('\n'), { mode: 0o600 });
  const run = commandsIn(dir).run;
  const done = async (...args: string[]) => {
    const { code, stdout, stderr } = await run(...args);
    expect(code, `${args.join(' ')}\n${stderr}\n${stdout}`).toBe(0);
    return stdout;
  };
  return { dir, run, done };
}

async function aFilledFixture(): Promise<Fixture> {
  const fixture = aFixture();
  const fill = ['simulator', 'fill', 'old', '--count'];
  await fixture.done(...fill, '3', '--prefix', 'payments-', '--nonextractable-share', '0.34');
  await fixture.done(...fill, '1', '--prefix', 'payments-des-', '--type', 'des3');
  await fixture.done(...fill, '1', '--prefix', 'other-');
  return fixture;
}

function copyOf(fixture: Fixture): Fixture {
  const copy = aFixture();
  cpSync(join(fixture.dir, 'state'), join(copy.dir, 'state'), { recursive: true });
  return copy;
}

/** Ignores handles and the salts of fingerprints, which always differ. */
async function keysOn(fixture: Fixture, device: string): Promise<Key[]> {
  const { keys } = JSON.parse(await fixture.done('keys', device, '--json')) as { keys: Key[] };
  return keys
    .map(({ handle: _handle, ...key }) => key as Key)
    .sort((a, b) => JSON.stringify([a.label, a.id]).localeCompare(JSON.stringify([b.label, b.id])));
}

interface Part {
  readonly number: number;
  readonly device: string;
  readonly tool: string;
}

async function partsIn(fixture: Fixture, ...tool: string[]): Promise<Part[]> {
  return (JSON.parse(await fixture.done('runbook', 'day.plan', '--json', ...tool)) as { parts: Part[] }).parts;
}

const FILLED = [
  ['<crypto user> :=', '<crypto user> := crypto_user'],
  ['<password> :=', '<password> := simulated-password'],
] as const;

async function scriptOf(fixture: Fixture, { number, tool }: Part): Promise<string> {
  const script = await fixture.done('runbook', 'day.plan', '--script', tool, '--part', String(number));
  return FILLED.reduce((text, [blank, filled]) => {
    expect(text).toContain(`${blank}\n`);
    return text.replace(`${blank}\n`, `${filled}\n`);
  }, script);
}

async function play(fixture: Fixture, part: Part, script: string): Promise<CliResult> {
  const path = join(fixture.dir, `part-${part.number}.txt`);
  writeFileSync(path, script);
  return await fixture.run('console', part.tool, '--device', part.device, '--script', path);
}

describe('a runbook in the consoles', () => {
  it.each(
    everyNth(2, [
      ['cloudhsm-cli', ['cloudhsm-cli']],
      ['key_mgmt_util', ['key_mgmt_util', 'cloudhsm-cli']],
    ]),
  )('creates the same keys as a run, with %s', async (asked, tools) => {
    const ceremony = await aFilledFixture();
    const automatic = copyOf(ceremony);
    const before = await keysOn(ceremony, 'old');

    const run = await automatic.run('run', shipped('cluster-to-cluster'), '--yes', '--json');
    expect(lastJson(run), run.stderr).toMatchObject({ state: 'done', summary: { migrated: 3, skipped: 1 } });

    await ceremony.done('plan', shipped('cluster-to-cluster'), '--out', 'day.plan');
    const cluster = (name: string) =>
      ({ adapter: 'cloudhsm', values: { nodes: 2, state: join(ceremony.dir, 'state', name) } }) as const;
    const parts = await playRunbook(await runbookOf(join(ceremony.dir, 'day.plan'), asked), {
      dir: ceremony.dir,
      devices: { old: cluster('old'), new: cluster('new') },
      filled: () => ({ 'crypto user': 'crypto_user', password: 'simulated-password' }),
    });
    expect(new Set(parts.map(({ tool }) => tool))).toEqual(new Set(tools));
    for (const { number, shown, wasMisused } of parts) {
      // A script continues after the HSM has refused a command. So the test searches the output for refusals.
      expect(wasMisused, `${number}\n${shown}`).toBe(false);
      expect(shown).not.toMatch(/was refused|HSM Error|nothing was done|"error_code": 1/i);
      expect(shown).not.toContain('simulated-password');
    }

    const arrived = await keysOn(ceremony, 'new');
    expect(arrived.map(({ label }) => label)).toEqual(['payments-0001', 'payments-0002', 'payments-des-0001']);
    expect(arrived).toEqual(await keysOn(automatic, 'new'));
    expect(await keysOn(ceremony, 'old')).toEqual(before);
    expect(await keysOn(automatic, 'old')).toEqual(before);

    // The checks in the runbook are right: the target shows the check value of the source for each key.
    const text = await ceremony.done('runbook', 'day.plan', '--tool', 'key_mgmt_util');
    const checks = [...text.matchAll(/-out (\S+-target\.txt)\n\nCheck: the file holds (0x[0-9a-f]{6}),/g)];
    expect(checks).toHaveLength(3);
    const answers = parts.map(({ shown }) => shown).join('\n');
    for (const [, file = '', value = ''] of checks) {
      const shown = asked === 'key_mgmt_util' ? readFileSync(join(ceremony.dir, file), 'utf8') : answers;
      expect(shown).toContain(value);
    }
  });

  it('stops if a handle is missing, and runs no later command', async () => {
    const fixture = await aFilledFixture();
    await fixture.done('plan', shipped('cluster-to-cluster'), '--out', 'day.plan');
    const onOld = (await partsIn(fixture, '--tool', 'key_mgmt_util')).filter(
      ({ device, tool }) => device === 'old' && tool === 'key_mgmt_util',
    );
    const [imports] = onOld;
    const wraps = onOld.find((part) => JSON.stringify(part).includes('wrapKey -k'));
    if (imports === undefined || wraps === undefined) throw new Error('the runbook has too few parts');
    // The earlier parts were not executed. So there is no public key to import, and no wrapping key.
    const first = await play(fixture, imports, await scriptOf(fixture, imports));
    expect(first.stdout).toContain('could not be read (ENOENT)');
    const played = await play(fixture, wraps, await scriptOf(fixture, wraps));
    expect(played.code).not.toBe(0);
    expect(played.stderr).toContain('[key-not-found]');
    expect(played.stdout).not.toContain('wrapKey');
  });

  it('does not run lines whose placeholders were not filled in', async () => {
    const fixture = await aFilledFixture();
    await fixture.done('plan', shipped('cluster-to-cluster'), '--out', 'day.plan');
    const [first] = await partsIn(fixture);
    if (first === undefined) throw new Error('the runbook has no part');
    const played = await play(
      fixture,
      first,
      await fixture.done('runbook', 'day.plan', '--script', first.tool, '--part', '1'),
    );
    expect(played.code).toBe(2);
    expect(played.stderr).toContain('The script has no value for <crypto user>.');
    expect(await keysOn(fixture, 'new')).toEqual([]);
  });

  soakTest('lists its parts and tools if the command line does not choose them', async () => {
    const fixture = await aFilledFixture();
    await fixture.done('plan', shipped('cluster-to-cluster'), '--out', 'day.plan');
    const several = await fixture.run('runbook', 'day.plan', '--script', 'key_mgmt_util');
    expect(several).toMatchObject({ code: 2, stdout: '' });
    expect(several.stderr).toMatch(/: 1 \(new\), \d+ \((?:new|old)\), /);
    const unknown = await fixture.run('runbook', 'day.plan', '--script', 'key_mgmt');
    expect(unknown.code).toBe(2);
    const noTool = await fixture.run('runbook', 'day.plan', '--tool', 'cmu');
    expect(noTool.stderr).toContain('These tools need --tool: key_mgmt_util.');
    expect(unknown.stderr).toContain('It has parts for cloudhsm-cli.');
    expect((await fixture.run('runbook', 'day.plan', '--script', 'key_mgmt_util', '--part', '99')).code).toBe(2);
    expect((await fixture.run('runbook', 'day.plan', '--part', '1')).code).toBe(2);
    expect((await fixture.run('runbook', shipped('cluster-to-cluster'))).stderr).toContain('[plan-format]');
  });
});
