/**
 * Kills every playbook at each write of its journal and at each change of a file, and finishes it with `resume`.
 * Afterwards, the devices, the files and the run's report must be the same as after a run without a kill: no key is
 * lost or exists twice, and no objects of the run are left. The test fails for a playbook that has no row here.
 * CI takes a sample that has every action and every kind of write. The soak tests take every write.
 */
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { Counts } from '../../src/records/journal/journal.ts';
import { lastJson } from '../support/cli/built-cli.ts';
import { filmed, imageSampler, restore, restoreHome } from '../support/engine/crash-images.ts';
import { endOf, printsIn, tracesIn } from '../support/engine/run-end.ts';
import { aKmsService } from '../support/kms/kms-service-client.ts';
import {
  dataKeysToRewrap,
  filesToReencrypt,
  PlaybookFixture,
  playbooks,
  REENCRYPTING,
  REWRAPPING,
  twoClusters,
} from '../support/playbooks/playbook-fixture.ts';
import {
  COMMITTING,
  PLAYBOOK_RUNS,
  RUNS_ON_CLUSTER,
  RUNS_ON_KMS,
  RUNS_ON_VAULT,
  RUNS_ON_YUBIHSM,
} from '../support/playbooks/playbook-runs.ts';
import { everyNth, sized, soakTest } from '../support/runner/sizes.ts';
import { withUniqueKeys } from '../support/runner/unique-keys.ts';

/**
 * With one key at a time, each entry of the journal has a commit of its own, and no file changes while the folder is
 * copied.
 */
const ONE_KEY = ['--concurrency', '1'];
const ONE_BY_ONE = ['--yes', ...ONE_KEY];
/** One resume in this many is killed too, at one of its writes. */
const SECOND_KILL_EVERY = sized(13, 4);
/**
 * An image of the folder has no session of an officer, so its quorum token ends. keyferry cannot tell that from a
 * mistyped password, and must not risk more logins. The test then does what the message says.
 */
const LOST_TOKEN = 'end this run with keyferry cancel';
const sampledKinds = new Set<string>();
const sample = imageSampler(sampledKinds);
/** The sample takes a known kind of image only if a run has no new kind, so a few of these are enough. */
const mayBeSampled = (moment: number, kind: string): boolean =>
  sized(!sampledKinds.has(kind) || moment % 6 === 0, true);

it('every playbook has a row in PLAYBOOK_RUNS', () => {
  expect(Object.keys(PLAYBOOK_RUNS).sort()).toEqual([...playbooks].sort());
});

const RUNS = Object.entries({
  '': PLAYBOOK_RUNS,
  ' on KMS': RUNS_ON_KMS,
  ' on Vault': RUNS_ON_VAULT,
  ' on a cluster': RUNS_ON_CLUSTER,
  ' on a YubiHSM': RUNS_ON_YUBIHSM,
}).flatMap(([where, runs]) =>
  Object.entries(runs).map(([playbook, run]) => [playbook + where, playbook, run] as const),
);

/** Each change that these runs make is also made by another run, on a device of the same kind. */
const ONLY_IN_SOAK = [
  'cloudhsm-to-kms',
  'handover-4-close',
  'handover-5-accept',
  'handover-7-answer',
  'hsm-restore',
  'hsm-restore-objects',
  'kms-reimport',
  'to-hsm',
  'to-kms',
].map((name) => `${name}.yaml`);
const CHOSEN_RUNS = RUNS.filter(([name]) => sized(!ONLY_IN_SOAK.includes(name), true));
const KILLED_TWICE = everyNth(6, CHOSEN_RUNS).map(([name]) => name);

describe.each(CHOSEN_RUNS)('%s', (name, playbook, { prepare, args = [], secrets = [] }) => {
  it('ends with the same result as without a kill, at whatever write it is killed', async () => {
    const fixture = new PlaybookFixture();
    // The stored RSA keys repeat after many resumes, and a successor must never equal its old key.
    const preparing = async () => await prepare(fixture);
    const found = await (playbook === 'replace-signing-keys.yaml' ? withUniqueKeys(preparing) : preparing());
    const given = Array.isArray(found) ? found : args;
    const known = await printsIn(fixture);
    const run = () => fixture.finish(['run', playbook, ...ONE_BY_ONE, ...given, ...secrets], secrets);
    const images = await filmed(fixture, run, mayBeSampled);
    const expected = await endOf(fixture, known);
    expect(expected).toMatchObject({ state: 'done', summary: { failed: 0, pending: 0, needsAttention: 0 }, open: 0 });
    // A run that only reads writes less.
    expect(images.length).toBeGreaterThan(sized(0, 5));

    let screen = '';
    const resume = async () => {
      const result = await fixture.finish(['resume', ...ONE_KEY, ...secrets], secrets);
      screen = result.stderr;
      return result;
    };
    const end = async () => {
      if (playbook === 'quorum-change-password.yaml' && screen.includes(LOST_TOKEN)) {
        await fixture.json('cancel', 'latest', '--yes');
        await run();
      }
      return await endOf(fixture, known);
    };
    for (const [index, image] of sized(sample(images), images).entries()) {
      restore(fixture, image);
      const isKilledAgain = KILLED_TWICE.includes(name) && index % SECOND_KILL_EVERY === 1;
      const nth = isKilledAgain ? 1 + ((index * 7919 + images.length) % 20) : 0;
      const second = await filmed(fixture, resume, (moment) => moment === nth);
      expect(await end(), `killed ${image.name}`).toEqual(expected);
      for (const again of second) {
        restore(fixture, again);
        await resume();
        expect(await end(), `killed ${image.name}, and again ${again.name}`).toEqual(expected);
      }
    }
  });
});

