/** A name that has found one key on the old device must find its copy or successor on the new one. */
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, test } from 'vitest';
import { stateOf } from '../gate/two-sites.ts';
import { deleteFromHsm, inHsm } from '../sequences/device-keys.ts';
import { OLD_KEY, STATED, screenOf } from '../support/files/listed-data.ts';
import { NO_QUOTAS } from '../support/kms/kms-route-files.ts';
import { newPair, putPair } from '../support/migration/certified-keys.ts';
import { MigrationFixture, simulated, trusting, work } from '../support/migration/migration-fixture.ts';
import { onToken } from '../support/pkcs11/application-keys.ts';
import { makeRsa } from '../support/pkcs11/cryptoki-module.ts';
import { template } from '../support/pkcs11/cryptoki-templates.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const threeTokens = (): MigrationFixture =>
  new MigrationFixture(['source', 'other', 'target'].map((name) => simulated(name, 'pkcs11')).join(''));

async function generate(fixture: MigrationFixture, device: string, label = 'master', id = '01'): Promise<void> {
  const step = `{ do: ${device}.generate-key, with: { type: aes, bits: 256, label: ${label}, id: "${id}", extractable: true } }`;
  fixture.write(
    'make.yaml',
    `keyferry: 1\nplaybook: make\ndevices: { ${device}: pkcs11 }\ninputs: { allow_lost: { type: string, default: name } }\nprepare: [${step}]\n`,
  );
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', 'maker');
}

test('migrate blocks a key whose name is taken, until it gets a new name', async () => {
  const fixture = threeTokens();
  for (const device of ['source', 'target']) await generate(fixture, device);
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit 3.*could not tell the two apart/);
  expect(await fixture.labels('target')).toEqual(['master']);
  fixture.write('keys.csv', 'label,new-label,new-id\nmaster,master-2,02\n');
  fixture.describe('keys: keys.csv');
  await fixture.migrate(0);
  expect(await fixture.labels('target')).toEqual(['master', 'master-2']);
});

test('a single playbook blocks such a key too, and check reports one that another tool has added', async () => {
  const fixture = threeTokens();
  for (const device of ['source', 'other']) await generate(fixture, device);
  await fixture.migrate(0);
  await fixture.json(3, 'run', 'to-hsm', '--device', 'source=other', '-i', 'prefix=', '--yes');
  await generate(fixture, 'target');
  for (const args of [[], ['--home', 'empty']])
    expect(await screenOf(fixture, 'check', ...args)).toMatch(/^exit 5.*ANOTHER KEY there has the same label and id/);
});

soakTest('keys that share their name on the old device move, also one after the other', async () => {
  const fixture = threeTokens();
  for (const _ of [1, 2]) await generate(fixture, 'source');
  expect(work(await fixture.migrate(0))).toEqual({ move: 2 });
  await generate(fixture, 'source');
  expect(work(await fixture.migrate(0))).toEqual({ move: 1 });
  await fixture.json(0, 'check', '--home', 'empty');
  await generate(fixture, 'target');
  await fixture.json(5, 'check');
});

test('a resumed run does not take the copy of a key with the same label for a foreign key', async () => {
  const fixture = threeTokens();
  for (const id of ['01', '02']) await generate(fixture, 'source', 'master', id);
  fixture.write('keys.csv', 'id,new-id,wave\n01,a1,1\n02,a2,2\n');
  fixture.describe('keys: keys.csv');
  await fixture.migrate(0, '--wave', '1');
  fixture.describe('keys: keys.csv\napproval: { quorum: 2 }');
  await fixture.migrate(4, '--wave', '2');
  await fixture.sign();
  await fixture.json(0, 'resume');
  expect(await fixture.labels('target')).toEqual(['master', 'master']);
});

test('a list cannot give a key the name of another key that moves', async () => {
  const fixture = threeTokens();
  await generate(fixture, 'source');
  await generate(fixture, 'source', 'spare', '02');
  fixture.write('keys.csv', 'label,new-label,new-id\nmaster,,\nspare,master,01\n');
  fixture.describe('keys: keys.csv');
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit [23]/);
  expect((await fixture.labels('target')).length).toBeLessThan(2);
});

