/** Runs the commands of the manual as they are printed, and compares the output that its pages show. */
import { expect, test } from 'vitest';
import { sized } from '../support/sizes.ts';
import { commandsOf, patternOf } from './page.ts';
import { enterTrial, FIXTURES } from './pages.ts';
import { Reader } from './reader.ts';

test.each(Object.entries(FIXTURES))('%s', async (page, fixture) => {
  const reader = new Reader();
  reader.typesInstead.set('--trials 20', `--trials ${sized(1, 20)}`);
  if (fixture.startsEmpty !== true) await enterTrial(reader);
  await fixture.prepare?.(reader, page);
  reader.seen = '';
  // .ci/run runs the README's commands of npm in a fresh clone.
  for (const { command, output } of commandsOf(page).filter((each) => !each.command.startsWith('npm '))) {
    for (const [text, work] of Object.entries(fixture.before ?? {}))
      if (command.includes(text)) await work(reader, page);

    const shown = await reader.type(command, fixture.exitCodes?.[command] ?? 0);
    if (output.length > 0) expect(shown).toMatch(patternOf(output));
  }
  await fixture.check(reader, page);
});
