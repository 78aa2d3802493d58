/**
 * Loaded into the built command with `--import`. The process sends itself SIGINT before a call of its pool of devices.
 * The work then goes on with closed devices, and fails before the handler of the signal has finished. That is the worst
 * order in which a real Ctrl-C can arrive.
 */
import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { runningModule } from './running-module.mjs';

const { DevicePool } = await runningModule('dist/operations/devices/device-pool.js');

const { searchParams } = new URL(import.meta.url);
const method = searchParams.get('method');
/** The call counts only if the command has printed this text. */
const after = searchParams.get('after');

let isArmed = after === null;
let hasSignalled = false;
for (const stream of [process.stdout, process.stderr]) {
  const write = stream.write.bind(stream);
  stream.write = (text, ...more) => {
    isArmed ||= String(text).includes(after);
    return write(text, ...more);
  };
}

let closing;
let endOfWork;
const { close, [method]: original } = DevicePool.prototype;

// The signal closes the pool first. The work closes it again when it has ended.
DevicePool.prototype.close = async function closeSlowly() {
  if (closing !== undefined) return endOfWork();
  const hasEnded = new Promise((resolve) => {
    endOfWork = resolve;
  });
  closing = close.call(this);
  await closing;
  if (!hasSignalled) return;
  await hasEnded;
  for (let round = 0; round < 10; round += 1) await setImmediate();
};

DevicePool.prototype[method] = async function signalFirst(...args) {
  if (isArmed && !hasSignalled) {
    hasSignalled = true;
    const handled = once(process, 'SIGINT');
    process.kill(process.pid, 'SIGINT');
    await handled;
    await closing;
  }
  return await original.apply(this, args);
};
