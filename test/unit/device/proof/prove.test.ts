/** Holds the table of evidence against devices that offer only some kinds of evidence. */
import { describe, expect, test, vi } from 'vitest';
import type { BoundDevice, FingerprintRequest } from '../../../../src/device/adapter.ts';
import type { PendingComparison } from '../../../../src/device/proof/evidence.ts';
import { KnownKey } from '../../../../src/device/proof/known-key.ts';
import type { Side } from '../../../../src/device/proof/material.ts';
import { type Purpose as AnyPurpose, prove } from '../../../../src/device/proof/prove.ts';
import { KeyferryError } from '../../../../src/primitives/errors/keyferry-error.ts';
import { FINGERPRINT_METHODS, type Fingerprint } from '../../../../src/primitives/keys/fingerprint.ts';
import type { KeyRecord, KeyRef } from '../../../../src/primitives/keys/key-record.ts';

const KINDS = ['fresh', 'recorded', 'challenge', 'kcv'] as const;
type Kind = (typeof KINDS)[number];

/** Each kind of evidence says "same" (true) or "different" (false), or is not available. */
interface Situation extends Partial<Record<Kind, boolean>> {
  readonly mayBeWeak?: boolean;
  readonly isSwitchedOff?: boolean;
  /** The source has a use that the recorded key never had. */
  readonly hasNewUse?: boolean;
  readonly copyType?: string;
  /** Every call to the device of the copy rejects with this code. */
  readonly failure?: KeyferryError['code'];
  /** The copy shows the right public key, but its private key does not belong to it. */
  readonly isBrokenPair?: boolean;
}

const FRESH: Fingerprint = { method: 'public-key', value: 'true' };
const RECORDED: Fingerprint = { method: 'mac', value: 'true' };

function sideIn(situation: Situation, role: 'source' | 'copy'): Side {
  const { fresh, recorded, challenge, kcv, failure, isBrokenPair, copyType = 'aes' } = situation;
  const isCopy = role === 'copy';
  const shown = (isSame?: boolean): string | null => (isSame === undefined ? null : String(!isCopy || isSame));
  const reply = async <Value>(value: Value, code = failure): Promise<Value> => {
    if (isCopy && code !== undefined) throw new KeyferryError(code, 'the call failed');
    return value;
  };
  const device = {
    fingerprint({ methods: [method], byUse }: FingerprintRequest) {
      const value = shown(
        method === FRESH.method ? fresh : method === RECORDED.method && isCopy ? recorded : undefined,
      );
      return reply(value && { method, value }, byUse && isBrokenPair ? 'verification-failed' : failure);
    },
    challenge: () => reply(challenge === undefined ? null : Uint8Array.of(1)),
    answer: () => reply(challenge ?? null),
    read: () => reply({ kcv: shown(kcv) }),
  };
  const description = { serial: role, capabilities: { fingerprints: [FRESH.method], needsChallenges: true } };
  const locator = isCopy ? { type: copyType, fingerprint: RECORDED } : { type: 'aes', fingerprint: FRESH };
  return { bound: { role, device, description } as unknown as BoundDevice, key: { device: role, locator } as KeyRef };
}

function factsOf(situation: Situation) {
  const { mayBeWeak = true, isSwitchedOff = true, hasNewUse = false } = situation;
  const [source, copy] = [sideIn(situation, 'source'), sideIn(situation, 'copy')];
  const record = { locator: source.key.locator, kcv: 'true', attributes: { decrypt: true, sign: hasNewUse } };
  const mark = { by: { salt: '02' }, at: 1, fingerprint: RECORDED };
  const history = { mark, compared: undefined, arrivals: [], uses: ['decrypt'], kcv: null, isSwitchedOff } as const;
  const old = new KnownKey(source.bound, record as KeyRecord, history, '01');
  const records = { known: null, planned: FRESH, recorded: RECORDED, sampled: undefined };
  return { source, copy, key: copy.key, holder: copy.bound, salt: Uint8Array.of(1), old, mayBeWeak, ...records };
}

/** A trial compares two values that the devices have computed already, so it has a test of its own. */
type Purpose = Exclude<AnyPurpose, 'trial'>;

const ask = (purpose: Purpose, situation: Situation): PendingComparison => prove(purpose, factsOf(situation));

