/** Runs one case in a process of its own. It is forked with a CaseRequest as its argument, and sends the results. */
import { type Base, CASES } from './cases.ts';
import type { BenchOptions } from './options.ts';

export interface CaseRequest extends Omit<Base, 'progress'> {
  readonly name: string;
  readonly options: BenchOptions;
}

const { name, options, ...folders } = JSON.parse(process.argv[2] ?? '') as CaseRequest;
const progress = (text: string): void => void process.stderr.write(`${text}\n`);
const results = [await CASES[name]?.({ ...folders, progress }, options)].flat();
process.send?.(results, undefined, undefined, () => process.exit(0));
