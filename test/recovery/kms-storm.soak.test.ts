/**
 * Moves keys into a KMS that throttles, returns outdated data and loses replies, while keyferry is killed again and
 * again. There must still be exactly one KMS key for each key. Fixed seeds decide the times and faults, so a failing
 * sequence can be repeated.
 *
 * CI has this kind of test in kms-foreign.long.test.ts and crashes.long.test.ts.
 */

import { describe, expect, it } from 'vitest';
import type { Counts } from '../../src/records/journal/journal.ts';
import type { KmsFault } from '../../src/simulators/kms/faults.ts';
import { type CallClock, systemClock } from '../../src/workflows/clock.ts';
import { lastJson, startCli } from '../support/cli/built-cli.ts';
import { runCli } from '../support/cli/cli-in-process.ts';
import { runKilling } from '../support/cli/killed-runs.ts';
import { keysOn } from '../support/engine/engine-fixture.ts';
import { changed, journalOf } from '../support/engine/engine-harness.ts';
import { writeKmsDevices, writeKmsPlaybook } from '../support/kms/kms-route-files.ts';
import { kmsPlaybook, newKmsFixture } from '../support/kms/kms-route-fixture.ts';
import { expectInKms, expectKmsMigrated, keysInKms, printOfSource } from '../support/kms/kms-route-oracle.ts';
import { resumeKmsRoute, runKmsRoute } from '../support/kms/kms-route-runs.ts';
import { sized, soakTest } from '../support/runner/sizes.ts';

const MANY = sized(32, 200);

const CHANGING = ['CreateKey', 'ImportKeyMaterial', 'CreateAlias', 'UpdateAlias', 'ScheduleKeyDeletion'] as const;

/** The SDK itself repeats failed reads, and this takes time. So reads rarely fail here. */
const STORM: readonly KmsFault[] = [
  { operation: '*', kind: 'throttle', every: 97 },
  { operation: '*', kind: 'throttle', probability: 0.005 },
  { operation: '*', kind: 'internal-error', probability: 0.005 },
  { operation: 'GetParametersForImport', kind: 'throttle', probability: 0.2 },
  ...CHANGING.flatMap((operation): KmsFault[] => [
    { operation, kind: 'throttle', probability: 0.1 },
    { operation, kind: 'lose-reply', probability: 0.15 },
    { operation, kind: 'drop-before', probability: 0.05 },
    { operation, kind: 'stale', probability: 0.5, reads: 3, isFlipping: true },
  ]),
];

/** A clock that shortens the delays before a retry. */
const hurried: CallClock = { ...systemClock(), sleep: (ms) => systemClock().sleep(ms / 20) };

/** Shortens the delays for runs from the command line. */
const hurry = (text: string): string =>
  changed(text, /^(?: {2}- | {4})do: account\..*$/gm, '$&\n    retry: { attempts: 12, backoff: fixed, delay: 40ms }');

describe('proofs whose replies are lost', () => {
  it('are repeated, each time with new import parameters', async () => {
    const fixture = await newKmsFixture('classic-to-kms', { aes: 1 });
    const before = keysOn(fixture, fixture.source);
    // 1: the import, 2: random bytes, 3: the proof, 4: the same again, with a token that 3 has used up, 5: with another
    // …
    const faults = [3, 5, 7, 9, 11].map(
      (nth): KmsFault => ({ operation: 'ImportKeyMaterial', kind: 'lose-reply', nth }),
    );
    const result = await runKmsRoute(fixture, { account: { faults: { faults } }, clock: hurried });
    await expectKmsMigrated(fixture, before, result);
    const { entries } = await journalOf(fixture, result.run);
    const unknown = entries.filter(({ entry }) => entry.kind === 'outcome' && entry.result === 'unknown');
    expect(unknown).toHaveLength(5);
  });
});

describe.each([
  ['classic-to-kms', { aes: 12 }, { aes: MANY }],
  [
    'cloudhsm-to-kms',
    { aes: 6, pairs: ['rsa', 'P-256', 'P-384'] },
    { aes: MANY - 4, pairs: ['rsa', 'P-256', 'P-384', 'P-521'] },
  ],
] as const)('%s in a storm', (route, few, many) => {
  it.each(sized([1], [1, 2]))('moves every key once (seed %i)', async (seed) => {
    const fixture = await newKmsFixture(route, few);
    const before = keysOn(fixture, fixture.source);
    const account = { faults: { seed, faults: STORM }, settleReads: 5 };
    const result = await runKmsRoute(fixture, { account, clock: hurried });
    await expectKmsMigrated(fixture, before, result);
    const { entries } = await journalOf(fixture, result.run);
    const unknown = entries.filter(({ entry }) => entry.kind === 'outcome' && entry.result === 'unknown');
    expect(unknown.length).toBeGreaterThan(0);
  });

  const define = route === 'cloudhsm-to-kms' ? it : soakTest;
  define('moves many keys once, although the run is killed again and again', async () => {
    const fixture = await newKmsFixture(route, many);
    const before = keysOn(fixture, fixture.source);
    writeKmsDevices(fixture, { faults: STORM, seed: 20261122 });
    writeKmsPlaybook(fixture, hurry);
    const run = ['run', 'playbook.yaml', '--yes'];
    const status = await runKilling({
      cwd: fixture.dir,
      run,
      home: 'home',
      concurrency: 32,
      kills: sized(2, 5),
      seed: 20261122,
    });
    expect(status).toMatchObject({
      state: 'done',
      summary: { total: MANY, migrated: MANY, failed: 0, pending: 0, needsAttention: 0 },
      leftovers: [],
    });
    await expectInKms(fixture, before);
    expect((await journalOf(fixture, String(status.run))).open).toBe(0);
  });
});

