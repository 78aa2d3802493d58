/**
 * Checks that all keys of a plan fit on the device that receives them: there must be enough free places, and no two
 * keys may use an id or name that must be unique. Keys from `prepare` stay for the whole run. Each item adds the keys
 * that `each` creates and does not delete, and its certificates.
 */

import { arrivalOf } from '../../device/action-spec.ts';
import { type BoundDevice, type Finding, isKind } from '../../device/adapter.ts';
import { type CertificateRoom, certificateOverflow } from '../../device/certificate-room.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { isKeyRef, isObjectClass, type KeyRecord, renamed, shownName } from '../../primitives/keys/key-record.ts';
import type { SamePaths } from '../../primitives/storage/same-path.ts';
import { declaredEffects } from '../forecast/predict-call.ts';
import { isTemplateKnown, mayRun, previewArguments, templateValue } from '../steps/preview-arguments.ts';
import { isKept } from '../steps/routes.ts';
import type { PreviewContext } from '../steps/step-preview.ts';

type Devices = ReadonlyMap<string, BoundDevice>;

/** Free and used places for keys on one device. Devices that do not report their capacity are not checked. */
interface KeyPlaces {
  readonly kind: 'keys';
  readonly device: string;
  readonly free: number;
  /** Number of places for the keys that `prepare` creates. */
  readonly reserved: number;
  /** The steps that create a key here for each item. */
  readonly steps: readonly Step[];
  /** Number of places that the keys of the items so far need. */
  taken: number;
  /** Places for private and public keys, if the device has a limit of its own for them. */
  readonly asymmetric: { readonly free: number; taken: number } | null;
}

/** The certificates that the items so far bring to one device. The previews of the steps know how many fit. */
interface CertificatePlaces {
  readonly kind: 'certificates';
  readonly device: string;
  readonly steps: readonly Step[];
  readonly taken: Set<string>;
}

export type Places = KeyPlaces | CertificatePlaces;

export function placesOf(playbook: Playbook, devices: Devices): readonly Places[] {
  const kept = playbook.each.filter((step) => isKept(step, playbook));
  return [...devices].flatMap(([role, { settings, description }]): Places[] => {
    const free = description.capabilities.capacity;
    const reserved = createdKeys(playbook.prepare, role);
    const steps = kept.filter((step) => createdKeys([step], role) > 0);
    const device = settings.name;
    const own = playbook.each.filter((step) => step.target === role);
    const certificates: Places = { kind: 'certificates', device, steps: own, taken: new Set() };
    if (free === null) return [certificates];
    const { asymmetricCapacity } = description.capabilities;
    const asymmetric = asymmetricCapacity === undefined ? null : { free: asymmetricCapacity, taken: 0 };
    return [certificates, { kind: 'keys', device, free, reserved, steps, taken: 0, asymmetric }];
  });
}

/** Counts the key objects that the steps create on the device with this role. */
const createdKeys = (steps: readonly Step[], role: string): number =>
  steps.filter((step) => step.target === role && step.spec.effect === 'create').flatMap(keyOutputs).length;

const keyOutputs = ({ spec }: Step) =>
  Object.values(spec.outputs).filter((output) => output.type === 'key' && output.lifetime !== 'run');

/** Lists the devices that do not even have room for the keys of `prepare`. */
export const prepareProblems = (places: readonly Places[]): string[] =>
  places
    .filter((place) => place.kind === 'keys')
    .filter(({ free, reserved }) => reserved > free)
    .map(
      ({ device, free, reserved }) =>
        `${device} has ${quantity(free, 'free place')}, but the prepare block creates ${quantity(reserved, 'key object')}; delete objects on the device`,
    );

/**
 * Counts one more key pair, and warns if it may not fit. It does not block, because it is not known whether a pair
 * counts as one key or two. The plan counts two, also for the pairs of `prepare`.
 */
