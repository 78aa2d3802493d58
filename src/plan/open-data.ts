/**
 * Warns in plans that data may still need keys that were replaced. Their successors cannot read it, because they are
 * new keys.
 */
import { locatorName } from '../keys/key-record.ts';
import type { Playbook } from '../playbook/model.ts';
import { isDataDone, type OldData } from './data-standings.ts';
import type { KeyStandings, LabelledKey } from './key-standings.ts';
import type { PlanHead, PlanItem } from './model.ts';
import { deletesSource } from './routes.ts';

/** The warning names at most this many keys. */
const NAMED = 3;

const START = 'data may still need ';

/** True for the warnings of this file. Pages show them as problems, because the data may be lost. */
export const isAboutOpenData = (warning: string): boolean => warning.startsWith(START);

interface PlannedWork {
  readonly playbook: Pick<Playbook, 'each'>;
  readonly inputs: PlanHead['inputs'];
  readonly items: readonly PlanItem[];
}

/** Counts the same keys as the overview will after this run. */
export function openDataWarnings({ playbook, inputs, items }: PlannedWork, standings: KeyStandings): readonly string[] {
  if (playbook.each.some(({ spec }) => spec.work === 'commit')) {
    const committed = new Set(
      items.flatMap(({ action, source }) => (action !== 'block' && source.kind === 'file' ? [source.path] : [])),
    );
    const afterRun = ({ files, elsewhere }: OldData): OldData => ({
      elsewhere,
      files: files.map((file) => (committed.has(file.path) ? { ...file, place: 'in-place' } : file)),
    });
    return warning(openKeys(standings.replacedKeys, standings, afterRun), 'replaced keys after this run');
  }
  if (!playbook.each.some((step) => step.spec.role?.kind === 'retire' || deletesSource(step))) return [];
  const { elsewhere } = inputs;
  const isConfirmed = typeof elsewhere === 'string' && elsewhere.trim() !== '';
  const retired = items.flatMap(({ action, source, label }) =>
    source.kind === 'key' && (action === 'move' || action === 'duplicate')
      ? { locator: source.record.locator, label }
      : [],
  );
  const afterRun = (data: OldData): OldData => (isConfirmed ? { ...data, elsewhere } : data);
  return warning(openKeys(retired, standings, afterRun), 'of these keys, which were replaced and not moved');
}

/** Returns the labels of the keys that data may still need after the run. */
function openKeys(
  keys: Iterable<LabelledKey>,
  standings: KeyStandings,
  afterRun: (data: OldData) => OldData,
): readonly string[] {
  const open = new Map<string, string>();
  for (const { locator, label } of keys) {
    const data = standings.openDataOf(locator);
    if (data !== null && !isDataDone(afterRun(data))) open.set(locatorName(locator), label);
  }
  return [...open.values()];
}

function warning(labels: readonly string[], which: string): readonly string[] {
  if (labels.length === 0) return [];
  const names = `${labels.slice(0, NAMED).join(', ')}${labels.length > NAMED ? ', …' : ''}`;
  return [
    `${START}${labels.length.toLocaleString('en-US')} ${which} (${names}); see what is open with: keyferry overview`,
  ];
}
