/**
 * A new pair on a PKCS#11 device gets an id of its own if the old pair has none, or if the old id stands for the old
 * public key. Earlier releases gave it the old id, so both ids are looked at before a pair is generated.
 */
import { type BoundDevice, type Finding, isKind } from '../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import { onCode } from '../../device/proof/material.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { idOfSuccessor, looksLikeHash, mayBeHash, standsForKey } from '../../primitives/keys/hashed-id.ts';
import type { KeyRecord, NewName } from '../../primitives/keys/key-record.ts';
import { namedSuccessorIn } from '../../records/plans/key-list.ts';
import type { Candidate } from '../decide-items.ts';
import type { Pin } from '../saved/pin.ts';
import { keyRefOf } from '../selection/sources.ts';
import { generatingDevices, type PreviewContext } from '../steps/step-preview.ts';

export interface Devices {
  readonly source: BoundDevice;
  readonly target: BoundDevice;
}

/** The successor has the old id if both fields are absent. */
interface OwnId {
  readonly id?: string;
  readonly problem?: string;
}

const UNREADABLE =
  'its successor needs another id, which keyferry derives from the old public key, but that key cannot be read; choose an id with the column new-id in a list of keys';

const OF_HASH =
  'its id is a hash of its public key, or looks like one, so its successor gets another id; an application that computes or chooses this id itself, such as Knot DNS, needs its own rollover: let it generate its new key, and name that key in the column adopt-successor';

const OF_NONE = 'has no id, so its successor gets one';

const mayNeedOwnId = ({ class: kind, id }: KeyRecord, { settings }: BoundDevice): boolean =>
  kind === 'private' && (id === '' || mayBeHash(id)) && isKind(settings, 'pkcs11');

async function derivedId(record: KeyRecord, source: BoundDevice, mayRead = true): Promise<OwnId> {
  const key = keyRefOf(record, source.role);
  const spki = mayRead ? await source.device.publicKey(key).catch(onCode('capability-missing', null)) : null;
  if (spki === null) return record.id === '' || looksLikeHash(record.id) ? { problem: UNREADABLE } : {};
  return record.id === '' || standsForKey(record.id, spki) ? { id: idOfSuccessor(record.id, spki) } : {};
}

async function findingsUnder(
  name: NewName,
  record: KeyRecord,
  { source, target }: Devices,
): Promise<readonly Finding[]> {
  const like = { ...keyRefOf(record, source.role), newName: name };
  const [findings = []] = await target.device.preview('generate-successor-pair', [{ like }], null);
  return findings;
}

/** `label` is the new label of the successor, if it gets one. */
export async function ownIdOf(
  record: KeyRecord,
  devices: Devices,
  { label, mayRead }: { readonly label?: string | undefined; readonly mayRead?: boolean } = {},
): Promise<OwnId> {
  if (!mayNeedOwnId(record, devices.target)) return {};
  const own = await derivedId(record, devices.source, mayRead).catch(asProblem);
  if (record.id === '' || (own.id === undefined && own.problem === undefined)) return own;
  // The key under the old id may be the successor from an earlier release. The plan then decides about it as before.
  const findings = await findingsUnder({ label }, record, devices);
  return findings.some(({ level, isNameTaken }) => level === 'duplicate' || isNameTaken) ? {} : own;
}

/** `present` are all keys of the source. A list, a recorded successor and a saved plan have the last word. */
export async function withOwnIds(
  candidates: readonly Candidate[],
  context: PreviewContext,
  { present, pin }: { readonly present: readonly KeyRecord[]; readonly pin: Pin | undefined },
): Promise<readonly Candidate[]> {
  const devices = generatingDevices(context);
  if (devices === null) return candidates;
  const publicIds = new Set(present.flatMap((key) => (key.class === 'public' && key.id !== '' ? key.id : [])));
  return await inParallel(candidates, keysAtOnce([devices.source, devices.target]), async (candidate) => {
    const { source, problem, skip } = candidate;
    if (source.kind !== 'key' || problem !== undefined || skip !== undefined) return candidate;
    const { record, newName } = source;
    const promised = pin?.promisedKey(candidate);
    const keepsId = promised !== undefined && promised.newName?.id === undefined;
    if (newName?.id !== undefined || keepsId || namedSuccessorIn(source) !== undefined) return candidate;
    // Without its public object, an EC key must sign to show its public key. A plan without fingerprints uses no key.
    const mayRead = context.salt !== null || record.type === 'rsa' || publicIds.has(record.id);
    const own = await ownIdOf(record, devices, { label: newName?.label, mayRead });
    if (own.id === undefined) return own.problem === undefined ? candidate : { ...candidate, problem: own.problem };
    const note = record.id === '' ? OF_NONE : OF_HASH;
    return { ...candidate, note, source: { ...source, newName: { ...newName, id: own.id } } };
  });
}

function asProblem(error: unknown): OwnId {
  if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
  return { problem: error.message };
}

/** For a run, whose plan may be older than a successor under the other id. Returns null if there is no such key. */
export async function whyOtherIdIsTaken(
  { record, newName }: { readonly record: KeyRecord; readonly newName?: NewName | undefined },
  devices: Devices,
): Promise<string | null> {
  if (record.id === '' || !mayNeedOwnId(record, devices.target)) return null;
  const { id: derived } = await derivedId(record, devices.source);
  const planned = newName?.id ?? record.id;
  if (derived === undefined || (planned !== derived && planned !== record.id)) return null;
  const other = planned === derived ? record.id : derived;
  const findings = await findingsUnder({ ...newName, id: other }, record, devices);
  if (!findings.some(({ level }) => level === 'duplicate')) return null;
  return `${devices.target.settings.name} has a key with its label and the id ${other}, which may be its successor; make a new plan`;
}
