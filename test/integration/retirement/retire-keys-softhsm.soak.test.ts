/**
 * Retires old keys on SoftHSM in three steps, and tries the first two on NSS. What the keys can do is read with PKCS#11
 * calls of the test, not with keyferry: after each step, after a rollback, and at last when the keys are gone.
 *
 * CI has this kind of test in retire-keys.long.test.ts and main-job-softhsm.long.test.ts.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { makeNssToken } from '../../support/modules/nss.ts';
import { PlainModule } from '../../support/modules/plain-module.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../../support/modules/softhsm.ts';
import { TokenOracle } from '../../support/modules/token-oracle.ts';
import { atDay, PLAYBOOKS, RETIREMENT } from '../../support/playbooks/playbook-fixture.ts';
import { folderOfFile } from '../../support/runner/test-folders.ts';
import { errorOf } from '../../support/secrets/canary-refusals.ts';

const dir = folderOfFile();
const env = { SOFTHSM2_CONF: '', PIN: 'pin-48151623' };
const [STOP_ENCRYPTING, STOP_DECRYPTING] = RETIREMENT;
const DESTROY = ['run', 'retire-keys-3-destroy.yaml', '--yes', '-i', 'elsewhere=nothing'] as const;

const run = (...args: readonly string[]) => runCli([...args, '--json'], { cwd: dir, env });

async function done(...args: readonly string[]): Promise<Readonly<Record<string, unknown>>> {
  const result = await run(...args);
  expect([result.code, result.stderr], args.join(' ')).toEqual([0, '']);
  return lastJson(result);
}

/** The key payments-alone has no successor, so each step skips it and exits with 1. */
async function partlyDone(...args: readonly string[]): Promise<Readonly<Record<string, unknown>>> {
  const result = await run(...args);
  expect([result.code, result.stderr], args.join(' ')).toEqual([1, '']);
  expect(lastJson(result).shortfalls).toContainEqual(expect.stringMatching(/^payments-alone.* was skipped/));
  return lastJson(result);
}

/** What each key of a token can do, by class and label. Class 2 is a public key, 3 a private key and 4 a secret key. */
function uses(module = SOFTHSM_MODULE, token = 'old'): Readonly<Record<string, string>> {
  const oracle = new TokenOracle(module, token, env.PIN);
  try {
    return Object.fromEntries(oracle.see().map((key) => [`${key.class} ${key.label}`, key.usage]));
  } finally {
    oracle.close();
  }
}

const reasons = async (...args: readonly string[]): Promise<Readonly<Record<string, string>>> => {
  const { items } = JSON.parse((await run('plan', ...args)).stdout) as { items: { label: string; reason: string }[] };
  return Object.fromEntries(items.map(({ label, reason }) => [label, reason]));
};

const BEFORE = {
  '4 payments-aes': 'encrypt,decrypt,wrap,unwrap',
  '4 payments-mac': 'sign,verify',
  '4 payments-reader': 'decrypt',
  '4 payments-alone': 'encrypt,decrypt',
  '3 payments-rsa': 'sign',
  '2 payments-rsa': 'verify',
};

