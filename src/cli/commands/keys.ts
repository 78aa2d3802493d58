/**
 * The command `keys`: lists the keys of a device. It computes no fingerprints. Computing the check values (KCV) uses
 * each key once. If the list shows a retired key with a use, the waiting time of that key ends.
 */

import { deviceOpener, namedDevice, withOpenDevice } from '../../operations/devices/open-devices.ts';
import { readDevices } from '../../operations/project/read-devices.ts';
import { compareLocators, keyScope } from '../../plan/selection/sources.ts';
import { compileKeyCondition } from '../../playbook/condition.ts';
import { operatorError } from '../../primitives/errors/or-error.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { pathExists } from '../../primitives/storage/write-file.ts';
import { listedRecord } from '../../records/plans/digest.ts';
import type { CommonOptions, Shell } from '../shell.ts';
import { createScreen } from '../terminal/screen.ts';
import { showKeys } from '../views/keys-view.ts';

export interface KeysOptions {
  readonly where?: string;
  readonly kcv: boolean;
}

export async function keys(shell: Shell, name: string, options: CommonOptions & KeysOptions): Promise<number> {
  const settings = namedDevice(await readDevices(options), name);
  const condition = options.where === undefined ? null : compileKeyCondition(options.where);
  const matchesWhere = (record: KeyRecord): boolean => condition === null || condition(keyScope(record, name));
  const open = await deviceOpener(shell, { options });
  return await withOpenDevice(shell, settings, open, async ({ device, description }) => {
    const records: KeyRecord[] = [];
    const display = await shell.showReading('keys');
    try {
      let count = 0;
      for await (const batch of device.inventory({ kcv: options.kcv })) {
        for (const record of batch) if (matchesWhere(record)) records.push(listedRecord(record));
        count += batch.length;
        display.show(count, null);
      }
    } finally {
      display.stop();
    }
    records.sort((a, b) => compareLocators(a.locator, b.locator));
    if (await pathExists(options.home)) {
      const { recordListedKeys } = await import('../../operations/project/working-keys.ts');
      // People need this list especially when the state directory is damaged.
      const note = await recordListedKeys(options.home, { ...description, name }, records).catch(
        (error: unknown) =>
          `keyferry could not record whether a retired key works again: ${operatorError(error).message}`,
      );
      if (note !== null) await shell.notice(note);
    }
    await showKeys(createScreen(shell.io), records, options.json);
    return 0;
  });
}
