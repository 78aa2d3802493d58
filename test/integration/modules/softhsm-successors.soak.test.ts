/**
 * Successors on SoftHSM: new keys that can do what the old ones could, and that are generated once, however often
 * somebody asks.
 *
 * CI has this kind of test in main-job-softhsm.long.test.ts.
 */
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { lastJson, REPOSITORY } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { CertificateAuthority } from '../../support/migration/certificate-authority.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE, useSoftHsm } from '../../support/modules/softhsm.ts';
import { folderOfFile } from '../../support/runner/test-folders.ts';

const dir = folderOfFile();
const env = { SOFTHSM2_CONF: '', PIN: 'pin-48151623' };

/** The run that generated the successors. */
let first = '';

interface ListedKey {
  readonly label: string;
  readonly id: string;
  readonly type: string;
  readonly bits: number;
  readonly kcv: string | null;
  readonly attributes: Readonly<Record<string, boolean>>;
}

const run = (...args: readonly string[]) => runCli([...args, '--json'], { cwd: dir, env });

async function keysOn(device: string): Promise<ReadonlyMap<string, ListedKey>> {
  const { stdout } = await run('keys', device);
  return new Map((JSON.parse(stdout).keys as ListedKey[]).map((key) => [key.label, key]));
}

const playbook = (name: string, ...steps: readonly string[]): void => {
  const head = `keyferry: 1\nplaybook: ${name}\ntitle: ${name}\ndevices: { source: pkcs11, target: pkcs11 }\nprepare:\n`;
  writeFileSync(join(dir, `${name}.yaml`), head + steps.map((step) => `  - ${step}\n`).join(''));
};

beforeAll(async () => {
  const soft = makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'old', pin: env.PIN });
  makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'new', pin: env.PIN });
  makeSoftHsmToken({ dir: join(dir, 'softhsm'), label: 'edwards', pin: env.PIN });
  useSoftHsm(soft);
  env.SOFTHSM2_CONF = soft.conf;
  const token = (name: string) =>
    `{ adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${name}, pin: { env: PIN } }`;
  const yubihsm = '{ adapter: yubihsm, driver: simulated, state: yubihsm }';
  const devices = `devices:\n  source: ${token('old')}\n  target: ${token('new')}\n  edwards: ${token('edwards')}\n  yubihsm: ${yubihsm}\n`;
  writeFileSync(join(dir, 'devices.yaml'), devices, { mode: 0o600 });
  copyFileSync(join(REPOSITORY, 'playbooks/replace-keys.yaml'), join(dir, 'replace-keys.yaml'));
  playbook(
    'make-keys',
    '{ do: source.generate-key, with: { type: aes, bits: 128, label: payments-aes } }',
    '{ do: source.generate-key, with: { type: des3, bits: 192, label: payments-3des } }',
    '{ do: source.generate-key, with: { type: generic-secret, bits: 160, label: payments-mac } }',
    '{ do: source.generate-key, with: { type: aes, bits: 256, label: payments-kek, purpose: wrapping } }',
    '{ do: source.generate-key, with: { type: aes, bits: 256, label: payments-free, extractable: true } }',
  );
  expect((await run('run', 'make-keys.yaml', '--yes')).code).toBe(0);
});

it('successors have the names and usage of the old keys, other key material, and a stronger type on request', async () => {
  // This plan keeps the types of the old keys. The next test runs it after the successors were generated.
  expect(await run('plan', 'replace-keys.yaml', '-i', 'prefix=payments-3des', '--out', 'old.plan')).toMatchObject({
    code: 0,
  });
  const result = await run('run', 'replace-keys.yaml', '--yes', '-i', 'type=aes-256');
  first = String(lastJson(result).run);
  expect(lastJson(result), result.stderr).toMatchObject({
    state: 'done',
    summary: { total: 4, migrated: 0, replaced: 4 },
  });
  const [old, successors] = [await keysOn('source'), await keysOn('target')];
  expect([...successors.values()].map(({ label, type, bits }) => `${label} ${type} ${bits}`).sort()).toEqual([
    'payments-3des aes 256',
    'payments-aes aes 256',
    'payments-kek aes 256',
    'payments-mac generic-secret 160',
  ]);
  for (const [label, { id, kcv, attributes }] of successors) {
    expect(id).toBe(old.get(label)?.id);
    expect(attributes).toEqual(old.get(label)?.attributes);
    expect(attributes).toMatchObject({ extractable: false, sensitive: true, local: true });
    if (kcv !== null) expect(kcv).not.toBe(old.get(label)?.kcv);
  }
});

