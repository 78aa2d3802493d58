/** A plan names the uses that keys lose in AWS KMS, and the column `kms-usage` chooses the usage of each key. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { withKeyPairs } from '../support/kms/key-pairs.ts';
import { servedTarget } from '../support/kms/served-target.ts';
import { type MigrationFixture, simulated, trusting, waits } from '../support/migration/migration-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const lines = (inputs = '', more = ''): string =>
  `escrow: spare\ninputs: { wrapping_bits: 2048, elsewhere: "nothing, says Operations", ${inputs} }\n${more}`;
const LIST = 'keys: keys.csv';

async function screenOf(fixture: MigrationFixture, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await fixture.keyferry(...args);
  return `${stdout}${stderr}`.replaceAll(/\s+/g, ' ');
}

const textOf = ({ dir }: MigrationFixture, name: string): string =>
  readFileSync(join(dir, name), 'utf8').replaceAll(/\s+/g, ' ');

const MAIL = { label: 'mail', type: 'rsa', uses: ['sign', 'decrypt', 'unwrap'] } as const;
const SEAL = { label: 'seal', type: 'rsa', uses: ['sign', 'decrypt'] } as const;

soakTest('the plan, its page and its approvers get the losses for which the check later asks', async () => {
  const fixture = await withKeyPairs([
    MAIL,
    SEAL,
    { label: 'agree', type: 'ec', uses: ['sign', 'derive', 'decrypt'] },
    { label: 'plain', type: 'ec', uses: ['sign'] },
    { label: 'fixed', type: 'rsa', uses: ['sign', 'decrypt', 'derive'], isExportable: false },
  ]);
  fixture.describe(lines('usage: SIGN_VERIFY, without_csr: true', 'approval: { quorum: 2 }'));
  const why = 'A KMS key has one usage for ever, in this case SIGN_VERIFY.';
  const expected = [
    `The copy of 1 key will not be able to derive: agree. ${why}`,
    `The copy of 1 key will not be able to decrypt or unwrap: mail. ${why}`,
    `The copy of 1 key will not be able to decrypt: seal. ${why}`,
    `The successor of 1 key will not be able to decrypt: fixed. ${why}`,
  ];
  const { cannotBeUndone = [] } = await fixture.migrate(0, '--out', 'plan.json');
  expect(cannotBeUndone.filter((each) => each.includes(why)).sort()).toEqual(expected.toSorted());

  await fixture.keyferry('plan', '--format', 'html', '--out', 'plan.html');
  const { requests } = await fixture.json<{ requests: { file: string }[] }>(0, 'approval-request', 'plan.json');
  for (const name of ['plan.html', requests[0]?.file ?? ''])
    for (const sentence of expected) expect(textOf(fixture, name)).toContain(sentence);

  await fixture.sign('plan.json');
  await fixture.migrate(4, 'plan.json');
  const check = await screenOf(fixture, 'check', '--json');
  expect([...check.matchAll(/its \w+ on target cannot ([a-z, ]+)"/g)].map(([, uses]) => uses)).toEqual(
    expect.arrayContaining(['derive', 'decrypt, unwrap', 'decrypt']),
  );
  expect(check).toMatch(/"allowLost": ?"((decrypt|unwrap|derive),?){3}"/);
  expect((await fixture.migrate(0, '--dry-run')).cannotBeUndone).toEqual([]);
});

soakTest('a long list of names is shortened, and --items and the page have every key', async () => {
  const labels = Array.from({ length: 12 }, (_, at) => `pair-${at + 10}`);
  const fixture = await withKeyPairs(labels.map((label) => ({ label, type: 'ec', uses: ['sign', 'derive'] })));
  const note = /gets the usage KEY_AGREEMENT for ever, and will not be able to sign/g;
  fixture.describe(lines('usage: KEY_AGREEMENT'));
  for (const command of [
    ['plan', 'to-kms', '-i', 'usage=KEY_AGREEMENT'],
    ['migrate', '--dry-run'],
  ]) {
    expect(await screenOf(fixture, ...command)).toContain(
      `12 keys will not be able to sign: ${labels.slice(0, 10).join(', ')}, and 2 more that --items lists.`,
    );
    expect((await screenOf(fixture, ...command, '--items')).match(note)?.length).toBeGreaterThanOrEqual(12);
  }
  await fixture.keyferry('plan', '--format', 'html', '--out', 'plan.html');
  expect(textOf(fixture, 'plan.html').match(note)?.length).toBeGreaterThanOrEqual(12);
});

test('the rows of a workbook count more than the input, for copies and successors', async () => {
  const kms = await servedTarget();
  const fixed = { type: 'ec', uses: ['sign', 'derive'], isExportable: false } as const;
  const pairs = [MAIL, SEAL, { ...fixed, label: 'agree' }, { ...fixed, label: 'web' }];
  const fixture = await withKeyPairs(pairs, kms.entry);
  const rows = [
    ['label', 'KMS usage'],
    ['mail', 'encrypt-decrypt'],
    ['seal'],
    ['agree', 'KEY_AGREEMENT'],
    ['web', 'SIGN_VERIFY'],
  ];
  fixture.write('keys.xlsx', fixture.workbook(rows));
  fixture.describe(lines('usage: SIGN_VERIFY, subject: "CN={label}"', 'keys: keys.xlsx'));
  await fixture.migrate(0, '--out', 'plan.json');
  await fixture.migrate(4, 'plan.json');

  const usages = await Promise.all(pairs.map(async ({ label }) => (await kms.describe(label)).KeyUsage));
  expect(usages).toEqual(['ENCRYPT_DECRYPT', 'SIGN_VERIFY', 'KEY_AGREEMENT', 'SIGN_VERIFY']);
  expect(['agree', 'web'].filter((label) => existsSync(join(fixture.dir, `requests/${label}.csr`)))).toEqual(['web']);
  expect(await fixture.labels('spare', 'key.sign && key.decrypt')).toEqual(['mail', 'seal']);
  expect((await fixture.migrate(4)).runs).toEqual([]);
});

test('the saved plan of a single playbook keeps the usages, in a format that earlier releases refuse', async () => {
  const fixture = await withKeyPairs([MAIL, SEAL]);
  fixture.write('keys.csv', 'label,kms-usage\nmail,ENCRYPT_DECRYPT\nseal,SIGN_VERIFY\n');
  expect(await fixture.json(0, 'plan', 'to-kms', '--keys', 'keys.csv', '--out', 'plan.json')).toMatchObject({
    format: 5,
  });
  await fixture.json(0, 'run', 'plan.json', '--yes');
  expect(await fixture.labels('target', 'key.decrypt')).toEqual(['mail']);
  expect(await fixture.labels('target', 'key.sign')).toEqual(['seal']);
});

test.each([
  ['kms-usage\nmail,SIGN', true, /keys\.csv:2:\d+.*AWS KMS has no usage SIGN\b/],
  ['kms-key-usage\nmail,SIGN_VERIFY', true, /the column kms-key-usage would be ignored/],
  ['kms-usage\nmail,KEY_AGREEMENT', true, /keys\.csv:2: its kms-usage is KEY_AGREEMENT, but .* RSA_2048 can only be/],
  ['kms-usage\nmail,KEY_AGREEMENT', false, /keys\.csv:2: its kms-usage is KEY_AGREEMENT, but .* RSA_2048 can only be/],
  ['kms-usage\nsigner,ENCRYPT_DECRYPT', true, /keys\.csv:2: .* but the source key permits only SIGN_VERIFY/],
])('the list label,%j creates no key (exportable: %s)', async (list, isExportable, message) => {
  const fixture = await withKeyPairs([
    { ...MAIL, isExportable },
    { label: 'signer', type: 'rsa', uses: ['sign'] },
  ]);
  fixture.write('keys.csv', `label,${list}\n`);
  fixture.describe(lines('usage: SIGN_VERIFY, without_csr: true', LIST));
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(message);
  expect(await fixture.labels('target')).toEqual([]);
});

test('a resumed run follows its rows, and skips a key whose cell has changed since', async () => {
  const fixture = await withKeyPairs([MAIL, SEAL]);
  fixture.describe(`approval: { quorum: 2 }\n${LIST}`);
  fixture.write('keys.csv', 'label,kms-usage\nmail,ENCRYPT_DECRYPT\nseal,SIGN_VERIFY\n');
  await fixture.migrate(4);
  await fixture.sign();
  fixture.write('keys.csv', 'label,kms-usage\nmail,ENCRYPT_DECRYPT\nseal,ENCRYPT_DECRYPT\n');
  expect(await screenOf(fixture, 'resume')).toMatch(/seal stays: .*its kms-usage is now ENCRYPT_DECRYPT/);
  expect(await fixture.labels('target')).toEqual(['mail']);
  expect(await fixture.labels('target', 'key.decrypt')).toEqual(['mail']);
});

soakTest('on another target, the column has no effect, and the plan says so', async () => {
  const fixture = await withKeyPairs([{ ...MAIL, isExportable: false }], simulated('target', 'pkcs11'));
  fixture.write('keys.csv', 'label,kms-usage\nmail,ENCRYPT_DECRYPT\n');
  fixture.describe(`inputs: { subject: "CN={label}" }\n${LIST}`);
  expect(await screenOf(fixture, 'migrate', '--yes')).toContain('kms-usage has no effect on target');
  expect(await fixture.labels('target', 'key.sign && key.decrypt')).toEqual(['mail']);
  expect(existsSync(join(fixture.dir, 'requests/mail.csr'))).toBe(true);
});

test.each(everyNth(2, [true, false]))(
  'a corrected row keeps the old key, and the advice leads to a new KMS key (exportable: %s)',
  async (isExportable) => {
    const kms = await servedTarget();
    const fixture = await withKeyPairs(
      [{ label: 'agree', type: 'ec', uses: ['sign', 'derive'], isExportable }],
      kms.entry,
    );
    const trust = isExportable ? '' : trusting('agree');
    fixture.describe(lines('allow_lost: "sign,derive", without_csr: true', `${LIST}\n${trust}`));
    fixture.write('keys.csv', 'label,kms-usage\nagree,KEY_AGREEMENT\n');
    await fixture.migrate(0, '--cut-over');

    fixture.write('keys.csv', 'label,kms-usage\nagree,SIGN_VERIFY\n');
    const check = await fixture.keyferry('check', '--json');
    expect(check.code).not.toBe(0);
    expect(check.stdout).toContain('has the usage KEY_AGREEMENT, but its kms-usage is SIGN_VERIFY');

    const [, KeyId, TagKey] =
      /--key-id (\S+) --tags TagKey=([^,]+)/.exec(await screenOf(fixture, 'migrate', '--yes')) ?? [];
    await kms.call('TagResource', { KeyId, Tags: [{ TagKey, TagValue: 'yes' }] });
    expect(await screenOf(fixture, 'migrate', '--yes')).toContain('blocked 1 key');
    await kms.call('DeleteAlias', { AliasName: 'alias/keyferry/agree' });
    rmSync(join(fixture.dir, 'requests/agree.pub.pem'), { force: true });
    // The statement about trust was for the first successor.
    expect(waits(await fixture.migrate(isExportable ? 0 : 4, '--cut-over'))).toEqual(isExportable ? [] : ['trust']);
    expect((await kms.describe('agree')).KeyUsage).toBe('SIGN_VERIFY');
  },
);
