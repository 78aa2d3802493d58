/**
 * Plays the comparisons in old/ and those that use src/proof over fake devices. Every call gets every possible reply,
 * whatever the earlier replies were. Both versions must make the same calls and give the same answer.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { expect, test } from 'vitest';
import type { BoundDevice, ChallengeRequest, FingerprintRequest } from '../../../src/device/adapter.ts';
import { KeyferryError } from '../../../src/errors/keyferry-error.ts';
import { FINGERPRINT_METHODS, type Fingerprint } from '../../../src/keys/fingerprint.ts';
import type { KeyRef } from '../../../src/keys/key-record.ts';
import { OldKey } from '../../../src/ledger/gate/old-key.ts';
import { isCopyOf } from '../../../src/plan/challenged-copies.ts';
import { compareKeys } from '../../../src/workflows/calls/comparison.ts';
import { isCopyOf as oldIsCopyOf } from './old/challenged-copies.ts';
import { compareKeys as oldCompareKeys } from './old/comparison.ts';
import { OldKey as OldOldKey } from './old/old-key.ts';
import { comparisonOf } from './old/rollback-judgement.ts';
import { comparisonPreview } from './old/step-preview.ts';
import { verifyKey } from './old/verify-run.ts';

const CODES = ['key-not-found', 'key-ambiguous', 'verification-failed', 'device-lost'] as const;
const ERRORS = CODES.map((code) => new KeyferryError(code, code));
const [SALT, salt] = ['01', Uint8Array.of(1)];
const ECB: Fingerprint = { method: 'encrypt-ecb', value: 'a' };
const MAC: Fingerprint = { method: 'mac', value: 'a' };
const SAMPLED: Fingerprint = { ...ECB, sample: '07'.repeat(64) };

let path: { at: number; count: number }[] = [];
let depth = 0;
let calls: unknown[] = [];

function pick<Options extends unknown[]>(...options: Options): Options[number] {
  const choice = path[depth] ?? { at: 0, count: options.length };
  path[depth++] = choice;
  return options[choice.at];
}
const either = (): boolean => pick(false, true);

async function reply(call: unknown, ...answers: unknown[]): Promise<unknown> {
  calls.push(call);
  const answer = pick(...answers, ...ERRORS);
  if (answer instanceof Error) throw answer;
  return answer;
}

async function unsupported(call: unknown): Promise<null> {
  calls.push(call);
  return null;
}

function fake(role: string, fingerprints: readonly string[], needsChallenges = false, kinds = ['encrypt', 'wrap']) {
  const device = {
    ping: () => unsupported([role, 'ping']),
    read: (...args: unknown[]) => reply([role, 'read', args], { kcv: null }, { kcv: 'a' }, { kcv: 'b' }),
    fingerprint(request: FingerprintRequest) {
      const call = [role, 'fingerprint', request];
      const method = request.methods.find((each) => fingerprints.includes(each));
      return method ? reply(call, null, { method, value: 'a' }, { method, value: 'b' }) : unsupported(call);
    },
    challenge(request: ChallengeRequest) {
      // The random data is overwritten, so that the later calls of both versions can be compared.
      request.data.fill(9);
      const call = [role, 'challenge', request];
      const own = role === 'source' ? salt : { data: salt, encrypted: salt };
      return kinds.includes(request.kind) ? reply(call, null, own) : unsupported(call);
    },
    answer: (request: unknown) => reply([role, 'answer', request], null, true, false),
  };
  const description = { serial: role, capabilities: { fingerprints, needsChallenges } };
  return { role, device, description, settings: { name: role } } as unknown as BoundDevice;
}
const byRole = (...all: BoundDevice[]) => new Map(all.map((bound) => [bound.role, bound]));
const TWO = ['encrypt-ecb', 'mac'];
const ONE = ['encrypt-ecb'];
const keyOn = (device: string, fingerprint: Fingerprint | null, type = 'aes') =>
  ({ kind: 'key', device, locator: { serial: device, type, fingerprint, uniqueId: 'u' } }) as KeyRef;

/** Imports a function that its module does not export. */
async function inner(file: string, name: string): Promise<(...args: unknown[]) => Promise<unknown>> {
  const built = fileURLToPath(new URL(`../../../dist/${file}`, import.meta.url));
  writeFileSync(`${built}.open.js`, `${readFileSync(`${built}.js`, 'utf8')}\nexport { ${name} };`);
  return (await import(`${built}.open.js`).finally(() => rmSync(`${built}.open.js`)))[name];
}

