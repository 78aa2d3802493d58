/** Installs keyferry as people do who have only its package. This needs the npm registry. */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { lastJson, REPOSITORY, type SignalAtEntry, startCli } from '../support/cli/built-cli.ts';
import { folderOfFile } from '../support/runner/test-folders.ts';

const dir = folderOfFile();

const run = (cwd: string, command: string): string =>
  execFileSync('/bin/sh', ['-c', `${command} 2>&1`], { cwd, encoding: 'utf8', timeout: 300_000 });
const tool = (name: string): string => join(REPOSITORY, 'node_modules/.bin', name);

const TYPES = `--types node --typeRoots ${join(REPOSITORY, 'node_modules/@types')}`;

let file: string;
let said: string;

beforeAll(() => {
  // `npm ci` has run the scripts. The build must not be touched while other tests use it.
  run(REPOSITORY, `npm pack --ignore-scripts --pack-destination ${dir}`);
  [file = ''] = readdirSync(dir);
  said = run(dir, `npm install --engine-strict --no-audit --no-fund ./${file}`);
});

test('the package installs on every promised Node version, also with engine-strict, and runs the demo', () => {
  expect(said).toMatch(/^added \d+ packages/m);
  expect(said).not.toContain('EBADENGINE');
  expect(run(dir, 'npx keyferry demo --yes')).toContain('classic can go: none of its 24 objects needs it.');
});

test('every installed library has the version of the lock file', () => {
  const { packages } = JSON.parse(readFileSync(join(REPOSITORY, 'package-lock.json'), 'utf8'));
  // Of koffi's binaries, npm installs only the one for this platform.
  const isForeign = (path: string): boolean =>
    path.includes('@koromix/') && !path.endsWith(`-${process.platform}-${process.arch}`);
  const locked = Object.entries<{ version: string; dev?: true }>(packages)
    .filter(([path, { dev }]) => path !== '' && dev !== true && !isForeign(path))
    .map(([path, { version }]) => `${path.split('node_modules/').at(-1)}@${version}`);
  const installed = (under: string): string[] =>
    run(dir, `find ${under} -regex '.*node_modules/\\(@[^/]*/\\)?[^/]*/package.json' ! -path '*/keyferry/package.json'`)
      .trim()
      .split('\n')
      .map((path) => JSON.parse(readFileSync(join(dir, path), 'utf8')))
      .map(({ name, version }) => `${name}@${version}`);
  expect(installed('node_modules').sort()).toEqual(locked.sort());
  // Equal versions could be luck, if the registry has no newer ones. So all others must come from the package file.
  expect(installed('node_modules/keyferry').sort()).toEqual(locked.filter((name) => !name.includes('koffi')));
});

test('publint and attw find no fault in the exports and their types', () => {
  expect(run(dir, `${tool('publint')} run --strict ./${file}`)).not.toMatch(/Errors|Warnings/);
  expect(run(dir, `${tool('attw')} ./${file} --profile esm-only --no-definitely-typed`)).toContain('keyferry');
});

const ABORTING = `
import { KeyferryError, openSession } from 'keyferry';

const host = () => JSON.stringify([process.env, ['SIGINT', 'SIGTERM', 'SIGHUP', 'exit'].map((name) => process.listenerCount(name))]);
const before = host();
const session = await openSession({ devices: 'devices.yaml' });
const [inputs, stop] = [{ prefix: 'others-' }, new AbortController()];
const paused = await session.run('hsm-to-hsm', {
  inputs,
  signal: stop.signal,
  onProgress: ({ state }) => void (state === 'moving' && stop.abort()),
  async confirm() {
    const second = await session.run('hsm-to-hsm', { inputs }).catch((error: unknown) => error);
    return second instanceof KeyferryError && second.code === 'target-held';
  },
});
const { summary } = await session.resume(paused.run);
const inClear = await (await openSession({ devices: 'clusters.yaml' })).run('cluster-to-cluster-plaintext', { inputs: { prefix: 'payments-' } }).catch((error: KeyferryError) => error.code);
const { canGo } = await session.check('source', ['target']);
const inside = await import('keyferry/dist/workflows/engine.js' as string).catch((error: { code: string }) => error.code);
console.log(paused.state, summary.migrated, canGo, host() === before, inside, inClear);
`;

