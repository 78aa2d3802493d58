/**
 * The two settings of V8 that keyferry changes in its own processes. The library changes none. Node.js advises care
 * with flags that are set while a program runs. These are safe, because V8 only reads them to choose the moment for
 * work that it does anyway. docs/reference/speed.md has their cost and their gain.
 */
import { setFlagsFromString } from 'node:v8';

/**
 * By default, V8 lets the memory grow to four times of what is in use before it collects garbage. This makes the factor
 * 1.05 (V8's src/heap/heap-controller.cc). Later releases of Node.js may not know the flag.
 */
export function limitHeapGrowth(nodeVersion: string): void {
  if (/^2[0-4]\./.test(nodeVersion)) setFlagsFromString('--heap-growing-percent=5');
}

/**
 * Node.js 20 optimises a function so early that most commands end before this has paid off, and the compiler takes the
 * cores from the devices. This makes it wait 15 times longer. Later releases wait longer by themselves.
 */
export function delayOptimisation(nodeVersion: string): void {
  if (nodeVersion.startsWith('20.')) setFlagsFromString('--interrupt-budget=1000000');
}

/** Node.js brings its own modules compiled, but compiles them again after a flag has changed. So load them first. */
export function loadUsualBuiltIns(): void {
  for (const name of ['child_process', 'crypto', 'fs/promises', 'os', 'readline', 'timers/promises', 'worker_threads'])
    process.getBuiltinModule(`node:${name}`);
}
