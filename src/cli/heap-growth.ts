/** Keeps the memory of a command close to what it really uses. */
import { setFlagsFromString } from 'node:v8';

/**
 * By default, V8 lets the memory grow to four times of what is in use before it collects garbage. This makes the factor
 * 1.15, which costs a little CPU time (docs/benchmark.md). With 100,000 keys, a command uses up to 200 MB.
 *
 * Node.js advises care with flags that are set so late. This one is safe, because V8 only reads it to choose the moment
 * of the next collection (V8's src/heap/heap-controller.cc). Later releases may not know it.
 */
export function limitHeapGrowth(nodeVersion: string): void {
  if (/^2[0-4]\./.test(nodeVersion)) setFlagsFromString('--heap-growing-percent=15');
}
