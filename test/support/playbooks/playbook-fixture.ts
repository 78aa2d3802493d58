/**
 * Creates folders in which the packaged playbooks run on simulated devices with the command line, and prepares
 * everything that the runs need.
 */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { chmodSync, cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { CKA } from '../../../src/adapters/pkcs11/module/constants.ts';
import { type CliResult, REPOSITORY } from '../cli/built-cli.ts';
import { commandsIn } from '../cli/folder-commands.ts';
import { OfficerAtTerminal } from '../cloudhsm/quorum-officers.ts';
import { EncryptedFiles } from '../files/encrypted-files.ts';
import { CertificateAuthority } from '../migration/certificate-authority.ts';
import { signFile } from '../migration/sign-file.ts';
import { folderOfTest } from '../runner/test-folders.ts';
import { objectsIn } from '../secrets/canary-device-state.ts';
import { errorOf } from '../secrets/canary-refusals.ts';

export const PLAYBOOKS = join(REPOSITORY, 'playbooks');
const files = readdirSync(PLAYBOOKS).filter((name) => name.endsWith('.yaml'));
export const playbooks = files.filter((name) => !name.startsWith('devices.'));
export const devicesFiles = files.filter((name) => name.startsWith('devices.'));

/**
 * A copy of playbooks/ to run in, so that the simulators' state is not made in the repository. Only inside of a test.
 */
export class PlaybookFixture {
  readonly dir = folderOfTest();
  devices = 'devices.yaml';
  readonly #commands = commandsIn(this.dir, { NEW_PASSWORD: 'correct-horse', WRAP_KEY: '5a'.repeat(32) });
  readonly #officer = new OfficerAtTerminal(join(this.dir, 'simulated/users-cluster'), {
    login: 'simulated-password',
    typed: 'correct-horse',
  });

  constructor() {
    cpSync(PLAYBOOKS, this.dir, { recursive: true });
    // A checkout under umask 002 is the group's to write, which keyferry refuses in a devices file.
    for (const name of devicesFiles) chmodSync(join(this.dir, name), 0o644);
  }

  write(name: string, text: string | Buffer): void {
    writeFileSync(join(this.dir, name), text, { mode: 0o600 });
  }

  keyferry(...args: string[]): Promise<CliResult> {
    return this.#commands.run(...args, '-d', this.devices);
  }

  async json(...args: string[]): Promise<Record<string, unknown>> {
    const result = await this.keyferry(...args, '--json');
    expect([args[0], result.code, result.stderr]).toEqual([args[0], 0, '']);
    return JSON.parse(result.stdout);
  }

  async keys(device: string): Promise<readonly { readonly label: string; readonly class: string }[]> {
    return (await this.json('keys', device)).keys as { label: string; class: string }[];
  }

  /** By default every fourth key is non-exportable. */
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
      signFile(this.dir, { key, file: toSign, signature });
    }
  }

  async #approve(): Promise<void> {
    const { run, requests } = await this.json('approval-request', '--out', 'quorum');
    for (const { approver, file } of requests as { approver: string; file: string }[]) {
      const signature = `quorum/${approver}.sig`;
      const key = `quorum/${approver}.key`;
      signFile(this.dir, { key, file, signature });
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

export function twoClusters(fixture: PlaybookFixture): void {
  const cluster = (name: string): string =>
    `  ${name}: { adapter: cloudhsm, driver: simulated, state: state/${name}, token: ${name}-hsm }\n`;
  fixture.write('devices.yaml', `devices:\n${cluster('old')}${cluster('new')}`);
}

/** A cluster with several crypto users, whose first one owns the key `shared`. */
export async function withKeyToShare(fixture: PlaybookFixture): Promise<void> {
  fixture.devices = 'devices.cluster.yaml';
  const step = '{ do: owner.generate-key, with: { type: aes, bits: 256, label: shared } }';
  fixture.write('make.yaml', `keyferry: 1\nplaybook: make\ndevices: { owner: cloudhsm }\nprepare:\n  - ${step}\n`);
  await fixture.run('make.yaml');
}

/** A simulated Vault as the device `target`, and a source with this adapter. */
export function withVaults(fixture: PlaybookFixture, adapter: string): void {
  const device = (name: string, kind: string): string =>
    `  ${name}: { adapter: ${kind}, driver: simulated, state: state/${name} }\n`;
  fixture.write('devices.yaml', `devices:\n${device('source', adapter)}${device('target', 'vault')}`);
}

/** With a quota that does not make the test wait: AWS gives out one set of import parameters per second. */
export function withAccount(fixture: PlaybookFixture, name: string, adapter: string, region = 'eu-west-1'): void {
  const account = `adapter: kms, driver: simulated, region: ${region}, state: state/account, wrapping-keys: 2`;
  fixture.write(
    'devices.yaml',
    `devices:\n  ${name}: { adapter: ${adapter}, driver: simulated, state: state/${name} }\n` +
      `  account: { ${account}, quotas: { GetParametersForImport: 100, CreateKey: 100, ImportKeyMaterial: 100 } }\n`,
  );
}

/** A cluster, and a device for each of two Regions of an account. */
function withTwoRegions(fixture: PlaybookFixture): void {
  withAccount(fixture, 'cluster', 'cloudhsm');
  const devices = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  const [, account = ''] = / {2}account: (.*)\n/.exec(devices) ?? [];
  fixture.write('devices.yaml', `${devices}  replica: ${account.replace('eu-west-1', 'eu-central-1')}\n`);
}

/** Creates a KMS key with a replica in another Region, and one without. */
export async function withKeysToRotate(fixture: PlaybookFixture): Promise<void> {
  withTwoRegions(fixture);
  const fast = ['-i', 'verify=functional'];
  await fixture.fill('cluster', 1, 0);
  await fixture.run('cloudhsm-to-kms.yaml', ...fast, '-i', 'multi_region=yes');
  await fixture.run('kms-replicate.yaml', ...fast);
  const single = ['--count', '1', '--prefix', 'payments-single-', '--nonextractable-share', '0'];
  await fixture.json('simulator', 'fill', 'cluster', ...single);
  await fixture.run('cloudhsm-to-kms.yaml', ...fast, '-i', 'prefix=payments-single-');
}

/** Creates multi-Region KMS keys from those of a cluster, and adds a device for another Region of the account. */
export async function withPrimaryKeys(fixture: PlaybookFixture): Promise<void> {
  withTwoRegions(fixture);
  fixture.write('make-keys.yaml', SIGNING_KEYS);
  await fixture.json('run', 'make-keys.yaml', '--yes');
  await fixture.fill('cluster', 1, 0);
  await fixture.run('cloudhsm-to-kms.yaml', '-i', 'multi_region=yes', '-i', 'verify=functional');
}

/** Exportable key pairs and an HMAC key. */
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
export function withTokens(fixture: PlaybookFixture): void {
  withAccount(fixture, 'token', 'yubihsm');
  const text = readFileSync(join(fixture.dir, 'devices.yaml'), 'utf8');
  fixture.write('devices.yaml', `${text}  spare: { adapter: yubihsm, driver: simulated, state: state/spare }\n`);
}

/** Carries out steps that make keys on the device token. */
export async function makeToken(fixture: PlaybookFixture, ...steps: readonly string[]): Promise<void> {
  const head =
    'keyferry: 1\nplaybook: make-keys\ntitle: Make keys on a YubiHSM\ndevices: { token: yubihsm }\nprepare:\n';
  fixture.write('make-keys.yaml', head + steps.map((step) => `  - ${step}\n`).join(''));
  await fixture.json('run', 'make-keys.yaml', '--yes');
}

/** Makes two exportable keys. Unless `isRun` is false, it adds a non-exportable one, and backs them up. */
export async function backUp(fixture: PlaybookFixture, { isRun = true } = {}): Promise<void> {
  await makeToken(
    fixture,
    '{ do: token.generate-key, with: { type: aes, bits: 256, label: payments-aes, extractable: true } }',
    '{ do: token.generate-ec-key-pair, with: { label: payments-ec, curve: P-256, extractable: true } }',
  );
  mkdirSync(join(fixture.dir, 'backup'), { mode: 0o700 });
  if (!isRun) return;
  await makeToken(fixture, '{ do: token.generate-ec-key-pair, with: { label: payments-stays, curve: P-256 } }');
  const before = await fixture.keys('token');
  const inputs = ['-i', 'folder=backup', '-i', 'wrap_key=env:WRAP_KEY'];
  const { code, stdout } = await fixture.keyferry('run', 'yubihsm-backup.yaml', '--yes', '--json', ...inputs);
  const summary = { total: 4, migrated: 3, skipped: 1, failed: 0 };
  expect([code, JSON.parse(stdout)]).toMatchObject([1, { state: 'done', complete: false, summary, leftovers: [] }]);
  expect(await fixture.keys('token')).toEqual(before);
}

/** Two simulated HSMs, and a folder for a backup. */
export function withSpareHsm(fixture: PlaybookFixture): void {
  const hsm = (name: string): string => `  ${name}: { adapter: pkcs11, driver: simulated, state: state/${name} }\n`;
  const folder = '  parcel: { adapter: parcel, driver: folder, path: backup }\n';
  fixture.write('devices.yaml', `devices:\n${hsm('source')}${hsm('target')}${folder}`);
  mkdirSync(join(fixture.dir, 'backup'), { mode: 0o700 });
}

/** Backs up two keys of a simulated HSM for a second one. Returns the fingerprint of to.pem. */
export async function backUpHsm(fixture: PlaybookFixture): Promise<string> {
  withSpareHsm(fixture);
  await fixture.fill('source', 2, 0);
  const opened = await fixture.keyferry('run', 'handover-1-open', '-i', 'name=spare', '-i', 'folder=backup', '--yes');
  const [fingerprint = ''] = /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/.exec(opened.stdout + opened.stderr) ?? [];
  const { summary } = await fixture.run('hsm-backup.yaml', '-i', `fingerprint=${fingerprint}`);
  expect(summary).toMatchObject({ total: 2, migrated: 2 });
  return fingerprint;
}

/** Writes the public key of a cloud service, and makes a folder for packages. The inputs PACKAGING name them. */
export function forCloudPackages(fixture: PlaybookFixture): void {
  const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 4096 });
  fixture.write('wrapping.pem', publicKey.export({ type: 'spki', format: 'pem' }).toString());
  mkdirSync(join(fixture.dir, 'packages'), { mode: 0o700 });
}

