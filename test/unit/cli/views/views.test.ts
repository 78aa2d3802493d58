import { describe, expect, test } from 'vitest';
import { laidOut } from '../../../../src/cli/terminal/display-width.ts';
import type { Screen } from '../../../../src/cli/terminal/screen.ts';
import { createStyles } from '../../../../src/cli/terminal/styles.ts';
import { showKeys } from '../../../../src/cli/views/keys-view.ts';
import { printPlan } from '../../../../src/cli/views/plan-view.ts';
import { showFinishedRun } from '../../../../src/cli/views/run-view.ts';
import { showVerified } from '../../../../src/cli/views/verify-view.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../../../src/primitives/keys/key-record.ts';
import type { PlanHead, PlanItem, PlanStepLine } from '../../../../src/records/plans/model.ts';
import type { VerifiedItem } from '../../../../src/workflows/checks/verify-run.ts';
import type { RunResult } from '../../../../src/workflows/engine.ts';
import { planItem } from '../../../support/journal/journal-fixtures.ts';
import { aPlanHead, aPlanItem, aRecord } from '../../../support/journal/report-journal.ts';
import { type MadePlan, planned } from '../../../support/playbooks/plan-making.ts';

function aScreen(width: number | null = null): {
  readonly screen: Screen;
  readonly out: () => string;
  readonly err: () => string;
} {
  let out = '';
  let err = '';
  const styles = createStyles(false);
  const screen: Screen = {
    result: async (text) => {
      out += `${laidOut(text, width)}\n`;
    },
    json: async (value) => {
      out += `${JSON.stringify(value)}\n`;
    },
    text: async (part) => {
      out += part;
    },
    note: async (line) => {
      err += `${line}\n`;
    },
    next: async (command) => {
      out += `  Next: keyferry ${command} -d lab.yaml\n`;
    },
    styles,
    withOptions: (text) => text,
    noteStyles: styles,
    width,
  };
  return { screen, out: () => out, err: () => err };
}

async function* stream<T>(...values: readonly T[]): AsyncIterable<T> {
  yield* values;
}

