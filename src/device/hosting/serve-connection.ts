/**
 * Serves a device to an engine on another host, over two streams. If the connection breaks or the engine is silent,
 * this resolves at once, and the process has to end without closing the device. Then no waiting call begins, and only a
 * module function that is running may finish.
 */
import { uptime } from 'node:os';
import type { Readable, Writable } from 'node:stream';
import type { KeyDevice } from '../adapter.ts';
import { methodsOf } from '../kit/device-methods.ts';
import { DeviceServer, type OpenDevice, Outbox } from './device-server.ts';
import { ARRIVAL_S, ownProcess, SILENCE_S } from './end-device-hosts.ts';
import { FrameReader, frame, greetingLine } from './frames.ts';
import type { FromHost, ToHost } from './messages.ts';

/** One frame from the engine. Without messages, it is only a sign of life, and this side answers with one. */
export interface FromEngine<Setup> {
  /** The messages must arrive before this time, in seconds since the computer of the device host started. */
  readonly until: number;
  readonly messages: readonly ToHost<Setup>[];
}

/** The files are on the host of the engine, so it must not ask a process here to read or write them. */
function withoutFiles(device: KeyDevice): KeyDevice {
  const { cryptPiece: _, ...others } = methodsOf(device);
  return others;
}

export function serveConnection<Setup>(
  open: OpenDevice<Setup>,
  { input, output, version }: { readonly input: Readable; readonly output: Writable; readonly version: string },
): Promise<void> {
  return new Promise((resolve) => {
    let isOver = false;
    // Counts seconds with a timer, because messages may be waiting after this process was busy or stopped.
    let silentSeconds = 0;
    const end = (): void => {
      isOver = true;
      clearInterval(timer);
      resolve();
    };
    const timer = setInterval(() => {
      silentSeconds += 1;
      if (silentSeconds >= SILENCE_S) end();
    }, 1_000);
    const send = (batch: readonly FromHost[]): void => void output.write(frame(batch));
    const outbox = new Outbox<FromHost>(send);
    const server = new DeviceServer<Setup>(
      async (...args) => withoutFiles(await open(...args)),
      (message) => outbox.push(message),
      () => {
        outbox.flush();
        output.end(end);
      },
    );
    const reader = new FrameReader();
    const receive = (chunk: Buffer): void => {
      for (const { until, messages } of reader.values(chunk) as FromEngine<Setup>[]) {
        // A stalled network delivers messages late. By then, a resumed run may have done this work.
        if (uptime() >= until) end();
        if (isOver) return;
        // The silence began when the engine sent this. It may have ended since.
        silentSeconds = Math.max(0, ARRIVAL_S - (until - uptime()));
        if (messages.length === 0) send([]);
        for (const message of messages) server.receive(message);
      }
    };
    input.on('data', (chunk: Buffer) => {
      try {
        if (!isOver) receive(chunk);
      } catch {
        // After a damaged frame, nothing that follows can be understood.
        end();
      }
    });
    for (const event of ['end', 'close', 'error']) input.on(event, end);
    output.on('error', end);
    output.write(greetingLine({ version, node: process.versions.node, uptime: uptime(), process: ownProcess() }));
  });
}
