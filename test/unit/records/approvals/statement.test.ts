import { createHash } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import {
  DEFAULT_VALID_FOR_MS,
  expiryText,
  hasExpired,
  newRequest,
  planStatementText,
  statementSha256,
  statementText,
  subjectOf,
} from '../../../../src/records/approvals/statement.ts';
import { aPlanHead } from '../../../support/journal/report-journal.ts';

const ABOUT = { action: 'cluster.unwrap-key', playbook: 'a-to-b', devices: 'lab', keys: '3 of 4 will move' };
const FACTS = {
  run: '20261122-101530-ab12cd',
  digest: 'ab'.repeat(32),
  approver: 'auditor',
  request: { step: 'pair', nonce: '00ff'.repeat(8), expiresAt: Date.UTC(2026, 10, 23, 10, 15, 30) },
};

describe('the statement that an approver signs', () => {
  test('has exactly these bytes', () => {
    const text = statementText(FACTS);
    expect(text).toBe(
      [
        'keyferry-approval-v1',
        'run: 20261122-101530-ab12cd',
        `step: pair`,
        `plan: ${'ab'.repeat(32)}`,
        'approver: auditor',
        `nonce: ${'00ff'.repeat(8)}`,
        'expires: 2026-11-23T10:15:30Z',
        '',
      ].join('\n'),
    );
    expect(statementSha256(text)).toBe(createHash('sha256').update(Buffer.from(text, 'ascii')).digest('hex'));
  });

  test('describes the action, the devices and the keys in ASCII', () => {
    const text = statementText({ ...FACTS, request: { ...FACTS.request, about: ABOUT } });
    expect(text.startsWith(statementText(FACTS))).toBe(true);
    expect(text).toMatch(/\naction: cluster\.unwrap-key\nplaybook: a-to-b\ndevices: lab\nkeys: 3 of 4 will move\n$/);
    const [device] = aPlanHead().devices;
    const plan = aPlanHead({ devices: device === undefined ? [] : [{ ...device, serial: 'Sé\n1' }] });
    expect(subjectOf({ target: 'cluster', action: 'unwrap-key' }, plan)).toMatchObject({
      action: 'cluster.unwrap-key',
      playbook: 'a-to-b (From A to B)',
      devices: 'lab (serial S\\u{e9}\\u{a}1, simulated)',
      keys: '2 of 2 will move',
    });
  });

  test('says that a run works on files and needs no device', () => {
    const step = { id: 'each_1', do: 'file.commit', summary: 'Commit', device: 'keyferry', effect: 'create' };
    const each = [{ ...step, pointOfNoReturn: false, work: 'commit' as const, establishes: null }];
    const about = subjectOf({ target: 'file', action: 'commit' }, { ...aPlanHead(), each, devices: [] });
    const text = statementText({ ...FACTS, request: { ...FACTS.request, about } });
    expect(text).toContain('\ndevices: none\nkeys: none; files: 2 of 2 will be replaced\n');
  });

  test('changes with each of its facts', () => {
    const { request } = FACTS;
    const texts = [
      FACTS,
      { ...FACTS, run: '20261122-101530-ab12ce' },
      { ...FACTS, digest: 'ac'.repeat(32) },
      { ...FACTS, approver: 'custodian' },
      { ...FACTS, request: { ...request, step: 'wrapper' } },
      { ...FACTS, request: { ...request, nonce: '00fe'.repeat(8) } },
      { ...FACTS, request: { ...request, expiresAt: request.expiresAt + 1000 } },
    ].map(statementText);
    expect(new Set(texts).size).toBe(texts.length);
  });

  test.each(['auditor\nrun: other', 'auditor\r', 'al\u0000ice', 'älice', ''])(
    'refuses the approver name %j',
    (approver) => {
      expect(() => statementText({ ...FACTS, approver })).toThrow('one line of ASCII');
    },
  );
});

describe('an approval request', () => {
  const wish = { generation: 1, step: 'pair', quorum: 2, validForMs: 1500, now: 10_000, about: ABOUT };

  test('expires at a whole second, never earlier than requested', () => {
    const request = newRequest(wish);
    expect(request).toMatchObject({ generation: 1, step: 'pair', quorum: 2, expiresAt: 12_000 });
    expect(expiryText(request.expiresAt)).toBe('1970-01-01T00:00:12Z');
    expect([11_999, 12_000].map((now) => hasExpired(request, now))).toEqual([false, true]);
  });

  test('has a new nonce each time', () => {
    const nonces = Array.from({ length: 50 }, () => newRequest(wish).nonce);
    expect(new Set(nonces).size).toBe(50);
    for (const nonce of nonces) expect(nonce).toMatch(/^[0-9a-f]{32}$/);
  });

  test('is valid for one day by default', () => {
    expect(DEFAULT_VALID_FOR_MS).toBe(86_400_000);
  });
});

test('long statements are folded, and none of their lines looks like a field', () => {
  const trustStatements = [`For 4 keys (a, b, c, …), Operations says: ${'keys: none '.repeat(30)}`];
  const about = subjectOf({ target: 'old', action: 'delete-key' }, aPlanHead({ trustStatements }));
  const request = { step: 'destroy', nonce: '00', expiresAt: 0, about };
  const text = statementText({ run: 'run', digest: '00', approver: 'admin1', request });
  expect(text).toContain('statement:\n- For 4 keys (a, b, c, ...), Operations says:');
  expect(text).not.toMatch(/.{101}/);
  expect(text.match(/^keys:/gm)).toHaveLength(1);
});

test('a request for a whole plan is signed with its stored lines, and an earlier one with its fields', () => {
  const textFor = (about: typeof ABOUT & { lines?: string[] }) =>
    planStatementText('ab', 'admin1', { nonce: '01', expiresAt: 0, about });
  const head = 'keyferry-plan-approval-v1\nplan: ab\napprover: admin1\nnonce: 01\nexpires: 1970-01-01T00:00:00Z\n';
  expect(textFor(ABOUT)).toBe(
    `${head}action: cluster.unwrap-key\nplaybooks: a-to-b\ndevices: lab\nwork: 3 of 4 will move\n`,
  );
  expect(textFor({ ...ABOUT, lines: ['statement:', '- Yes.'] })).toBe(`${head}statement:\n- Yes.\n`);
});
