/**
 * Tests evidence in the way an auditor uses it. keyferry checks it, and a shell runs the commands of its VERIFY.txt
 * exactly as they are printed.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createPrivateKey, sign } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { type EvidenceOptions, evidence } from '../../src/cli/commands/evidence.ts';
import type { CommonOptions, Shell } from '../../src/cli/shell.ts';
import { checkEvidence } from '../../src/operations/migration/evidence/evidence-check.ts';
import { Interruption } from '../../src/primitives/errors/interruption.ts';
import { openSqlite } from '../../src/primitives/storage/sqlite.ts';
import { newRequest, statementSha256, statementText } from '../../src/records/approvals/statement.ts';
import type { Entry } from '../../src/records/journal/entry.ts';
import { openRunStore } from '../../src/records/journal/run-store.ts';
import { keyferry } from '../support/cli/cli-in-process.ts';
import { anItem } from '../support/journal/journal-fixtures.ts';
import { startJournalProcess } from '../support/journal/journal-processes.ts';
import { aPlanHead, aPlanItem, aRecord, aReportJournal, REPORT_RUN } from '../support/journal/report-journal.ts';
import { people } from '../support/migration/approval-people.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

const { dir, person, remove } = people();
const fixture = temporaryFolder();
const home = join(fixture, 'home');
const at = (...names: string[]): string => join(fixture, ...names);
/** The key files of all people: `<name>.key` and `<name>.pem`. */
const keyOf = (name: string): string => join(dir, `${name}.key`);
const publicKeyOf = (name: string): string => join(dir, `${name}.pem`);
const SALT = '5a17'.repeat(8);

afterAll(() => {
  rmSync(fixture, { recursive: true, force: true });
  remove();
});

const DONE: readonly Entry[] = [
  { kind: 'owner', event: 'started', pid: 1, host: 'vault-1', operator: 'duty', version: '0.1.0' },
  anItem(0, 'migrated'),
  { kind: 'phase', generation: 1, from: 'moving', to: 'done', reason: null },
  { kind: 'owner', event: 'stopped', pid: 1, host: 'vault-1' },
];

/** Auditor and Custodian have approved the step `pair`. */
function approvals(): readonly Entry[] {
  const request = newRequest({ generation: 1, step: 'pair', quorum: 2, validForMs: 1000, now: Date.now() });
  const { digest } = aPlanHead();
  const step = { kind: 'approval', generation: 1, step: 'pair', nonce: request.nonce } as const;
  const signed = ['auditor', 'custodian'].map((approver): Entry => {
    const text = statementText({ run: REPORT_RUN, digest, approver, request });
    const { key } = person(approver);
    return {
      ...step,
      event: 'signed',
      approver,
      publicKey: Buffer.from(key.spki).toString('base64'),
      keySha256: key.sha256,
      signature: Buffer.from(person(approver).sign(text)).toString('base64'),
      statementSha256: statementSha256(text),
    };
  });
  const { quorum, expiresAt } = request;
  return [
    { ...step, event: 'requested', quorum, expiresAt },
    ...signed,
    { ...step, event: 'granted', approvers: ['auditor', 'custodian'] },
  ];
}

async function aRunIn(folder: string, entries: readonly Entry[]): Promise<string> {
  const approvers = { auditor: person('auditor').key.sha256, custodian: person('custodian', 'p-256').key.sha256 };
  const items = [aPlanItem(0, aRecord('payments-1'))];
  await (await aReportJournal(items, entries, folder, { approvers, salt: SALT })).close();
  return folder;
}

const write = (out: string, ...more: string[]) => keyferry(['evidence', '--home', home, '--out', out, ...more]);
const check = (folder: string, name = 'operator', ...more: string[]) =>
  keyferry(['evidence', 'verify', folder, '--key', publicKeyOf(name), ...more]);

/** VERIFY.txt as the operator wrote it. */
let guide = '';

/** The indented lines of these sections of VERIFY.txt. */
function commandsOf(sections: readonly number[], text = guide): string {
  const parts = new Map(text.split(/^(?=\d\. )/m).map((part) => [Number(part[0]), part]));
  const lines = sections.flatMap((section) => parts.get(section)?.split('\n') ?? []);
  return lines.filter((line) => line.startsWith('    ')).join('\n');
}

