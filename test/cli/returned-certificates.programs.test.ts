/** Tests what a migration does with the certificates that come back from a CA. */
import { execFileSync } from 'node:child_process';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { OpenWorkDocument } from '../../src/operations/report/documents.ts';
import { MigrationFixture, simulated, trusting, work } from '../support/migration/migration-fixture.ts';
import { makeSoftHsmToken, SOFTHSM_MODULE } from '../support/modules/softhsm.ts';

const STATED = 'elsewhere: "nothing is encrypted under these keys, says Operations"';
const NEW_KEY = '-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes';

function openssl({ dir }: MigrationFixture, args: string): string {
  return execFileSync('openssl', args.split(' '), { cwd: dir, encoding: 'utf8', stdio: 'pipe' });
}

function issue(fixture: MigrationFixture, file: string, options: string, request = 'requests/web-0001.csr'): void {
  openssl(fixture, `x509 -req -in ${request} -CA ca.pem -CAkey ca.key -out ${file} ${options}`);
}

/** The successor of web-0001 waits for its certificate. */
async function requested(target: string): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', target));
  await fixture.fill('web-', 1, { type: 'ec-p256', isExportable: false });
  fixture.describe(`inputs: { ${STATED} }\n${trusting('web-0001')}`);
  await fixture.migrate(4);
  openssl(fixture, `req -x509 ${NEW_KEY} -subj /CN=CA -keyout ca.key -out ca.pem`);
  return fixture;
}

const differenceIn = ({ openWork = [] }: OpenWorkDocument): string | undefined =>
  openWork.find(({ what, isDue }) => what === 'changed-certificates' && isDue)?.text;

test.each(['pkcs11', 'kms'])('a changed certificate waits for consent on %s', async (target) => {
  const fixture = await requested(target);
  issue(fixture, 'certificates/web.pem', '-subj /CN=Other');
  rmSync(join(fixture.dir, 'requests/web-0001.csr'));
  const waiting = await fixture.migrate(4);
  expect(work(waiting)).toEqual({});
  expect(differenceIn(waiting)).toMatch(/subject "CN=Other" instead of .* lacks the use digitalSignature/);
  expect(JSON.stringify(waiting.edit)).toContain('allow_changed: \\"subject,uses\\"');
  const checked = await fixture.keyferry('check');
  expect([checked.code, checked.stdout.replaceAll(/\s+/g, ' ')]).toEqual([
    5,
    expect.stringContaining(`${differenceIn(waiting)}`),
  ]);
  const others = [await fixture.json<OpenWorkDocument>(0, 'overview'), await fixture.retire(4, 1)];
  expect(others.map(differenceIn)).toEqual(Array(2).fill(differenceIn(waiting)));

  fixture.describe(`inputs: { ${STATED}, allow_changed: subject }\n${trusting('web-0001')}`);
  expect(JSON.stringify((await fixture.migrate(4)).edit)).toContain('subject,uses');
  fixture.describe(`inputs: { ${STATED}, allow_changed: "subject,uses" }\n${trusting('web-0001')}`);
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
});

test.each(['yubihsm', 'vault'])('a better certificate wins on %s', async (target) => {
  const fixture = await requested(target);
  issue(fixture, 'certificates/a.pem', '-days 90');
  issue(fixture, 'certificates/b.pem', '-copy_extensions copy');
  const { stages, check } = await fixture.migrate(0);
  const skipped = stages.find(({ stage }) => stage === 'certificates')?.skipped.flatMap(({ examples }) => examples);
  expect([skipped, check?.canGo]).toEqual([['a.pem'], true]);
});

test('a plan file stores no certificate that has changed since it was made', async () => {
  const fixture = await requested('pkcs11');
  issue(fixture, 'certificates/web.pem', '-copy_extensions copy');
  await fixture.json(0, 'migrate', '--out', 'plan.jsonl');
  renameSync(join(fixture.dir, 'certificates/web.pem'), join(fixture.dir, 'good.pem'));
  issue(fixture, 'certificates/web.pem', '-days 90');
  expect(differenceIn(await fixture.migrate(4, 'plan.jsonl'))).toContain('digitalSignature');
  renameSync(join(fixture.dir, 'good.pem'), join(fixture.dir, 'certificates/web.pem'));
  expect(work(await fixture.migrate(0, 'plan.jsonl'))).toEqual({ certificates: 1 });
});

