import { spawn } from 'node:child_process';
import { uptime } from 'node:os';
import { PassThrough } from 'node:stream';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { KeyDevice } from '../../../../src/device/adapter.ts';
import { endAbandoned, ownProcess } from '../../../../src/device/hosting/end-device-hosts.ts';
import {
  FrameReader,
  frame,
  type Greeting,
  greetingLine,
  type RemoteProcess,
} from '../../../../src/device/hosting/frames.ts';
import { serveConnection } from '../../../../src/device/hosting/serve-connection.ts';
import { isAlive, processIdentityOf } from '../../../../src/primitives/storage/process-mark.ts';

const GREETING: Greeting = { version: '1.2.3', node: '20.0.0', uptime: 5, process: ownProcess() };

describe('the stream between two hosts', () => {
  test('may begin with what a login shell prints, and may arrive in any parts', () => {
    const values = [{ id: 1n, bytes: new Uint8Array([1, 2, 3]) }, [], 'text'];
    const stream = Buffer.concat([Buffer.from(`Last login: today\n${greetingLine(GREETING)}`), ...values.map(frame)]);
    const reader = new FrameReader();
    let greeting: Greeting | undefined;
    const arrived: unknown[] = [];
    for (const byte of stream) {
      if (greeting === undefined) greeting = reader.greeting(Buffer.from([byte]));
      else arrived.push(...reader.values(Buffer.from([byte])));
    }
    expect(greeting).toEqual(GREETING);
    expect(arrived).toEqual(values);
  });

  test('keeps a frame that arrives together with the greeting', () => {
    const reader = new FrameReader();
    reader.greeting(Buffer.concat([Buffer.from(greetingLine(GREETING)), frame('first')]));
    expect(reader.values(frame('second'))).toEqual(['first', 'second']);
  });

  test('is refused if a frame is too long, or if there is no greeting', () => {
    expect(() => new FrameReader().values(Buffer.from([255, 0, 0, 0]))).toThrow('too long');
    expect(() => new FrameReader().greeting(Buffer.alloc(70_000, 'x'))).toThrow('no greeting');
  });
});

/** Opens a device that writes down its calls. */
function served() {
  const calls: string[] = [];
  const device = { read: async (name: string) => calls.push(name), close: async () => undefined };
  const input = new PassThrough();
  const output = new PassThrough();
  output.resume();
  const ended = serveConnection(async () => device as unknown as KeyDevice, { input, output, version: '1.2.3' });
  const read = (name: string) => ({ kind: 'call', id: 1, method: 'read', args: [name] });
  const send = (seconds: number, ...messages: readonly object[]) =>
    input.write(frame({ until: uptime() + seconds, messages }));
  return { calls, input, ended, read, send };
}

describe('a device host on another host', () => {
  test('refuses calls that arrive late, and ends', async () => {
    const { calls, ended, read, send } = served();
    send(30, { kind: 'open', setup: {} });
    await new Promise((resolve) => setTimeout(resolve, 20));
    send(30, read('in time'));
    send(-1, read('late'));
    send(30, read('after it'));
    await ended;
    expect(calls).toEqual(['in time']);
  });

  test('ends when the connection closes or brings a damaged frame', async () => {
    const closed = served();
    closed.input.end();
    await closed.ended;
    const damaged = served();
    damaged.input.write(Buffer.from([255, 255, 255, 255, 0]));
    await damaged.ended;
  });

  test('ends earlier if the last message was on its way for a long time', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    onTestFinished(() => void vi.useRealTimers());
    const { calls, ended, read, send } = served();
    send(30, { kind: 'open', setup: {} });
    await new Promise((resolve) => setTimeout(resolve, 20));
    // A message may arrive for 30 seconds, so the engine sent this 25 seconds ago.
    send(5, read('in time'));
    await new Promise((resolve) => setTimeout(resolve, 20));
    vi.advanceTimersByTime(16_000);
    await ended;
    expect(calls).toEqual(['in time']);
  });
});

describe('before a device is opened, its former device hosts', () => {
  const notices: string[] = [];
  const end = (process: RemoteProcess) =>
    endAbandoned('cluster', [process], (text) => notices.push(text), { selfEndMs: 100 });
  const aProcess = () => {
    const child = spawn(process.execPath, ['-e', 'setTimeout(() => {}, 60_000)']);
    onTestFinished(() => void child.kill('SIGKILL'));
    return { ...ownProcess(), ...processIdentityOf(child.pid ?? 0) };
  };
  beforeEach(() => void notices.splice(0));

  test('are ended without a word', async () => {
    const process = aProcess();
    await end(process);
    expect(isAlive(process)).toBe(false);
    expect(notices).toEqual([]);
  });

  test('get time to end themselves if they are on another computer, and the operator knows why', async () => {
    const started = performance.now();
    await end({ ...ownProcess(), machine: 'another' });
    expect(performance.now() - started).toBeGreaterThan(90);
    expect(notices).toEqual([expect.stringContaining('Device cluster: keyferry waits 0.1 s')]);
  });

  test('keep the device closed if another account owns them and they do not end', async () => {
    const foreign = { ...aProcess(), uid: 4_000_000 };
    vi.spyOn(process, 'kill').mockImplementation(() => {
      throw Object.assign(new Error('not permitted'), { code: 'EPERM' });
    });
    onTestFinished(() => void vi.restoreAllMocks());
    await expect(end(foreign)).rejects.toMatchObject({
      code: 'device-busy',
      scope: 'run',
      message: expect.stringContaining('Nothing was changed'),
      hint: expect.stringContaining(`End process ${foreign.pid} on `),
    });
    expect(notices).toHaveLength(1);
  });
});
