/**
 * Creates folders in which the packaged playbooks run on simulated devices with the command line, and prepares
 * everything that the runs need.
 */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, vi } from 'vitest';
import { CKA } from '../../src/adapters/pkcs11/module/constants.ts';
import { type CliResult, REPOSITORY } from './built-cli.ts';
import { objectsIn } from './canary-device-state.ts';
import { errorOf } from './canary-refusals.ts';
import { CertificateAuthority } from './certificate-authority.ts';
import { runCli } from './cli-in-process.ts';
import { EncryptedFiles } from './encrypted-files.ts';
import { OfficerAtSite } from './quorum-officers.ts';

export const PLAYBOOKS = join(REPOSITORY, 'playbooks');
const files = readdirSync(PLAYBOOKS).filter((name) => name.endsWith('.yaml'));
export const playbooks = files.filter((name) => !name.startsWith('devices.'));
export const devicesFiles = files.filter((name) => name.startsWith('devices.'));

/** In memory if possible, because some tests make hundreds of copies. */
const PARENT = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();

/**
 * A copy of playbooks/ to run in, so that the simulators' state is not made in the repository. Only inside of a test.
 */
export class PlaybookSite {
  readonly dir = mkdtempSync(join(PARENT, 'keyferry-playbooks-'));
  devices = 'devices.yaml';
  readonly #officer = new OfficerAtSite(join(this.dir, 'simulated/users-cluster'), {
    login: 'simulated-password',
    typed: 'correct-horse',
  });

  constructor() {
    onTestFinished(() => rmSync(this.dir, { recursive: true, force: true }));
    cpSync(PLAYBOOKS, this.dir, { recursive: true });
    // A checkout under umask 002 is the group's to write, which keyferry refuses in a devices file.
    for (const name of devicesFiles) chmodSync(join(this.dir, name), 0o644);
  }

  write(name: string, text: string | Buffer): void {
    writeFileSync(join(this.dir, name), text, { mode: 0o600 });
  }

  keyferry(...args: string[]): Promise<CliResult> {
    return runCli([...args, '-d', this.devices], {
      cwd: this.dir,
      env: { NEW_PASSWORD: 'correct-horse', WRAP_KEY: '5a'.repeat(32) },
    });
  }

  async json(...args: string[]): Promise<Record<string, unknown>> {
    const result = await this.keyferry(...args, '--json');
    expect([args[0], result.code, result.stderr]).toEqual([args[0], 0, '']);
    return JSON.parse(result.stdout);
  }

  async keys(device: string): Promise<readonly { readonly label: string; readonly class: string }[]> {
    return (await this.json('keys', device)).keys as { label: string; class: string }[];
  }

  /** By default every fourth key must not leave the device. */
  async fill(device: string, count: number, nonextractableShare = 0.25): Promise<void> {
    const keys = [
      '--count',
      String(count),
      '--prefix',
      'payments-',
      '--nonextractable-share',
      `${nonextractableShare}`,
    ];
    await this.json('simulator', 'fill', device, ...keys);
  }

  /**
   * Runs `run` or `resume`. If the run waits for signatures, every officer or approver who is named signs with openssl,
   * and `resume` follows. If it waits for commands, the officer types them. `secrets` are the arguments that a resume
   * needs again.
   */
  async finish(command: readonly string[], secrets: readonly string[] = []): Promise<CliResult> {
    let result = await this.keyferry(...command, '--json');
    for (let rounds = 0; result.code === 4 && rounds < 9; rounds += 1) {
      const { code, hint } = errorOf(result) as { code: string; hint: string };
      expect(code).toBe('approval-waiting');
      if (hint.includes('approval-request')) await this.#approve();
      await this.#officer.follow({ hint });
      this.sign(hint);
      result = await this.keyferry('resume', ...secrets, '--json');
    }
    return result;
  }

  /** Every officer whose signature the hint asks for signs. */
  sign(hint: string): void {
    const [, toSign = ''] = /-out \S+ (\S+\.to-sign)/.exec(hint) ?? [];
    for (const signature of hint.match(/[^\s,()]+\.sig/g) ?? []) {
      const key = `quorum/${/\.([a-z0-9]+)\.sig$/.exec(signature)?.[1]}.key`;
      execFileSync('openssl', ['dgst', '-sha256', '-sign', key, '-out', signature, toSign], { cwd: this.dir });
    }
  }

  async #approve(): Promise<void> {
    const { run, requests } = await this.json('approval-request', '--out', 'quorum');
    for (const { approver, file } of requests as { approver: string; file: string }[]) {
      const signature = `quorum/${approver}.sig`;
      const key = `quorum/${approver}.key`;
      execFileSync('openssl', ['dgst', '-sha256', '-sign', key, '-out', signature, file], { cwd: this.dir });
      await this.json('approve', String(run), '--as', approver, '--signature', signature);
    }
  }

  /** Plans, runs to the end and verifies; gives the summary of the run. */
  async run(playbook: string, ...args: string[]): Promise<Record<string, unknown>> {
    const inputs = args.flatMap((arg, at) => (arg === '-i' ? [arg, args[at + 1] ?? ''] : []));
    const plan = await this.json('plan', playbook, ...inputs);
    // A sentence that was put together from parts may lack one of them.
    for (const warning of plan.warnings as string[]) expect(warning).toMatch(/^\S.*[^\s:,;]$/);
    const summary = await this.json('run', playbook, '--yes', ...args);
    expect(summary).toMatchObject({ state: 'done', leftovers: [] });
    const { move } = plan.summary as { move: number };
    expect(summary.summary).toMatchObject({ migrated: move, failed: 0, pending: 0, needsAttention: 0 });
    return summary;
  }
}

