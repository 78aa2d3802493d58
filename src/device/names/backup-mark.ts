/**
 * The key pair that opens a backup says so on its device, because the backup may be written on another computer. The
 * mark is the end of the id. People and playbooks find the pair by its label, and the id begins with the mark of the
 * run that generated the pair, so both stay as they are.
 */
import { type KeyRecord, type Locator, labelHex } from '../../primitives/keys/key-record.ts';

/** In hex. It is short, because some devices allow only 32 bytes for an id. */
export const BACKUP_MARK = labelHex('kf-backup');

/** True for both halves of a marked pair. A pair without the mark may open a backup too. */
export const opensBackup = ({ id }: Pick<KeyRecord, 'id'>): boolean => id.endsWith(BACKUP_MARK);

/** Returns the name that a key had before a trial or a restore marked it. Earlier runs know the key by this name. */
export const withoutBackupMark = <Name extends Pick<Locator, 'id'>>(key: Name): Name =>
  opensBackup(key) ? { ...key, id: key.id.slice(0, -BACKUP_MARK.length) } : key;
