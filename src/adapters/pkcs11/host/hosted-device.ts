/**
 * Opens a device whose module runs in a process of its own, so that a crash or hang of the module cannot harm the
 * engine.
 */

import type { KeyDevice } from '../../../device/adapter.ts';
import { HostedDevice } from '../../../device/hosting/hosted-device.ts';
import { allOf } from '../../../device/in-parallel.ts';
import type { Secret } from '../../../primitives/keys/secret.ts';
import { READ_ACTIONS } from '../actions/actions.ts';
import type { Pkcs11Device } from '../device.ts';
import { isSoftHsm } from '../module/softhsm-searches.ts';
import { HostProcess } from './host-process.ts';
import { awaitOrphanedHosts } from './host-register.ts';
import type { HostSetup } from './host-setup.ts';

export interface HostedDeviceOptions extends HostSetup {
  /** Called at most once. A host that is started again gets the same PIN. */
  readonly pin: () => Promise<Secret>;
  /** If a call gets no answer for this long, the process is killed. Default: 120 s. */
  readonly callTimeoutMs?: number;
  /** Time limit for opening the device, without the time to enter the PIN. Default: `callTimeoutMs`. */
  readonly openTimeoutMs?: number;
  /**
   * Actions that change nothing on the device, so a lost call needs no reconciliation. Default: all actions with the
   * effect `read`.
   */
  readonly readActions?: readonly string[];
  /** The host's program. Tests use their own. */
  readonly program?: URL;
}

const CALL_TIMEOUT_MS = 120_000;

/**
 * Opens the device in a new process. Rejects with `module-not-loaded`, `driver-missing`, `token-not-found` or a login
 * error.
 */
export async function openHostedDevice(options: HostedDeviceOptions): Promise<KeyDevice> {
  const { pin, readActions = READ_ACTIONS, program, callTimeoutMs = CALL_TIMEOUT_MS, ...rest } = options;
  const { openTimeoutMs = callTimeoutMs, ...setup } = rest;
  let givenPin: Promise<Secret> | undefined;
  const start = async (isFirst: boolean): Promise<HostProcess> => {
    await awaitOrphanedHosts(options.home, options.name);
    return await HostProcess.start({
      // --retry-pin is only for the first login. Later logins do not repeat a PIN that was refused.
      setup: { ...setup, retryPin: isFirst && setup.retryPin },
      callTimeoutMs,
      openTimeoutMs,
      pin: () => {
        givenPin ??= pin();
        return givenPin;
      },
      program,
    });
  };
  const hosted = new HostedDevice({ name: options.name, readActions, start });
  const device = (await hosted.open()) as Pick<Pkcs11Device, keyof Pkcs11Device>;
  // SoftHSM 2.6.1 is unreliable in a process that writes to the token itself. If one thread reads the file of an object
  // while another one writes it, the process keeps what it has read, and then misses the object, lists it twice, or
  // shows it without its name. It can also miss the objects of other processes. So unless the searches and the files
  // of the token show exactly what was expected, the work goes on in a new process. That needs another login.
  let isOnSoftHsm: boolean | undefined;
  const describe: KeyDevice['describe'] = async () => {
    const description = await device.describe();
    isOnSoftHsm = isSoftHsm(description);
    return description;
  };
  const isUnreliable = async (): Promise<boolean> => hosted.hasWritten && (isOnSoftHsm ?? isSoftHsm(await describe()));
  const isUpToDate = async (): Promise<boolean> =>
    (await allOf([device.isAsExpected(), device.seesAllFiles()])).every(Boolean);
  /** Returns true if the next call runs in a new process. A call that is `underWay` ends first. */
  const endDoubtfulWriter = async (isDoubtful = false, underWay?: Promise<unknown>): Promise<boolean> => {
    const settled = Promise.allSettled([underWay]);
    if (!(await isUnreliable())) return false;
    const [isTrusted] = await Promise.all([!isDoubtful && isUpToDate().catch(() => false), settled]);
    if (isTrusted) return false;
    await hosted.endWriter();
    return true;
  };
  return {
    ...device,
    describe,
    reconcile: async (request, source) => {
      const answer = await device.reconcile(request, source);
      if (answer.state !== 'absent' || !(await isUnreliable())) return answer;
      // The writing process may have missed the object, so a new process searches too. If the new process finds the
      // object, the writing process must end, because the next steps need that object. If not, the writing process
      // stays, because other calls are running in it.
      const other = await new HostedDevice({ name: options.name, readActions, start: () => start(false) }).open();
      try {
        const truth = await other.reconcile(request, source);
        if (truth.state !== 'absent') await hosted.endWriter();
        return truth;
      } finally {
        await other.close();
      }
    },
    repeatedKeys: async (salt) => {
      const search = device.repeatedKeys(salt);
      return (await endDoubtfulWriter(false, search)) ? await device.repeatedKeys(salt) : await search;
    },
    repeatedCertificates: async () => {
      const repeated = await device.repeatedCertificates();
      return (await endDoubtfulWriter(repeated.length > 0)) ? await device.repeatedCertificates() : repeated;
    },
    dropCaches: () => endDoubtfulWriter().then(() => device.dropCaches()),
    hasUnnamed: () => hosted.endWriter().then(() => device.hasUnnamed()),
  };
}
