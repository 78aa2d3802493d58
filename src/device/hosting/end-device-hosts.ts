/**
 * Ends device hosts whose engine has ended, so that their last calls cannot reach a device that somebody opens again.
 * The keyferry on the host of the device does this, before it opens the device.
 */
import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isAlive, processIdentityOf } from '../../primitives/storage/process-mark.ts';
import type { RemoteProcess } from './frames.ts';
import { abandonedProcesses, forgetRemoteProcess } from './remote-processes.ts';

/** Identifies this process for engines on other hosts. */
export const ownProcess = (): RemoteProcess => ({
  ...processIdentityOf(process.pid),
  machine: machine(),
  uid: process.getuid?.() ?? -1,
});

function machine(): string {
  const read = (what: () => string): string => {
    try {
      return what().trim();
    } catch {
      // Only Linux has these files.
      return '';
    }
  };
  const boot = read(() => readFileSync('/proc/sys/kernel/random/boot_id', 'utf8'));
  return [hostname(), boot, read(() => readlinkSync('/proc/self/ns/pid'))].join(' ');
}

/** How long after it was sent a message may still arrive, in seconds. */
export const ARRIVAL_S = 30;
/**
 * A device host ends itself so long after its engine sent the last message that arrived. It must be more than
 * ARRIVAL_S.
 */
export const SILENCE_S = 40;
/**
 * When a device host has ended, the process of its module may finish a last call. This is a little longer than
 * LAST_CALL_MS of those processes.
 */
const MODULE_END_MS = 11_000;
const SELF_END_MS = SILENCE_S * 1_000 + MODULE_END_MS + 4_000;
const KILL_WAIT_MS = 5_000;

/**
 * Resolves when none of these processes can call the device any more. Rejects with `device-busy` if a process on this
 * computer does not end. Processes of another computer or account cannot be ended from here, so this waits until they
 * have ended themselves, and says so with `notice`. The next keyferry of the same account waits for the processes of
 * modules itself, so `ownWaitMs` is 0 there.
 */
export async function endAbandoned(
  device: string,
  processes: readonly RemoteProcess[],
  notice: (text: string) => void,
  { ownWaitMs = 0, selfEndMs = SELF_END_MS } = {},
): Promise<void> {
  const here = ownProcess();
  const left = processes.filter((each) => each.machine === here.machine && isThere(each));
  for (const { pid } of left) {
    try {
      process.kill(pid, 'SIGKILL');
    } catch {
      // It has just ended, or belongs to another account. The last loop finds out.
    }
  }
  const isOwn = processes.every(({ machine, uid }) => machine === here.machine && uid === here.uid);
  const waitMs = isOwn ? ownWaitMs : selfEndMs;
  if (waitMs > 0) {
    notice(
      `Device ${device}: keyferry waits ${waitMs / 1_000} s before it opens the device. Until then, calls of a broken connection could still reach it.`,
    );
    await sleep(waitMs);
  }
  for (const each of left)
    for (const end = performance.now() + KILL_WAIT_MS; isThere(each); await sleep(10))
      if (performance.now() > end) throw stuck(each);
}

/**
 * Does the same for a device that keyferry opens on this computer. If there are such processes, the devices file named
 * a host for it before.
 */
export async function endFormerHosts(home: string, device: string, notice: (text: string) => void): Promise<void> {
  const abandoned = abandonedProcesses(home, null, device);
  if (abandoned.size === 0) return;
  await endAbandoned(device, [...abandoned.values()], notice, { ownWaitMs: MODULE_END_MS });
  for (const path of abandoned.keys()) forgetRemoteProcess(path);
}

/** Some systems hide the processes of other accounts in /proc. A signal still finds them. */
function isThere(mark: RemoteProcess): boolean {
  if (isAlive(mark)) return true;
  if (processIdentityOf(mark.pid).started !== '') return false;
  try {
    process.kill(mark.pid, 0);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

const stuck = ({ pid, uid }: RemoteProcess): KeyferryError =>
  new KeyferryError(
    'device-busy',
    `Process ${pid} on ${hostname()}, of the account with user id ${uid}, serves an earlier connection and cannot be ended. Nothing was changed`,
    {
      scope: 'run',
      hint: `End process ${pid} on ${hostname()}, then run this command again. Otherwise its last calls could reach the device later.`,
    },
  );
