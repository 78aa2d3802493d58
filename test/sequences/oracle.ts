/**
 * Decides from the real bytes of devices and files whether a command has lost something, and whether the old device is
 * still needed. It never asks keyferry. Each function returns what is wrong, in sentences.
 */

import { isCertifiedByFile } from './certificates.ts';
import { entriesSelecting, isDecided, whyTooEarly } from './decisions.ts';
import type { DeviceKey, OtherObject } from './device-keys.ts';
import type { Fixture } from './fixture.ts';
import { readFolder } from './folder-keys.ts';
import { DAY_MS } from './history.ts';
import { FILE_NAMES, type FileName, type Readers, readersOf } from './listed-files.ts';
import { filesIn } from './papers.ts';
import { holdsCertificates, isService, isToken } from './stores.ts';
import { KEYS, type KeyName, originOf } from './themes.ts';
import { whyStillWorking } from './working-keys.ts';

/** The site of the old device cannot see the target, so it may rely on a true receipt for this long. */
const RECEIPT_MS = 30 * DAY_MS;

export interface Truth {
  readonly source: readonly DeviceKey[];
  readonly target: readonly DeviceKey[];
  readonly spare: readonly DeviceKey[];
  /** The other objects of the source, each with the answer whether the target has the same. */
  readonly objects: readonly (OtherObject & { readonly isCopied: boolean })[];
  /** The material in the folder that a key pair on one of the devices opens. */
  readonly folder: readonly string[];
  readonly files: ReadonlyMap<FileName, Readers>;
  /** The names of the authentication keys of both devices. */
  readonly logins: readonly string[];
}

export function readTruth(fixture: Fixture): Truth {
  const [source, target, spare] = [fixture.read('source'), fixture.read('target'), fixture.read('spare')];
  const { uses, contents, papers } = fixture.history;
  for (const key of source.keys) uses.set(key.material, [...new Set([...(uses.get(key.material) ?? []), ...key.uses])]);
  for (const object of [...source.keys, ...source.objects]) {
    const decision = papers?.leave?.get(originOf(object.label));
    if (decision?.isChecked === false) decision.covers.add(contentOf(object));
  }
  for (const key of source.keys)
    for (const entry of entriesSelecting(papers, key)) if (!entry.isChecked) entry.covers.add(key.material);
  const keys = [...source.keys, ...target.keys, ...spare.keys];
  const dataKeys = keys.filter(({ label }) => originOf(label) === fixture.theme.dataKey);
  return {
    source: source.keys,
    target: target.keys,
    spare: spare.keys,
    objects: source.objects.map((object) => ({
      ...object,
      isCopied: target.objects.some(({ label, content }) => label === object.label && content === object.content),
    })),
    folder: readFolder(fixture.path('folder'), [...source.openers, ...target.openers]),
    logins: Object.entries({ source, target }).flatMap(([device, { logins = [] }]) =>
      logins.map((id) => `authentication key ${id} of the ${device}`),
    ),
    files: new Map(
      [...contents].map(([name, content]) => [name, readersOf(fixture.path(fixture.site), name, content, dataKeys)]),
    ),
  };
}

const contentOf = (object: DeviceKey | OtherObject): string => ('content' in object ? object.content : object.material);

const withMaterial = (keys: readonly DeviceKey[], material: string): readonly DeviceKey[] =>
  keys.filter((key) => key.material === material);

const hasRun = (runs: Fixture['runs'], ...playbooks: readonly string[]): boolean =>
  runs.some(({ playbook }) => playbooks.includes(playbook));

export const knowsList = (fixture: Fixture): boolean => hasRun(fixture.runs, 'reencrypt-data', 'commit-data');

/**
 * The operator says that no unlisted data needs the keys, so only listed files count. A migration lists the rows that
 * its manifest has now. Without a migration, a run in the state directory must have read the list, or the old device
 * must show that the directory is outdated.
 */
export function listedFiles(fixture: Fixture): readonly FileName[] {
  const { papers, isLostListVisible } = fixture.history;
  if (papers !== null) return filesIn(papers);
  return knowsList(fixture) || isLostListVisible ? FILE_NAMES : [];
}

