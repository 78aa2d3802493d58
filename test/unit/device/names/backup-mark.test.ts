/** The mark of a key pair that opens a backup. */
import { expect, test } from 'vitest';
import { BACKUP_MARK, opensBackup, withoutBackupMark } from '../../../../src/device/names/backup-mark.ts';

test('only the end of an id is the mark, which stored pairs keep for ever', () => {
  expect(opensBackup({ id: '0a6b662d6261636b7570' })).toBe(true);
  for (const id of ['', '0a', `${BACKUP_MARK}0a`]) expect(opensBackup({ id })).toBe(false);
});

test('a marked key has its earlier name without the mark', () => {
  expect(withoutBackupMark({ id: `0a${BACKUP_MARK}`, label: '61' })).toEqual({ id: '0a', label: '61' });
  expect(withoutBackupMark({ id: '0a' })).toEqual({ id: '0a' });
});
