import { afterAll, describe, expect, test } from 'vitest';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import {
  type AcceptOptions,
  acceptSignature,
  type SubmittedSignature,
} from '../../../../src/records/approvals/signature.ts';
import {
  type ApprovalRecord,
  type ApprovalRequest,
  newRequest,
  statementSha256,
  statementText,
} from '../../../../src/records/approvals/statement.ts';
import { type Person, people } from '../../../support/migration/approval-people.ts';

const { person, remove } = people();
afterAll(remove);

const NOW = 1_000_000;
const [auditor, custodian, deputy, outsider] = [
  person('auditor'),
  person('custodian', 'p-256'),
  person('deputy', 'p-256'),
  person('outsider', 'p-256'),
];
const RUN = '20261122-101530-ab12cd';
const ground = {
  run: RUN,
  digest: 'cd'.repeat(32),
  approvers: { auditor: auditor.key.sha256, custodian: custodian.key.sha256, deputy: deputy.key.sha256 },
};

const ABOUT = { action: 'cluster.unwrap-key', playbook: 'a-to-b', devices: 'lab', keys: '3 of 4 will move' };
const request = (step = 'pair', validForMs = 60_000, generation = 1): ApprovalRequest =>
  newRequest({ generation, step, quorum: 2, validForMs, now: NOW, about: ABOUT });
const record = (more: Partial<ApprovalRecord> & { readonly request: ApprovalRequest }): ApprovalRecord => ({
  state: 'waiting',
  approvers: [],
  earlier: [],
  ...more,
});

const textFor = (who: Person, what: ApprovalRequest, other: Partial<typeof ground> = {}): string =>
  statementText({ ...ground, ...other, approver: who.name, request: what });
const signed = (who: Person, what: ApprovalRequest, other: Partial<typeof ground> = {}): SubmittedSignature => ({
  approver: who.name,
  key: who.key,
  signature: who.sign(textFor(who, what, other)),
});
const options = (records: readonly ApprovalRecord[], more: Partial<AcceptOptions> = {}): AcceptOptions => ({
  ground,
  records,
  generation: 1,
  now: NOW,
  others: new Map([auditor, custodian, deputy].map(({ name, key }) => [name, key])),
  ...more,
});

function refusal(handed: SubmittedSignature, given: AcceptOptions): KeyferryError {
  try {
    acceptSignature(handed, given);
  } catch (error) {
    if (!(error instanceof KeyferryError)) throw error;
    expect(error).toMatchObject({ code: 'approval-refused', exitCode: 2, outcome: 'not-applied' });
    expect(error.message).toContain('Nothing was recorded.');
    expect(error.hint.length).toBeGreaterThan(10);
    return error;
  }
  throw new Error('it was admitted');
}

describe('an accepted signature', () => {
  test.each([auditor, custodian])('belongs to an open request and comes from the pinned key: $name', (who) => {
    const [first, second] = [record({ request: request('pair') }), record({ request: request('wrapper') })];
    const admitted = acceptSignature(signed(who, second.request), options([first, second]));
    expect(admitted.record).toBe(second);
    expect(admitted.statementSha256).toBe(statementSha256(textFor(who, second.request)));
  });

  test('can be checked without the keys of the other approvers', () => {
    const open = record({ request: request(), approvers: ['custodian'] });
    const { others: _, ...without } = options([open]);
    expect(acceptSignature(signed(auditor, open.request), without).record).toBe(open);
  });
});

