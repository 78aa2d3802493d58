/** Moves several kinds of keys in one run: their canaries, and what the plan and the survey know about them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { pkcs11 } from '../../../src/adapters/pkcs11/adapter.ts';
import { boolAttribute, textAttribute } from '../../../src/adapters/pkcs11/module/attribute-codec.ts';
import { CKA, CKM, CKU } from '../../../src/adapters/pkcs11/module/constants.ts';
import { notYet } from '../../../src/device/adapter.ts';
import { parametersOf } from '../../../src/primitives/keys/curve.ts';
import { GENERIC_PERSONALITY } from '../../../src/simulators/pkcs11/personality.ts';
import { createSimulatedModule } from '../../../src/simulators/pkcs11/simulated-module.ts';
import { filmed, restore } from '../../support/engine/crash-images.ts';
import { listKeys, openSimulated, refOf } from '../../support/pkcs11/pkcs11-devices.ts';
import { PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';
import { sized, soakTest } from '../../support/runner/sizes.ts';

const KEYS = {
  aes: 'generate-key, with: { type: aes, bits: 128, label: aes',
  des3: 'generate-key, with: { type: des3, bits: 192, label: des3',
  mac: 'generate-key, with: { type: generic-secret, bits: 384, label: mac',
  long: 'generate-key, with: { type: generic-secret, bits: 2560, label: long',
  ec: 'generate-ec-key-pair, with: { curve: P-384, label: ec',
  rsa: 'generate-rsa-key-pair, with: { purpose: signing, label: rsa',
} as const;

function writeDevices(fixture: PlaybookFixture, target: string): void {
  fixture.write(
    'devices.yaml',
    `devices:
  source: { adapter: pkcs11, driver: simulated, state: source, crypto-workers: 0 }
  spare: { adapter: pkcs11, driver: simulated, state: spare, crypto-workers: 0 }
  target: { adapter: cloudhsm, driver: simulated, state: target, crypto-workers: 0, ${target} }`,
  );
}

async function fixtureWith(kinds: readonly (keyof typeof KEYS)[], target = ''): Promise<PlaybookFixture> {
  const fixture = new PlaybookFixture();
  writeDevices(fixture, target);
  const steps = kinds.map((kind) => `  - { do: source.${KEYS[kind]}, extractable: true } }`);
  fixture.write(
    'keys.yaml',
    `keyferry: 1\nplaybook: keys\ndevices: { source: pkcs11 }\nprepare:\n${steps.join('\n')}\n`,
  );
  if (kinds.length > 0) await fixture.json('run', 'keys.yaml', '--yes');
  return fixture;
}

const labelsOn = async (fixture: PlaybookFixture, device: string): Promise<string> =>
  (await fixture.keys(device))
    .map(({ label }) => label)
    .sort()
    .join();

test('every kind of key in the plan has one canary, and arrives on a cluster', async () => {
  const fixture = await fixtureWith(['aes', 'des3', 'mac', 'long', 'ec', 'rsa']);
  const before = await labelsOn(fixture, 'source');
  const kinds = ['des3', 'ec P-384', 'generic-secret', 'long generic-secret', 'rsa'];
  expect(((await fixture.json('plan', 'hsm-to-hsm.yaml')).moreCanaries as string[]).sort()).toEqual(kinds);
  const { code, stdout, stderr } = await fixture.keyferry('run', 'hsm-to-hsm.yaml', '--yes', '--verbose');
  expect(code).toBe(0);
  for (const kind of kinds) expect(stdout + stderr).toContain(`a throw-away ${kind} key was moved`);
  expect([await labelsOn(fixture, 'source'), await labelsOn(fixture, 'target')]).toEqual([before, before]);
});

test('no key moves if the canary of one kind fails', async () => {
  const fixture = await fixtureWith(['aes', 'ec']);
  // The new step fails for every pair, and only the run can see that.
  fixture.write(
    'fussy.yaml',
    readFileSync(join(fixture.dir, 'hsm-to-hsm.yaml'), 'utf8').replace(
      '\n# Runs at the end',
      `  - when: key.class == "private"
    do: target.require-attribute
    with: { key: "\${{ steps.private.key }}", name: extractable, value: true }
\n# Runs at the end`,
    ),
  );
  const { code, stdout, stderr } = await fixture.keyferry('run', 'fussy.yaml', '--yes', '-i', 'extractable=false');
  expect([code, stdout + stderr]).toEqual([1, expect.stringContaining('the throw-away ec P-384 key did not pass')]);
  expect([await labelsOn(fixture, 'source'), await labelsOn(fixture, 'target')]).toEqual(['aes,ec,ec', '']);
});

test('a run that is killed among its canaries can be resumed or cancelled, and leaves none of them', async () => {
  const fixture = await fixtureWith(['mac', 'ec']);
  const images = await filmed(fixture, () => fixture.json('run', 'hsm-to-hsm.yaml', '--yes'));
  const step = sized(9, 1);
  let tried = 0;
  for (const image of images.filter((_, index) => index % step === 0)) {
    restore(fixture, image);
    if (!(await fixture.keyferry('status', '--json')).stdout.includes('last phase: proving')) continue;
    tried += 1;
    for (const [command, arrived] of [
      [['resume'], 'ec,ec,mac'],
      [['cancel', '--yes'], ''],
    ] as const) {
      restore(fixture, image);
      const { stdout, stderr } = await fixture.keyferry(...command, '--json');
      expect([image.name, stdout + stderr]).toEqual([image.name, expect.stringMatching(/"leftovers": ?\[\]/)]);
      expect([image.name, await labelsOn(fixture, 'source'), await labelsOn(fixture, 'target')]).toEqual([
        image.name,
        'ec,ec,mac',
        arrived,
      ]);
    }
  }
  expect(tried).toBeGreaterThan(3);
}, 600_000);

soakTest('a triple-DES key arrives on a cluster in FIPS mode with a note, and only once', async () => {
  const fixture = await fixtureWith(['des3'], 'fips: true');
  expect((await fixture.json('plan', 'hsm-to-hsm.yaml')).cannotBeUndone).toContainEqual(
    expect.stringMatching(/will not be able to encrypt: des3\. On target, triple DES only decrypts/),
  );
  await fixture.run('hsm-to-hsm.yaml', '-i', 'extractable=true');
  await fixture.json('verify');
  expect((await fixture.json('plan', 'hsm-to-hsm.yaml')).summary).toMatchObject({ move: 0, block: 0, duplicate: 1 });
  // The cluster generates no such key, so this one leaves without a canary of its kind.
  const onwards = await fixture.json(
    'plan',
    'hsm-to-hsm.yaml',
    '--device',
    'source=target',
    '--device',
    'target=spare',
  );
  expect(onwards).toMatchObject({ summary: { move: 1 }, moreCanaries: [] });
});

test('a key with a certificate moves to a target that stores none only on request', async () => {
  const fixture = await fixtureWith([]);
  await fixture.json('simulator', 'fill', 'source', '--type', 'ec-p256', '--count', '1', '--nonextractable-share', '0');
  const { code, stdout } = await fixture.keyferry('plan', 'hsm-to-hsm.yaml');
  expect([code, stdout]).toEqual([3, expect.stringContaining('without_certificates=true')]);
  const { stdout: survey } = await fixture.keyferry('survey', 'source', '--to', 'target', '--format', 'csv');
  expect(survey).toContain('without_certificates=true');
  expect(survey).not.toContain('no playbook');
  await fixture.run('hsm-to-hsm.yaml', '-i', 'without_certificates=true');
});

soakTest(
  'a key that its device does not wrap is blocked in a backup, and the survey says that nothing replaces it',
  async () => {
    const fixture = await fixtureWith([]);
    const source = await openSimulated(pkcs11, { state: join(fixture.dir, 'source') });
    const { serial } = await source.describe();
    await source.close();
    const module = createSimulatedModule({
      stateDir: join(fixture.dir, 'source'),
      personality: {
        ...GENERIC_PERSONALITY,
        tokens: GENERIC_PERSONALITY.tokens.map((token) => ({ ...token, serial })),
      },
      cryptoWorkers: 0,
    });
    module.C_Initialize();
    const session = module.C_OpenSession(0n);
    module.C_Login(session, CKU.USER, '1234');
    const named = [boolAttribute(CKA.TOKEN, true), textAttribute(CKA.LABEL, 'ssh-ca'), textAttribute(CKA.ID, 'ca')];
    await module.C_GenerateKeyPair(
      session,
      { type: CKM.EC_EDWARDS_KEY_PAIR_GEN },
      [...named, { type: CKA.EC_PARAMS, value: parametersOf('Ed25519') }],
      [...named, boolAttribute(CKA.EXTRACTABLE, true), boolAttribute(CKA.SENSITIVE, true)],
    );
    await module.close();
    const survey = async (...to: string[]) =>
      (await fixture.keyferry('survey', 'source', ...to, '--format', 'csv')).stdout;
    expect(await survey()).toContain('does not wrap Ed25519 keys');
    expect(await survey('--to', 'target')).toContain('but target cannot have a new key');

    const device = await openSimulated(pkcs11, { state: join(fixture.dir, 'source') });
    const [record] = await listKeys(device, { classes: ['private'] });
    const args = { key: record && refOf(record), 'wrapping-key': notYet('key'), mechanism: 'rsa-aes-kwp-sha1' };
    const findings = await device.preview('wrap-key', [args], null);
    await device.close();
    expect(findings).toEqual([[{ level: 'block', reason: 'pkcs11 does not wrap Ed25519 keys' }]]);
  },
);
