/**
 * Moves keys of all kinds with the RSA-AES key wrap to SoftHSM and NSS, which cannot unwrap it in one call. The copies
 * must have the same attributes as copies that come by way of an AES key.
 */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test, vi } from 'vitest';
import { lastJson } from '../../support/cli/built-cli.ts';
import { runCli } from '../../support/cli/cli-in-process.ts';
import { makeNssToken } from '../../support/modules/nss.ts';
import { aPair, aSecret, type PairKind, type SecretKind, see, write } from '../../support/modules/object-kinds.ts';
import { CK, CLASS, type Handle, KEY, PlainModule } from '../../support/modules/plain-module.ts';
import { makeSoftHsmToken, useSoftHsm } from '../../support/modules/softhsm.ts';
import { sized } from '../../support/runner/sizes.ts';
import { folderOfFile } from '../../support/runner/test-folders.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 60_000 });

const PIN = 'pin-48151623';

/** Each key arrives twice: with the RSA-AES key wrap, and by way of an AES key. */
const PLAYBOOK = `keyferry: 1
playbook: two-ways
title: Move keys with the RSA-AES key wrap, and by way of an AES key
devices: { source: pkcs11, target: pkcs11 }
inputs: { prefix: { type: string } }
keys: { from: source, where: key.class != "public" && key.label.startsWith(inputs.prefix) }
prepare:
  - { id: pair, do: target.generate-rsa-key-pair, with: { purpose: wrapping, label: two-ways } }
  - { id: public, do: target.export-public-key, with: { key: "\${{ steps.pair.public_key }}" } }
  - id: wrapper
    do: source.import-public-key
    with: { public-key: "\${{ steps.public.pem }}", label: two-ways, purpose: wrapping }
  - id: kek
    do: source.generate-key
    with: { type: aes, bits: 256, purpose: wrapping, label: two-ways, attributes: { extractable: true } }
  - id: crossing
    do: source.wrap-key
    with: { key: "\${{ steps.kek.key }}", wrapping-key: "\${{ steps.wrapper.key }}", mechanism: rsa-oaep-sha1 }
  - id: twin
    do: target.unwrap-key
    with: { wrapped-key: "\${{ steps.crossing.data }}", unwrapping-key: "\${{ steps.pair.private_key }}", like: "\${{ steps.kek.key }}" }
each:
  - { id: half, when: key.class == "private", do: source.export-public-key, with: { key: "\${{ key }}" } }
  - when: key.class == "private"
    do: target.import-public-half
    with: { public-key: "\${{ steps.half.pem }}", like: "\${{ key }}" }
  - id: hybrid
    do: source.wrap-key
    with: { key: "\${{ key }}", wrapping-key: "\${{ steps.wrapper.key }}", mechanism: rsa-aes-kwp-sha1 }
  - do: target.unwrap-key
    with:
      wrapped-key: "\${{ steps.hybrid.data }}"
      unwrapping-key: "\${{ steps.pair.private_key }}"
      mechanism: rsa-aes-kwp-sha1
      like: "\${{ key }}"
  - id: transit
    do: source.wrap-key
    with: { key: "\${{ key }}", wrapping-key: "\${{ steps.kek.key }}", mechanism: aes-kwp }
  - do: target.unwrap-key
    with:
      wrapped-key: "\${{ steps.transit.data }}"
      unwrapping-key: "\${{ steps.twin.key }}"
      like: "\${{ key }}"
      label: "transit-\${{ key.label }}"
      new-id: true
finally:
  - { do: source.delete-key, with: { key: "\${{ steps.kek.key }}" } }
  - { do: target.delete-key, with: { key: "\${{ steps.twin.key }}" } }
  - { do: source.delete-key, with: { key: "\${{ steps.wrapper.key }}" } }
  - { do: target.delete-key, with: { key: "\${{ steps.pair.private_key }}" } }
  - { do: target.delete-key, with: { key: "\${{ steps.pair.public_key }}" } }
`;

/** The numbers of all attributes in pkcs11t.h that these keys can have, except label and id. */
const ATTRIBUTES = [
  ...[0x0, 0x1, 0x2, 0x86, 0x90, 0x100],
  ...[0x103, 0x104, 0x105, 0x106, 0x107, 0x108, 0x109, 0x10a, 0x10b, 0x10c, 0x110, 0x111, 0x120, 0x122],
  ...[0x161, 0x162, 0x163, 0x164, 0x165, 0x166, 0x170, 0x171, 0x172, 0x180, 0x202, 0x210, 0x40000212, 0x40000600],
];

const dir = folderOfFile();
let env: Record<string, string>;
interface Token {
  readonly module: PlainModule;
  readonly open: () => Handle;
}
const tokens = new Map<string, Token>();
const tokenOf = (name: string): Token => tokens.get(name) ?? expect.fail(name);