const inShell = (folder: string, commands: string) =>
  spawnSync('sh', ['-e'], { cwd: folder, input: commands, encoding: 'utf8' });

/** True if every command succeeds, and `find` prints nothing. */
const isAcceptedByHand = (folder: string): boolean =>
  inShell(folder, commandsOf([1, 2, 4])).status === 0 && inShell(folder, commandsOf([3])).stdout === '';

/** A copy of the evidence, beside the operator's public key. */
function aCopy(): string {
  const folder = join(mkdtempSync(at('auditor-')), 'evidence');
  cpSync(at('evidence'), folder, { recursive: true });
  cpSync(publicKeyOf('operator'), join(folder, '../operator.pub'));
  return folder;
}

const namesIn = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name).slice(folder.length + 1))
    .sort();

beforeAll(async () => {
  person('operator');
  person('stranger');
  await aRunIn(home, [...approvals(), ...DONE]);
  const written = await write(at('evidence'), '--key', keyOf('operator'));
  expect(written.code, written.stderr).toBe(0);
  guide = readFileSync(at('evidence/VERIFY.txt'), 'utf8');
});

describe('the evidence folder', () => {
  test('holds the record, the signed approvals, and a signed list of files', async () => {
    const statements = ['1-pair-auditor', '2-pair-custodian'].flatMap((name) =>
      ['pem', 'sig', 'txt'].map((end) => `approvals/${name}.${end}`),
    );
    const others = [
      'SHA256SUMS',
      'SHA256SUMS.sig',
      'VERIFY.txt',
      'build.json',
      'journal.txt',
      'record.json',
      'report.html',
    ];
    expect(namesIn(at('evidence'))).toEqual([...others, ...statements].sort());
    expect(JSON.parse(readFileSync(at('evidence/record.json'), 'utf8'))).toMatchObject({ operator: 'duty' });
    expect(isAcceptedByHand(aCopy())).toBe(true);
    const prose = guide.split('\n').filter((line) => !line.startsWith('    '));
    expect(prose.filter((line) => line.length > 80)).toEqual([]);
    const checked = await check(at('evidence'), 'operator', '--json');
    expect(checked.json).toEqual({ run: REPORT_RUN, signature: 'SHA256SUMS.sig', files: 11, approvals: 2, others: [] });
  });

  test('holds no secret: no private key, and no salt that would help to guess keys', () => {
    const privateKey = readFileSync(keyOf('operator'), 'latin1').split('\n')[5] ?? '';
    expect(privateKey).toHaveLength(64);
    for (const name of namesIn(at('evidence'))) {
      const content = readFileSync(at('evidence', name), 'latin1');
      expect(content).not.toContain(privateKey);
      expect(content).not.toContain(SALT);
    }
  });
});