beforeAll(async () => {
  const soft = makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'old', pin: env.PIN });
  makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'new', pin: env.PIN });
  useSoftHsm(soft);
  env.SOFTHSM2_CONF = soft.conf;
  cpSync(PLAYBOOKS, dir, { recursive: true });
  const token = (name: string) =>
    `{ adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${name}, pin: { env: PIN } }`;
  for (const name of ['admin1', 'admin2']) {
    const openssl = (...args: string[]) => execFileSync('openssl', args, { cwd: dir, stdio: 'ignore' });
    openssl('genpkey', '-algorithm', 'EC', '-pkeyopt', 'ec_paramgen_curve:P-256', '-out', `${name}.key`);
    openssl('pkey', '-in', `${name}.key`, '-pubout', '-out', `${name}.pem`);
  }
  const approvers = 'approvers:\n  admin1: { public-key: admin1.pem }\n  admin2: { public-key: admin2.pem }\n';
  const devices = `devices:\n  source: ${token('old')}\n  target: ${token('new')}\n${approvers}`;
  writeFileSync(join(dir, 'devices.yaml'), devices, { mode: 0o600 });
  const keys = (device: string): string[] => [
    `${device}.generate-key, with: { type: aes, bits: 256, label: payments-aes, id: "01", attributes: { wrap: true, unwrap: true } }`,
    `${device}.generate-key, with: { type: generic-secret, bits: 256, label: payments-mac, id: "02" }`,
    `${device}.generate-key, with: { type: aes, bits: 256, label: payments-reader, id: "03", attributes: { encrypt: false } }`,
    `${device}.generate-rsa-key-pair, with: { purpose: signing, label: payments-rsa, id: "04", modulus-bits: 2048 }`,
  ];
  const alone = 'source.generate-key, with: { type: aes, bits: 256, label: payments-alone, id: "05" }';
  const steps = [...keys('source'), ...keys('target'), alone].map((step) => `  - { do: ${step} }\n`).join('');
  const head = 'keyferry: 1\nplaybook: make\ntitle: Make keys\ndevices: { source: pkcs11, target: pkcs11 }\nprepare:\n';
  // The test with NSS generates the keys of the target once more.
  writeFileSync(join(dir, 'make.yaml'), `${head}${steps}inputs: { allow_lost: { type: string, default: name } }\n`);
  await done('run', 'make.yaml', '--yes');
  expect(uses()).toEqual(BEFORE);
  // A key with the same name is no successor, until a run has recorded it as one.
  expect((await reasons(STOP_ENCRYPTING))['payments-aes']).toMatch(/has other material/);
  const adopt = (id: string, action: string, keyClass: string) =>
    `  - { id: ${id}, do: target.${action}, when: key.class == '${keyClass}', with: { like: "\${{ key }}" } }\n`;
  writeFileSync(
    join(dir, 'adopt.yaml'),
    'keyferry: 1\nplaybook: adopt\ndevices: { source: pkcs11, target: pkcs11 }\n' +
      `keys: { from: source, where: key.class != 'public' && key.label != 'payments-alone' }\neach:\n` +
      adopt('secret', 'generate-successor', 'secret') +
      adopt('pair', 'generate-successor-pair', 'private'),
  );
  await done('run', 'adopt.yaml', '--yes');
});

it('the second and the last step refuse keys that are still in use', async () => {
  const early = await run('run', STOP_DECRYPTING, '--yes');
  expect([early.code, errorOf(early).code]).toEqual([3, 'plan-blocked']);
  expect((await reasons(STOP_DECRYPTING))['payments-aes']).toMatch(/can still encrypt and wrap; run stop-enc/);
  expect((await reasons(...DESTROY.slice(1, 2), '-i', 'elsewhere=nothing'))['payments-aes']).toMatch(
    /^can still encrypt/,
  );
  for (const days of ['0', '-3']) {
    const never = await run(...DESTROY, '-i', `after_days=${days}`);
    expect([never.code, errorOf(never).message]).toEqual([
      2,
      expect.stringContaining('after_days must be a whole number'),
    ]);
  }
  expect(uses()).toEqual(BEFORE);
});

it('the first step can be undone, and every key can then do exactly what it could before', async () => {
  const { run: id, summary } = await partlyDone('run', STOP_ENCRYPTING, '--yes');
  expect(summary).toMatchObject({ total: 6, migrated: 3, skipped: 3, failed: 0 });
  const stopped = {
    ...BEFORE,
    '4 payments-aes': 'decrypt,unwrap',
    '4 payments-mac': 'verify',
    '3 payments-rsa': '',
  };
  expect(uses()).toEqual(stopped);
  expect((await reasons(STOP_ENCRYPTING))['payments-alone']).toMatch(/target has no usable successor/);

  await done('rollback', String(id), '--yes');
  expect(uses()).toEqual(BEFORE);
  await partlyDone('run', STOP_ENCRYPTING, '--yes');
  expect(uses()).toEqual(stopped);
});

it('the second step can be undone, and only then the first one for the same keys', async () => {
  const { runs } = JSON.parse((await run('runs')).stdout) as { runs: { run: string }[] };
  const first = runs[0]?.run ?? '';
  const before = uses();
  const { run: second } = await partlyDone('run', STOP_DECRYPTING, '--yes');
  const unused = { ...before, '4 payments-aes': '', '4 payments-mac': '', '4 payments-reader': '' };
  expect(uses()).toEqual(unused);

  // The second step had nothing to disable for the private key, which could only sign.
  const early = await run('rollback', first, '--yes');
  expect(lastJson(early).summary, early.stderr).toMatchObject({ rolledBack: 1, migrated: 2 });
  expect(uses()).toEqual({ ...unused, '3 payments-rsa': 'sign' });
  await done('rollback', String(second), '--yes');
  expect(uses()).toEqual({ ...before, '3 payments-rsa': 'sign' });
  await done('rollback', first, '--yes');
  expect(uses()).toEqual(BEFORE);
});

