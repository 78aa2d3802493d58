/** Follows a recipe of the manual's page about applications, one code block after the other. */
import { expect, onTestFinished } from 'vitest';
import { stepsIn, textOf } from '../manual/page.ts';
import { type Fence, readFences } from '../support/repository/markdown.ts';
import type { ApplicationFixture } from './fixture.ts';

const PAGE = 'docs/replace/applications.md';

/** The headings of all sections with code. A test in this folder follows each of them. */
const RECIPES = ['A CA with its CRLs', 'A self-signed certificate', 'DNSSEC', 'Java'] as const;

export class Recipe {
  readonly #fixture: ApplicationFixture;
  readonly #blocks: Fence[];

  /** The test fails unless it follows the recipe to its end. */
  constructor(fixture: ApplicationFixture, heading: (typeof RECIPES)[number]) {
    const sections = textOf(PAGE)
      .split(/^## /m)
      .map((text) => ({ title: text.slice(0, text.indexOf('\n')), blocks: readFences(text) }))
      .filter(({ blocks }) => blocks.length > 0);
    expect(sections.map(({ title }) => title)).toEqual(RECIPES);
    this.#fixture = fixture;
    this.#blocks = sections.find(({ title }) => title === heading)?.blocks ?? [];
    onTestFinished(({ task }) => {
      if (task.result?.state !== 'fail') expect(this.#blocks).toEqual([]);
    });
  }

  /** Types the next block, or saves it, and returns its output. Commands of other programs must exit with 0. */
  async followBlock(exitCodeOfKeyferry = 0): Promise<string> {
    const block = this.#blocks.shift();
    const steps = block === undefined ? [] : stepsIn(block);
    if (steps.length === 0) throw new Error(`${PAGE} has no further step in this recipe.`);
    let output = '';
    for (const step of steps) {
      if ('path' in step)
        this.#fixture.write(step.path, (step.isAppended ? this.#fixture.read(step.path) : '') + step.text);
      else output += await this.#fixture.type(step.command, /^keyferry /.test(step.command) ? exitCodeOfKeyferry : 0);
    }
    return output;
  }
}