test('a lost state directory does not let a changed certificate in, and it does not count once a plain run stores it', async () => {
  const fixture = await requested('pkcs11');
  issue(fixture, 'certificates/web.pem', '-days 90');
  const { stdout } = await fixture.keyferry('migrate', '--yes', '--json', '--home', 'empty');
  expect(work(JSON.parse(stdout))).toEqual({});
  await fixture.json(0, 'run', 'store-certificates', '--yes', '-i', 'files=certificates/*');
  expect(differenceIn(await fixture.migrate(4))).toContain('digitalSignature');
});

test('allow_changed refuses a name that it does not know', async () => {
  const fixture = new MigrationFixture();
  fixture.describe('inputs: { allow_changed: everything }');
  expect(JSON.stringify(await fixture.json(2, 'migrate'))).toContain('input-invalid');
});

/** Both devices are SoftHSM tokens. The old one has the non-exportable key web-0001. */
function onSoftHsm(): { readonly fixture: MigrationFixture; readonly tool: (token: string, args: string) => string } {
  const { dir, conf, pin } = makeSoftHsmToken({ label: 'source' });
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const env = { SOFTHSM2_CONF: conf, PIN: pin };
  const entry = (name: string): string =>
    `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${SOFTHSM_MODULE}, token: ${name}, pin: { env: PIN } }\n`;
  const fixture = new MigrationFixture(entry('source') + entry('target'), env);
  const run = (program: string, args: string): string =>
    execFileSync(program, args.split(' '), {
      cwd: fixture.dir,
      env: { ...process.env, ...env },
      encoding: 'utf8',
      stdio: 'pipe',
    });
  const tool = (token: string, args: string): string =>
    run('pkcs11-tool', `--module ${SOFTHSM_MODULE} --token-label ${token} --login --pin ${pin} ${args}`);
  run('softhsm2-util', `--init-token --free --label target --pin ${pin} --so-pin ${pin}`);
  openssl(fixture, 'genpkey -algorithm RSA -outform der -out old.key');
  tool('source', '-w old.key -y privkey --id 0a0b --label web-0001 --sensitive');
  return { fixture, tool };
}

test('a new certificate gets the label and the chain of the old one', async () => {
  const { fixture, tool } = onSoftHsm();
  const authority = '-addext basicConstraints=CA:TRUE';
  openssl(fixture, `req -x509 ${NEW_KEY} -subj /CN=Root -keyout root.key -out root.pem`);
  openssl(
    fixture,
    `req -x509 ${NEW_KEY} -subj /CN=CA ${authority} -CA root.pem -CAkey root.key -keyout ca.key -out ca.pem`,
  );
  openssl(
    fixture,
    'req -new -key old.key -subj /CN=Web -addext nsComment=text -addext tlsfeature=status_request -out old.csr',
  );
  issue(fixture, 'old.pem', '-copy_extensions copy', 'old.csr');
  for (const [name, id, label] of [
    ['old', '0a0b', 'payroll'],
    ['ca', '01', 'issuing'],
    ['root', '02', 'top'],
  ]) {
    openssl(fixture, `x509 -in ${name}.pem -outform der -out ${name}.der`);
    tool('source', `-w ${name}.der -y cert --id ${id} --label ${label}`);
  }
  fixture.describe(`inputs: { ${STATED} }`);
  const { stdout, stderr } = await fixture.keyferry('migrate', '--yes');
  expect((stdout + stderr).replaceAll(/\s+/g, ' ')).toMatch(/its CSR leaves out .*: Netscape comment\./);

  issue(fixture, 'certificates/web.pem', '-copy_extensions copy');
  expect(work(await fixture.migrate(0))).toEqual({ certificates: 1 });
  const labels = tool('target', '-O -y cert').match(/(?<=label: +)\S+/g);
  expect(labels?.sort()).toEqual(['issuing', 'payroll', 'top']);
});

test('a key without a certificate is compared with its CSR, even after that file is replaced', async () => {
  const { fixture } = onSoftHsm();
  fixture.describe(`inputs: { ${STATED}, subject: CN=Web, names: shop.example }\n${trusting('web-0001')}`);
  await fixture.migrate(0);
  openssl(fixture, `req -x509 ${NEW_KEY} -subj /CN=CA -keyout ca.key -out ca.pem`);
  issue(fixture, 'certificates/web.pem', '-days 90');
  fixture.write('requests/web-0001.csr', 'edited');
  const waiting = await fixture.migrate(4);
  expect([work(waiting), differenceIn(waiting)]).toEqual([{}, expect.stringContaining('lacks the name shop.example')]);
  expect(differenceIn(await fixture.json(0, 'overview'))).toBe(differenceIn(waiting));
  const { stdout } = await fixture.keyferry('migrate', '--dry-run', '--json', '--home', 'empty');
  expect(stdout).toContain('cannot be compared, because its request is missing');
});
