/** Only newer evidence ends the objection of another computer. No database and no device takes part. */

import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { files as adapter } from '../../../../src/adapters/files/adapter.ts';
import { DENIED, SeenAnswers } from '../../../../src/adapters/parcel/own-files.ts';
import { exchangeRecords } from '../../../../src/operations/project/exchange-records.ts';
import type { KeyView } from '../../../../src/records/ledger/entry.ts';
import { ExaminedFiles } from '../../../../src/records/ledger/examined-files.ts';
import type { NamedDevice } from '../../../../src/records/ledger/facts.ts';
import type { Finding } from '../../../../src/records/ledger/findings.ts';
import { Ledger } from '../../../../src/records/ledger/ledger.ts';
import { OtherComputers } from '../../../../src/records/ledger/other-computers.ts';
import { type RecordHead, writeRecord } from '../../../../src/records/ledger/records.ts';
import { sharedFolder } from '../../../../src/records/ledger/shared-folder.ts';
import { EARLIER_RELEASE } from '../../../../src/records/order/moment.ts';
import { temporaryFolder } from '../../../support/runner/temporary-folder.ts';

const OLD: NamedDevice = { name: 'old', adapter: 'pkcs11', serial: '1' };
const HSM: NamedDevice = { name: 'new', adapter: 'pkcs11', serial: '2' };
const FOLDER: NamedDevice = { name: 'stick', adapter: 'parcel', serial: '3' };
const locator = { serial: '1', class: 'secret', type: 'aes', id: '01', label: '6b', fingerprint: null };
const KEY = { locator, uses: [] } as unknown as KeyView;
const CHECKED_AT = 1000;
const DENIAL = { key: 'key', parcel: 'parcel', material: 'material', holder: DENIED, at: 500, readAt: CHECKED_AT };

const headOf = (other: NamedDevice, at: number): RecordHead => ({
  kind: 'check',
  at,
  position: EARLIER_RELEASE,
  device: OLD,
  others: [other],
  salt: '',
  isComplete: true,
  total: 1,
});
const objectWith = (finding: Finding) => ({ key: KEY, isCertified: false, result: { finding, reason: finding } });

/** Returns the state directory of a second computer that has got the records of the first. */
async function afterExchange(first: string): Promise<string> {
  const second = temporaryFolder();
  mkdirSync(sharedFolder(first));
  await exchangeRecords(first);
  cpSync(sharedFolder(first), sharedFolder(second), { recursive: true });
  return second;
}

async function checkAfter(finding: Finding, other: NamedDevice, sharesAnswers: boolean): Promise<OtherComputers> {
  const first = temporaryFolder();
  await writeRecord(first, headOf(other, CHECKED_AT), [objectWith(finding)]);
  if (sharesAnswers) new SeenAnswers(first).add(DENIAL);
  const home = await afterExchange(first);
  const others = await OtherComputers.open(home, () => exchangeRecords(home));
  others.beginCheck(new Ledger(), OLD.serial, undefined);
  return others;
}

describe('an objection about a copy', () => {
  test.each([
    ['only-here', HSM, false, CHECKED_AT - 1, 'stands'],
    ['only-here', HSM, false, CHECKED_AT + 1, 'ends'],
    ['only-here', HSM, false, undefined, 'ends'],
    ['lost-certificate', HSM, true, CHECKED_AT - 1, 'stands'],
    ['in-use', HSM, false, CHECKED_AT - 1, 'ends'],
    // The first computer had an older folder, which is no evidence against the copy.
    ['only-here', FOLDER, false, CHECKED_AT - 1, 'ends'],
    ['unconfirmed', FOLDER, false, CHECKED_AT - 1, 'ends'],
    // Without the answers of the first computer, nobody knows when the other site has spoken.
    ['denied', FOLDER, false, CHECKED_AT - 1, 'stands'],
    ['lost-use', FOLDER, false, CHECKED_AT - 1, 'stands'],
    ['denied', FOLDER, false, CHECKED_AT + 1, 'ends'],
    // With them, the folder gives a receipt only if it is newer than the denial, whenever somebody has read that.
    ['denied', FOLDER, true, CHECKED_AT - 1, 'ends'],
  ] as const)('%s from %o (answers shared: %s), with a receipt of %s, %s', async (finding, other, shares, at, end) => {
    const others = await checkAfter(finding, other, shares);
    expect(await others.against(KEY.locator, at)).toHaveLength(end === 'stands' ? 1 : 0);
  });

  test.each([
    ['unconfirmed', FOLDER, [0]],
    ['objected', FOLDER, [0]],
    ['confirmed', FOLDER, []],
    ['only-here', HSM, []],
  ] as const)('after a later check that finds %s with %o, the lines %j stand', async (finding, other, lines) => {
    const others = await checkAfter('only-here', HSM, false);
    const { head } = await others.endCheck(new Ledger(), headOf(other, CHECKED_AT + 1), [objectWith(finding)]);
    expect(Object.values(head.review.standing)).toEqual([lines]);
  });

  test('a denial that one computer has read is known on the other, with the time of the other site', async () => {
    const first = temporaryFolder();
    new SeenAnswers(first).add(DENIAL);
    expect(new SeenAnswers(await afterExchange(first)).about(DENIAL.key)).toEqual([DENIAL]);
  });
});

describe('an objection about a file', () => {
  const LONG = 'a'.repeat(70_000);
  const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
  const earlierMark = (text: string): string =>
    createHash('sha256')
      .update(`${text.length} ${text.slice(0, 65_536)}`)
      .digest('base64url')
      .slice(0, 16);

  test.each([
    ['the same content', sha256(LONG), { a: LONG }, true],
    ['another end', sha256(`${LONG}b`), { a: `${LONG}c` }, false],
    ['the content from before a cut-over', sha256(LONG), { a: 'new', 'a.original': LONG }, true],
    ['a file that the other check could not read', undefined, { a: LONG }, false],
    ['a file that this check cannot read', sha256(LONG), {}, false],
    ['a short file of release 0.6.0', earlierMark('short'), { a: 'short' }, true],
    ['a long file of release 0.6.0', earlierMark(LONG), { a: LONG }, false],
  ])('at the same path with %s', async (_name, mark, contents, isExamined) => {
    const folder = temporaryFolder();
    const path = join(folder, 'a');
    for (const [name, content] of Object.entries(contents)) writeFileSync(join(folder, name), content);
    const files = { adapter, all: () => new Map([[path, []]]) };
    const ledger = { files, migrationsOf: () => [], manifestsOf: () => [] } as unknown as Ledger;
    const theirs = { folder, open: [path], unreadable: [], marks: { [path]: mark } };
    const examined = new ExaminedFiles(ledger, join(folder, '.keyferry'), OLD.serial);
    expect(await examined.missed(theirs, undefined)).toBe(isExamined ? undefined : path);
  });
});