export function takePairPlaces(places: readonly Places[]): string[] {
  return places.flatMap((place) => {
    if (place.kind !== 'keys' || place.asymmetric === null || place.steps.length === 0) return [];
    const { device, asymmetric, reserved } = place;
    asymmetric.taken += 2;
    if (reserved + asymmetric.taken <= asymmetric.free) return [];
    return `may not fit: ${device} has room for ${asymmetric.free} more private and public keys, and this plan needs more`;
  });
}

/**
 * Reserves places for the keys and certificates of one more item. `moves` is the number of keys before it. If a device
 * is full, returns the reason and reserves nothing.
 */
export function takePlaces(all: readonly Places[], scope: Scope, moves: number): string | Finding | null {
  const reservations: (() => void)[] = [];
  for (const { device, steps, taken } of all.filter((place) => place.kind === 'certificates')) {
    const rooms = steps.flatMap(({ id }) => (scope.steps[id]?.certificateRoom as CertificateRoom | undefined) ?? []);
    if (rooms[0] === undefined) continue;
    const needed = [...new Set(rooms.flatMap((room) => room.needed))].filter((name) => !taken.has(name));
    const ref = scope.key?.ref;
    const isKey = isKeyRef(ref) && !isObjectClass(ref.locator.class);
    const overflow = certificateOverflow(device, { ...rooms[0], needed }, { earlier: taken.size, isKey });
    if (overflow !== null) return overflow;
    reservations.push(...needed.map((name) => () => taken.add(name)));
  }
  const places = all.filter((place) => place.kind === 'keys');
  const needs = places.map(({ steps }) => steps.filter((step) => mayRun(step, scope)).flatMap(keyOutputs).length);
  const full = places.find(({ free, reserved, taken }, at) => needs[at] && reserved + taken + needs[at] > free);
  if (full === undefined) {
    for (const [at, place] of places.entries()) place.taken += needs[at] ?? 0;
    for (const reserve of reservations) reserve();
    return null;
  }
  const wrapping = full.reserved === 0 ? '' : `, ${full.reserved} of them for the prepare block`;
  return `no room on ${full.device}: ${quantity(full.free, 'free place')}${wrapping}, and ${quantity(moves, 'key')} before this one; delete objects there or move fewer keys`;
}

/** An id or name that a key will get on the target device, or a file that a step writes for it. */
export interface ArrivalName {
  /**
   * id: the object id of a copy. successor-id: that of a successor.
   * name: a name that the device can have only once, such as an alias. file: a path.
   */
  readonly kind: 'id' | 'successor-id' | 'name' | 'file';
  readonly value: string;
  /** Empty for names that a step without a device gives. Messages about files do not use it. */
  readonly device: string;
  /** True if the device refuses a second key with this id or name. */
  readonly isUnique: boolean;
  /** A text for comparison. It is equal for two keys that would get the same id or name. */
  readonly text: string;
}

/**
 * Returns the ids and names that are known before the run. Ids are compared within one object class, because both
 * halves of a key pair share their id (PKCS#11 v2.40 base §4.7). The preview of the device finds out which of them
 * exist already.
 */
export function arrivalNames(
  source: KeyRecord | null,
  scope: Scope,
  { each, devices: roles }: Playbook,
  { targets, files }: Pick<PreviewContext, 'targets'> & { readonly files: SamePaths },
): ArrivalName[] {
  const ref = scope.key?.ref;
  const record = (isKeyRef(ref) ? renamed(ref).record : undefined) ?? source;
  const ids: ArrivalName[] = [];
  const names: ArrivalName[] = [];
  for (const step of each) {
    if (!mayRun(step, scope)) continue;
    for (const path of filesOf(step, scope))
      names.push({ kind: 'file', value: path, device: 'keyferry', isUnique: true, text: `file ${files.textOf(path)}` });
    const bound = targets.get(step.target);
    if (bound === undefined || record === null) continue;
    const device = roles[step.target] === undefined ? '' : bound.settings.name;
    const id = arrivalOf(step.spec) === null ? '' : arrivalId(step, record, scope);
    if (id !== '' && bound !== undefined) {
      const text = `${step.target}/${record.class}/${id}`;
      ids.push({ kind: 'id', value: id, device, isUnique: bound.description.capabilities.uniqueIds, text });
    }
    // Two old keys must never share one successor.
    if (step.spec.role?.kind === 'replace') {
      const text = `${step.target}/${record.class}/${record.id}/${record.locator.label}`;
      names.push({ kind: 'name', value: shownName(record), device, isUnique: true, text });
      // A YubiHSM has each id once for each type of object, and only its preview knows that type.
      const place = scope.steps[step.id]?.objectPlace ?? placeOfSuccessor(record, bound);
      if (place !== null)
        ids.push({ kind: 'successor-id', value: record.id, device, isUnique: true, text: `${step.target}/${place}` });
    }
    for (const name of step.spec.unique ?? []) {
      const value = isFile(step, name) ? undefined : uniqueValue(step, name, scope);
      if (value === undefined) continue;
      names.push({ kind: 'name', value: `${value}`, device, isUnique: true, text: `${step.target}/${name}=${value}` });
    }
  }
  return [...ids, ...names];
}

