/**
 * The entries under `decisions`, and what the oracle makes of them. The step `edit decision ANSWER SELECTOR` writes the
 * entry for a statement or a disposition anew. An answer is `elsewhere`, `leave`, `destroy`, `move` or `replace`, and a
 * selector is a key or a wave. With the selector `nothing`, the entry goes.
 */
import type { DeviceKey } from './device-keys.ts';
import type { Fixture } from './fixture.ts';
import { DAY_MS } from './history.ts';
import type { Papers } from './papers.ts';
import { type KeyName, labelOf, originOf } from './themes.ts';

export interface Entry {
  readonly answer: string;
  readonly selector: string;
  /** Tells the texts of two entries apart. */
  readonly ticket: number;
  /** The materials that the entry has selected from the edit until the next check. */
  readonly covers: Set<string>;
  isChecked: boolean;
}

export function editDecision(fixture: Fixture, { decisions }: Papers, answer: string, selector: string): void {
  const kind = answer === 'elsewhere' ? answer : 'disposition';
  if (selector === 'nothing') decisions.delete(kind);
  else decisions.set(kind, { answer, selector, ticket: fixture.nextNumber(), covers: new Set(), isChecked: false });
}

const isWave = ({ selector }: Entry): boolean => selector === 'pilot' || selector === 'rest';

const selectedBy = (entry: Entry, { keys }: Papers): readonly KeyName[] =>
  [...(keys ?? [])].flatMap(([name, { wave }]) => ((isWave(entry) ? wave : name) === entry.selector ? name : []));

/** The operator leaves out an entry that keyferry would refuse. */
export function writtenEntries(papers: Papers | null): readonly Entry[] {
  return [...(papers?.decisions.values() ?? [])].filter((entry) => {
    const names = papers === null ? [] : selectedBy(entry, papers);
    return names.length > 0 && (entry.answer === 'elsewhere' || !names.some((name) => papers?.leave?.has(name)));
  });
}

export const entryText = (entry: Entry) => ({
  ...(isWave(entry) ? { wave: entry.selector } : { keys: [labelOf(entry.selector as KeyName)] }),
  ...(entry.answer === 'elsewhere'
    ? { elsewhere: `nothing, says Operations in ticket ${entry.ticket}` }
    : { disposition: entry.answer, 'decided-by': 'Security office', 'decision-reason': `see ticket ${entry.ticket}` }),
});

export function entriesSelecting(papers: Papers | null, { label }: Pick<DeviceKey, 'label'>): readonly Entry[] {
  return writtenEntries(papers).filter(
    (entry) => papers && selectedBy(entry, papers).some((name) => name === originOf(label)),
  );
}

/** True if an entry with this answer selects the key now, and did so before its first check. */
export const isDecided = (papers: Papers | null, answer: string, key: DeviceKey): boolean =>
  entriesSelecting(papers, key).some((entry) => entry.answer === answer && entry.covers.has(key.material));

/** Returns null if a key without a copy has been disabled for the waiting time, and approvers have signed. */
export function whyTooEarly({ history }: Fixture, { material }: DeviceKey, command: string): string | null {
  const since = history.switchedOffAt.get(material);
  if (since === undefined || history.now - since < 30 * DAY_MS) return 'its waiting time has not passed';
  return [...history.signedRuns].some((run) => command.includes(run)) ? null : 'nobody has signed its destruction';
}