export function twoClusters(site: PlaybookSite): void {
  const cluster = (name: string): string =>
    `  ${name}: { adapter: cloudhsm, driver: simulated, state: state/${name}, token: ${name}-hsm }\n`;
  site.write('devices.yaml', `devices:\n${cluster('old')}${cluster('new')}`);
}

/** A simulated Vault as the device `target`, and a source with this adapter. */
export function withVaults(site: PlaybookSite, adapter: string): void {
  const device = (name: string, kind: string): string =>
    `  ${name}: { adapter: ${kind}, driver: simulated, state: state/${name} }\n`;
  site.write('devices.yaml', `devices:\n${device('source', adapter)}${device('target', 'vault')}`);
}

/** With a quota that does not make the test wait: four seconds for each set of import parameters are AWS's. */
export function withAccount(site: PlaybookSite, name: string, adapter: string, region = 'eu-west-1'): void {
  const account = `adapter: kms, driver: simulated, region: ${region}, state: state/account, wrapping-keys: 2`;
  site.write(
    'devices.yaml',
    `devices:\n  ${name}: { adapter: ${adapter}, driver: simulated, state: state/${name} }\n` +
      `  account: { ${account}, quotas: { GetParametersForImport: 100, CreateKey: 100, ImportKeyMaterial: 100 } }\n`,
  );
}

/** A cluster, and a device for each of two Regions of an account. */
function withTwoRegions(site: PlaybookSite): void {
  withAccount(site, 'cluster', 'cloudhsm');
  const devices = readFileSync(join(site.dir, 'devices.yaml'), 'utf8');
  const [, account = ''] = / {2}account: (.*)\n/.exec(devices) ?? [];
  site.write('devices.yaml', `${devices}  replica: ${account.replace('eu-west-1', 'eu-central-1')}\n`);
}

/** Creates a KMS key with a replica in another Region, and one without. */
export async function withKeysToRotate(site: PlaybookSite): Promise<void> {
  withTwoRegions(site);
  const fast = ['-i', 'verify=functional'];
  await site.fill('cluster', 1, 0);
  await site.run('cloudhsm-to-kms.yaml', ...fast, '-i', 'multi_region=yes');
  await site.run('kms-replicate.yaml', ...fast);
  const single = ['--count', '1', '--prefix', 'payments-single-', '--nonextractable-share', '0'];
  await site.json('simulator', 'fill', 'cluster', ...single);
  await site.run('cloudhsm-to-kms.yaml', ...fast, '-i', 'prefix=payments-single-');
}

/** Creates multi-Region KMS keys from those of a cluster, and adds a device for another Region of the account. */
export async function withPrimaryKeys(site: PlaybookSite): Promise<void> {
  withTwoRegions(site);
  site.write('make-keys.yaml', SIGNING_KEYS);
  await site.json('run', 'make-keys.yaml', '--yes');
  await site.fill('cluster', 1, 0);
  await site.run('cloudhsm-to-kms.yaml', '-i', 'multi_region=yes', '-i', 'verify=functional');
}

/** Key pairs and an HMAC key that may leave. */
export const SIGNING_KEYS = `keyferry: 1
playbook: make-keys
title: Make keys that sign
devices: { cluster: cloudhsm }
prepare:
  - do: cluster.generate-rsa-key-pair
    with: { purpose: signing, label: payments-rsa, modulus-bits: 2048, extractable: true }
  - do: cluster.generate-ec-key-pair
    with: { purpose: signing, label: payments-ec, curve: P-256, extractable: true }
  - do: cluster.generate-key
    with: { type: generic-secret, bits: 256, label: payments-hmac, extractable: true }
`;