async function playAll(name: string, play: (isOld: boolean) => Promise<unknown>): Promise<void> {
  const once = async (isOld: boolean) => {
    [depth, calls] = [0, []];
    const answer = await play(isOld).catch((error: unknown) => {
      if (error instanceof KeyferryError) return error.code;
      throw error;
    });
    return { answer, calls };
  };
  let count = 0;
  path = [];
  do {
    const [before, after] = [await once(true), await once(false)];
    if (!isDeepStrictEqual(before, after)) expect(after).toStrictEqual(before);
    count += 1;
    for (let last = path.at(-1); last !== undefined && ++last.at === last.count; last = path.at(-1)) path.pop();
  } while (path.length > 0);
  process.stdout.write(`${name}: ${count} combinations\n`);
}

test('a run', () =>
  playAll('run', (isOld) => {
    // With all six methods, the devices have no challenges, which keeps the number of combinations bounded.
    const [methods, kinds] = either() ? [FINGERPRINT_METHODS, []] : [TWO, undefined];
    const run = { salt, devices: byRole(fake('source', methods, false, kinds), fake('target', methods, false, kinds)) };
    const known = pick(null, ECB, MAC);
    const keys = { source: keyOn('source', ECB), target: keyOn('target', null), mayBeWeak: kinds ? false : either() };
    return isOld
      ? oldCompareKeys(run, { ...keys, sourceFingerprint: known })
      : compareKeys('run', run, { ...keys, known });
  }));

test('a namesake', () =>
  playAll('namesake', (isOld) =>
    (isOld ? oldIsCopyOf : isCopyOf)(
      keyOn(pick('source', 'unbound'), null),
      keyOn(pick('target', 'unbound'), null, pick('aes', 'des3')),
      byRole(fake('source', TWO), fake('target', TWO)),
    ),
  ));

test('a plan', async () => {
  const now = await inner('plan/step-preview', 'comparisonPreview');
  await playAll('plan', (isOld) => {
    const record = { ...keyOn('source', pick(null, ECB)), class: pick('secret', 'private'), attributes: {} };
    const draft = { record, there: pick(null, 'there'), missing: pick([], ['step']) };
    const target = keyOn(pick('target', 'unbound'), pick(null, ECB, MAC, { ...ECB, value: 'b' }));
    const playbook = { each: [], verify: pick('weak', 'strong'), over: { kind: 'keys', from: 'source' } };
    const devices = byRole(fake('source', TWO, either()), fake('target', TWO));
    const context = { playbook, devices, salt: pick(salt, null) };
    return (isOld ? comparisonPreview : now)(draft as never, target, context as never);
  });
});

test('a rollback', async () => {
  const now = await inner('workflows/cleanup/rollback-judgement', 'comparisonOf');
  await playAll('rollback', (isOld) => {
    const run = { salt, plan: { salt: SALT }, devices: byRole(fake('source', TWO), fake('target', TWO)) };
    const source = either() ? null : { ref: keyOn('source', ECB), fingerprint: pick(null, ECB, MAC) };
    return (isOld ? comparisonOf : now)(run as never, source, keyOn('target', pick(null, ECB, SAMPLED)));
  });
});

const markOf = (fingerprint: Fingerprint, at: number, markSalt = '02') => ({ fingerprint, at, by: { salt: markSalt } });