test.each([
  ['copy', true],
  ['successor', false],
])('a %s does not join a foreign key with its label, unless applications search by id', async (_kind, isExportable) => {
  const fixture = threeTokens();
  await fixture.fill('archive-', 1, { isExportable });
  await generate(fixture, 'target', OLD_KEY, 'a7');
  fixture.describe(STATED);
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(
    /^exit 3.*already has another key with the label.*new-label/,
  );
  const playbook = isExportable ? 'to-hsm' : 'replace-keys';
  expect(await screenOf(fixture, 'plan', playbook, '-i', 'prefix=')).toMatch(/^exit 3.*may get the wrong one/);

  await fixture.migrate(0, '-i', 'allow_lost=name');
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*has the same label.*add name to the input allow_lost/);
  expect((await fixture.retire(4, 1)).runs).toEqual([]);
  await fixture.json(0, 'check', '-i', 'allow_lost=name');
});

test('step 3 keeps a key whose label is taken while it waits for signatures', async () => {
  const fixture = threeTokens();
  await generate(fixture, 'source');
  fixture.describe(STATED);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  await fixture.retire(4, 3, '--skip-wait');
  await fixture.sign();
  await generate(fixture, 'target', 'master', 'a7');
  expect(await screenOf(fixture, 'retire', '--step', '3', '--yes')).toMatch(/^exit 1.*has the same label/);
  expect(await fixture.labels('source')).toEqual(['master']);
});

test('a list cannot give a key the label of another key that moves', async () => {
  const fixture = threeTokens();
  await generate(fixture, 'source');
  await generate(fixture, 'source', 'spare', '02');
  fixture.write('keys.csv', 'label,new-label\nmaster,\nspare,master\n');
  fixture.describe('keys: keys.csv');
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit 3.*would have its new label too/);
});

/** Gives the private key `shop` a second name, which belongs to the second wave. */
async function withSecondName(target: string, newLabel = ''): Promise<MigrationFixture> {
  const quotas = target === 'kms' ? `, quotas: ${JSON.stringify(NO_QUOTAS)}` : '';
  const fixture = new MigrationFixture(
    simulated('source', 'pkcs11') + simulated('target', target, quotas) + simulated('spare', 'pkcs11'),
  );
  await fixture.labels('source');
  const pair = newPair();
  for (const label of ['shop', 'billing']) await putPair(fixture, label, pair, true);
  fixture.write('keys.csv', `label,wave,new-label\nshop,1,${newLabel}\nbilling,2,\n`);
  const escrow = target === 'kms' ? 'escrow: spare' : '';
  fixture.describe(`keys: keys.csv\n${escrow}`);
  await fixture.migrate(0, '--wave', '1');
  return fixture;
}

test.each(everyNth(4, ['pkcs11', 'yubihsm', 'vault', 'kms']))(
  'the second name of a key gets a copy of its own on %s',
  async (target) => {
    const fixture = await withSecondName(target);
    expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*only under the name of another key/);
    await fixture.migrate(0, '--wave', '2');
    expect(await fixture.labels('target', 'key.class == "private"')).toEqual(['billing', 'shop']);
    await fixture.json(0, 'check');
  },
);

test.each(
  everyNth(2, [
    ['proves its material', []],
    ['is disabled', [1, 2]],
  ]),
)('the second name moves after the first key is renamed, if that key %s', async (_state, steps) => {
  const fixture = await withSecondName('pkcs11');
  for (const step of steps) await fixture.retire(0, step, '--wave', '1');
  await inHsm(stateOf(fixture, 'source'), async ({ module, session }) => {
    for (const handle of await module.findObjects(session, template({ LABEL: 'shop' })))
      await module.C_SetAttributeValue(session, handle, template({ LABEL: 'retired' }));
  });
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*only under the name of another key/);
  await fixture.keyferry('migrate', '--wave', '2', '--yes');
  expect(await fixture.labels('target')).toEqual(['billing', 'shop']);
});

soakTest('the second name moves after the first key has got a new label from the list', async () => {
  const fixture = await withSecondName('pkcs11', 'store');
  await fixture.migrate(0, '--wave', '2');
  expect(await fixture.labels('target')).toEqual(['billing', 'store']);
});

test('a resumed run leaves a second name alone that an application has taken meanwhile', async () => {
  const fixture = await withSecondName('pkcs11');
  fixture.describe('keys: keys.csv\napproval: { quorum: 2 }');
  await fixture.migrate(4, '--wave', '2');
  await fixture.sign();
  const step = '{ do: target.generate-rsa-key-pair, with: { purpose: signing, label: billing, modulus-bits: 2048 } }';
  fixture.write('make.yaml', `keyferry: 1\nplaybook: make\ndevices: { target: pkcs11 }\nprepare: [${step}]\n`);
  await fixture.json(0, 'run', 'make.yaml', '--yes', '--home', 'maker');
  await fixture.migrate(3, '--wave', '2');
  expect(await fixture.labels('target', 'key.class == "private"')).toEqual(['billing', 'shop']);
});

