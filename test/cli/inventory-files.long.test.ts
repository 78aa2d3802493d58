/** Tests the files that describe a device to others: the bill of materials, and exported certificates. */
import { X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Spec, Validation } from '@cyclonedx/cyclonedx-library';
import { beforeAll, expect, test } from 'vitest';
import { runCli, type Said } from '../support/cli/cli-in-process.ts';
import { soakTest } from '../support/runner/sizes.ts';
import { temporaryFolder } from '../support/runner/temporary-folder.ts';

let cwd: string;
const keyferry = (...args: string[]): Promise<Said> => runCli(args, { cwd });

beforeAll(async () => {
  cwd = temporaryFolder();
  await keyferry('init', '--from', 'pkcs11', '--to', 'pkcs11');
  for (const type of ['aes-256', 'des3', 'ec-p256', 'rsa-2048'])
    await keyferry('simulator', 'fill', 'source', '--count', '2', '--type', type, '--prefix', `${type}-`);
});

const validator = new Validation.JsonStrictValidator(Spec.Version.v1dot6);

test('survey writes a valid bill of materials without check values', async () => {
  for (const _time of [1, 2])
    expect((await keyferry('survey', 'source', '--format', 'cyclonedx', '--out', 'cbom.json')).code).toBe(0);
  const text = readFileSync(join(cwd, 'cbom.json'), 'utf8');
  expect(await validator.validate(text)).toBeNull();
  expect(await validator.validate(text.replaceAll('block-cipher', 'cipher'))).not.toBeNull();

  const bom: {
    components: { 'bom-ref': string; name: string; cryptoProperties: { assetType: string } }[];
    dependencies: { ref: string; dependsOn: string[] }[];
  } = JSON.parse(text);
  const byRef = new Map(bom.components.map((component) => [component['bom-ref'], component]));
  const ofType = (type: string) => bom.components.filter(({ cryptoProperties }) => cryptoProperties.assetType === type);
  const below = (ref = '') => bom.dependencies.find((each) => each.ref === ref)?.dependsOn ?? [];
  expect(bom.dependencies.map(({ ref }) => ref).sort()).toEqual([...byRef.keys(), 'device'].sort());
  expect(byRef.size).toBe(bom.components.length);
  expect(
    Object.fromEntries(ofType('algorithm').map(({ name, cryptoProperties }) => [name, cryptoProperties])),
  ).toMatchObject({
    'AES-256': { algorithmProperties: { primitive: 'block-cipher', nistQuantumSecurityLevel: 5 } },
    DES3: { algorithmProperties: { nistQuantumSecurityLevel: 0 } },
    'EC-P-256': { algorithmProperties: { curve: 'P-256', nistQuantumSecurityLevel: 0 } },
    'RSA-2048': { algorithmProperties: { parameterSetIdentifier: '2048', nistQuantumSecurityLevel: 0 } },
  });
  const chains = ofType('certificate').map((certificate) => {
    const [key = ''] = below(certificate['bom-ref']);
    expect(certificate.name).toContain(byRef.get(key)?.name);
    return byRef.get(below(key)[0] ?? '')?.name;
  });
  expect(chains.sort()).toEqual(['EC-P-256', 'EC-P-256', 'RSA-2048', 'RSA-2048']);

  const keys = (await keyferry('keys', 'source', '--json')).stdout;
  const kcvs = [...keys.matchAll(/"kcv":"(\w+)"/g)].map(([, kcv]) => `"${kcv}"`);
  expect(ofType('related-crypto-material')).toHaveLength(12);
  expect(kcvs.length).toBeGreaterThanOrEqual(4);
  expect(kcvs.filter((kcv) => text.includes(kcv))).toEqual([]);
  expect(text).not.toMatch(/fingerprint|kcv|[0-9a-f]{64}/i);
});

test('the bill of materials of an empty device is valid', async () => {
  expect(await validator.validate((await keyferry('survey', 'target', '--format', 'cyclonedx')).stdout)).toBeNull();
});

soakTest('a playbook exports certificates, also twice, and writes no file for a key without one', async () => {
  const write = (when: string): void =>
    writeFileSync(
      join(cwd, 'export.yaml'),
      `keyferry: 1
playbook: export
devices: { source: pkcs11 }
keys: { from: source, where: 'key.class != "public"' }
policy: { stop-when: "false" }
each:
  - { id: cert, do: source.export-certificates, with: { key: "\${{ key }}" } }
  - do: file.write
    with: { path: "\${{ key.file_name }}.pem", data: "\${{ steps.cert.data }}" }
    ${when}
`,
    );
  write('when: steps.cert.pem != ""');
  for (const _time of [1, 2]) expect(await keyferry('run', 'export.yaml', '--yes')).toMatchObject({ code: 0 });
  write('');
  expect((await keyferry('run', 'export.yaml', '--yes')).code).toBe(1);
  expect((await keyferry('status', '--items')).stdout).toContain('the key has no certificate');
  const files = readdirSync(cwd).filter((name) => name.endsWith('.pem'));
  expect(files).toHaveLength(4);
  for (const file of files)
    expect(new X509Certificate(readFileSync(join(cwd, file))).subject).toContain(file.replace('.pem', ''));
});
