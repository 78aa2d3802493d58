/**
 * Law 5: all screens give one answer.
 *
 * Directly after a `check`, `migrate --dry-run`, `retire`, `overview`, the report and the library agree on counts,
 * dates and the next step. That step is never a command which has just changed nothing, unless a person must act first.
 */
import type { MigrationDocument, OpenTask } from '../../../src/operations/report/documents.ts';
import { migrateByLibrary } from '../../support/cli/library-migrate.ts';
import type { Referee } from '../referee.ts';
import { isToken } from '../stores.ts';
import { CHECK, itemsOf } from './end.ts';

interface OverviewDocument {
  readonly total: number;
  readonly counts: Readonly<Record<string, number>>;
  readonly openWork?: readonly OpenTask[];
  readonly waitingTimeEnds?: string;
  readonly next: string | null;
}

/** The library and the pages do not repeat the options of the command line, and the library runs in another folder. */
const plain = (command: string | null | undefined): string | null =>
  command
    ?.replace(/^keyferry /, '')
    .replaceAll(/ (?:--home|-m) \S+/g, '')
    .replaceAll(/\S*\//g, '') ?? null;

const nextOn = (screen: string): string | null => plain([...screen.matchAll(/^ {2}Next: (.*)$/gm)].at(-1)?.[1]);

const textOf = (page: string): string =>
  page
    .replaceAll(/<[^>]*>/g, '')
    .replaceAll(/&#(\d+);/g, (_, code: string) => String.fromCodePoint(Number(code)))
    .replaceAll('&quot;', '"')
    .replaceAll('&amp;', '&');

/**
 * A plan counts some tasks by its stages, and foresees more. The statements and certificates are the same everywhere.
 */
const COUNTED = ['certificates', 'data', 'trust', 'escrow-device'];

/** A key with a copy may go, although the work on its files or the statements for its retirement are still to do. */
const ALSO_FOR_COPIES = [
  'move',
  'plaintext',
  'file-cut-over',
  'old-versions',
  'last-statement',
  'working-keys',
  'unused',
];

const UNCOMPARED = /is on \S+ already, and the two cannot be compared/;

/**
 * Leaves the fixture after the next step. A check or a plan that refuses to work promises nothing. The step is not
 * tried directly after a kill, because a restored referee does not know which keys the killed command has generated.
 */
export async function requireOneAnswer(referee: Referee, { isKilled = false } = {}): Promise<void> {
  const { fixture } = referee;
  const type = (...args: readonly string[]) => referee.keyferry('home', args);
  const problems: string[] = [];
  const compare = (what: string, actual: unknown, expected: unknown): void => {
    const [is, should] = [JSON.stringify(actual), JSON.stringify(expected)];
    if (is !== should) problems.push(`${what} is ${is}, and should be ${should}.`);
  };

  const checked = await type(...CHECK);
  if (checked.json.total === undefined) return;
  const overview = (await type('overview', '--json')).json as unknown as OverviewDocument;
  const { openWork = [], waitingTimeEnds } = overview;
  const next = plain(overview.next);
  const open = itemsOf(checked).filter(({ mayGo }) => !mayGo);
  const isOpen = (label: string): boolean => open.some((item) => item.label === label);
  const named = new Set(
    openWork.flatMap(({ what, objects }) => (ALSO_FOR_COPIES.includes(what) ? objects.filter(isOpen) : objects)),
  );
  compare(
    'The set of open objects in the overview',
    [...named].sort(),
    [...new Set(open.map(({ label }) => label))].sort(),
  );
  const { stdout: checkScreen } = await type('check');
  compare('The next step of check', nextOn(checkScreen), next);

  const page = textOf((await type('report', '--all', '--format', 'html')).stdout);
  // The source of the page would fill the report of a failure.
  fixture.transcript.pop();
  const onPage = [...openWork.map(({ text }) => text), next ?? [], waitingTimeEnds?.slice(0, 10) ?? []].flat();
  // The report is about runs, so it does not exist before the first one.
  if (page !== '')
    compare(
      'What the report lacks',
      onPage.filter((text) => !page.includes(text)),
      [],
    );

  const plan = (await type('migrate', '--dry-run', '--json')).json as Partial<MigrationDocument>;
  if (plan.state !== undefined) {
    const library = (await referee.keyferry('home', ['migrate', '--dry-run'], migrateByLibrary))
      .json as Partial<MigrationDocument>;
    const counts = (tasks: readonly OpenTask[] = []) => tasks.map(({ what, count }) => `${what} ${count}`);
    // A plan does not ask for the certificates that it finds in their folder.
    const hasCertificates = plan.stages?.some(({ stage }) => stage === 'certificates');
    const counted = COUNTED.filter((what) => what !== 'certificates' || !hasCertificates);
    const due = openWork.filter(({ what, isDue }) => isDue && counted.includes(what));
    // Only a plan reads the listed files, so only it sees that somebody has overwritten one.
    const hasFileInTheWay = plan.stages?.some(({ noun, summary }) => noun === 'file' && summary.block > 0);
    // A check accepts equal KCVs for a key that is disabled, and a plan does not.
    const hasOnlyKcv = plan.stages?.some(({ blocked }) => blocked.some(({ reason }) => UNCOMPARED.test(reason)));
    // People may restore a lost successor, so only a plan for another one knows that the approvers have to sign.
    const replacesAgain =
      open.some(({ finding }) => finding === 'lost-successor') && plan.stages?.some(({ summary }) => summary.move > 0);
    const unsaved = (command: string | null) => (replacesAgain ? command?.replace(/ --out \S+$/, '') : command);
    if (!(hasFileInTheWay || hasOnlyKcv) || next?.startsWith('migrate'))
      compare('The next step of migrate --dry-run', unsaved(plain(plan.next)), unsaved(next));
    compare('The next step of the library', plain(library.next), plain(plan.next));
    compare('The open work of the library', counts(library.openWork), counts(plan.openWork));
    compare('What migrate --dry-run lacks', counts(due.filter((task) => !isInPlan(task, plan))), []);
  }

  const retiring =
    isToken(fixture.kindOf('source')) || fixture.kindOf('source') === 'yubihsm'
      ? ((await type('retire', '--json')).json as Partial<MigrationDocument>)
      : {};
  if (retiring.standing !== undefined) {
    compare('The next step of retire', plain(retiring.next), next);
    compare('The number of open objects in retire', retiring.check?.open, open.length);
    compare('The number of destroyed keys in retire', retiring.standing.destroyed, overview.counts.destroyed);
    // Until a killed run has recorded its last destruction, the overview still counts the moment of that key.
    const [own, expected] = [retiring.waitingTimeEnds, waitingTimeEnds].map((at) => (isKilled ? at?.slice(0, 10) : at));
    // `retire` leaves out the keys that are needed again, and those that this login does not see.
    if (open.length === 0 && !checkScreen.includes('The last check has not seen'))
      compare('The end of the waiting time in retire', own, expected);
  }
  referee.require('broken-law', problems);
  if (!isKilled) await requireProgress(referee, next);
}

/** A plan also foresees the task for the keys that it is about to move. */
function isInPlan(task: OpenTask, { stages = [], openWork = [] }: Partial<MigrationDocument>): boolean {
  const moves = stages.filter(({ stage }) => stage === 'move');
  const foreseen = moves.reduce((sum, { summary }) => sum + summary.move, 0);
  return openWork.some(
    ({ what, count }) => what === task.what && count >= task.count && count <= task.count + foreseen,
  );
}

async function requireProgress(referee: Referee, next: string | null): Promise<void> {
  // A skipped waiting time would be a loss for the oracle.
  if (next === null || !/^(migrate|retire)/.test(next) || next.includes('--skip-wait')) return;
  const { json } = await referee.keyferry('home', [...next.split(' '), '--yes', '--json']);
  const { runs, cutOverKeys, openWork = [], state, next: again } = json as Partial<MigrationDocument>;
  const hasChanged = runs === undefined || runs.length > 0 || cutOverKeys !== undefined;
  const namesPerson = state === 'blocked' || openWork.some(({ isDue, who }) => isDue && who !== 'keyferry');
  const isStuck = !hasChanged && plain(again) === next && !namesPerson;
  referee.require('broken-law', isStuck ? [`keyferry ${next} has changed nothing, and suggests itself again.`] : []);
}