beforeAll(() => {
  const names = ['soft', 'new'];
  const [first] = names.map((label) => makeSoftHsmToken({ dir: join(dir, 'softhsm'), label, pin: PIN }));
  if (first === undefined) throw new Error('there is no token');
  useSoftHsm(first);
  env = { SOFTHSM2_CONF: first.conf, PIN };
  const module = PlainModule.load(first.module);
  for (const name of names) tokens.set(name, { module, open: () => module.open(name, PIN) });
  const devices = names.map(
    (name) =>
      `  ${name}: { adapter: pkcs11, driver: pkcs11, module: ${first.module}, token: ${name}, pin: { env: PIN } }`,
  );
  const nss = makeNssToken(join(dir, 'nss'), PIN);
  const nssModule = PlainModule.load(nss.module, nss.parameters);
  tokens.set('nss', { module: nssModule, open: () => nssModule.open(nss.token, PIN) });
  devices.push(
    `  nss: { adapter: pkcs11, driver: pkcs11, module: ${nss.module}, token: "${nss.token}", pin: { env: PIN }, library-parameters: "${nss.parameters}" }`,
  );
  writeFileSync(join(dir, 'devices.yaml'), `devices:\n${devices.join('\n')}\n`, { mode: 0o600 });
  writeFileSync(join(dir, 'two-ways.yaml'), PLAYBOOK);
});

const objects = (prefix: string): (SecretKind | PairKind)[] => [
  ...[16, 24, 32].map((bytes) => aSecret(`${prefix}-aes-${bytes}`, KEY.AES, bytes)),
  aSecret(`${prefix}-des3`, KEY.DES3, 24),
  ...[16, 20, 33, 64, 250].map((bytes) => aSecret(`${prefix}-hmac-${bytes}`, KEY.GENERIC_SECRET, bytes)),
  ...(['rsa-2048', 'rsa-4096', 'P-256', 'P-384', 'P-521'] as const).map((type) => aPair(`${prefix}-${type}`, type)),
];

/** Everything that the token shows of each private and secret key with such a label, by the rest of the label. */
function shown({ module, open }: Token, start: string): Map<string, Readonly<Record<string, string>>> {
  const session = open();
  const read = (key: Handle, type: number): string => {
    try {
      return module.read(session, key, type).toString('hex');
    } catch (error) {
      return String(error);
    }
  };
  const keys = new Map<string, Readonly<Record<string, string>>>();
  for (const keyClass of [CLASS.SECRET_KEY, CLASS.PRIVATE_KEY]) {
    for (const key of module.objects(session, [[CK.CLASS, keyClass]])) {
      const label = module.read(session, key, CK.LABEL).toString();
      if (!label.startsWith(start)) continue;
      const value = keyClass === CLASS.SECRET_KEY ? module.digestKey(session, key).toString('hex') : '';
      const attributes = ATTRIBUTES.map((type) => [`0x${type.toString(16)}`, read(key, type)]);
      keys.set(label.slice(start.length), { ...Object.fromEntries(attributes), value });
    }
  }
  return keys;
}

test.each([
  // In CI, the next rows have SoftHSM as the source and as the target.
  ...sized([], [['soft', 'new']]),
  ['soft', 'nss'],
  ['nss', 'new'],
])('from %s to %s, the RSA-AES key wrap makes the same keys as the way by an AES key', async (from, to) => {
  const prefix = `${from}-${to}`;
  const [source, target] = [tokenOf(from), tokenOf(to)];
  const session = source.open();
  const all = objects(prefix);
  // SoftHSM would pad the other secrets, so the plan blocks them.
  const made = all.filter((object) => from !== 'soft' || object.kind === 'pair' || object.value.length % 8 === 0);
  for (const object of all) write(source.module, session, object, from === 'nss');
  const roles = ['--device', `source=${from}`, '--device', `target=${to}`];
  const args = ['run', 'two-ways.yaml', ...roles, '-i', `prefix=${prefix}`, '--yes', '--skip-blocked', '--json'];
  const run = await runCli(args, { cwd: dir, env });
  expect(lastJson(run), run.stderr).toMatchObject({
    state: 'done',
    leftovers: [],
    summary: { migrated: made.length, failed: 0 },
  });
  const byHybrid = shown(target, prefix);
  expect(byHybrid.size).toBe(made.length);
  expect(byHybrid).toEqual(shown(target, `transit-${prefix}`));

  const pairs = made.filter((object) => object.kind === 'pair');
  const arrived = new Map(
    see(target.module, target.open(), pairs, prefix).map(({ class: keyClass, label, value }) => [
      `${keyClass} ${label}`,
      value,
    ]),
  );
  for (const object of made) {
    if (object.kind === 'pair') {
      expect(arrived.get(`${CLASS.PRIVATE_KEY} ${object.label}`), object.label).toBe('Verified OK');
      continue;
    }
    const digest = createHash('sha256').update(object.value).digest('hex');
    expect(arrived.get(`${CLASS.SECRET_KEY} ${object.label}`), object.label).toBe(digest);
  }
});
