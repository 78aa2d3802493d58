/** What hsm-backup says about a folder that it cannot use, and hsm-backup-trial about a damaged file. */
import { generateKeyPairSync } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { addressFingerprint } from '../../src/primitives/keys/address-fingerprint.ts';
import { lastJson } from '../support/cli/built-cli.ts';
import { backUpHsm, PlaybookFixture, withSpareHsm } from '../support/playbooks/playbook-fixture.ts';
import { errorOf } from '../support/secrets/canary-refusals.ts';

const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const fingerprint = addressFingerprint(rsa.publicKey.export({ type: 'spki', format: 'der' }), 'hsm');
const other = addressFingerprint(ec.publicKey.export({ type: 'spki', format: 'der' }), 'hsm');

const pem = (key: typeof rsa.publicKey): string => String(key.export({ type: 'spki', format: 'pem' }));
const privatePem = String(rsa.privateKey.export({ type: 'pkcs8', format: 'pem' }));

const UNREADABLE = { exitCode: 2, code: 'file-unreadable', hint: 'handover-1-open' };
const NOT_RSA = { exitCode: 1, code: 'argument-invalid', hint: 'handover-1-open' };
const PRIVATE = { exitCode: 1, code: 'argument-invalid', hint: 'openssl pkey -in PRIVATE_KEY.pem -pubout -out to.pem' };
const BLOCKED = { exitCode: 3, code: 'plan-blocked', hint: 'Solve the listed problems' };

test.each([
  ['is missing', null, fingerprint, UNREADABLE, /backup\/to\.pem cannot be read \(ENOENT\)/],
  [
    'is an EC key',
    pem(ec.publicKey),
    fingerprint,
    NOT_RSA,
    /backup\/to\.pem cannot be used\. An RSA public key is needed/,
  ],
  ['is a private key', privatePem, fingerprint, PRIVATE, /backup\/to\.pem cannot be used\. This is a private key/],
  ['has another fingerprint', pem(rsa.publicKey), other, BLOCKED, /to\.pem in .* does not have this fingerprint/],
  ['has a mistyped fingerprint', pem(rsa.publicKey), `x${fingerprint}`, BLOCKED, /a fingerprint has 32 digits/],
])('nothing is wrapped if to.pem %s', async (_name, content, typed, { exitCode, code, hint }, says) => {
  const fixture = new PlaybookFixture();
  withSpareHsm(fixture);
  await fixture.fill('source', 1, 0);
  if (content !== null) fixture.write('backup/to.pem', content);
  const result = await fixture.keyferry('run', 'hsm-backup', '-i', `fingerprint=${typed}`, '--yes', '--json');
  expect(result.code).toBe(exitCode);
  expect(errorOf(result)).toMatchObject({
    code,
    outcome: 'not-applied',
    message: expect.stringMatching(says),
    hint: expect.stringContaining(hint),
  });
  // Nobody may learn the right fingerprint from the folder or from the screen.
  expect(result.stdout + result.stderr.replace(typed, '')).not.toContain(fingerprint);
  expect(readdirSync(join(fixture.dir, 'backup'))).toEqual(content === null ? [] : ['to.pem']);
});

test('a file that was cut off is named, and the next backup writes it again', async () => {
  const fixture = new PlaybookFixture();
  const address = await backUpHsm(fixture);
  const [name = '', lost = ''] = readdirSync(join(fixture.dir, 'backup')).filter((each) => each.endsWith('.wrap'));
  fixture.write(`backup/${name}`, readFileSync(join(fixture.dir, 'backup', name)).subarray(0, 900));
  rmSync(join(fixture.dir, 'backup', lost));
  const trial = await fixture.keyferry('run', 'hsm-backup-trial', '-i', 'name=spare', '--yes', '--skip-blocked');
  expect(trial.code).toBe(1);
  expect(trial.stdout).toMatch(
    /2 keys were not tried:\n.*\.wrap, line \d+: .*\n.*its file is missing, although a list names it\n/,
  );

  expect(lastJson(await fixture.keyferry('status', '--json'))).toMatchObject({ complete: false });
  expect((await fixture.run('hsm-backup.yaml', '-i', `fingerprint=${address}`)).summary).toMatchObject({ migrated: 2 });
  expect((await fixture.run('hsm-backup-trial.yaml', '-i', 'name=spare')).summary).toMatchObject({ migrated: 2 });
});
