/** A project that was moved works, and a copied one works on its own files and never on those of the original. */
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { startCli } from '../support/cli/built-cli.ts';
import {
  filesReadBy,
  HEADING,
  LISTED,
  MANIFEST,
  OLD_KEY,
  snapshotOf,
  withListedFiles,
} from '../support/files/listed-data.ts';
import { MigrationFixture, preparedOnce, work } from '../support/migration/migration-fixture.ts';
import { filesUnder } from '../support/playbooks/playbook-fixture.ts';
import { everyNth, soakTest } from '../support/runner/sizes.ts';

const BOTH = ['a.bin', 'b.bin'];
const WHOLE = ['--allow-plaintext', '--cut-over'];

const replaced = preparedOnce(async () => {
  const fixture = await withListedFiles();
  await fixture.migrate(4);
  return fixture;
});

const namesIn = ({ dir }: MigrationFixture, folder = 'data'): string[] => readdirSync(join(dir, folder)).sort();
const keyOf = (fixture: MigrationFixture) => filesUnder(fixture).keys.get(OLD_KEY);

async function expectFinished(project: MigrationFixture): Promise<void> {
  expect(filesReadBy(project, keyOf(project)?.new, `${MANIFEST}.new`)).toEqual(BOTH);
  expect(await project.json(0, 'check')).toMatchObject({ canGo: true });
}

/** Returns the id of the run. */
const reencrypt = async (project: MigrationFixture): Promise<string> =>
  (await project.migrate(4, '--allow-plaintext')).runs[0]?.run ?? '';

/** Kills `migrate` when the second intent of this action is stored. */
async function kill({ dir }: MigrationFixture, action: string, ...args: readonly string[]): Promise<void> {
  const signals = [{ signal: 'SIGKILL', kind: 'intent', action, nth: 2, isStored: true }] as const;
  const { signal, stderr } = await startCli(['migrate', '--yes', '--concurrency', '1', ...args], { cwd: dir, signals })
    .result;
  expect(signal, stderr).toBe('SIGKILL');
}

/** Runs `use` in a copy, and requires that nothing in the original changes meanwhile. */
async function inCopy(original: MigrationFixture, use: (copy: MigrationFixture) => Promise<void>): Promise<void> {
  const before = snapshotOf(original.dir);
  await use(MigrationFixture.copyOf(original.dir));
  expect(snapshotOf(original.dir)).toEqual(before);
}

function moved(project: MigrationFixture): MigrationFixture {
  const copy = MigrationFixture.copyOf(project.dir);
  rmSync(project.dir, { recursive: true });
  return copy;
}

/** Runs `use` in a copy of the project, and then in the project after it was moved. */
async function elsewhere(project: MigrationFixture, use: (project: MigrationFixture) => Promise<void>): Promise<void> {
  await inCopy(project, use);
  await use(moved(project));
}

describe('a project that is copied or moved', () => {
  // CI has this protection in "between re-encryption and commit".
  soakTest('before the data stage', async () => {
    // The prepared project has been moved once already.
    await inCopy(await replaced(), async (project) => {
      expect(work(await project.migrate(0, ...WHOLE))).toEqual({ data: 2, 'cut-over': 2 });
      await expectFinished(project);
    });
  });

  test('between re-encryption and commit', async () => {
    const original = await replaced();
    await original.migrate(4, '--allow-plaintext');
    await elsewhere(original, async (project) => {
      await project.json(5, 'check');
      expect(work(await project.migrate(0, '--cut-over'))).toEqual({ 'cut-over': 2 });
      await expectFinished(project);
    });
  });

  // CI has this protection in "that has lost … rolls back its own files".
  soakTest('after the commit, and its runs are verified and rolled back there', async () => {
    const original = await replaced();
    const [data, commit] = (await original.migrate(0, ...WHOLE)).runs.map(({ run }) => run);
    await elsewhere(original, async (project) => {
      await expectFinished(project);
      expect(await project.json(0, 'verify', `${data}`)).toMatchObject({ summary: { same: 2 } });
      const { stdout } = await project.keyferry('rollback', `${commit}`, '--dry-run', '--json', '--items');
      expect([stdout.includes(project.dir), stdout.includes(original.dir)]).toEqual([true, false]);
      await project.json(0, 'rollback', `${commit}`, '--yes');
      expect(filesReadBy(project, keyOf(project)?.old, MANIFEST)).toEqual(BOTH);
      await project.json(5, 'check');
      await project.json(0, 'rollback', `${data}`, '--yes');
      expect(namesIn(project)).toEqual([...BOTH, 'files.csv']);
    });
  });

  test.each(everyNth(2, ['reencrypt', 'commit'], 1))('with a run that was killed in file.%s', async (action) => {
    const original = await replaced();
    await kill(original, action, ...WHOLE);
    await inCopy(original, async (project) => void (await project.json(0, 'cancel', '--yes')));
    await elsewhere(original, async (project) => {
      expect(await project.json(0, 'resume')).toMatchObject({ state: 'done', summary: { pending: 0, failed: 0 } });
      if (action !== 'commit') await project.json(0, 'run', 'commit-data', '-i', `manifest=${MANIFEST}`, '--yes');
      await expectFinished(project);
    });
  });

  // CI has this protection in "with a run that was killed in file.…".
  soakTest('with a run that was killed while it wrote the CSRs', async () => {
    const original = new MigrationFixture();
    await original.fill('web-', 2, { type: 'ec-p256', isExportable: false });
    await kill(original, 'generate-successor-pair');
    await elsewhere(original, async (project) => {
      expect(await project.json(0, 'resume')).toMatchObject({ summary: { replaced: 2 } });
      expect(namesIn(project, 'requests')).toEqual([
        'web-0001.csr',
        'web-0001.pub.pem',
        'web-0002.csr',
        'web-0002.pub.pem',
      ]);
    });
  });
});

