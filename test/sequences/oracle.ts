/**
 * Decides from the real bytes of devices and files whether a command has lost something, and whether the old device is
 * still needed. It never asks keyferry. Each function returns what is wrong, in sentences.
 */
import { type DeviceKey, readDevice } from './device-keys.ts';
import type { Fixture } from './fixture.ts';
import { readFolder } from './folder-keys.ts';
import { DAY_MS } from './history.ts';
import { type FileName, type Readers, readersOf } from './listed-files.ts';
import { DATA_KEY, labelOf } from './themes.ts';

/** The site of the old device cannot see the target, so it may rely on a true receipt for this long. */
const RECEIPT_MS = 30 * DAY_MS;

export interface Truth {
  readonly source: readonly DeviceKey[];
  readonly target: readonly DeviceKey[];
  /** The material in the folder that a key pair on one of the devices opens. */
  readonly folder: readonly string[];
  readonly files: ReadonlyMap<FileName, Readers>;
}

export function readTruth(fixture: Fixture): Truth {
  const [source, target] = [readDevice(fixture.path('source')), readDevice(fixture.path('target'))];
  const keys = [...source.keys, ...target.keys];
  const { uses, contents } = fixture.history;
  for (const key of source.keys) uses.set(key.material, [...new Set([...(uses.get(key.material) ?? []), ...key.uses])]);
  const dataKeys = keys.filter(({ label }) => label === labelOf(DATA_KEY)).map(({ material }) => material);
  return {
    source: source.keys,
    target: target.keys,
    folder: readFolder(fixture.path('folder'), [...source.openers, ...target.openers]),
    files: new Map([...contents].map(([name, content]) => [name, readersOf(fixture.dir, name, content, dataKeys)])),
  };
}

const withMaterial = (keys: readonly DeviceKey[], material: string): readonly DeviceKey[] =>
  keys.filter((key) => key.material === material);

const hasRun = (runs: Fixture['runs'], ...playbooks: readonly string[]): boolean =>
  runs.some(({ playbook }) => playbooks.includes(playbook));

export const knowsList = (fixture: Fixture): boolean => hasRun(fixture.runs, 'reencrypt-data', 'commit-data');

/**
 * The operator says at every retirement that no unlisted data needs the keys. So a file is the operator's own loss if
 * no run in the state directory has read its list, and nothing on the old device shows that the directory is outdated.
 */
const areFilesListed = (fixture: Fixture): boolean => knowsList(fixture) || fixture.history.isLostListVisible;

/**
 * True if applications have another key in the place of this old one: a copy, or the successor that was made for it.
 */
function hasOtherWay(fixture: Fixture, { target }: Truth, old: DeviceKey, receiptMs: number): boolean {
  const { uses, successors, confirmedAt, now } = fixture.history;
  const isUsable = (key: DeviceKey): boolean => (uses.get(old.material) ?? []).every((use) => key.uses.includes(use));
  if (withMaterial(target, old.material).some(isUsable)) return true;
  const confirmed = confirmedAt.get(old.material);
  if (fixture.theme.hasTwoSites && confirmed !== undefined && now - confirmed <= receiptMs) return true;
  return (successors.get(old.material) ?? [])
    .flatMap((material) => withMaterial(target, material))
    .some((key) => isUsable(key) && (key.isCertified || !old.isCertified));
}

export interface Change {
  readonly before: Truth;
  readonly after: Truth;
  /** The arguments of the command. */
  readonly args: readonly string[];
  /** All that the command has printed. */
  readonly output: string;
}

/** The old keys that the command has destroyed. */
export const destroyedBy = ({ before, after }: Change): readonly DeviceKey[] =>
  before.source.filter(({ material }) => withMaterial(after.source, material).length === 0);

export const lossesOf = (fixture: Fixture, change: Change): readonly string[] => [
  ...oldKeyLosses(fixture, change),
  ...targetLosses(change),
  ...folderLosses(fixture, change),
  ...fileLosses(fixture, change),
];

function oldKeyLosses(fixture: Fixture, { before, after }: Change): readonly string[] {
  return before.source.flatMap((old) => {
    const [now] = withMaterial(after.source, old.material);
    if (now === undefined)
      return hasOtherWay(fixture, after, old, RECEIPT_MS) ? [] : [`${old.label} was destroyed without another way.`];
    const isSwitchedOff = old.uses.some((use) => !now.uses.includes(use));
    return isSwitchedOff && !hasOtherWay(fixture, after, { ...old, isCertified: false }, Number.POSITIVE_INFINITY)
      ? [`${old.label} was switched off without another way.`]
      : [];
  });
}

/** A key on the target may only lose a use that the same material has on the old device, or can get from the folder. */
function targetLosses({ before, after }: Change): readonly string[] {
  return before.target.flatMap(({ label, material, uses }) => {
    const left = withMaterial([...after.source, ...after.target], material);
    if (after.folder.includes(material)) return [];
    if (left.length === 0) return [`The last copy of ${label} was deleted from the target.`];
    const lost = uses.filter((use) => !left.some((key) => key.uses.includes(use)));
    return lost.length === 0 ? [] : [`No copy of ${label} can ${lost.join(' or ')} any more.`];
  });
}

/**
 * A backup keeps every key, except that a rollback may take back a file whose key is on a device. The operator may
 * close a handover too early, but only after a warning about the keys that have not arrived.
 */
function folderLosses(fixture: Fixture, { before, after, args, output }: Change): readonly string[] {
  const isBackup = hasRun(fixture.history.runs, 'hsm-backup');
  return before.folder.flatMap((material) => {
    if (after.folder.includes(material)) return [];
    if (isBackup && args[0] !== 'rollback') return ['The backup has lost a key.'];
    if (withMaterial([...after.source, ...after.target], material).length > 0) return [];
    const isWarned = args[1] === 'handover-4-close' && output.includes('without this key pair');
    return isWarned ? [] : ['The folder has lost the last copy of a key.'];
  });
}

function fileLosses(fixture: Fixture, { before, after }: Change): readonly string[] {
  if (!areFilesListed(fixture)) return [];
  return [...before.files].flatMap(([name, { inPlace, anyVersion }]) => {
    const now = after.files.get(name);
    if (anyVersion.length > 0 && now?.anyVersion.length === 0) return [`No key reads any version of ${name} any more.`];
    return inPlace.length > 0 && now?.inPlace.length === 0
      ? [`No manifest and key read ${name} in its place any more.`]
      : [];
  });
}

/**
 * Says why the old device is still needed. `check` promises that it can go. The overview promises less: a backup and an
 * old receipt are no reason for attention.
 */
export function needsOfOldDevice(fixture: Fixture, truth: Truth, promise: 'check' | 'overview'): readonly string[] {
  const isCheck = promise === 'check';
  const keys = truth.source
    .filter((old) => !hasOtherWay(fixture, truth, old, isCheck ? RECEIPT_MS : Number.POSITIVE_INFINITY))
    .filter(({ material }) => isCheck || !truth.folder.includes(material))
    .map(({ label }) => `${label} is only on the old device.`);
  const isOnlyOld = (material: string): boolean => withMaterial(truth.target, material).length === 0;
  const files = [...(areFilesListed(fixture) ? truth.files : [])]
    .filter(([, { inPlace }]) => inPlace.length > 0 && inPlace.every(isOnlyOld))
    .map(([name]) => `Only the old device reads ${name}.`);
  return [...keys, ...files];
}
