/**
 * Tests the approval gate with a real journal, a clock that the test controls, and signatures from the openssl program.
 */

import { afterAll, describe, expect, test } from 'vitest';
import type { Block, Step } from '../../src/playbook/model.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import { currentApprovals, readApprovals } from '../../src/records/approvals/state.ts';
import { statementText } from '../../src/records/approvals/statement.ts';
import type { Entry } from '../../src/records/journal/entry.ts';
import type { Journal } from '../../src/records/journal/journal.ts';
import { createJournal } from '../../src/records/journal/sqlite/sqlite-journal.ts';
import { ApprovalGate, type ApprovalRun, type GateKeeper } from '../../src/workflows/calls/approval-gate.ts';
import { StopSwitch } from '../../src/workflows/calls/stop-switch.ts';
import { Suspension } from '../../src/workflows/calls/suspension.ts';
import { aHead, planItems } from '../support/journal/journal-fixtures.ts';
import { aPlanHead } from '../support/journal/report-journal.ts';
import { type Person, people } from '../support/migration/approval-people.ts';
import { folderOfTest } from '../support/runner/test-folders.ts';

const { person, remove } = people();
afterAll(remove);
const [auditor, custodian, deputy] = [person('auditor'), person('custodian', 'p-256'), person('deputy', 'p-256')];
const APPROVERS = { auditor: auditor.key.sha256, custodian: custodian.key.sha256, deputy: deputy.key.sha256 };

const step = (id: string, more: { quorum?: number; block?: Block; validForMs?: number } = {}): Step =>
  ({
    id,
    block: more.block ?? 'prepare',
    approval: { quorum: more.quorum ?? 2, ...(more.validForMs === undefined ? {} : { validForMs: more.validForMs }) },
  }) as Step;

async function aGate(options: { readonly isPatient?: boolean; readonly keeper?: Partial<GateKeeper> } = {}) {
  const head = aHead();
  const plan = aPlanHead({ approvers: APPROVERS });
  const journal = await createJournal({
    dir: folderOfTest(),
    run: head.run,
    head: { ...head, plan },
    items: planItems(1),
  });
  const stop = new StopSwitch();
  const notices: string[] = [];
  const told: string[] = [];
  const clock = { at: 1_800_000_000_000, now: () => clock.at };
  const open = (isPatient = options.isPatient ?? false): ApprovalGate => {
    const observer = { progress: () => undefined, notice: (text: string) => notices.push(text) };
    const gate = new ApprovalGate(
      { journal, generation: 1, clock, stop, observer } as unknown as ApprovalRun,
      isPatient,
    );
    gate.keep({
      readInbox: async () => undefined,
      waiting: async (reason) => void told.push(reason),
      passed: async () => void told.push('passed'),
      ...options.keeper,
    });
    return gate;
  };
  return { journal, stop, notices, told, clock, open, gate: open() };
}

const approvals = (journal: Journal): Extract<Entry, { kind: 'approval' }>[] =>
  [...journal.entries({ kinds: ['approval'] })].flatMap(({ entry }) => (entry.kind === 'approval' ? [entry] : []));
const events = (journal: Journal): string[] =>
  approvals(journal).map(
    (entry) => `${entry.event} ${entry.step}${entry.event === 'signed' ? ` ${entry.approver}` : ''}`,
  );

/** The message that `approve` posts from another process. It signs the latest request for the step. */
function message(journal: Journal, who: Person, stepId: string, sign = (text: string) => who.sign(text)) {
  const { ground, records } = readApprovals(journal, 0);
  const record = records.find(({ request }) => request.step === stepId);
  if (record === undefined) throw new Error(`${stepId} was not asked for`);
  const text = statementText({ ...ground, approver: who.name, request: record.request });
  return {
    kind: 'approve',
    approver: who.name,
    publicKey: Buffer.from(who.key.spki).toString('base64'),
    signature: Buffer.from(sign(text)).toString('base64'),
  } as const;
}

async function suspension(passing: Promise<void>): Promise<Suspension> {
  const error = await passing.then(
    () => null,
    (reason: unknown) => reason,
  );
  if (!(error instanceof Suspension)) throw new Error('it was not suspended', { cause: error });
  return error;
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 5));
}