/**
 * Generates successors for two non-exportable keys, and encrypts files with the old keys. A file of 32
 * bytes is like an encrypted data key.
 */
export async function filesToReencrypt(fixture: PlaybookFixture, bytes = 1000): Promise<EncryptedFiles> {
  fixture.devices = 'devices.pkcs11.yaml';
  await fixture.fill('source', 2, 1);
  await fixture.json('run', 'replace-keys.yaml', '--yes');
  const files = filesUnder(fixture);
  for (const [index, label] of [...files.keys.keys()].entries())
    files.add(`${label}.bin`, index === 0 ? 'aes-gcm' : 'aes-cbc', randomBytes(bytes), { key: label });
  files.writeManifest();
  return files;
}

/** Reads the keys of the simulated devices `source` and `target`, so that a test can encrypt files with them. */
export function filesUnder(fixture: Pick<PlaybookFixture, 'dir'>): EncryptedFiles {
  const files = new EncryptedFiles(fixture.dir);
  const successors = materialsOn(fixture, 'target');
  for (const [label, old] of materialsOn(fixture, 'source'))
    files.keys.set(label, { old, new: successors.get(label) ?? Buffer.alloc(0) });
  return files;
}

/** Maps the label of each object on a simulated device to its material. */
export const materialsOn = ({ dir }: Pick<PlaybookFixture, 'dir'>, device: string): ReadonlyMap<string, Buffer> =>
  new Map(
    objectsIn(join(dir, 'simulated', device)).map((object) => [
      Buffer.from(object.values.get(CKA.LABEL) ?? []).toString(),
      Buffer.from(object.material),
    ]),
  );

