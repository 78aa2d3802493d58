/**
 * Opens the devices under whose keys a later migration has put the files of an old device. The gate tries these files
 * there, and looks for no copies on them.
 */
import type { FileStates } from '../../device/built-in/file-states.ts';
import { isPretence } from '../../gate/substitutes/find-substitute.ts';
import type { Caller } from '../caller.ts';
import { loadFileJob } from '../project/file-job.ts';
import type { OpenedDevices } from './open-devices.ts';
import type { EscrowRequest } from './open-escrows.ts';
import { withDevicesBySerial } from './result-devices.ts';

/** `devices` stays as it is, and `close` closes the readers too. */
export async function withReaders<Opened extends OpenedDevices>(
  caller: Caller,
  opened: Opened,
  { old, ledger, known, open, fileStates }: EscrowRequest & { readonly fileStates?: FileStates | undefined },
): Promise<Opened & { readonly readers: OpenedDevices['devices'] }> {
  if (old.length === 0 || !ledger.namesFiles) return { ...opened, readers: new Map() };
  const { laterSerials, files } = await loadFileJob();
  const serials = laterSerials(
    ledger,
    old.map(({ description }) => description.serial),
    fileStates ?? files.newOwner('each-time', ledger.names),
  );
  const { devices, close } = await withDevicesBySerial(caller, opened, { serials, known, open });
  const readers = [...devices].filter(([, device]) => !old.some((each) => isPretence(each, device)));
  return { ...opened, readers: new Map(readers), close };
}