/** Picks each field when it is first read, so that fields which nobody reads add no combinations. */
function lazy(fields: Record<string, () => unknown>): never {
  const values = new Map<string, unknown>();
  const get = (_: object, name: string): unknown => {
    if (!values.has(name)) values.set(name, fields[name]?.());
    return values.get(name);
  };
  return new Proxy({}, { get }) as never;
}

test('verify', async () => {
  const now = await inner('workflows/checks/verify-run', 'verifyKey');
  await playAll('verify', async (isOld) => {
    // The whole tree is too large. Each variant has all replies for one part of it.
    const variant = pick('fingerprints', 'challenges', 'kcv', 'records', 'successor', 'file');
    const isLive = ['fingerprints', 'challenges', 'kcv'].includes(variant);
    const methods = variant === 'challenges' || variant === 'kcv' ? [] : ONE;
    const kinds = variant === 'challenges' ? ['encrypt'] : [];
    const entry = lazy({
      destroyed: () => (variant === 'records' ? {} : undefined),
      isSwitchedOff: either,
      compared: () => (isLive ? undefined : pick(undefined, markOf(ECB, 1), markOf(SAMPLED, 1))),
    });
    const run = {
      salt,
      plan: { salt: SALT, each: [] },
      playbook: { over: { kind: 'keys', from: 'source' }, verify: variant === 'kcv' ? 'weak' : 'strong' },
      ledger: { find: ({ locator }: KeyRef) => (locator.serial === 'source' ? entry : { arrival: {}, destroyed: {} }) },
      devices: byRole(fake('source', methods, false, kinds), fake('target', methods, !isLive && either(), kinds)),
    };
    const record = { ...keyOn('source', pick(null, ECB)), kcv: pick(null, 'a') };
    const source = { kind: variant === 'file' ? 'file' : 'key', record };
    const stored = { item: { source }, target: { isReplaced: variant === 'successor' } };
    return await (isOld ? verifyKey : now)(
      run as never,
      stored as never,
      keyOn('target', isLive ? null : pick(null, ECB)),
    );
  });
});

function oldKey(isOld: boolean, bound: BoundDevice, hasRecords: boolean): OldKey | OldOldKey {
  const record = { ...keyOn('source', pick(null, ECB)), kcv: pick(null, 'a'), attributes: { encrypt: either() } };
  const move = { ...markOf(ECB, 0, '03'), kind: 'copy', state: 'holds', source: ECB, locator: { serial: 'target' } };
  const records = (): object =>
    pick(
      { uses: [] },
      { isSwitchedOff: true, kcv: 'b' },
      { mark: markOf(ECB, 1) },
      { compared: markOf(SAMPLED, 2), mark: markOf(ECB, 1, SALT) },
      { arrivals: [{ ...move, kind: 'successor' }, { ...move, state: 'lost' }, move] },
    );
  const entry = hasRecords ? { uses: ['encrypt'], kcv: 'a', arrivals: [], ...records() } : undefined;
  return new (isOld ? OldOldKey : OldKey)(bound, record as never, entry as never, SALT);
}

test('the gate', () =>
  playAll('gate', async (isOld) => {
    const hasRecords = either();
    const [methods, kinds] = hasRecords ? [ONE, ['encrypt']] : [TWO, undefined];
    const old = oldKey(isOld, fake('source', methods, false, kinds), hasRecords);
    const match = await old.compare(fake('target', methods, either(), kinds && []), keyOn('target', MAC).locator);
    return match && [match.isSame, match.material];
  }));

test('the source of a run', () =>
  playAll('source', (isOld) => {
    const arrival = { by: { salt: pick(SALT, '02') }, source: pick(null, ECB, MAC, SAMPLED, { ...ECB, value: 'b' }) };
    return oldKey(isOld, fake('source', TWO), either()).wasSourceOf(arrival as never);
  }));
