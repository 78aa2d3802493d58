/** Runs the commands that try a route as an operator does, on two SoftHSM tokens with few mechanisms. */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { startCli } from '../support/cli/built-cli.ts';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

const PIN = 'pin-of-trials';
const NAMES = ['frankfurt', 'dublin'];
/** There is no RSA-OAEP, no triple DES and no EC. */
const MECHANISMS = ['RSA_PKCS_KEY_PAIR_GEN', 'RSA_PKCS', 'AES_KEY_GEN', 'AES_ECB', 'AES_KEY_WRAP', 'SHA256'];

/** `listed`: the mechanisms of both tokens, or null for all that SoftHSM has. */
function twoTokens(listed: readonly string[] | null = MECHANISMS) {
  const cwd = temporaryFolder();
  const env = { SOFTHSM2_CONF: join(cwd, 'softhsm2.conf'), PIN };
  const tool = (program: string, ...args: string[]): string =>
    execFileSync(program, args, { env: { ...process.env, ...env }, encoding: 'utf8', stdio: 'pipe' });
  mkdirSync(join(cwd, 'tokens'));
  const mechanisms = listed?.map((name) => `CKM_${name}`).join(',') ?? 'ALL';
  writeFileSync(env.SOFTHSM2_CONF, `directories.tokendir = ${cwd}/tokens\nslots.mechanisms = ${mechanisms}\n`);
  for (const name of NAMES)
    tool('softhsm2-util', '--init-token', '--free', '--label', `${name}-token`, '--pin', PIN, '--so-pin', PIN);
  const entries = NAMES.map(
    (name) =>
      `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${name}-token, pin: { env: PIN } }\n`,
  );
  const kms = '  cloud: { adapter: kms, driver: simulated, accepts-real-keys: true, state: cloud }\n';
  writeFileSync(join(cwd, 'devices.yaml'), `devices:\n${entries.join('')}${kms}`, { mode: 0o600 });
  return {
    cwd,
    env,
    keyferry: (...args: string[]) => startCli(args, { cwd, env }).result,
    onSource: (...args: string[]) =>
      tool('pkcs11-tool', '--module', SOFTHSM_MODULE, '--token-label', 'frankfurt-token', '--pin', PIN, ...args),
    tokenFiles: () =>
      readdirSync(join(cwd, 'tokens'), { recursive: true }).filter((name) => String(name).endsWith('.object')),
  };
}

describe('devices --test with two devices', () => {
  // CI has this protection in cli/devices-test.long.test.ts.
  soakTest('tries each kind, leaves nothing, and writes a page without names or serial numbers', async () => {
    const { cwd, keyferry, tokenFiles } = twoTokens();
    const before = tokenFiles();
    const { code, stdout } = await keyferry('devices', '--test', ...NAMES);
    expect(stdout).toMatch(/3\/14 +works +aes-256 +rsa-pkcs1 \(needs allow_weak=rsa-pkcs1\)/);
    expect(stdout).toMatch(/refused +rsa-2048 +the devices have no mechanism in common/);
    expect([code, tokenFiles()]).toEqual([0, before]);
    const page = readFileSync(join(cwd, 'keyferry-test-frankfurt-to-dublin.html'), 'utf8');
    expect(page).toMatch(/SoftHSM v2: 3 of 14 kinds of key have arrived/);
    const { stdout: listed } = await keyferry('devices', ...NAMES, '--json');
    const serials = [...listed.matchAll(/"serial":"(\w+)"/g)].map(([, serial = '']) => serial);
    expect(serials).toHaveLength(2);
    for (const word of [...NAMES, ...serials, cwd, PIN]) expect(page).not.toContain(word);
  });

  it.each([
    ['frankfurt', 'two different devices'],
    ['cloud', 'cloud is no PKCS#11 device'],
    ['dubln', 'dublin'],
  ])('refuses %s as the target', async (target, message) => {
    const { code, stderr } = await twoTokens().keyferry('devices', '--test', 'frankfurt', target);
    expect([code, stderr]).toEqual([2, expect.stringContaining(message)]);
  });
});

const PLAN = ['plan', 'to-hsm', '--device', 'source=frankfurt', '--device', 'target=dublin'];

