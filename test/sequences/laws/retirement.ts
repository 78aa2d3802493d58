/** Destroys the old keys. The operator types each "Next", and pastes the blocks of the screens. */
import { MAIN } from '../../support/cli/built-cli.ts';
import { lastBlockOn } from '../../support/cli/pasted-block.ts';
import { Operator } from '../operator.ts';
import { pasteIntoMigration } from '../papers.ts';
import type { Player } from '../player.ts';
import type { Referee } from '../referee.ts';
import { screenOf } from '../screens.ts';
import { isToken } from '../stores.ts';
import { type KeyName, originOf } from '../themes.ts';
import { requireWholeEnd } from './end.ts';
import { killedAt } from './killed.ts';

/** The longest way needs about half as many. */
const MAX_COMMANDS = 24;

interface RetirementOptions {
  /** True: the first run of step 2 and the first run of step 3 are killed. */
  readonly kill?: boolean;
  /** The key that an application uses during the waiting time, if the old device has an audit log. */
  readonly victim?: KeyName | undefined;
  /** Is called after each step that may have changed something. */
  readonly onStep?: (step: string) => void;
}

/** Only the keys that are left behind may stay. Does nothing if keyferry does not retire the keys of this device. */
export async function retireKeys(player: Player, referee: Referee, options: RetirementOptions = {}): Promise<void> {
  const { fixture } = referee;
  if (!isToken(fixture.kindOf('source')) && !fixture.theme.migration?.hasAuditLog) return;
  const kill = options.kill === true && referee.truth.source.some(({ hasFixedUses }) => hasFixedUses);
  await new Retirement(player, referee, { ...options, kill }).finish();
  const kept = referee.truth.source.filter(({ label }) => !fixture.history.papers?.leave?.has(originOf(label)));
  referee.require(
    'no-progress',
    kept.map(({ label }) => `${label} is still on the old device.`),
  );
  requireWholeEnd(referee);
}

class Retirement {
  readonly #player: Player;
  readonly #referee: Referee;
  readonly #options: RetirementOptions;
  /** The steps that are still to be killed. */
  readonly #dueKills: Set<string>;
  #victim: KeyName | undefined;

  constructor(player: Player, referee: Referee, options: RetirementOptions) {
    this.#player = player;
    this.#referee = referee;
    this.#options = options;
    this.#dueKills = new Set(options.kill ? ['2', '3'] : []);
    this.#victim = referee.fixture.theme.migration?.hasAuditLog ? options.victim : undefined;
  }

  async finish(): Promise<void> {
    let screen = await this.#check();
    for (let count = 0; count < MAX_COMMANDS; count += 1) {
      const [, step] = /^keyferry retire --step (\d)/.exec(nextOn(screen)) ?? [];
      if (await this.#hasEdited(screen)) screen = await this.#check();
      else if (step === undefined) break;
      else if (step === '3' && this.#victim !== undefined) screen = await this.#useKey(this.#victim);
      else {
        if (nextOn(screen).includes('--skip-wait')) await this.#player.continue(this.#referee, ['wait']);
        screen = await this.#retire(step);
      }
    }
    const survivors = [...this.#dueKills].map((step) => `Step ${step} was not killed.`);
    this.#referee.require('no-progress', survivors);
  }

  async #check(): Promise<string> {
    return screenOf(await this.#referee.keyferry('home', ['check']));
  }

  async #hasEdited(screen: string): Promise<boolean> {
    const block = lastBlockOn(screen);
    if (block !== undefined) {
      pasteIntoMigration(this.#referee.fixture, block);
      this.#referee.noteAccident();
    } else if (/remove\s"without-switch-off:\sfalse"/.test(screen))
      await this.#player.continue(this.#referee, ['edit without-switch-off add']);
    else return false;
    this.#options.onStep?.('paste');
    return true;
  }

  /** The operator does not know of the application, and takes step 3 when its time has come. */
  async #useKey(victim: KeyName): Promise<string> {
    this.#victim = undefined;
    await this.#player.continue(this.#referee, ['use source'], victim);
    this.#options.onStep?.('use source');
    await this.#player.continue(this.#referee, ['wait']);
    const screen = await this.#retire('3');
    this.#referee.require('no-progress', screen.includes('audit log shows') ? [] : ['No screen names the use.']);
    return screen;
  }

  /** Repeats the command after a kill, and after the signatures. */
  async #retire(step: string): Promise<string> {
    const referee = this.#referee;
    const args = ['retire', '--step', step, '--yes'];
    const said = await referee.keyferry('home', args, this.#dueKills.has(step) ? killedAt(1, MAIN) : undefined);
    if (said.signal !== null) {
      this.#dueKills.delete(step);
      this.#options.onStep?.(`retire ${step} (killed)`);
      return await this.#retire(step);
    }
    const [, waiting] = /Run (\S+) waits for signatures/.exec(screenOf(said)) ?? [];
    if (waiting !== undefined) {
      await new Operator(referee).sign('home', waiting);
      return await this.#retire(step);
    }
    if (step !== '3') this.#options.onStep?.(`retire ${step}`);
    return screenOf(said);
  }
}

const nextOn = (screen: string): string => [...screen.matchAll(/^ {2}Next: (.*)$/gm)].at(-1)?.[1] ?? '';
