/**
 * Stops runs that wait for approvals at every write of the journal near the approval. At each stop, the test copies the
 * disk. Then people sign what is still missing, and the run continues from the copy to its end.
 */
import { afterAll, describe, expect, test } from 'vitest';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import type { JournalTuning, OnWrite } from '../../src/records/journal/sqlite/journal-writer.ts';
import type { RunHandle, RunResult } from '../../src/workflows/engine.ts';
import {
  approvalsAdded,
  approvalsOf,
  approveAll,
  removeSource,
  runToApproval,
} from '../support/engine/approval-runs.ts';
import { expectMigrated, expectUntouched } from '../support/engine/engine-end-state.ts';
import { type Fixture, keysOn, newFixture } from '../support/engine/engine-fixture.ts';
import { changed, EVERY_WRITE, journalOf, NOBODY, resume } from '../support/engine/engine-harness.ts';
import { people } from '../support/migration/approval-people.ts';
import { everyNth } from '../support/runner/sizes.ts';

// Each test runs a migration several times, and other tests use the same two cores.
const { person, remove } = people();
afterAll(remove);
const [auditor, custodian, deputy] = [person('auditor'), person('custodian', 'p-256'), person('deputy', 'p-256')];
const ALL = [auditor, custodian, deputy];

const WHOLE = [
  'requested wrapper',
  'signed wrapper auditor',
  'signed wrapper custodian',
  'granted wrapper',
  'requested arrived',
  'signed arrived auditor',
  'signed arrived custodian',
  'granted arrived',
];

/** Signs and resumes until the run is over. */
async function finish(fixture: Fixture, run: string): Promise<RunResult | null> {
  for (let round = 0; round < 6; round += 1) {
    await approveAll(fixture, run, [auditor, custodian]);
    try {
      const result = await resume(fixture, run);
      if (result.state !== 'waiting') return result;
    } catch (error) {
      if (error instanceof KeyferryError && error.code === 'run-finished') return null;
      throw error;
    }
  }
  throw new Error('it waits for ever');
}

/** A changing call of an approved step begins only after the step was granted. */
async function expectInOrder(fixture: Fixture, run: string): Promise<void> {
  const { entries } = await journalOf(fixture, run);
  for (const step of ['wrapper', 'arrived']) {
    const granted = entries.findIndex(
      ({ entry }) => entry.kind === 'approval' && entry.event === 'granted' && entry.step === step,
    );
    const begun = entries.findIndex(({ entry }) => entry.kind === 'intent' && entry.call.step === step);
    expect(granted).toBeGreaterThan(-1);
    expect(begun).toBeGreaterThan(granted);
  }
}

describe('a run with approvals for steps in prepare and each', () => {
  test('waits twice, changes nothing before its approval, and then continues', async () => {
    const fixture = await newFixture({ count: 3 });
    const before = keysOn(fixture, 'classic');
    const first = await runToApproval(fixture, ALL);
    expect(first).toMatchObject({ state: 'waiting', exitCode: 4, error: { code: 'approval-waiting' } });
    // The key pair was created before the step that waits. Its public key is not on the source yet.
    expect(
      keysOn(fixture, 'cluster')
        .map((key) => key.class)
        .sort(),
    ).toEqual(['private', 'public']);
    expect(keysOn(fixture, 'classic')).toEqual(before);

    await approveAll(fixture, first.run, [auditor]);
    expect(await resume(fixture, first.run)).toMatchObject({ state: 'waiting', exitCode: 4 });
    await approveAll(fixture, first.run, [custodian]);
    const second = await resume(fixture, first.run);
    expect(second).toMatchObject({ state: 'waiting', exitCode: 4, counts: { migrated: 0, pending: 3 } });
    // Not even the canary has been moved.
    expect(keysOn(fixture, 'cluster')).toHaveLength(2);
    expect(keysOn(fixture, 'classic')).toHaveLength(before.length + 1);

    await approveAll(fixture, first.run, [deputy, auditor]);
    await expectMigrated(fixture, before, await resume(fixture, first.run));
    await expectInOrder(fixture, first.run);
    expect(await approvalsOf(fixture, first.run)).toEqual([
      ...WHOLE.slice(0, 5),
      'signed arrived deputy',
      'signed arrived auditor',
      'granted arrived',
    ]);
  });

  test('needs a new approval for a retry', async () => {
    const fixture = await newFixture({ count: 2 });
    const edit = (text: string): string =>
      changed(
        changed(text, '  - id: arrived\n', '  - id: arrived\n    approval: { quorum: 1 }\n'),
        'failed > 10 || failed_share > 0.05',
        'failed > 10',
      );
    const { run } = await runToApproval(fixture, ALL, { edit });
    await approveAll(fixture, run, [auditor]);
    await removeSource(fixture, keysOn(fixture, 'classic')[0]?.label ?? '');
    expect(await resume(fixture, run)).toMatchObject({ state: 'done', counts: { migrated: 1, failed: 1 } });
    // The approval was only for the first attempt.
    expect(await resume(fixture, run, { mode: 'retry' })).toMatchObject({ state: 'waiting', exitCode: 4 });
    await approveAll(fixture, run, [auditor]);
    expect(await resume(fixture, run)).toMatchObject({ state: 'done', counts: { migrated: 1, failed: 1 } });
    const once = ['requested arrived', 'signed arrived auditor', 'granted arrived'];
    expect(await approvalsOf(fixture, run)).toEqual([...once, ...once]);
  });

  test('cleans up if it is cancelled while it waits', async () => {
    const fixture = await newFixture({ count: 2 });
    const before = keysOn(fixture, 'classic');
    const { run } = await runToApproval(fixture, ALL);
    const result = await resume(fixture, run, { mode: 'cancel' });
    expect(result).toMatchObject({ state: 'cancelled', leftovers: [] });
    expectUntouched(fixture, before);
  });

  test('does not end before a step in finally is approved, even if it is cancelled', async () => {
    const fixture = await newFixture({ count: 2 });
    const before = keysOn(fixture, 'classic');
    const edit = (text: string): string =>
      changed(
        text,
        'finally:\n  - do: classic.delete-key\n',
        'finally:\n  - do: classic.delete-key\n    approval: { quorum: 1 }\n',
      );
    const { run, state } = await runToApproval(fixture, ALL, { edit });
    expect(state).toBe('waiting');
    expect(await approvalsOf(fixture, run)).toEqual(['requested finally_1']);
    expect(keysOn(fixture, 'classic')).toHaveLength(before.length + 1);
    await approveAll(fixture, run, [auditor]);
    await expectMigrated(fixture, before, await resume(fixture, run));

    const other = await newFixture({ count: 2 });
    const kept = keysOn(other, 'classic');
    const both = await runToApproval(other, ALL, { edit: (text) => approvalsAdded(edit(text)) });
    await approveAll(other, both.run, [auditor, custodian]);
    expect((await resume(other, both.run)).state).toBe('waiting');
    expect((await resume(other, both.run, { mode: 'cancel' })).state).toBe('waiting');
    await approveAll(other, both.run, [deputy]);
    // The run stays cancelled: no key is moved, although the step `arrived` could be approved.
    expect(await resume(other, both.run)).toMatchObject({ state: 'cancelled', counts: { migrated: 0, pending: 2 } });
    expectUntouched(other, kept);
  });
});

