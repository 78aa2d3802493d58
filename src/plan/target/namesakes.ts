/**
 * Decides about a key on the target that has the name of a successor. It is the successor only if a run has generated
 * it, or if the operator adopts it, with a run of their own or with the column `adopt-successor`. Surveys, plans and
 * runs all ask here.
 */
import type { BoundDevice, Finding } from '../../device/adapter.ts';
import { oldKeyHas, refOn } from '../../device/proof/material.ts';
import type { Gate } from '../../gate/gate.ts';
import { whyLost } from '../../gate/substitutes/find-substitute.ts';
import type { Playbook, Scope } from '../../playbook/model.ts';
import { quoted } from '../../primitives/encoding/shell-word.ts';
import { hasName } from '../../primitives/keys/key-name.ts';
import {
  inWords,
  isKeyRef,
  type KeyRecord,
  type KeyRef,
  type Locator,
  locatorName,
} from '../../primitives/keys/key-record.ts';
import { unfinishedSuccessor } from '../../records/ledger/arrival-facts.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';

/** Returns the successor that a run has recorded for the key, if this device still has it. */
export async function recordedSuccessor(ledger: Ledger, old: KeyRecord, holder: BoundDevice): Promise<KeyRef | null> {
  const recorded = ledger.whereabouts
    .find(old)
    ?.arrivals.find(({ kind, locator }) => kind === 'successor' && locator.serial === holder.description.serial);
  if (recorded === undefined || recorded.state === 'deleted') return null;
  // Only its material can show that a lost successor is back.
  if (recorded.state === 'lost' && recorded.locator.fingerprint === null) return null;
  if ((await whyLost(holder, recorded)) !== null) return null;
  return refOn(holder, { ...recorded.locator, fingerprint: null });
}

/**
 * True if the recorded successor belongs to an earlier key with this name. The ledger cannot see that for a key without
 * a check value. The device is asked only after a check has refused the successor.
 */
export async function isGeneratedAgain(ledger: Ledger, old: KeyRecord, source: BoundDevice): Promise<boolean> {
  const successor = ledger.whereabouts.find(old)?.successor;
  if (successor?.state !== 'lost' || successor.source === null || old.versions !== undefined) return false;
  return (await oldKeyHas(source, old.locator, { fingerprint: successor.source, salt: successor.by.salt })) === false;
}

/** The secret or private key that a preview has found under the name of the successor. */
export const namesakeIn = ({ outputs = {} }: Finding): KeyRef | undefined =>
  Object.values(outputs)
    .filter(isKeyRef)
    .find(({ locator }) => locator.class !== 'public');

export interface NamesakeQuestion {
  readonly old: KeyRecord;
  readonly holder: BoundDevice;
  /** The preview of the step that generates the successor. It has the level `duplicate`. */
  readonly finding: Finding;
  readonly playbook: Playbook;
  readonly scope: Scope;
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** Absent: nothing is known about earlier runs. */
  readonly gate: Gate | undefined;
  /** True for a stage of `migrate`, which adopts only a key that the list names. */
  readonly isMigration: boolean;
  /** The name in the column `adopt-successor` of the old key. */
  readonly namedSuccessor?: string | undefined;
  /** The id of the run that asks. */
  readonly run?: string;
}

/** own: a run has generated or adopted the key. skip: the old key needs no successor from this run. */
export interface NamesakeVerdict {
  readonly kind: 'own' | 'adopted' | 'skip' | 'block';
  readonly reason: string;
}

