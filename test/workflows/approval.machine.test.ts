/**
 * Tests all sequences of events for an approval. Only enough different approvers who sign this request in time lead to
 * `granted`.
 */
import { describe, expect, test } from 'vitest';
import { getInitialSnapshot, transition } from 'xstate';
import { getShortestPaths } from 'xstate/graph';
import { type ApprovalMachineEvent, approvalMachine } from '../../src/records/approvals/state.ts';
import type { ApprovalRequest } from '../../src/records/approvals/statement.ts';

const request = (nonce: string, quorum = 2): ApprovalRequest => ({
  generation: 1,
  step: 'pair',
  quorum,
  nonce,
  expiresAt: 1_000,
});
const asked = (nonce: string, quorum = 2): ApprovalMachineEvent => ({
  type: 'requested',
  request: request(nonce, quorum),
});
const signed = (approver: string, nonce: string, keySha256 = `key of ${approver}`): ApprovalMachineEvent => ({
  type: 'signed',
  nonce,
  approver,
  keySha256,
});
const granted = (nonce: string): ApprovalMachineEvent => ({ type: 'granted', nonce });
const expired: ApprovalMachineEvent = { type: 'expired' };

function reached(...events: readonly ApprovalMachineEvent[]) {
  let snapshot = getInitialSnapshot(approvalMachine);
  for (const event of events) [snapshot] = transition(approvalMachine, snapshot, event);
  return { state: snapshot.value, approvers: snapshot.context.approvers, earlier: snapshot.context.earlier.length };
}

describe('the approval of a step', () => {
  test.each([1, 2, 3])('needs exactly %i approvers', (quorum) => {
    const all = ['auditor', 'custodian', 'deputy'].slice(0, quorum).map((name) => signed(name, 'n1'));
    expect(reached(asked('n1', quorum), ...all.slice(1)).state).toBe('waiting');
    expect(reached(asked('n1', quorum), ...all).state).toBe('approved');
    expect(reached(asked('n1', quorum), ...all, granted('n1')).state).toBe('granted');
  });

  test('counts nobody twice, neither by name nor by key', () => {
    const auditor = signed('auditor', 'n1');
    expect(reached(asked('n1'), auditor, auditor)).toMatchObject({ state: 'waiting', approvers: ['auditor'] });
    const twin = signed('custodian', 'n1', 'key of auditor');
    expect(reached(asked('n1'), auditor, twin)).toMatchObject({ state: 'waiting', approvers: ['auditor'] });
    const other = signed('auditor', 'n1', 'another key');
    expect(reached(asked('n1'), auditor, other)).toMatchObject({ state: 'waiting', approvers: ['auditor'] });
  });

  test('counts only signatures of this request', () => {
    expect(reached(asked('n2'), signed('auditor', 'n1'), signed('custodian', 'n1'))).toMatchObject({
      state: 'waiting',
      approvers: [],
    });
    expect(reached(signed('auditor', 'n1'))).toMatchObject({ state: 'unrequested', approvers: [] });
  });

  test('starts again with a new request, from every state', () => {
    const two = [signed('auditor', 'n1'), signed('custodian', 'n1')];
    for (const before of [[], two.slice(1), two, [...two, expired], [expired]])
      expect(reached(asked('n1'), ...before, asked('n2'))).toEqual({ state: 'waiting', approvers: [], earlier: 1 });
  });

  test('is not granted with too few signatures, after it has expired, or by the grant of another request', () => {
    const [auditor, custodian] = [signed('auditor', 'n1'), signed('custodian', 'n1')];
    expect(reached(asked('n1'), granted('n1')).state).toBe('waiting');
    expect(reached(asked('n1'), auditor, granted('n1')).state).toBe('waiting');
    expect(reached(asked('n1'), auditor, custodian, expired, granted('n1')).state).toBe('expired');
    expect(reached(asked('n1'), auditor, custodian, granted('n2')).state).toBe('approved');
    expect(reached(asked('n1'), expired, auditor, custodian).state).toBe('expired');
  });

  test('stays granted', () => {
    const whole = [asked('n1'), signed('auditor', 'n1'), signed('custodian', 'n1'), granted('n1')];
    for (const more of [expired, asked('n2'), signed('deputy', 'n1')])
      expect(reached(...whole, more).state).toBe('granted');
  });

  test('is granted only after two approvers have signed the same request, on every path of events', () => {
    const events = [
      ...['n1', 'n2'].flatMap((nonce) => [
        asked(nonce),
        granted(nonce),
        signed('auditor', nonce),
        signed('custodian', nonce),
      ]),
      signed('twin', 'n1', 'key of auditor'),
      expired,
    ];
    const paths = getShortestPaths(approvalMachine, {
      events,
      // Without the requests that were replaced there are as many states as there are ways to be asked and signed.
      serializeState: ({ value, context }) => JSON.stringify([value, context.request?.nonce, context.approvers]),
      limit: 10_000,
    });
    const states = new Set(paths.map(({ state }) => String(state.value)));
    expect([...states].sort()).toEqual(['approved', 'expired', 'granted', 'unrequested', 'waiting']);
    const ends = paths.filter(({ state }) => state.value === 'granted');
    expect(ends.length).toBeGreaterThanOrEqual(2);
    for (const { state, steps } of ends) {
      const nonce = state.context.request?.nonce;
      const lastAsked = steps.findLastIndex(({ event }) => event.type === 'requested');
      const since = steps.slice(lastAsked + 1).map(({ event }) => event as ApprovalMachineEvent);
      const keys = since.flatMap((event) =>
        event.type === 'signed' && event.nonce === nonce ? [event.keySha256] : [],
      );
      expect(new Set(keys).size).toBe(2);
      expect(since.at(-1)).toEqual(granted(String(nonce)));
    }
  });
});
