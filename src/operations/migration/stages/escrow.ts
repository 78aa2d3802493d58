/** The stage `escrow` gives a second device an exportable copy of each key, before the key moves. */
import { type BoundDevice, type DeviceSettings, isKind } from '../../../device/adapter.ts';
import { whyNoSource } from '../../../gate/substitutes/service-imports.ts';
import type { Pin } from '../../../plan/saved/pin.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import type { KeyRecord } from '../../../primitives/keys/key-record.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import type { KeyList } from '../../../records/plans/key-list.ts';
import { deviceOpener, namedDevice, openDevices } from '../../devices/open-devices.ts';
import { refuseSwappedDevices } from '../../devices/swapped-devices.ts';
import { readDevices } from '../../project/read-devices.ts';
import type { Work } from '../work.ts';
import { playbookOf } from './playbook-changes.ts';
import type { Stage } from './stage.ts';

/** Two names can stand for one token, and the new device must not get the exportable copies by mistake. */
export async function requireEscrowDevice({ caller, migration, options }: Work, ledger: Ledger): Promise<void> {
  const { from, to, escrow } = migration;
  if (escrow === undefined) return;
  const refuse = (problem: string): KeyferryError =>
    new KeyferryError('usage', `${escrow} cannot be the escrow device, because ${problem}; nothing was done.`, {
      hint: `Name another PKCS#11 device or a spare YubiHSM under "escrow" in ${migration.file}.`,
    });
  const file = await readDevices(options);
  if (!isKind(namedDevice(file, escrow), 'key-target')) throw refuse('it is no HSM that unwraps keys');
  const settings = new Map([from, to, escrow].map((name) => [name, namedDevice(file, name)]));
  const open = await deviceOpener(caller, { options, order: Object.keys(file.devices) });
  const { devices, close } = await openDevices(caller, settings, open);
  await close();
  const serialOf = (name: string): string | undefined => devices.get(name)?.description.serial;
  const same = [from, to].find((name) => serialOf(name) === serialOf(escrow));
  if (same !== undefined) throw refuse(`it shows the same serial number as ${same}`);
  const old = devices.get(from);
  if (old !== undefined) refuseSwappedDevices(ledger, old, [...devices.values()]);
}

const kindOf = (key: KeyRecord): string => [key.class, key.type, key.curve, key.attributes.wrapWithTrusted].join();

/** Blocks the keys that the key service may not be able to import from the escrow device again. */
async function holdOf(
  holder: BoundDevice | undefined,
  samples: readonly KeyRecord[],
  service: string,
): Promise<Pin['objection'] | undefined> {
  if (holder === undefined) return undefined;
  const reasons = new Map<string, string | null>();
  for (const key of samples) reasons.set(kindOf(key), await whyNoSource(holder, key, service));
  return ({ action, source }) => {
    const reason = action === 'move' && source.kind === 'key' ? reasons.get(kindOf(source.record)) : null;
    return reason == null ? null : { action: 'block', reason };
  };
}

export async function escrowStage(
  work: Work & { readonly to: DeviceSettings },
  device: string,
  keys: readonly KeyRecord[],
  keyList: KeyList,
): Promise<Stage> {
  const samples = [...new Map(keys.filter((key) => key.class !== 'public').map((key) => [kindOf(key), key])).values()];
  const holdOn: Stage['holdOn'] = (devices) =>
    holdOf(
      [...devices.values()].find(({ settings }) => settings.name === device),
      samples,
      work.to.name,
    );
  return {
    name: 'escrow',
    playbook: await playbookOf(work, 'escrow'),
    keyList,
    device,
    holdOn: work.to.conventions?.mayLoseImports === true ? holdOn : undefined,
    input: { extractable: 'true' },
    note: `The copies on the escrow device ${device} are exportable, so that the material can be imported again. Guard that device as you guard ${work.migration.from}.`,
  };
}
