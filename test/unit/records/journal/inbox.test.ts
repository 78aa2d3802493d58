import { stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openSqlite } from '../../../../src/primitives/storage/sqlite.ts';
import { type Inbox, openInbox, postToInbox } from '../../../../src/records/journal/inbox.ts';
import type { InboxMessage } from '../../../../src/records/journal/owned-run.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

const cancel = (by: string) => ({ kind: 'cancel', by }) as const;

async function readAll(inbox: Inbox): Promise<InboxMessage[]> {
  const messages: InboxMessage[] = [];
  await inbox.read(async (message) => void messages.push(message));
  return messages;
}

describe('the inbox of a run', () => {
  it('returns each message once, in order, including those that came before its owner', async () => {
    const dir = folderOfTest();
    await postToInbox(dir, cancel('early'));
    const inbox = await openInbox(dir);
    await postToInbox(dir, cancel('second'));
    expect(await readAll(inbox)).toEqual([cancel('early'), cancel('second')]);
    expect(await readAll(inbox)).toEqual([]);
    await postToInbox(dir, cancel('third'));
    expect(await readAll(inbox)).toEqual([cancel('third')]);
    inbox.close();
    const next = await openInbox(dir);
    expect(await readAll(next)).toEqual([]);
    next.close();
  });

  it('is refused if a newer version wrote it, because this one would delete unknown messages', async () => {
    const dir = folderOfTest();
    await postToInbox(dir, cancel('operator'));
    const database = openSqlite({ path: join(dir, 'inbox.db') });
    database.exec('PRAGMA user_version = 2');
    const newer = { code: 'journal-newer', exitCode: 8, message: expect.stringContaining('inbox.db has format 2') };
    await expect(openInbox(dir)).rejects.toMatchObject(newer);
    await expect(postToInbox(dir, cancel('operator'))).rejects.toMatchObject(newer);
    expect(database.prepare('SELECT count(*) AS messages FROM messages').get()).toEqual({ messages: 1 });
    database.close();
  });

  it('gives a message to the next owner if its owner crashes while it handles the message', async () => {
    const dir = folderOfTest();
    await postToInbox(dir, cancel('operator'));
    const crashed = await openInbox(dir);
    await new Promise<void>((begun) => {
      void crashed.read(async () => {
        begun();
        await new Promise(() => undefined);
      });
    });
    const next = await openInbox(dir);
    expect(await readAll(next)).toEqual([cancel('operator')]);
    next.close();
    crashed.close();
  });

  it('keeps a message that cannot be handled, and hands over the later ones', async () => {
    const dir = folderOfTest();
    for (const by of ['first', 'second', 'third']) await postToInbox(dir, cancel(by));
    const inbox = await openInbox(dir);
    const handled: unknown[] = [];
    const reading = inbox.read(async (message) => {
      if (handled.push(message) === 1) throw new Error('the disk is full');
    });
    await expect(reading).rejects.toThrow('the disk is full');
    expect(handled).toEqual([cancel('first'), cancel('second'), cancel('third')]);
    expect(await readAll(inbox)).toEqual([cancel('first')]);
    expect(await readAll(inbox)).toEqual([]);
    inbox.close();
  });

  it('takes messages from many senders at the same time', async () => {
    const dir = folderOfTest();
    const names = Array.from({ length: 20 }, (_, n) => `poster ${n}`);
    await Promise.all(names.map((name) => postToInbox(dir, cancel(name))));
    const inbox = await openInbox(dir);
    const posters = (await readAll(inbox)).map((message) => (message.kind === 'cancel' ? message.by : message.kind));
    expect(posters.sort()).toEqual([...names].sort());
    inbox.close();
  });

  it('can be read only by its owner', async () => {
    const dir = folderOfTest();
    await postToInbox(dir, cancel('operator'));
    expect((await stat(join(dir, 'inbox.db'))).mode & 0o777).toBe(0o600);
  });

  it('skips invalid messages', async () => {
    const dir = folderOfTest();
    const inbox = await openInbox(dir);
    const database = openSqlite({ path: join(dir, 'inbox.db') });
    for (const text of [
      'nonsense',
      '{"kind":"explode","by":"x"}',
      '{"kind":"cancel"}',
      'null',
      '{"kind":"cancel","by":"x"}',
    ]) {
      database.prepare('INSERT INTO messages (message) VALUES (?)').run(text);
    }
    database.close();
    expect(await readAll(inbox)).toEqual([cancel('x')]);
    inbox.close();
  });

  it('refuses a missing folder, a file that is not a database, and a message that is too long', async () => {
    const dir = folderOfTest();
    await expect(postToInbox(join(dir, 'gone'), cancel('x'))).rejects.toMatchObject({ code: 'state-unwritable' });
    await expect(postToInbox(dir, cancel('x'.repeat(70_000)))).rejects.toThrow(/characters/);
    await writeFile(join(dir, 'inbox.db'), 'not a database\n'.repeat(100));
    await expect(postToInbox(dir, cancel('x'))).rejects.toMatchObject({ code: 'journal-damaged' });
  });
});