/** Returns a text that is equal for keys which cannot share an id on a PKCS#11 device, or else null. */
export function placeOfSuccessor(
  { class: keyClass, id }: Pick<KeyRecord, 'class' | 'id'>,
  { settings, description }: Pick<BoundDevice, 'settings' | 'description'>,
): string | null {
  // Applications find the public key and the certificate of a new pair by its id.
  const needsOwnId = isKind(settings, 'pkcs11') && (description.capabilities.uniqueIds || keyClass === 'private');
  return needsOwnId && id !== '' ? `${keyClass}/${id}` : null;
}

const isFile = ({ spec }: Step, argument: string): boolean => {
  const shape = spec.input.fields[argument]?.shape;
  return shape?.kind === 'string' && shape.format === 'path';
};

/** The files that a step writes for this key only, as far as their names are known before the run. */
function filesOf(step: Step, scope: Scope): readonly string[] {
  const names = (step.spec.unique ?? []).filter((argument) => isFile(step, argument));
  if (names.length === 0) return [];
  const args = previewArguments(step, scope);
  const effects = declaredEffects({ step, args, findings: [] }) ?? [];
  const files = effects.flatMap(({ what, name }) => (what === 'file' && name !== undefined ? name : []));
  return files.length > 0 ? files : names.flatMap((name) => (typeof args[name] === 'string' ? [args[name]] : []));
}

/** `name` is an argument of the step, or an output that its preview has returned. */
function uniqueValue(step: Step, name: string, scope: Scope): unknown {
  const template = step.with[name];
  if (template === undefined) return scope.steps[step.id]?.[name];
  return isTemplateKnown(template, scope) ? templateValue(template, scope) : undefined;
}

/** Says that a key will use the same id or name as `earlier`. */
export function clashText({ kind, value, device, isUnique }: ArrivalName, earlier: string): string {
  const other = `like ${earlier}, which comes first`;
  if (kind === 'file')
    return `its file would have the same name as that of ${earlier}, which comes first; give one of them another label, or add the id to the names (in playbooks of keyferry: -i with_id=true)`;
  const place = device === '' ? '' : ` on ${device}`;
  if (kind === 'successor-id')
    return `its successor would get the id ${value}${place} ${other}; give it another id with the column new-id in a list of keys`;
  if (kind === 'name') return `would get the name ${value}${place} ${other}; give one of them another label`;
  return isUnique
    ? `would arrive on ${device} under id ${value} ${other}, and ids there are unique; give one of them another id`
    : `arrives on ${device} under id ${value} ${other}`;
}

/**
 * Returns the id from the playbook, or else the id of the source key that `like` names. Returns an empty text if there
 * is no id, or if it is known only during the run.
 */
function arrivalId(step: Step, record: KeyRecord, scope: Scope): string {
  const template = step.with.id;
  if (template === undefined && step.with['new-id'] !== undefined) return '';
  if (template === undefined) {
    return Object.hasOwn(step.with, arrivalOf(step.spec)?.like ?? '') ? record.id : '';
  }
  return isTemplateKnown(template, scope) ? String(templateValue(template, scope)).toLowerCase() : '';
}
