/** Tests the library as another program uses it, and compares its results with those of the command line. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test, vi } from 'vitest';
import { openSession, type Progress, type SessionSettings } from '../../src/index.ts';
import { PlaybookFixture } from '../support/playbooks/playbook-fixture.ts';

const KEYS = 12;
const PLAYBOOK = 'hsm-to-hsm';

async function aFixture(devices = { source: 'adapter: pkcs11', target: 'adapter: pkcs11' } as Record<string, string>) {
  const fixture = new PlaybookFixture();
  const write = (more: Record<string, string> = {}) => {
    const lines = Object.entries(devices).map(
      ([name, entry]) => `  ${name}: { ${entry}, driver: simulated, state: simulated/${name}, ${more[name] ?? ''} }\n`,
    );
    fixture.write(fixture.devices, `devices:\n${lines.join('')}`);
  };
  write();
  await fixture.fill(Object.keys(devices)[0] ?? '', KEYS, 0);
  const open = (more: Partial<SessionSettings> = {}) =>
    openSession({ devices: join(fixture.dir, fixture.devices), home: join(fixture.dir, '.keyferry'), ...more });
  return { fixture, write, open, session: await open() };
}

const refusal = (code: string) => ({ name: 'KeyferryError', code });

/** Aborts as soon as the work reaches this state. */
function abortingIn(state: string) {
  const stop = new AbortController();
  return { signal: stop.signal, onProgress: (progress: Progress) => void (progress.state === state && stop.abort()) };
}

describe('a session', () => {
  test('plans, runs, verifies and checks, with the results of the command line', async () => {
    const { fixture, session } = await aFixture();
    // Handles, and with them the order of the keys, differ in every process.
    const surveyed = (await fixture.json('survey', 'source', '--to', 'target')) as { keys: object[] };
    const keys = surveyed.keys.map((key) => ({ ...key, handle: expect.any(String) }));
    expect(await session.survey('source', ['target'])).toEqual({ ...surveyed, keys: expect.arrayContaining(keys) });
    const out = join(fixture.dir, 'first.plan');
    const plan = await session.plan(PLAYBOOK, { inputs: { extractable: false }, out });
    expect(plan).toEqual(await fixture.json('plan', 'show', out));
    expect([plan.summary.move, await fixture.keys('target')]).toEqual([KEYS, []]);
    expect((await session.check('source', ['target'])).canGo).toBe(false);

    const seen: Progress[] = [];
    const { run, ...result } = await session.run(out, {
      expectDigest: plan.digest,
      onProgress: (each) => seen.push(each),
    });
    expect(result).toMatchObject({ state: 'done', exitCode: 0, error: null, summary: { migrated: KEYS } });
    expect(seen.at(-1)).toMatchObject({ state: 'done', run, done: KEYS, total: KEYS });
    expect(await session.verify(run)).toEqual(await fixture.json('verify', run));
    expect(await session.status('latest')).toEqual(await fixture.json('status', run));
    expect(await session.report(run)).toEqual(await fixture.json('report', run));
    const checked = await fixture.json('check', 'source', 'target', '--items');
    expect(await session.check('source', ['target'])).toEqual({
      ...checked,
      canGo: true,
      checkedAt: expect.any(String),
    });
    await expect(session.retry(run)).rejects.toMatchObject(refusal('run-finished'));
  });

  test('rolls back only the run that is named in full, and only after a yes', async () => {
    const { fixture, session } = await aFixture();
    const { run } = await session.run(PLAYBOOK);
    await expect(session.rollback('latest')).rejects.toMatchObject(refusal('run-unknown'));
    const confirm = vi.fn(() => false);
    await expect(session.rollback(run, { confirm })).rejects.toMatchObject(refusal('confirmation-required'));
    expect(confirm.mock.calls).toEqual([[await fixture.json('rollback', run, '--dry-run')]]);
    expect(await fixture.keys('target')).toHaveLength(KEYS);
    expect(await session.rollback(run)).toMatchObject({ state: 'rolled-back', summary: { rolledBack: KEYS } });
    expect([await fixture.keys('target'), await session.rollback(run)]).toEqual([[], null]);
  });

  test('reports failed keys in its result, and retries them', async () => {
    const { fixture, session, write } = await aFixture();
    const impatient = join(fixture.dir, 'impatient.yaml');
    const playbook = readFileSync(join(fixture.dir, `${PLAYBOOK}.yaml`), 'utf8');
    fixture.write('impatient.yaml', playbook.replaceAll('do: target.unwrap-key', '$&\n    retry: { attempts: 1 }'));
    const out = join(fixture.dir, 'impatient.plan');
    await session.plan(impatient, { out });
    const faults = [9, 10, 11, 12].map((nth) => ({ call: 'C_UnwrapKey', kind: 'busy', nth }));
    write({ target: `faults: ${JSON.stringify(faults)}` });
    const { run, exitCode, summary } = await session.run(out, { concurrency: 1 });
    expect([exitCode, summary.failed > 0]).toEqual([1, true]);
    write();
    expect(await session.retry(run)).toMatchObject({ exitCode: 0, summary: { migrated: KEYS } });
  });
});

