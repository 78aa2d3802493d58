/**
 * Opens a device on another host: ssh starts keyferry there, which opens the device with its own adapter and driver.
 */
import type { DeviceSettings, KeyDevice, OpenContext, RemoteHost } from '../../device/adapter.ts';
import { HostedDevice } from '../../device/hosting/hosted-device.ts';
import { SshHost } from '../../device/hosting/ssh-host.ts';
import { secretSettings } from '../../playbook/secret-reference.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import type { Secret } from '../../primitives/keys/secret.ts';
import { isTracing, TRACE_START, writeTraceLine } from '../../primitives/storage/trace.ts';
import { packageVersion } from '../project/package-files.ts';
import { adapterOf } from '../project/registry.ts';

/** The keyferry on the other host opens the device with these values. */
export interface RemoteSetup
  extends Pick<OpenContext, 'retryPin' | 'sessions' | 'wrapMechanisms' | 'needsJobs' | 'serialTag' | 'typedSettings'> {
  /** Paths are as in the devices file. Secret settings only say that there is a secret. */
  readonly settings: DeviceSettings;
  /** If true, the lines of the trace come back between the notices. */
  readonly isTraced: boolean;
}

export async function openRemoteDevice(
  settings: DeviceSettings,
  { host, environment, command }: RemoteHost,
  context: OpenContext,
  notice: (text: string) => void,
): Promise<KeyDevice> {
  const { name, adapter, extends: base, driver, values } = settings;
  const { actions } = await adapterOf(settings);
  const variables = Object.entries(environment).map(([variable, value]) => quoted(`${variable}=${value}`));
  // The shell there replaces `~` only if it is not quoted.
  const program = command.startsWith('~/') ? `~/${quoted(command.slice(2))}` : quoted(command);
  const start = [...(variables.length === 0 ? [] : ['env', ...variables]), program].join(' ');
  const isSecret = secretSettings(settings);
  const sent = Object.entries(values).map(([key, value]) => [key, isSecret.includes(key) ? { prompt: key } : value]);
  const { retryPin, sessions, wrapMechanisms, needsJobs, serialTag, typedSettings } = context;
  const secrets = new Map<string, Promise<Secret>>();
  let current: SshHost | undefined;
  const hosted = new HostedDevice({
    name,
    readActions: Object.values(actions).flatMap((action) => (action.effect === 'read' ? [action.name] : [])),
    start: async (isFirst) => {
      const setup: RemoteSetup = {
        settings: { name, adapter, extends: base, driver, values: Object.fromEntries(sent) },
        // --retry-pin is only for the first login. Later logins do not repeat a PIN that was refused.
        retryPin: isFirst && retryPin,
        sessions,
        wrapMechanisms,
        needsJobs,
        serialTag,
        typedSettings,
        isTraced: isTracing(),
      };
      current = await SshHost.start({
        device: name,
        host,
        command: `${start} device-host`,
        check: `ssh ${quoted(host)} ${/['"\\$]/.test(start) ? quoted(`${start} --version`) : `${start} --version`}`,
        version: packageVersion(),
        home: context.home,
        setup,
        notice: (text) => (text.startsWith(TRACE_START) ? writeTraceLine(text) : notice(text)),
        secret: (setting) => {
          const secret = secrets.get(setting) ?? context.secret(setting);
          secrets.set(setting, secret);
          return secret;
        },
      });
      return current;
    },
  });
  const device = await hosted.open();
  return {
    ...device,
    describe: async () => {
      const description = await device.describe();
      const { version = '', node = '' } = current?.greeting ?? {};
      return { ...description, host: { name: host, keyferry: version, node } };
    },
  };
}