export const REENCRYPTING: readonly string[] = ['-i', 'manifest=files.csv', '--allow-plaintext'];

const DATA_ONLY = 'payments-0002';

/**
 * As above, for data keys. One of the keys may not unwrap or wrap keys. The run lets it do so, and here this needs no
 * approval.
 */
export async function dataKeysToRewrap(fixture: PlaybookFixture): Promise<EncryptedFiles> {
  const files = await filesToReencrypt(fixture, 32);
  const steps = ['source', 'target'].map((device) => {
    const use = device === 'source' ? 'unwrap' : 'wrap';
    const find = `  - { id: ${device}, do: ${device}.find-key, with: { name: ${DATA_ONLY} } }\n`;
    const change = `{ key: "\${{ steps.${device}.key }}", name: ${use}, value: false }`;
    return `${find}  - { do: ${device}.set-attribute, with: ${change} }\n`;
  });
  const head = 'keyferry: 1\nplaybook: forbid\ntitle: Forbid\ndevices: { source: pkcs11, target: pkcs11 }\nprepare:\n';
  fixture.write('forbid.yaml', head + steps.join(''));
  await fixture.json('run', 'forbid.yaml', '--yes');
  const playbook = readFileSync(join(fixture.dir, 'rewrap-data-keys.yaml'), 'utf8');
  fixture.write('rewrap-data-keys.yaml', playbook.replaceAll('    approval: { quorum: 1 }\n', ''));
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
 * Makes a non-exportable RSA pair and EC pair on the device source, and a folder for their CSRs.
 */
export async function withSigningKeys(fixture: PlaybookFixture): Promise<void> {
  fixture.devices = 'devices.pkcs11.yaml';
  mkdirSync(join(fixture.dir, 'requests'), { mode: 0o700 });
  const playbook = SIGNING_KEYS.replace('cluster: cloudhsm', 'cluster: pkcs11').replaceAll(', extractable: true', '');
  fixture.write('make-keys.yaml', playbook);
  await fixture.json('run', 'make-keys.yaml', '--yes', '--device', 'cluster=source');
}

/** Replaces these keys, and writes a certificate for each successor to the folder certificates. */
export async function withCertificates(fixture: PlaybookFixture): Promise<CertificateAuthority> {
  await withSigningKeys(fixture);
  await fixture.json('run', 'replace-signing-keys.yaml', '--yes', ...REQUESTING);
  const authority = new CertificateAuthority(join(fixture.dir, 'authority'));
  mkdirSync(join(fixture.dir, 'certificates'));
  for (const name of ['payments-rsa', 'payments-ec'])
    fixture.write(`certificates/${name}.pem`, authority.issue(join(fixture.dir, `requests/${name}.csr`)));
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

function makeOfficer(fixture: PlaybookFixture, officer: string): void {
  const { privateKey, publicKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  fixture.write(`quorum/${officer}.key`, privateKey.export({ format: 'pem', type: 'pkcs8' }).toString());
  fixture.write(`quorum/${officer}.pem`, publicKey.export({ format: 'pem', type: 'spki' }).toString());
}

/** A cluster whose two officers must both agree to changes of users. */
export async function prepareQuorum(fixture: PlaybookFixture, moreUsers = ''): Promise<void> {
  const text = readFileSync(join(PLAYBOOKS, 'devices.cluster.yaml'), 'utf8').replaceAll('5]', `5${moreUsers}]`);
  const second = text
    .slice(text.indexOf('  cluster:'))
    .replace('cluster:', 'second:')
    .replace('officer1\n', 'officer2\n');
  fixture.write('devices.yaml', `${text}${second}`);
  mkdirSync(join(fixture.dir, 'quorum'), { mode: 0o700 });
  for (const officer of ['officer1', 'officer2']) makeOfficer(fixture, officer);
  const ask = '  - do: cluster.set-quorum-value\n    with: { service: user, value: 2 }\n';
  fixture.write('register-1.yaml', registration('officer1'));
  fixture.write('register-2.yaml', registration('officer2', ask));
  for (const [playbook, device] of [
    ['register-1.yaml', 'cluster'],
    ['register-2.yaml', 'second'],
  ] as const) {
    const binding = ['--device', `cluster=${device}`];
    const result = await fixture.finish(['run', playbook, '--yes', ...binding], binding);
    expect([result.code, result.stderr]).toEqual([0, '']);
  }
}

/** Has the crypto user `leaver` too, as whom no device logs in. */
export const prepareQuorumWithLeaver = (fixture: PlaybookFixture): Promise<void> => prepareQuorum(fixture, ', leaver');

const DAY_MS = 86_400_000;

/**
 * Two old keys with successors, and two approvers. `stages` of their retirement have been carried out, as many days ago
 * as `daysAgo` says.
 */
export async function prepareRetirement(fixture: PlaybookFixture, { stages = 0, daysAgo = 31 } = {}): Promise<void> {
  mkdirSync(join(fixture.dir, 'quorum'), { mode: 0o700 });
  for (const name of ['admin1', 'admin2']) makeOfficer(fixture, name);
  const approvers = ['admin1', 'admin2'].map((name) => `  ${name}: { public-key: quorum/${name}.pem }\n`).join('');
  const devices = readFileSync(join(PLAYBOOKS, 'devices.pkcs11.yaml'), 'utf8');
  fixture.write('devices.yaml', `${devices}approvers:\n${approvers}`);
  await fixture.fill('source', 2, 1);
  await atDay(-daysAgo, async () => {
    await fixture.json('run', 'replace-keys.yaml', '--yes');
    for (const stage of RETIREMENT.slice(0, stages)) await fixture.json('run', stage, '--yes');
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
export async function prepareHandover(fixture: PlaybookFixture, next: string): Promise<readonly string[]> {
  mkdirSync(join(fixture.dir, 'handover'));
  mkdirSync(join(fixture.dir, 'quorum'), { mode: 0o700 });
  makeOfficer(fixture, 'admin1');
  const signing = '\n    signing-key: quorum/admin1.key\n    signed-by: [ quorum/admin1.pem ]';
  const devices = readFileSync(join(PLAYBOOKS, 'devices.handover.yaml'), 'utf8');
  fixture.write(
    'devices.yaml',
    devices.replace('path: handover', (path) => path + signing),
  );
  await fixture.fill('source', 4);
  let fingerprint: string[] = [];
  for (const [playbook, ...args] of HANDOVER) {
    if (playbook === next) return [...fingerprint, ...args];
    const { code, stderr } = await fixture.keyferry('run', playbook, '--yes', ...fingerprint, ...args);
    expect([playbook, code, stderr]).toEqual([playbook, 0, expect.any(String)]);
    fingerprint = (stderr.match(/(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/g) ?? []).flatMap((digits) => [
      '-i',
      `fingerprint=${digits}`,
    ]);
  }
  throw new Error(`${next} is no part of a handover`);
}

/** Carries out a handover up to this playbook, and returns the summary of its last run. */
export async function handOver(fixture: PlaybookFixture, last: string): Promise<unknown> {
  const args = await prepareHandover(fixture, last);
  return (await fixture.run(last, ...args)).summary;
}

export const RETIREMENT = ['retire-keys-1-stop-encrypting.yaml', 'retire-keys-2-stop-decrypting.yaml'] as const;

/** Carries out commands as if it were so many days later. */
export async function atDay<Result>(days: number, commands: () => Promise<Result>): Promise<Result> {
  // The id of a run is mostly its time. With a clock that stands still, ids lose their order and can even be equal.
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + days * DAY_MS, shouldAdvanceTime: true });
  try {
    return await commands();
  } finally {
    vi.useRealTimers();
  }
}
