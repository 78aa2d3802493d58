/**
 * The inbox of a run: messages from other processes to the process that owns the run. They are stored in inbox.db in
 * the run's folder. A message is deleted only after the owner has handled it. So if the owner crashes before that, or
 * its disk is full, the message is read again.
 */

import { basename, join } from 'node:path';
import { checkFormat, openSqlite, type SqliteDatabase, stateError } from '../../primitives/storage/sqlite.ts';
import { nameInRun, STATE_RECORDS } from '../../primitives/storage/state-records.ts';
import { createPrivateFile, fileError } from '../../primitives/storage/write-file.ts';
import type { InboxMessage } from './owned-run.ts';
import { sharedFile } from './shared-file.ts';

const INBOX_FILE = nameInRun('inbox');
/** Raise it before you add a kind of message, because this version deletes messages that it does not know. */
const INBOX_FORMAT = STATE_RECORDS.inbox.version;
/** How long to wait while another process posts or reads. */
const BUSY_TIMEOUT_MS = 5_000;
const MAX_MESSAGE_CHARACTERS = 65_536;

export interface Inbox {
  /**
   * Passes each message to `handle`, oldest first, and deletes it afterwards. A message stays in the inbox if `handle`
   * rejects. The later messages are still handled, and then the first error is thrown.
   */
  read(handle: (message: InboxMessage) => Promise<void>): Promise<void>;
  close(): void;
}

/** Resolves when the message is stored. Rejects with `disk-full`, `state-unwritable`, `journal-unreachable`. */
export async function postToInbox(dir: string, message: InboxMessage): Promise<void> {
  const text = JSON.stringify(message);
  if (text.length > MAX_MESSAGE_CHARACTERS) throw new Error(`a message of ${text.length} characters`);
  const file = sharedFile(dir);
  if (file !== null) {
    const { withJournals } = await import('./postgres/shared-journals.ts');
    return await withJournals(file.url, (journals) => journals.post(basename(dir), text));
  }
  const database = await openInboxFile(dir);
  try {
    translateErrors(dir, () => database.prepare('INSERT INTO messages (message) VALUES (?)').run(text));
  } finally {
    database.close();
  }
}

/** Opens the inbox for the owner of the run, who polls it. */
export async function openInbox(dir: string): Promise<Inbox> {
  const database = await openInboxFile(dir);
  const select = database.prepare('SELECT id, message FROM messages ORDER BY id');
  const remove = database.prepare('DELETE FROM messages WHERE id = ?');
  return {
    read: async (handle) => {
      const errors: unknown[] = [];
      for (const row of translateErrors(dir, () => select.all())) {
        try {
          const message = parseMessage(String(row.message));
          if (message !== null) await handle(message);
          translateErrors(dir, () => remove.run(Number(row.id)));
        } catch (error) {
          errors.push(error);
        }
      }
      if (errors.length > 0) throw errors[0];
    },
    close: () => database.close(),
  };
}

async function openInboxFile(dir: string): Promise<SqliteDatabase> {
  const path = join(dir, INBOX_FILE);
  const what = `The inbox ${path} cannot be used`;
  try {
    createPrivateFile(path);
    const database = openSqlite({ path, busyTimeoutMs: BUSY_TIMEOUT_MS });
    try {
      checkFormat(database, path, INBOX_FORMAT, 'journal-newer');
      database.exec('PRAGMA synchronous = FULL');
      // With AUTOINCREMENT, SQLite never uses an id twice. So a deletion never hits a message that arrived later.
      database.exec(
        'CREATE TABLE IF NOT EXISTS messages (id INTEGER PRIMARY KEY AUTOINCREMENT, message TEXT NOT NULL) STRICT',
      );
    } catch (error) {
      database.close();
      throw error;
    }
    return database;
  } catch (error) {
    throw fileError(stateError(error, { what, dir }), what);
  }
}

function translateErrors<T>(dir: string, use: () => T): T {
  try {
    return use();
  } catch (error) {
    throw stateError(error, { what: `The inbox in ${dir} cannot be used`, dir });
  }
}

/**
 * Returns null for text that no version of keyferry posts. The folder is private, so such text is an accident and no
 * reason to stop the run.
 */
export function parseMessage(text: string): InboxMessage | null {
  try {
    const message = JSON.parse(text) as Partial<Record<string, unknown>>;
    const { kind, by, approver, publicKey, signature } = message;
    if (kind === 'cancel' && typeof by === 'string') return { kind, by };
    if (kind !== 'approve' || typeof approver !== 'string') return null;
    if (typeof publicKey !== 'string' || typeof signature !== 'string') return null;
    return { kind, approver, publicKey, signature };
  } catch {
    return null;
  }
}
