/** A YubiHSM generates successors and stores their certificates, and its own keys get successors elsewhere. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { capabilityNames } from '../../src/adapters/yubihsm/wire/capabilities.ts';
import { idHex } from '../../src/adapters/yubihsm/wire/object-names.ts';
import { ALL_DOMAINS, domainsText, objectTypeName } from '../../src/adapters/yubihsm/wire/objects.ts';
import type { PlanDocument } from '../../src/operations/report/documents.ts';
import { DeviceState } from '../../src/simulators/yubihsm/device-state.ts';
import { CertificateAuthority } from '../support/migration/certificate-authority.ts';
import { MigrationFixture, simulated, trusting, waits, work } from '../support/migration/migration-fixture.ts';

const STATED = 'subject: "CN={label}", elsewhere: "nothing, says Operations"';

/** Runs the steps on the devices. */
async function prepare(fixture: MigrationFixture, devices: string, steps: readonly string[]): Promise<void> {
  const lines = steps.map((step) => `  - { ${step} }\n`).join('');
  fixture.write('prepare.yaml', `keyferry: 1\nplaybook: prepare\ndevices: { ${devices} }\nprepare:\n${lines}`);
  await fixture.json(0, 'run', 'prepare.yaml', '--yes', '--home', 'earlier');
}

async function between(source: string, target: string, ...keys: readonly string[]): Promise<MigrationFixture> {
  const fixture = new MigrationFixture(simulated('source', source) + simulated('target', target));
  const steps = keys.map((key) => `do: source.generate-${key.replace(/ (.*)/, ', with: { $1 }')}`);
  if (steps.length > 0) await prepare(fixture, `source: ${source}`, steps);
  fixture.describe(`inputs: { ${STATED} }`);
  return fixture;
}

/** Reads the simulator's state without the adapter. */
function objectsOn({ dir }: MigrationFixture, device: string): readonly string[] {
  const state = new DeviceState(join(dir, 'simulated', device));
  const rows = [...state.objects.values()].map((object) =>
    [
      Buffer.from(object.label).toString(),
      objectTypeName(object.type),
      idHex(object.id),
      capabilityNames(object.capabilities).join(),
      object.domains === ALL_DOMAINS ? 'all' : domainsText(object.domains),
      capabilityNames(object.delegated).join(),
    ].join(' '),
  );
  state.close();
  return rows.flatMap((row) => (/ (authentication-key|\S+ 0000) /.test(row) ? [] : row.trim())).sort();
}

const requestOf = ({ dir }: MigrationFixture, name: string): string =>
  String(execFileSync('openssl', ['req', '-in', name, '-noout', '-verify', '-subject'], { cwd: dir, stdio: 'pipe' }));

async function reasons(fixture: MigrationFixture, ...args: readonly string[]): Promise<Record<string, string | null>> {
  const { stdout } = await fixture.keyferry('plan', ...args, '-i', 'prefix=', '--json');
  const { items }: PlanDocument = JSON.parse(stdout);
  return Object.fromEntries(items.map(({ label, reason }) => [label, reason]));
}

test('an HSM is left for a YubiHSM, which generates each successor once and stores its certificate', async () => {
  const fixture = await between('pkcs11', 'yubihsm', 'key type: aes, bits: 256, label: data, id: "0100"');
  await fixture.fill('web-', 1, { type: 'ec-p384', isExportable: false });
  const first = await fixture.migrate(4);
  expect([work(first), waits(first)]).toEqual([
    { replace: 1, 'replace-pairs': 1 },
    expect.arrayContaining(['certificates']),
  ]);
  expect(requestOf(fixture, 'requests/web-0001.csr')).toContain('web-0001');
  fixture.certify();
  const lost = first.check?.lostUses?.allowLost ?? '';
  fixture.describe(`inputs: { ${STATED}, allow_lost: "${lost}" }\n${trusting('web-0001')}`);
  const second = await fixture.migrate(0);
  expect([work(second), second.check?.canGo]).toEqual([{ certificates: 1 }, true]);
  expect(work(await fixture.migrate(0))).toEqual({});
  const objects = objectsOn(fixture, 'target');
  const [, , id] = objects[1]?.split(' ') ?? [];
  expect(objects).toEqual([
    'data symmetric-key 0100 decrypt-ecb,encrypt-ecb,decrypt-cbc,encrypt-cbc all',
    `web-0001 asymmetric-key ${id} sign-ecdsa all`,
    `web-0001 opaque ${id} get-opaque all`,
  ]);
  for (const { run = '' } of first.runs) await fixture.json(0, 'verify', run);
});

