/**
 * Plays a sequence from its snapshot. Besides the commands of operator.ts, the edits of papers.ts and the accidents of
 * accidents.ts, a sequence has these steps:
 *
 * | step | does |
 * |---|---|
 * | `wait` | lets a little more than thirty days pass |
 * | `save` | copies the fixture, so that `revert` can return to this state |
 * | `fail DEVICE CALL KIND N` | makes the Nth such call fail in the commands of the next step |
 * | `finish` | follows the screens to the end of the job |
 */

import { rmSync } from 'node:fs';
import { causeAccident, isAccident, writeAsApplication } from './accidents.ts';
import { CERTIFICATES, certify, removeCertificates } from './certificates.ts';
import { makeUnmodifiable } from './device-keys.ts';
import { type CommandLine, type Device, Fixture } from './fixture.ts';
import { DAY_MS } from './history.ts';
import { requireOneAnswer } from './laws/one-answer.ts';
import { FILE_NAMES, MANIFEST, manifestText } from './listed-files.ts';
import { Operator } from './operator.ts';
import { editPapers, newPapers, writeMigration } from './papers.ts';
import { finishJob } from './progress.ts';
import { Referee } from './referee.ts';
import { followScreens } from './screens.ts';
import { type Snapshot, Snapshots } from './snapshots.ts';
import { holdsCertificates, STORES } from './stores.ts';
import { KEYS, type KeyName, labelOf, type Sequence, THEMES, type Theme, type ThemeName } from './themes.ts';
import { startAuditLog } from './yubihsm-keys.ts';

export interface Outcome {
  /** True if the last check has let the old device go. */
  readonly canGo: boolean;
  /** The number of old keys that the sequence has destroyed rightly. */
  readonly destroyed: number;
  /** The number of old keys that still exist. */
  readonly left: number;
}

export interface PlayOptions {
  /** Another build of keyferry. */
  readonly commandLine?: CommandLine;
  /** The sequence goes on after a violation whose message does not match. */
  readonly wanted?: RegExp;
  /** True if a sequence of a migration ends with the fifth law. */
  readonly comparesScreens?: boolean;
}

export class Player {
  readonly #snapshots = new Snapshots();

  /** Rejects with a `Violation` if keyferry does wrong. */
  async play({ theme, victim, start, steps }: Sequence, options: PlayOptions = {}): Promise<Outcome> {
    const { commandLine, wanted, comparesScreens } = options;
    const stages: Snapshot[] = [];
    for (let stage = 0; stage <= start; stage += 1) stages.push(await this.#stage(theme, stage));
    const history = this.#snapshots.restore(await this.#stage(theme, start));
    const referee = new Referee(new Fixture(this.#snapshots.fixtureDir, THEMES[theme], history, commandLine), wanted);
    referee.readsScreens = comparesScreens === true && THEMES[theme].migration !== undefined;
    await this.#perform(referee, steps, { victim, saved: stages });
    await new Operator(referee).suggestion('home');
    const outcome = { canGo: referee.canGo, destroyed: referee.destroyed, left: referee.truth.source.length };
    if (referee.readsScreens) await requireOneAnswer(referee);
    return outcome;
  }

  /** Creates the fixture of a theme that needs no recipe. It takes the place of the last fixture. */
  async begin(theme: Theme): Promise<Referee> {
    const fixture = new Fixture(this.#snapshots.fixtureDir, theme);
    await fillFixture(fixture);
    return new Referee(fixture);
  }

  /** Replaces an earlier snapshot with the same name. */
  save(name: string, { fixture }: Referee): Snapshot {
    return this.#snapshots.take(name, fixture);
  }

  /** Returns to a snapshot, which takes the place of the last fixture. */
  restore(snapshot: Snapshot, commandLine?: CommandLine): Referee {
    const history = this.#snapshots.restore(snapshot);
    return new Referee(new Fixture(this.#snapshots.fixtureDir, snapshot.theme, history, commandLine));
  }

  /** Plays further steps at a fixture from `begin` or `restore`. */
  async continue(referee: Referee, steps: readonly string[], victim: KeyName = 'aes'): Promise<void> {
    await this.#perform(referee, steps, { victim, saved: [] });
  }

  remove(): void {
    this.#snapshots.remove();
  }

  async #perform(
    referee: Referee,
    steps: readonly string[],
    { victim, saved }: { readonly victim: KeyName; readonly saved: Snapshot[] },
  ): Promise<void> {
    const { fixture } = referee;
    const operator = new Operator(referee);
    for (const step of steps) {
      fixture.transcript.push(step);
      const [verb, device, call = '', kind = '', nth] = step.split(' ');
      if (verb === 'wait') fixture.history.now += 31 * DAY_MS;
      else if (verb === 'save') saved.push(this.#snapshots.take(`saved-${saved.length}`, fixture));
      else if (verb === 'fail') fixture.setFault({ device: device as Device, call, kind, nth: Number(nth) });
      else if (verb === 'edit' || isAccident(step)) {
        if (verb === 'edit') editPapers(fixture, step);
        else await causeAccident(step, { fixture, victim, saved });
        referee.noteAccident();
      } else {
        const finish = fixture.theme.migration === undefined ? finishJob : followScreens;
        await (verb === 'finish' ? finish(referee, operator) : operator.perform(step));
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
    else await this.#perform(new Referee(fixture), theme.recipe.slice(stage - 1, stage), { victim: 'aes', saved: [] });
    return snapshots.take(`${name}-${stage}`, fixture);
  }
}

/** Creates the old objects of the theme, with their files and certificates, and the papers of its migration. */
async function fillFixture(fixture: Fixture): Promise<void> {
  const { keys, objects = [], dataKey, migration } = fixture.theme;
  rmSync(fixture.dir, { recursive: true, force: true });
  fixture.furnish();
  await fixture.generate('source', new Map(keys.map((name) => [labelOf(name), KEYS[name]])));
  for (const name of objects) await STORES[fixture.kindOf('source')].change?.(fixture.path('source'), labelOf(name));
  for (const name of migration?.unmodifiable ?? []) makeUnmodifiable(fixture.path('source'), labelOf(name));
  if (migration?.hasAuditLog) await startAuditLog(fixture.path('source'));
  if (fixture.kindOf('target') === 'pkcs11') await fixture.asApplication('target', ['keys', 'hsm']);
  if (dataKey !== undefined) {
    fixture.write(MANIFEST, manifestText(dataKey, FILE_NAMES, 'labels'));
    for (const name of FILE_NAMES) writeAsApplication(fixture, name, 'source');
  }
  if (migration !== undefined) {
    fixture.history.papers = newPapers();
    writeMigration(fixture, fixture.history.papers);
    for (const step of migration.edits) editPapers(fixture, step);
    for (const name of fixture.history.papers.deks ?? []) writeAsApplication(fixture, name, 'source');
  }
  const count = migration?.certificatesPerPair;
  const pairs = keys.filter((name) => name === 'fixed-ec' || (name === 'ec' && count !== undefined));
  if (pairs.length === 0 || !holdsCertificates(fixture.kindOf('source'))) return;
  for (let stored = 0; stored < (count ?? 1); stored += 1) {
    certify(fixture, 'source', pairs);
    const args = ['-i', `files=${CERTIFICATES}`, '--device', 'target=hsm', '--yes'];
    await fixture.asApplication('source', ['run', 'store-certificates', ...args]);
    removeCertificates(fixture);
  }
}