describe('a device that waits for signatures', () => {
  const missing = (text: string) => new KeyferryError('approval-waiting', text, { device: 'cluster', hint: 'Sign.' });

  test('does not hold up a run that does not wait', async () => {
    const { journal, gate, notices, told } = await aGate();
    expect(await gate.waitForFiles(missing('0 of 2.'))).toBe(false);
    await gate.endFileWait();
    expect([notices, told]).toEqual([[], []]);
    await journal.close();
  });

  test('is asked again, and each new message is shown once', async () => {
    const { journal, gate, notices, told } = await aGate({ isPatient: true });
    for (const text of ['0 of 2.', '0 of 2.', '1 of 2.']) {
      const looking = gate.waitForFiles(missing(text));
      gate.wake();
      await new Promise((resolve) => setImmediate(resolve));
      gate.wake();
      expect(await looking).toBe(true);
    }
    await gate.endFileWait();
    expect(notices).toEqual(['0 of 2. Sign.', '1 of 2. Sign.']);
    expect(told).toEqual(['0 of 2.', 'passed']);
    await journal.close();
  });

  test.each([
    ['interrupt', 'stopped'],
    ['drain', 'cancel'],
  ] as const)('is not waited for after a stop: %s', async (how, event) => {
    const { journal, gate, stop } = await aGate({ isPatient: true });
    expect(gate.abandonedWait()).toBeNull();
    const looking = gate.waitForFiles(missing('0 of 2.'));
    stop[how]();
    gate.wake();
    expect(await looking).toBe(false);
    expect(gate.abandonedWait()).toMatchObject({ event });
    expect(await gate.waitForFiles(missing('0 of 2.'))).toBe(false);
    await journal.close();
  });
});