// CI has this kind of test in lost-journal.long.test.ts.
soakTest(
  'a migration into KMS leaves nothing on the HSM, even if its journal has lost the newest entries',
  async () => {
    const fixture = new PlaybookFixture();
    await PLAYBOOK_RUNS['classic-to-kms.yaml']?.prepare(fixture);
    const known = await printsIn(fixture);
    const hsm = async () => (await tracesIn(fixture)).filter(({ name }) => name.includes('state/classic'));
    const before = await hsm();
    const images = await filmed(fixture, () => fixture.finish(['run', 'classic-to-kms.yaml', ...ONE_BY_ONE]));
    let combined = 0;
    for (const [index, older] of images.entries()) {
      const newer = images[index + 3 + ((index * 7) % 41)];
      if (newer === undefined || index % 3 !== 0) continue;
      restore(fixture, newer);
      restoreHome(fixture, older);
      await fixture.finish(['resume']);
      const end = await endOf(fixture, known);
      const name = `state directory ${older.name}, devices ${newer.name}`;
      expect(end, name).toMatchObject({ state: 'done', leftovers: [], open: 0 });
      expect(await hsm(), name).toEqual(before);
      combined += 1;
    }
    expect(combined).toBeGreaterThan(5);
  },
);

it('a cancel takes back the temporary usage of keys, whenever the run was killed', async () => {
  const fixture = new PlaybookFixture();
  await dataKeysToRewrap(fixture);
  const keys = async () => (await tracesIn(fixture)).filter(({ name }) => /: class \d/.test(name));
  const before = await keys();
  const images = await filmed(fixture, () =>
    fixture.finish(['run', 'rewrap-data-keys.yaml', ...ONE_BY_ONE, ...REWRAPPING]),
  );
  const changed = new Set<string>();
  for (const image of everyNth(5, images)) {
    restore(fixture, image);
    changed.add(JSON.stringify(await keys()));
    await fixture.keyferry('cancel', '--yes');
    expect(await keys(), `killed ${image.name}`).toEqual(before);
  }
  expect(changed.size).toBeGreaterThan(3);
});

it('a cancelled rotation leaves only material that KMS uses, and its copy on the HSM, whenever the run was killed', async () => {
  const fixture = new PlaybookFixture();
  const { prepare, args = [] } = PLAYBOOK_RUNS['kms-rotate.yaml'] ?? {};
  await prepare?.(fixture);
  /** The states of all materials that came from the run, each with the id of the HSM key that keeps it. */
  const materials = async (region: string): Promise<string[]> => {
    const kms = await aKmsService({ stateDir: join(fixture.dir, 'state/account'), clock: Date.now, region });
    const found: string[] = [];
    for (const { KeyId } of (await kms.call('ListKeys', {})).Keys) {
      const input = { KeyId, IncludeKeyMaterial: 'ALL_KEY_MATERIAL' };
      for (const { KeyMaterialState: state, KeyMaterialDescription: text } of (
        await kms.call('ListKeyRotations', input)
      ).Rotations)
        if (text !== undefined) found.push(`${state} ${text.split(' ')[2]}`);
    }
    await kms.service.close();
    return found.sort();
  };
  const seen = new Set<number>();
  const seenInReplica = new Set<number>();
  const images = await filmed(fixture, () => fixture.finish(['run', 'kms-rotate.yaml', ...ONE_BY_ONE, ...args]));
  for (const image of everyNth(5, images)) {
    restore(fixture, image);
    await fixture.keyferry('cancel', '--yes');
    const onHsm = (await fixture.keys('cluster')) as unknown as { id: string; label: string }[];
    const kept = onHsm.flatMap(({ id, label }) => (label.startsWith('2027-') ? [`CURRENT ${id}`] : []));
    expect(await materials('eu-west-1'), `killed ${image.name}`).toEqual(kept.sort());
    // Only one of the two keys has a replica.
    const inReplica = await materials('eu-central-1');
    expect(kept, `killed ${image.name}`).toEqual(expect.arrayContaining(inReplica));
    seenInReplica.add(inReplica.length);
    expect(onHsm.filter(({ label }) => label === 'kms-import')).toEqual([]);
    seen.add(kept.length);
  }
  expect([[...seen].sort(), [...seenInReplica].sort()]).toEqual([
    [0, 1, 2],
    [0, 1],
  ]);
});