describe('acceptSignature refuses a signature', () => {
  const open = record({ request: request() });

  test('if the approver has already approved the step', () => {
    const once = record({ request: open.request, approvers: ['auditor'] });
    expect(refusal(signed(auditor, open.request), options([once])).message).toContain(
      'auditor has already approved step pair, and each approver counts once',
    );
  });

  test('if the request has expired', () => {
    const late = options([open], { now: open.request.expiresAt });
    const error = refusal(signed(auditor, open.request), late);
    expect(error.message).toContain('the request for step pair expired at 1970-01-01T');
    expect(error.hint).toContain(`keyferry approval-request ${RUN}`);
    expect(refusal(signed(auditor, open.request), options([{ ...open, state: 'expired' }])).message).toContain(
      'expired',
    );
  });

  test('for an expired request that a new one has replaced', () => {
    const old = request('pair', -5_000);
    const renewed = record({ request: request(), earlier: [old] });
    const error = refusal(signed(auditor, old), options([renewed]));
    expect(error.message).toMatch(/request for step pair that expired at .* and was replaced/);
    expect(error.hint).toContain('approval-request');
  });

  test('for a request of an earlier generation', () => {
    const records = [
      record({ request: request('pair', 60_000, 1), state: 'granted' }),
      record({ request: request('pair', 60_000, 2) }),
    ];
    const first = records[0]?.request ?? request();
    expect(refusal(signed(auditor, first), options(records, { generation: 2 })).message).toContain(
      'is over and was replaced',
    );
  });

  test('for a step that has begun or has all its approvals', () => {
    expect(refusal(signed(deputy, open.request), options([{ ...open, state: 'granted' }])).message).toContain(
      'has begun',
    );
    const enough = { ...open, state: 'approved' as const, approvers: ['auditor', 'custodian'] };
    expect(refusal(signed(deputy, open.request), options([enough])).message).toContain(
      'already has all of its 2 approvals',
    );
  });

  test.each([
    ['another run', { run: '20261122-101530-ffffff' }],
    ['another plan', { digest: 'ce'.repeat(32) }],
  ])('for %s', (_name, other) => {
    expect(refusal(signed(auditor, open.request, other), options([open])).message).toContain(
      'it matches no request to auditor in this run',
    );
  });

  test('for another step, nonce or expiry time', () => {
    for (const change of [
      { step: 'wrapper' },
      { nonce: 'ff'.repeat(16) },
      { expiresAt: open.request.expiresAt + 1000 },
    ])
      refusal(signed(auditor, { ...open.request, ...change }), options([open]));
  });

  test('that was altered or is empty', () => {
    const good = signed(auditor, open.request);
    const altered = {
      ...good,
      signature: Uint8Array.from(good.signature, (byte, at) => (at === 40 ? byte ^ 4 : byte)),
    };
    expect(refusal(altered, options([open])).message).toContain(
      'was altered, or the signature belongs to another run or key',
    );
    refusal({ ...good, signature: new Uint8Array(0) }, options([open]));
  });

  test('over the statement for another approver', () => {
    const handed = { ...signed(auditor, open.request), signature: auditor.sign(textFor(custodian, open.request)) };
    expect(refusal(handed, options([open])).message).toContain('the request to custodian');
  });

  test('that another approver created', () => {
    const own = { ...signed(auditor, open.request), signature: custodian.sign(textFor(custodian, open.request)) };
    expect(refusal(own, options([open])).message).toContain('it is the signature of custodian, not of auditor');
    const forAuditor = { ...own, signature: custodian.sign(textFor(auditor, open.request)) };
    expect(refusal(forAuditor, options([open])).message).toContain(
      'made with the key of custodian, not with that of auditor',
    );
  });

  test('by a person who is not an approver in the plan', () => {
    const error = refusal(signed(outsider, open.request), options([open]));
    expect(error.message).toContain('the plan has no approver outsider');
    expect(error.hint).toContain('auditor, custodian, deputy');
    refusal({ ...signed(outsider, open.request), approver: '__proto__' }, options([open]));
  });

  test('if the key of the approver differs from the pinned key', () => {
    const swapped = { ...signed(outsider, open.request), approver: 'auditor' };
    const error = refusal(swapped, options([open]));
    expect(error.message).toContain(`the public key of auditor in the devices file (SHA-256 ${outsider.key.sha256})`);
    expect(error.message).toContain(auditor.key.sha256);
  });

  test('by a key that cannot sign approvals, even if it is pinned', () => {
    const short = person('short', 'rsa-1024');
    const pinned = { ...ground, approvers: { ...ground.approvers, short: short.key.sha256 } };
    expect(refusal(signed(short, open.request), options([open], { ground: pinned })).message).toContain('1024 bits');
  });

  test('if the run has not requested any approval', () => {
    expect(refusal(signed(auditor, open.request), options([])).message).toContain(
      `run ${RUN} has not requested any approval`,
    );
  });
});