describe('a plan as text', () => {
  async function show(
    head: Partial<PlanHead>,
    items: readonly PlanItem[],
    { allItems = false, width = null }: { readonly allItems?: boolean; readonly width?: number | null } = {},
  ): Promise<string> {
    const { screen, out } = aScreen(width);
    await printPlan(screen, { head: aPlanHead(head), items }, { json: false, items: allItems, verbose: true });
    return out();
  }

  /** 3 of 3,000 keys move. */
  const few = Array.from({ length: 3_000 }, (_, index) => {
    const label = `payments-aes-${String(index).padStart(4, '0')}`;
    const record = aRecord(label, { id: index.toString(16).padStart(32, '0') });
    if (index % 1_000 === 7) return aPlanItem(index, record);
    return index < 36
      ? aPlanItem(index, record, { action: 'skip', reason: 'not extractable' })
      : aPlanItem(index, record, { action: 'duplicate', reason: `already on cluster as secret key "${label}"` });
  });
  const deletion = { do: 'source.delete-key', summary: 'Destroy a key on the device', effect: 'destroy' } as const;
  const temporary: PlanStepLine = {
    ...deletion,
    id: 'finally_1',
    device: 'source',
    establishes: null,
    pointOfNoReturn: true,
    object: 'key of step wrapper',
    deletes: 'temporary',
  };
  const fewHead: Partial<PlanHead> = {
    title: 'Move exportable symmetric keys from CloudHSM Classic to CloudHSM under RSA-OAEP',
    document: {
      playbook: { inputs: { extractable: { description: 'with false, the keys can never be exported again' } } },
    },
    inputs: { extractable: false },
    finally: [temporary],
    warnings: [
      'the playbook leaves out 5 of 3005 keys on lab; 2 keys have a matching label, but their class is not secret',
    ],
    summary: { total: 3_000, move: 3, skip: 35, block: 0, duplicate: 2_962 },
  };

  test('with 3 moving keys among 3,000 lists only these 3, and fits into 80 columns', async () => {
    expect(await show(fewHead, few, { width: 80 })).toMatchInlineSnapshot(`
      "Plan: Move exportable symmetric keys from CloudHSM Classic to CloudHSM under
          RSA-OAEP (a-to-b)
      Digest abababababababababababababababababababababababababababababababab

        source → lab  x (simulated driver), token "token", serial S1  SIMULATED

      Inputs:
        extractable: false  with false, the keys can never be exported again

      At the end:
        source.delete-key  Destroy a key on the device: key of step wrapper
            (temporary)

      Notes
        - the playbook leaves out 5 of 3005 keys on lab; 2 keys have a matching label,
          but their class is not secret

      Keys that will move:
      LABEL              ID                                TYPE     KCV
      payments-aes-0007  00000000000000000000000000000007  aes-256  a1b2c3
      payments-aes-1007  000000000000000000000000000003ef  aes-256  a1b2c3
      payments-aes-2007  000000000000000000000000000007d7  aes-256  a1b2c3

        skip  2,962 keys  payments-aes-0036, …
            for example payments-aes-0036: already on cluster as secret key
            "payments-aes-0036" (--items has all reasons)
        skip     35 keys  payments-aes-0000, payments-aes-0001, payments-aes-0002, …
            not extractable

      The source keys stay where they are.
      3 of 3,000 keys will move, in about 1 s.
      "
    `);
  });

  test('with 3 moving keys among 3,000 lists only these 3, and fits into 120 columns', async () => {
    expect(await show(fewHead, few, { width: 120 })).toMatchInlineSnapshot(`
      "Plan: Move exportable symmetric keys from CloudHSM Classic to CloudHSM under RSA-OAEP (a-to-b)
      Digest abababababababababababababababababababababababababababababababab

        source → lab  x (simulated driver), token "token", serial S1  SIMULATED

      Inputs:
        extractable: false  with false, the keys can never be exported again

      At the end:
        source.delete-key  Destroy a key on the device: key of step wrapper (temporary)

      Notes
        - the playbook leaves out 5 of 3005 keys on lab; 2 keys have a matching label, but their class is not secret

      Keys that will move:
      LABEL              ID                                TYPE     KCV
      payments-aes-0007  00000000000000000000000000000007  aes-256  a1b2c3
      payments-aes-1007  000000000000000000000000000003ef  aes-256  a1b2c3
      payments-aes-2007  000000000000000000000000000007d7  aes-256  a1b2c3

        skip  2,962 keys  payments-aes-0036, …
            for example payments-aes-0036: already on cluster as secret key "payments-aes-0036" (--items has all reasons)
        skip     35 keys  payments-aes-0000, payments-aes-0001, payments-aes-0002, …  not extractable

      The source keys stay where they are.
      3 of 3,000 keys will move, in about 1 s.
      "
    `);
  });

  test('says that source keys are deleted, but only if that is certain', async () => {
    const gone = { ...temporary, id: 'gone', object: 'the source key itself', deletes: 'source' } as const;
    const text = await show({ ...fewHead, afterEach: [gone] }, few);
    expect(text).toContain('Step gone deletes source keys.');
    expect(text).toMatch(/the source key itself \(cannot be undone\)/);
    const unclear = await show({ ...fewHead, afterEach: [{ ...gone, deletes: 'other' }] }, few);
    expect(unclear).not.toMatch(/source keys/);
  });

  test('warns of simulated devices, plaintext, blocks and steps that cannot be undone', async () => {
    const step = {
      id: 'x',
      do: 'source.delete-key',
      summary: 'Destroy',
      device: 'source',
      effect: 'destroy',
      pointOfNoReturn: true,
    };
    const text = await show(
      {
        exposesPlaintext: true,
        blocks: ['no common mechanism'],
        finally: [{ ...step, establishes: null }],
        fingerprinted: false,
      },
      [],
    );
    expect(text).toMatch(/keys would move if the plan were not blocked\.$/m);
    expect(text).toContain('source → lab');
    expect(text).toContain('SIMULATED');
    expect(text).toContain('--allow-plaintext');
    expect(text).toContain('Blocked: no common mechanism');
    expect(text).toContain('(cannot be undone)');
    expect(text).toContain('This plan has no fingerprints');
  });

  test('lists blocked keys first, and counts the keys that are not shown', async () => {
    const moves = Array.from({ length: 60 }, (_, index) => aPlanItem(index, aRecord(`move-${index}`)));
    const block = aPlanItem(60, aRecord('late'), { action: 'block', reason: 'too big' });
    const head = { summary: { total: 61, move: 60, skip: 0, block: 1, duplicate: 0 } };
    const lines = (await show(head, [...moves, block])).split('\n');
    expect(lines[lines.findIndex((line) => line.startsWith('LABEL')) + 1]).toContain('too big');
    expect(lines).toContain('… and 20 more; --items shows all');
    expect(lines.at(-2)).toBe('60 of 61 keys will move, in about 1 s, 1 blocked.');
    expect((await show(head, [...moves, block], { allItems: true })).match(/move-\d+/g)).toHaveLength(60);
  });

  test('has no table and no time estimate if there are no keys', async () => {
    const text = await show({ each: [], summary: { total: 0, move: 0, skip: 0, block: 0, duplicate: 0 } }, []);
    expect(text).toContain('There are only steps that run once.');
    expect(text).not.toMatch(/in about|0 of 0/);
  });

  test('escapes control characters in a label', async () => {
    const head = { summary: { total: 1, move: 1, skip: 0, block: 0, duplicate: 0 } };
    expect(await show(head, [aPlanItem(0, aRecord('\u001b[2J'))])).not.toContain('\u001b');
  });
});

