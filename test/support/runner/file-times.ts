/** Prints the time of each test file after a run, slowest first, and names the files that have no result. */
import { relative } from 'node:path';
import type { Reporter, TestModule, TestSpecification } from 'vitest/node';

export class FileTimes implements Reporter {
  readonly #unfinished = new Set<string>();
  readonly #seconds = new Map<string, number>();

  onTestRunStart(files: readonly TestSpecification[]): void {
    this.#seconds.clear();
    for (const { moduleId } of files) this.#unfinished.add(moduleId);
  }

  onTestModuleEnd(file: TestModule): void {
    const { setupDuration, collectDuration, duration } = file.diagnostic();
    this.#unfinished.delete(file.moduleId);
    this.#seconds.set(file.moduleId, (setupDuration + collectDuration + duration) / 1000);
  }

  onTestRunEnd(): void {
    const times = [...this.#seconds].sort(([, one], [, other]) => other - one);
    const total = times.reduce((sum, [, seconds]) => sum + seconds, 0);
    const row = (seconds: number, name: string): string => `${seconds.toFixed(1).padStart(8)}  ${name}`;
    const lines = [
      'Seconds of each file, slowest first:',
      ...times.map(([path, seconds]) => row(seconds, relative('.', path))),
      row(total, 'all files, added up'),
      // If a worker process dies, Vitest does not say which file it was running.
      ...[...this.#unfinished].map((path) => `No result: ${relative('.', path)}`),
    ];
    process.stdout.write(`${lines.join('\n')}\n`);
  }
}