test('strict TypeScript programs use the library, which leaves their process alone and lets it end', () => {
  const [, example = ''] =
    /```ts\n(.*?)```/s.exec(readFileSync(join(REPOSITORY, 'docs/automate/library.md'), 'utf8')) ?? [];
  writeFileSync(join(dir, 'example.mts'), example);
  writeFileSync(join(dir, 'aborting.mts'), ABORTING);
  run(dir, `${tool('tsc')} --strict --module nodenext --target es2023 ${TYPES} example.mts aborting.mts`);
  run(dir, 'install -m 644 node_modules/keyferry/playbooks/devices.pkcs11.yaml devices.yaml');
  const cluster = (name: string) =>
    `  ${name}: { adapter: cloudhsm, driver: simulated, state: simulated/cluster-${name} }\n`;
  writeFileSync(join(dir, 'clusters.yaml'), `devices:\n${cluster('old')}${cluster('new')}`, { mode: 0o600 });
  run(dir, 'npx keyferry simulator fill old -d clusters.yaml --count 3 --prefix payments- --nonextractable-share 0');
  for (const prefix of ['payments-', 'others-'])
    run(dir, `npx keyferry simulator fill source --count 20 --prefix ${prefix} --nonextractable-share 0`);
  expect(run(dir, 'node example.mjs')).toContain('source cannot go yet: it is still needed for 20 of 40 objects.');
  expect(run(dir, 'node aborting.mjs')).toBe(
    'paused 20 true true ERR_PACKAGE_PATH_NOT_EXPORTED plaintext-not-allowed\n',
  );
});

test('the example adapter, as a package of its own, has strict types, conforms, and gets its keys through kills', async () => {
  const fixture = join(dir, 'with-adapter');
  mkdirSync(fixture, { mode: 0o755 });
  const example = run(dir, 'npm pack --silent ./node_modules/keyferry/examples/folder-vault').trim();
  run(dir, `npm install --no-audit --no-fund ./${example}`);
  cpSync(join(dir, 'node_modules/keyferry-folder-vault'), join(fixture, 'copy'), { recursive: true });
  run(
    fixture,
    `${tool('tsc')} --strict --allowJs --checkJs --noEmit --module nodenext --target es2023 ${TYPES} copy/adapter.js`,
  );

  const guide = readFileSync(join(REPOSITORY, 'docs/automate/adapters.md'), 'utf8');
  const block = (language: string) => new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's').exec(guide)?.[1] ?? '';
  writeFileSync(join(fixture, 'conform.mjs'), block('js'));
  const passed = run(fixture, 'node conform.mjs').match(/^passed /gm) ?? [];
  expect(passed.length).toBeGreaterThan(10);

  writeFileSync(join(fixture, 'devices.yaml'), block('yaml'), { mode: 0o600 });
  // The signals come from a hook in the modules of the checkout. The adapter imports the installed copy of keyferry.
  const keyferry = (args: string[], signals: SignalAtEntry[] = []) =>
    startCli([...args, '--json'], { cwd: fixture, env: { VAULT_PASSWORD: 'correct horse' }, signals }).result;
  const count = 200;
  await keyferry(['simulator', 'fill', 'source', '--count', String(count), '--nonextractable-share', '0']);
  let command = ['run', 'to-hsm', '--yes'];
  const kills = [
    [1, 0],
    [2, 1],
    [30, 2],
    [30, 5],
    [40, 9],
  ] as const;
  for (const [nth, afterMs] of kills) {
    const kill = { signal: 'SIGKILL', kind: 'intent', action: 'unwrap-key', nth, afterMs, isStored: true } as const;
    expect((await keyferry(command, [kill])).signal).toBe('SIGKILL');
    command = ['resume'];
  }
  expect(lastJson(await keyferry(command))).toMatchObject({
    state: 'done',
    summary: { migrated: count },
    leftovers: [],
  });
  expect(readdirSync(join(fixture, 'vault')).filter((name) => name.endsWith('.key'))).toHaveLength(count);
  expect(lastJson(await keyferry(['check', 'source', 'target']))).toMatchObject({ canGo: true });
});

test('the example of a key service has strict types, passes devices --test, and takes a migration', () => {
  const fixture = join(dir, 'with-service');
  mkdirSync(fixture, { mode: 0o755 });
  cpSync(join(dir, 'node_modules/keyferry/examples/cloud-kms'), join(fixture, 'copy'), { recursive: true });
  run(
    fixture,
    `${tool('tsc')} --strict --allowJs --checkJs --noEmit --module nodenext --target es2023 ${TYPES} copy/adapter.js`,
  );
  const devices = [
    'adapters: { cloud-kms: { file: copy/adapter.js } }',
    'devices:',
    '  source: { adapter: pkcs11, driver: simulated, state: simulated }',
    '  target: { adapter: cloud-kms, driver: stub, folder: kms }',
  ];
  writeFileSync(join(fixture, 'devices.yaml'), devices.join('\n'), { mode: 0o600 });
  const migration =
    'keyferry: 1\nmigration: cloud\nfrom: source\nto: target\ninputs: { allow_lost: "sign,verify,wrap,unwrap" }';
  writeFileSync(join(fixture, 'migration.yaml'), migration, { mode: 0o600 });
  const keyferry = (args: string): string => run(fixture, `../node_modules/.bin/keyferry ${args}`);
  expect(keyferry('devices --test target --yes')).toMatch(/passed +unwrap-key: AES keys arrive/);
  keyferry('simulator fill source --count 3 --nonextractable-share 0');
  const output = keyferry('migrate --yes');
  expect(output).toContain('source can go');
  expect(output).toMatch(/not deleted yet: it is scheduled for deletion.*not deleted yet: .*wrapping key.*expires/s);
});
