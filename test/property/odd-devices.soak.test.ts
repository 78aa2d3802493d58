/**
 * Searches pairs of odd devices for a plan that promises too much, refuses too much, or leaves something behind.
 *
 * CI has this kind of test in trials.long.test.ts.
 */

import fc from 'fast-check';
import { expect, it } from 'vitest';
import { kindName } from '../../src/device/trial.ts';
import { mechanismSentences } from '../../src/records/plans/model.ts';
import { changed } from '../support/engine/engine-harness.ts';
import { type OddDevice, oddDevice, openOdd } from '../support/pkcs11/odd-devices.ts';
import {
  type Ends,
  LABELS,
  type Label,
  movableByHand,
  newEstate,
  planBetween,
  runBetween,
  shippedPlaybook,
  tokenObjects,
} from '../support/pkcs11/odd-moves.ts';
import { sized } from '../support/runner/sizes.ts';

/** A key that was not tried may fail. The run must not pause then, because a paused run keeps its wrapping keys. */
const TO_HSM = shippedPlaybook('to-hsm', (text) => changed(text, / {2}stop-when: .*\n/, ''));
const CONSENTS = {
  allow_weak: 'aes-cbc-pad,rsa-pkcs1',
  allow_lost: 'wrap-template,unwrap-template,derive-template',
  wrapping_bits: 2048,
};

/** The key can travel, but the plan names what the operator must accept first, or a way that it could not try. */
const NAMES_A_WAY = /verify: weak|it is not known whether [\w-]+ works|could not test .* whether source pads/;

async function withEnds<T>(
  estate: string,
  [from, to]: readonly OddDevice[],
  use: (ends: Ends) => Promise<T>,
): Promise<T> {
  const ends = [await openOdd('source', from ?? {}, { estate }), await openOdd('target', to ?? {})] as const;
  try {
    return await use(ends);
  } finally {
    for (const { bound } of ends) await bound.device.close();
  }
}

type Seen = Record<'moved' | 'byFallback' | 'blocked', number>;

/** Checks the three rules for one pair, and counts its keys in `seen`. */
async function holds(estate: string, source: OddDevice, target: OddDevice, seen: Seen): Promise<void> {
  const unlimited = [source, target].map((odd) => ({ ...odd, maxSessions: 0 }));
  const movable = await withEnds(estate, unlimited, movableByHand);
  await withEnds(estate, [source, target], async (ends) => {
    const before = tokenObjects(ends[0]);
    const plan = await planBetween(ends, TO_HSM, CONSENTS);
    expect(plan.items.map(({ label }) => label).sort()).toEqual(LABELS.toSorted());
    expect(ends.map(tokenObjects)).toEqual([before, []]);
    for (const { label, action, reason } of plan.items)
      if (action !== 'move' && movable.includes(label as Label))
        expect(`${label}: ${reason} ${mechanismSentences(plan.head).join(' ')}`, label).toMatch(NAMES_A_WAY);

    if (plan.head.summary.move > 0 && plan.head.blocks.length === 0) await runBetween(ends, TO_HSM, plan);
    const arrived = tokenObjects(ends[1]);
    expect(tokenObjects(ends[0])).toEqual(before);
    expect(before).toEqual(expect.arrayContaining(arrived));
    for (const { label, action, source: key } of plan.items) {
      const copies = arrived.filter((object) => object.startsWith(`${label}/`));
      const whole = before.filter((object) => object.startsWith(`${label}/`));
      if (key.kind !== 'key') continue;
      const isTried = plan.head.trials?.some(
        ({ kind, mechanism, result }) =>
          result === 'works' && kind === kindName(key.record) && mechanism === key.mechanism,
      );
      const isRefusedOnToken = target.policies?.some((policy) =>
        policy.endsWith(`${label.toUpperCase()} key on the token`),
      );
      if (action !== 'move' || isRefusedOnToken) expect(copies, label).toEqual([]);
      else if ((isTried && plan.head.blocks.length === 0) || copies.length > 0) expect(copies, label).toEqual(whole);
      seen[copies.length === 0 ? 'blocked' : /cbc|pkcs1|kw-/.test(key.mechanism ?? '') ? 'byFallback' : 'moved'] += 1;
    }
  });
}

it('keeps the three rules of a plan between odd devices', async () => {
  const estate = await newEstate();
  const seen = { moved: 0, byFallback: 0, blocked: 0 };
  const rules = fc.asyncProperty(oddDevice, oddDevice, (source, target) => holds(estate, source, target, seen));
  await fc.assert(rules, { numRuns: sized(12, 1000), endOnFailure: true });
  expect(Math.min(...Object.values(seen))).toBeGreaterThan(0);
}, 7_200_000);

it.each<[string, OddDevice, OddDevice, Seen]>([
  [
    'refuses the first of two numbers for RFC 5649',
    {
      lacks: ['AES_KEY_WRAP_KWP', 'AES_CBC_PAD', 'EC_KEY_PAIR_GEN'],
      refuses: ['AES_CBC_PAD'],
      policies: ['no unwrapped key that unwraps'],
      hasUnreadableAttributes: true,
      maxSessions: 2,
    },
    {
      lacks: ['RSA_AES_KEY_WRAP', 'AES_CBC_PAD', 'AES_KEY_GEN'],
      refuses: ['AES_KEY_WRAP_KWP'],
      hasOnlySha1: true,
      maxSessions: 3,
    },
    { moved: 5, byFallback: 0, blocked: 0 },
  ],
  [
    'has the RSA-AES key wrap in one call, but refuses it in two',
    {
      lacks: ['RSA_PKCS_OAEP', 'AES_KEY_WRAP_KWP', 'AES_CBC_PAD'],
      policies: ['no key that wraps and decrypts', 'no unwrapped generic secret'],
      hasUnreadableAttributes: true,
    },
    {
      lacks: ['RSA_PKCS', 'AES_KEY_WRAP', 'AES_CBC_PAD', 'AES_KEY_GEN', 'EC_KEY_PAIR_GEN'],
      refuses: ['RSA_PKCS_OAEP'],
      policies: ['no wrapping', 'no foreign wrapping key', 'no unwrapped RSA key on the token'],
      hasOnlySha1: true,
    },
    { moved: 4, byFallback: 0, blocked: 1 },
  ],
])('keeps them for a target that cannot be probed and %s', async (_, source, target, expected) => {
  const seen = { moved: 0, byFallback: 0, blocked: 0 };
  await holds(await newEstate(), source, target, seen);
  expect(seen).toEqual(expected);
});