export async function judgeNamesake(question: NamesakeQuestion): Promise<NamesakeVerdict> {
  const { old, holder, finding, gate, playbook } = question;
  const { name } = holder.settings;
  const source = [...question.devices.values()].find(({ description }) => description.serial === old.locator.serial);
  const isAnotherKey = gate !== undefined && source !== undefined && (await isGeneratedAgain(gate.ledger, old, source));
  const recorded = gate && !isAnotherKey && (await recordedSuccessor(gate.ledger, old, holder));
  const { id = '', label = '' } = namesakeIn(finding)?.locator ?? {};
  const own = { kind: 'own', reason: finding.reason } as const;
  const { namedSuccessor } = question;
  if (namedSuccessor !== undefined && !hasName({ id, label }, namedSuccessor))
    return { kind: 'block', reason: cannotAdopt(namedSuccessor, holder) };
  if (recorded && recorded.locator.id === id && recorded.locator.label === label) return own;
  const earlier =
    gate?.ledger.whereabouts.keyObjects.everNamed(old.locator).filter((entry) => isAnotherKey || entry.isOther(old)) ??
    [];
  const isOfEarlierKey = earlier.some(
    ({ successor }) => successor?.locator.id === id && successor.locator.label === label,
  );
  const predecessor = gate && otherPredecessor(question, gate.ledger);
  const foreign = predecessor ?? 'a key that no run in this state directory has generated';
  const which = isOfEarlierKey ? 'the successor of an earlier key with its name' : foreign;
  const taken = `the name of its successor is taken on ${name}, by ${which}`;
  const newName = 'give the successor another name with the columns new-label and new-id in a list of keys';
  // The records of listed files may know the successor of an earlier key only by its name.
  const rename = finding.wayToAnother ?? (isOfEarlierKey ? newName : `rename that key, or ${newName}`);
  const owner = gate && renamedOwnerOf({ id, label }, question, gate.ledger);
  if (owner !== undefined)
    return {
      kind: 'block',
      reason: `the name of its successor is taken on ${name}, by the successor of the ${inWords(owner)}; ${rename}`,
    };
  if (question.isMigration && playbook.over?.kind === 'keys') {
    const copy = await gate?.findCopy(playbook.over.from, old);
    if (copy) return { kind: 'skip', reason: `needs no successor, because ${copy.reason}` };
  }
  if (finding.weakness !== undefined && namedSuccessor !== undefined)
    return { kind: 'block', reason: `the key "${namedSuccessor}" cannot be adopted, because it ${finding.weakness}` };
  if (finding.weakness !== undefined)
    return { kind: 'block', reason: `${taken}; it cannot be adopted, because it ${finding.weakness}; ${rename}` };
  const begun = gate?.ledger.whereabouts.find(old)?.generation;
  if (begun?.serial === holder.description.serial) {
    if (!question.isMigration || begun.run === question.run) return own;
    return { kind: 'skip', reason: unfinishedSuccessor(begun) };
  }
  if (question.isMigration && namedSuccessor === undefined) {
    // Two old devices can hold the same non-exportable key, and only then may their keys share a successor.
    const adopt =
      predecessor === undefined
        ? `or name that key in the column adopt-successor; or adopt that key with: ${adoptingCommand(question)}`
        : 'only if both old keys are the same key, name that successor in the column adopt-successor';
    return { kind: 'block', reason: `${taken}; ${rename}; ${adopt}` };
  }
  const reason =
    namedSuccessor === undefined
      ? `${name} already has a key with this label and id, and this run adopts it as the successor`
      : `this run adopts the key that its row names on ${name}, so make sure that nobody else has or uses the material of that key`;
  return { kind: 'adopted', reason };
}

/** Describes the namesake if it is the successor of a key on another old device. */
function otherPredecessor({ old, finding }: NamesakeQuestion, ledger: Ledger): string | undefined {
  const namesake = namesakeIn(finding);
  const key = namesake && ledger.whereabouts.predecessorOf(namesake.locator)?.locator;
  if (key === undefined || key.serial === old.locator.serial) return undefined;
  return `the successor of the ${inWords(key)} on ${ledger.devices.get(key.serial)?.device.name ?? key.serial}`;
}

/** After a rotation by label, the key with the name of the successor belongs to the renamed old key. */
function renamedOwnerOf(
  { id, label }: Pick<Locator, 'id' | 'label'>,
  { old, holder }: NamesakeQuestion,
  ledger: Ledger,
): Locator | undefined {
  const isNamesake = (key: Locator | undefined): boolean =>
    key?.serial === holder.description.serial && key.class === old.class && key.id === id && key.label === label;
  const renamed = ledger.names.renames.filter(({ from }) => locatorName(from) === locatorName(old.locator));
  return renamed
    .map(({ to, at }) => ledger.names.presentName(to, at))
    .find((locator) => isNamesake(ledger.whereabouts.find({ locator })?.successor?.locator));
}

/**
 * For a device that would generate a key instead. AWS KMS knows a successor only by the tags that a run has given it.
 */
export const cannotAdopt = (name: string, { settings }: BoundDevice): string =>
  `keyferry cannot adopt the key "${name}" on ${settings.name}, and generates no successor while the list names one under adopt-successor`;

export const ADOPTION_WARNING =
  'this run adopts keys on the target as successors, although no run in this state directory has generated them for these old keys; make sure that nobody else has or uses their material';

function adoptingCommand({ old, playbook, scope, devices }: NamesakeQuestion): string {
  const { name, file, inputs } = playbook;
  const roles = [...devices].flatMap(([role, { settings }]) =>
    role === settings.name ? [] : ['--device', `${role}=${settings.name}`],
  );
  const given = Object.entries(scope.inputs).flatMap(([input, value]) =>
    input === 'prefix' || value === inputs[input]?.default ? [] : ['-i', `${input}=${String(value)}`],
  );
  const words = ['keyferry', 'run', file?.isShipped === false ? file.path : name, ...roles, ...given].map(quoted);
  const isRenamed = isKeyRef(scope.key?.ref) && scope.key.ref.newName !== undefined;
  return isRenamed || old.label === '' || !('prefix' in inputs)
    ? `${words.join(' ')} --keys LIST, where LIST has the row of this key`
    : `${words.join(' ')} -i ${quoted(`prefix=${old.label}`)}`;
}
