/** Says what a rehearsal shows and what it cannot know: on the screen, and in the folder itself. */

import {
  REHEARSAL_LIMITS,
  type Rehearsal,
  type RehearsedDevice,
  type RehearsedMigration,
} from '../../operations/rehearsal/rehearsal.ts';
import type { Trial } from '../../operations/rehearsal/trials.ts';
import { duration, quantity } from '../../primitives/encoding/quantities.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { escapeControls } from '../terminal/display-width.ts';
import type { Screen } from '../terminal/screen.ts';

const withoutTwin = (names: readonly string[]): readonly string[] =>
  names.length === 0 ? [] : [`Not simulated, so no playbook can use them here: ${names.join(', ')}`];

const migrationLines = ({ files, samples, withoutInputs }: RehearsedMigration): readonly string[] => [
  `Copied for the migration: ${files.join(', ')}`,
  ...(samples === 0 ? [] : [`The folder data has ${quantity(samples, 'sample file')} in place of the listed files.`]),
  ...(withoutInputs.length === 0
    ? []
    : [`Left out, because these inputs name paths outside the rehearsal: ${withoutInputs.join(', ')}`]),
];

export const rehearsalView = (screen: Screen, isJson: boolean) => ({
  /** `next` has the arguments of the first command in the folder. */
  async show({ dir, devices, without, playbooks, migration }: Rehearsal, next: string): Promise<void> {
    if (isJson) return await screen.json({ limits: REHEARSAL_LIMITS, dir, devices, without, playbooks, migration });
    await screen.result(REHEARSAL_LIMITS);
    for (const { name, keys, differences } of devices) {
      await screen.result(`${name}: ${quantity(keys, 'key')} with the names and attributes of the real ones`);
      for (const difference of differences) await screen.result(`  ${escapeControls(difference)}`);
    }
    for (const line of withoutTwin(without)) await screen.result(line);
    if (playbooks.length > 0)
      await screen.result(`Playbooks copied from this folder: ${escapeControls(playbooks.join(', '))}`);
    for (const line of migration === undefined ? [] : migrationLines(migration))
      await screen.result(escapeControls(line));
    await screen.text(`Next:\n  cd ${quotedPath(dir)}\n  keyferry ${escapeControls(next)}\n`);
  },
});

export const rehearsalReadme = (devices: readonly RehearsedDevice[], without: readonly string[]): string =>
  [
    REHEARSAL_LIMITS,
    '',
    'The devices in this folder are simulated. Their keys have the names and attributes of the real keys, and random bytes, so check values differ. The devices',
    'need no PIN. Practise the commands of the migration here. Nothing reaches a real device.',
    '',
    ...devices.flatMap(({ name, keys, differences }) => [
      `- ${name}: ${quantity(keys, 'key')}`,
      ...differences.map((difference) => `  - ${escapeControls(difference)}`),
    ]),
    ...withoutTwin(without).map((line) => `- ${line}`),
    '',
  ].join('\n');

/** Problems that are shown of one trial. The folder of the trial has all of them. */
const SHOWN = 5;

const killed = (kills: number): string =>
  kills === 0 ? 'over before it was killed' : kills === 1 ? 'killed once' : `killed ${kills} times`;

/** Shows each trial when it ends. With --json, `finished` writes one object. */
export const trialsView = (screen: Screen, isJson: boolean) => ({
  async show({ number, seconds, kills, problems, dir }: Trial): Promise<void> {
    if (isJson) return;
    const name = number === 0 ? 'Without kills' : `Trial ${number}, ${killed(kills)}`;
    const verdict = problems.length === 0 ? 'every key is where it should be' : quantity(problems.length, 'problem');
    await screen.result(`${name}: ${duration(seconds)}, ${verdict}`);
    for (const problem of problems.slice(0, SHOWN)) await screen.result(`  ${escapeControls(problem)}`);
    if (dir !== null) await screen.text(`  Look: cd ${quotedPath(dir)} && keyferry status --items\n`);
  },
  async finished(trials: readonly Trial[]): Promise<void> {
    if (isJson) return await screen.json({ limits: REHEARSAL_LIMITS, trials });
    const failed = trials.filter(({ problems }) => problems.length > 0).length;
    const [calm, ...others] = trials;
    if (others.length === 0)
      return await screen.result('No trial was started, because the run has problems even if nobody kills it.');
    const longest = Math.max(...others.map(({ seconds }) => seconds));
    await screen.result(
      `${quantity(others.length, 'trial')}, ${failed === 0 ? 'none' : failed} with problems. The longest took ${duration(longest)}, and ${duration(calm?.seconds ?? 0)} without kills.`,
    );
  },
});
