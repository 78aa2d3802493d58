/**
 * Processes that use the same things must see each other, whatever their account is, and must not be stopped by files
 * that others have put there.
 */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { type ClaimFolder, claim, earlierClaims, sharedClaims } from '../../../../src/primitives/storage/claims.ts';
import { lockOwner, withLock } from '../../../../src/primitives/storage/lock.ts';
import { type JournalProcess, startProgram } from '../../../support/journal/journal-processes.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const NOBODY = 65_534;
const isRoot = process.getuid?.() === 0;
/** Only root can start processes of other accounts. The tests then use this account only. */
const ACCOUNTS = isRoot ? [0, NOBODY] : [0];

let folder: ClaimFolder;
beforeEach(() => {
  // Other accounts cannot enter the tests' own folder for temporary files.
  const path = mkdtempSync('/tmp/keyferry-claims-');
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  chmodSync(path, 0o1777);
  folder = { path, isShared: true };
});

let calls = 0;
async function take(texts: readonly string[], where = folder, run = 'a-run') {
  calls += 1;
  const answer = await claim(where, {
    run,
    // Claims of the same run never keep each other away.
    own: `call ${calls}`,
    texts: () => texts,
    findConflict: async (claims) => texts.find(claims) ?? null,
  });
  if ('release' in answer) onTestFinished(answer.release);
  return answer;
}

function start(account: number, ...texts: readonly string[]): JournalProcess {
  const child = startProgram('journal/claims-child', [folder.path, ...texts], { ACCOUNT: String(account) });
  onTestFinished(() => child.signal('SIGKILL'));
  return child;
}

describe.each(ACCOUNTS)('a claim of the account %i', (account) => {
  const uid = account === 0 ? process.getuid?.() : account;

  test('keeps others away from the same things only, until its process is killed', async () => {
    const owner = start(account, 'key one', 'key two');
    expect(await owner.line(1)).toBe('claimed');
    expect(await take(['key three', 'key two'])).toMatchObject({ conflict: 'key two', pid: owner.pid, uid });
    const other = await take(['key three']);
    expect(other).toHaveProperty('release');
    for (const next of ACCOUNTS)
      expect(await start(next, 'key one').line(1)).toBe(`refused key one ${owner.pid} ${uid}`);
    owner.signal('SIGKILL');
    await owner.ended();
    for (const next of ACCOUNTS) {
      const successor = start(next, 'key one');
      expect(await successor.line(1)).toBe('claimed');
      successor.signal('SIGKILL');
      await successor.ended();
    }
  });

  test('tells others nothing that they do not know already', async () => {
    await start(account, 'key one').line(1);
    await start(account, 'key two').line(1);
    const contents = readdirSync(folder.path).map((name) => readFileSync(join(folder.path, name)));
    expect(contents.map(({ length }) => length).sort()).toEqual([0, 0, 0, 28, 28]);
    for (const content of contents) expect(content.includes('key')).toBe(false);
  });
});

test.each(['db', 'claim'])(
  'a process that is killed before others can read its .%s file does not keep them from claiming',
  async (ending) => {
    const killed = start(0, 'key one');
    await killed.line(1);
    killed.signal('SIGKILL');
    await killed.ended();
    const [file = ''] = readdirSync(folder.path).filter(
      (name) => name.startsWith(`keyferry-${killed.pid}-`) && name.endsWith(ending),
    );
    chmodSync(join(folder.path, file), 0o600);
    for (const next of ACCOUNTS) expect(await start(next, `key of ${next}`).line(1)).toBe('claimed');
  },
);

test('leaves no files of its own after its release', async () => {
  const held = await take(['key one']);
  if ('release' in held) held.release();
  expect(readdirSync(folder.path)).toEqual(['keyferry-claims.db']);
  expect(lstatSync(join(folder.path, 'keyferry-claims.db')).mode & 0o777).toBe(0o666);
});

test('gives each thing to one of many processes that start together', async () => {
  const children = Array.from({ length: 6 }, (_, index) => start(ACCOUNTS[index % ACCOUNTS.length] ?? 0, 'key one'));
  const answers = await Promise.all(children.map((child) => child.line(1)));
  expect(answers.filter((answer) => answer === 'claimed')).toHaveLength(1);
  expect(answers.filter((answer) => answer.startsWith('refused key one'))).toHaveLength(5);
});

