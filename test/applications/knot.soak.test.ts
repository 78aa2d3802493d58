/** Knot DNS signs a zone with a key on a token. kzonecheck checks the signatures, and ldns the DS of the parent. */
import { expect, test } from 'vitest';
import { SOFTHSM_MODULE } from '../support/modules/softhsm.ts';
import { ApplicationFixture, PIN, type Token, WAITING } from './fixture.ts';
import { Recipe } from './recipe.ts';
import { expectBogus, expectValid, writeZone, ZONE } from './zone.ts';

/** Writes `TOKEN.conf`. `database` is the folder in which Knot notes its keys. */
function configureKnot(fixture: ApplicationFixture, token: Token, database: string): void {
  const { dir } = fixture;
  const keystore = `pkcs11:token=${token};pin-value=${PIN} ${SOFTHSM_MODULE}`;
  fixture.writeLines(
    `${token}.conf`,
    ...['server:', `  rundir: ${dir}`, 'database:', `  storage: ${dir}/${database}`],
    ...['keystore:', '  - id: hsm', '    backend: pkcs11', `    config: "${keystore}"`],
    ...['policy:', '  - id: by-hand', '    keystore: hsm', '    manual: on'],
    ...['zone:', `  - domain: ${ZONE}`, `    storage: ${dir}`, '    dnssec-signing: on', '    dnssec-policy: by-hand'],
  );
}

async function signZone(fixture: ApplicationFixture, token: Token, file: string): Promise<void> {
  await fixture.do(`kzonesign -c ${token}.conf -o signed ${ZONE}`, `mv signed/${ZONE}.zone ${file}`);
}

async function knotFixture(): Promise<ApplicationFixture> {
  const fixture = new ApplicationFixture('knot', 'knot-dnssecutils', 'ldnsutils', 'opensc');
  writeZone(fixture);
  configureKnot(fixture, 'old', 'first');
  await fixture.do('mkdir first second signed');
  return fixture;
}

async function publishZone(fixture: ApplicationFixture): Promise<void> {
  await signZone(fixture, 'old', 'earlier.zone');
  await fixture.do(`keymgr -c old.conf ${ZONE} ds > parent.ds`);
}

async function expectBothVerified(fixture: ApplicationFixture): Promise<void> {
  await signZone(fixture, 'new', 'later.zone');
  for (const file of ['earlier.zone', 'later.zone'])
    expect(await fixture.do(`kzonecheck --verbose --dnssec on --origin ${ZONE} ${file}`)).toMatch(/no semantic error/i);
  await expectValid(fixture, 'earlier.zone', 'later.zone');
}

test('Knot signs with a key that has moved, and the parent keeps its DS', async () => {
  const fixture = await knotFixture();
  // Knot generates only non-exportable keys, but it can use a key that exists.
  const id = '5a'.repeat(20);
  await fixture.generateSigningKey('zone', id, true);
  await fixture.do(`keymgr -c old.conf ${ZONE} import-pkcs11 ${id} algorithm=13 ksk=yes zsk=yes`);
  await publishZone(fixture);
  await fixture.do('keyferry migrate');
  await fixture.removeOldToken();

  configureKnot(fixture, 'new', 'first');
  await expectBothVerified(fixture);
});

test('the old key of Knot stays until the parent has the DS of the key that Knot has generated', async () => {
  const fixture = await knotFixture();
  await fixture.do(`keymgr -c old.conf ${ZONE} generate algorithm=13 ksk=yes zsk=yes`);
  await publishZone(fixture);
  configureKnot(fixture, 'new', 'second');

  const recipe = new Recipe(fixture, 'DNSSEC');
  await recipe.followBlock();
  await recipe.followBlock();
  await recipe.followBlock(WAITING);
  await signZone(fixture, 'new', 'too-early.zone');
  await expectBogus(fixture, 'too-early.zone');
  await fixture.expectOldTokenNeeded();

  await recipe.followBlock();
  fixture.appendLines('parent.ds', fixture.read('new.ds'));
  // While resolvers have either DNSKEY set in their caches, each must have both keys.
  for (const token of ['old', 'new'] as const) {
    await signZone(fixture, token, 'during.zone');
    expect(fixture.read('during.zone').match(/\sDNSKEY\s+257 /g)).toHaveLength(2);
    await expectValid(fixture, 'during.zone');
  }
  await recipe.followBlock();
  await fixture.removeOldToken();

  await recipe.followBlock();
  await expectBothVerified(fixture);
  const adopted = fixture.read('new.id').trim();
  expect(await fixture.mapping()).toMatchObject([{ new_id: adopted, same_key: 'no' }]);
  expect((await fixture.pkcs11Tool('new', '--list-objects --type privkey')).match(/Private Key/g)).toHaveLength(1);
});