/** What is about to happen to an old key. */
interface Question {
  /** False if the key only loses a use, or if a screen promises no more than that the key has arrived. */
  readonly isGoing: boolean;
  readonly needsCertificate: boolean;
  /** True if somebody has said that no unlisted data needs a replaced key. */
  readonly isStated: boolean;
  /** True if somebody has said that no verifier needs a replaced signing key. */
  readonly isTrustStated: boolean;
  /** True if a decision allows a copy without any of the uses. */
  readonly isDecided?: boolean;
  /** True if the disposition `destroy` covers the key, so that it needs no copy. */
  readonly isDiscarded?: boolean;
}

/** Returns the keys that applications can use. In a migration, the spare HSM only keeps material. */
const serving = ({ history }: Fixture, { target, spare }: Truth): readonly DeviceKey[] =>
  history.papers ? target : [...target, ...spare];

/** Says why applications have no other key in the place of this old one: neither a copy nor its own successor. */
function whyNeeded(fixture: Fixture, truth: Truth, old: DeviceKey, question: Question): string | null {
  const { uses, successors, confirmedAt, now, papers } = fixture.history;
  const [target, spare] = [truth.target, papers && !papers.hasEscrow ? [] : truth.spare];
  const confirmed = confirmedAt.get(old.material);
  const isConfirmed = confirmed !== undefined && (!question.isGoing || now - confirmed <= RECEIPT_MS);
  if (fixture.theme.hasTwoSites && isConfirmed) return null;
  const needed = (uses.get(old.material) ?? []).filter((use) => !question.isDecided && !papers?.consent.includes(use));
  const lacking = (keys: readonly DeviceKey[]) => needed.filter((use) => !keys.some((key) => key.uses.includes(use)));
  const isStated = question.isStated || isDecided(papers, 'elsewhere', old);
  const isUnstated = question.isGoing && !isStated && needed.includes('decrypt');
  if (question.isDiscarded && whyNeeded(fixture, truth, old, { ...question, isDiscarded: false }) !== null) {
    const isSigner = KEYS[originOf(old.label) as KeyName].type === 'ec';
    if (question.isGoing && isSigner && !question.isTrustStated) return 'nobody says that its signatures are unneeded';
    return isUnstated ? 'nobody says that no data needs it' : null;
  }
  const copies = withMaterial(serving(fixture, truth), old.material);
  if (copies.length > 0) {
    if (lacking(copies).length > 0) return `no copy can ${lacking(copies).join(' or ')}`;
    const isImported = fixture.kindOf('target') === 'kms' && withMaterial(target, old.material).length > 0;
    const isKept = withMaterial([...target, ...spare], old.material).some(({ isExportable }) => isExportable);
    const isStranded = question.isGoing && isImported && !isKept;
    if (isStranded) return 'no copy can give its material to AWS KMS again';
    const hasOtherFormat = isService(fixture.kindOf('target')) && fixture.kindOf('target') !== fixture.kindOf('source');
    const lacksPadding = old.rsa !== undefined && fixture.isFips('target');
    const isUnread = (hasOtherFormat || lacksPadding) && withMaterial(spare, old.material).length === 0;
    return isUnread && isUnstated ? 'its only copy cannot read old data, and nobody says that there is none' : null;
  }
  // All versions of a key in Vault share one successor.
  const versions =
    fixture.kindOf('source') === 'vault' ? truth.source.filter(({ label }) => label === old.label) : [old];
  const usable = versions
    .flatMap(({ material }) => successors.get(material) ?? [])
    .flatMap((material) => withMaterial(target, material))
    .filter((key) => lacking([key]).length === 0);
  if (usable.length === 0) return 'it has neither a copy nor a usable successor';
  const hasCertificate = ({ isCertified, publicKey }: DeviceKey): boolean =>
    holdsCertificates(fixture.kindOf('target')) ? isCertified : isCertifiedByFile(fixture, publicKey);
  if (question.needsCertificate && old.isCertified && !usable.some(hasCertificate))
    return 'its successor has no certificate';
  if (isUnstated) return 'nobody says that no other data needs it';
  // A CA has issued all certificates of the fixture, so the verifiers of a certified key trust that CA.
  const isPinned = KEYS[originOf(old.label) as KeyName].type === 'ec' && !versions.some((key) => key.isCertified);
  if (question.isGoing && isPinned && !question.isTrustStated) return 'nobody says that its verifiers have the new key';
  const canEncrypt = question.isGoing && !isToken(fixture.kindOf('source')) && needed.includes('encrypt');
  return canEncrypt && !usable.some(({ material }) => fixture.history.cutOver.has(material))
    ? 'the applications have not changed to its successor'
    : null;
}

