/**
 * Plays a sequence from its snapshot. Besides the commands of operator.ts and the accidents of accidents.ts, a sequence
 * has these steps:
 *
 * | step | does |
 * |---|---|
 * | `wait` | lets a little more than thirty days pass |
 * | `save` | copies the fixture, so that `revert` can return to this state |
 * | `fail DEVICE CALL KIND N` | makes the Nth such call fail in the commands of the next step |
 * | `finish` | follows the overview until every old key is destroyed |
 */
import { rmSync } from 'node:fs';
import { causeAccident, isAccident, writeAsApplication } from './accidents.ts';
import { CERTIFICATES, certify } from './certificates.ts';
import { type CommandLine, type Device, Fixture } from './fixture.ts';
import { DAY_MS } from './history.ts';
import { FILE_NAMES, writeManifest } from './listed-files.ts';
import { Operator } from './operator.ts';
import { finishJob } from './progress.ts';
import { Referee } from './referee.ts';
import { type Snapshot, Snapshots } from './snapshots.ts';
import { DATA_KEY, type KeyName, type Sequence, THEMES, type ThemeName } from './themes.ts';

export interface Outcome {
  readonly commands: number;
  /** The number of old keys that the sequence has destroyed rightly. */
  readonly destroyed: number;
  /** The number of old keys that still exist. */
  readonly left: number;
}

export class Player {
  readonly #snapshots = new Snapshots();

  /** Rejects with a `Violation` if keyferry does wrong. `commandLine` can be another build of keyferry. */
  async play({ theme, victim, start, steps }: Sequence, commandLine?: CommandLine): Promise<Outcome> {
    const stages: Snapshot[] = [];
    for (let stage = 0; stage <= start; stage += 1) stages.push(await this.#stage(theme, stage));
    const history = this.#snapshots.restore(await this.#stage(theme, start));
    const referee = new Referee(new Fixture(this.#snapshots.fixtureDir, THEMES[theme], history, commandLine));
    await this.#perform(referee, steps, { victim, saved: stages.map(({ dir }) => dir) });
    await new Operator(referee).suggestion('home');
    return { commands: referee.commands, destroyed: referee.destroyed, left: referee.truth.source.length };
  }

  remove(): void {
    this.#snapshots.remove();
  }

  async #perform(
    referee: Referee,
    steps: readonly string[],
    { victim, saved }: { readonly victim: KeyName; readonly saved: string[] },
  ): Promise<void> {
    const { fixture } = referee;
    const operator = new Operator(referee);
    for (const step of steps) {
      fixture.transcript.push(step);
      const [verb, device, call = '', kind = '', nth] = step.split(' ');
      if (verb === 'wait') fixture.history.now += 31 * DAY_MS;
      else if (verb === 'save') saved.push(this.#snapshots.take(`saved-${saved.length}`, fixture.history).dir);
      else if (verb === 'fail') fixture.setFault({ device: device as Device, call, kind, nth: Number(nth) });
      else if (isAccident(step)) {
        await causeAccident(step, { fixture, victim, saved });
        referee.noteAccident();
      } else {
        await (verb === 'finish' ? finishJob(referee, operator) : operator.perform(step));
        if (fixture.hasFault) fixture.setFault(null);
      }
    }
  }

  /** Returns the fixture after so many steps of the recipe. */
  async #stage(name: ThemeName, stage: number): Promise<Snapshot> {
    const snapshots = this.#snapshots;
    const known = snapshots.get(`${name}-${stage}`);
    if (known !== undefined) return known;
    const theme = THEMES[name];
    const history = stage === 0 ? undefined : snapshots.restore(await this.#stage(name, stage - 1));
    const fixture = new Fixture(snapshots.fixtureDir, theme, history);
    if (stage === 0) await fillFixture(fixture);
    else
      await this.#perform(new Referee(fixture), theme.recipe.slice(stage - 1, stage), { victim: DATA_KEY, saved: [] });
    return snapshots.take(`${name}-${stage}`, fixture.history);
  }
}

/** Creates the old keys of the theme, with their files and certificates. */
async function fillFixture(fixture: Fixture): Promise<void> {
  const { keys } = fixture.theme;
  rmSync(fixture.dir, { recursive: true, force: true });
  fixture.furnish();
  await fixture.generate('source', keys);
  await fixture.asApplication('target', ['keys', 'hsm']);
  if (keys.includes(DATA_KEY)) {
    writeManifest(fixture.dir);
    for (const name of FILE_NAMES) writeAsApplication(fixture, name, 'source');
  }
  if (keys.includes('fixed-ec')) {
    certify(fixture, 'source');
    const args = ['-i', `files=${CERTIFICATES}`, '--device', 'target=hsm', '--yes'];
    await fixture.asApplication('source', ['run', 'store-certificates', ...args]);
  }
}
