/**
 * Plays every kind of object against every pair of devices. `survey`, the plan, `check` and `overview` must give each
 * object the same route, and the answers that the screen offers must give a successor to each key that it names.
 */
import { expect, test } from 'vitest';
import { boolAttribute, textAttribute } from '../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKM } from '../../src/adapters/pkcs11/module/constants.ts';
import type { MigrationDocument, OpenTask } from '../../src/operations/report/documents.ts';
import { parametersOf } from '../../src/primitives/keys/curve.ts';
import { MigrationFixture, simulated } from '../support/migration/migration-fixture.ts';
import { onToken } from '../support/pkcs11/application-keys.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const SOURCES = ['pkcs11', 'luna-classic', 'cloudhsm', 'yubihsm', 'vault'] as const;
const TARGETS = ['pkcs11', 'cloudhsm', 'yubihsm', 'kms', 'vault'] as const;
const TYPES = ['aes-128', 'aes-192', 'aes-256', 'des3', 'hmac-256', 'ec-p256', 'rsa-2048'] as const;
const LACKING: Readonly<Record<string, readonly string[]>> = { yubihsm: ['des3'], vault: ['aes-192', 'des3'] };

type Source = (typeof SOURCES)[number];
type Target = (typeof TARGETS)[number];

const ONLY_DERIVES =
  'encrypt: false, decrypt: false, sign: false, verify: false, wrap: false, unwrap: false, derive: true';
const PUBLIC_KEY = `
  - { id: pair, do: source.generate-rsa-key-pair, with: { purpose: wrapping, label: temporary } }
  - { id: half, do: source.export-public-key, with: { key: "\${{ steps.pair.public_key }}" } }`;
const WITHOUT_PAIR = '\n  - { do: source.delete-key, with: { key: "${{ steps.pair.private_key }}" } }';

/** The steps that create the objects which `simulator fill` does not have. */
const OTHER_OBJECTS: Partial<Record<Source, string>> = {
  pkcs11: `${PUBLIC_KEY}${WITHOUT_PAIR}
  - { do: source.generate-key, with: { type: aes, bits: 256, label: master, attributes: { ${ONLY_DERIVES} } } }`,
  yubihsm: `${PUBLIC_KEY}
  - { do: source.put-opaque, with: { data: "\${{ steps.half.pem }}", label: opaque } }${WITHOUT_PAIR}
  - { do: source.generate-key, with: { type: aes, bits: 256, label: wrap-key, purpose: wrapping } }`,
};

async function withAllKinds(source: Source, target: Target): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', source) + simulated('target', target));
  for (const type of TYPES.filter((each) => !LACKING[source]?.includes(each))) {
    await fixture.fill(`free-${type}-`, 1, { type });
    await fixture.fill(`fixed-${type}-`, 1, { type, isExportable: false });
  }
  const steps = OTHER_OBJECTS[source];
  if (steps === undefined) return fixture;
  fixture.write('more.yaml', `keyferry: 1\nplaybook: more\ndevices: { source: ${source} }\nprepare:${steps}\n`);
  await fixture.json(0, 'run', 'more.yaml', '--yes', '--home', 'elsewhere');
  return fixture;
}

type Route = 'move' | 'replace' | 'people';
type Routes = Record<string, Route>;

const OF_SURVEY: Readonly<Record<string, Route>> = {
  move: 'move',
  'move-pair': 'move',
  're-encrypt': 'replace',
  're-issue': 'replace',
  decide: 'people',
  clone: 'people',
};

async function surveyed(fixture: MigrationFixture): Promise<Routes> {
  const { keys } = await fixture.json<{ keys: Record<'label' | 'route', string>[] }>(0, 'survey');
  return Object.fromEntries(keys.flatMap(({ label, route }) => (OF_SURVEY[route] ? [[label, OF_SURVEY[route]]] : [])));
}

async function planned(fixture: MigrationFixture): Promise<Routes> {
  const { json } = await fixture.keyferry('migrate', '--dry-run', '--items', '--json');
  const routeOf = ({ fate, what }: Record<string, string>): Route => {
    if (fate !== 'work') return 'people';
    return /successor|replaced/.test(what ?? '') ? 'replace' : 'move';
  };
  const lines = (json.items as Record<string, string>[]).filter(({ fate }) => fate !== 'done');
  return Object.fromEntries(lines.map((line) => [line.label, routeOf(line)]));
}