test('a use that the successor lacks needs consent', async () => {
  const fixture = await between('pkcs11', 'yubihsm');
  await fixture.fill('aes-', 1, { isExportable: false });
  const { stages, check } = await fixture.migrate(4);
  expect(stages[0]?.cannotBeUndone?.join(' ')).toMatch(/will not be able to .*wrap/);
  fixture.describe(`inputs: { ${STATED}, allow_lost: "${check?.lostUses?.allowLost}" }`);
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
});

test('successors from another YubiHSM have exactly the capabilities and domains of the old keys', async () => {
  const fixture = await between(
    'yubihsm',
    'yubihsm',
    'key type: aes, bits: 128, label: data, id: "0101", domains: "2", capabilities: [decrypt-cbc]',
    'key type: generic-secret, bits: 384, label: mac, id: "0102", domains: "2,3", capabilities: [sign-hmac]',
    'key type: aes, bits: 256, label: kek, id: "0103", purpose: wrapping, delegated: [sign-eddsa, exportable-under-wrap]',
    'key type: ed25519, label: release, id: "0104", domains: "5"',
  );
  fixture.describe(`inputs: { ${STATED} }\n${trusting('release')}`);
  expect(await fixture.migrate(0, '--cut-over')).toMatchObject({ check: { canGo: true, counts: { replaced: 4 } } });
  expect(objectsOn(fixture, 'target')).toEqual(objectsOn(fixture, 'source'));
  expect(objectsOn(fixture, 'target')).toHaveLength(4);
  expect(requestOf(fixture, 'requests/release.csr')).toContain('release');
});

test('the plan blocks what a YubiHSM cannot have, and names a way on', async () => {
  const long = 'x'.repeat(41);
  const fixture = await between(
    'pkcs11',
    'yubihsm',
    'key type: des3, bits: 192, label: des',
    'key type: aes, bits: 256, label: kek, purpose: wrapping',
    'key type: aes, bits: 256, label: twin, id: "010101"',
    'key type: aes, bits: 256, label: twin, id: "020202"',
    'key type: aes, bits: 256, label: taken, id: "0100"',
    'key type: aes, bits: 256, label: weak, id: "030303"',
    `key type: aes, bits: 256, label: ${long}`,
  );
  await prepare(fixture, 'target: yubihsm', [
    'do: target.generate-key, with: { type: aes, bits: 256, label: stranger, id: "0100" }',
    'do: target.generate-key, with: { type: aes, bits: 256, label: weak, capabilities: [decrypt-cbc] }',
  ]);
  const found = await reasons(fixture, 'replace-keys');
  expect(Object.values(found).filter((reason) => reason === null)).toEqual([]);
  expect(found).toMatchObject({
    des: expect.stringContaining('use -i type=aes-256'),
    kek: expect.stringMatching(/none of its key usages \(wrap, unwrap\).*under "leave"/),
    twin: expect.stringMatching(/only by its label.*new-id/),
    taken: expect.stringMatching(/symmetric-key 0x0100 "stranger".*new-id/),
    weak: expect.stringContaining('cannot be adopted, because it cannot encrypt'),
    [long]: expect.stringMatching(/41 bytes.*new-label/),
  });
});

test('the certificate of a key on a YubiHSM gives the subject of the CSR, and its successor needs one too', async () => {
  const fixture = await between('yubihsm', 'yubihsm', 'ec-key-pair curve: P-256, label: plain, id: "0202"');
  const ec = (label: string, id: string): string =>
    `id: ${label}, do: source.generate-ec-key-pair, with: { curve: P-256, label: ${label}, id: "${id}" }`;
  const request = (label: string): string =>
    `do: source.request-certificate, with: { key: "\${{ steps.${label}.private_key }}", path: ${label}.csr, subject: CN=shop.example }`;
  await prepare(fixture, 'source: yubihsm', [
    ec('web', '0200'),
    request('web'),
    ec('reused', '0201'),
    request('reused'),
  ]);
  mkdirSync(join(fixture.dir, 'answers'));
  const authority = new CertificateAuthority(join(fixture.dir, 'first-authority'));
  for (const name of ['web', 'reused'])
    fixture.write(`answers/${name}.pem`, authority.issue(join(fixture.dir, `${name}.csr`)));
  const storing = ['store-certificates', '--device', 'target=source', '-i', 'files=answers/*', '--home', 'earlier'];
  await fixture.json(0, 'run', ...storing, '--yes');
  // The certificate with the id 0201 now belongs to a key that is gone.
  fixture.write(
    'lose.yaml',
    `keyferry: 1\nplaybook: lose\ndevices: { source: yubihsm }\nkeys: { from: source, where: 'key.label == "reused" && key.class == "private"' }\neach:\n  - { do: source.delete-key, with: { key: "\${{ key }}" } }\n`,
  );
  await fixture.json(0, 'run', 'lose.yaml', '--yes', '--home', 'earlier', '--override', 'the key is lost');
  await prepare(fixture, 'source: yubihsm', [ec('other', '0201')]);

  fixture.describe(`inputs: { ${STATED} }\n${trusting('other', 'plain')}`);
  const first = await fixture.migrate(4);
  expect(
    ['web', 'other', 'plain'].map((name) => requestOf(fixture, `requests/${name}.csr`).split('=').at(-1)?.trim()),
  ).toEqual(['shop.example', 'other', 'plain']);
  expect(first.check?.counts).toMatchObject({ uncertified: 1, replaced: 2 });
  fixture.certify();
  const second = await fixture.migrate(4);
  expect(second.check).toMatchObject({ canGo: false, counts: { replaced: 3, 'only-here': 1 } });
  // Only the certificate without a key needs a decision.
  fixture.write('leave.csv', 'label,by,reason\nreused,Operations,its key was deleted long ago\n');
  fixture.describe(`leave: leave.csv\ninputs: { ${STATED} }\n${trusting('other', 'plain')}`);
  expect((await fixture.migrate(0)).check?.canGo).toBe(true);
  expect((await fixture.keyferry('overview')).stdout).toContain('keyferry retire --step 2');
});

