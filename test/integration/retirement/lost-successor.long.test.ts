/**
 * A new key disappears after files were encrypted under it, and another key gets its name. No command may then count
 * these files as done, and the old files are re-encrypted.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { loseKeys } from '../../support/engine/lost-keys.ts';
import { filesToReencrypt, PlaybookFixture, REENCRYPTING } from '../../support/playbooks/playbook-fixture.ts';

const COMMITTING = ['-i', 'manifest=files.csv'];
const KINDS = [
  ['files with AES-GCM and AES-CBC', 'reencrypt-data.yaml', 1000],
  ['data keys', 'rewrap-data-keys.yaml', 32],
] as const;

describe.each(KINDS)('%s under a lost key', (_kind, playbook, bytes) => {
  const args = REENCRYPTING;
  const items = async (fixture: PlaybookFixture, name: string, inputs: readonly string[]) => {
    const { stdout } = await fixture.keyferry(
      'plan',
      name,
      '--json',
      ...inputs.filter((each) => !each.startsWith('--')),
    );
    return JSON.parse(stdout).items as { action: string; reason: string | null; notes: string[] }[];
  };

  it('are re-encrypted before a commit, and no result is put in place unproven', async () => {
    const fixture = new PlaybookFixture();
    const files = await filesToReencrypt(fixture, bytes);
    const { run } = await fixture.run(playbook, ...args);
    await loseKeys(fixture, files);
    expect((await fixture.keyferry('verify', String(run))).code).toBe(5);
    for (const { action, reason } of await items(fixture, 'commit-data.yaml', COMMITTING)) {
      expect(action).toBe('block');
      expect(reason).toMatch(
        /result cannot be used: the key .* but is another key; (roll back .* and )?run \S+ again$/,
      );
    }
    for (const { action, notes } of await items(fixture, playbook, args)) {
      expect(action).toBe('move');
      expect(notes[0]).toContain('re-encrypted once more, because its result cannot be used');
    }
    await fixture.run(playbook, ...args);
    await fixture.run('commit-data.yaml', ...COMMITTING);
    expect(files.wrongFiles('files.csv.new')).toEqual([]);
  });

  it('are re-encrypted after a commit from the old files, which a rollback puts back', async () => {
    const fixture = new PlaybookFixture();
    const files = await filesToReencrypt(fixture, bytes);
    const before = files.originals();
    await fixture.run(playbook, ...args);
    const first = await fixture.run('commit-data.yaml', ...COMMITTING);
    const unreadable = files.originals();
    await loseKeys(fixture, files);
    const verified = await fixture.keyferry('verify', String(first.run));
    expect([verified.code, verified.stdout]).toEqual([5, expect.not.stringContaining('all match')]);
    for (const { notes } of await items(fixture, playbook, args))
      expect(notes[0]).toMatch(/once more from .*\.original, because/);

    // Until the next commit, everything stays as it is, and can be taken back.
    const again = await fixture.run(playbook, ...args);
    expect(files.originals()).toEqual(unreadable);
    await fixture.json('rollback', String(again.run), '--yes');
    expect([files.originals(), files.named('.reencrypted').length]).toEqual([unreadable, 2]);

    await fixture.run(playbook, ...args);
    const second = await fixture.run('commit-data.yaml', ...COMMITTING);
    expect(files.wrongFiles('files.csv.new')).toEqual([]);
    expect((await fixture.json('verify', String(second.run))).summary).toEqual({
      same: 2,
      different: 0,
      notCompared: 0,
    });
    await fixture.json('rollback', String(second.run), '--yes');
    expect(files.originals()).toEqual(before);
  });

  it('are blocked with a remedy if the old files no longer exist', async () => {
    const fixture = new PlaybookFixture();
    const files = await filesToReencrypt(fixture, bytes);
    await fixture.run(playbook, ...args);
    await fixture.run('commit-data.yaml', ...COMMITTING);
    for (const name of files.named('.original')) rmSync(join(fixture.dir, name));
    await loseKeys(fixture, files);
    for (const name of [playbook, 'commit-data.yaml'])
      for (const { action } of await items(fixture, name, name === playbook ? args : COMMITTING))
        expect(action).toBe('block');
    const [first] = await items(fixture, playbook, args);
    expect(first?.reason).toContain('restore the lost key from a backup of its HSM');
  });
});