/** A simulated YubiHSM beside the account, and another one to restore to. */
export function withTokens(site: PlaybookSite): void {
  withAccount(site, 'token', 'yubihsm');
  const text = readFileSync(join(site.dir, 'devices.yaml'), 'utf8');
  site.write('devices.yaml', `${text}  spare: { adapter: yubihsm, driver: simulated, state: state/spare }\n`);
}

/** Carries out steps that make keys on the device token. */
export async function makeToken(site: PlaybookSite, ...steps: readonly string[]): Promise<void> {
  const head =
    'keyferry: 1\nplaybook: make-keys\ntitle: Make keys on a YubiHSM\ndevices: { token: yubihsm }\nprepare:\n';
  site.write('make-keys.yaml', head + steps.map((step) => `  - ${step}\n`).join(''));
  await site.json('run', 'make-keys.yaml', '--yes');
}

/** Makes two keys that may leave the token and one that may not, and backs them up unless `isRun` is false. */
export async function backUp(site: PlaybookSite, { isRun = true } = {}): Promise<void> {
  await makeToken(
    site,
    '{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-aes, extractable: true } }',
    '{ do: token.generate-ec-key-pair, with: { label: payments-ec, curve: P-256, extractable: true } }',
    '{ do: token.generate-ec-key-pair, with: { label: payments-stays, curve: P-256 } }',
  );
  mkdirSync(join(site.dir, 'backup'), { mode: 0o700 });
  if (!isRun) return;
  const before = await site.keys('token');
  const { summary } = await site.run('yubihsm-backup.yaml', '-i', 'folder=backup', '-i', 'wrap_key=env:WRAP_KEY');
  expect(summary).toMatchObject({ total: 4, migrated: 3, skipped: 1 });
  expect(await site.keys('token')).toEqual(before);
}

/** Two simulated HSMs, and a folder for a backup. */
export function withSpareHsm(site: PlaybookSite): void {
  const hsm = (name: string): string => `  ${name}: { adapter: pkcs11, driver: simulated, state: state/${name} }\n`;
  const folder = '  parcel: { adapter: parcel, driver: folder, path: backup }\n';
  site.write('devices.yaml', `devices:\n${hsm('source')}${hsm('target')}${folder}`);
  mkdirSync(join(site.dir, 'backup'), { mode: 0o700 });
}

/** Backs up two keys of a simulated HSM for a second one. Returns the fingerprint of to.pem. */
export async function backUpHsm(site: PlaybookSite): Promise<string> {
  withSpareHsm(site);
  await site.fill('source', 2, 0);
  const opened = await site.keyferry('run', 'handover-1-open', '-i', 'name=spare', '-i', 'folder=backup', '--yes');
  const [fingerprint = ''] = /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/.exec(opened.stdout + opened.stderr) ?? [];
  const { summary } = await site.run('hsm-backup.yaml', '-i', `fingerprint=${fingerprint}`);
  expect(summary).toMatchObject({ total: 2, migrated: 2 });
  return fingerprint;
}

/** Writes the public key of a cloud service, and makes a folder for packages. The inputs PACKAGING name them. */
export function forCloudPackages(site: PlaybookSite): void {
  const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 4096 });
  site.write('wrapping.pem', publicKey.export({ type: 'spki', format: 'pem' }).toString());
  mkdirSync(join(site.dir, 'packages'), { mode: 0o700 });
}

/**
 * Generates successors for two keys that cannot leave their device, and encrypts files with the old keys. A file of 32
 * bytes is like an encrypted data key.
 */
export async function filesToReencrypt(site: PlaybookSite, bytes = 1000): Promise<EncryptedFiles> {
  site.devices = 'devices.pkcs11.yaml';
  await site.fill('source', 2, 1);
  await site.json('run', 'replace-keys.yaml', '--yes');
  const files = filesUnder(site);
  for (const [index, label] of [...files.keys.keys()].entries())
    files.add(`${label}.bin`, index === 0 ? 'aes-gcm' : 'aes-cbc', randomBytes(bytes), { key: label });
  files.writeManifest();
  return files;
}

/** Reads the keys of the simulated devices `source` and `target`, so that a test can encrypt files with them. */
export function filesUnder(site: Pick<PlaybookSite, 'dir'>): EncryptedFiles {
  const files = new EncryptedFiles(site.dir);
  const valuesOn = (device: string): ReadonlyMap<string, Buffer> =>
    new Map(
      objectsIn(join(site.dir, 'simulated', device)).map((object) => [
        Buffer.from(object.values.get(CKA.LABEL) ?? []).toString(),
        Buffer.from(object.material),
      ]),
    );
  const successors = valuesOn('target');
  for (const [label, old] of valuesOn('source'))
    files.keys.set(label, { old, new: successors.get(label) ?? Buffer.alloc(0) });
  return files;
}