test('the survey sees the certificate of an exportable successor', async () => {
  const fixture = await between('pkcs11', 'yubihsm');
  await prepare(fixture, 'source: pkcs11', [
    'id: web, do: source.generate-ec-key-pair, with: { curve: P-256, label: web, id: "0200" }',
    'do: source.request-certificate, with: { key: "${{ steps.web.private_key }}", path: old.csr, subject: CN=web }',
  ]);
  const authority = new CertificateAuthority(join(fixture.dir, 'first'));
  fixture.write('web.pem', authority.issue(join(fixture.dir, 'old.csr')));
  await fixture.json(0, 'run', 'store-certificates', '--device', 'target=source', '-i', 'files=web.pem', '--yes');
  fixture.describe(`inputs: { ${STATED}, extractable: true }`);
  const survey = async (): Promise<string> =>
    JSON.stringify(await fixture.json(0, 'survey', 'source', '--to', 'target'));
  await fixture.migrate(4);
  expect(await survey()).toContain('without a certificate');
  fixture.write('certificates/web.pem', authority.issue(join(fixture.dir, 'requests/web.csr')));
  await fixture.migrate(0);
  expect(await survey()).not.toContain('without a certificate');
});

test.each(['pkcs11', 'yubihsm'])('wrap keys get successors on %s, and stay until the cut-over', async (target) => {
  const keys = [
    'key type: aes, bits: 256, label: kek, purpose: wrapping',
    'rsa-key-pair purpose: wrapping, label: door',
  ];
  const fixture = await between('yubihsm', target, ...keys);
  const first = await fixture.migrate(4);
  expect([work(first), waits(first)]).toEqual([{ replace: 1, 'replace-pairs': 1 }, ['cut-over']]);
  expect((await fixture.migrate(0, '--cut-over')).check).toMatchObject({ canGo: true, counts: { replaced: 2 } });
  if (target === 'yubihsm') expect(objectsOn(fixture, 'target')).toEqual(objectsOn(fixture, 'source'));
});

test('a key that could not sign its CSR gets no successor', async () => {
  const fixture = await between(
    'yubihsm',
    'yubihsm',
    'key type: rsa, bits: 2048, label: pss, capabilities: [sign-pss]',
  );
  expect(await reasons(fixture, 'replace-signing-keys', '-i', 'folder=.', '-i', 'subject=CN=pss')).toEqual({
    pss: expect.stringMatching(/lacks sign-pkcs.*under "leave"/),
  });
});

test('a certificate that is too long for a YubiHSM counts as a file', async () => {
  const fixture = await between('pkcs11', 'yubihsm');
  await fixture.fill('web-', 1, { type: 'ec-p256', isExportable: false });
  await fixture.migrate(4);
  const signing = 'req -x509 -newkey ed25519 -nodes -keyout ca.key -subj /CN=CA -out ca.pem';
  const issuing =
    'x509 -req -in requests/web-0001.csr -CA ca.pem -CAkey ca.key -copy_extensions copy -extfile long -out certificates/web.pem';
  fixture.write('long', `nsComment=${'x'.repeat(3100)}\n`);
  for (const args of [signing, issuing]) execFileSync('openssl', args.split(' '), { cwd: fixture.dir, stdio: 'pipe' });
  fixture.describe(`inputs: { ${STATED} }\n${trusting('web-0001')}`);
  const result = await fixture.migrate(0);
  expect([work(result), result.check?.canGo, objectsOn(fixture, 'target').length]).toEqual([{}, true, 1]);
});