soakTest('a block names the old key whose successor has taken the name', async () => {
  const fixture = threeTokens();
  const step = '{ do: old.generate-key, with: { type: aes, bits: 256, label: master, id: "01", extractable: false } }';
  fixture.write('make.yaml', `keyferry: 1\nplaybook: make\ndevices: { old: pkcs11 }\nprepare: [${step}]\n`);
  for (const device of ['source', 'other'])
    await fixture.json(0, 'run', 'make.yaml', '--device', `old=${device}`, '--yes', '--home', 'maker');
  await fixture.json(0, 'run', 'replace-keys', '--device', 'source=other', '-i', 'prefix=', '--yes');
  const screen = await screenOf(fixture, 'migrate', '--yes');
  expect(screen).toMatch(/^exit 3.*by the successor of the secret key "master" \(id 01\) on other/);
  expect(screen).not.toContain('adopt that key with');
});

soakTest(
  'the second name also moves after the first one is destroyed, and a single playbook plans the same',
  async () => {
    const fixture = await withSecondName('pkcs11');
    expect(await screenOf(fixture, 'plan', 'to-hsm', '-i', 'prefix=billing', '--items')).toMatch(
      /^exit 0.*a copy of its own/,
    );
    for (const step of [1, 2]) await fixture.retire(0, step, '--wave', '1');
    await fixture.retire(4, 3, '--wave', '1', '--skip-wait', '-i', 'elsewhere=none, says Operations');
    await fixture.sign();
    await fixture.retire(0, 3, '--wave', '1', '-i', 'elsewhere=none, says Operations');
    await fixture.migrate(0);
    expect(await fixture.labels('target')).toEqual(['billing', 'shop']);
  },
);

test('step 3 keeps a second name whose copy is deleted while it waits, also after the first name has gone', async () => {
  const fixture = await withSecondName('pkcs11');
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  await fixture.retire(4, 3, '--skip-wait', '-i', 'elsewhere=none, says Operations');
  await fixture.sign();
  await deleteFromHsm(stateOf(fixture, 'target'), 'shop');
  await fixture.keyferry('retire', '--step', '3', '--yes', '-i', 'elsewhere=none, says Operations');
  expect(await fixture.labels('source', 'key.class == "private"')).toEqual(['shop']);
});

test('keys that share a label may go on sharing it with the copy of a key that has gone after step 2', async () => {
  const fixture = threeTokens();
  for (const id of ['01', '02']) await generate(fixture, 'source', 'master', id);
  await fixture.migrate(0);
  for (const step of [1, 2]) await fixture.retire(0, step);
  await inHsm(stateOf(fixture, 'source'), async ({ module, session }) => {
    for (const handle of await module.findObjects(session, template({ ID: Buffer.from('01', 'hex') })))
      await module.C_DestroyObject(session, handle);
  });
  await fixture.json(0, 'check');
});

test('check names an alias that has been moved to another key, but not one that is deleted', async () => {
  const fixture = await withSecondName('kms');
  await fixture.migrate(0);
  const run = (step: string) => {
    const find = '{ id: other, do: target.find-key, with: { alias: alias/keyferry/billing } }';
    fixture.write('edit.yaml', `keyferry: 1\nplaybook: edit\ndevices: { target: kms }\nprepare: [${find}, ${step}]\n`);
    return fixture.json(0, 'run', 'edit.yaml', '--yes', '--home', 'others');
  };
  const moving = 'alias: alias/keyferry/shop, key: "${{ steps.other.key }}"';
  await run(`{ do: target.point-alias, with: { ${moving}, replace: true } }`);
  expect(await screenOf(fixture, 'check')).toMatch(/^exit 5.*alias\/keyferry\/shop on target names another key/);
  await fixture.json(0, 'check', '-i', 'allow_lost=name');
  await run(`{ do: target.delete-alias, with: { ${moving} } }`);
  await fixture.json(0, 'check');
});

