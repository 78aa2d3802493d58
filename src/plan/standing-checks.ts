/**
 * Says what speaks against replacing, retiring or destroying a key, from what all runs know about it and from what is
 * on the devices and disks now. A key with the right name is no proof: it may have other material than the successor
 * that files were encrypted with.
 */
import type { BoundDevice } from '../adapters/adapter.ts';
import type { RetirementVerdict } from '../adapters/files/connection.ts';
import { isFile, readRecord, resultPath, stateOf, statIfThere } from '../adapters/files/reencrypted-file.ts';
import { whyUnreadable } from '../adapters/files/result-proof.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { type Fingerprint, type FingerprintMethod, sameFingerprint } from '../keys/fingerprint.ts';
import { type KeyRecord, type Locator, USAGE_ATTRIBUTES } from '../keys/key-record.ts';
import type { Step } from '../playbook/model.ts';
import type { ArrivedKey, KeyStandings } from './key-standings.ts';
import { deletesSource } from './routes.ts';

type Devices = ReadonlyMap<string, BoundDevice>;

export interface StandingContext {
  readonly standings: KeyStandings;
  readonly devices: Devices;
}

/** True if the answer of `objection` for this step depends on other runs. */
export const needsStandings = (step: Step): boolean =>
  ['replace', 'retire'].includes(step.spec.role?.kind ?? '') || deletesSource(step) || step.spec.asksRuns === true;

/**
 * Returns null if nothing speaks against the step, or else the end of a sentence about the key. A successor is not
 * generated again while files lie under the lost one, and the old key stays as it is. No key is destroyed while a
 * listed file still needs it. No key is retired while a key service may need its material again, unless another device
 * of the plan has the same key.
 */
export async function objection(step: Step, key: Locator, context: StandingContext): Promise<string | null> {
  const { standings, devices } = context;
  const successor = standings.successorOf(key);
  const isReplacing = step.spec.role?.kind === 'replace';
  const loss = successor === undefined ? null : await lossOf(successor, devices);
  const files = loss === null ? [] : await unreadableFiles(key, context);
  if (files.length > 0) return `${loss}, and ${filesInWords(files)} encrypted with it; ${remedy(files, standings)}`;
  if (isReplacing) return null;
  return (await serviceNeedOf(key, context)) ?? (deletesSource(step) ? await needOf(key, context) : null);
}

async function serviceNeedOf(key: Locator, { standings, devices }: StandingContext): Promise<string | null> {
  const copy = standings.serviceCopyOf(key);
  if (copy === undefined) return null;
  const backup = standings.backupOf(key);
  if (backup !== undefined && (await fingerprintInPlace(backup, devices)) !== null) return null;
  if (await isConfirmed(key, devices)) return null;
  const { run, service } = copy;
  return (
    `${service} got its material in run ${run}, and may need it again: after a loss or an expiry, the key on ${service} works only when the same material is ` +
    'imported again; copy this key to the target of the plan first, for example with hsm-to-hsm'
  );
}

/** Returns null unless the key is on a device of the plan, with the material that it had when it arrived. */
async function fingerprintInPlace(copy: ArrivedKey, devices: Devices): Promise<Fingerprint | null> {
  const holder = holderOf(copy, devices);
  if (holder === undefined) return null;
  try {
    const current = await fingerprintNow(copy, holder);
    return sameFingerprint(current, copy.locator.fingerprint) ? current : null;
  } catch (error) {
    if (error instanceof KeyferryError && ['key-ambiguous', 'key-not-found'].includes(error.code)) return null;
    throw error;
  }
}

/** Returns the files that were encrypted again and that no key on the devices can read now. */
async function unreadableFiles(key: Locator, { standings, devices }: StandingContext): Promise<readonly string[]> {
  const files: string[] = [];
  for (const path of standings.filesOf(key))
    if (readRecord(path) !== null && (await whyUnreadable(path, devices)) !== null) files.push(path);
  return files;
}

const filesInWords = (files: readonly string[]): string =>
  files.length === 1 ? `${files[0]} is` : `${files.length} files are (the first: ${files[0]})`;

function remedy(files: readonly string[], standings: KeyStandings): string {
  const runs = standings.writersOf(files).map((run) => `keyferry rollback ${run}`);
  const otherwise = runs.length === 0 ? '' : `; if there is none, take the results back with: ${runs.join(', then ')}`;
  return `restore that key from a backup of its device${otherwise}`;
}

const holderOf = ({ locator }: ArrivedKey, devices: Devices): BoundDevice | undefined =>
  [...devices.values()].find(({ description }) => description.serial === locator.serial);

/** Reads the fingerprint that the key has now, with the method and salt of the run that created it. */
async function fingerprintNow(
  { locator, salt }: ArrivedKey,
  { device, role }: BoundDevice,
): Promise<Fingerprint | null> {
  const key = { kind: 'key', device: role, locator } as const;
  const methods = locator.fingerprint === null ? null : [locator.fingerprint.method];
  const fingerprint = methods && device.fingerprint({ key, salt: new Uint8Array(Buffer.from(salt, 'hex')), methods });
  // The device needs the salt of that call to find the key among namesakes. Only `read` proves that the key exists.
  await fingerprint?.catch(() => undefined);
  await device.read(key, { kcv: false });
  return await fingerprint;
}

export const isOtherKcv = (a: string | null, b: string | null): boolean => a !== null && b !== null && a !== b;