describe('a plan as JSON', () => {
  async function shown({ plan }: MadePlan) {
    const { screen, out } = aScreen();
    await printPlan(screen, plan, { json: true, items: false });
    return JSON.parse(out());
  }

  test('has the documented fields', async () => {
    const made = await planned({ source: { keys: [{ label: 'a' }] }, target: { trust: 'software' } });
    const json = await shown(made);
    expect(json).toMatchObject({
      format: 5,
      playbook: 'test-route',
      digest: made.plan.head.digest,
      summary: { total: 1, move: 1, skip: 0, block: 0, duplicate: 0 },
      items: [{ key: made.items[0]?.key, label: 'a', action: 'move', reason: null }],
      exposesPlaintext: false,
      estimateSeconds: 0.1,
    });
    expect(json.devices[1]).toMatchObject({
      name: 'target',
      adapter: 'fake-adapter',
      driver: 'simulated',
      trust: 'software',
    });
    expect(json.prepare.map((step: { do: string }) => step.do)).toEqual([
      'target.generate-rsa-key-pair',
      'source.import-public-key',
    ]);
    expect(json.finally).toHaveLength(1);
  });

  test('includes the bytes of a label that is not UTF-8', async () => {
    const keys = [{ label: '', rawLabel: 'ff01' }, { label: 'plain' }];
    const { items } = await shown(await planned({ source: { keys } }));
    expect(items).toMatchObject([{ label: 'plain' }, { label: 'ff01', labelHex: 'ff01' }]);
    expect(items[0]).not.toHaveProperty('labelHex');
  });
});

describe('a list of keys', () => {
  async function json(...records: readonly KeyRecord[]): Promise<{ keys: Record<string, unknown>[] }> {
    const { screen, out } = aScreen();
    await showKeys(screen, records, true);
    return JSON.parse(out());
  }

  test('has the documented fields as JSON', async () => {
    const { keys } = await json(
      aRecord('payments-1'),
      aRecord('payments-2', { exportable: false, reason: 'not extractable', kcv: null }),
    );
    expect(keys[0]).toEqual({
      handle: '7',
      id: '0a',
      label: 'payments-1',
      class: 'secret',
      type: 'aes',
      bits: 256,
      kcv: 'a1b2c3',
      attributes: { extractable: true, 'wrap-with-trusted': false },
      exportable: true,
      reason: null,
    });
    expect(keys[1]).toMatchObject({ kcv: null, exportable: false, reason: 'not extractable' });
  });

  test('names the curve of an EC key, and of no other key', async () => {
    const { keys } = await json(aRecord('ec', { type: 'ec', bits: 256, curve: 'secp256k1' }), aRecord('aes'));
    expect(keys[0]).toMatchObject({ type: 'ec', bits: 256, curve: 'secp256k1' });
    expect(keys[1]).not.toHaveProperty('curve');
  });

  test('includes the hex of a label that is not UTF-8', async () => {
    expect((await json(aRecord('ff00', { labelIsHex: true }))).keys[0]).toMatchObject({
      label: 'ff00',
      labelHex: 'ff00',
    });
  });

  test.each([
    ['a label with a control character', '70617907', 'pay\\x07'],
    ['a label that is not text', 'ff00', '0xff00'],
  ])('shows %s in readable form', async (_name, hex, shown) => {
    const { screen, out } = aScreen();
    await showKeys(screen, [aRecord(hex, { labelIsHex: true })], false);
    expect(out()).toContain(`\n${shown} `);
  });

  test('is an empty list as JSON and a sentence as text if there are no keys', async () => {
    expect(await json()).toEqual({ keys: [] });
    const { screen, out } = aScreen();
    await showKeys(screen, [], false);
    expect(out()).toBe('No keys.\n');
  });
});