describe('a run that was killed and never resumed', () => {
  it('is finished from another state directory: each key has one KMS key with its alias', async () => {
    const fixture = await newKmsFixture('classic-to-kms', { aes: MANY });
    const before = keysOn(fixture, fixture.source);
    writeKmsDevices(fixture);
    writeKmsPlaybook(fixture);
    const at = { cwd: fixture.dir };
    // At the 26th import, that key has no alias yet, and its wrapping key is still on the source.
    const signals = [{ signal: 'SIGKILL', kind: 'intent', action: 'import-key-material', nth: 26 }] as const;
    const killed = startCli(['run', 'playbook.yaml', '--yes', '--json', '--home', 'home'], { ...at, signals });
    expect(await killed.result).toMatchObject({ signal: 'SIGKILL' });
    const begun = (await keysInKms(fixture.state('account'))).filter(({ aliases }) => aliases.length === 0);
    const strays = keysOn(fixture, fixture.source).filter((key) => key.class === 'public');
    expect([begun.length > 0, strays.length > 0]).toEqual([true, true]);

    const second = await runCli(['run', 'playbook.yaml', '--yes', '--json', '--home', 'another'], at);
    expect(second.code, second.stderr).toBe(0);
    const { summary, leftovers } = lastJson(second) as { summary: Counts; leftovers: readonly { object: string }[] };
    expect(summary).toMatchObject({ total: MANY, failed: 0, pending: 0, needsAttention: 0 });
    expect(leftovers).toHaveLength(strays.length);
    for (const { object } of leftovers) expect(object).toContain('kms-import');
    const found = await keysInKms(fixture.state('account'));
    expect(found.map(({ state, aliases }) => `${state} ${aliases.length}`)).toEqual(Array(MANY).fill('Enabled 1'));
    expect(found.map(({ print }) => print).sort()).toEqual(before.map(printOfSource).sort());

    // The second run has also proved the keys that the first one had finished. A third directory knows of no proof.
    const planIn = async (home: string) =>
      lastJson(await runCli(['plan', 'playbook.yaml', '--json', '--home', home], at)).summary;
    expect(await planIn('another')).toMatchObject({ total: MANY, duplicate: MANY });
    expect(await planIn('third')).toMatchObject({ total: MANY, move: MANY });
  });
});

describe('keys that fail', () => {
  it('leave a KMS key without an alias that is scheduled for deletion, and a retry moves them', async () => {
    const fixture = await newKmsFixture('classic-to-kms', { aes: 12 });
    const before = keysOn(fixture, fixture.source);
    const playbook = kmsPlaybook(fixture.route, (text) => changed(text, /^ {2}stop-when:.*\n/m, ''));
    const denied: KmsFault = { operation: 'ImportKeyMaterial', kind: 'access-denied', every: 7 };
    const account = { faults: { seed: 5, faults: [denied, ...STORM] }, settleReads: 5 };
    const result = await runKmsRoute(fixture, { account, clock: hurried, playbook });
    expect(result).toMatchObject({ state: 'done', exitCode: 1, leftovers: [] });
    const { failed, migrated } = result.counts;
    expect([failed > 0, migrated > 0, failed + migrated]).toEqual([true, true, 12]);

    const found = await keysInKms(fixture.state('account'));
    const doomed = found.filter(({ state }) => state === 'PendingDeletion');
    expect(found.filter(({ state }) => state === 'Enabled')).toHaveLength(migrated);
    expect(found).toHaveLength(12);
    expect(doomed.flatMap(({ aliases }) => aliases)).toEqual([]);

    const retried = await resumeKmsRoute(fixture, result.run, { mode: 'retry' });
    expect(retried).toMatchObject({ state: 'done', exitCode: 0, leftovers: [], counts: { migrated: 12, failed: 0 } });
    const after = await keysInKms(fixture.state('account'));
    expect(after.filter(({ state }) => state === 'Enabled')).toHaveLength(12);
    expect(after.filter(({ state }) => state === 'PendingDeletion')).toEqual(doomed);
    expect(after).toHaveLength(12 + doomed.length);
    expect(keysOn(fixture, fixture.source)).toHaveLength(before.length);
  });
});
