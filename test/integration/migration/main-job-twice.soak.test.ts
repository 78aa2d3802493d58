/** Leaves the SoftHSM token A for B, and then B for C. `pkcs11-tool` creates the keys and files, and reads them. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readFile, STATED } from '../../support/files/listed-data.ts';
import { MigrationFixture, waits, work } from '../../support/migration/migration-fixture.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from '../../support/modules/softhsm.ts';
import { atDay } from '../../support/playbooks/playbook-fixture.ts';
import { folderOfTest } from '../../support/runner/test-folders.ts';

const PIN = 'pin-48151623';
const INPUTS = STATED.replace(' }', ', wrapping_bits: 2048 }');
const IDS: Readonly<Record<string, string>> = { orders: '01', archive: '02', ledger: '03' };

const entry = (name: string): string =>
  `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${name}, pin: { env: PIN } }\n`;

async function leave(fixture: MigrationFixture, day: number): Promise<Record<string, number>> {
  fixture.acceptResults();
  const done = await atDay(day, async () => {
    const result = await fixture.migrate(0, '--allow-plaintext', '--cut-over');
    for (const step of [1, 2]) await fixture.retire(0, step);
    return work(result);
  });
  await atDay(day + 31, async () => {
    expect(waits(await fixture.retire(4, 3))).toEqual(['signatures']);
    await fixture.sign();
    await fixture.retire(0, 3);
  });
  return done;
}

async function migrateTwice(folder: 'same' | 'new'): Promise<void> {
  const dir = folderOfTest();
  const [soft] = ['a', 'b', 'c'].map((label) => makeSoftHsmToken({ dir, label, pin: PIN }));
  const env = { SOFTHSM2_CONF: soft?.conf ?? '', PIN };
  const first = new MigrationFixture(['a', 'b', 'c'].map(entry).join(''), env);
  const run = (program: string, args: string): string =>
    execFileSync(program, args.split(' '), {
      cwd: first.dir,
      env: { ...process.env, ...env },
      stdio: 'pipe',
    }).toString();
  const on = (token: string, args: string): string =>
    run('pkcs11-tool', `--module ${SOFTHSM_MODULE} --token-label ${token} --login --pin env:PIN ${args}`);
  const giveBack = (token: string): void => {
    expect(on(token, '--list-objects')).not.toContain('Key Object');
    run('softhsm2-util', `--delete-token --token ${token}`);
  };

  const rows = Object.entries(IDS).map(([label, id]) => {
    const [iv, exportable] = [randomBytes(16).toString('hex'), label === 'orders' ? ' --extractable' : ''];
    on('a', `--keygen --key-type AES:32 --sensitive --usage-decrypt --label ${label} --id ${id}${exportable}`);
    first.write(`${label}.txt`, `The content under ${label} must stay readable. `.repeat(9));
    on('a', `--encrypt -m AES-CBC-PAD --id ${id} --iv ${iv} -i ${label}.txt -o ${label}`);
    return `${label},${label},aes-cbc,0x${iv}\n`;
  });
  first.write('files.csv', `path,key,algorithm,iv\n${rows.join('')}`);
  first.write('keys.csv', 'label,new-label\norders,\narchive,archive-b\nledger,\n');
  first.write(
    'migration.yaml',
    `keyferry: 1\nmigration: a-to-b\nfrom: a\nto: b\nkeys: keys.csv\ndata: files.csv\n${INPUTS}`,
  );
  expect(await leave(first, 0)).toEqual({ move: 1, replace: 2, data: 3, 'cut-over': 3 });
  giveBack('a');
  rmSync(join(first.dir, 'ledger.original'));

  const second = folder === 'same' ? first : new MigrationFixture(entry('b') + entry('c'), env);
  second.write('keys.csv', 'label,new-label\norders,\narchive-b,archive-c\nledger,\n');
  const lists = `keys: keys.csv\ndata: ${join(first.dir, 'files.csv.new')}`;
  second.write('migration.yaml', `keyferry: 1\nmigration: b-to-c\nfrom: b\nto: c\n${lists}\n${INPUTS}`);
  expect(await leave(second, 40)).toEqual({ move: 1, replace: 2, data: 3, 'cut-over': 3 });
  giveBack('b');

  const last = readFile(first, 'files.csv.new.new')
    .toString()
    .trim()
    .split('\n')
    .slice(1)
    .map((row) => row.split(','));
  expect(last.map(([, key]) => key)).toEqual(['orders', 'archive-c', 'ledger']);
  for (const [path = '', , , iv] of last) {
    on('c', `--decrypt -m AES-CBC-PAD --id ${IDS[path]} --iv ${iv} -i ${path} -o ${path}.read`);
    expect(readFile(first, `${path}.read`)).toEqual(readFile(first, `${path}.txt`));
  }
}

// In CI, cli/second-migration.long.test.ts has two migrations on simulated devices.
test('the last token alone reads every file after two migrations in one folder', () => migrateTwice('same'));

test('the same holds if the second migration has a folder of its own', () => migrateTwice('new'));
