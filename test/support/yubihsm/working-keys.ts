/** A simulated YubiHSM as the device `source`, whose keys cannot be disabled, and an application. */
import { join } from 'node:path';
import { OPTION } from '../../../src/adapters/yubihsm/commands/device.ts';
import { ByteWriter } from '../../../src/adapters/yubihsm/wire/bytes.ts';
import { COMMAND, type CommandName } from '../../../src/adapters/yubihsm/wire/frame.ts';
import { openSimulatedYubiHsm } from '../../../src/simulators/yubihsm/simulated-yubihsm.ts';
import { DeviceClient, loginAs, type Wanted, withId } from './yubihsm-device-client.ts';

export const UNUSED = 'every application uses the new device, says Treasury';

/** The lines of migration.yaml with which `retire` takes such keys to their end. */
export const WITHOUT_SWITCH_OFF = `inputs:
  elsewhere: "nothing, says Operations"
  unused: "${UNUSED}"`;

export const SIGNER_ID = 0x0100;
const APPLICATION = { id: 9, password: 'the application' };

type Folder = { readonly dir: string; readonly device?: string };
export type NewKey = readonly [command: CommandName, key: Wanted];

export const aSigner = (label: string, id: number, isExportable = true): NewKey => [
  'generate-asymmetric-key',
  {
    id,
    label,
    algorithm: 'ecp256',
    can: ['sign-ecdsa', ...(isExportable ? (['exportable-under-wrap'] as const) : [])],
  },
];

async function inSession<Result>(
  { dir, device: name = 'source' }: Folder,
  login: Parameters<typeof DeviceClient.open>[1],
  work: (client: DeviceClient) => Promise<Result>,
): Promise<Result> {
  const device = await openSimulatedYubiHsm({ stateDir: join(dir, 'simulated', name) });
  try {
    const client = await DeviceClient.open(device, login);
    const result = await work(client);
    await client.call('close-session');
    return result;
  } finally {
    await device.close();
  }
}

/** The administrator has the login of the factory, which keyferry uses too. */
export const asAdministrator = <Result>(folder: Folder, work: (client: DeviceClient) => Promise<Result>) =>
  inSession(folder, {}, work);

export const asApplication = <Result>(folder: Folder, work: (client: DeviceClient) => Promise<Result>) =>
  inSession(folder, APPLICATION, work);

export const sign = (client: DeviceClient, id: number): Promise<Uint8Array> =>
  client.call('sign-ecdsa', withId(id, Buffer.alloc(32, 1)));

const NEVER_AUDITED: readonly string[] = ['error', 'echo', 'session-message', 'get-device-info', 'get-log-entries'];

export async function setAudit(client: DeviceClient, isOn: boolean, names = Object.keys(COMMAND)): Promise<void> {
  const codes = names.filter((name) => !NEVER_AUDITED.includes(name)).map((name) => COMMAND[name as CommandName]);
  const pairs = Uint8Array.from(codes.flatMap((code) => [code, isOn ? 1 : 0]));
  await client.call('set-option', new ByteWriter().u8(OPTION.commandAudit).u16(pairs.length).bytes(pairs).toBytes());
}

/** Generates the keys and the login of the application, and enables the audit log for all commands. */
export function prepareYubiHsm(folder: Folder, keys: readonly NewKey[]): Promise<void> {
  return asAdministrator(folder, async (client) => {
    for (const [command, key] of keys) await client.create(command, key);
    const can = ['sign-ecdsa', 'sign-hmac', 'encrypt-ecb', 'wrap-data', 'export-wrapped', 'get-log-entries'] as const;
    const application = await loginAs(client, { id: APPLICATION.id, label: 'application', can }, APPLICATION.password);
    await application.call('close-session');
    await setAudit(client, true);
  });
}
