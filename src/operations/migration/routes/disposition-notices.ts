/** Tells the operator before the first plan what becomes of the objects with the disposition `leave` or `destroy`. */

import { randomBytes } from 'node:crypto';
import type { OtherObject } from '../../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../../device/in-parallel.ts';
import { canRetireKeys, canSwitchOffKeys } from '../../../device/migration-abilities.ts';
import { refOn } from '../../../device/proof/material.ts';
import { hasFixedUses, WITHOUT_SWITCH_OFF } from '../../../device/properties/working-key.ts';
import { nullForKey } from '../../../gate/names/renamed-arrivals.ts';
import { quantity } from '../../../primitives/encoding/quantities.ts';
import { FINGERPRINT_METHODS } from '../../../primitives/keys/fingerprint.ts';
import type { KeyRecord } from '../../../primitives/keys/key-record.ts';
import { OBJECT_NOUNS, shownObject } from '../../../primitives/keys/other-object.ts';
import { groupBy } from '../../../primitives/lists-by-key.ts';
import type { LeaveList, NamedObject } from '../../../records/ledger/leave-list.ts';
import { namedKey } from '../../../records/plans/key-list.ts';
import { deviceOpener, withOpenDevice } from '../../devices/open-devices.ts';
import { countsAsKey } from '../../status/key-total.ts';
import { canDestroyObject } from '../check/data-to-destroy.ts';
import type { OpenMigration } from '../progress.ts';
import { keyInWords, namesInWords } from './left-keys.ts';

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

export async function dispositionNotices(
  work: OpenMigration,
  { keys, own, objects }: Contents,
  leave: LeaveList,
): Promise<readonly string[]> {
  const rowsOf = (name: NamedObject) => leave.rowsFor(name).filter(({ isDisposition }) => isDisposition);
  const decided = own.filter((key) => countsAsKey(key) && rowsOf(namedKey(key)).length > 0);
  const others = objects.filter((object) => rowsOf(object).length > 0);
  if (decided.length + others.length === 0) return [];
  leave.noteObjects([...keys.filter(countsAsKey).map(namedKey), ...objects]);
  const toDestroy = decided.filter((key) => leave.find(namedKey(key))?.value === 'destroy');
  const unidentified = await unidentifiedAmong(work, toDestroy);
  const subjects: readonly Subject[] = [
    ...decided.map((key) => ({
      name: namedKey(key),
      words: keyInWords(key),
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
  const { from } = work.migration;
  const sentenceOf = ({ name, noun, obstacle }: Subject, count: number): string => {
    const [rows, amount] = [rowsOf(name), quantity(count, noun)];
    const refusal = rows.every((row) => row.refusal !== undefined) ? rows[0]?.refusal : undefined;
    if (refusal !== undefined) return `Nothing happens to ${amount}, because ${refusal}`;
    if (leave.find(name)?.value === 'leave') return `With the disposition leave, ${amount} will stay on ${from}`;
    const start = `With the disposition destroy, ${amount} will get no copy`;
    if (obstacle !== undefined) return `${start}, but ${obstacle}. Only the tools of ${from} can delete these`;
    return `${start}, and will be destroyed by retire${noun === OBJECT_NOUNS.data ? ' after the statement "unused"' : ''}`;
  };
  return [...groupBy(subjects, (subject) => sentenceOf(subject, 1)).values()].flatMap((group) =>
    group
      .slice(0, 1)
      .map((first) => `${sentenceOf(first, group.length)}: ${namesInWords(group.map(({ words }) => words))}`),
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
