/**
 * Two places hand keys over with signatures, and the old keys are retired by receipts. The clock of both places is
 * moved. Forged, old and unsigned receipts must never let an old key be destroyed.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { atDay, PlaybookFixture, RETIREMENT } from '../../support/playbooks/playbook-fixture.ts';

interface Place extends Readonly<Record<'fixture', PlaybookFixture>> {
  readonly name: string;
}

/** The two places have nothing in common but the folder. */
function places(): Readonly<Record<'london' | 'berlin' | 'stranger', Place>> & { readonly folder: string } {
  const [london, berlin, stranger] = ['london', 'berlin', 'stranger'].map((name) => ({
    name,
    fixture: new PlaybookFixture(),
  }));
  if (london === undefined || berlin === undefined || stranger === undefined) throw new Error('no places');
  const folder = join(london.fixture.dir, 'stick');
  mkdirSync(folder);
  const signers: readonly (readonly [Place, Place])[] = [
    [london, berlin],
    [berlin, london],
    [stranger, london],
  ];
  for (const [place, other] of signers) {
    const openssl = (...args: string[]) => execFileSync('openssl', args, { cwd: place.fixture.dir, stdio: 'ignore' });
    openssl('genpkey', '-algorithm', 'EC', '-pkeyopt', 'ec_paramgen_curve:P-256', '-out', 'signing.key');
    openssl('pkey', '-in', 'signing.key', '-pubout', '-out', `${place.name}.pem`);
    place.fixture.write('signing.key', readFileSync(join(place.fixture.dir, 'signing.key')));
    const people = ['admin1', 'admin2'].map((name) => {
      openssl('genpkey', '-algorithm', 'EC', '-pkeyopt', 'ec_paramgen_curve:P-256', '-out', `${name}.key`);
      openssl('pkey', '-in', `${name}.key`, '-pubout', '-out', `${name}.pem`);
      return `  ${name}: { public-key: ${name}.pem }\n`;
    });
    place.fixture.write(
      'devices.yaml',
      `devices:
  ${place === london ? 'source' : 'target'}: { adapter: pkcs11, driver: simulated, state: simulated }
  parcel: { adapter: parcel, driver: folder, path: ${folder}, signing-key: signing.key, signed-by: [ ${other.name}.pem ] }
approvers:
${people.join('')}`,
    );
  }
  for (const [place, other] of signers)
    cpSync(join(other.fixture.dir, `${other.name}.pem`), join(place.fixture.dir, `${other.name}.pem`));
  return { london, berlin, stranger, folder };
}

/** Labels with the reason why nothing happens to the key, or null. */
async function reasons({ fixture }: Place, ...args: string[]): Promise<Readonly<Record<string, string | null>>> {
  const { items } = JSON.parse((await fixture.keyferry('plan', ...args, '--json')).stdout) as {
    items: { label: string; reason: string | null }[];
  };
  return Object.fromEntries(items.map(({ label, reason }) => [label, reason]));
}

async function open({ fixture }: Place, folder: string): Promise<string> {
  const { stdout, stderr } = await fixture.keyferry(
    'run',
    'handover-1-open.yaml',
    '-i',
    'name=h',
    '-i',
    `folder=${folder}`,
    '--yes',
  );
  return /(?:[0-9a-f]{4}-){7}[0-9a-f]{4}/.exec(stdout + stderr)?.[0] ?? expect.fail(stderr);
}

const overviewOf = ({ fixture }: Place) => fixture.json('overview');

const summaryOf = async ({ fixture }: Place, ...args: string[]) =>
  (await fixture.json('run', ...args, '--yes')).summary;

test('old keys are retired and destroyed only with signed receipts, and the last one answers a question', async () => {
  const { london, berlin, stranger, folder } = places();
  await london.fixture.fill('source', 3, 0);
  const fingerprint = await open(berlin, folder);
  const attention = [{ text: expect.stringMatching(/^The handover "h" has been open since .* close it\.$/) }];
  // Nobody should close it before the folder is back.
  expect(await overviewOf(berlin)).toMatchObject({ total: 0, attention, next: null });
  const packed = await summaryOf(london, 'handover-2-pack.yaml', '-i', `fingerprint=${fingerprint}`);
  expect(packed).toMatchObject({ migrated: 3, failed: 0 });

  const toParcel = ['--device', 'target=parcel'];
  const [STOP_ENCRYPTING, STOP_DECRYPTING] = RETIREMENT;
  const early = await reasons(london, STOP_ENCRYPTING, ...toParcel);
  expect(Object.values(early)).toEqual(Array(3).fill(expect.stringMatching(/no receipt with the signature/)));

  expect(await summaryOf(berlin, 'handover-3-unpack.yaml', '-i', 'name=h')).toMatchObject({ migrated: 3 });
  await berlin.fixture.json('verify');
  const next = expect.stringContaining('keyferry run handover-4-close -i name=h');
  expect(await overviewOf(berlin)).toMatchObject({ total: 3, attention, next });
  // The stranger signs the receipts of Berlin as their own.
  const lists = () => readdirSync(folder).filter((name) => /^list-.*\.sig$/.test(name));
  const own = lists().map((name) => [name, readFileSync(join(folder, name))] as const);
  for (const [name] of own) {
    const args = [
      'dgst',
      '-sha256',
      '-sign',
      'signing.key',
      '-out',
      join(folder, name),
      join(folder, name.replace('sig', 'txt')),
    ];
    execFileSync('openssl', args, { cwd: stranger.fixture.dir });
  }
  expect(Object.values(await reasons(london, STOP_ENCRYPTING, ...toParcel))).not.toContain(null);
  for (const [name, bytes] of own) writeFileSync(join(folder, name), bytes);

  expect(await summaryOf(berlin, 'handover-4-close.yaml', '-i', 'name=h')).toMatchObject({ migrated: 2 });
  // The deleted pair was no old key of the migration.
  const closed = { total: 3, counts: { moved: 3, destroyed: 0 }, attention: [], next: null };
  expect(await overviewOf(berlin)).toMatchObject(closed);
  expect(await summaryOf(london, 'handover-5-accept.yaml')).toMatchObject({ migrated: 3 });
  expect(await summaryOf(london, STOP_ENCRYPTING, ...toParcel)).toMatchObject({ migrated: 3 });
  expect(await summaryOf(london, STOP_DECRYPTING, ...toParcel)).toMatchObject({ migrated: 3 });

  const destroy = ['retire-keys-3-destroy.yaml', '-i', 'elsewhere=nothing', ...toParcel];
  const unasked = expect.stringMatching(/nobody was asked since .* whether its copy still exists/);
  await atDay(31, async () => expect(Object.values(await reasons(london, ...destroy))).toEqual(Array(3).fill(unasked)));
  // A question from before the end of the waiting time is too early.
  await atDay(20, async () => {
    await london.fixture.json('run', 'handover-6-ask.yaml', '--yes');
    expect(await summaryOf(berlin, 'handover-7-answer.yaml')).toMatchObject({ migrated: 3 });
  });
  await atDay(31, async () => {
    expect(Object.values(await reasons(london, ...destroy))).toEqual(Array(3).fill(unasked));
    await london.fixture.json('run', 'handover-6-ask.yaml', '--yes');
    const unanswered = expect.stringMatching(/the question of .* has no answer for it yet/);
    expect(Object.values(await reasons(london, ...destroy))).toEqual(Array(3).fill(unanswered));
    expect(await summaryOf(berlin, 'handover-7-answer.yaml')).toMatchObject({ migrated: 3 });
    expect(Object.values(await reasons(london, ...destroy))).toEqual([null, null, null]);
  });
});
