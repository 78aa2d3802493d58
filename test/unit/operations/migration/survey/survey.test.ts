/**
 * Tests the routes of a survey that do not depend on the capabilities of a device.
 * test/integration/modules/survey-softhsm.soak.test.ts tests the others.
 */
import { expect, it } from 'vitest';
import { PlannedRoutes } from '../../../../../src/operations/migration/survey/planned-routes.ts';
import { type Destination, type Successor, survey } from '../../../../../src/operations/migration/survey/survey.ts';
import { type KeyRecord, locatorName } from '../../../../../src/primitives/keys/key-record.ts';
import type { Plan, PlanItem } from '../../../../../src/records/plans/model.ts';
import { arrived, ledgerAfter, recordedRun } from '../../../../support/journal/ledger-runs.ts';

const key = (more: Partial<KeyRecord> = {}): KeyRecord => ({
  locator: { serial: '1', class: 'secret', type: 'aes', id: '01', label: '61', fingerprint: null },
  ...{ handle: '1', label: 'a', labelIsHex: false, id: '01', class: 'secret', type: 'aes', bits: 256, kcv: null },
  ...{ attributes: { decrypt: true }, exportable: false, reason: 'not extractable' },
  ...more,
});

const plan = (playbook: string, blocks: readonly string[], ...items: Partial<PlanItem>[]): Plan =>
  ({
    head: { playbook, blocks },
    items: items.map((item) => ({ ...item, source: { kind: 'key', record: key({ exportable: true }) } })),
  }) as unknown as Plan;

interface Plans {
  readonly plans?: readonly Plan[];
  readonly lossyPlans?: readonly Plan[];
}

const routeOf = (record: KeyRecord, ...destinations: readonly (Partial<Destination> & Plans)[]) => {
  const full = destinations.map(({ plans = [], lossyPlans = [], name = 'new', ...each }) => {
    const planned = new PlannedRoutes(name);
    for (const each of lossyPlans) planned.addLossy(each);
    for (const each of plans) planned.add(each);
    return { name, cloning: null, successors: new Map(), planned, ...each };
  });
  return survey({ keys: [record], destinations: full, certificates: new Map(), now: new Date() })[0];
};

const CLONING = { condition: 'both are clones', command: 'vendor copy KEY' };

it('does nothing for a key that is on the destination already, even if another playbook could move it', () => {
  const plans = [plan('a', [], { action: 'duplicate' }), plan('b', [], { action: 'move' })];
  expect(routeOf(key({ exportable: true }), { plans })).toMatchObject({
    route: 'nothing',
    reason: 'is already on new',
  });
});

it('takes the playbook that works if another one is blocked', () => {
  const plans = [plan('a', ['new is full'], { action: 'move' }), plan('b', [], { action: 'move' })];
  expect(routeOf(key({ exportable: true }), { plans })).toMatchObject({ route: 'move', by: 'b', to: 'new' });
});

it('needs another plan only while an exportable key that is not public has no route', () => {
  const planned = new PlannedRoutes('new');
  const half = key({ class: 'public', locator: { ...key().locator, class: 'public' } });
  const [first, locator] = [key({ exportable: true }), { ...key().locator, id: '02' }];
  planned.add(plan('a', [], { action: 'block' }));
  expect(planned.hasRoutes([first, half])).toBe(false);
  planned.add(plan('b', [], { action: 'move' }));
  expect(planned.hasRoutes([first, half, key({ locator, exportable: false })])).toBe(true);
  expect(planned.hasRoutes([first, key({ locator, exportable: true })])).toBe(false);
});

it('says what blocks a key that could leave', () => {
  const plans = [plan('a', ['new is full'], { action: 'move' })];
  const found = routeOf(key({ exportable: true, reason: null }), { plans });
  expect(found).toMatchObject({
    route: 'decide',
    reason: 'new is full',
  });
});

it('replaces no key that can move as soon as somebody accepts the loss of a restriction', () => {
  const plans = [plan('a', [], { action: 'block', reason: 'new cannot give its copy the restriction end-date' })];
  const found = routeOf(key({ exportable: true, reason: null }), {
    plans,
    lossyPlans: [plan('a', [], { action: 'move' })],
  });
  expect(found).toMatchObject({ route: 'decide', reason: plans[0]?.items[0]?.reason, by: 'a', to: 'new' });
});

it("names the vendor's way for a key that only the vendor's devices may have", () => {
  const found = routeOf(key(), { cloning: CLONING });
  expect(found).toMatchObject({
    route: 'clone',
    by: 'vendor copy KEY',
    reason: 'can be copied to new if both are clones',
  });
});