export const REENCRYPTING: readonly string[] = ['-i', 'manifest=files.csv', '--allow-plaintext'];

const DATA_ONLY = 'payments-0002';

/**
 * As above, for data keys. One of the keys may not unwrap or wrap keys. The run lets it do so, and here this needs no
 * approval.
 */
export async function dataKeysToRewrap(site: PlaybookSite): Promise<EncryptedFiles> {
  const files = await filesToReencrypt(site, 32);
  const steps = ['source', 'target'].map((device) => {
    const use = device === 'source' ? 'unwrap' : 'wrap';
    const find = `  - { id: ${device}, do: ${device}.find-key, with: { name: ${DATA_ONLY} } }\n`;
    const change = `{ key: "\${{ steps.${device}.key }}", name: ${use}, value: false }`;
    return `${find}  - { do: ${device}.set-attribute, with: ${change} }\n`;
  });
  const head = 'keyferry: 1\nplaybook: forbid\ntitle: Forbid\ndevices: { source: pkcs11, target: pkcs11 }\nprepare:\n';
  site.write('forbid.yaml', head + steps.join(''));
  await site.json('run', 'forbid.yaml', '--yes');
  const playbook = readFileSync(join(site.dir, 'rewrap-data-keys.yaml'), 'utf8');
  site.write('rewrap-data-keys.yaml', playbook.replaceAll('    approval: { quorum: 1 }\n', ''));
  return files;
}

export const REWRAPPING: readonly string[] = [
  ...REENCRYPTING,
  ...['-i', `allow_unwrap=${DATA_ONLY}`, '-i', `allow_wrap=${DATA_ONLY}`],
];

export const PACKAGING: readonly string[] = [
  'service=vault',
  'wrapping_key=wrapping.pem',
  'folder=packages',
  'destination=transit',
].flatMap((input) => ['-i', input]);

/** The inputs of replace-signing-keys for keys without certificates. */
export const REQUESTING: readonly string[] = ['-i', 'folder=requests', '-i', 'subject=CN={label}, O=Example'];

/**
 * Makes an RSA pair and an EC pair that may not leave the device source, and a folder for their certificate requests.
 */
export async function withSigningKeys(site: PlaybookSite): Promise<void> {
  site.devices = 'devices.pkcs11.yaml';
  mkdirSync(join(site.dir, 'requests'), { mode: 0o700 });
  const playbook = SIGNING_KEYS.replace('cluster: cloudhsm', 'cluster: pkcs11').replaceAll(', extractable: true', '');
  site.write('make-keys.yaml', playbook);
  await site.json('run', 'make-keys.yaml', '--yes', '--device', 'cluster=source');
}

/** Replaces these keys, and writes a certificate for each successor to the folder certificates. */
export async function withCertificates(site: PlaybookSite): Promise<CertificateAuthority> {
  await withSigningKeys(site);
  await site.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING);
  const authority = new CertificateAuthority(join(site.dir, 'authority'));
  mkdirSync(join(site.dir, 'certificates'));
  for (const name of ['payments-rsa', 'payments-ec'])
    site.write(`certificates/${name}.pem`, authority.issue(join(site.dir, `requests/${name}.csr`)));
  return authority;
}

/** What the officers of a cluster do once: register a key each, and then want two approvals for what concerns users. */
const registration = (officer: string, more = ''): string => `keyferry: 1
playbook: register-${officer}
title: Register the key of ${officer}
devices: { cluster: cloudhsm }
prepare:
  - id: token
    do: cluster.get-quorum-token
    with: { service: registration, file: quorum/${officer}.registration }
  - id: approved
    do: cluster.approve-quorum-token
    with:
      service: registration
      token: "\${{ steps.token.token }}"
      officers: { ${officer}: quorum/${officer}.pem }
  - do: cluster.register-quorum-key
    with: { public-key: quorum/${officer}.pem, token: "\${{ steps.approved.approval }}" }
${more}`;

function makeOfficer(site: PlaybookSite, officer: string): void {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  site.write(`quorum/${officer}.key`, privateKey.export({ format: 'pem', type: 'pkcs8' }).toString());
  site.write(`quorum/${officer}.pem`, publicKey.export({ format: 'pem', type: 'spki' }).toString());
}

