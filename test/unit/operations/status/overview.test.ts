import { expect, test } from 'vitest';
import { canSwitchOffKeys } from '../../../../src/device/migration-abilities.ts';
import { loadAdapters } from '../../../../src/operations/project/registry.ts';
import { type Overview, overviewOf } from '../../../../src/operations/status/overview.ts';
import type { RecordedRun } from '../../../../src/records/ledger/run-facts.ts';
import {
  arrived,
  aStepLine,
  ledgerAfter,
  recordedRun,
  SOURCE,
  stored,
  TARGET,
} from '../../../support/journal/ledger-runs.ts';
import { aRecord } from '../../../support/journal/report-journal.ts';

const after = async (...runs: readonly RecordedRun[]): Promise<Overview> =>
  overviewOf({ ledger: await ledgerAfter(...runs), records: [], unreadable: [] });

const key = (label: string) => aRecord(label, { exportable: !label.startsWith('fixed') });
const placesOf = ({ counts }: Overview) => Object.fromEntries(Object.entries(counts).filter(([, many]) => many > 0));

test('every key counts for one place', async () => {
  const skipped = ['fixed-1', 'fixed-2', 'd'].map((label) => stored(key(label), 'skipped'));
  const overview = await after(
    recordedRun(1, 'copy', [arrived(key('a')), arrived(key('b')), stored(key('c'), 'failed'), ...skipped]),
    recordedRun(2, 'package', [stored(key('d'), 'migrated')], { devices: [SOURCE] }),
    recordedRun(3, 'successor', [arrived(key('fixed-1'), 'replaced')]),
    recordedRun(4, 'encryption-off', [stored(key('a'), 'migrated')]),
    recordedRun(5, 'destroyed', [stored(key('b'), 'migrated')]),
  );
  expect(placesOf(overview)).toEqual({
    retired: 1,
    destroyed: 1,
    needsAttention: 1,
    openData: 1,
    cannotLeave: 1,
    packed: 1,
  });
  expect(overview.sentence).toBe(
    '2 of 6 keys are on the target. 1 has a successor there. Data may still need 1 old key. 1 old key no longer encrypts (step 1 of 3). 1 old key was destroyed.',
  );
  expect(overview.concerns.flatMap(({ keys }) => keys).sort()).toEqual(['c', 'd', 'fixed-1', 'fixed-2']);
});

test('after step 2, the overview names the day on which the waiting time ends', async () => {
  const at = Date.parse('2026-12-01T12:00:00Z');
  const { sentence, next } = await after(
    recordedRun(1, 'copy', [arrived(key('a'))]),
    recordedRun(2, 'decryption-off', [stored(key('a'), 'migrated', { at })], { inputs: { elsewhere: 'nothing' } }),
  );
  expect(sentence).toContain('1 old key is unused (step 2 of 3), and its 30 days of waiting end on 2026-12-31.');
  expect(next).toBe('plan retire-keys-3-destroy -i prefix= -i elsewhere=nothing');
});

test('a key that went to several devices counts once', async () => {
  const to = (serial: string) => ({ devices: [SOURCE, { ...TARGET, serial }] });
  const overview = await after(
    recordedRun(
      1,
      'copy',
      ['a', 'b', 'c'].map((label) => arrived(key(label), 'migrated', 'S2')),
      to('S2'),
    ),
    recordedRun(
      2,
      'copy',
      [arrived(key('a'), 'migrated', 'S3'), stored(key('b'), 'failed'), stored(key('c'), 'skipped')],
      to('S3'),
    ),
  );
  expect(overview).toMatchObject({ total: 3, counts: { moved: 2, needsAttention: 1 } });
  expect(overview.sentence).toBe('2 of 3 keys are on the target.');
});

test('keys that no run has selected belong to the total, and need attention', async () => {
  const inventory = { serial: 'S1', keys: 5 };
  const { concerns, sentence, next, knowledge } = await after(
    recordedRun(1, 'copy', [arrived(key('a'))], { inventory }),
  );
  // Somebody may have left them out on purpose, so the keys that have moved come first.
  expect(next).toBe('verify r-1');
  expect(sentence).toBe('1 of 5 keys is on the target.');
  expect(concerns).toMatchObject([
    { text: 'No run has processed 4 other keys on source.', command: 'survey source --to target' },
  ]);
  expect(knowledge.at(-1)).toBe('Only a check says whether source can go: keyferry check source target');
});

test('a successor needs attention until it has its certificate, and a signing key has no data', async () => {
  const pair = aRecord('codesign', { class: 'private', attributes: { sign: true } });
  const signing = { ...pair, locator: { ...pair.locator, class: 'private' } } as const;
  const each = [aStepLine('successor'), aStepLine('certificate-request')];
  const overview = await after(recordedRun(1, null, [arrived(signing, 'replaced')], { each }));
  expect(placesOf(overview)).toEqual({ uncertified: 1 });
  expect(overview.next).toBe("run store-certificates -i 'files=certificates/*.pem'");
});

test.each([
  ['no certificate', { isCertified: false }, 'openTrust'],
  ['a CA certificate or a self-signed one', { isCertified: true, isTrustAnchor: true }, 'openTrust'],
  ['a certificate from a CA', { isCertified: true }, 'replaced'],
])('the overview foresees whether a replaced signing key with %s needs a statement', async (_has, seen, place) => {
  const pair = aRecord('codesign', { class: 'private', attributes: { sign: true } });
  const signing = { ...pair, locator: { ...pair.locator, class: 'private' } } as const;
  const ledger = await ledgerAfter(recordedRun(1, 'successor', [arrived(signing, 'replaced')]));
  Object.assign(ledger.find(signing) ?? {}, seen);
  expect(placesOf(overviewOf({ ledger, records: [], unreadable: [] }))).toEqual({ [place]: 1 });
});

test('a key that a service may need again keeps its device', async () => {
  const { concerns } = await after(recordedRun(1, 'service-copy', [arrived(key('a'))]));
  expect(concerns).toMatchObject([{ keys: ['a'], text: expect.stringContaining('Keep source until another HSM') }]);
});

test('names of devices and inputs are quoted in the next command', async () => {
  const plan = { devices: [{ ...SOURCE, name: "Operations's HSM" }, TARGET], inputs: { prefix: 'a b' } };
  const { next } = await after(recordedRun(1, 'copy', [stored(key('fixed-1'), 'skipped')], plan));
  expect(next).toBe("run replace-keys --device 'source=Operations'\\''s HSM' -i 'prefix=a b'");
});

test('the overview knows between which devices keys can be retired', async () => {
  const adapters = Object.entries(await loadAdapters(() => true));
  const names = adapters.flatMap(([name, spec]) => (name === 'pkcs11' || spec.extends === 'pkcs11' ? [name] : []));
  expect(adapters.map(([name]) => name).filter((adapter) => canSwitchOffKeys({ adapter }))).toEqual(names);
});

test('a finding whose task has no playbook is named with its reason, and becomes no next command', async () => {
  const ledger = await ledgerAfter(recordedRun(1, 'copy', [arrived(key('a'))]));
  Object.assign(ledger.find(key('a')) ?? {}, { objection: { at: 0, finding: 'in-use', reason: 'it has signed' } });
  expect(overviewOf({ ledger, records: [], unreadable: [] }).concerns).toMatchObject([
    { keys: ['a'], command: null, text: expect.stringMatching(/^"source" is still needed .* about a: it has signed/) },
  ]);
});
