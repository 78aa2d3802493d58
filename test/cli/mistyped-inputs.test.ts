/** A mistyped input is a usage error that names the input. It never sends people to correct a shipped playbook. */
import { expect, test } from 'vitest';
import { commandsIn } from '../support/cli/folder-commands.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

async function withKey(to: string) {
  const commands = commandsIn(folderOfTest());
  await commands.exitsWith(0, 'init', '--from', 'luna-classic', '--to', to);
  await commands.exitsWith(0, 'simulator', 'fill', to === 'kms' ? 'classic' : 'source', '--count', '1');
  return commands;
}

test.each([
  ['pkcs11', 'allow_lost=singn', /allow_lost has no key usage or restriction singn.*Did you mean sign\?/s],
  ['pkcs11', 'allow_lost=Sign', /input allow_lost=Sign is not valid/],
  ['pkcs11', 'allow_weak=rsa-pkcs', /allow_weak has no mechanism rsa-pkcs.*Did you mean rsa-pkcs1\?/s],
  ['pkcs11', 'keep=privat', /input keep=privat is not valid/],
  ['yubihsm', 'domains=99', /input domains=99 is not valid/],
])('to %s, %s exits with 2 in a migration and in a single playbook', async (to, input, message) => {
  const { exitsWith } = await withKey(to);
  for (const command of [['migrate'], ['run', 'to-hsm']]) {
    const { stderr } = await exitsWith(2, ...command, '--yes', '-i', input);
    expect(stderr).toMatch(message);
    expect(stderr).toMatch(/nothing was done.*\[input-invalid\]/s);
    expect(stderr).not.toContain('playbook');
  }
  expect((await exitsWith(0, 'keys', 'target')).stdout).not.toContain('key-0001');
});

test.each([
  ['after_days=x', 'The input after_days must be a whole number'],
  ['curve=P-255', 'The input curve must be one of P-256'],
])('a migration refuses %s although no stage needs it yet', async (input, message) => {
  const { exitsWith } = await withKey('pkcs11');
  expect((await exitsWith(2, 'migrate', '--dry-run', '-i', input)).stderr).toContain(message);
});

test.each([
  ['tags=team', /must be like team=payments/],
  ['tags=aws:team=shop', /aws: is reserved/],
  ['expires=90days', /write 90d/],
  ['users=custodian', /is not the ARN of a principal/],
  ['administrators=arn:aws:iam::111122223333:group/admins', /no groups/],
  ['alias_prefix=shop/', /alias\/payments/],
])('to AWS KMS, %s exits with 2 in a migration and in a single playbook', async (input, message) => {
  const { exitsWith } = await withKey('kms');
  for (const command of [['migrate'], ['run', 'classic-to-kms']]) {
    const { stderr } = await exitsWith(2, ...command, '--yes', '-i', input);
    expect(stderr).toContain(`The input ${input} is not valid`);
    expect(stderr).toMatch(message);
  }
});

test('an expiry date that has passed is no typing error, and blocks only the keys that have yet to move', async () => {
  const { exitsWith } = await withKey('kms');
  const { stdout } = await exitsWith(3, 'migrate', '--dry-run', '-i', 'expires=2020-01-31T00:00:00Z');
  expect(stdout).toContain('that is past');
});
