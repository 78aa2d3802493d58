/**
 * Checks for a plan that a folder with wrapped keys and the key pair that opens it are not parted. A playbook names
 * only one of the two, because the other is usually at another place. If the devices file has it too, it is opened for
 * a moment.
 */
import type { BoundDevice, DeviceSettings } from '../adapters/adapter.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import { FINGERPRINT_METHODS, sameFingerprint } from '../keys/fingerprint.ts';
import { type KeyRecord, labelText, locatorName, readable, shownLabel } from '../keys/key-record.ts';
import { spkiSha256 } from '../keys/public-key.ts';
import type { PlanItem } from '../plan/model.ts';
import type { PlanFindings } from '../plan/plan-findings.ts';
import { deletesSource } from '../plan/routes.ts';
import { keyRefOf } from '../plan/sources.ts';
import type { Playbook } from '../playbook/model.ts';
import { pairOf } from './folder-history.ts';
import { type OpenDevice, openDevices } from './open-devices.ts';
import type { Shell } from './shell.ts';

export interface FolderContext {
  readonly shell: Shell;
  readonly home: string;
  readonly playbook: Playbook;
  /** Maps the roles of the playbook to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** All devices of the devices file. */
  readonly known: Readonly<Record<string, DeviceSettings>>;
  readonly open: OpenDevice;
}

interface Findings extends PlanFindings {
  readonly blocks: string[];
  readonly warnings: string[];
}

export async function folderFindings(context: FolderContext, items: readonly PlanItem[]): Promise<PlanFindings> {
  const { playbook, devices } = context;
  const findings: Findings = { blocks: [], warnings: [] };
  const packing = playbook.each.filter(({ spec }) => spec.work === 'pack').map(({ target }) => target);
  for (const role of new Set(packing)) await checkPair(devices.get(role), context, findings);
  const holder = playbook.over?.kind === 'keys' ? devices.get(playbook.over.from) : undefined;
  if (holder !== undefined && playbook.each.some(deletesSource)) await checkFolders(holder, items, context, findings);
  return findings;
}

/** Returns the error of a device that cannot be opened or read, because a failed look is no answer. */
async function lookAt<T>(
  settings: DeviceSettings,
  { shell, devices, open }: FolderContext,
  look: (device: BoundDevice) => Promise<T>,
): Promise<T | KeyferryError> {
  try {
    const bound = [...devices.values()].find((device) => device.settings.name === settings.name);
    if (bound !== undefined) return await look(bound);
    const opened = await openDevices(shell, new Map([[settings.name, settings]]), open);
    try {
      return await look(opened.devices.get(settings.name) as BoundDevice);
    } finally {
      await opened.close();
    }
  } catch (error) {
    if (error instanceof KeyferryError && error.code !== 'interrupted') return error;
    throw error;
  }
}

async function keysOn({ device }: BoundDevice): Promise<readonly KeyRecord[]> {
  const keys: KeyRecord[] = [];
  for await (const batch of device.inventory({ classes: ['secret', 'private'], kcv: false }))
    for (const key of batch) keys.push(key);
  return keys;
}

const canOpenFolders = (key: KeyRecord): boolean =>
  key.class === 'private' && key.type === 'rsa' && key.attributes.unwrap === true;

/** A label is no proof, so the public keys are compared. */
async function hasPair({ device, role }: BoundDevice, keys: readonly KeyRecord[], spki: Uint8Array): Promise<boolean> {
  for (const key of keys) if (Buffer.compare(await device.publicKey(keyRefOf(key, role)), spki) === 0) return true;
  return false;
}

/** A backup that runs unattended must not wait for the PIN of a device that its playbook does not name. */
const asksForSecret = ({ values }: DeviceSettings): boolean =>
  Object.values(values).some((value) => typeof value === 'object' && value !== null && 'prompt' in value);

/** Keys must not be packed for a pair that no longer exists. The device knows better than the runs. */
async function checkPair(folder: BoundDevice | undefined, context: FolderContext, findings: Findings): Promise<void> {
  const facts = await folder?.device.folder?.();
  const pair = facts === undefined ? null : await pairOf(context.home, spkiSha256(facts.spki));
  if (folder === undefined || facts === undefined || pair === null) return;
  const settings = context.known[pair.device];
  const isThere =
    settings === undefined || asksForSecret(settings)
      ? null
      : await lookAt(settings, context, async (holder) =>
          holder.description.serial === pair.locator.serial
            ? await hasPair(holder, (await keysOn(holder)).filter(canOpenFolders), facts.spki)
            : null,
        );
  if (isThere === true) return;
  const name = `the key pair "${readable(labelText(pair.locator.label) ?? pair.locator.label)}" of ${folder.description.label}`;
  const loss =
    pair.deletedBy === null ? `${pair.device} no longer has ${name}` : `run ${pair.deletedBy} has deleted ${name}`;
  if (isThere === false || pair.deletedBy !== null)
    findings.blocks.push(`${loss}, so nobody could open the keys; prepare a new folder with handover-1-open`);
  else if (isThere !== null)
    findings.warnings.push(`keyferry could not see whether ${pair.device} still has ${name}: ${isThere.message}`);
}

