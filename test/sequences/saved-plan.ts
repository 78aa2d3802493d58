/** Judges the runs of a plan file by what the papers and the old device were when the plan was made. */
import type { Fixture } from './fixture.ts';
import type { Change } from './oracle.ts';
import { newLabelOf } from './papers.ts';
import { labelOf, originOf } from './themes.ts';

export const SAVED_PLAN = 'saved.plan';

export interface PlannedWork {
  readonly wave: string | undefined;
  /** The labels that keys on the target may get. */
  readonly labels: readonly string[];
  /** The material of the old keys. */
  readonly materials: readonly string[];
}

export const waveIn = (args: readonly string[]): string | undefined =>
  args.includes('--wave') ? args[args.indexOf('--wave') + 1] : undefined;

export function plannedWork({ theme, history: { papers } }: Fixture, { args, before }: Change): PlannedWork {
  const wave = waveIn(args);
  const chosen = theme.keys.filter((name) => {
    const row = papers?.keys?.get(name);
    const isListed = papers?.keys == null || (row !== undefined && (wave ?? row.wave) === row.wave);
    return isListed && papers?.leave?.has(name) !== true;
  });
  // A key keeps the name that an earlier run has given to it.
  const earlier = before.target.filter(({ label }) => chosen.some((name) => name === originOf(label)));
  const labels = [
    ...chosen.flatMap((name) => [labelOf(name), newLabelOf(papers, name)]),
    ...earlier.map(({ label }) => label),
  ];
  return { wave, labels, materials: before.source.map(({ material }) => material) };
}

/** Names the keys that the command has brought to the target, although the plan did not have them. */
export function unplannedKeys({ labels, materials }: PlannedWork, { before, after }: Change): readonly string[] {
  const there = new Set(before.target.map(({ material }) => material));
  const isOfNewKey = (material: string) =>
    !materials.includes(material) && before.source.some((key) => key.material === material);
  return after.target
    .filter(
      ({ label, material }) =>
        !there.has(material) && (isOfNewKey(material) || !labels.some((each) => label.includes(each))),
    )
    .map(({ label }) => `The target has got ${label}, which the saved plan did not have.`);
}