describe('a run that waits in its own process', () => {
  test('can be interrupted at once, and resumed', async () => {
    const fixture = await newFixture({ count: 2 });
    const before = keysOn(fixture, 'classic');
    const handles: RunHandle[] = [];
    const observer = {
      ...NOBODY,
      notice: (text: string) => void (text.includes('waits for') && handles[0]?.interrupt()),
    };
    const { run } = await runToApproval(fixture, ALL);
    const waiting = resume(fixture, run, { wait: true, observer, onHandle: (handle) => handles.push(handle) });
    expect(await waiting).toMatchObject({ state: 'paused', exitCode: 130 });
    const result = await finish(fixture, run);
    if (result === null) throw new Error('it was over');
    await expectMigrated(fixture, before, result);
    expect(await approvalsOf(fixture, run)).toEqual(WHOLE);
  });
});

describe('a run that is stopped at any write around its approvals', () => {
  test('finishes with every key once, and counts no approval twice', async () => {
    const fixture = await newFixture({ count: 2 });
    const before = keysOn(fixture, 'classic');
    const images: { readonly fixture: Fixture; readonly name: string }[] = [];
    let devices = '';
    const photograph = (phase: string): JournalTuning => {
      const onWrite: OnWrite = (point, seq) => {
        const now = JSON.stringify([keysOn(fixture, 'classic'), keysOn(fixture, 'cluster')]);
        // Without a change on a device, the disk is still as it was after the last write.
        if (point === 'before-commit' && now === devices) return;
        devices = now;
        images.push({ fixture: fixture.copy(), name: `${phase}: ${point} of ${seq}` });
      };
      return { ...EVERY_WRITE, onWrite };
    };
    const { run } = await runToApproval(fixture, ALL, { tuning: photograph('run') });
    await approveAll(fixture, run, [auditor, custodian], photograph('approve wrapper'));
    await resume(fixture, run, { tuning: photograph('resume') });
    await approveAll(fixture, run, [auditor, custodian], photograph('approve arrived'));
    // From here on, only stops at the approval matter. The other writes are those of a run without approvals.
    const atGate = images.length;
    const last = await resume(fixture, run, { tuning: photograph('move') });
    await expectMigrated(fixture, before, last);
    expect(await approvalsOf(fixture, run)).toEqual(WHOLE);
    images.splice(atGate + 8);
    expect(images.length).toBeGreaterThan(25);

    for (const image of everyNth(7, images)) {
      const result = await finish(image.fixture, run).catch((error: Error) => {
        throw new Error(`stopped ${image.name}: ${error.message}`, { cause: error });
      });
      if (result === null) throw new Error(`stopped ${image.name}: it was over`);
      await expectMigrated(image.fixture, before, result);
      await expectInOrder(image.fixture, run);
      expect(await approvalsOf(image.fixture, run), image.name).toEqual(WHOLE);
    }
  });
});