describe('the result of a run', () => {
  const counts = { total: 10, pending: 0, migrated: 7, skipped: 1, failed: 2, needsAttention: 0 };
  const result: RunResult = {
    run: 'r-1',
    state: 'done',
    counts,
    skippedBy: { alreadyThere: 0, cannotLeave: 1, leftOut: 0 },
    plan: { each: [] },
    seconds: 12.3456,
    leftovers: [],
    error: null,
    exitCode: 1,
  };
  async function finished(overrides: Partial<RunResult>, isJson: boolean): Promise<{ out: string; err: string }> {
    const { screen, out, err } = aScreen();
    await showFinishedRun(screen, { ...result, ...overrides }, { json: isJson });
    return { out: out(), err: err() };
  }

  test('is one line of JSON with the documented fields', async () => {
    expect(await finished({}, true)).toEqual({
      out: '{"run":"r-1","state":"done","summary":{"total":10,"migrated":7,"skipped":1,"failed":2,"pending":0,"needsAttention":0,"skippedBy":{"alreadyThere":0,"cannotLeave":1,"leftOut":0}},"seconds":12.346,"leftovers":[]}\n',
      err: '',
    });
  });

  test('names the keys that are missing if the playbook asks for all', async () => {
    const plan = { each: [], document: { playbook: { policy: { complete: true } } } };
    const good = { ...counts, migrated: 9, failed: 0 };
    const item = { ...planItem(1), label: 'k' };
    const unknown = { target: null, verification: null, error: null, at: null, wasMigrated: false, isRetried: false };
    const missed = [{ item, state: 'skipped', reason: 'not extractable', ...unknown }] as const;
    const { out } = await finished({ plan, counts: good, missed }, false);
    expect(out).toMatch(
      /^Incomplete after 12 s: 9 migrated, 1 skipped .*\n1 key was not moved:\n {2}k: not extractable/,
    );
    expect(JSON.parse((await finished({ plan, counts: good }, true)).out)).toMatchObject({ complete: false });
    const rest = { skippedBy: { alreadyThere: 1, cannotLeave: 0, leftOut: 0 } };
    expect((await finished({ plan, counts: good, ...rest }, false)).out).toMatch(/^Done in /);
  });

  test('has its summary on stdout and its error on stderr as JSON', async () => {
    const { out, err } = await finished({ state: 'paused', error: new KeyferryError('device-lost', 'gone') }, true);
    expect(JSON.parse(err).error.code).toBe('device-lost');
    expect(JSON.parse(out).state).toBe('paused');
  });

  test.each([
    ['done with failures', {}, ['keyferry status r-1 --items', 'keyferry retry r-1']],
    ['paused', { state: 'paused', counts: { ...counts, failed: 0, pending: 2 } }, ['keyferry resume r-1']],
    [
      'done without failures',
      { counts: { ...counts, failed: 0 } },
      ['keyferry verify r-1', 'keyferry report r-1 --format html --out report.html', 'keyferry overview'],
    ],
    [
      'cancelled before the first key',
      { state: 'cancelled', counts: { ...counts, migrated: 0, failed: 0, pending: 9 } },
      ['keyferry report r-1 --format html --out report.html', 'keyferry overview'],
    ],
    [
      'cancelled',
      { state: 'cancelled', counts: { ...counts, failed: 0, pending: 2 } },
      ['keyferry verify r-1', 'keyferry report r-1 --format html --out report.html', 'keyferry overview'],
    ],
  ] as const)('suggests the next commands: %s', async (_name, overrides, commands) => {
    const { out } = await finished(overrides, false);
    expect([...out.matchAll(/Next: (.*)/g)].map((match) => match[1])).toEqual(
      commands.map((command) => `${command} -d lab.yaml`),
    );
  });

  test('counts no keys and does not suggest verify if there are no keys', async () => {
    const none = { total: 0, pending: 0, migrated: 0, skipped: 0, failed: 0, needsAttention: 0 };
    expect(await finished({ counts: none, exitCode: 0 }, false)).toEqual({
      out: 'Done in 12 s: the steps of the playbook  run r-1\n',
      err: '',
    });
    const { out } = await finished({ counts: none, state: 'waiting', exitCode: 4 }, false);
    expect(out).toContain('Waiting for approval after 12 s: the steps of the playbook');
    expect(out).toContain('Next: keyferry resume r-1');
  });

  test('shows no error after Ctrl-C as text, but shows one as JSON', async () => {
    const stopped = { state: 'paused', error: new KeyferryError('interrupted', 'run r-1 was interrupted') } as const;
    const { out, err } = await finished(stopped, false);
    expect([err, out]).toEqual(['', expect.stringContaining('Next: keyferry resume r-1')]);
    expect(JSON.parse((await finished(stopped, true)).err).error.code).toBe('interrupted');
    expect((await finished({ ...stopped, error: new KeyferryError('device-lost', 'gone') }, false)).err).toContain(
      'gone',
    );
  });

  test('does not claim after a second Ctrl-C that the run still works', async () => {
    const error = new KeyferryError('interrupted', 'run r-1 was interrupted');
    const { out } = await finished({ state: 'moving', error }, false);
    expect(out).toMatch(/^Interrupted after 12 s: /);
  });

  test('names the objects that the run could not delete', async () => {
    const leftovers = [{ device: 'cluster', object: 'private key "wrap"', reason: 'refused' }];
    expect((await finished({ leftovers }, false)).out).toContain(
      'Left behind on cluster: private key "wrap" (refused)',
    );
  });
});

