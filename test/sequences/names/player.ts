/** Plays a sequence about names, from a copy of the fixture partway through its job. */
import { rmSync } from 'node:fs';
import { PostgresServer } from '../../support/hosts/postgres.ts';
import { type CommandLine, Fixture } from '../fixture.ts';
import { Operator } from '../operator.ts';
import { type Snapshot, Snapshots } from '../snapshots.ts';
import { KEYS, labelOf } from '../themes.ts';
import { startAuditLog } from '../yubihsm-keys.ts';
import { causeAccident, generateKey, isAccident, writeListedFile } from './accidents.ts';
import { causeEvent, isEvent } from './events.ts';
import { JOBS, type Job, type JobName, type NameSequence } from './jobs.ts';
import { listKey, stateInRow, writeManifest, writePapers } from './papers.ts';
import { NameReferee } from './referee.ts';
import { followScreens } from './screens.ts';
import { type Facts, isPair, newFacts, World } from './world.ts';
import { setPkcs11Label } from './yubihsm.ts';

export class NamePlayer {
  readonly #snapshots = new Snapshots();
  readonly #stages = new Map<string, { readonly snapshot: Snapshot; readonly facts: Facts }>();
  readonly #commandLine: CommandLine | undefined;
  #server: PostgresServer | undefined;

  /** `commandLine` is another build of keyferry. */
  constructor(commandLine?: CommandLine) {
    this.#commandLine = commandLine;
  }

  /** Resolves when all old keys are destroyed. Rejects with a `Violation` if keyferry does wrong. */
  async play({ job, habit, start, steps, hasTwoComputers }: NameSequence): Promise<void> {
    // A snapshot has no database, so two computers begin with the first step.
    const stage = hasTwoComputers ? 0 : start;
    const database = hasTwoComputers ? await this.#newDatabase() : undefined;
    const referee = new NameReferee(await this.#worldAt(job, stage), database);
    for (const step of [...JOBS[job].recipe.slice(stage, start), ...steps]) await perform(referee, step);
    referee.computers.briefShift = null;
    await followScreens(referee, habit);
  }

  async remove(): Promise<void> {
    this.#snapshots.remove();
    await this.#server?.close();
  }

  async #newDatabase(): Promise<string> {
    this.#server ??= await PostgresServer.start();
    return (await this.#server.createDatabase()).url();
  }

  /** Returns the world after so many steps of the recipe. */
  async #worldAt(job: JobName, stage: number): Promise<World> {
    const snapshots = this.#snapshots;
    const name = `${job}-${stage}`;
    const known = this.#stages.get(name);
    const history = known && snapshots.restore(known.snapshot);
    const fixture = new Fixture(snapshots.fixtureDir, JOBS[job], history, this.#commandLine);
    if (known !== undefined) return new World(fixture, structuredClone(known.facts));
    const world = stage === 0 ? await newWorld(fixture, job) : await this.#worldAt(job, stage - 1);
    if (stage > 0) await perform(new NameReferee(world), JOBS[job].recipe[stage - 1] ?? '');
    this.#stages.set(name, { snapshot: snapshots.take(name, world.fixture), facts: structuredClone(world.facts) });
    return world;
  }
}

async function perform(referee: NameReferee, step: string): Promise<void> {
  referee.fixture.transcript.push(step);
  const operator = new Operator(referee);
  if (isAccident(step)) return await causeAccident(referee.world, step);
  if (isEvent(step)) return causeEvent(referee, step);
  if (/^(retire|rollback) /.test(step)) await operator.perform(step);
  else await operator.type('home', [...step.split(' '), ...(step === 'check' ? [] : ['--yes'])]);
  referee.computers.briefShift = null;
}

async function newWorld(fixture: Fixture, job: JobName): Promise<World> {
  const { keys, dataKey } = fixture.theme;
  const world = new World(fixture, newFacts());
  const { facts, hasKms } = world;
  rmSync(fixture.dir, { recursive: true, force: true });
  fixture.furnish();
  for (const kind of keys) await generateKey(world, 'source', kind, { label: labelOf(kind), id: KEYS[kind].id });
  if (hasKms) await prepareYubiHsm(world);
  else await fixture.asApplication('target', ['keys', 'hsm']);
  const { hasWaves, hasRowStatements }: Job = JOBS[job];
  for (const old of world.oldKeys.slice(0, 1)) {
    if (hasWaves) listKey(world, old, { wave: 'pilot' });
    if (hasRowStatements) stateInRow(world, old);
  }
  if (hasRowStatements) facts.elsewhere = null;
  if (dataKey !== undefined) {
    facts.file = { key: keys.indexOf(dataKey), cell: labelOf(dataKey) };
    writeManifest(world);
    writeListedFile(world);
  }
  facts.trusted = keys.filter((kind) => kind === 'bare-ec').map(labelOf);
  writePapers(world);
  return world;
}

/** The application of the pair uses Yubico's PKCS#11 module, with a label that is too long for the device. */
async function prepareYubiHsm(world: World): Promise<void> {
  const dir = world.fixture.path('source');
  for (const old of world.oldKeys.filter(isPair)) {
    const key = world.onSource(old);
    old.pkcs11Label = 'the key with which the shop signs its releases';
    if (key !== undefined) setPkcs11Label(dir, key, old.pkcs11Label);
  }
  await startAuditLog(dir);
}
