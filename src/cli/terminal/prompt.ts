/**
 * Asks questions on the terminal: yes or no, or a choice from a list. Questions go to stderr, because stdout is for
 * results.
 */
import { setImmediate } from 'node:timers/promises';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import type { Io } from './io.ts';

export const canAsk = (io: Io): boolean => io.stdin.isTTY === true && io.stderr.isTerminal;

/** The operator has not agreed. Scripts see an error, but people get a plain line, because nothing has gone wrong. */
export class DeclinedError extends KeyferryError {
  constructor() {
    super('confirmation-required', 'The answer was not yes; nothing was changed.', {
      hint: 'To continue, answer y or pass --yes.',
    });
  }
}

/**
 * Rejects with `confirmation-required` if there is no terminal or the answer is not yes. With `isEnterYes`, an empty
 * line means yes. Use it only if nothing real can change, and nothing is final.
 */
export async function confirm(
  io: Io,
  question: string,
  { isEnterYes = false }: { readonly isEnterYes?: boolean } = {},
): Promise<void> {
  if (!canAsk(io)) {
    throw new KeyferryError(
      'confirmation-required',
      `"${question}" needs an answer, but there is no terminal; nothing was changed.`,
    );
  }
  if (await agrees(io, question, isEnterYes)) return;
  throw new DeclinedError();
}

/** For questions after which the command goes on with either answer. Needs a terminal. */
export async function agrees(io: Io, question: string, isEnterYes: boolean): Promise<boolean> {
  const typed = (await answerTo(io, `${question} ${isEnterYes ? '[Y/n]' : '[y/N]'} `)) ?? 'no';
  return /^y(es)?$/i.test(typed) || (isEnterYes && typed === '');
}

/**
 * Returns the typed line without surrounding spaces, or null if the input ended without one. Empty lines that were
 * typed before the question do not count: somebody who has not seen the question cannot agree by pressing Enter.
 */
export async function answerTo(io: Io, question: string): Promise<string | null> {
  const { createInterface } = await import('node:readline');
  // With `terminal: false`, Ctrl-C still arrives as a signal.
  const lines = createInterface({ input: io.stdin, terminal: false });
  let isAsked = false;
  const answer = new Promise<string | null>((resolve) => {
    lines.on('line', (line) => {
      if (isAsked || line.trim() !== '') resolve(line);
    });
    lines.once('close', () => resolve(null));
  });
  // Everything that the terminal has stored arrives in the first rounds of the event loop.
  for (let round = 0; round < 3; round += 1) await setImmediate();
  await io.stderr.write(question);
  isAsked = true;
  const line = await answer;
  lines.close();
  io.stdin.pause();
  return line?.trim() ?? null;
}

/**
 * Lets the operator choose by number. Enter means the choice at the index `usual`. Rejects with `usage` if the
 * answer is no such number.
 */
export async function choose<Choice extends { readonly title: string }>(
  io: Io,
  question: string,
  choices: readonly [Choice, ...Choice[]],
  usual = 0,
): Promise<Choice> {
  const list = choices.map(({ title }, index) => `  ${index + 1}  ${title}\n`).join('');
  const typed = await answerTo(io, `${question}\n${list}Number [${usual + 1}]: `);
  const choice = typed === '' ? choices[usual] : choices[/^\d{1,3}$/.test(typed ?? '') ? Number(typed) - 1 : -1];
  if (choice !== undefined) return choice;
  throw new KeyferryError('usage', 'The answer is not a number from the list; nothing was written.', {
    hint: `Answer with a number from 1 to ${choices.length}.`,
  });
}