/** Looks for the folders that a key opens, before the key is destroyed. */
async function checkFolders(
  holder: BoundDevice,
  items: readonly PlanItem[],
  context: FolderContext,
  findings: Findings,
): Promise<void> {
  const pairs = items.flatMap(({ action, source }) =>
    action === 'move' && source.kind === 'key' && canOpenFolders(source.record) ? [source.record] : [],
  );
  if (pairs.length === 0) return;
  for (const settings of Object.values(context.known).filter(({ adapter }) => adapter === 'parcel')) {
    // Nothing is signed here, so nobody has to type the passphrase of the signing key.
    const { 'signing-key': _key, passphrase: _passphrase, ...values } = settings.values;
    const failure = await lookAt({ ...settings, values }, context, async (folder) => {
      const facts = await folder.device.folder?.();
      if (facts === undefined || !(await hasPair(holder, pairs, facts.spki))) return;
      if (facts.isBackup)
        findings.blocks.push(
          `${folder.description.label} is a backup, and nobody can open it without this key pair; keep the pair as long as the backup`,
        );
      else findings.warnings.push(...(await arrivalWarnings(folder, holder)));
    });
    if (failure !== undefined)
      findings.warnings.push(
        `keyferry could not see whether keys in ${settings.name} still need this key pair: ${failure.message}`,
      );
  }
}

/** A warning names at most this many keys. */
const NAMED_KEYS = 20;

function inWords(keys: readonly KeyRecord[]): string {
  const names = keys.slice(0, NAMED_KEYS).map((key) => readable(shownLabel(key)));
  return names.join(', ') + (keys.length > NAMED_KEYS ? ` and ${keys.length - NAMED_KEYS} more` : '');
}

/** Compares each key of the folder with the key that has its name on the device now. */
async function arrivalWarnings(folder: BoundDevice, holder: BoundDevice): Promise<readonly string[]> {
  const { serial } = holder.description;
  const salt = new Uint8Array(Buffer.from(folder.description.salt ?? '', 'hex'));
  const names = new Set((await keysOn(holder)).map(({ locator }) => locatorName(locator)));
  const arrivalOf = async (key: KeyRecord): Promise<'same' | 'missing' | 'uncompared'> => {
    if (!names.has(locatorName({ ...key.locator, serial }))) return 'missing';
    const request = { key: keyRefOf(key, folder.role), salt, methods: FINGERPRINT_METHODS };
    const fingerprint = await folder.device.fingerprint(request);
    if (fingerprint === null) return 'uncompared';
    const { uniqueId: _file, ...name } = key.locator;
    const copy = { kind: 'key', device: holder.role, locator: { ...name, serial, fingerprint } } as const;
    const arrived = await holder.device.fingerprint({ key: copy, salt, methods: [fingerprint.method] });
    if (arrived === null) return 'uncompared';
    return sameFingerprint(arrived, fingerprint) ? 'same' : 'missing';
  };
  const keys: Record<'same' | 'missing' | 'uncompared', KeyRecord[]> = { same: [], missing: [], uncompared: [] };
  for (const key of await keysOn(folder)) {
    const arrival = await arrivalOf(key).catch((error: unknown) => {
      if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
      return error.code === 'key-not-found' ? 'missing' : 'uncompared';
    });
    keys[arrival].push(key);
  }
  const { missing, uncompared } = keys;
  const of = ({ length }: readonly KeyRecord[]): string =>
    `${length} ${length === 1 ? 'key' : 'keys'} of ${folder.description.label}`;
  const { name } = holder.settings;
  return [
    missing.length > 0 &&
      `${of(missing)} did not arrive on ${name}, and cannot be unpacked without this key pair: ${inWords(missing)}; run handover-3-unpack first`,
    uncompared.length > 0 &&
      `${of(uncompared)} cannot be compared on ${name}, and can get no receipt without this key pair: ${inWords(uncompared)}; run handover-7-answer first`,
  ].filter((warning) => warning !== false);
}
