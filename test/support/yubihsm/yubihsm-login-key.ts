/** Reads the capabilities that the manual lists, and gives a simulated YubiHSM a login with exactly these. */
import { staticKeysFromPassword } from '../../../src/adapters/yubihsm/session/login.ts';
import { ALGORITHM } from '../../../src/adapters/yubihsm/wire/algorithms.ts';
import { ByteWriter, labelOf } from '../../../src/adapters/yubihsm/wire/bytes.ts';
import {
  type CapabilityName,
  capabilityMask,
  isCapabilityName,
} from '../../../src/adapters/yubihsm/wire/capabilities.ts';
import { writeObjectHeader } from '../../../src/adapters/yubihsm/wire/objects.ts';
import { openSimulatedYubiHsm } from '../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { PAGES, textOf } from '../../manual/page.ts';
import { DeviceClient } from './yubihsm-device-client.ts';

/** Stands in the line above the table, in whichever page has it. */
const MARKER = '<!-- rights: yubihsm -->\n';

export interface LoginRights {
  readonly capabilities: readonly CapabilityName[];
  readonly delegated: readonly CapabilityName[];
  /** A mask. Absent: all domains. */
  readonly domains?: number;
}

function namesIn(cell = ''): readonly CapabilityName[] {
  return (cell.match(/[^\s,]+/g) ?? []).map((name) => {
    if (!isCapabilityName(name)) throw new Error(`The manual names "${name}", which is not a capability.`);
    return name;
  });
}

/** Returns the sum of the rows of the manual's table whose first cells are these tasks. */
export function documentedRights(...tasks: readonly string[]): LoginRights {
  const [table, ...others] = PAGES.flatMap((page) => textOf(page).split(MARKER).slice(1));
  if (table === undefined || others.length > 0) throw new Error(`The manual must have one ${MARKER}`);
  const rows = (table.split('\n\n')[0] ?? '').split('\n').map((line) => line.split('|').slice(1));
  const chosen = tasks.map((task) => {
    const row = rows.find(([first]) => first?.trim() === task);
    if (row === undefined) throw new Error(`The table of capabilities has no row "${task}".`);
    return row;
  });
  return {
    capabilities: chosen.flatMap((row) => namesIn(row[1])),
    delegated: chosen.flatMap((row) => namesIn(row[2])),
  };
}

/**
 * Creates authentication key 2, with the password of the factory. The manual also demands that it delegates the
 * capabilities of the keys that move, which are `ofKeys`. A device uses it with `authentication-key: "0002"`.
 */
export async function putLoginKey(
  stateDir: string,
  { capabilities, delegated, domains = 0xffff }: LoginRights,
  ofKeys: readonly CapabilityName[] = [],
): Promise<void> {
  const device = await openSimulatedYubiHsm({ stateDir });
  const client = await DeviceClient.open(device);
  const { enc, mac } = await staticKeysFromPassword('password');
  const writer = new ByteWriter();
  writeObjectHeader(writer, {
    id: 2,
    label: labelOf('keyferry'),
    domains,
    capabilities: capabilityMask(capabilities),
    algorithm: ALGORITHM['aes128-yubico-authentication'],
  });
  writer.u64(capabilityMask([...delegated, ...ofKeys]));
  await client.call('put-authentication-key', writer.bytes(enc).bytes(mac).toBytes());
  await device.close();
}