describe('a run that does not wait', () => {
  test('asks once, and repeats what is missing', async () => {
    const { journal, gate, open } = await aGate();
    const first = await suspension(gate.pass([step('pair')]));
    expect(first).toMatchObject({ event: 'approval.missing', error: { code: 'approval-waiting', exitCode: 4 } });
    expect(first.message).toMatch(/^step pair waits for 2 approvals until 2027-01-16T\S+ \(nobody has signed yet\)$/);
    await gate.take(message(journal, auditor, 'pair'));
    expect((await suspension(open().pass([step('pair')]))).message).toContain('(auditor signed)');
    expect(events(journal)).toEqual(['requested pair', 'signed pair auditor']);
    await journal.close();
  });

  test('continues with enough signatures, and the next process does not ask again', async () => {
    const { journal, gate, open } = await aGate();
    await suspension(gate.pass([step('pair')]));
    await gate.take(message(journal, auditor, 'pair'));
    await gate.take(message(journal, custodian, 'pair'));
    await open().pass([step('pair')]);
    await open().pass([step('pair')]);
    expect(events(journal)).toEqual(['requested pair', 'signed pair auditor', 'signed pair custodian', 'granted pair']);
    await journal.close();
  });

  test('asks for nothing if no step needs an approval', async () => {
    const { journal, gate } = await aGate();
    await gate.pass([{ ...step('pair'), approval: null }]);
    expect(events(journal)).toEqual([]);
    await journal.close();
  });

  test('replaces an expired request, and does not count signatures of the old one', async () => {
    const { journal, gate, open, clock, notices } = await aGate();
    const short = step('pair', { validForMs: 60_000 });
    await suspension(gate.pass([short]));
    const [early, late] = [message(journal, auditor, 'pair'), message(journal, custodian, 'pair')];
    await gate.take(early);
    clock.at += 60_000;
    await gate.take(late);
    expect(notices.at(-1)).toContain('the request for step pair expired at');
    await suspension(open().pass([short]));
    expect(notices.at(-1)).toContain('made a new request');
    await gate.take(late);
    expect(notices.at(-1)).toMatch(/signs a request for step pair that expired at .* and was replaced/);
    expect(events(journal)).toEqual(['requested pair', 'signed pair auditor', 'requested pair']);
    await gate.take(message(journal, auditor, 'pair'));
    await gate.take(message(journal, custodian, 'pair'));
    await open().pass([short]);
    expect(events(journal).slice(-3)).toEqual(['signed pair auditor', 'signed pair custodian', 'granted pair']);
    await journal.close();
  });

  test('asks again if all have signed but the run was not continued in time', async () => {
    const { journal, gate, open, clock } = await aGate();
    await suspension(gate.pass([step('pair', { quorum: 1 })]));
    await gate.take(message(journal, auditor, 'pair'));
    clock.at += 24 * 3_600_000;
    await suspension(open().pass([step('pair', { quorum: 1 })]));
    expect(events(journal)).toEqual(['requested pair', 'signed pair auditor', 'requested pair']);
    await journal.close();
  });

  test('continues after an approval has expired if the step had already started with it', async () => {
    const { journal, gate, open, clock } = await aGate();
    await suspension(gate.pass([step('pair', { quorum: 1 })]));
    await gate.take(message(journal, auditor, 'pair'));
    await open().pass([step('pair', { quorum: 1 })]);
    clock.at += 48 * 3_600_000;
    await open().pass([step('pair', { quorum: 1 })]);
    expect(events(journal)).toHaveLength(3);
    await journal.close();
  });

  test('asks for several steps at once, and starts none before all are approved', async () => {
    const { journal, gate, open } = await aGate();
    const both = [step('wrapped', { quorum: 1, block: 'each' }), step('arrived', { quorum: 1, block: 'each' })];
    expect((await suspension(gate.pass(both))).message).toMatch(/step wrapped .*; step arrived /);
    await gate.take(message(journal, auditor, 'arrived'));
    expect((await suspension(open().pass(both))).message).toMatch(/^step wrapped [^;]*$/);
    expect(events(journal)).toEqual(['requested wrapped', 'requested arrived', 'signed arrived auditor']);
    await gate.take(message(journal, auditor, 'wrapped'));
    await open().pass(both);
    expect(events(journal).slice(-2)).toEqual(['granted wrapped', 'granted arrived']);
    await journal.close();
  });

  test('asks once if many items reach the same step together', async () => {
    const { journal, gate } = await aGate();
    const all = await Promise.all(Array.from({ length: 20 }, () => suspension(gate.pass([step('arrived')]))));
    expect(all.every(({ event }) => event === 'approval.missing')).toBe(true);
    expect(events(journal)).toEqual(['requested arrived']);
    await journal.close();
  });

  test('reads its inbox before it stops to wait for people', async () => {
    const held: { gate?: ApprovalGate; journal?: Journal; isAsked: boolean } = { isAsked: false };
    const { journal, gate, open } = await aGate({
      keeper: {
        readInbox: async () => {
          if (held.isAsked && held.gate !== undefined && held.journal !== undefined)
            await held.gate.take(message(held.journal, auditor, 'pair'));
        },
      },
    });
    await suspension(gate.pass([step('pair', { quorum: 1 })]));
    Object.assign(held, { gate, journal, isAsked: true });
    await open().pass([step('pair', { quorum: 1 })]);
    expect(events(journal).at(-1)).toBe('granted pair');
    await journal.close();
  });
});