describe('the trials of a plan', () => {
  it('leave nothing on the tokens if the command and a device host are killed', async () => {
    const { cwd, env, onSource, tokenFiles } = twoTokens();
    onSource('--keygen', '--key-type', 'AES:32', '--label', 'pay', '--id', '01', '--sensitive', '--extractable');
    const before = tokenFiles();
    for (const call of everyNth(3, ['C_GenerateKeyPair', 'C_WrapKey', 'C_UnwrapKey'], 2)) {
      const NODE_OPTIONS = `--import ${new URL(`../support/cli/kill-in-trial.mjs?after=${call}`, import.meta.url)}`;
      const { signal } = await startCli(PLAN, { cwd, env: { ...env, NODE_OPTIONS } }).result;
      expect([signal, tokenFiles()], call).toEqual(['SIGKILL', before]);
    }
  });

  soakTest('cost at most a tenth more calls than a plan that only probes each device', async () => {
    const { cwd, keyferry, onSource } = twoTokens(null);
    onSource(
      '--keygen',
      '--key-type',
      'AES:32',
      '--label',
      'aes',
      '--id',
      '01',
      '--private',
      '--sensitive',
      '--extractable',
    );
    onSource('--keypairgen', '--key-type', 'rsa:2048', '--label', 'rsa', '--id', '02', '--extractable');
    onSource('--keypairgen', '--key-type', 'EC:prime256v1', '--label', 'ec', '--id', '03', '--extractable');
    // The number of sessions depends on timing, so the usual number of their calls takes the place of a count.
    const SESSION_CALLS = 20;
    for (const [label, withoutTrials] of Object.entries({ aes: 224, rsa: 265, ec: 264 })) {
      const { code, stdout } = await keyferry(...PLAN, '-i', `prefix=${label}`, '--verbose', '--trace', label);
      expect([code, stdout]).toEqual([0, expect.stringContaining(`Tried with throw-away keys: ${label}`)]);
      const calls =
        readFileSync(join(cwd, label), 'utf8').match(/"call":"(?!C_OpenSession|C_CloseSession)\w+".*"result":/g) ?? [];
      expect(calls.length, label).toBeGreaterThan(100);
      expect(calls.length + SESSION_CALLS, label).toBeLessThanOrEqual(1.1 * withoutTrials);
    }
  });
});

describe('a migration under a weak mechanism', () => {
  // CI has this protection in "waits for consent, and names the cost in the plan, the report and the evidence".
  soakTest('moves one wave of a list under its new names, and needs the consent again for the next', async () => {
    const { cwd, keyferry, onSource } = twoTokens();
    for (const [label, id] of [
      ['pay', '01'],
      ['card', '02'],
      ['other', '03'],
    ] as const)
      onSource('--keygen', '--key-type', 'AES:32', '--label', label, '--id', id, '--sensitive', '--extractable');
    writeFileSync(
      join(cwd, 'keys.csv'),
      'label,new-label,new-id,wave\npay,pay-2027,0a,pilot\ncard,card-2027,0b,rest\n',
    );
    writeFileSync(
      join(cwd, 'migration.yaml'),
      'keyferry: 1\nmigration: job\nfrom: frankfurt\nto: dublin\nkeys: keys.csv\n',
    );
    const pilot = await keyferry('migrate', '--wave', 'pilot', '--yes', '-i', 'allow_weak=rsa-pkcs1');
    expect(pilot.stdout).toContain('moves under rsa-pkcs1');
    const rest = await keyferry('migrate', '--wave', 'rest', '--yes');
    expect([pilot.code, rest.code]).toEqual([0, 3]);
    expect(rest.stdout).toMatch(/blocked +1 key +card .*allow_weak=rsa-pkcs1/);
    const { keys } = JSON.parse((await keyferry('keys', 'dublin', '--json')).stdout);
    expect(keys).toMatchObject([{ label: 'pay-2027', id: '0a' }]);
  });

  it('waits for consent, and names the cost in the plan, the report and the evidence', async () => {
    const { cwd, keyferry, onSource } = twoTokens();
    onSource('--keygen', '--key-type', 'AES:32', '--label', 'pay', '--id', '01', '--sensitive', '--extractable');
    writeFileSync(join(cwd, 'migration.yaml'), 'keyferry: 1\nmigration: job\nfrom: frankfurt\nto: dublin\n');
    const blocked = await keyferry('migrate', '--dry-run');
    expect(blocked.stdout).toContain(
      'blocked  1 key  pay  the best route for this key is RSA-OAEP, but frankfurt cannot wrap and dublin cannot unwrap with it; ' +
        'rsa-pkcs1 works, but RSA PKCS#1 v1.5 is open to padding oracles while the wrapping pair exists; ' +
        'to accept that, set the input allow_weak=rsa-pkcs1',
    );
    expect(blocked.code).toBe(3);
    const cost = 'RSA PKCS#1 v1.5 is open to padding oracles';
    const moved = await keyferry('migrate', '--yes', '-i', 'allow_weak=rsa-pkcs1');
    expect([moved.code, moved.stdout]).toEqual([0, expect.stringContaining(cost)]);
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(join(cwd, 'auditor.pem'), privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
    expect((await keyferry('evidence', '--key', 'auditor.pem', '--out', 'evidence')).code).toBe(0);
    const files = readdirSync(join(cwd, 'evidence'), { recursive: true }).map(String);
    const naming = files.filter(
      (name) => /\.(html|json)$/.test(name) && readFileSync(join(cwd, 'evidence', name), 'utf8').includes(cost),
    );
    expect(
      naming.filter((name) => name.endsWith('report.html')),
      files.join(' '),
    ).toHaveLength(1);
  });
});
