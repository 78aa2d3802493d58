/** Runs the cells of the table in docs/reference/mechanisms.md on simulated devices. The soak tests run all of them. */
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { KINDS, obstacleOf, playbookTo, REPLACED, SOURCES, TARGETS } from '../../../scripts/docs/routes.ts';
import type { BoundDevice } from '../../../src/device/adapter.ts';
import { crossCompare } from '../../../src/device/proof/material.ts';
import { openHere } from '../../../src/operations/devices/open-devices.ts';
import { readDevicesFile } from '../../../src/operations/project/read-devices.ts';
import type { PlanDocument } from '../../../src/operations/report/documents.ts';
import type { KeyRef } from '../../../src/primitives/keys/key-record.ts';
import { openContext } from '../../support/pkcs11/pkcs11-devices.ts';
import { PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';
import { everyNth } from '../../support/runner/sizes.ts';

const SETTINGS: Readonly<Record<string, string>> = {
  'luna-classic': ', key-export: true',
  kms: ', wrapping-keys: 2, quotas: { GetParametersForImport: 100, CreateKey: 100, ImportKeyMaterial: 100 }',
};

const OTHER_ACCOUNT = ', account: "444455556666"';

const generating = (adapter: string, extractable: boolean) => `
keyferry: 1
playbook: make-keys
devices: { source: ${adapter} }
prepare:
  - { do: source.generate-key, with: { type: aes, bits: 256, label: AES, extractable: ${extractable} } }
  - { do: source.generate-key, with: { type: generic-secret, bits: 256, label: HMAC, extractable: ${extractable} } }
  - { do: source.generate-rsa-key-pair, with: { purpose: signing, label: RSA, extractable: ${extractable} } }
  - { do: source.generate-ec-key-pair, with: { curve: P-256, label: EC, extractable: ${extractable} } }
`;

async function aFixture(source: string, target: string, extractable = true): Promise<PlaybookFixture> {
  const fixture = new PlaybookFixture();
  const entry = (role: string, adapter: string) =>
    adapter === 'keystore'
      ? `  ${role}: { adapter: keystore, driver: file, path: keys.json }\n`
      : `  ${role}: { adapter: ${adapter}, driver: simulated, accepts-real-keys: true, state: ${role}${SETTINGS[adapter] ?? ''}${role === 'source' && adapter === 'kms' ? OTHER_ACCOUNT : ''} }\n`;
  fixture.write(fixture.devices, `devices:\n${entry('source', source)}${entry('target', target)}`);
  if (source === 'keystore') {
    const pairs = {
      RSA: generateKeyPairSync('rsa', { modulusLength: 2048 }),
      EC: generateKeyPairSync('ec', { namedCurve: 'P-256' }),
    };
    const keys = [
      ...Object.entries({ AES: 'A256GCM', HMAC: 'HS256' }).map(([kid, alg]) => ({
        kty: 'oct',
        kid,
        alg,
        k: randomBytes(32).toString('base64url'),
      })),
      ...Object.entries(pairs).map(([kid, { privateKey }]) => ({
        ...privateKey.export({ format: 'jwk' }),
        kid,
        use: 'sig',
      })),
    ];
    fixture.write('keys.json', JSON.stringify({ keys }));
    return fixture;
  }
  if (source === 'kms') {
    // KMS generates only successors.
    fixture.write(
      fixture.devices,
      `devices:\n${['source', 'target', 'first'].map((role, at) => entry(role, [source, target, 'pkcs11'][at] ?? '')).join('')}`,
    );
    fixture.write('make-keys.yaml', generating('pkcs11', false));
    const earlier = ['--home', 'earlier', '--device', 'source=first'];
    await fixture.json('run', 'make-keys.yaml', '--yes', ...earlier);
    await replaceAll(fixture, 'earlier', ...earlier, '--device', 'target=source');
    return fixture;
  }
  fixture.write('make-keys.yaml', generating(source, extractable));
  await fixture.json('run', 'make-keys.yaml', '--yes');
  return fixture;
}

/** Runs both playbooks for successors, and returns the number of replaced keys. `folder` gets the CSRs. */
async function replaceAll(fixture: PlaybookFixture, folder: string, ...args: readonly string[]): Promise<number> {
  mkdirSync(join(fixture.dir, `${folder}-requests`));
  const [forPairs, forAll] = [
    args.filter((each) => each.startsWith('-iusage')),
    args.filter((each) => !each.startsWith('-iusage')),
  ];
  const requesting = ['-i', `folder=${folder}-requests`, '-i', 'subject=CN=test', ...forPairs];
  let replaced = 0;
  for (const playbook of [['replace-keys'], ['replace-signing-keys', ...requesting]]) {
    const { summary } = await fixture.json('run', ...playbook, '--yes', '-i', 'prefix=', ...forAll);
    replaced += (summary as { replaced: number }).replaced;
  }
  return replaced;
}

/** Opens a device without the engine, and returns its secret and private keys. */
async function opened(fixture: PlaybookFixture, role: string) {
  const settings = (await readDevicesFile(join(fixture.dir, fixture.devices))).devices[role];
  if (settings === undefined) throw new Error(`no ${role}`);
  const device = await openHere(settings, { ...openContext(), home: join(fixture.dir, '.keyferry') });
  onTestFinished(() => device.close());
  const bound: BoundDevice = { role, settings, device, description: await device.describe() };
  const keys: KeyRef[] = [];
  for await (const batch of device.inventory({ classes: ['secret', 'private'] }))
    for (const record of batch)
      if (!record.isLogin) keys.push({ kind: 'key', device: role, locator: record.locator, record });
  return { bound, keys };
}

const USES = { AES: 'encrypt-ecb', HMAC: 'mac', RSA: 'public-key', EC: 'public-key' } as const;
const TYPES = { AES: 'aes', HMAC: 'generic-secret', RSA: 'rsa', EC: 'ec' } as const;
const salt = new Uint8Array(16);

// CI has every source and every target once.
const ROUTES = SOURCES.flatMap((source, turn) =>
  everyNth(TARGETS.length, TARGETS, turn + 1).map((target) => ({ source, target })),
);

test.each(ROUTES)('from $source to $target', async ({ source, target }) => {
  const fixture = await aFixture(source, target);
  // An RSA key of Vault both signs and decrypts, and a KMS key has only one usage.
  const usage = source === 'vault' && target === 'kms' ? ['-i', 'usage=SIGN_VERIFY'] : [];
  const domains = target === 'yubihsm' && source !== 'yubihsm' ? ['-i', 'domains=1'] : [];
  const planning = await fixture.keyferry(
    'plan',
    playbookTo(target),
    ...usage,
    ...domains,
    '--out',
    'all.plan',
    '--json',
  );
  const plan: PlanDocument = JSON.parse(planning.stdout);
  expect([plan.blocks, plan.exposesPlaintext]).toEqual([[], source === 'keystore']);
  const moving = KINDS.filter((kind) => obstacleOf({ source, target, kind }) === undefined);
  for (const kind of KINDS) {
    const obstacle = obstacleOf({ source, target, kind });
    const { action, reason, mechanism } = plan.items.find(({ label }) => label.split(/[ :]/)[0] === kind) ?? {};
    if (obstacle === undefined) expect([kind, reason, mechanism]).toEqual([kind, null, expect.stringMatching(/^rsa-/)]);
    else expect([action, reason]).toEqual(['block', expect.stringMatching(obstacle.inPlan)]);
  }

  const running = await fixture.keyferry(
    'run',
    'all.plan',
    '--yes',
    '--skip-blocked',
    ...(source === 'keystore' ? ['--allow-plaintext'] : []),
    '--json',
  );
  expect(JSON.parse(running.stdout)).toMatchObject({
    summary: { migrated: moving.length, failed: 0 },
    leftovers: [],
  });
  const { items } = (await fixture.json('report')) as { items: { label: string; verification: unknown }[] };
  const [here, there] = [await opened(fixture, 'source'), await opened(fixture, 'target')];
  const usable = there.keys.filter(({ record }) => record?.unusableState === undefined);
  expect([here.keys.length, usable.length]).toEqual([KINDS.length, moving.length]);
  for (const kind of moving) {
    expect(items.find(({ label }) => label.split(/[ :]/)[0] === kind)?.verification).toMatchObject({
      strength: 'strong',
      result: 'same',
    });
    // KMS uses an AES key only in a format of its own. It has proven the material by accepting a second import.
    if (target === 'kms' && kind === 'AES') continue;
    const [key, copy] = [here.keys, usable].map((keys) => keys.find(({ locator }) => locator.type === TYPES[kind]));
    if (key === undefined || copy === undefined) throw new Error(`${kind} is missing`);
    const use = { salt, methods: [USES[kind]], byUse: true };
    const [ours, theirs] = [
      await here.bound.device.fingerprint({ ...use, key }),
      await there.bound.device.fingerprint({ ...use, key: copy }),
    ];
    if (ours !== null && theirs !== null) expect(theirs).toEqual(ours);
    else
      expect(await crossCompare({ bound: here.bound, key }, { bound: there.bound, key: copy })).toMatchObject({
        isSame: true,
      });
  }
});

// CI has every source and every target once.
const REPLACEMENTS = REPLACED.flatMap((source, turn) =>
  everyNth(TARGETS.length, TARGETS, turn + 1).map((target) => ({ source, target })),
);

test.each(REPLACEMENTS)('successors from $source to $target', async ({ source, target }) => {
  const fixture = await aFixture(source, target, false);
  const usage = source === 'vault' && target === 'kms' ? ['-iusage=SIGN_VERIFY'] : [];
  if (target === 'yubihsm' && source !== 'yubihsm') usage.push('-idomains=1');
  expect(await replaceAll(fixture, 'new', ...usage)).toBe(KINDS.length);
  const { keys } = await opened(fixture, 'target');
  expect(keys.map(({ record }) => [record?.type, record?.exportable]).sort()).toEqual(
    Object.values(TYPES)
      .sort()
      .map((type) => [type, false]),
  );
  const requests = readdirSync(join(fixture.dir, 'new-requests')).filter((name) => name.endsWith('.csr'));
  expect(requests).toHaveLength(2);
  for (const name of requests)
    execFileSync('openssl', ['req', '-in', join(fixture.dir, 'new-requests', name), '-noout', '-verify'], {
      stdio: 'pipe',
    });
});