describe('a run that waits', () => {
  test('continues by itself when the last signature arrives', async () => {
    const { journal, gate, told } = await aGate({ isPatient: true });
    const passing = gate.pass([step('pair')]);
    await until(() => told.length === 1);
    await gate.take(message(journal, auditor, 'pair'));
    await gate.take(message(journal, custodian, 'pair'));
    await passing;
    expect(told).toEqual([expect.stringContaining('step pair waits for 2 approvals'), 'passed']);
    expect(events(journal).at(-1)).toBe('granted pair');
    await journal.close();
  });

  test('replaces the request if it expires during the wait', async () => {
    const { journal, gate, clock, told } = await aGate({ isPatient: true });
    const passing = gate.pass([step('pair', { quorum: 1, validForMs: 5_000 })]);
    await until(() => told.length === 1);
    const stale = message(journal, auditor, 'pair');
    clock.at += 6_000;
    gate.wake();
    await until(() => events(journal).length === 2);
    await gate.take(stale);
    expect(events(journal)).toEqual(['requested pair', 'requested pair']);
    await gate.take(message(journal, auditor, 'pair'));
    await passing;
    await journal.close();
  });

  test('notices by itself that time has passed', async () => {
    const { journal, gate, clock, told } = await aGate({ isPatient: true });
    clock.at = 1_800_000_000_000 - 100;
    const passing = gate.pass([step('pair', { quorum: 1, validForMs: 100 })]);
    await until(() => told.length === 1);
    clock.at += 200;
    await until(() => events(journal).length >= 2);
    await gate.take(message(journal, auditor, 'pair'));
    await passing;
    await journal.close();
  });

  test('can be interrupted or cancelled at once', async () => {
    const first = await aGate({ isPatient: true });
    const passing = suspension(first.gate.pass([step('pair')]));
    await until(() => first.told.length === 1);
    first.stop.interrupt();
    expect(await passing).toMatchObject({ event: 'stopped', error: null });
    await first.journal.close();

    const second = await aGate({ isPatient: true });
    const waiting = suspension(second.gate.pass([step('pair')]));
    await until(() => second.told.length === 1);
    second.stop.drain();
    second.gate.wake();
    expect(await waiting).toMatchObject({ event: 'cancel', error: null });
    await second.journal.close();
  });

  test('does not let a cancellation stop its clean-up', async () => {
    const { journal, gate, stop, told } = await aGate({ isPatient: true });
    const passing = gate.pass([step('finally_1', { quorum: 1, block: 'finally' })]);
    await until(() => told.length === 1);
    stop.drain();
    gate.wake();
    await gate.take(message(journal, deputy, 'finally_1'));
    await passing;
    await journal.close();
  });
});

describe('a signature in a journal that somebody has edited', () => {
  const forged = async (change: (entry: Record<string, unknown>) => Record<string, unknown>) => {
    const { journal, gate } = await aGate();
    await suspension(gate.pass([step('pair', { quorum: 1 })]));
    await gate.take(message(journal, auditor, 'pair'));
    const [asked, signed] = approvals(journal);
    if (asked === undefined || signed === undefined) throw new Error('no entries');
    await gate.pass([step('pair', { quorum: 1 })]);
    const other = await aGate();
    await other.journal.append(asked);
    await other.journal.append(change({ ...signed }) as unknown as Entry);
    const records = currentApprovals(readApprovals(other.journal, other.clock.now()));
    await journal.close();
    await other.journal.close();
    return records[0];
  };

  test('counts if it is unchanged', async () => {
    expect(await forged((entry) => entry)).toMatchObject({ state: 'approved', approvers: ['auditor'] });
  });

  test.each<[string, (entry: Record<string, unknown>) => Record<string, unknown>]>([
    ['under another name', (entry) => ({ ...entry, approver: 'custodian' })],
    ['under a name that is not an approver', (entry) => ({ ...entry, approver: 'outsider' })],
    ['for another nonce', (entry) => ({ ...entry, nonce: '00'.repeat(16) })],
    [
      'with other signature bytes',
      (entry) => ({ ...entry, signature: Buffer.from(auditor.sign('something else')).toString('base64') }),
    ],
    ['with another key', (entry) => ({ ...entry, publicKey: Buffer.from(custodian.key.spki).toString('base64') })],
    [
      'with the key of another approver and its hash',
      (entry) => ({
        ...entry,
        publicKey: Buffer.from(custodian.key.spki).toString('base64'),
        keySha256: custodian.key.sha256,
      }),
    ],
    ['with another hash of the key', (entry) => ({ ...entry, keySha256: custodian.key.sha256 })],
    ['without a key', (entry) => ({ ...entry, publicKey: '' })],
    ['without a signature', (entry) => ({ ...entry, signature: '' })],
  ])('does not count if it is stored %s', async (_name, change) => {
    expect(await forged(change)).toMatchObject({ state: 'waiting', approvers: [] });
  });
});
