/**
 * A program that opens a fake device in a device host, prints the process id of the host, and then performs the action
 * in its arguments: HOME LOG ACTION.
 */
import { openHostedDevice } from '../../../src/adapters/pkcs11/host/hosted-device.ts';
import type { Pkcs11Profile } from '../../../src/adapters/pkcs11/profile.ts';
import { Secret } from '../../../src/primitives/keys/secret.ts';

const [home = '', log = '', action = ''] = process.argv.slice(2);
process.on('SIGINT', () => process.stdout.write('interrupted\n'));

const device = await openHostedDevice({
  name: 'driven',
  adapter: 'cloudhsm',
  profile: {} as Pkcs11Profile,
  modulePath: log,
  selector: {},
  sessions: 4,
  home,
  retryPin: false,
  program: new URL('./host-fake-main.js', import.meta.url),
  pin: async () => new Secret('1234'),
});
const { pid } = (await device.describe()) as unknown as { pid: number };
process.stdout.write(`host ${pid}\n`);
const { outputs } = await device.perform({ action, args: {} });
process.stdout.write(`${JSON.stringify(outputs)}\n`);
await device.close();
