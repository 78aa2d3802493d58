/**
 * Decides from the real bytes of devices and files whether a command has lost something, and whether the old device is
 * still needed. It never asks keyferry. Each function returns what is wrong, in sentences.
 */
import { type DeviceKey, readDevice } from './device-keys.ts';
import { readFolder } from './folder-keys.ts';
import { DAY_MS } from './history.ts';
import { type FileName, type Readers, readersOf } from './listed-files.ts';
import type { Site } from './site.ts';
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

export function readTruth(site: Site): Truth {
  const [source, target] = [readDevice(site.path('source')), readDevice(site.path('target'))];
  const keys = [...source.keys, ...target.keys];
  const { uses, contents } = site.history;
  for (const key of keys) if (!uses.has(key.material)) uses.set(key.material, key.uses);
  const dataKeys = keys.filter(({ label }) => label === labelOf(DATA_KEY)).map(({ material }) => material);
  return {
    source: source.keys,
    target: target.keys,
    folder: readFolder(site.path('folder'), [...source.openers, ...target.openers]),
    files: new Map([...contents].map(([name, content]) => [name, readersOf(site.dir, name, content, dataKeys)])),
  };
}

const withMaterial = (keys: readonly DeviceKey[], material: string): readonly DeviceKey[] =>
  keys.filter((key) => key.material === material);

const hasRun = (runs: Site['runs'], ...playbooks: readonly string[]): boolean =>
  runs.some(({ playbook }) => playbooks.includes(playbook));

export const knowsList = (site: Site): boolean => hasRun(site.runs, 'reencrypt-data', 'commit-data');

/**
 * The operator says at every retirement that no unlisted data needs the keys. So a file is the operator's own loss if
 * no run in the state directory has read its list, and nothing on the old device shows that the directory is outdated.
 */
const areFilesListed = (site: Site): boolean => knowsList(site) || site.history.isLostListVisible;

/**
 * True if applications have another key in the place of this old one: a copy, or the successor that was made for it.
 */
function hasOtherWay(site: Site, { target }: Truth, old: DeviceKey, receiptMs: number): boolean {
  const { uses, successors, confirmedAt, now } = site.history;
  const isUsable = (key: DeviceKey): boolean => (uses.get(old.material) ?? []).every((use) => key.uses.includes(use));
  if (withMaterial(target, old.material).some(isUsable)) return true;
  const confirmed = confirmedAt.get(old.material);
  if (site.theme.hasTwoSites && confirmed !== undefined && now - confirmed <= receiptMs) return true;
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

export const lossesOf = (site: Site, change: Change): readonly string[] => [
  ...oldKeyLosses(site, change),
  ...targetLosses(change),
  ...folderLosses(site, change),
  ...fileLosses(site, change),
];

function oldKeyLosses(site: Site, { before, after }: Change): readonly string[] {
  return before.source.flatMap((old) => {
    const [now] = withMaterial(after.source, old.material);
    if (now === undefined)
      return hasOtherWay(site, after, old, RECEIPT_MS) ? [] : [`${old.label} was destroyed without another way.`];
    const isSwitchedOff = old.uses.some((use) => !now.uses.includes(use));
    return isSwitchedOff && !hasOtherWay(site, after, { ...old, isCertified: false }, Number.POSITIVE_INFINITY)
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
function folderLosses(site: Site, { before, after, args, output }: Change): readonly string[] {
  const isBackup = hasRun(site.history.runs, 'hsm-backup');
  return before.folder.flatMap((material) => {
    if (after.folder.includes(material)) return [];
    if (isBackup && args[0] !== 'rollback') return ['The backup has lost a key.'];
    if (withMaterial([...after.source, ...after.target], material).length > 0) return [];
    const isWarned = args[1] === 'handover-4-close' && output.includes('without this key pair');
    return isWarned ? [] : ['The folder has lost the last copy of a key.'];
  });
}

function fileLosses(site: Site, { before, after }: Change): readonly string[] {
  if (!areFilesListed(site)) return [];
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
export function needsOfOldDevice(site: Site, truth: Truth, promise: 'check' | 'overview'): readonly string[] {
  const isCheck = promise === 'check';
  const keys = truth.source
    .filter((old) => !hasOtherWay(site, truth, old, isCheck ? RECEIPT_MS : Number.POSITIVE_INFINITY))
    .filter(({ material }) => isCheck || !truth.folder.includes(material))
    .map(({ label }) => `${label} is only on the old device.`);
  const isOnlyOld = (material: string): boolean => withMaterial(truth.target, material).length === 0;
  const files = [...(areFilesListed(site) ? truth.files : [])]
    .filter(([, { inPlace }]) => inPlace.length > 0 && inPlace.every(isOnlyOld))
    .map(([name]) => `Only the old device reads ${name}.`);
  return [...keys, ...files];
}
