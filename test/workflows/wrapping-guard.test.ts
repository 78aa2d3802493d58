/** Tests which keys are compared before the first key is wrapped, and which results the journal records. */

import { describe, expect, it } from 'vitest';
import type { BoundDevice } from '../../src/device/adapter.ts';
import type { Playbook } from '../../src/playbook/model.ts';
import { KeyferryError } from '../../src/primitives/errors/keyferry-error.ts';
import type { KeyRef } from '../../src/primitives/keys/key-record.ts';
import type { Entry } from '../../src/records/journal/entry.ts';
import type { Journal } from '../../src/records/journal/journal.ts';
import { type GuardedRun, guardWrappingKeys } from '../../src/workflows/checks/wrapping-guard.ts';
import { systemClock } from '../../src/workflows/clock.ts';
import { routePlaybook } from '../support/engine/engine-fakes.ts';
import { type FakeKey, fakeDevice, fakeRecord } from '../support/engine/fake-device.ts';
import { SALT } from '../support/playbooks/plan-making.ts';

interface Guarded {
  /** `unwrapping`: the key on the target. `wrapping`: the key on the source that has the name of the wrapping key. */
  readonly unwrapping: FakeKey;
  readonly wrapping: FakeKey;
  readonly spki?: { readonly source: string; readonly target: string };
  readonly playbook?: Playbook;
  readonly steps?: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
  /** How often the device is busy before it answers. */
  readonly busyReads?: number;
}

async function guard(given: Guarded): Promise<{ readonly checks: Entry[]; readonly error: unknown }> {
  const checks: Entry[] = [];
  let busyReads = given.busyReads ?? 0;
  const side = (role: 'source' | 'target', key: FakeKey): BoundDevice => {
    const { bound } = fakeDevice({ role, keys: [key] });
    const device = {
      ...bound.device,
      publicKey: async () => {
        busyReads -= 1;
        if (busyReads >= 0) throw new KeyferryError('device-busy', 'busy');
        return new TextEncoder().encode(given.spki?.[role] ?? 'pair');
      },
    };
    return { ...bound, device };
  };
  const devices = new Map(
    [side('source', given.wrapping), side('target', given.unwrapping)].map((each) => [each.role, each]),
  );
  const ref = (role: string, key: FakeKey): KeyRef => ({
    kind: 'key',
    device: role,
    locator: fakeRecord(key, `serial-${role}`).locator,
  });
  const steps = given.steps ?? {
    pair: { private_key: ref('target', given.unwrapping) },
    wrapper: { key: ref('source', given.wrapping) },
  };
  const run = {
    inputs: {},
    playbook: given.playbook ?? routePlaybook(),
    journal: { append: async (entry: Entry) => void checks.push(entry) } as unknown as Journal,
    devices,
    salt: SALT,
    clock: { ...systemClock(), sleep: async () => undefined },
  } as unknown as GuardedRun;
  const error = await guardWrappingKeys(run, steps).then(
    () => null,
    (reason: unknown) => reason,
  );
  return { checks, error };
}

const PUBLIC: FakeKey = { label: 'wrapping', id: 'aa', class: 'public', type: 'rsa' };
const PRIVATE: FakeKey = { ...PUBLIC, class: 'private', attributes: { local: true } };

describe('a wrapping key pair', () => {
  it('is accepted if both halves match and the private key was generated on the target', async () => {
    const { checks, error } = await guard({ wrapping: PUBLIC, unwrapping: PRIVATE });
    expect(error).toBeNull();
    expect(checks).toEqual([
      {
        kind: 'check',
        name: 'wrapping-key wrapped → arrived',
        result: 'passed',
        detail: { spkiSha256: expect.stringMatching(/^[0-9a-f]{64}$/) },
      },
    ]);
  });

  it.each<[string, Partial<Guarded>, string]>([
    ['the source has a different public key', { spki: { source: 'stranger', target: 'pair' } }, 'wrapping-key-swapped'],
    [
      'the private key was not generated on the target',
      { unwrapping: { ...PRIVATE, attributes: { local: false } } },
      'wrapping-key-not-local',
    ],
    [
      'the device does not say where the private key was generated',
      { unwrapping: { ...PRIVATE, attributes: {} } },
      'wrapping-key-not-local',
    ],
  ])('is refused if %s, and the journal records that', async (_, given, code) => {
    const { checks, error } = await guard({ wrapping: PUBLIC, unwrapping: PRIVATE, ...given });
    expect(error).toMatchObject({ code, scope: 'run' });
    expect(checks).toMatchObject([{ kind: 'check', result: 'failed', detail: { code } }]);
  });

  it('is read again if the device is busy', async () => {
    expect((await guard({ wrapping: PUBLIC, unwrapping: PRIVATE, busyReads: 3 })).error).toBeNull();
    expect((await guard({ wrapping: PUBLIC, unwrapping: PRIVATE, busyReads: 60 })).error).toMatchObject({
      code: 'device-busy',
    });
  });
});

describe('a transit key on both sides', () => {
  const KEK: FakeKey = { label: 'kek', id: 'bb', class: 'secret' };

  it('is accepted if both keys are the same', async () => {
    const { checks, error } = await guard({ wrapping: KEK, unwrapping: KEK });
    expect(error).toBeNull();
    expect(checks).toMatchObject([{ result: 'passed', detail: { result: 'same' } }]);
  });

  it('is refused if the keys differ', async () => {
    const { checks, error } = await guard({ wrapping: KEK, unwrapping: { ...KEK, material: 'strangers' } });
    expect(error).toMatchObject({ code: 'wrapping-key-swapped' });
    expect(checks).toMatchObject([{ result: 'failed' }]);
  });
});

describe('a route without wrapping keys of the run', () => {
  it('has nothing to compare before its items', async () => {
    const { checks, error } = await guard({ wrapping: PUBLIC, unwrapping: PRIVATE, steps: {} });
    expect(error).toBeNull();
    expect(checks).toEqual([]);
  });

  it('has nothing to compare if no step wraps a key', async () => {
    const playbook = routePlaybook({ each: [] });
    const { checks } = await guard({
      wrapping: PUBLIC,
      unwrapping: PRIVATE,
      playbook,
      spki: { source: 'a', target: 'b' },
    });
    expect(checks).toEqual([]);
  });
});
