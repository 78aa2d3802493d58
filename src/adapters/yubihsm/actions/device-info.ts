/** device-info: reads what the device says about itself. */

import type { OutputSpec } from '../../../device/action-spec.ts';
import { done } from '../../../device/kit/action.ts';
import { object } from '../../../primitives/schema/shape.ts';
import { getStorageInfo } from '../commands/device.ts';
import { algorithmName } from '../wire/algorithms.ts';
import { yubihsmAction } from '../yubihsm.ts';

const text = (description: string): OutputSpec => ({ type: 'string', lifetime: 'run', description });
const int = (description: string): OutputSpec => ({ type: 'int', lifetime: 'run', description });

export const deviceInfo = yubihsmAction({
  spec: {
    name: 'device-info',
    summary: 'Read firmware, serial number, free space and the state of the audit log',
    effect: 'read',
    input: object({}),
    outputs: {
      serial: text('Serial number'),
      firmware: text('Firmware version'),
      log_used: int('Entries in the audit log'),
      log_total: int('Entries that fit into the audit log'),
      force_audit: text('on, off, or unknown if the session may not read it'),
      free_objects: int('Number of objects that still fit'),
      total_objects: int('Number of objects that fit in total'),
      algorithms: { type: 'list', lifetime: 'run', description: 'Algorithms of this firmware, by name' },
    },
  },
  async perform(hsm) {
    const { logUsed, logTotal } = await hsm.deviceInfo();
    const storage = await hsm.call(getStorageInfo, undefined, 'read the free space');
    const isForced = await hsm.forceAudit();
    return done({
      serial: hsm.serial,
      firmware: hsm.firmware,
      log_used: logUsed,
      log_total: logTotal,
      force_audit: isForced === null ? 'unknown' : isForced ? 'on' : 'off',
      free_objects: storage.freeRecords,
      total_objects: storage.totalRecords,
      algorithms: hsm.algorithms.map(algorithmName),
    });
  },
});