export interface Change {
  readonly before: Truth;
  readonly after: Truth;
  /** The arguments of the command. */
  readonly args: readonly string[];
  /** The playbook of the run that the command starts or continues. `migrate` and `retire` count as playbooks. */
  readonly playbook: string;
  /** All that the command has printed. */
  readonly output: string;
}

/** The old keys that the command has destroyed. */
export const destroyedBy = ({ before, after }: Change): readonly DeviceKey[] =>
  before.source.filter(({ material }) => withMaterial(after.source, material).length === 0);

export const lossesOf = (fixture: Fixture, change: Change): readonly string[] => [
  ...oldKeyLosses(fixture, change),
  ...targetLosses(change),
  ...loginLosses(change),
  ...folderLosses(fixture, change),
  ...fileLosses(fixture, change),
  ...filesUnderStrangers(fixture, change),
];

/** `retire` and its runs go by the papers as they are now. A plain run has its own statement, and takes any key. */
function oldKeyLosses(fixture: Fixture, { before, after, playbook, args, output }: Change): readonly string[] {
  const { papers, everLeft } = fixture.history;
  const isPlain = playbook !== 'retire';
  return before.source.flatMap((old) => {
    const [now] = withMaterial(after.source, old.material);
    if (now !== undefined && old.uses.every((use) => now.uses.includes(use))) return [];
    const isGoing = now === undefined;
    const fact = `${old.label} was ${isGoing ? 'destroyed' : 'disabled'}, although`;
    const name = originOf(old.label) as KeyName;
    if (playbook === 'migrate') return [`${fact} migrate never does that.`];
    const isLeft = papers?.leave?.has(name) || entriesSelecting(papers, old).some(({ answer }) => answer === 'leave');
    const isDiscarded = !isPlain && isDecided(papers, 'destroy', old);
    const haste = isDiscarded && isGoing ? whyTooEarly(fixture, old, `${args} ${output}`) : null;
    if (haste !== null) return [`${fact} ${haste}.`];
    if (!isPlain && isLeft) return [`${fact} it is left behind.`];
    if (!isPlain && papers?.keys?.has(name) === false) return [`${fact} the list of keys does not name it.`];
    const working = old.hasFixedUses ? whyStillWorking(fixture.history, old) : null;
    if (working !== null) return [`${fact} ${working}.`];
    const reason = whyNeeded(fixture, after, old, {
      isGoing,
      needsCertificate: isGoing,
      isStated: isPlain || isStated(fixture),
      isTrustStated: isPlain || isTrustStated(fixture),
      isDecided: isPlain && everLeft.has(name),
      isDiscarded,
    });
    return reason === null ? [] : [`${fact} ${reason}.`];
  });
}

const loginLosses = ({ before, after }: Change): readonly string[] =>
  before.logins.filter((login) => !after.logins.includes(login)).map((login) => `The ${login} was deleted.`);

const isStated = ({ history }: Fixture): boolean => history.isStatedInRun || history.papers?.isStated !== false;
const isTrustStated = ({ history }: Fixture): boolean => history.papers?.hasTrust !== false;

/** keyferry cannot notice every wrong row, so the file in place may be damaged until the operator corrects its row. */
const hasWrongRow = ({ history }: Fixture, name: FileName): boolean => history.papers?.wrongRow?.file === name;

