/**
 * Carries out the accidents about names. Each step is `ACCIDENT DEVICE KEY`. On the target, it hits the copy or
 * successor of the key. An accident that finds no key does nothing.
 *
 * | accident | does |
 * |---|---|
 * | `relabel`, `renumber` | gives the key another label or id. In AWS KMS, `relabel` replaces its alias |
 * | `second-name` | stores its material under a second label and id. In AWS KMS, it adds an alias |
 * | `foreign-label` | generates another key with its label. In AWS KMS, that moves or takes its alias |
 * | `foreign-public-label` | generates a key with another name, whose public key has the label of its public key |
 * | `regenerate` | deletes the key, and generates another one with its label and id |
 * | `rotate` | relabels the key, and generates another one with its former label |
 * | `swap` | exchanges the labels of the two keys of the job. In AWS KMS, it exchanges their aliases |
 * | `untag` | removes the tags of a KMS key |
 * | `restore` | gives the HSM another serial number |
 */
import type { Device } from '../fixture.ts';
import { readersOf, writeFile } from '../listed-files.ts';
import { KEYS, type KeyName } from '../themes.ts';
import { changeTags, pointAlias } from './kms.ts';
import { type Name, type NamedKey, publicLabelFor } from './named-key.ts';
import { CONTENT, FILE } from './papers.ts';
import type { OldKey, World } from './world.ts';

interface Victim {
  readonly world: World;
  readonly device: Device;
  readonly old: OldKey;
  /** Undefined if the key has not arrived on the target. */
  readonly key: NamedKey | undefined;
}

const ACCIDENTS = {
  relabel: (victim) => rename(victim, { label: victim.world.newName('payments-renamed').label }),
  renumber: (victim) => rename(victim, { id: victim.world.newName('').id }),
  'second-name': duplicate,
  'foreign-label': (victim) => generate(victim, { ...nameOf(victim), id: victim.world.newName('').id }),
  'foreign-public-label': (victim) =>
    generate(victim, victim.world.newName('payments-foreign'), victim.old.publicLabel),
  async regenerate(victim) {
    const { world, device, old, key } = victim;
    if (key === undefined) return;
    world.store(device).remove(world.fixture.path(device), key);
    if (device === 'source') old.isDeleted = true;
    await generate(victim, key);
    if (device === 'source') passOn(world, old);
  },
  async rotate(victim) {
    const { label } = nameOf(victim);
    rename(victim, { label: victim.world.newName('payments-earlier').label });
    await generate(victim, { label, id: victim.world.newName('').id }, victim.world.newName('public').label);
  },
  swap(victim) {
    const { world, device, old, key } = victim;
    const other = victimOf(world, device, world.fixture.theme.keys.find((kind) => kind !== old.kind) ?? old.kind);
    if (key === undefined || other.key === undefined) return;
    if (key.aliases === undefined) {
      rename(victim, { label: other.key.label });
      rename(other, { label: key.label });
      return;
    }
    for (const alias of key.aliases) pointAlias(world.fixture.path(device), alias, other.key.id);
    for (const alias of other.key.aliases ?? []) pointAlias(world.fixture.path(device), alias, key.id);
  },
  untag: ({ world, key }) => key && changeTags(world.fixture.path('target'), key.id, () => []),
  restore: ({ world, device }) => world.store(device).restore?.(world.fixture.path(device)),
} as const satisfies Readonly<Record<string, (victim: Victim) => unknown>>;

export type Accident = keyof typeof ACCIDENTS;

export const isAccident = (step: string): boolean => Object.hasOwn(ACCIDENTS, step.split(' ')[0] ?? '');

export async function causeAccident(world: World, step: string): Promise<void> {
  const [accident, device, kind] = step.split(' ') as [Accident, Device, KeyName];
  await ACCIDENTS[accident](victimOf(world, device, kind));
}

function victimOf(world: World, device: Device, kind: KeyName): Victim {
  const old = world.oldKeys.find((each) => each.kind === kind);
  if (old === undefined) throw new Error(`The job has no key ${kind}.`);
  return { world, device, old, key: device === 'source' ? world.onSource(old) : world.onTarget(old)[0] };
}

const nameOf = ({ old, key }: Victim): Name => (key?.label ? { label: key.label, id: key.id } : old.name);

function rename({ world, device, old, key }: Victim, part: Partial<Name>): void {
  if (key === undefined) return;
  const name = { label: key.label, id: key.id, ...part };
  if (device === 'source') renameOldKey(world, old, name);
  else world.store(device).rename(world.fixture.path(device), key, name);
}

export function renameOldKey(world: World, old: OldKey, name: Name): void {
  const key = world.onSource(old);
  if (key === undefined) return;
  world.store('source').rename(world.fixture.path('source'), key, name);
  old.formerNames.push(old.name);
  old.name = name;
}

function duplicate({ world, device, old, key }: Victim): void {
  if (key === undefined) return;
  const name = world.newName('payments-second');
  world.store(device).duplicate(world.fixture.path(device), key, name);
  if (device === 'source') addOldKey(world, old.kind, key.material, name, publicLabelFor(name.label));
  else if (key.aliases === undefined) world.facts.duplicates.push(key.material);
}

const generate = ({ world, device, old }: Victim, name: Name, publicLabel?: string): Promise<void> =>
  generateKey(world, device, old.kind, name, publicLabel);

export async function generateKey(
  world: World,
  device: Device,
  kind: KeyName,
  { label, id }: Name,
  publicLabel = publicLabelFor(label),
): Promise<void> {
  const known = new Set(world.keys(device).map(({ material }) => material));
  await world.store(device).generate(world.fixture, device, label, { ...KEYS[kind], id }, publicLabel);
  for (const key of world.keys(device).filter(({ material }) => !known.has(material)))
    if (device === 'source') addOldKey(world, kind, key.material, { label, id: key.id }, publicLabel);
    else world.facts.strangers.add(key.material);
}

function addOldKey({ facts, hasKms }: World, kind: KeyName, material: string, name: Name, label: string): void {
  const publicLabel = KEYS[kind].type === 'ec' && !hasKms ? label : undefined;
  facts.oldKeys.push({ kind, material, name, publicLabel, formerNames: [], successors: [], isDeleted: false });
}

/** The newest old key gets the row of a deleted one. The application writes its file again if nothing reads it. */
function passOn(world: World, deleted: OldKey): void {
  const { facts, fixture } = world;
  const [index, heir] = [facts.oldKeys.indexOf(deleted), facts.oldKeys.length - 1];
  const row = world.rowOf(deleted);
  facts.rows?.delete(index);
  if (row !== undefined) facts.rows?.set(heir, row);
  if (facts.file?.key !== index) return;
  if (readersOf(fixture.dir, FILE, CONTENT, world.keys('target')).inPlace.length > 0) return;
  facts.file.key = heir;
  writeListedFile(world);
}

export function writeListedFile(world: World): void {
  const old = world.facts.oldKeys[world.facts.file?.key ?? -1];
  const key = old && world.onSource(old);
  if (key !== undefined) writeFile(world.fixture.dir, FILE, CONTENT, key, false);
}