describe('the check of an altered evidence folder', () => {
  test('finds each of 60 one-byte changes, with keyferry and with the shell commands', async () => {
    const CHANGES = 60;
    const names = namesIn(at('evidence'));
    const folder = aCopy();
    const changes = join(folder, '../changes');
    mkdirSync(changes);
    const { key } = person('operator').key;
    const missed: string[] = [];
    for (let change = 0; change < CHANGES; change += 1) {
      const name = names[change % names.length] ?? '';
      const original = readFileSync(join(folder, name));
      const bytes = Buffer.from(original);
      const place = Math.floor((change / CHANGES) * bytes.length);
      bytes[place] = (bytes[place] ?? 0) ^ (1 << (change % 8));
      writeFileSync(join(changes, `${change}`), bytes);
      writeFileSync(join(folder, name), bytes);
      const problem = await checkEvidence(folder, key).then(() => '', String);
      if (!problem.includes(name.replace(/\.sig$/, ''))) missed.push(`${name} at ${place}`);
      writeFileSync(join(folder, name), original);
    }
    expect(missed).toEqual([]);
    expect((await check(folder)).code).toBe(0);

    // One shell for all changes, because this process takes long to start another one.
    writeFileSync(join(folder, '../check.sh'), commandsOf([2, 1]));
    const tries = Array.from({ length: CHANGES }, (_, change) => {
      const name = names[change % names.length];
      return `cp ../changes/${change} ${name}; if sh -e ../check.sh >../out 2>&1; then echo ${change}; fi; cp ${at('evidence')}/${name} ${name}`;
    });
    expect(inShell(folder, tries.join('\n')).stdout).toBe('');
    expect(isAcceptedByHand(folder)).toBe(true);
  });

  test.each<[what: string, change: (folder: string) => void, message: string]>([
    ['adds a file', (folder) => writeFileSync(join(folder, 'approvals/more.txt'), ''), 'approvals/more.txt was added'],
    ['adds a link', (folder) => symlinkSync('/etc', join(folder, 'more')), 'more/ was added'],
    ['removes a file', (folder) => rmSync(join(folder, 'record.json')), 'record.json is missing'],
    ['removes the list', (folder) => rmSync(join(folder, 'SHA256SUMS')), 'SHA256SUMS is missing'],
    ['removes the signature', (folder) => rmSync(join(folder, 'SHA256SUMS.sig')), 'SHA256SUMS.sig is missing'],
  ])('fails if somebody %s', async (_what, change, message) => {
    const folder = aCopy();
    change(folder);
    const checked = await check(folder);
    expect(checked).toMatchObject({ code: 5, stdout: '' });
    expect(checked.stderr).toContain(message);
    expect(isAcceptedByHand(folder)).toBe(false);
  });

  test('fails if somebody signs the list again with another key', async () => {
    const folder = aCopy();
    writeFileSync(join(folder, 'record.json'), '{}');
    const sums = namesIn(folder).filter((name) => !name.startsWith('SHA256SUMS'));
    writeFileSync(join(folder, 'SHA256SUMS'), execFileSync('sha256sum', sums, { cwd: folder }));
    const signed = ['dgst', '-sha256', '-sign', keyOf('stranger'), '-out', 'SHA256SUMS.sig', 'SHA256SUMS'];
    execFileSync('openssl', signed, { cwd: folder });
    expect((await check(folder, 'stranger')).code).toBe(0);
    const checked = await check(folder);
    expect(checked.code).toBe(5);
    expect(checked.stderr).toContain('SHA256SUMS is not signed with this key');
    expect(isAcceptedByHand(folder)).toBe(false);
  });
});

/**
 * The parts of openssl.cnf for a time-stamp authority (openssl-ts(1)) that signs its own certificate (openssl-ca(1)).
 */
const AUTHORITY = `
[ca]
default_ca = own
[own]
database = index
serial = serial
new_certs_dir = .
default_md = sha256
policy = names
x509_extensions = stamping
[names]
commonName = supplied
[stamping]
extendedKeyUsage = critical, timeStamping
[tsa]
default_tsa = stamps
[stamps]
serial = serial
default_policy = 1.2.3.4
digests = sha256
signer_digest = sha256
`;

test('a witness signs later, and a time stamp is valid after its certificate has expired', async () => {
  const place = mkdtempSync(at('authority-'));
  const folder = join(place, 'evidence');
  vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2020, 5, 1) });
  const written = await write(folder, '--key', keyOf('operator'), '--time-stamp', join(place, 'request.tsq')).finally(
    () => vi.useRealTimers(),
  );
  expect(written.code, written.stderr).toBe(0);

  const openssl = (command: string): string =>
    execFileSync('openssl', command.split(' '), { cwd: place, encoding: 'utf8', stdio: 'pipe' });
  writeFileSync(join(place, 'authority.conf'), AUTHORITY);
  writeFileSync(join(place, 'index'), '');
  writeFileSync(join(place, 'serial'), '01');
  openssl('req -new -newkey rsa:2048 -nodes -keyout authority.key -subj /CN=authority -out authority.csr');
  openssl(
    'ca -batch -config authority.conf -startdate 20200101000000Z -enddate 20201231000000Z -notext -selfsign -keyfile authority.key -in authority.csr -out authority.pem',
  );
  openssl(
    'ts -reply -config authority.conf -queryfile request.tsq -signer authority.pem -inkey authority.key -out evidence/SHA256SUMS.tsr',
  );
  cpSync(keyOf('custodian'), join(place, 'witness.pem'));
  cpSync(publicKeyOf('custodian'), join(place, 'witness.pub'));

  const text = readFileSync(join(folder, 'VERIFY.txt'), 'utf8');
  const checked = inShell(folder, commandsOf([6], text));
  expect(checked.stdout, checked.stderr).toBe('Verified OK\nVerification: OK\n');
  expect(inShell(folder, commandsOf([6], text.replace(/ -attime \d+/, ''))).stderr).toContain(
    'certificate has expired',
  );
  const later = ['SHA256SUMS.tsr', 'SHA256SUMS.witness.sig'];
  expect(
    inShell(folder, commandsOf([3], text))
      .stdout.trim()
      .split('\n')
      .sort(),
  ).toEqual(later.map((name) => `./${name}`));
  expect((await check(folder, 'operator', '--json')).json).toMatchObject({
    signature: 'SHA256SUMS.sig',
    others: later,
  });
  expect((await check(folder, 'custodian', '--json')).json).toMatchObject({ signature: 'SHA256SUMS.witness.sig' });
});