describe('the guards', () => {
  test('refuse plaintext unless the consent is true', async () => {
    const { fixture, session } = await aFixture({ old: 'adapter: cloudhsm', new: 'adapter: cloudhsm' });
    const playbook = 'cluster-to-cluster-plaintext';
    const inputs = { prefix: '' };
    for (const options of [{}, { allowPlaintext: 'false' as unknown as boolean }])
      await expect(session.run(playbook, { inputs, ...options })).rejects.toMatchObject(
        refusal('plaintext-not-allowed'),
      );
    expect(await fixture.keys('new')).toEqual([]);
    expect(await session.run(playbook, { inputs, allowPlaintext: true })).toMatchObject({
      summary: { migrated: KEYS },
    });
  });

  test('refuse another digest, an answer that is not true, and options that are no values', async () => {
    const { fixture, session } = await aFixture();
    for (const [options, code] of [
      [{ expectDigest: '0'.repeat(64) }, 'plan-digest'],
      [{ confirm: () => 'no' as unknown as boolean }, 'confirmation-required'],
      [{ concurrency: 0 }, 'usage'],
      [{ inputs: { prefix: undefined as unknown as string } }, 'input-invalid'],
    ] as const)
      await expect(session.run(PLAYBOOK, options)).rejects.toMatchObject(refusal(code));
    expect(await fixture.keys('target')).toEqual([]);
  });

  test('refuse a second run on the same keys, from another session and from a command', async () => {
    const { fixture, session, open } = await aFixture();
    const other = await open({ home: join(fixture.dir, 'other') });
    const confirm = async () => {
      for (const each of [other, session])
        await expect(each.run(PLAYBOOK)).rejects.toMatchObject(refusal('target-held'));
      expect((await fixture.keyferry('run', PLAYBOOK, '--yes')).code).toBe(6);
      return true;
    };
    expect(await session.run(PLAYBOOK, { confirm })).toMatchObject({ exitCode: 0, leftovers: [] });
    expect(await fixture.keys('target')).toHaveLength(KEYS);
  });

  test('let two sessions move different keys at the same time', async () => {
    const { fixture, session, open } = await aFixture();
    const results = await Promise.all([
      session.run(PLAYBOOK, { inputs: { prefix: 'payments-000' } }),
      (await open()).run(PLAYBOOK, { inputs: { prefix: 'payments-001' } }),
    ]);
    expect(results.map(({ exitCode, leftovers }) => [exitCode, leftovers])).toEqual([
      [0, []],
      [0, []],
    ]);
    expect(await fixture.keys('target')).toHaveLength(KEYS);
  });
});

describe('an abort', () => {
  test('pauses a run, which can be resumed or cancelled', async () => {
    const { fixture, session } = await aFixture();
    const first = await session.run(PLAYBOOK, abortingIn('moving'));
    expect(first).toMatchObject({ state: 'paused', exitCode: 130, error: { code: 'interrupted' } });
    expect(await session.cancel(first.run)).toMatchObject({ state: 'cancelled', leftovers: [] });
    const { run } = await session.run(PLAYBOOK, abortingIn('moving'));
    expect(await session.resume(run)).toMatchObject({ state: 'done', exitCode: 0 });
    expect(await fixture.keys('target')).toHaveLength(KEYS);
  });

  test('ends a plan and a question without a run, and releases the keys', async () => {
    const { fixture, session } = await aFixture();
    const stop = new AbortController();
    const neverAnswers = () => new Promise<boolean>(() => stop.abort());
    for (const options of [
      { signal: AbortSignal.abort() },
      abortingIn('reading'),
      { signal: stop.signal, confirm: neverAnswers },
    ])
      await expect(session.run(PLAYBOOK, options)).rejects.toMatchObject(refusal('interrupted'));
    expect(await fixture.keys('target')).toEqual([]);
    expect((await session.run(PLAYBOOK)).exitCode).toBe(0);
  });

  test('records no result of a comparison that it has cut short', async () => {
    const { session } = await aFixture();
    const { run } = await session.run(PLAYBOOK);
    await expect(session.verify(run, abortingIn('reading'))).rejects.toMatchObject(refusal('interrupted'));
    expect(await session.status(run)).toMatchObject({ verified: null, owned: false, summary: { migrated: KEYS } });
  });

  test('follows from a callback that throws, whose error the program gets back', async () => {
    const { session } = await aFixture();
    const onProgress = ({ state }: Progress): void => {
      if (state === 'moving') throw new Error('the display is gone');
    };
    await expect(session.run(PLAYBOOK, { onProgress })).rejects.toThrow('the display is gone');
    expect(await session.status('latest')).toMatchObject({ state: 'paused', owned: false });
  });
});

describe('secrets', () => {
  test('are asked of the program', async () => {
    const { session, open, write } = await aFixture();
    write({ target: 'pin: { prompt: PIN }' });
    await expect(session.plan(PLAYBOOK)).rejects.toMatchObject(refusal('secret-unavailable'));
    const askSecret = vi.fn(async () => '1234');
    await (await open({ askSecret })).plan(PLAYBOOK);
    expect(askSecret.mock.calls).toEqual([['PIN (pin of target)']]);
  });

  test('stay in the environment of the program, and do not reach the programs that keyferry starts', async () => {
    const { fixture, open, write } = await aFixture();
    vi.stubEnv('LIBRARY_SOURCE_PIN', '1234');
    const seen = join(fixture.dir, 'seen');
    write({
      source: 'pin: { env: LIBRARY_SOURCE_PIN }',
      target: `pin: { command: [sh, -c, "env > ${seen}; echo 1234"] }`,
    });
    const before = { ...process.env };
    await (await open()).plan(PLAYBOOK);
    expect({ ...process.env }).toEqual(before);
    expect(existsSync(seen) && readFileSync(seen, 'utf8')).toContain('PATH=');
    expect(readFileSync(seen, 'utf8')).not.toContain('LIBRARY_SOURCE_PIN');
  });
});
