/**
 * A run names its files by the absolute paths of its plan, also after its project was moved or copied. This file
 * translates those paths just before each call, so that the run works on the files of the project that it is in.
 */
import { basename, dirname, join } from 'node:path';
import type { ActionCall, Device, Outputs } from '../adapter.ts';

/** The endings of the files that actions write beside a listed file or a manifest. */
const ENDING = /\.(original|reencrypted|new)$/;

/** Maps files, and folders with the files directly in them. */
type Places = ReadonlyMap<string, string>;

function translate(path: string, files: Places, folders: Places): string {
  const [ending = ''] = ENDING.exec(path) ?? [];
  const file = files.get(path.slice(0, path.length - ending.length));
  const folder = folders.get(dirname(path));
  return (
    files.get(path) ?? folders.get(path) ?? (file && file + ending) ?? (folder && join(folder, basename(path))) ?? path
  );
}

const reversed = (places: Places): Places => new Map([...places].map(([planned, today]) => [today, planned]));

const withPaths = (values: Outputs, pathOf: (path: string) => string): Outputs =>
  Object.fromEntries(
    Object.entries(values).map(([name, value]) => [name, typeof value === 'string' ? pathOf(value) : value]),
  );

export class MovedFiles {
  /** Returns where the file is that has this path in the plan or the journal. */
  readonly today: (planned: string) => string;
  readonly planned: (today: string) => string;

  /** Both maps lead from the paths of the plan to those of today. */
  constructor(files: Places = new Map(), folders: Places = new Map()) {
    const back = [reversed(files), reversed(folders)] as const;
    const isMoved = files.size + folders.size > 0;
    this.today = (path) => (isMoved ? translate(path, files, folders) : path);
    this.planned = (path) => (isMoved ? translate(path, ...back) : path);
  }

  /** Returns the inputs or arguments with today's paths. */
  valuesToday<Values extends Outputs>(values: Values): Values {
    return withPaths(values, this.today) as Values;
  }

  /** Returns a device that takes and returns the paths of the plan, so that a journal has one name for each file. */
  around(device: Device): Device {
    const callOf = (call: ActionCall): ActionCall => ({ ...call, args: this.valuesToday(call.args) });
    const answerOf = <Answer extends object>(answer: Answer): Answer =>
      'outputs' in answer ? { ...answer, outputs: withPaths(answer.outputs as Outputs, this.planned) } : answer;
    return {
      describe: () => device.describe(),
      ping: () => device.ping(),
      close: () => device.close(),
      ...(device.differences && { differences: device.differences.bind(device) }),
      preview: (action, calls, salt) =>
        device.preview(
          action,
          calls.map((args) => this.valuesToday(args)),
          salt,
        ),
      expect: (call, ...rest) => device.expect(callOf(call), ...rest),
      perform: async (call) => answerOf(await device.perform(callOf(call))),
      reconcile: async (call, source) => answerOf(await device.reconcile(callOf(call), source)),
    };
  }
}