soakTest('the verdict, the mapping and the text for approvers have the present label of a copy', async () => {
  const fixture = new MigrationFixture();
  await fixture.fill('archive-', 2);
  fixture.describe(STATED);
  const relabel = (from: string, to: string) =>
    inHsm(stateOf(fixture, 'target'), async ({ module, session }) => {
      const [handle = 0n] = await module.findObjects(session, template({ LABEL: from }));
      await module.C_SetAttributeValue(session, handle, template({ LABEL: to }));
    });
  const mapping = () => screenOf(fixture, 'report', '--all', '--format', 'mapping');
  // Another tool has made the first copy.
  await fixture.json(0, 'run', 'to-hsm', '-i', `prefix=${OLD_KEY}`, '--yes', '--home', 'other-tool');
  await relabel(OLD_KEY, 'cloned');
  expect(work(await fixture.migrate(0))).toEqual({ move: 1 });
  await relabel('archive-0002', 'shop');

  const labels = /archive-0001 is "cloned", archive-0002 is "shop"/;
  expect(await screenOf(fixture, 'check')).toMatch(labels);
  expect(await mapping()).toMatch(/archive-0002,[^ ]*,shop,.*archive-0001,[^ ]*,cloned,/);
  for (const step of [1, 2]) await fixture.retire(0, step);
  await fixture.retire(4, 3, '--skip-wait');
  const { requests } = await fixture.json<{ requests: { file: string }[] }>(0, 'approval-request', '--out', '.');
  expect(readFileSync(resolve(fixture.dir, requests[0]?.file ?? ''), 'utf8').replace(/\s+/g, ' ')).toMatch(labels);
  await fixture.sign();
  await fixture.retire(0, 3);
  for (const _ of [1, 2]) await fixture.json(0, 'check');
  expect(await mapping()).toMatch(/archive-0002,[^ ]*,shop,.*archive-0001,[^ ]*,cloned,/);

  await relabel('shop', 'store');
  await relabel('cloned', 'twin');
  await fixture.json(0, 'check');
  expect(await mapping()).toMatch(/archive-0002,[^ ]*,store,.*archive-0001,[^ ]*,twin,/);
});

test('the copy of one name of a key is not taken for the renamed copy of its second name', async () => {
  const fixture = await withSecondName('pkcs11');
  const notes = [await screenOf(fixture, 'check')];
  await fixture.migrate(0, '--wave', '2');
  await inHsm(stateOf(fixture, 'target'), async ({ module, session }) => {
    for (const handle of await module.findObjects(session, template({ LABEL: 'billing' })))
      await module.C_DestroyObject(session, handle);
  });
  // An open need that the gate asks earlier hides the one about names.
  fixture.write('files.csv', 'path,key,algorithm\nmissing.enc,billing,unknown\n');
  fixture.describe('keys: keys.csv\ndata: files.csv');
  notes.push(await screenOf(fixture, 'check'));
  expect(notes.join()).not.toContain('renamed key');
});

test.each(
  everyNth(2, [
    ['copy', true],
    ['successor', false],
  ]),
)('the first plan blocks a %s if a foreign public key has the label of its public key', async (_kind, isExportable) => {
  const fixture = new MigrationFixture();
  for (const [device, id] of [
    ['source', 'own'],
    ['target', 'foreign'],
  ] as const)
    await onToken(fixture, device, (token) => {
      const common = { TOKEN: true, ID: id };
      const uses = { SENSITIVE: true, EXTRACTABLE: isExportable, SIGN: true, DECRYPT: false, UNWRAP: false };
      return makeRsa(token, { ...common, LABEL: 'verifier' }, { ...common, ...uses, LABEL: id });
    });
  const lines = (inputs = '') => `inputs: { without_csr: true, wrapping_bits: 2048${inputs} }\n${trusting('own')}`;
  fixture.describe(lines());
  expect(await screenOf(fixture, 'migrate', '--yes')).toMatch(/^exit 3.*another public key with the label "verifier"/);
  expect(await fixture.labels('target')).toEqual(['foreign']);

  fixture.describe(lines(', allow_lost: name'));
  expect(await screenOf(fixture, 'migrate', '--dry-run')).toMatch(/^exit 0/);
  fixture.write('keys.csv', 'label,new-label\nown,shop\n');
  fixture.describe(`keys: keys.csv\n${lines()}`);
  await fixture.migrate(0);
  expect(await fixture.labels('target')).toEqual(['foreign', 'shop']);
});

test('a plan stops if it cannot find out whether keys were renamed', async () => {
  const fixture = threeTokens();
  await generate(fixture, 'source');
  mkdirSync(resolve(fixture.dir, '.keyferry'), { recursive: true });
  symlinkSync('ledger', resolve(fixture.dir, '.keyferry/ledger'));
  expect(await screenOf(fixture, 'plan', 'to-hsm', '-i', 'prefix=')).toMatch(/^exit 8.*ledger cannot be read/);
});
