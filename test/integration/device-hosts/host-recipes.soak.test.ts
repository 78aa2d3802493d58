/** Runs the recipes for HSM clients on other hosts as they are printed, with real ssh connections to SoftHSM. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { installCli, REPOSITORY } from '../../support/cli/built-cli.ts';
import { SshHosts } from '../../support/hosts/sshd.ts';
import { aPair, write } from '../../support/modules/object-kinds.ts';
import { PlainModule } from '../../support/modules/plain-module.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../../support/modules/softhsm.ts';
import { TokenOracle } from '../../support/modules/token-oracle.ts';
import { readFences } from '../../support/repository/markdown.ts';
import { soakTest } from '../../support/runner/sizes.ts';
import { temporaryFolder } from '../../support/runner/temporary-folder.ts';

const RECIPES = ['docs/migrate/connect.md', 'docs/devices/pkcs11.md'].flatMap((page) =>
  readFileSync(join(REPOSITORY, page), 'utf8').split(/^## /m),
);

/** Returns the code blocks of one language in a recipe. */
function printed(heading: string, language: string): string[] {
  const recipe = RECIPES.find((text) => text.startsWith(heading)) ?? expect.fail(`there is no recipe ${heading}`);
  return readFences(recipe).flatMap((fence) => (fence.language === language ? [fence.text] : []));
}

const dir = temporaryFolder();
let hosts: SshHosts;
let env: Record<string, string | undefined>;

beforeAll(async () => {
  const [old] = (['old', 'partition'] as const).map((label) =>
    makeSoftHsmToken({ dir: join(dir, 'old'), label, pin: 'old-1234' }),
  );
  const [, target] = (['new', 'hsm1'] as const).map((label) =>
    makeSoftHsmToken({ dir: join(dir, 'new'), label, pin: 'new-1234' }),
  );
  if (old === undefined || target === undefined) throw new Error('there are no tokens');
  useSoftHsm(old);
  // Nobody can answer a question here.
  const bin = dirname(installCli(join(dir, 'bin'), '[ "$1" != migrate ] || set -- "$@" --yes'));
  hosts = await SshHosts.start({
    'classic-client': { SOFTHSM2_CONF: old.conf },
    'cluster-client': { SOFTHSM2_CONF: target.conf, PATH: `${bin}:${process.env.PATH}` },
  });
  const pins = { OLD_PIN: 'old-1234', CLASSIC_PIN: 'old-1234', NEW_PIN: 'new-1234', CLUSTER_PIN: 'new-1234' };
  env = { ...process.env, ...pins, HOME: dir, PATH: `${bin}:${hosts.path}`, SOFTHSM2_CONF: target.conf };
});
afterAll(() => {
  hosts.close();
  rmSync(dir, { recursive: true, force: true });
});

/** p11-kit reads no settings from the home directory of root, so root runs the commands under another number. */
const AS_USER = process.getuid?.() === 0 ? ['unshare', '--user', '--map-user=65534', '--map-group=65534'] : [];

async function follow(commands: string) {
  const [program = '', ...args] = [...AS_USER, 'sh', '-c', commands];
  const child = spawn(program, args, { cwd: dir, env, stdio: ['ignore', 'pipe', 'pipe'] });
  const [stdout, stderr, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  return { code, stdout, stderr };
}

function saveFiles([devices = '', migration = '']: readonly string[]): void {
  writeFileSync(join(dir, 'devices.yaml'), devices, { mode: 0o600 });
  writeFileSync(join(dir, 'migration.yaml'), migration, { mode: 0o600 });
}

/** Creates three keys on a token, and returns their labels with their check values. */
function makeKeys(token: string): (readonly [string, string])[] {
  const source = new TokenOracle(SOFTHSM_MODULE, token, 'old-1234');
  for (const n of [1, 2, 3]) source.make({ type: 'aes', label: `payments-${n}`, id: Buffer.from([n]) });
  return source.see().map(({ label, check }) => [label, check] as const);
}

async function keysOn(device: string): Promise<(readonly [string, string])[]> {
  const { stdout } = await follow(`keyferry keys ${device} --json`);
  const { keys } = JSON.parse(stdout) as { readonly keys: readonly Readonly<Record<'label' | 'kcv', string>>[] };
  return keys.map(({ label, kcv }) => [label, kcv] as const).sort();
}

test('secret keys move from an old host, and key pairs stay there', async () => {
  const recipe = 'A host on which keyferry cannot run';
  saveFiles(printed(recipe, 'yaml'));
  const keys = makeKeys('old');
  const module = PlainModule.load(SOFTHSM_MODULE);
  write(module, module.open('old', 'old-1234'), aPair('tls', 'P-256'));

  const [preparation = '', migration = ''] = printed(recipe, 'sh');
  const prepared = await follow(preparation);
  expect(prepared).toMatchObject({ code: 0, stdout: expect.stringContaining('usage: p11-kit'), stderr: '' });
  const moved = await follow(migration);
  expect(moved.code, moved.stdout + moved.stderr).toBe(3);
  expect(moved.stdout).toMatch(/^ +blocked +1 key +tls /m);
  expect(moved.stdout).toContain('3 migrated');

  expect(await keysOn('target')).toEqual(keys.sort());
});

// CI has this protection in "secret keys move from an old host, and key pairs stay there".
soakTest('keys move between two HSMs whose clients are on two hosts', async () => {
  const recipe = 'HSM clients on other hosts';
  // Only the installed files have other paths here.
  const program = installCli(
    join(dir, 'opt'),
    '[ "$1" = --version ] || [ "$ChrystokiConfigurationPath" = /etc/luna ] || exit',
  );
  const withPaths = (text: string) =>
    text.replaceAll('/opt/keyferry/bin/keyferry', program).replaceAll(/\/\S+\/lib\w+\.so/g, SOFTHSM_MODULE);
  saveFiles(printed(recipe, 'yaml').map(withPaths));
  const keys = makeKeys('partition');

  const [check = '', migration = ''] = printed(recipe, 'sh').map(withPaths);
  const version = (JSON.parse(readFileSync(join(REPOSITORY, 'package.json'), 'utf8')) as { version: string }).version;
  expect(await follow(check)).toEqual({ code: 0, stdout: `${version}\n${version}\n`, stderr: '' });
  const moved = await follow(migration);
  expect(moved.code, moved.stderr).toBe(0);
  expect(moved.stdout).toContain('3 migrated');
  expect(await keysOn('cluster')).toEqual(keys.sort());
});
