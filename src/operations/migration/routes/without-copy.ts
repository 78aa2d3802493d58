/** Finds the objects that get no copy, and their fate. The plan names them, since a decision may be an accident. */

import { randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import type { OtherObject } from '../../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../../device/in-parallel.ts';
import { canRetireKeys, canSwitchOffKeys } from '../../../device/migration-abilities.ts';
import { refOn } from '../../../device/proof/material.ts';
import { hasFixedUses, WITHOUT_SWITCH_OFF } from '../../../device/properties/working-key.ts';
import { nullForKey } from '../../../gate/names/renamed-arrivals.ts';
import { compareNames } from '../../../primitives/encoding/wording.ts';
import { FINGERPRINT_METHODS } from '../../../primitives/keys/fingerprint.ts';
import { type KeyRecord, keyKind, shownName } from '../../../primitives/keys/key-record.ts';
import { OBJECT_NOUNS, shownObject } from '../../../primitives/keys/other-object.ts';
import { addTo, groupBy } from '../../../primitives/lists-by-key.ts';
import type { LeaveList, NamedObject } from '../../../records/ledger/leave-list.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import { deviceOpener, withOpenDevice } from '../../devices/open-devices.ts';
import type { WithoutCopy } from '../../report/documents.ts';
import { countsAsKey } from '../../status/key-total.ts';
import { canDestroyObject } from '../check/data-to-destroy.ts';
import type { OpenMigration } from '../progress.ts';

/** A list can leave many thousands of keys behind. */
const MAX_NAMES = 200;

const named = (names: readonly string[]): Pick<WithoutCopy, 'count' | 'names'> => ({
  count: names.length,
  names: names.toSorted(compareNames).slice(0, MAX_NAMES),
});

/** For the list under `leave`. It returns nothing if each key that stays behind has a row of its own, with its type. */
export function leftByList(keys: readonly KeyRecord[], leave: LeaveList, path: string): readonly WithoutCopy[] {
  const left = new Set<KeyRecord>();
  const byTypedRow = new Map<string, KeyRecord[]>();
  for (const key of keys.filter(countsAsKey))
    for (const { form, id, type } of leave.rowsFor(namedKey(key)).filter(({ isDisposition }) => !isDisposition)) {
      left.add(key);
      if (type !== undefined) addTo(byTypedRow, `${type}/${id}/${form}`, key);
    }
  for (const [only, other] of byTypedRow.values()) if (only !== undefined && other === undefined) left.delete(only);
  if (left.size === 0) return [];
  return [{ disposition: 'leave', noun: 'key', list: basename(path), ...named(namesOf([...left], keys)) }];
}

/** Only its type tells a key from another one with the same name. */
function namesOf(chosen: readonly KeyRecord[], all: readonly KeyRecord[]): readonly string[] {
  const namesakes = groupBy(all.filter(countsAsKey), shownName);
  const isShared = (key: KeyRecord): boolean => (namesakes.get(shownName(key))?.length ?? 0) > 1;
  return chosen.map((key) => `${shownName(key)}${isShared(key) ? ` (${key.isOpaque ? 'opaque' : keyKind(key)})` : ''}`);
}

interface Subject {
  readonly name: NamedObject;
  readonly words: string;
  readonly noun: string;
  /** Why `retire` would not destroy it. */
  readonly obstacle: string | undefined;
}

interface Contents {
  /** All keys of the device. */
  readonly keys: readonly KeyRecord[];
  /** The keys and the other objects that the command works on. */
  readonly own: readonly KeyRecord[];
  readonly objects: readonly OtherObject[];
}

export async function withDispositions(
  work: OpenMigration,
  { keys, own, objects }: Contents,
  leave: LeaveList,
): Promise<readonly WithoutCopy[]> {
  const rowsOf = (name: NamedObject) => leave.rowsFor(name).filter(({ isDisposition }) => isDisposition);
  const decided = own.filter((key) => countsAsKey(key) && rowsOf(namedKey(key)).length > 0);
  const others = objects.filter((object) => rowsOf(object).length > 0);
  if (decided.length + others.length === 0) return [];
  leave.noteObjects([...keys.filter(countsAsKey).map(namedKey), ...objects]);
  const toDestroy = decided.filter((key) => leave.find(namedKey(key))?.value === 'destroy');
  const unidentified = await unidentifiedAmong(work, toDestroy);
  const names = namesOf(decided, keys);
  const subjects: readonly Subject[] = [
    ...decided.map((key, at) => ({
      name: namedKey(key),
      words: names[at] ?? '',
      noun: key.isOpaque ? 'object' : 'key',
      obstacle: whyKeyStays(key, work) ?? (unidentified.has(key) ? UNIDENTIFIED : undefined),
    })),
    ...others.map((object) => ({
      name: object,
      words: shownObject(object),
      noun: OBJECT_NOUNS[object.kind],
      obstacle: canDestroyObject(object, { settings: work.from }) ? whyWorkingStays(work) : NOTHING_ELSE,
    })),
  ];
  const fateOf = ({ name, noun, obstacle }: Subject): Omit<WithoutCopy, 'count' | 'names'> => {
    const rows = rowsOf(name);
    const refusal = rows.every((row) => row.refusal !== undefined) ? rows[0]?.refusal : undefined;
    if (refusal !== undefined) return { disposition: null, noun, obstacle: refusal };
    if (leave.find(name)?.value === 'leave') return { disposition: 'leave', noun };
    return { disposition: 'destroy', noun, obstacle, needsStatement: noun === OBJECT_NOUNS.data || undefined };
  };
  return [...groupBy(subjects, (subject) => JSON.stringify(fateOf(subject))).values()].flatMap((group) =>
    group.slice(0, 1).map((first) => ({ ...fateOf(first), ...named(group.map(({ words }) => words)) })),
  );
}

const NOTHING_ELSE = 'retire destroys only secret keys, private keys and the data objects of PKCS#11';
const UNIDENTIFIED = 'retire destroys only what it can identify by its material';

const isWorking = (key: KeyRecord, { from }: OpenMigration): boolean => hasFixedUses(key) || !canSwitchOffKeys(from);

const whyWorkingStays = ({ migration }: OpenMigration): string | undefined =>
  migration[WITHOUT_SWITCH_OFF] === false
    ? `retire destroys only what it can disable while the migration says ${WITHOUT_SWITCH_OFF}: false`
    : undefined;

function whyKeyStays(key: KeyRecord, work: OpenMigration): string | undefined {
  if (!canRetireKeys(work.from)) return `retire destroys nothing on a ${work.from.adapter} device`;
  if (key.isOpaque) return NOTHING_ELSE;
  if (key.attributes.destroyable === false) return 'retire destroys nothing whose attribute destroyable is false';
  return isWorking(key, work) ? whyWorkingStays(work) : undefined;
}

/** A key that cannot be disabled is destroyed only if it has a fingerprint, and a survey keeps none. */
async function unidentifiedAmong(work: OpenMigration, keys: readonly KeyRecord[]): Promise<ReadonlySet<KeyRecord>> {
  const asked = keys.filter((key) => isWorking(key, work) && whyKeyStays(key, work) === undefined);
  if (asked.length === 0) return new Set();
  const { caller, from, options } = work;
  const salt = randomBytes(16);
  return await withOpenDevice(caller, from, await deviceOpener(caller, { options }), async (old) => {
    const fingerprints = await inParallel(asked, keysAtOnce([old]), ({ locator }) =>
      old.device.fingerprint({ key: refOn(old, locator), salt, methods: FINGERPRINT_METHODS }).catch(nullForKey),
    );
    return new Set(asked.filter((_, at) => fingerprints[at] === null));
  });
}
