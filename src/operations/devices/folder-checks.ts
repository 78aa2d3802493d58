/**
 * Opens the folders and key pairs that a command concerns, although it does not name them. A playbook names only one of
 * the two, because the other is usually at another place. If the devices file has it too, keyferry looks at it.
 */
import type { BoundDevice, DeviceSettings } from '../../device/adapter.ts';
import { canOpenFolders, keysOn, type OpenFolders, opens } from '../../gate/backups/folder-pairs.ts';
import type { PlanFindings } from '../../plan/plan-findings.ts';
import type { Playbook } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { type KeyRecord, readable } from '../../primitives/keys/key-record.ts';
import { spkiSha256 } from '../../primitives/keys/public-key.ts';
import { Ledger } from '../../records/ledger/ledger.ts';
import { addFolders } from '../../records/ledger/run-facts.ts';
import type { Caller } from '../caller.ts';
import { forEachRun } from '../project/read-ledger.ts';
import { type OpenDevice, withOpenDevice } from './open-devices.ts';

interface FolderContext {
  readonly caller: Caller;
  readonly home: string;
  /** Maps the roles of the playbook to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** All devices of the devices file. */
  readonly known: Readonly<Record<string, DeviceSettings>>;
  readonly open: OpenDevice;
}

/** Returns the error of a device that cannot be opened or read, because a failed look is no answer. */
async function lookAt<T>(
  settings: DeviceSettings,
  { caller, devices, open }: Pick<FolderContext, 'caller' | 'open'> & Partial<FolderContext>,
  look: (device: BoundDevice) => Promise<T>,
): Promise<T | KeyferryError> {
  try {
    const bound = [...(devices?.values() ?? [])].find((device) => device.settings.name === settings.name);
    if (bound !== undefined) return await look(bound);
    return await withOpenDevice(caller, settings, open, look);
  } catch (error) {
    if (error instanceof KeyferryError && error.code !== 'interrupted') return error;
    throw error;
  }
}

/** Returns the function with which the gate looks at every folder of the devices file. */
export const folderOpener =
  (context: Pick<FolderContext, 'caller' | 'known' | 'open'>): OpenFolders =>
  async (look) => {
    const failures: [string, string][] = [];
    for (const settings of Object.values(context.known).filter(({ adapter }) => adapter === 'parcel')) {
      // Nothing is signed here, so nobody has to type the passphrase of the signing key.
      const { 'signing-key': _key, passphrase: _passphrase, ...values } = settings.values;
      const failure = await lookAt({ ...settings, values }, context, look);
      if (failure instanceof KeyferryError) failures.push([settings.name, failure.message]);
    }
    return failures;
  };

/** A backup that runs unattended must not wait for the PIN of a device that its playbook does not name. */
const asksForSecret = ({ values }: DeviceSettings): boolean =>
  Object.values(values).some((value) => typeof value === 'object' && value !== null && 'prompt' in value);

/** Keys must not be packed for a pair that no longer exists. The device knows better than the runs. */
export async function pairFindings({ each }: Playbook, context: FolderContext): Promise<PlanFindings> {
  const folder = context.devices.get(each.find(({ spec }) => spec.role?.kind === 'pack')?.target ?? '');
  const facts = await folder?.device.folder?.();
  if (folder === undefined || facts === undefined) return { blocks: [], warnings: [] };
  const ledger = new Ledger();
  await forEachRun(context.home, (record) => addFolders(ledger, record));
  const pair = ledger.folders.openerWith(spkiSha256(facts.spki));
  if (pair === undefined) return { blocks: [], warnings: [] };
  const hasPair = async (holder: BoundDevice): Promise<boolean | null> => {
    if (holder.description.serial !== pair.locator.serial) return null;
    const pairs: KeyRecord[] = [];
    for await (const key of keysOn(holder)) if (canOpenFolders(key)) pairs.push(key);
    for (const key of pairs) if (await opens(holder, key, facts)) return true;
    return false;
  };
  const settings = context.known[pair.device];
  const isThere = settings === undefined || asksForSecret(settings) ? null : await lookAt(settings, context, hasPair);
  const name = `the key pair "${readable(pair.name)}" of ${folder.description.label}`;
  if (isThere === false || (isThere !== true && pair.destroyedBy !== null)) {
    const loss =
      pair.destroyedBy === null
        ? `${pair.device} no longer has ${name}`
        : `run ${pair.destroyedBy} has deleted ${name}`;
    return {
      blocks: [`${loss}, so nobody could open the keys; prepare a new folder with handover-1-open`],
      warnings: [],
    };
  }
  const doubt =
    isThere instanceof KeyferryError
      ? [`keyferry could not see whether ${pair.device} still has ${name}: ${isThere.message}`]
      : [];
  return { blocks: [], warnings: doubt };
}