export interface EarlierCopy {
  /** Why the key need not move. */
  readonly reason: string;
  readonly method: FingerprintMethod;
}

/**
 * Finds the copy of a key that has no fingerprint, for example because it was retired and has no use left. Then the
 * fingerprint from the run that moved the key counts, and the key on the target must still have it. Returns null if
 * there is no such copy.
 */
export async function earlierCopy(
  key: KeyRecord,
  { standings, devices }: StandingContext,
): Promise<EarlierCopy | null> {
  const copy = key.locator.fingerprint === null ? standings.copyOf(key.locator) : undefined;
  const holder = copy === undefined ? undefined : holderOf(copy, devices);
  if (copy === undefined || holder === undefined || isOtherKcv(copy.oldKcv, key.kcv)) return null;
  const current = await fingerprintInPlace(copy, devices);
  if (current === null) return null;
  return { reason: `already on ${holder.settings.name}: run ${copy.run} moved it there`, method: current.method };
}

/** Returns null if the successor is on its device, or if its device does not take part in this run. */
async function lossOf(successor: ArrivedKey, devices: Devices): Promise<string | null> {
  const bound = holderOf(successor, devices);
  if (bound === undefined) return null;
  const { settings } = bound;
  const { locator, run } = successor;
  const { fingerprint } = locator;
  try {
    const current = await fingerprintNow(successor, bound);
    if (fingerprint === null) return null;
    if (current === null || sameFingerprint(current, fingerprint)) return null;
    return `the key with its name on ${settings.name} is not the successor from run ${run}`;
  } catch (error) {
    // Two runs may both have created a successor. Then the run reports the copies, and neither is lost.
    if (error instanceof KeyferryError && error.code === 'key-ambiguous') return null;
    if (error instanceof KeyferryError && error.code === 'key-not-found')
      return `its successor from run ${run} no longer exists on ${settings.name}`;
    throw error;
  }
}

/** True if another place has confirmed that it has the same key. */
async function isConfirmed(locator: Locator, devices: Devices): Promise<boolean> {
  for (const { role, device } of devices.values())
    if ((await device.confirmedAt?.({ kind: 'key', device: role, locator })) ?? null) return true;
  return false;
}

/** Looks for a listed file that only the old key can read. The same key on the target can read everything. */
async function needOf(key: Locator, { standings, devices }: StandingContext): Promise<string | null> {
  if (standings.isMoved(key) || (await isConfirmed(key, devices))) return null;
  for (const path of standings.filesOf(key)) {
    const reason = await whyNeeded(path, devices);
    if (reason !== null) return `${path} still needs it: ${reason}`;
  }
  return null;
}

/** Returns null if the new key that is on its device now can read the file. */
async function whyNeeded(path: string, devices: Devices): Promise<string | null> {
  const { state, record } = await stateOf(path);
  if (state === 'ready') return 'its result is not in its place yet; run commit-data first';
  if (state === 'committed') return await whyUnreadable(path, devices);
  const advice = 'run reencrypt-data and commit-data, or take it off the list and run reencrypt-data again';
  if (record === null) return `it has not been encrypted again; ${advice}`;
  // Applications have changed the file since its result took its place. They write with the new key.
  const isInPlace = (await statIfThere(resultPath(path))) === null && !(await isFile(path, record.original));
  return isInPlace ? null : `its result is not complete; ${advice}`;
}

const DAY_MS = 86_400_000;

const dayOf = (at: number): string => new Date(at).toISOString().slice(0, 10);

export interface RetirementCheck {
  readonly standings: KeyStandings;
  /** The waiting time. */
  readonly days: number;
  /** Milliseconds since the epoch. */
  readonly now: number;
}

/**
 * Decides whether a retired key may be destroyed. PKCS#11 objects have no time of change, so the waiting time is
 * counted from the run that switched off decryption. The key itself must still be without any use. `reason` is the end
 * of a sentence about the key.
 */
export function judgeRetirement(
  { locator, attributes }: KeyRecord,
  { standings, days, now }: RetirementCheck,
): RetirementVerdict {
  const refuse = (reason: string, end = 0) => ({ isReady: false, reason, end });
  const uses = USAGE_ATTRIBUTES.filter((name) => attributes[name] === true);
  if (uses.length > 0) return refuse(`can still ${uses.join(', ')}; run stop-encrypting and stop-decrypting first`);
  const retirement = standings.retirementOf(locator);
  if (retirement === undefined)
    return refuse(
      'no run in this home folder has retired it; use the home folder of the run that did, or run stop-decrypting here, which starts the waiting time today',
    );
  const { run, at, isOver } = retirement;
  const [hidden] = standings.unreadable;
  if (hidden !== undefined)
    return refuse(`run ${hidden} cannot be read, and may know files that still need it; see keyferry status ${hidden}`);
  if (!isOver) return refuse(`run ${run}, which retires it, has not ended; resume or cancel that run first`);
  if (at > now)
    return refuse(`run ${run} retired it on ${dayOf(at)}, which is in the future; correct the clock of this computer`);
  const since = `unused since ${dayOf(at)} (run ${run})`;
  const end = at + days * DAY_MS;
  return now < end
    ? refuse(`${since}, and may be destroyed after ${new Date(end).toISOString().slice(0, 16)}Z`, end)
    : { isReady: true, reason: since, end };
}
