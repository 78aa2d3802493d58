/**
 * Runs the commands of the manual as they are printed, and compares the output that its pages show. With
 * KEYFERRY_UPDATE_MANUAL=1, the real output replaces each one that differs.
 */
import { expect, onTestFinished, test } from 'vitest';
import { sized } from '../support/runner/sizes.ts';
import { isShown, replaceOutputs } from './output.ts';
import { type PrintedCommand, stepsBefore, stepsOf, textOf } from './page.ts';
import { FIXTURES, ONLY_IN_SOAK } from './pages.ts';
import { Reader } from './reader.ts';

const IS_UPDATING = process.env.KEYFERRY_UPDATE_MANUAL === '1';

/** A page that links to this section begins in the folder that the section sets up. */
const PRACTICE = { page: 'docs/start/how-it-works.md', link: 'how-it-works.md#the-practice-folder' };

async function enterPracticeFolder(reader: Reader): Promise<void> {
  for (const step of stepsOf(PRACTICE.page)) {
    if ('path' in step) reader.save(step);
    else await reader.do(step.command);
  }
}

const PAGES = Object.entries(FIXTURES).filter(([page]) => sized(IS_UPDATING || !ONLY_IN_SOAK.includes(page), true));

test.each(PAGES)('%s', async (page, fixture) => {
  const reader = new Reader();
  reader.typesInstead.set('--trials 20', `--trials ${sized(1, 20)}`);
  if (textOf(page).includes(PRACTICE.link)) await enterPracticeFolder(reader);
  await fixture.prepare?.(reader, page);
  reader.seen = '';
  const exitCodes = new Map(Object.entries(fixture.exitCodes ?? {}).map(([command, codes]) => [command, [...codes]]));
  const outdated = new Map<PrintedCommand, string>();
  if (IS_UPDATING) onTestFinished(() => replaceOutputs(page, outdated));

  for (const step of fixture.endsAt === undefined ? stepsOf(page) : stepsBefore(page, fixture.endsAt)) {
    if ('path' in step) {
      reader.save(step);
      continue;
    }
    const { command, output, line } = step;
    // .ci/run runs the README's commands of npm itself.
    if (command.startsWith('npm ')) continue;
    for (const [text, work] of Object.entries(fixture.before ?? {}))
      if (command.includes(text)) await work(reader, page);

    const screen =
      command === fixture.interrupts
        ? await reader.interrupt(command)
        : await reader.type(command, exitCodes.get(command)?.shift() ?? 0);
    if (output === null || isShown(output, screen)) continue;
    if (IS_UPDATING) outdated.set(step, screen);
    else expect.soft(screen, `${page}:${line}: ${command}`).toBe(output.join('\n'));
  }
  await fixture.check?.(reader, page);
});
