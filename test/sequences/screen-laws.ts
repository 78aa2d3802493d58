/** Two laws that each screen of a migration must keep by itself. */
import type { OpenTask } from '../../src/operations/report/documents.ts';
import type { Said } from '../support/cli/cli-in-process.ts';
import { SAVED_PLAN } from './saved-plan.ts';

const DONE = 0;
const BLOCKED = 3;
const STILL_NEEDED = 5;

export interface Exchange {
  readonly args: readonly string[];
  readonly said: Said;
  /** True if the command has begun a run, or has changed a device. */
  readonly hasChanged: boolean;
  /** Is only called if the screen suggests its own command, and has no tasks in JSON. */
  readonly readOverview: () => Promise<Said>;
}

/** Returns a sentence for each law that the screen breaks. */
export async function brokenLaws(exchange: Exchange): Promise<readonly string[]> {
  const command = `keyferry ${exchange.args.join(' ')}`;
  const problems: string[] = [];
  if (contradictsExitCode(exchange)) problems.push(`${command} says "can go", and exits with ${exchange.said.code}.`);
  if (await isCircle(exchange)) problems.push(`${command} has changed nothing, and suggests itself again.`);
  return problems;
}

/**
 * `retire` may block keys that can go, because their waiting time is not over or a statement is missing. A saved plan
 * keeps the blocks of the day on which it was made, and its screen leads to a new plan.
 */
function contradictsExitCode({ args: [command, subject], said: { code, stdout, json } }: Exchange): boolean {
  if (subject === SAVED_PLAN) return false;
  const verdict = (command === 'check' ? json : json.check) as { readonly canGo?: boolean } | null | undefined;
  const canGo = verdict?.canGo === true || /^\S+ can go/m.test(stdout);
  return canGo && (command === 'migrate' || command === 'check') && (code === BLOCKED || code === STILL_NEEDED);
}

async function isCircle({ args, said, hasChanged, readOverview }: Exchange): Promise<boolean> {
  const isWork = (args[0] === 'migrate' || args[0] === 'retire') && args.includes('--yes');
  if (!isWork || hasChanged || (said.code !== DONE && said.code !== BLOCKED)) return false;
  if (!isRepetition(nextOf(said), args)) return false;
  const { openWork = [] } = (said.json.state === undefined ? await readOverview() : said).json;
  return !(openWork as readonly OpenTask[]).some(({ isDue, who }) => isDue && who !== 'keyferry');
}

function nextOf({ json, stdout }: Said): string {
  if (typeof json.next === 'string') return json.next;
  return [...stdout.matchAll(/^ {2}Next: (.*)$/gm)].at(-1)?.[1] ?? '';
}

/** A command with fewer consents is still the same one. A command for another wave or plan is not. */
function isRepetition(next: string, args: readonly string[]): boolean {
  const words = next.replaceAll(/ --(?:home|journal) \S+/g, '').split(' ');
  const selects = args.filter((word, at) => word.endsWith('.plan') || args[at - 1] === '--wave');
  return (
    words.length > 1 &&
    words.slice(1).every((word) => args.includes(word)) &&
    selects.every((word) => words.includes(word))
  );
}