/** Returns the labels of the objects for which the check, and the overview after it, count on `migrate`. */
async function sentToMigrate(fixture: MigrationFixture): Promise<readonly string[]> {
  await fixture.json(5, 'check');
  const { openWork } = await fixture.json<{ openWork: OpenTask[] }>(0, 'overview');
  return openWork.find(({ what }) => what === 'move')?.objects.toSorted() ?? [];
}

const withRoute = (routes: Routes): readonly string[] =>
  Object.keys(routes)
    .filter((label) => routes[label] !== 'people')
    .sort();

async function agreedRoutes(fixture: MigrationFixture): Promise<Routes> {
  const routes = await planned(fixture);
  // A survey names the objects that are no keys without a route.
  const ofKeys = Object.entries(routes).filter(([label]) => !/temporary/.test(label));
  expect(await surveyed(fixture)).toEqual(Object.fromEntries(ofKeys));
  expect(await sentToMigrate(fixture)).toEqual(withRoute(routes));
  return routes;
}

/** The types of exportable keys that cannot go from one device to the other, and whose successors the screen offers. */
function offeredBetween(source: Source, target: Target): readonly string[] {
  // An exportable key of Vault can always go to an HSM, so it gets no successor.
  if (source === 'vault') return [];
  const refused = { yubihsm: ['des3', 'hmac-256'], kms: ['aes-128', 'aes-192', 'des3'], vault: ['aes-192', 'des3'] };
  const ofTarget = target === 'pkcs11' || target === 'cloudhsm' ? [] : refused[target];
  const types = new Set([...ofTarget, ...(source === 'yubihsm' ? ['hmac-256'] : [])]);
  return [...types].filter((type) => !LACKING[source]?.includes(type)).sort();
}

const PAIRS = SOURCES.flatMap((source) => TARGETS.map((target) => [source, target] as const));

soakTest.each(everyNth(12, PAIRS, 2))(
  'all screens give each object one route from %s to %s',
  async (source, target) => {
    const fixture = await withAllKinds(source, target);
    const answers = 'subject: "CN={label}", without_certificates: true, elsewhere: "nothing, says Operations"';
    fixture.describe(`inputs: { ${answers} }`);
    const before = await agreedRoutes(fixture);
    const { openWork = [] } = (await fixture.keyferry('migrate', '--dry-run', '--json'))
      .json as Partial<MigrationDocument>;
    const offered = openWork.find(({ what }) => what === 'successor')?.objects ?? [];
    fixture.describe(`inputs: { ${answers}, also_extractable: true, type: aes-256 }`);
    const after = await agreedRoutes(fixture);
    expect(offered.toSorted()).toEqual(offeredBetween(source, target).map((type) => `free-${type}-0001`));
    for (const label of offered) expect([label, before[label], after[label]]).toEqual([label, 'people', 'replace']);
    for (const label of withRoute(before)) expect([label, after[label]]).toEqual([label, before[label]]);
  },
);

const STATEMENTS = 'elsewhere: "nothing, says Operations", subject: "CN={label}", without_certificates: true';

soakTest('the offered successor lets the old device go, and needs no escrow copy', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'kms'));
  await fixture.fill('short-', 1, { type: 'aes-128' });
  fixture.describe(`inputs: { ${STATEMENTS} }`);
  const { runs, waitingFor } = await fixture.migrate(3);
  expect([runs, waitingFor]).toMatchObject([
    [],
    [{ text: expect.stringContaining('{ keys: [short-0001], disposition: replace }') }],
  ]);

  fixture.describe(`inputs: { ${STATEMENTS}, also_extractable: true, allow_lost: "sign,verify,wrap,unwrap" }`);
  const offer = expect.objectContaining({ what: 'successor' });
  expect(await fixture.json(0, 'overview')).toMatchObject({ openWork: expect.not.arrayContaining([offer]) });
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
  // The consent was about generating the successor, so the migration stays finished without it.
  fixture.describe(`inputs: { ${STATEMENTS}, allow_lost: "sign,verify,wrap,unwrap" }`);
  expect(await fixture.migrate(0)).toMatchObject({ stages: [], next: 'keyferry retire --step 1' });
});

