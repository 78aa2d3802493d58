/** Plans playbooks whose keys may be too long for a wrapping key that the run creates. */
import { expect, test } from 'vitest';
import { PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';

const move = (bits: number, mechanism: string): string => `keyferry: 1
playbook: move-secrets
title: Move secrets under RSA-OAEP
devices: { source: pkcs11, target: pkcs11 }
keys: { from: source, where: key.class == "secret" }
prepare:
  - id: pair
    do: target.generate-rsa-key-pair
    with: { purpose: wrapping, label: pair, modulus-bits: ${bits} }
  - { id: public, do: target.export-public-key, with: { key: "\${{ steps.pair.public_key }}" } }
  - { id: wrapper, do: source.import-public-key, with: { public-key: "\${{ steps.public.pem }}", label: pair, purpose: wrapping } }
each:
  - id: wrapped
    do: source.wrap-key
    with: { key: "\${{ key }}", wrapping-key: "\${{ steps.wrapper.key }}", mechanism: ${mechanism} }
  - id: moved
    do: target.unwrap-key
    with: { wrapped-key: "\${{ steps.wrapped.data }}", unwrapping-key: "\${{ steps.pair.private_key }}", like: "\${{ key }}" }
  - { do: verify.same-key, with: { source: "\${{ key }}", target: "\${{ steps.moved.key }}" } }
`;

const make = (bits: number): string => `keyferry: 1
playbook: make-secret
title: Make a secret
devices: { source: pkcs11 }
prepare:
  - { do: source.generate-key, with: { type: generic-secret, bits: ${bits}, label: secret, extractable: true } }
`;

async function fixtureWith(bits: number): Promise<PlaybookFixture> {
  const fixture = new PlaybookFixture();
  fixture.devices = 'devices.pkcs11.yaml';
  fixture.write('make.yaml', make(bits));
  await fixture.json('run', 'make.yaml', '--yes');
  return fixture;
}

interface Planned {
  readonly summary: Readonly<Record<string, number>>;
  readonly items: readonly { readonly reason: string | null }[];
}

test.each([
  [1712, 2048, 'rsa-oaep-sha1', null],
  [2048, 2048, 'rsa-oaep-sha1', '256 bytes do not fit: rsa-oaep-sha1 takes at most 214'],
  [2048, 3072, 'rsa-oaep-sha1', null],
  [2048, 2048, 'rsa-oaep-sha256', '256 bytes do not fit: rsa-oaep-sha256 takes at most 190'],
])('a secret of %i bits under RSA-%i with %s: %s', async (secret, modulus, mechanism, problem) => {
  const fixture = await fixtureWith(secret);
  fixture.write('move.yaml', move(modulus, mechanism));
  const { code, stdout } = await fixture.keyferry('plan', 'move.yaml', '--json');
  const { summary, items } = JSON.parse(stdout) as Planned;
  expect(summary).toMatchObject(problem === null ? { move: 1, block: 0 } : { move: 0, block: 1 });
  if (problem !== null) expect([code, items[0]?.reason]).toEqual([3, expect.stringContaining(problem)]);
});

test('hsm-to-hsm moves secrets that are too long for RSA under its transit key', async () => {
  const fixture = await fixtureWith(4096);
  const { summary, run } = await fixture.run('hsm-to-hsm.yaml');
  expect(summary).toMatchObject({ total: 1, migrated: 1 });
  expect((await fixture.json('verify', String(run))).summary).toEqual({ same: 1, different: 0, notCompared: 0 });
});