/** A cluster whose two officers must both agree to changes of users. */
export async function prepareQuorum(site: PlaybookSite): Promise<void> {
  const text = readFileSync(join(PLAYBOOKS, 'devices.cluster.yaml'), 'utf8');
  const second = text
    .slice(text.indexOf('  cluster:'))
    .replace('cluster:', 'second:')
    .replace('officer1\n', 'officer2\n');
  site.write('devices.yaml', `${text}${second}`);
  mkdirSync(join(site.dir, 'quorum'), { mode: 0o700 });
  for (const officer of ['officer1', 'officer2']) makeOfficer(site, officer);
  const ask = '  - do: cluster.set-quorum-value\n    with: { service: user, value: 2 }\n';
  site.write('register-1.yaml', registration('officer1'));
  site.write('register-2.yaml', registration('officer2', ask));
  for (const [playbook, device] of [
    ['register-1.yaml', 'cluster'],
    ['register-2.yaml', 'second'],
  ] as const) {
    const binding = ['--device', `cluster=${device}`];
    const result = await site.finish(['run', playbook, '--yes', ...binding], binding);
    expect([result.code, result.stderr]).toEqual([0, '']);
  }
}

const DAY_MS = 86_400_000;

/**
 * Two old keys with successors, and two approvers. `stages` of their retirement have been carried out, as many days ago
 * as `daysAgo` says.
 */
export async function prepareRetirement(site: PlaybookSite, { stages = 0, daysAgo = 31 } = {}): Promise<void> {
  mkdirSync(join(site.dir, 'quorum'), { mode: 0o700 });
  for (const name of ['anna', 'bert']) makeOfficer(site, name);
  const approvers = ['anna', 'bert'].map((name) => `  ${name}: { public-key: quorum/${name}.pem }\n`).join('');
  const devices = readFileSync(join(PLAYBOOKS, 'devices.pkcs11.yaml'), 'utf8');
  site.write('devices.yaml', `${devices}approvers:\n${approvers}`);
  await site.fill('source', 2, 1);
  await atDay(-daysAgo, async () => {
    await site.json('run', 'replace-keys.yaml', '--yes');
    for (const stage of RETIREMENT.slice(0, stages)) await site.json('run', stage, '--yes');
  });
}

export const HANDOVER: readonly (readonly [playbook: string, ...args: string[]])[] = [
  ['handover-1-open.yaml', '-i', 'name=berlin', '-i', 'folder=handover'],
  ['handover-2-pack.yaml'],
  ['handover-3-unpack.yaml', '-i', 'name=berlin'],
  ['handover-4-close.yaml', '-i', 'name=berlin'],
  ['handover-5-accept.yaml'],
  ['handover-6-ask.yaml'],
  ['handover-7-answer.yaml'],
];

/**
 * Carries out a handover before this playbook, with both places in one folder. Returns the arguments that the playbook
 * needs.
 */
export async function prepareHandover(site: PlaybookSite, next: string): Promise<readonly string[]> {
  mkdirSync(join(site.dir, 'handover'));
  mkdirSync(join(site.dir, 'quorum'), { mode: 0o700 });
  makeOfficer(site, 'anna');
  const signing = '\n    signing-key: quorum/anna.key\n    signed-by: [ quorum/anna.pem ]';
  const devices = readFileSync(join(PLAYBOOKS, 'devices.handover.yaml'), 'utf8');
  site.write(
    'devices.yaml',
    devices.replace('path: handover', (path) => path + signing),
  );
  await site.fill('source', 4);
  let fingerprint: string[] = [];
  for (const [playbook, ...args] of HANDOVER) {
    if (playbook === next) return [...fingerprint, ...args];
    const { code, stderr } = await site.keyferry('run', playbook, '--yes', ...fingerprint, ...args);
    expect([playbook, code, stderr]).toEqual([playbook, 0, expect.any(String)]);
    fingerprint = (stderr.match(/(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/g) ?? []).flatMap((digits) => [
      '-i',
      `fingerprint=${digits}`,
    ]);
  }
  throw new Error(`${next} is no part of a handover`);
}

/** Carries out a handover up to this playbook, and returns the summary of its last run. */
export async function handOver(site: PlaybookSite, last: string): Promise<unknown> {
  const args = await prepareHandover(site, last);
  return (await site.run(last, ...args)).summary;
}

export const RETIREMENT = ['retire-keys-1-stop-encrypting.yaml', 'retire-keys-2-stop-decrypting.yaml'] as const;

/** Carries out commands as if it were so many days later. */
export async function atDay<Result>(days: number, commands: () => Promise<Result>): Promise<Result> {
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + days * DAY_MS });
  try {
    return await commands();
  } finally {
    vi.useRealTimers();
  }
}