const successor = (about: Successor): Partial<Destination> => ({
  successors: new Map([[locatorName(key().locator), about]]),
});

it('names the playbook that generates a new key for one that is non-exportable', () => {
  const found = routeOf(key(), { name: 'kms' }, successor({ state: 'possible', by: 'replace-keys' }));
  expect(found).toMatchObject({ route: 're-encrypt', to: 'new', by: 'replace-keys' });
  expect(found?.reason).toMatch(
    /and replace-keys generates a new key on new; then reencrypt-data re-encrypts the data$/,
  );
});

it('has nothing to do for a signing key with a successor, even if the key could be copied', () => {
  const signing = key({ class: 'private', attributes: { sign: true } });
  const found = routeOf(signing, { cloning: CLONING, ...successor({ state: 'there' }) });
  expect(found).toMatchObject({ route: 'nothing', reason: 'has a successor on new', to: 'new' });
});

it('does not call a replaced key finished while nobody has said that no data needs it', () => {
  const found = routeOf(key(), successor({ state: 'there' }));
  expect(found).toMatchObject({ route: 're-encrypt', to: 'new', by: 'reencrypt-data' });
  expect(found?.reason).toMatch(/^has a successor on new, but data may still need the old key/);
});

it('says what is missing if a successor waits for its certificate, or cannot be generated', () => {
  expect(routeOf(key(), successor({ state: 'uncertified', by: 'store-certificates' }))).toMatchObject({
    route: 're-issue',
    reason: 'has a successor on new without a certificate; store-certificates stores it',
    by: 'store-certificates',
  });
  const refused = routeOf(key(), successor({ state: 'impossible', reason: 'id 01 belongs to another key' }));
  expect(refused?.reason).toMatch(/decrypted here, but new cannot have a new key: id 01 belongs to another key$/);
  expect(refused?.by).toBeUndefined();
});

it('says that no playbook takes a key of this kind', () => {
  const found = routeOf(key({ exportable: true, reason: null }), { name: 'kms' }, { name: 'new' });
  expect(found?.reason).toMatch(/^no playbook moves a key of this kind to kms or new;/);
});

it.each([
  ['a kind that keyferry does not know', { type: 'other' }, /does not know this kind/],
  ['an object that the device reads badly', { isUnclear: true }, /does not know this kind/],
  ['a key that others are derived from', { attributes: { derive: true } }, /cannot be derived from another$/],
] as const)('leaves the decision to people for %s', (_name, more, reason) => {
  const found = routeOf(key(more));
  expect(found?.route).toBe('decide');
  expect(found?.reason).toMatch(reason);
});

it.each([
  [{ type: 'rsa', bits: 1024, class: 'public' }, 'RSA with 1024 bits is too short'],
  [{ type: 'generic-secret', bits: 80 }, 'a secret of 80 bits is too short'],
  [{ type: 'other', algorithm: 'hmac-sha256', bits: 80 }, 'a secret of 80 bits is too short'],
  [{ type: 'ec', curve: 'P-192', bits: 192, class: 'private' }, 'a key on P-192 is too short'],
  [{ type: 'rsa', bits: 4096, class: 'private' }, 'a quantum computer could break'],
  [{ type: 'other', algorithm: 'x25519', class: 'private' }, 'a quantum computer could break'],
] as const)('marks a weak key', (more, concern) => {
  expect(routeOf(key(more))?.concerns.join()).toContain(concern);
});

it.each([
  ['copy', 'migrated', 'nothing', 'has moved, according to earlier runs'],
  ['successor', 'replaced', 're-encrypt', /^has a successor, .*, but data may still need the old key/],
] as const)(
  'knows the keys that a run has processed, also without a destination (%s)',
  async (fact, state, route, reason) => {
    const ledger = await ledgerAfter(recordedRun(1, fact, [arrived(key(), state)]));
    const [found] = survey({ keys: [key()], destinations: [], certificates: new Map(), ledger, now: new Date() });
    expect(found).toMatchObject({ route, reason: expect.stringMatching(reason) });
  },
);

it.each([
  { type: 'aes', bits: 256 },
  { type: 'rsa', bits: 2048, class: 'public' },
  { type: 'other', algorithm: 'ml-dsa', class: 'private' },
  { type: 'other', class: 'private' },
] as const)('does not say that a quantum computer breaks %j', (more) => {
  expect(routeOf(key(more))?.concerns).toEqual([]);
});

it('says that nobody has to move the credentials of the device', () => {
  expect(routeOf(key({ type: 'other', isLogin: true }))).toMatchObject({ route: 'nothing' });
});
