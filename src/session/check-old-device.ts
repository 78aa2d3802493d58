/** Opens an old device and those that have its keys now, finds out whether it can go, and records the result. */
import type { BoundDevice } from '../device/adapter.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { readLeaveList } from '../ledger/leave-list.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { writeRecord } from '../ledger/records.ts';
import { type CheckReport, checkReport, checkRow } from '../report/check-report.ts';
import { type CheckedObject, checkDevice } from '../workflows/checks/check-device.ts';
import type { Caller, SessionOptions } from './caller.ts';
import { folderOpener } from './folder-checks.ts';
import { deviceOpener, namedDevice, openDevices } from './open-devices.ts';
import { readDevices } from './read-devices.ts';
import { ledgerIn } from './read-ledger.ts';
import { withDevicesBySerial } from './result-devices.ts';

export interface CheckResult {
  readonly report: CheckReport;
  readonly objects: readonly CheckedObject[];
  /** The rows of the list `leave` that name no object of the device. */
  readonly unusedRows: readonly string[];
}

/** `leave` is the path of a list of objects that may stay behind. */
export async function checkOldDevice(
  caller: Caller,
  names: { readonly old: string; readonly others: readonly string[] },
  options: SessionOptions & { readonly leave?: string | undefined },
): Promise<CheckResult> {
  const file = await readDevices(options);
  const settings = new Map([names.old, ...names.others].map((name) => [name, namedDevice(file, name)]));
  const leave = options.leave === undefined ? null : readLeaveList(options.leave);
  const ledger = await ledgerIn(options.home);
  const open = await deviceOpener(caller, { options, order: Object.keys(file.devices) });
  let opened = await openDevices(caller, settings, open);
  try {
    const [old, ...others] = [names.old, ...new Set(names.others)].flatMap((name) => opened.devices.get(name) ?? []);
    if (old === undefined) throw new Error(`device "${names.old}" was opened and is not there`);
    requireOtherDevices(old, others);
    opened = await withDevicesBySerial(caller, opened, { serials: sparesOf(old, ledger), known: file.devices, open });
    const spares = [...opened.devices.values()].filter(({ role }) => !settings.has(role));
    const display = await caller.showReading('keys');
    const openFolders = folderOpener({ caller, known: file.devices, open });
    const checked = await checkDevice({
      openFolders,
      old,
      others,
      spares,
      ledger,
      leave,
      home: options.home,
      onProgress: display.show,
    }).finally(display.stop);
    await writeRecord(options.home, checked.head, checked.objects);
    return {
      report: checkReport(checked.head, checked.objects.map(checkRow), ledger.unreadable),
      objects: checked.objects,
      unusedRows: leave?.unused ?? [],
    };
  } finally {
    await opened.close();
  }
}

/** Two names in the devices file can stand for one token. */
function requireOtherDevices(old: BoundDevice, others: readonly BoundDevice[]): void {
  const same = others.find(({ description }) => description.serial === old.description.serial);
  if (same === undefined) return;
  throw new KeyferryError(
    'usage',
    `${old.settings.name} and ${same.settings.name} are the same device, so nothing was checked.`,
    {
      hint: 'Name the old device first, and then the devices that have its keys now.',
    },
  );
}

/** Returns the serial numbers of the HSMs that have a second copy of material which a key service may need again. */
function sparesOf({ description }: BoundDevice, ledger: Ledger): ReadonlySet<string> {
  const serials = new Set<string>();
  for (const key of ledger.hasServices ? ledger.keys() : []) {
    if (key.locator.serial !== description.serial || key.service === undefined) continue;
    for (const { kind, state, locator } of key.arrivals)
      if (kind === 'copy' && state === 'holds') serials.add(locator.serial);
  }
  return serials;
}