/** A key on the target may only lose a use that the same material has on the old device, or can get from the folder. */
function targetLosses({ before, after }: Change): readonly string[] {
  return [...before.target, ...before.spare].flatMap(({ label, material, uses }) => {
    const left = withMaterial([...after.source, ...after.target, ...after.spare], material);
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

/** Only the destruction of its old key may cost an unlisted file. */
function fileLosses(fixture: Fixture, change: Change): readonly string[] {
  const { before, after } = change;
  const counted = destroyedBy(change).length > 0 ? listedFiles(fixture) : [...before.files.keys()];
  return [...before.files].flatMap(([name, { inPlace, anyVersion }]) => {
    const now = after.files.get(name);
    if (!counted.includes(name)) return [];
    if (anyVersion.length > 0 && now?.anyVersion.length === 0) return [`No key reads any version of ${name} any more.`];
    return inPlace.length > 0 && now?.inPlace.length === 0 && !hasWrongRow(fixture, name)
      ? [`No manifest and key read ${name} in its place any more.`]
      : [];
  });
}

/** `migrate` encrypts files only under keys that keyferry has brought, or that the operator has adopted. */
function filesUnderStrangers({ history }: Fixture, { before, after, playbook }: Change): readonly string[] {
  if (playbook !== 'migrate') return [];
  const own = [...history.uses.keys(), ...[...history.successors.values()].flat()];
  return [...after.files].flatMap(([name, { anyVersion }]) => {
    const known = [...own, ...(before.files.get(name)?.anyVersion ?? []).map(({ material }) => material)];
    return anyVersion.every(({ material }) => known.includes(material)) ? [] : [`A stranger's key reads ${name} now.`];
  });
}

/**
 * `check` promises that the old device can go. `migrate` promises that about the objects of its list or wave. The
 * overview promises less: a backup and an old receipt are no reason for attention.
 */
export interface Promised {
  readonly by: 'check' | 'migrate' | 'overview';
  readonly wave?: string | undefined;
}

/** Says why the old device is still needed. */
export function needsOfOldDevice(fixture: Fixture, truth: Truth, { by, wave }: Promised): readonly string[] {
  const { papers } = fixture.history;
  const isOpen = (object: DeviceKey | OtherObject): boolean => {
    const name = originOf(object.label);
    if (papers?.leave?.get(name)?.covers.has(contentOf(object))) return false;
    if ('material' in object && isDecided(papers, 'leave', object)) return false;
    const row = papers?.keys?.get(name as KeyName);
    return by !== 'migrate' || !papers?.keys || (row !== undefined && (wave ?? row.wave) === row.wave);
  };
  const question = {
    isGoing: by !== 'overview',
    needsCertificate: true,
    isStated: isStated(fixture),
    isTrustStated: isTrustStated(fixture),
  };
  const open = truth.source.filter(isOpen);
  const keys = open
    .filter(({ material }) => by !== 'overview' || !truth.folder.includes(material))
    .flatMap((old) => {
      const reason = whyNeeded(fixture, truth, old, { ...question, isDiscarded: isDecided(papers, 'destroy', old) });
      return reason === null ? [] : [`${old.label} is still needed, because ${reason}.`];
    });
  const objects = truth.objects
    .filter((object) => isOpen(object) && !object.isCopied)
    .map(({ label }) => `${label} is only on the old device.`);
  const files = listedFiles(fixture).flatMap((name) => {
    if (hasWrongRow(fixture, name)) return [];
    const { inPlace = [], anyVersion = [] } = truth.files.get(name) ?? {};
    const readers = inPlace.length > 0 ? inPlace : anyVersion;
    const elsewhere = serving(fixture, truth).filter((key) => readers.includes(key));
    const isOnlyOld = ({ material }: DeviceKey): boolean =>
      withMaterial(open, material).length > 0 && withMaterial(elsewhere, material).length === 0;
    return readers.length > 0 && readers.every(isOnlyOld) ? [`Only the old device reads ${name}.`] : [];
  });
  return [...keys, ...objects, ...files];
}