describe('a copy', () => {
  test('is not cleared by the work in the original', async () => {
    const original = await replaced();
    await original.migrate(4, '--allow-plaintext');
    const copy = MigrationFixture.copyOf(original.dir);
    await original.migrate(0, '--cut-over');
    cpSync(join(original.dir, '.keyferry'), join(copy.dir, '.keyferry'), { recursive: true });
    const { code, stdout } = await copy.keyferry('check', '--json', '--items');
    expect([code, stdout]).toEqual([5, expect.stringContaining(`${copy.dir}/data/a.bin still needs it`)]);
  });

  soakTest('no longer needs the key for a file that is taken off its list', async () => {
    const original = await replaced();
    await reencrypt(original);
    await inCopy(original, async (copy) => {
      copy.write(MANIFEST, HEADING);
      await copy.json(5, 'check');
      await copy.migrate(0);
    });
  });

  test('verifies its own results', async () => {
    const original = await replaced();
    await original.migrate(4, '--allow-plaintext');
    await inCopy(original, async (copy) => {
      copy.write('data/a.bin.reencrypted', 'damaged');
      expect(await copy.json(5, 'verify')).toMatchObject({ summary: { same: 1, different: 1 } });
    });
  });

  test('without the files leaves those of the original alone', async () => {
    const original = await replaced();
    const run = await reencrypt(original);
    await inCopy(original, async (copy) => {
      rmSync(join(copy.dir, 'data'), { recursive: true });
      expect(await copy.json(2, 'rollback', run, '--yes')).toMatchObject({
        error: { message: expect.stringContaining('were not copied with it') },
      });
    });
  });

  test('refuses a plan file that names the files of the original', async () => {
    const original = await replaced();
    await original.keyferry('plan', 'reencrypt-data', '-i', `manifest=${MANIFEST}`, '--out', 'friday.plan');
    await inCopy(original, async (copy) => {
      expect(await copy.json(2, 'run', 'friday.plan', '--allow-plaintext', '--yes')).toMatchObject({
        error: { message: expect.stringContaining(`The plan was made in ${original.dir} and would write`) },
      });
    });
    await original.json(0, 'run', 'friday.plan', '--allow-plaintext', '--yes');
  });

  // CI has this protection in "that has lost … rolls back its own files".
  soakTest('whose absolute paths are corrected rolls back its own files', async () => {
    const original = await replaced();
    const rows = readFileSync(join(original.dir, MANIFEST), 'utf8');
    const list = (project: MigrationFixture) =>
      project.write(MANIFEST, rows.replaceAll(/^\w\.bin/gm, `${project.dir}/data/$&`));
    list(original);
    const run = await reencrypt(original);
    await inCopy(original, async (copy) => {
      list(copy);
      await copy.json(0, 'rollback', run, '--yes');
      expect(namesIn(copy)).toEqual([...BOTH, 'files.csv']);
    });
  });

  test.each(
    everyNth(2, [
      ['a row', (copy: MigrationFixture) => copy.write(MANIFEST, 'path,key\n')],
      ['its manifest', (copy: MigrationFixture) => rmSync(join(copy.dir, MANIFEST))],
    ]),
  )('that has lost %s rolls back its own files', async (_, lose) => {
    const original = await replaced();
    const run = await reencrypt(original);
    await inCopy(original, async (copy) => {
      lose(copy);
      await copy.json(0, 'rollback', run, '--yes');
      expect(namesIn(copy).filter((name) => name !== 'files.csv')).toEqual(BOTH);
    });
  });

  soakTest('whose files have new times finishes its run with the next migrate', async () => {
    const original = await replaced();
    await kill(original, 'reencrypt', ...WHOLE);
    await inCopy(original, async (copy) => {
      for (const name of namesIn(copy)) utimesSync(join(copy.dir, 'data', name), 1e9, 1e9);
      await copy.migrate(0, ...WHOLE);
      await expectFinished(copy);
    });
  });
});

test('a state directory that has moved alone rolls back the files that have stayed', async () => {
  const project = await replaced();
  const run = await reencrypt(project);
  const home = join(new MigrationFixture().dir, 'state');
  renameSync(join(project.dir, '.keyferry'), home);
  await project.json(0, 'rollback', run, '--yes', '--home', home, '--devices', 'devices.yaml');
  expect(namesIn(project)).toEqual([...BOTH, 'files.csv']);
});

soakTest('files whose folder has got another name are found as soon as the migration names it', async () => {
  const project = await replaced();
  const run = await reencrypt(project);
  renameSync(join(project.dir, 'data'), join(project.dir, 'archive'));
  const { code, stdout, stderr } = await project.keyferry('rollback', run, '--yes');
  expect([code, stdout + stderr]).toEqual([3, expect.stringContaining('is missing')]);
  project.describe(LISTED.replace('data/', 'archive/'));
  await project.json(0, 'rollback', run, '--yes');
  expect(namesIn(project, 'archive')).toEqual([...BOTH, 'files.csv']);
  expect(work(await project.migrate(0, ...WHOLE))).toEqual({ data: 2, 'cut-over': 2 });
  await project.json(0, 'check');
});