test('a signing key of a kind that gets no successor needs a decision, and no subject for a CSR', async () => {
  const fixture = new MigrationFixture();
  await onToken(fixture, 'source', async ({ module, session }) => {
    const name = [boolAttribute(CKA.TOKEN, true), textAttribute(CKA.LABEL, 'seal'), textAttribute(CKA.ID, 'seal')];
    const curve = { type: CKA.EC_PARAMS, value: parametersOf('brainpoolP256r1') };
    const uses = [boolAttribute(CKA.SIGN, true), boolAttribute(CKA.EXTRACTABLE, false)];
    await module.C_GenerateKeyPair(session, { type: CKM.EC_KEY_PAIR_GEN }, [...name, curve], [...name, ...uses]);
  });
  expect(await agreedRoutes(fixture)).toEqual({ seal: 'people' });
  expect((await fixture.migrate(4)).openWork).toMatchObject([
    { what: 'decision', text: expect.stringContaining('generates no successor for a key of this kind') },
  ]);
});

soakTest('a block ends when the check needs none of the blocked keys', async () => {
  const fixture = new MigrationFixture(simulated('source', 'pkcs11') + simulated('target', 'kms'));
  await fixture.fill('short-', 1, { type: 'aes-128' });
  fixture.write('leave.csv', 'label,by,reason\nshort-0001,Operations,nobody uses it\n');
  await fixture.json(0, 'check', '--leave', 'leave.csv');
  const { state, check, next } = await fixture.migrate(0);
  expect([state, check?.canGo, next]).toEqual(['done', true, expect.stringContaining('keyferry evidence')]);
  expect(check?.notes.join()).toContain('AWS KMS accepts only AES-256');
});

test('migrate refuses exactly those inputs that no stage would pass on', async () => {
  const fixture = new MigrationFixture(simulated('source', 'yubihsm') + simulated('target', 'kms'));
  await fixture.fill('disk-', 1);
  await fixture.migrate(0, '--dry-run', '-i', 'aes_bits=256');
  for (const name of ['prefix', 'folder', 'files', 'manifest', 'user'])
    expect(await fixture.migrate(2, '--dry-run', '-i', `${name}=x`)).toMatchObject({
      error: { code: 'input-invalid' },
    });
});

test('a saved plan has no cut-over for the file of a left key, which keeps the old device until its row is gone', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('free-', 1);
  await fixture.fill('fixed-', 1, { isExportable: false });
  await fixture.json(0, 'simulator', 'encrypt', 'source', '--count', '1');
  fixture.write('leave.csv', 'label,by,reason\nfixed-0001,Operations,nobody needs its data\n');
  fixture.describe('data: data/files.csv\nleave: leave.csv\ninputs: { elsewhere: "nothing, says Operations" }');
  const { stdout } = await fixture.keyferry('migrate', '--out', 'saved.plan');
  expect(stdout).toContain('its key stays behind');
  expect(stdout).not.toMatch(/\b0 (re-encrypted )?files/);
  await fixture.migrate(4, 'saved.plan', '--allow-plaintext');
  expect(await fixture.labels('target')).toEqual(['free-0001']);
  fixture.write('data/files.csv', 'path,key,mode\n');
  await fixture.json(0, 'check');
});

// A listed file keeps its key, although that key stays behind.
soakTest.each([1, 2])('among %i listed files, the one of a key that stays behind blocks no cut-over', async (count) => {
  const fixture = new MigrationFixture();
  await fixture.fill('fixed-', count, { isExportable: false });
  await fixture.json(0, 'simulator', 'encrypt', 'source', '--count', `${count}`);
  fixture.write('leave.csv', 'label,by,reason\nfixed-0001,Operations,nobody needs its data\n');
  fixture.describe('data: data/files.csv\nleave: leave.csv\ninputs: { elsewhere: "nothing, says Operations" }');
  const { stages } = await fixture.migrate(4, '--allow-plaintext', '--cut-over');
  expect(stages.find(({ stage }) => stage === 'cut-over')).toMatchObject({
    summary: { move: count - 1, block: 0 },
    skipped: [{ examples: ['sample-1.bin'], causes: ['left-key'] }],
  });
});