test('notices that another process came and went, or was killed', async () => {
  const first = await take(['key one']);
  const quiet = await take(['key two']);
  expect(quiet).toMatchObject({ before: 'after' in first ? first.after : '' });
  const other = start(0, 'key three');
  await other.line(1);
  const later = await take(['key four']);
  if (!('after' in quiet && 'after' in later)) throw new Error('refused');
  expect(later.before).not.toBe(quiet.after);
  other.signal('SIGKILL');
  await other.ended();
  expect(await take(['key five'])).not.toMatchObject({ before: later.after });
});

test('names the run in a private folder', async () => {
  const home = { path: folderOfTest(), isShared: false };
  const held = await take(['key one'], home, 'first-run');
  const refused = await take(['key one'], home, 'second-run');
  if (!('lock' in refused)) throw new Error('not refused');
  expect(await lockOwner(refused.lock)).toMatchObject({ run: 'first-run', pid: process.pid });
  if ('release' in held) held.release();
});

test('stays as a file if a killed process was using the same, so that its run can find it', async () => {
  const killed = start(0, 'key one', 'key two');
  await killed.line(1);
  killed.signal('SIGKILL');
  await killed.ended();
  for (const text of ['key two', 'key three']) {
    const held = await take([text]);
    if ('release' in held) held.release();
  }
  const isClaimed = earlierClaims(folder, `process ${killed.pid}`, 0);
  expect(['key one', 'key two', 'key three'].map(isClaimed)).toEqual([false, true, false]);
  expect(earlierClaims(folder, 'another', Date.now() + 1_000)('key two')).toBe(false);
});

test('the claims of killed processes are opened once, although claims in a private folder come in between', async () => {
  for (const name of ['keyferry-1-00000000000a', 'keyferry-1-00000000000b'])
    for (const ending of ['db', 'claim']) writeFileSync(join(folder.path, `${name}.${ending}`), '');
  await take(['key one']);
  // A process that opened these claims again would miss their hashes, and delete them.
  for (const name of ['a', 'b']) rmSync(join(folder.path, `keyferry-1-00000000000${name}.claim`));
  await take(['key one'], { path: folderOfTest(), isShared: false });
  await take(['key two']);
  expect(readdirSync(folder.path).filter((name) => name.startsWith('keyferry-1-0000'))).toHaveLength(2);
});

describe('files that another account has put into the folder', () => {
  const CLAIM = 'keyferry-1-0123456789ab.db';

  test('are not followed or changed if they are links', async () => {
    const target = join(folderOfTest(), 'private');
    writeFileSync(target, 'not a database\n'.repeat(100));
    symlinkSync(target, join(folder.path, CLAIM));
    symlinkSync(target, join(folder.path, 'keyferry-claims.db'));
    await expect(take(['key one'])).rejects.toMatchObject({ code: 'state-unwritable' });
    rmSync(join(folder.path, 'keyferry-claims.db'));
    expect(await take(['key one'])).toHaveProperty('release');
    expect(readFileSync(target, 'utf8')).toBe('not a database\n'.repeat(100));
  });

  test('do not stop a process that looks at them', async () => {
    execFileSync('mkfifo', [join(folder.path, CLAIM)]);
    expect(await take(['key one'])).toHaveProperty('release');
  });

  test('are no reason to wait for ever', async () => {
    const path = join(folder.path, 'keyferry-claims.db');
    await withLock({ path, waitMs: 0, purpose: 'a test', isShared: true }, async () => {
      await expect(
        claim(folder, { run: 'a', own: 'a', texts: () => [], findConflict: async () => null, waitMs: 50 }),
      ).rejects.toMatchObject({
        code: 'device-busy',
      });
    });
  });
});

test('the shared folder is the first in which every account can write and nobody can delete the files of others', async () => {
  const [closed, open] = [folderOfTest(), folderOfTest()];
  expect(sharedClaims([closed, join(closed, 'missing')])).toBeNull();
  chmodSync(closed, 0o777);
  expect(sharedClaims([closed])).toBeNull();
  chmodSync(open, 0o1777);
  expect(sharedClaims([join(closed, 'missing'), closed, open, folder.path])).toEqual({ path: open, isShared: true });
});

test('other work gets its turn between the comparisons with two claims', async () => {
  await take(['key one']);
  await take(['key two']);
  const events: string[] = [];
  const findConflict = async () => {
    events.push('compared');
    setImmediate(() => events.push('other work'));
    return null;
  };
  const answer = await claim(folder, { run: 'a', own: 'a', texts: () => [], findConflict });
  if ('release' in answer) answer.release();
  expect(events.slice(0, 3)).toEqual(['compared', 'other work', 'compared']);
});
