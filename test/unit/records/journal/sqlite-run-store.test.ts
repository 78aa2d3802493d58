import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { openHome } from '../../../../src/primitives/storage/home.ts';
import { postToInbox } from '../../../../src/records/journal/inbox.ts';
import type { InboxMessage } from '../../../../src/records/journal/owned-run.ts';
import { openRunStore } from '../../../../src/records/journal/run-store.ts';
import { aCheck, aHead, planItems } from '../../../support/journal/journal-fixtures.ts';
import { folderOfTest } from '../../../support/runner/test-folders.ts';

async function aStore() {
  const path = join(folderOfTest(), 'home');
  return { path, store: await openRunStore(path), home: await openHome(path) };
}

describe('the runs of a state directory', () => {
  it('can be created, closed and opened again by their owner', async () => {
    const { store, home } = await aStore();
    const run = store.newRunId();
    const owned = await store.create({ head: aHead(run), items: planItems(3) });
    await owned.journal.append(aCheck('a'));
    await expect(store.open(run)).rejects.toMatchObject({ code: 'run-held' });
    await postToInbox(await home.runDir(run), { kind: 'cancel', by: 'operator' });
    const messages: InboxMessage[] = [];
    await owned.readInbox(async (message) => void messages.push(message));
    expect(messages).toEqual([{ kind: 'cancel', by: 'operator' }]);
    await owned.close();
    const again = await store.open(run);
    expect(again.journal.counts().total).toBe(3);
    await again.readInbox(async (message) => void messages.push(message));
    expect(messages).toHaveLength(1);
    await again.close();
    expect(await home.listRuns()).toEqual([run]);
  });

  it('close their inbox and release their lock even if the journal cannot be closed', async () => {
    const path = join(folderOfTest(), 'home');
    let isFull = false;
    const store = await openRunStore(path, {
      onWrite: () => {
        if (isFull) throw new Error('the disk is full');
      },
    });
    const run = store.newRunId();
    const owned = await store.create({ head: aHead(run), items: planItems(1) });
    isFull = true;
    owned.journal.note(aCheck('lost'));
    await expect(owned.close()).rejects.toThrow('the disk is full');
    await expect(owned.readInbox(async () => undefined)).rejects.toThrow(/finalized|not open/);
    isFull = false;
    await (await store.open(run)).close();
  });

  it('leave nothing if they could not be created', async () => {
    const { path, store, home } = await aStore();
    const run = store.newRunId();
    const items = (function* () {
      yield* planItems(2);
      throw new Error('the plan went away');
    })();
    await expect(store.create({ head: aHead(run), items })).rejects.toThrow('the plan went away');
    expect(await readdir(join(path, 'runs'))).toEqual([]);
    await expect(store.open(run)).rejects.toMatchObject({ code: 'run-unknown' });
    expect(await home.listRuns()).toEqual([]);
  });

  it('release their lock if the journal cannot be opened', async () => {
    const { store, home } = await aStore();
    const run = store.newRunId();
    await (await store.create({ head: aHead(run), items: planItems(1) })).close();
    await rm(join(await home.runDir(run), 'journal.db'));
    for (const _ of [1, 2]) await expect(store.open(run)).rejects.toMatchObject({ code: 'journal-damaged' });
  });

  it('are never created in the place of another run', async () => {
    const { path, store } = await aStore();
    const run = store.newRunId();
    await mkdir(join(path, 'runs', run));
    await expect(store.create({ head: aHead(run), items: planItems(1) })).rejects.toMatchObject({
      code: 'state-unwritable',
    });
    expect(await readdir(join(path, 'runs'))).toEqual([run]);
  });
});
