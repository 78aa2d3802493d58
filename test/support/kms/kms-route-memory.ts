/** Reads the memory of a stopped process, as a debugger does (Linux only). */
import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import type { Place } from '../secrets/canary-search.ts';

const PAGE = 4096;
/** Bytes for each page in /proc/PID/pagemap. The two highest bits say that the page is in memory or swapped out. */
const ENTRY = 8;
const IN_USE = 0xc0;

/**
 * Yields runs of pages that are in use. Node.js reserves hundreds of megabytes that it never touches. Stop the process
 * first, or it changes meanwhile.
 */
export function* memoryOf(pid: number): Iterable<Place> {
  const [memory, pages] = [openSync(`/proc/${pid}/mem`, 'r'), openSync(`/proc/${pid}/pagemap`, 'r')];
  try {
    for (const line of readFileSync(`/proc/${pid}/maps`, 'utf8').split('\n')) {
      const [, from = '', to = '', rights = ''] = /^([0-9a-f]+)-([0-9a-f]+) (\S+)/.exec(line) ?? [];
      // What cannot be written holds programs.
      if (!rights.startsWith('rw')) continue;
      const [start, end] = [Number.parseInt(from, 16), Number.parseInt(to, 16)];
      for (const [first, last] of usedPages(pages, start / PAGE, end / PAGE)) {
        const bytes = Buffer.alloc((last - first) * PAGE);
        const read = readAt(memory, bytes, first * PAGE);
        if (read > 0)
          yield { where: `memory of ${pid} at ${(first * PAGE).toString(16)}`, bytes: bytes.subarray(0, read) };
      }
    }
  } finally {
    closeSync(memory);
    closeSync(pages);
  }
}

/** Entries that are read at once. Some regions are reserved for terabytes. */
const BLOCK = 1 << 17;

function* usedPages(pages: number, start: number, end: number): Iterable<readonly [number, number]> {
  let first: number | null = null;
  const entries = Buffer.alloc(BLOCK * ENTRY);
  for (let at = start; at < end; at += BLOCK) {
    const count = Math.min(BLOCK, end - at);
    const read = readAt(pages, entries.subarray(0, count * ENTRY), at * ENTRY) / ENTRY;
    for (let index = 0; index < read; index += 1) {
      const isUsed = ((entries[index * ENTRY + ENTRY - 1] ?? 0) & IN_USE) !== 0;
      if (isUsed) first ??= at + index;
      else if (first !== null) {
        yield [first, at + index];
        first = null;
      }
    }
  }
  if (first !== null) yield [first, end];
}

function readAt(file: number, bytes: Buffer, position: number): number {
  try {
    return readSync(file, bytes, 0, bytes.length, position);
  } catch {
    return 0;
  }
}
