/** Handovers and backups open after mail, git, editors and a Mac have had their files, and real changes are noticed. */
import { readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Contents } from '../../../src/adapters/parcel/contents.ts';
import { FolderFixture } from '../../support/files/folder-fixture.ts';
import { backUp, PlaybookFixture, withTokens } from '../../support/playbooks/playbook-fixture.ts';
import { done, openSample } from '../../support/repository/stored-sample.ts';
import { everyNth } from '../../support/runner/sizes.ts';

type Conversion = (text: string, isText: boolean) => string;

/** The texts are bytes in Latin-1. Line ends change as with sed, which treats binary files as text too. */
const CONVERSIONS: Readonly<Record<string, Conversion>> = {
  'CR LF': (text) => text.replaceAll('\n', '\r\n').replace(/[^\n]$/, '$&\r'),
  'a byte order mark and a comment': (text) => `\xef\xbb\xbf# gepr\xc3\xbcft von Operations\n${text}`,
  'comments, blank lines and spaces everywhere': (text, isText) =>
    isText ? text.replaceAll(/^# .*\n/gm, '').replaceAll('\n', ' \n\n# checked\n') : text,
  'UTF-16': (text, isText) => (isText ? Buffer.from(`\ufeff${text}`, 'utf16le').toString('latin1') : text),
};

function convert(folder: string, conversion: Conversion): void {
  for (const name of readdirSync(folder).filter((each) => !each.startsWith('.'))) {
    const path = join(folder, name);
    writeFileSync(path, conversion(readFileSync(path, 'latin1'), !/\.(sig|wrapped)$/.test(name)), 'latin1');
    writeFileSync(join(folder, `._${name}`), '\0\x05\x16\x07\0\x02\0\0Mac OS X');
  }
}

async function handover() {
  const sample = await openSample('5f26468d/handover');
  return { stick: join(sample.dir, 'stick'), berlin: sample.within('berlin'), london: sample.within('london') };
}

const UNPACK = ['handover-3-unpack', '-i', 'name=berlin-2026'];

test.each(everyNth(2, Object.entries(CONVERSIONS)))('keys and receipts arrive with %s', async (_, conversion) => {
  const { stick, berlin, london } = await handover();
  convert(stick, conversion);
  expect(await berlin.json('run', ...UNPACK, '--yes')).toMatchObject(done(1, 2));
  expect(await london.json('run', 'handover-5-accept', '--yes')).toMatchObject(done(3));
});

test('a question and its answers count after their line ends have changed', async () => {
  const { stick, berlin, london } = await handover();
  await london.json('run', 'handover-6-ask', '--yes');
  const [, number] = /number: (\w+)/.exec(readFileSync(join(stick, 'question.txt'), 'utf8')) ?? [];
  convert(stick, (text, isText) => (isText ? `# by mail\r\n${text.replaceAll('\n', '\r\n')}` : text));
  await berlin.json('run', 'handover-7-answer', '--yes');
  expect(readFileSync(join(stick, 'payments-0001-482f88a6518b.receipt.txt'), 'utf8')).toContain(`answers: ${number}`);
});

test.each([
  ['an attribute', /^CKA_SIGN: true/m, 'CKA_SIGN: false', /checksum does not fit/],
  ['a line that has become a comment', /^CKA_SENSITIVE/m, '# CKA_SENSITIVE', /checksum does not fit/],
  ['a row of a list', /^(\w{64} {2}web-)/m, '# $1', /is in no list/],
  ['the file of p11wrap', /^#keyferry .*\n/gm, '', /unwrap it with p11unwrap of pkcs11-tools/],
])('a change is noticed among changed line ends: %s', async (_, old, text, reason) => {
  const { stick, berlin } = await handover();
  convert(stick, (content, isText) => (isText ? content.replace(old, text).replaceAll('\n', '\r\n') : content));
  const { code, stdout } = await berlin.run('plan', ...UNPACK, '--json');
  expect(code).toBe(3);
  expect(JSON.parse(stdout).items).toContainEqual(
    expect.objectContaining({
      label: expect.stringMatching(/^web-0001/),
      action: 'block',
      reason: expect.stringMatching(reason),
    }),
  );
});

test('the backup of a YubiHSM is restored after a conversion, as bytes and as base64', async () => {
  const fixture = new PlaybookFixture();
  withTokens(fixture);
  await backUp(fixture);
  const folder = join(fixture.dir, 'backup');
  const name = readdirSync(folder).find((each) => each.startsWith('symmetric'));
  fixture.write(`backup/${name}`, `${readFileSync(join(folder, `${name}`)).toString('base64')}\n# the end\n`);
  convert(folder, (text) => `\xef\xbb\xbf# gepr\xc3\xbcft\r\n${text.replaceAll('\n', '\r\n')}\r\n`);
  const inputs = ['-i', 'files=backup/*.wrapped', '-i', 'wrap_key=env:WRAP_KEY'];
  // The spare device has the authentication key of the factory already.
  expect(await fixture.json('run', 'yubihsm-restore', ...inputs, '--yes')).toMatchObject(done(2, 1));
});

test('a signature that cannot be read is an error, and no missing signature', async () => {
  const { stick, london } = await handover();
  const signature = join(stick, 'list-0248b772283b.sig');
  rmSync(signature);
  symlinkSync(signature, signature);
  const { code, stdout } = await london.run('plan', 'handover-5-accept', '--json');
  expect([code, stdout]).toEqual([3, expect.stringMatching(/The signature \S+ cannot be read \(ELOOP\)/)]);
});

test('a rollback reads each file of a folder a few times, and not once for each key', async () => {
  const count = 20;
  const fixture = new FolderFixture();
  await fixture.fill('source', count, 0);
  await fixture.open('target');
  const { run } = await fixture.json('run', 'handover-2-pack', ...fixture.address, '--yes');
  const reads = vi.spyOn(Contents.prototype, 'read');
  onTestFinished(() => reads.mockRestore());
  expect((await fixture.json('rollback', String(run), '--yes')).summary).toMatchObject({ rolledBack: count });
  expect(reads.mock.calls.length).toBeLessThan(8 * count);
});