describe('the signing key', () => {
  test('cannot have the form of ssh-keygen, and the hint has a command that changes it', async () => {
    execFileSync('ssh-keygen', ['-q', '-t', 'ecdsa', '-N', '', '-f', at('ssh')]);
    const refused = await write(at('refused'), '--key', at('ssh'));
    expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('has the form of ssh-keygen') });
    const [, command = 'false'] = /another form: (.*)/.exec(refused.stderr) ?? [];
    // Without a terminal, ssh-keygen reads the new passphrase from standard input.
    execFileSync('setsid', ['--wait', 'sh', '-c', command], { input: '\n\n', stdio: 'pipe' });
    const right = await write(at('accepted'), '--key', at('ssh.pem'));
    expect(right.code, right.stderr).toBe(0);
  });

  test('can have a passphrase, which comes from a secret reference', async () => {
    const key = at('locked.pem');
    const passphrase = 'correct-horse-4815';
    execFileSync('openssl', [
      'pkey',
      '-in',
      keyOf('operator'),
      '-aes256',
      '-passout',
      `pass:${passphrase}`,
      '-out',
      key,
    ]);
    chmodSync(key, 0o600);
    writeFileSync(at('passphrase'), `${passphrase}\n`, { mode: 0o600 });
    writeFileSync(at('wrong'), 'another\n', { mode: 0o600 });
    const silent = await write(at('locked'), '--key', key);
    expect(silent).toMatchObject({ code: 2, stderr: expect.stringContaining('--passphrase env:VAR') });
    const wrong = await write(at('locked'), '--key', key, '--passphrase', `file:${at('wrong')}`);
    expect(wrong).toMatchObject({ code: 2, stderr: expect.stringContaining('the passphrase is wrong') });
    expect(existsSync(at('locked'))).toBe(false);
    const right = await write(at('locked'), '--key', key, '--passphrase', `file:${at('passphrase')}`);
    expect(right.code, right.stderr).toBe(0);
    expect(right.stdout + right.stderr + wrong.stderr).not.toContain(passphrase);
    expect((await check(at('locked'))).code).toBe(0);
  });

  test.each([
    ['operator', 'der', (signature: Buffer) => signature],
    ['custodian', 'der', (signature: Buffer) => Buffer.from(signature.toString('base64'))],
    ['custodian', 'ieee-p1363', (signature: Buffer) => signature],
    ['curve', 'ieee-p1363', (signature: Buffer) => signature],
  ] as const)('can stay in an HSM: %s signs the list there (%s)', async (name, dsaEncoding, form) => {
    person(name, 'p-384');
    const folder = mkdtempSync(at('hsm-'));
    const unsigned = await write(folder, '--key', publicKeyOf(name));
    expect(unsigned.stdout, unsigned.stderr).toContain('It is not signed yet.');
    expect(await check(folder, name)).toMatchObject({
      code: 5,
      stderr: expect.stringContaining('SHA256SUMS.sig is missing'),
    });
    const list = readFileSync(join(folder, 'SHA256SUMS'));
    const signWith = (signer: string) =>
      sign('sha256', list, { key: createPrivateKey(readFileSync(keyOf(signer))), dsaEncoding });
    const add = (signature: Buffer) => {
      writeFileSync(at('hsm.sig'), signature);
      return write(folder, '--key', publicKeyOf(name), '--signature', at('hsm.sig'));
    };
    expect(await add(signWith('stranger'))).toMatchObject({ code: 5 });
    expect(existsSync(join(folder, 'SHA256SUMS.sig'))).toBe(false);
    const added = await add(form(signWith(name)));
    expect(added.code, added.stderr).toBe(0);
    cpSync(publicKeyOf(name), join(folder, '../operator.pub'));
    expect(isAcceptedByHand(folder)).toBe(true);
    expect((await check(folder, name)).code).toBe(0);
    expect(await add(signWith(name))).toMatchObject({ code: 2, stderr: expect.stringContaining('already signed') });
  });
});

