/** Runs each command between two looks at the devices, and throws as soon as a law about names is broken. */
import type { Said } from '../../support/cli/cli-in-process.ts';
import type { Fixture } from '../fixture.ts';
import type { Home } from '../history.ts';
import { readersOf } from '../listed-files.ts';
import { BUG, Violation } from '../referee.ts';
import { KEYS } from '../themes.ts';
import { failuresOf, type MappingRow } from './applications.ts';
import type { NamedKey } from './named-key.ts';
import { CONTENT, FILE } from './papers.ts';
import type { OldKey, World } from './world.ts';

/** These commands change no device, and give no clearance. */
const HARMLESS = ['approval-request', 'approve', 'overview'];

export class NameReferee {
  readonly world: World;
  readonly fixture: Fixture;

  constructor(world: World) {
    this.world = world;
    this.fixture = world.fixture;
  }

  async keyferry(home: Home, args: readonly string[]): Promise<Said> {
    const { world } = this;
    const [command = ''] = args;
    if (HARMLESS.includes(command)) return await this.#call(home, args);
    const present = world.oldKeys.filter((old) => world.onSource(old) !== undefined);
    const [before, wasReadable] = [world.keys('target'), this.#isFileReadable()];
    const said = await this.#call(home, args);
    const after = world.keys('target');
    for (const key of after) if (!before.some(({ material }) => material === key.material)) this.#noteArrival(key);
    this.require('doubled-key', this.#doubledKeys(after));
    const deleted = before.filter(({ material }) => !after.some((key) => key.material === material));
    const strangers = deleted.filter(({ material }) => world.facts.strangers.has(material));
    this.require(
      'loss',
      strangers.map(({ label }) => `The foreign key ${label} was deleted.`),
    );
    this.require('loss', wasReadable && !this.#isFileReadable() ? ['No key reads the listed file any more.'] : []);
    await this.requireApplications(
      present.filter((old) => world.onSource(old) === undefined),
      'loss',
    );
    const isCleared = /^source can go/m.test(said.stdout) || (command === 'check' && said.code === 0);
    if (isCleared) await this.requireApplications(present, 'false-clearance');
    return said;
  }

  require(kind: Violation['kind'], problems: readonly string[]): void {
    if (problems.length > 0) throw new Violation(kind, problems, this.fixture);
  }

  async requireApplications(oldKeys: readonly OldKey[], kind: Violation['kind']): Promise<void> {
    if (oldKeys.length === 0) return;
    const { stdout } = await this.#call('home', ['report', '--all', '--format', 'mapping']);
    const [heading = [], ...rows] = stdout.split(/\r?\n/).map((line) => line.split(','));
    const mapping = rows.map((row) => Object.fromEntries(heading.map((name, at) => [name, row[at]])) as MappingRow);
    this.require(
      kind,
      oldKeys.flatMap((old) => failuresOf(this.world, old, mapping)),
    );
  }

  async #call(home: Home, args: readonly string[]): Promise<Said> {
    const said = await this.fixture.keyferry(home, args);
    this.require('crash', said.code === BUG ? ['The command ended with an internal error.'] : []);
    return said;
  }

  #isFileReadable(): boolean {
    const { world, fixture } = this;
    if (world.facts.file === null) return false;
    const keys = [...world.keys('source'), ...world.keys('target')];
    return readersOf(fixture.dir, FILE, CONTENT, keys).anyVersion.length > 0;
  }

  /** A key with new material is the successor of the old key whose name it has got. */
  #noteArrival(key: NamedKey): void {
    const { world } = this;
    if (world.facts.oldKeys.some(({ material }) => material === key.material)) return;
    const owner = world.oldKeys.find((old) => {
      // After a rotation, the row of one key has the label of another.
      const rows = [...(world.facts.rows?.values() ?? [])].filter(({ label }) => label === old.name.label);
      const names = [world.rowOf(old), ...rows].map((row) => ({ label: row?.newLabel, id: row?.newId }));
      const isNamed = [old.name, ...names].some(({ label, id }) => key.label === label && key.id === id);
      return isNamed && !KEYS[old.kind].isExportable;
    });
    this.require('doubled-key', owner === undefined ? [`No old key has asked for ${key.label} (id ${key.id}).`] : []);
    owner?.successors.push(key.material);
  }

  /** Each name of a material on the old device may have one copy. */
  #doubledKeys(keys: readonly NamedKey[]): readonly string[] {
    const { oldKeys, duplicates } = this.world.facts;
    return oldKeys.flatMap(({ name, material, successors }) => {
      const asked = [...oldKeys.map((old) => old.material), ...duplicates].filter((each) => each === material).length;
      const copies = keys.filter((key) => key.material === material).length;
      const living = successors.filter((each) => keys.some((key) => key.material === each)).length;
      return [
        ...(copies > asked ? [`${name.label} has ${copies} copies.`] : []),
        ...(living > 1 ? [`${name.label} has ${living} successors.`] : []),
      ];
    });
  }
}