const ORDERS: Readonly<Record<Purpose, readonly Kind[]>> = {
  plan: ['fresh'],
  namesake: ['challenge'],
  run: ['fresh', 'challenge', 'kcv'],
  verify: ['fresh', 'challenge', 'kcv'],
  verifyByRecord: ['recorded'],
  rename: ['fresh', 'challenge'],
  rollback: ['fresh', 'challenge', 'recorded'],
  rollbackByRecord: ['recorded'],
  gate: ['fresh', 'recorded', 'challenge', 'kcv'],
  gateByChallenge: ['fresh', 'challenge', 'recorded'],
};

const SITUATIONS = KINDS.reduce<Situation[]>(
  (all, kind) => all.flatMap((each) => [each, { ...each, [kind]: true }, { ...each, [kind]: false }]),
  [{}],
);

describe.each(Object.keys(ORDERS) as Purpose[])('%s', (purpose) => {
  test(`takes the first answer of: ${ORDERS[purpose].join(', ')}`, async () => {
    for (const situation of SITUATIONS) {
      const first = ORDERS[purpose].map((kind) => situation[kind]).find((isSame) => isSame !== undefined);
      expect((await ask(purpose, situation))?.isSame, JSON.stringify(situation)).toBe(first);
    }
  });

  test('takes no failed call for an answer', async () => {
    for (const situation of SITUATIONS)
      await expect(ask(purpose, { ...situation, failure: 'device-lost' })).rejects.toMatchObject({
        code: 'device-lost',
      });
  });
});

test('a trial takes only the fingerprint of the copy for an answer', async () => {
  const answers = [FRESH, { ...FRESH, value: '00' }, null].map((arrived) => prove('trial', { sent: FRESH, arrived }));
  expect((await Promise.all(answers)).map((proof) => proof?.isSame)).toEqual([true, false, undefined]);
});

test.each(['run', 'verify'] as const)('%s reads no KCV unless the playbook allows it', async (purpose) => {
  expect(await ask(purpose, { kcv: true, mayBeWeak: false })).toBeNull();
});

test('for a key that still works, the gate lets a KCV show only a difference', async () => {
  expect(await ask('gate', { kcv: true, isSwitchedOff: false })).toBeNull();
  expect(await ask('gate', { kcv: false, isSwitchedOff: false })).toEqual({ isSame: false, method: 'kcv' });
});

test('the gate ignores the records of an earlier key with the same name', async () => {
  expect(await ask('gate', { recorded: true, hasNewUse: true })).toBeNull();
});

test('a missing copy differs at the gate, and is an error for verify', async () => {
  const failure = 'key-not-found';
  expect(await ask('gate', { failure })).toMatchObject({ isSame: false });
  await expect(ask('verifyByRecord', { failure })).rejects.toMatchObject({ code: failure });
});

test('only a plan accepts a public key without using its private key', async () => {
  const situation = { fresh: true, recorded: true, isBrokenPair: true };
  expect(await ask('plan', situation)).toMatchObject({ isSame: true });
  for (const purpose of ['gate', 'gateByChallenge', 'rollbackByRecord'] as const)
    expect(await ask(purpose, situation)).toMatchObject({ isSame: false });
  for (const purpose of ['run', 'verify', 'verifyByRecord', 'rollback'] as const)
    await expect(ask(purpose, situation)).rejects.toMatchObject({ code: 'verification-failed' });
});

test('a namesake of another type differs, whatever a challenge says', async () => {
  expect(await ask('namesake', { challenge: true, copyType: 'des3' })).toEqual({ isSame: false, method: 'type' });
});

test.each([true, false])('verify repeats the challenge that the gate has kept: %s', async (isSame) => {
  const sampled = (await ask('gateByChallenge', { challenge: true }))?.material;
  const facts = { ...factsOf({ challenge: isSame, recorded: !isSame }), sampled };
  expect(await prove('verifyByRecord', facts)).toEqual({ isSame, method: 'cross-encrypt' });
});

test.each(['run', 'verify', 'verifyByRecord', 'rollback'] as const)(
  '%s uses a copy that it cannot compare',
  async (purpose) => {
    const facts = factsOf({});
    const fingerprint = vi.spyOn(facts.holder.device, 'fingerprint');
    expect(await prove(purpose, facts)).toBeNull();
    expect(fingerprint).toHaveBeenCalledWith({ key: facts.key, salt: facts.salt, methods: FINGERPRINT_METHODS });
  },
);