it('the last step waits, asks two people, and destroys only unused keys that have a successor', async () => {
  await partlyDone('run', STOP_ENCRYPTING, '--yes');
  const retired = String((await partlyDone('run', STOP_DECRYPTING, '--yes')).run);
  const idle = await run(...DESTROY);
  expect([idle.code, lastJson(idle).summary]).toMatchObject([1, { migrated: 0, skipped: 5 }]);
  const early = await atDay(29, () => reasons('retire-keys-3-destroy.yaml', '-i', 'elsewhere=nothing'));
  expect(early['payments-aes']).toMatch(/^unused since .*, and may be destroyed after /);
  // Either the clock was set back, or the state directory belongs to another computer.
  const past = await atDay(-2, () => reasons('retire-keys-3-destroy.yaml', '-i', 'elsewhere=nothing'));
  expect(past['payments-aes']).toMatch(/in the future; make sure that the clock of this computer is right/);
  const elsewhere = ['retire-keys-3-destroy.yaml', '-i', 'elsewhere=nothing', '--home', 'other'];
  expect((await atDay(31, () => reasons(...elsewhere)))['payments-aes']).toMatch(
    /^no run in this state directory has retired/,
  );
  await done('run', 'adopt.yaml', '--yes', '--home', 'other');
  await partlyDone('run', STOP_DECRYPTING, '--yes', '--home', 'other');
  expect((await atDay(29, () => reasons(...elsewhere)))['payments-aes']).toMatch(/^unused since /);
  // The first state directory may know files that need the key.
  expect((await atDay(31, () => reasons(...elsewhere)))['payments-aes']).toMatch(/the directory may be outdated/);
  const overridden = await atDay(31, () => reasons(...elsewhere, '--override', 'nobody has listed any files'));
  expect(overridden['payments-aes']).toBeNull();

  await atDay(31, async () => {
    expect((await run(...DESTROY)).code).toBe(3);
    const waiting = await run(...DESTROY, '-i', 'trust=confirmed');
    expect([waiting.code, errorOf(waiting).code]).toEqual([4, 'approval-waiting']);
    const { run: id, requests } = await done('approval-request');
    for (const { approver, file } of requests as { approver: string; file: string }[]) {
      const signature = `${approver}.sig`;
      const statement = execFileSync('cat', [file], { cwd: dir, encoding: 'utf8' }).replaceAll('\n  ', ' ');
      expect(statement).toMatch(/^keys: 4 of 5 will be destroyed$/m);
      expect(statement).toMatch(
        /^statement:\n- .* only the files that somebody listed.* Backups, archives .*: nothing$/m,
      );
      expect(statement).toContain('(payments-rsa), the operator says: "confirmed"');
      execFileSync('openssl', ['dgst', '-sha256', '-sign', `${approver}.key`, '-out', signature, file], { cwd: dir });
      await done('approve', String(id), '--as', approver, '--signature', signature);
    }
    expect((await partlyDone('resume')).summary).toMatchObject({ migrated: 4, skipped: 1 });
  });
  // The public key still verifies old signatures.
  expect(uses()).toEqual({ '4 payments-alone': 'encrypt,decrypt', '2 payments-rsa': 'verify' });
  const destroyed = await run('rollback', retired, '--dry-run');
  expect(destroyed.stdout).toContain('"reason":"it no longer exists"');
  const items = (await runCli(['status', '--items'], { cwd: dir, env })).stdout;
  expect(items.match(/ destroyed +-\s*$/gm)).toHaveLength(4);
  expect(items).toContain('4 destroyed, 1 skipped');
});

it('keys on NSS can be disabled and enabled again too', async () => {
  const { module, parameters, token } = makeNssToken(join(dir, 'nss'), env.PIN);
  const settings = `adapter: pkcs11, driver: pkcs11, module: ${module}, library-parameters: "${parameters}"`;
  const nss = `devices:\n  nss: { ${settings}, token: ${token}, pin: { env: PIN } }`;
  const file = join(dir, 'devices.yaml');
  writeFileSync(file, readFileSync(file, 'utf8').replace('devices:', nss));
  const onNss = ['--yes', '--device', 'source=nss'];
  await done('run', 'make.yaml', ...onNss);
  // The module gets its parameters when it is loaded for the first time.
  PlainModule.load(module, parameters);
  const before = uses(module, token);
  expect(before).toMatchObject({ '4 payments-aes': 'encrypt,decrypt,wrap,unwrap', '3 payments-rsa': 'sign' });

  const runs: string[] = [];
  for (const step of RETIREMENT) {
    runs.unshift(String((await done('run', step, ...onNss, '-i', 'without_successor=true')).run));
  }
  expect(uses(module, token)).toMatchObject({ '4 payments-aes': '', '4 payments-mac': '', '3 payments-rsa': '' });
  for (const id of runs) await done('rollback', id, '--yes');
  expect(uses(module, token)).toEqual(before);
});
