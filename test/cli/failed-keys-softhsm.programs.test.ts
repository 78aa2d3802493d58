/** A key that fails holds up only itself. SoftHSM cannot wrap an RSA key that was imported without its CRT numbers. */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { rmSync } from 'node:fs';
import { afterAll, expect, test } from 'vitest';
import { MigrationFixture } from '../support/migration/migration-fixture.ts';
import { CK, CLASS, KEY, PlainModule, type Template } from '../support/modules/plain-module.ts';
import { makeSoftHsmToken, useSoftHsm } from '../support/modules/softhsm.ts';

const softHsm = makeSoftHsmToken();
const { conf, module: path, pin, dir } = softHsm;
const SCENES = ['few', 'escrow', 'many'] as const;
const ROLES = ['source', 'target', 'spare'] as const;
for (const scene of SCENES) for (const role of ROLES) makeSoftHsmToken({ dir, label: `${scene}-${role}` });
useSoftHsm(softHsm);
afterAll(() => rmSync(dir, { recursive: true, force: true }));

const aesKey = (isExportable: boolean): Template => [
  [CK.CLASS, CLASS.SECRET_KEY],
  [CK.KEY_TYPE, KEY.AES],
  [CK.VALUE, randomBytes(32)],
  [CK.EXTRACTABLE, isExportable],
];

function unwrappableKey(): Template {
  const { n, e, d } = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ format: 'jwk' });
  return [
    [CK.CLASS, CLASS.PRIVATE_KEY],
    [CK.KEY_TYPE, KEY.RSA],
    [CK.MODULUS, Buffer.from(n ?? '', 'base64url')],
    [CK.PUBLIC_EXPONENT, Buffer.from(e ?? '', 'base64url')],
    [CK.PRIVATE_EXPONENT, Buffer.from(d ?? '', 'base64url')],
    [CK.EXTRACTABLE, true],
  ];
}

/** The failing keys come first in the plan. `moves` is exportable, and `fixed` needs a successor. */
function withFailingKeys(scene: (typeof SCENES)[number], count: number): MigrationFixture {
  const keys = new Map([
    ['moves', aesKey(true)],
    ['fixed', aesKey(false)],
  ]);
  for (let number = 1; number <= count; number += 1) keys.set(`failing-${number}`, unwrappableKey());
  const module = PlainModule.load(path);
  const session = module.open(`${scene}-source`, pin);
  for (const [label, key] of keys)
    module.create(session, [...key, [CK.TOKEN, true], [CK.SENSITIVE, true], [CK.LABEL, label], [CK.ID, label]]);
  module.close(session);
  const devices = ROLES.map(
    (role) =>
      `  ${role}: { adapter: pkcs11, driver: pkcs11, module: ${path}, token: ${scene}-${role}, pin: { env: PIN } }\n`,
  );
  return new MigrationFixture(devices.join(''), { SOFTHSM2_CONF: conf, PIN: pin });
}

const STATEMENT = 'inputs: { elsewhere: "nothing else, says Operations" }';

test('the other keys get all their stages, no wrapping pair stays, and a row under leave ends it', async () => {
  const fixture = withFailingKeys('few', 3);
  fixture.describe(STATEMENT);
  for (const stages of [2, 1]) {
    const { state, runs, openWork } = await fixture.migrate(1);
    expect([state, runs.length]).toEqual(['failed', stages]);
    expect(openWork).toMatchObject([{ what: 'decision', count: 3, text: expect.stringContaining(`${runs[0]?.run}`) }]);
    expect(await fixture.labels('target')).toEqual(['fixed', 'moves']);
  }
  const rows = [1, 2, 3].map((number) => `failing-${number},Operations,nobody uses it\n`);
  fixture.write('leave.csv', `label,by,reason\n${rows.join('')}`);
  fixture.describe(`${STATEMENT}\nleave: leave.csv`);
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
});

test('a key whose escrow copy has failed does not move, and the others do', async () => {
  const fixture = withFailingKeys('escrow', 1);
  fixture.describe(`${STATEMENT}\nescrow: spare`);
  const { stages } = await fixture.migrate(1);
  expect(stages.find(({ stage }) => stage === 'move')?.blocked).toMatchObject([
    { examples: ['failing-1'], reason: expect.stringContaining('its escrow copy has failed') },
  ]);
  expect(await fixture.labels('spare')).toEqual(['moves']);
  expect(await fixture.labels('target')).toEqual(['fixed', 'moves']);
});

test('many failures still stop the migration', async () => {
  const fixture = withFailingKeys('many', 12);
  const { state, error, runs } = await fixture.migrate(1);
  expect([state, error?.code, runs.length]).toEqual(['paused', 'run-stopped', 1]);
  expect(runs[0]?.summary).toMatchObject({ failed: 11, pending: 2 });
});
