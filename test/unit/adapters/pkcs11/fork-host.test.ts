import type { ChildProcess } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { forkHost, forkHostAhead } from '../../../../src/adapters/pkcs11/host/fork-host.ts';
import { hideFromPrograms } from '../../../../src/primitives/storage/program-environment.ts';

/** Returns a list that gets every process which the test starts. */
function watchProcesses(): readonly ChildProcess[] {
  const started: ChildProcess[] = [];
  const add = (message: unknown): void => void started.push((message as { process: ChildProcess }).process);
  subscribe('child_process', add);
  onTestFinished(() => {
    unsubscribe('child_process', add);
    for (const child of started) child.kill('SIGKILL');
  });
  return started;
}

describe('a host that was started ahead', () => {
  test('is taken over once, and then stays alive', () => {
    const started = watchProcesses();
    const end = forkHostAhead(8);
    const hosts = [forkHost(8), forkHost(8)];
    end();
    expect(started.map(({ pid }) => pid)).toEqual(hosts.map(({ pid }) => pid));
    expect(hosts.map(({ killed }) => killed)).toEqual([false, false]);
  });

  test('ends if no device needs it', async () => {
    const started = watchProcesses();
    forkHostAhead(8)();
    expect(await once(started[0] as ChildProcess, 'exit')).toEqual([null, 'SIGKILL']);
  });

  test('is not used for more sessions than it has threads for', () => {
    const started = watchProcesses();
    onTestFinished(forkHostAhead(8));
    expect(forkHost(16).pid).not.toBe(started[0]?.pid);
  });

  test('is not used if it has a variable that is known as a secret by now', () => {
    const started = watchProcesses();
    vi.stubEnv('PIN_FOUND_LATER', '1234');
    onTestFinished(() => void vi.unstubAllEnvs());
    onTestFinished(forkHostAhead(8));
    hideFromPrograms(['PIN_FOUND_LATER']);
    expect(forkHost(8).pid).not.toBe(started[0]?.pid);
  });

  test('is not used after it has ended', async () => {
    const started = watchProcesses();
    onTestFinished(forkHostAhead(8));
    started[0]?.kill('SIGKILL');
    await once(started[0] as ChildProcess, 'exit');
    expect(forkHost(8).pid).not.toBe(started[0]?.pid);
  });
});