describe('the result of verify', () => {
  const same: VerifiedItem = {
    key: 'a',
    label: 'x',
    verification: { method: 'mac', strength: 'strong', result: 'same' },
    error: null,
  };
  const gone: VerifiedItem = {
    key: 'b',
    label: 'y',
    verification: null,
    error: new KeyferryError('key-not-found', 'no such key'),
  };

  test.each([true, false])('counts a missing key as different (JSON: %s)', async (isJson) => {
    const { screen, out } = aScreen();
    expect(await showVerified(screen, { run: 'r-1', items: stream(same, gone) }, isJson)).toEqual({
      same: 1,
      different: 1,
      notCompared: 0,
    });
    expect(out()).toContain('no such key');
    if (!isJson) expect(out()).toMatch(/^y +missing +no such key$/m);
  });

  test.each([true, false])('never says that a key matches if it was not compared (JSON: %s)', async (isJson) => {
    const unseen: VerifiedItem = {
      ...same,
      key: 'c',
      verification: { method: 'none', strength: 'none', result: 'not-compared' },
    };
    const { screen, out } = aScreen();
    expect(await showVerified(screen, { run: 'r-1', items: stream(same, unseen) }, isJson)).toEqual({
      same: 1,
      different: 0,
      notCompared: 1,
    });
    if (!isJson) expect(out()).toContain('1 key cannot be compared from outside the device');
    const alone = aScreen();
    await showVerified(alone.screen, { run: 'r-1', items: stream(unseen) }, false);
    expect(alone.out()).not.toContain('all match');
    const empty = aScreen();
    await showVerified(empty.screen, { run: 'r-1', items: stream() }, false);
    expect(empty.out()).toContain('No key of this run has arrived, so there is nothing to compare.');
    expect(empty.out()).not.toContain('all match');
  });
});
