/**
 * Runs before each test file. On a busy machine, glibc can lose the signal that wakes a thread of Node's pool:
 * https://sourceware.org/bugzilla/show_bug.cgi?id=25847. A file operation then waits until the pool gets another job.
 */
import { randomBytes } from 'node:crypto';
import { afterAll } from 'vitest';

const INTERVAL_MS = 10_000;

// With a callback, randomBytes runs in the pool. A file operation would disturb the tests that count such calls.
const timer = setInterval(() => randomBytes(1, () => undefined), INTERVAL_MS).unref();
afterAll(() => clearInterval(timer));
