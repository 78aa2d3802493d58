/** Runs `migrate` in the way of a row: in waves, from a plan file, with signatures, by the library, or killed. */
import { MAIN } from '../../support/cli/built-cli.ts';
import type { Said } from '../../support/cli/cli-in-process.ts';
import { migrateByLibrary } from '../../support/cli/library-migrate.ts';
import { supportProgram } from '../../support/runner/support-program.ts';
import type { CommandLine } from '../fixture.ts';
import { Operator } from '../operator.ts';
import { WAVES } from '../papers.ts';
import { type Referee, Violation } from '../referee.ts';
import { SAVED_PLAN } from '../saved-plan.ts';
import { followScreens, screenOf } from '../screens.ts';
import type { Row } from './features.ts';
import { killedAt } from './killed.ts';

export type WayFeatures = Pick<Row, 'waves' | 'plan' | 'library' | 'kill'>;
export const PLAIN: WayFeatures = { waves: false, plan: 'none', library: false, kill: false };

export const CONSENTS = ['--allow-plaintext', '--cut-over'];
/** With a quorum, each stage takes one command. */
const MAX_COMMANDS = 20;

/** If the next command saves a plan for the approvers, only the first task names the consent. */
function asksFor(consent: string, screen: string): boolean {
  const task = new RegExp(`To do now\\s+1\\. .* ${consent}[^]*Next: keyferry migrate.* --out`);
  return new RegExp(`keyferry migrate.* ${consent}`).test(screen) || task.test(screen);
}

interface WayOptions {
  /** The operator gives these consents without being asked. */
  readonly consents?: readonly string[];
  /** The first kill comes before the journal gets this outcome of a call. Later kills come before the first. */
  readonly killAt?: number;
  /** Is called after each step that may have changed something. */
  readonly onStep?: (step: string) => void;
}

export class Way {
  kills = 0;
  readonly #referee: Referee;
  readonly #operator: Operator;
  readonly #features: WayFeatures;
  readonly #options: WayOptions;
  /** The operator gives a consent when a screen asks for it, and from then on. */
  readonly #consents: string[];
  /** One kill is due at the beginning, and one after each consent. So they hit keys, conversions and cut-overs. */
  #isKillDue: boolean;

  constructor(referee: Referee, features: WayFeatures, options: WayOptions = {}) {
    this.#referee = referee;
    this.#operator = new Operator(referee);
    this.#features = features;
    this.#options = options;
    this.#consents = [...(options.consents ?? [])];
    this.#isKillDue = features.kill;
  }

  /** Follows the screens until the old device can go. */
  async finish(): Promise<void> {
    await followScreens(this.#referee, this.#operator, { ...this.#options, migrate: () => this.migrate() });
  }

  /** Goes as far as signatures and these consents lead, and returns the last screen of each wave. */
  async migrate(consents: readonly string[] = CONSENTS): Promise<string> {
    const { waves, plan } = this.#features;
    let screens = '';
    for (const wave of waves ? WAVES.map((name) => ['--wave', name]) : [[]]) {
      if (plan !== 'none') await this.#operator.perform(['plan', ...wave].join(' '));
      screens += await this.#repeat(plan === 'none' ? wave : [SAVED_PLAN], consents);
    }
    return screens;
  }

  async #repeat(args: readonly string[], consents: readonly string[]): Promise<string> {
    for (let count = 0; count < MAX_COMMANDS; count += 1) {
      const said = await this.#type(['migrate', ...args, ...this.#consents, '--yes']);
      if (said.signal !== null) continue;
      const screen = screenOf(said);
      const consent = consents.find((each) => asksFor(each, screen) && !this.#consents.includes(each));
      if (/waits for signatures|The plan needs \d|The signatures of the plan|to sign the plan/.test(screen)) {
        const [, run = SAVED_PLAN] = /Run (\S+) waits for signatures/.exec(screen) ?? [];
        await this.#operator.sign('home', run);
      } else if (consent !== undefined) {
        this.#consents.push(consent);
        this.#isKillDue = this.#features.kill;
      } else {
        this.#isKillDue &&= this.kills === 0;
        return screen;
      }
    }
    throw new Violation('no-progress', ['migrate keeps asking for signatures.'], this.#referee.fixture);
  }

  async #type(args: readonly string[]): Promise<Said> {
    const usual = this.#features.library ? migrateByLibrary : undefined;
    const said = await this.#referee.keyferry('home', args, this.#isKillDue ? this.#killed : usual);
    if (said.signal !== null) {
      this.kills += 1;
      this.#isKillDue = false;
    }
    this.#options.onStep?.(`${args.join(' ')}${said.signal === null ? '' : ' (killed)'}`);
    return said;
  }

  get #killed(): CommandLine {
    const nth = this.kills === 0 ? (this.#options.killAt ?? 1) : 1;
    return killedAt(nth, this.#features.library ? supportProgram('cli/library-migrate-main') : MAIN);
  }
}