describe('keyferry evidence fails and leaves no files', () => {
  const refusals: readonly [what: string, code: number, message: string, ...args: string[]][] = [
    ['without a key', 2, "'--key <FILE>' is missing", '--out', at('new')],
    ['without a folder', 2, "'--out <FOLDER>' is missing", '--key', keyOf('operator')],
    [
      'with a key that does not exist',
      2,
      'nobody.key cannot be read (ENOENT)',
      '--key',
      keyOf('nobody'),
      '--out',
      at('new'),
    ],
    ['with a weak key', 2, 'RSA key with 1024 bits', '--key', keyOf('weak'), '--out', at('new')],
    ['with a key that others can read', 2, 'can be read by others', '--key', keyOf('open'), '--out', at('new')],
    ['over an existing evidence folder', 2, 'already exists', '--key', keyOf('operator'), '--out', at('evidence')],
    ['in a folder that is missing', 8, 'cannot be written', '--key', keyOf('operator'), '--out', at('no/new')],
    ['inside a file', 8, 'cannot be written', '--key', keyOf('operator'), '--out', join(keyOf('operator'), 'new')],
  ];
  test.each(refusals)('%s', async (_what, code, message, ...args) => {
    person('weak', 'rsa-1024');
    person('open');
    chmodSync(keyOf('open'), 0o644);
    const before = readdirSync(fixture);
    const refused = await keyferry(['evidence', '--home', home, ...args]);
    expect(refused).toMatchObject({ code, stdout: '', stderr: expect.stringContaining(message) });
    expect(readdirSync(fixture)).toEqual(before);
  });

  test('after Ctrl-C', async () => {
    const before = readdirSync(fixture);
    const onInterrupt = (close: () => Promise<void>) => {
      void close();
      return () => undefined;
    };
    const shell = { io: {}, onInterrupt } as unknown as Shell;
    const options = { home, key: keyOf('operator'), out: at('new') } as CommonOptions & EvidenceOptions;
    await expect(evidence(shell, undefined, options)).rejects.toThrow(Interruption);
    expect(readdirSync(fixture)).toEqual(before);
  });

  test('while the run can still change, or its journal is damaged', async () => {
    const paused = await aRunIn(at('paused'), DONE.slice(0, 2));
    const refused = (folder: string) =>
      keyferry(['evidence', '--home', folder, '--key', keyOf('operator'), '--out', at('new')]);
    expect(await refused(paused)).toMatchObject({ code: 2, stderr: expect.stringContaining('is not finished') });
    const owner = startJournalProcess('hold', join(home, 'runs', REPORT_RUN));
    await owner.line(1);
    expect(await refused(home)).toMatchObject({ code: 6, stderr: expect.stringContaining(`Process ${owner.pid}`) });
    owner.signal('SIGKILL');
    await owner.ended();

    const damaged = await aRunIn(at('damaged'), DONE);
    const database = openSqlite({ path: join(damaged, 'runs', REPORT_RUN, 'journal.db') });
    database.exec("UPDATE entries SET payload = replace(payload, 'duty', 'eve!') WHERE kind = 1");
    database.close();
    expect(await refused(damaged)).toMatchObject({ code: 8, stderr: expect.stringContaining('was altered') });
    expect(existsSync(at('new'))).toBe(false);
  });
});

test('the check recognises the original journal, also after a later verification', async () => {
  const compared = (folder: string) => check(at('evidence'), 'operator', '--with-journal', '--home', folder);
  expect((await compared(home)).code).toBe(0);
  const other = await aRunIn(at('other'), DONE);
  expect(await compared(other)).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('does not match the journal'),
  });
  const owned = await (await openRunStore(home)).open(REPORT_RUN);
  await owned.journal.append({ kind: 'check', name: 'verify', result: 'passed', detail: null });
  await owned.close();
  expect((await compared(home)).stdout).toContain('matches the evidence');
});
