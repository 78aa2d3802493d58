/**
 * What people and sticks do to the folder of a handover. Each damage is named in the plan for its own key, and the
 * other keys go on.
 */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { handOver, PlaybookFixture } from '../../support/playbooks/playbook-fixture.ts';
import { errorOf } from '../../support/secrets/canary-refusals.ts';

type Reasons = Readonly<Record<string, string | null>>;

async function reasons(fixture: PlaybookFixture, ...args: readonly string[]): Promise<Reasons> {
  const { stdout, stderr } = await fixture.keyferry('plan', ...args, '--json');
  const { items = [] } = JSON.parse(stdout || expect.fail(stderr)) as {
    items: { label: string; reason: string | null }[];
  };
  return Object.fromEntries(items.map(({ label, reason }) => [label, reason]));
}

const UNPACK = ['handover-3-unpack.yaml', '-i', 'name=berlin'] as const;

/** Three keys are packed and signed. */
async function packed(): Promise<{
  readonly fixture: PlaybookFixture;
  readonly folder: string;
  readonly files: string[];
}> {
  const fixture = new PlaybookFixture();
  await handOver(fixture, 'handover-2-pack.yaml');
  const folder = join(fixture.dir, 'handover');
  return { fixture, folder, files: readdirSync(folder).filter((name) => name.endsWith('.wrap')) };
}

test('a file that was cut off, changed, lost or added blocks its own key', async () => {
  const { fixture, folder, files } = await packed();
  const [first = '', second = '', third = ''] = files.map((name) => join(folder, name));
  expect(Object.values(await reasons(fixture, ...UNPACK))).toEqual([null, null, null]);
  const intact = join(fixture.dir, 'intact');
  cpSync(folder, intact, { recursive: true });
  const damages: readonly (readonly [() => void, RegExp])[] = [
    [() => truncateSync(first, 900), /part of the file is missing|is cut off/],
    [() => rmSync(first), /its file is missing, although a list names it/],
    [() => appendFileSync(first, 'CKA_WRAP: true\n'), /comes after the end of the key/],
    [() => renameSync(first, first.replace('payments', 'other')), /is in no list/],
    [() => writeFileSync(first, readFileSync(second)), /was changed after it was packed|is in two files/],
  ];
  for (const [damage, reason] of damages) {
    damage();
    const found = Object.values(await reasons(fixture, ...UNPACK));
    expect(found.filter((each) => each === null).length).toBeGreaterThanOrEqual(1);
    expect(found.filter((each) => each !== null).join('; ')).toMatch(reason);
    rmSync(folder, { recursive: true });
    cpSync(intact, folder, { recursive: true });
  }
  expect(third).not.toBe('');
  const skipping = await fixture.json('run', ...UNPACK, '--yes');
  expect(skipping.summary).toMatchObject({ migrated: 3 });
});

test('a list without a good signature does not count', async () => {
  const { fixture, folder } = await packed();
  const [signature = ''] = readdirSync(folder).filter((name) => name.endsWith('.sig'));
  const path = join(folder, signature);
  const bytes = readFileSync(path);
  writeFileSync(path, 'no signature');
  expect(Object.values(await reasons(fixture, ...UNPACK))).toEqual(
    Array(3).fill(expect.stringMatching(/is in no list with the signature of a person in signed-by/)),
  );
  // E-mails carry signatures as text.
  writeFileSync(path, bytes.toString('base64'));
  expect(Object.values(await reasons(fixture, ...UNPACK))).toEqual([null, null, null]);
});

test('keys are wrapped only for the public key whose fingerprint somebody has read out', async () => {
  const { fixture, folder } = await packed();
  const wrap = (fingerprint: string) =>
    fixture.keyferry('run', 'handover-2-pack.yaml', '--yes', '--json', '-i', `fingerprint=${fingerprint}`);
  const refusal = async (fingerprint: string) => {
    const result = await wrap(fingerprint);
    return `${result.code} ${errorOf(result).message} ${(await fixture.keyferry('plan', 'handover-2-pack.yaml', '-i', `fingerprint=${fingerprint}`)).stdout}`;
  };
  expect(await refusal('0123-4567-89ab-cdef-0123-4567-89ab-cdef')).toMatch(
    /^3 .*to\.pem in .* does not have this fingerprint/s,
  );
  expect(await refusal('0123-4567-89ab-cdef-0123-4567-89ab-cde!')).toMatch(/a fingerprint has 32 digits/);
  // Somebody replaces to.pem with a key of their own, and even tells its digest.
  const openssl = (...args: string[]) =>
    execFileSync('openssl', args, { cwd: fixture.dir, stdio: ['ignore', 'pipe', 'ignore'] });
  openssl('genpkey', '-algorithm', 'RSA', '-pkeyopt', 'rsa_keygen_bits:3072', '-out', 'own.key');
  openssl('pkey', '-in', 'own.key', '-pubout', '-out', join(folder, 'to.pem'));
  const digest =
    openssl('pkey', '-in', 'own.key', '-pubout', '-outform', 'DER', '-out', 'own.der') &&
    openssl('dgst', '-sha256', '-r', 'own.der');
  expect(await refusal(digest.toString().slice(0, 64))).toMatch(/does not say that the private key is in a device/);
  expect(readdirSync(folder).filter((name) => name.endsWith('.wrap'))).toHaveLength(3);
  // The files that are there were packed for another device.
  const late = await fixture.keyferry('plan', ...UNPACK, '--json');
  expect(late.stdout).toMatch(/was packed for another key pair|was packed for another device/);
});
