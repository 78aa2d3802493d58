/**
 * Identifies a process, even if its process id is used again later. On Linux, the mark includes the start time
 * (proc(5), field 22 of /proc/PID/stat). On other systems, it is only the process id. There, a new process with the
 * same id looks like the old one, and keyferry waits longer than necessary.
 */
import { readFileSync } from 'node:fs';

export interface ProcessMark {
  readonly pid: number;
  /** Start time in clock ticks since boot, as text. Empty if the system does not report it. */
  readonly started: string;
}

export const processIdentityOf = (pid: number): ProcessMark => ({ pid, started: startOf(pid) ?? '' });

export function isAlive(mark: ProcessMark): boolean {
  const started = startOf(mark.pid);
  if (typeof started === 'string') return started === mark.started;
  if (started === undefined && process.platform === 'linux') return false;
  try {
    process.kill(mark.pid, 0);
    return true;
  } catch (error) {
    // EPERM means that the process exists but belongs to another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/**
 * Returns undefined if the process does not exist or is a zombie, or if there is no /proc. Returns null if reading has
 * failed for another reason, such as too many open files.
 */
function startOf(pid: number): string | null | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // Field 2 is the command in brackets. It may contain spaces and brackets, so the fields are counted from the last
    // bracket. Field 3 is the state.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return fields[0] === 'Z' ? undefined : fields[19];
  } catch (error) {
    return ['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '') ? undefined : null;
  }
}