it('successors count even if a later plan asks for another type, and older plans generate no second ones', async () => {
  const plan = async (...args: string[]) =>
    JSON.parse((await run('plan', 'replace-keys.yaml', ...args)).stdout).summary;
  expect(await plan()).toMatchObject({ total: 4, duplicate: 4 });
  expect(await plan('-i', 'type=aes-256')).toMatchObject({ total: 4, duplicate: 4 });
  const late = await run('run', 'old.plan', '--yes');
  expect(lastJson(late), late.stderr).toMatchObject({ summary: { failed: 0, skippedBy: { alreadyThere: 1 } } });
  expect((await keysOn('target')).size).toBe(4);
});

it('successors that somebody has deleted are reported by verify, and retry generates only those again', async () => {
  const before = await keysOn('target');
  playbook(
    'delete-one',
    '{ id: found, do: target.find-keys, with: { label: payments-aes, class: secret } }',
    '{ do: target.delete-key, with: { key: "${{ steps.found.keys[0] }}" } }',
  );
  expect(await run('verify', first)).toMatchObject({ code: 0 });
  expect(await run('run', 'delete-one.yaml', '--yes', '--override', 'somebody deletes a key')).toMatchObject({
    code: 0,
  });
  expect(await run('verify', first)).toMatchObject({ code: 5 });
  const retried = await run('retry', first, '--yes');
  expect(lastJson(retried), retried.stderr).toMatchObject({ summary: { replaced: 4, needsAttention: 0 } });
  const after = await keysOn('target');
  for (const [label, { kcv }] of before)
    expect(after.get(label)?.kcv === kcv, label).toBe(label !== 'payments-aes' || kcv === null);
  expect(after.size).toBe(4);
});

it('successors belong to one old key each, and are never generated next to the old key', async () => {
  playbook(
    'make-twins',
    '{ do: source.generate-key, with: { type: aes, bits: 256, label: twin, id: "0a" } }',
    '{ do: source.generate-key, with: { type: des3, bits: 192, label: twin, id: "0a" } }',
  );
  expect(await run('run', 'make-twins.yaml', '--yes')).toMatchObject({ code: 0 });
  const twins = await run('plan', 'replace-keys.yaml', '-i', 'prefix=twin', '-i', 'type=aes-256');
  expect(JSON.parse(twins.stdout)).toMatchObject({
    summary: { move: 1, block: 1 },
    items: [
      { action: 'move' },
      { action: 'block', reason: expect.stringMatching(/the name twin on target like "twin"/) },
    ],
  });
  const same = await run('plan', 'replace-keys.yaml', '--device', 'target=source');
  expect(JSON.parse(same.stdout)).toMatchObject({ summary: { total: 4, block: 4 } });
});

it('an Ed25519 key gets one successor, which signs its CSR and takes its certificate', async () => {
  const step = '{ do: yubihsm.generate-key, with: { type: ed25519, label: payments-release } }';
  writeFileSync(
    join(dir, 'edwards.yaml'),
    `keyferry: 1\nplaybook: edwards\ndevices: { yubihsm: yubihsm }\nprepare:\n  - ${step}\n`,
  );
  expect((await run('run', 'edwards.yaml', '--yes')).code).toBe(0);
  mkdirSync(join(dir, 'requests'));
  const target = ['--yes', '--device', 'target=edwards'];
  const inputs = ['--device', 'source=yubihsm', '-i', 'folder=requests', '-i', 'subject=CN={label}'];
  for (const summary of [{ replaced: 1 }, { skipped: 1 }]) {
    const result = await run('run', 'replace-signing-keys', ...target, ...inputs);
    expect([result.code, lastJson(result).summary], result.stdout + result.stderr).toMatchObject([0, summary]);
  }
  const authority = new CertificateAuthority(join(dir, 'authority'));
  const request = join(dir, 'requests/payments-release.csr');
  expect(authority.inspect(request)).toMatch(/Public Key Algorithm: ED25519.*Signature Algorithm: ED25519/s);
  writeFileSync(join(dir, 'answer.pem'), authority.issue(request));
  const stored = await run('run', 'store-certificates', ...target, '-i', 'files=answer.pem');
  expect(lastJson(stored).summary, stored.stderr).toMatchObject({ migrated: 1 });
  const { keys } = JSON.parse((await run('keys', 'edwards', '--where', 'key.class == "private"')).stdout);
  expect(keys).toMatchObject([{ curve: 'Ed25519', attributes: { sign: true, extractable: false } }]);
});
