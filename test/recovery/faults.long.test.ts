/**
 * Tests devices that answer late, do not answer, or are lost. Each fault happens once at every call that creates or
 * deletes something.
 */
import { describe, expect, it } from 'vitest';
import { CKR } from '../../src/adapters/pkcs11/module/constants.ts';
import { type Cryptoki, CryptokiError } from '../../src/adapters/pkcs11/module/cryptoki.ts';
import type { Playbook, Step } from '../../src/playbook/model.ts';
import type { FaultKind } from '../../src/simulators/pkcs11/faults.ts';
import { expectMigrated } from '../support/engine/engine-end-state.ts';
import { keysOn, newFixture, type Role } from '../support/engine/engine-fixture.ts';
import { journalOf, mainPlaybook, resume, run } from '../support/engine/engine-harness.ts';
import type { ModuleOptions } from '../support/engine/engine-modules.ts';
import { type Modules, runOn } from '../support/engine/engine-runs.ts';
import { everyNth, sized } from '../support/runner/sizes.ts';

/** The main playbook with short deadlines and delays, so that a test can wait for them. */
function impatient(): Playbook {
  const playbook = mainPlaybook();
  const hurry = (step: Step): Step => ({
    ...step,
    timeoutMs: 400,
    retry: { attempts: step.retry.attempts, backoff: 'fixed', delayMs: 5 },
  });
  return {
    ...playbook,
    prepare: playbook.prepare.map(hurry),
    canary: playbook.canary === null ? null : hurry(playbook.canary),
    each: playbook.each.map(hurry),
    finally: playbook.finally.map(hurry),
  };
}

interface FaultCase {
  readonly role: Role;
  readonly call: Extract<keyof Cryptoki, `C_${string}`>;
  /** How often a run of three keys makes the call. */
  readonly times: number;
  /**
   * How many calls come before and only delete temporary session keys. With these, keyferry shows that it can see
   * private objects.
   */
  readonly earlier?: number;
}

const CREATING: readonly FaultCase[] = [
  { role: 'cluster', call: 'C_GenerateKeyPair', times: 1 },
  { role: 'classic', call: 'C_CreateObject', times: 1 },
  { role: 'classic', call: 'C_GenerateKey', times: 1 },
  { role: 'cluster', call: 'C_UnwrapKey', times: 4 },
];
const DELETING: readonly FaultCase[] = [
  { role: 'classic', call: 'C_DestroyObject', times: 2 },
  { role: 'cluster', call: 'C_DestroyObject', times: 3, earlier: 3 },
];

const BLOCKING: ReadonlySet<string> = new Set(['C_CreateObject', 'C_DestroyObject']);

const withFault = ({ role, call, earlier = 0 }: FaultCase, kind: FaultKind, nth: number): Modules => ({
  [role]: { faults: [{ call, kind, nth: earlier + nth, ms: 1_000 }] },
});

const CASES = [...CREATING, ...DELETING];

describe.each(everyNth(2, CASES))('a fault in $call on the $role', (fault) => {
  // In CI, every call loses a reply, and the calls share the other kinds of fault.
  const turn = CASES.indexOf(fault);

  it.each(['lost-reply', ...everyNth(3, ['late-reply', 'busy'] as const, turn)] as const)(
    'of the kind %s does no harm: every key arrives once, and nothing is left',
    async (kind) => {
      let nth = 1;
      for (; ; nth += 1) {
        const { fixture, before, result, devices } = await runOn(withFault(fault, kind, nth), {
          playbook: impatient(),
        });
        await expectMigrated(fixture, before, result);
        const made = devices.calls(fault.role, fault.call) - (fault.earlier ?? 0);
        if (kind !== 'busy') expect(made, `${kind} at ${nth}: not called again`).toBe(fault.times);
        if (made < nth) break;
        const { entries } = await journalOf(fixture, result.run);
        // A synchronous call blocks the engine's thread, so no timeout can fire before its answer.
        if (kind === 'late-reply' && BLOCKING.has(fault.call)) continue;
        const unknown = entries.filter(({ entry }) => entry.kind === 'outcome' && entry.result === 'unknown');
        expect(unknown.length, `${kind} at ${nth} shows in the journal`).toBeGreaterThan(0);
      }
      expect(nth).toBe(fault.times + 1);
    },
  );

  it.each(everyNth(3, ['disconnect', 'late-disconnect'] as const, turn + 1))(
    'of the kind %s leads to a new login: every key arrives once, and nothing is left',
    async (kind) => {
      for (let nth = 1; nth <= fault.times; nth += 1) {
        const { fixture, before, result, devices } = await runOn(withFault(fault, kind, nth), {
          playbook: impatient(),
        });
        await expectMigrated(fixture, before, result);
        expect(devices.calls(fault.role, 'C_Login'), `${kind} at ${nth}`).toBe(1);
      }
    },
  );

  it('of the kind gone pauses the run, and a resume finishes it when the device works again', async () => {
    for (let nth = 1; nth <= fault.times; nth += 1) {
      const { fixture, before, result } = await runOn(withFault(fault, 'gone', nth), { playbook: impatient() });
      expect(result).toMatchObject({ state: 'paused', exitCode: 7, error: { code: 'device-lost' } });
      expect((await journalOf(fixture, result.run)).open).toBeGreaterThan(0);
      await expectMigrated(fixture, before, await resume(fixture, result.run));
    }
  });
});

describe('a module that hangs', () => {
  it('exceeds the time limits of steps, but every key still arrives once', async () => {
    const errors: unknown[] = [];
    // Opening the device takes the first calls.
    for (const nth of [7, 9, 11, 15, 18]) {
      const fixture = await newFixture({ count: 3 });
      const before = keysOn(fixture, 'classic');
      const devices = { cluster: { faults: [{ call: 'C_GetAttributeValue', nth, kind: 'hang', ms: 1_000 }] } };
      const result = await run(fixture, { playbook: impatient(), devices });
      // If the module hangs outside of a step, the run pauses as soon as keyferry gives the module up.
      if (result.state === 'paused') expect(result.error).toMatchObject({ code: 'module-hung' });
      await expectMigrated(fixture, before, result.state === 'paused' ? await resume(fixture, result.run) : result);
      const { entries } = await journalOf(fixture, result.run);
      for (const { entry } of entries) if (entry.kind === 'outcome') errors.push(entry.error?.code);
    }
    expect(errors).toContain('step-timeout');
  });
});

describe('a run during a storm of faults', () => {
  /** Refuses calls with this probability, before they do anything. */
  const busy = (seed: number, share: number): ModuleOptions => {
    let state = seed;
    return {
      before: (call) => {
        state = (state * 1103515245 + 12345) % 2147483648;
        if (call.startsWith('C_Close') || call === 'C_GetMechanismInfo' || state / 2147483648 > share) return;
        throw new CryptokiError(call, CKR.FUNCTION_FAILED);
      },
    };
  };

  it.each(sized([1], [1, 2, 3, 4, 5, 6]))('waits for devices that are often busy (seed %i)', async (seed) => {
    const { fixture, before, result } = await runOn(
      { classic: busy(seed, 0.015), cluster: busy(seed + 100, 0.015) },
      { playbook: impatient() },
    );
    await expectMigrated(fixture, before, result);
  });

  it('takes longer if devices are slow, but every key arrives once', async () => {
    const faults = [{ call: '*', kind: 'latency', probability: 0.3, ms: 15 }] as const;
    const { fixture, before, result } = await runOn(
      { classic: { faults }, cluster: { faults } },
      { playbook: impatient() },
    );
    await expectMigrated(fixture, before, result);
  });
});