// Without this check, the tests above would also pass if the images were taken too late.
it('the images show runs that are only partly done', async () => {
  const fixture = new PlaybookFixture();
  await PLAYBOOK_RUNS['import-plaintext-key.yaml']?.prepare(fixture);
  const args = PLAYBOOK_RUNS['import-plaintext-key.yaml']?.args ?? [];
  const filesLeft = new Set<number>();
  for (const image of await filmed(fixture, () =>
    fixture.finish(['run', 'import-plaintext-key.yaml', ...ONE_BY_ONE, ...args]),
  )) {
    restore(fixture, image);
    filesLeft.add(readdirSync(join(fixture.dir, 'keys')).length);
  }
  expect([...filesLeft].sort()).toEqual([0, 1, 2]);
});

it('a rollback of re-encrypted files leaves no other files, at whatever write it is killed', async () => {
  const fixture = new PlaybookFixture();
  await filesToReencrypt(fixture);
  const playbook = readFileSync(join(fixture.dir, 'reencrypt-data.yaml'), 'utf8');
  fixture.write('reencrypt-data.yaml', playbook.replace('concurrency: 4', 'concurrency: 1'));
  const before = await tracesIn(fixture);
  const { run } = await fixture.run('reencrypt-data.yaml', ...REENCRYPTING);
  const images = await filmed(fixture, () => fixture.keyferry('rollback', String(run), '--yes'));
  for (const image of everyNth(5, images)) {
    restore(fixture, image);
    await fixture.keyferry('rollback', String(run), '--yes');
    expect(await tracesIn(fixture), `killed ${image.name}`).toEqual(before);
  }
});

it('a cancel undoes the commit of a file that was cut off', async () => {
  const fixture = new PlaybookFixture();
  await PLAYBOOK_RUNS['commit-data.yaml']?.prepare(fixture);
  const images = await filmed(fixture, () => fixture.finish(['run', 'commit-data.yaml', ...ONE_BY_ONE, ...COMMITTING]));
  for (const image of everyNth(5, images)) {
    restore(fixture, image);
    await fixture.keyferry('cancel', '--yes');
    const { summary } = lastJson(await fixture.keyferry('status', '--json'));
    const kept = readdirSync(fixture.dir).filter((name) => name.endsWith('.original'));
    expect(kept.length, `killed ${image.name}`).toBe((summary as Counts).migrated);
  }
});

const EXPORT = `keyferry: 1
playbook: export
title: Export keys in plaintext
devices: { old: cloudhsm }
prepare:
  - { id: found, do: old.find-key, with: { name: payments-0001 } }
  - { id: first, do: old.export-key, exposes: plaintext, with: { key: "\${{ steps.found.key }}" } }
  - { do: file.write-plaintext, exposes: plaintext, with: { path: out/first.key, data: "\${{ steps.first.material }}" } }
keys: { from: old }
each:
  - id: clear
    do: old.export-key
    exposes: plaintext
    with: { key: "\${{ key }}" }
  - do: file.write-plaintext
    exposes: plaintext
    with: { path: "out/\${{ key.label }}.key", data: "\${{ steps.clear.material }}" }
`;

it('a cancel names every file with a key in plaintext that a killed run has written', async () => {
  const fixture = new PlaybookFixture();
  twoClusters(fixture);
  await fixture.fill('old', 2, 0);
  fixture.write('export.yaml', EXPORT);
  mkdirSync(join(fixture.dir, 'out'), { mode: 0o700 });
  const images = await filmed(fixture, () =>
    fixture.finish(['run', 'export.yaml', ...ONE_BY_ONE, '--allow-plaintext']),
  );
  let named = 0;
  for (const image of images) {
    restore(fixture, image);
    await fixture.keyferry('cancel', '--yes');
    const { state, summary, leftovers } = lastJson(await fixture.keyferry('status', '--json'));
    const migrated = ['payments-0001.key', 'payments-0002.key'].slice(0, Number((summary as Counts).migrated));
    if (state === 'done') migrated.push('first.key');
    const left = (leftovers as readonly { readonly object: string }[]).map(({ object }) => basename(object));
    expect(readdirSync(join(fixture.dir, 'out')).sort(), image.name).toEqual([...migrated, ...left].sort());
    named += left.length;
  }
  expect(named).toBeGreaterThan(3);
});
