/**
 * Asks the gate, before a key moves, whether its name will lead to it. A migration blocks a key or copies it again. A
 * single playbook only warns, because scripts rely on what it does.
 */
import { carriesKeys } from '../../device/abilities.ts';
import type { BoundDevice, Finding } from '../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import type { Gate } from '../../gate/gate.ts';
import type { Step } from '../../playbook/model.ts';
import { failureOfKey } from '../../primitives/errors/key-failure.ts';
import { lossesIn, NAME_LOSS } from '../../primitives/keys/allowed-losses.ts';
import { isKeyRef, type Locator, labelHex, labelText, renamed } from '../../primitives/keys/key-record.ts';
import { isEscrow } from '../../records/plans/model.ts';
import type { Draft } from '../draft.ts';
import { factOf } from '../steps/gated-steps.ts';
import { type PreviewContext, previewCalls } from '../steps/step-preview.ts';
import { cannotCompare } from './unproven-keys.ts';

type Arguments = Readonly<Record<string, unknown>>;
type Findings = readonly Finding[];

type NameContext = Pick<PreviewContext, 'gate' | 'migration' | 'playbook' | 'devices' | 'warnings'>;

interface Previewed {
  readonly drafts: readonly Draft[];
  readonly calls: readonly Arguments[];
  readonly findings: readonly Findings[];
}

/** Returns undefined for an escrow device and a folder, because no application searches there. */
function servingDevice(step: Step, context: NameContext): BoundDevice | undefined {
  const holder = context.devices.get(step.target);
  return holder === undefined || carriesKeys(holder.device) || isEscrow(context) ? undefined : holder;
}

const NAMELESS_COPY_WARNING =
  'some keys are on the target only under the name of another key, and this run does not copy them again; migrate would give each name a copy';

export const isRenamedCopy = ({ level, outputs }: Finding): boolean => level === 'duplicate' && outputs === undefined;

/** Without a fingerprint, the device does not look for the material. */
export function forOwnCopy(args: Arguments): Arguments {
  const { like } = args;
  return isKeyRef(like) ? { ...args, like: { ...like, locator: { ...like.locator, fingerprint: null } } } : args;
}

/** A device calls a key a duplicate if any key has its material. This returns the findings for a copy of its own. */
export async function withOwnCopies(
  step: Step,
  { drafts, calls, findings }: Previewed,
  context: PreviewContext,
): Promise<readonly Findings[]> {
  const { gate, playbook, devices, salt } = context;
  const holder = servingDevice(step, context);
  const isCopying = factOf(step, playbook) === 'copy' && playbook.over?.kind === 'keys';
  if (!isCopying || gate === undefined || holder === undefined || salt === null) return findings;

  const isCopiedAgain = context.migration !== undefined || context.isSurvey === true;
  const result = [...findings];
  const suspects = [...drafts.entries()].filter(([at]) => findings[at]?.some(isRenamedCopy));
  const answers = await inParallel(suspects, keysAtOnce(devices.values()), async ([at, draft]) => {
    const { like } = calls[at] ?? {};
    if (draft.record === null || !isKeyRef(like)) return [];
    try {
      const isNameless = await gate.isOnlyUnderOtherName(like.device, draft.record, holder.role);
      return isNameless ? [{ at, draft, call: forOwnCopy(calls[at] ?? {}) }] : [];
    } catch (error) {
      const reason = cannotCompare(failureOfKey(error));
      result[at] = isCopiedAgain ? [{ level: 'block', reason }] : [...(result[at] ?? []), { level: 'note', reason }];
      return [];
    }
  });
  const nameless = answers.flat();
  if (nameless.length === 0) return result;
  if (!isCopiedAgain) {
    context.warnings?.add(NAMELESS_COPY_WARNING);
    return result;
  }

  const [ownCalls, ownDrafts] = [nameless.map(({ call }) => call), nameless.map(({ draft }) => draft)];
  const own = await previewCalls(step, ownCalls, ownDrafts, context);
  const reason = `${holder.settings.name} has its material only under the name of another key, so it gets a copy of its own`;
  for (const [index, { at }] of nameless.entries()) result[at] = [...(own[index] ?? []), { level: 'note', reason }];
  return result;
}

const RENAME = 'rename that key, or give this one another name with';
const TAKEN_LABEL_WARNING =
  'other keys on the target have the labels of keys that this run creates, so applications that search by label may get the wrong key; --items names them';

/** Reports a key from elsewhere that has the name which the copy or successor will get. */
export async function takenNameFindings(
  step: Step,
  draft: Pick<Draft, 'record' | 'there' | 'scope'>,
  { args, findings }: { readonly args: Arguments; readonly findings: Findings },
  context: NameContext,
): Promise<Findings> {
  const { gate, migration, playbook, devices } = context;
  const [fact, { record }] = [factOf(step, playbook), draft];
  if (record === null || gate === undefined || (fact !== 'copy' && fact !== 'successor')) return [];
  const device = devices.get(step.target)?.settings.name;
  const shared = findings.find(({ sharedName }) => sharedName !== undefined)?.sharedName;
  const isShared = shared !== undefined && fact === 'copy' && migration !== undefined;
  if (isShared && (await gate.hasForeignNamesake({ old: record.locator, name: shared, hasArrived: false }))) {
    const fact = `${device} already has a key with this label and id that is not known to be its copy`;
    const way = `${RENAME} the columns new-label and new-id in a list of keys`;
    return [{ level: 'block', reason: `${fact}, and applications could not tell the two apart; ${way}` }];
  }

  const holder = servingDevice(step, context);
  const isNew = draft.there === null && findings.every(({ level }) => level !== 'duplicate');
  const name = holder && isNew ? arrivingName(args, holder) : undefined;
  const rival = name && (await rivalOf(gate, { old: record.locator, name, args, isSuccessor: fact === 'successor' }));
  if (rival === undefined) return [];
  const fault = `${device} already has ${rival}, so applications that search by label may get the wrong one`;
  if (lossesIn(draft.scope.inputs.allow_lost).includes(NAME_LOSS) || gate.hasConsent(record, NAME_LOSS))
    return [{ level: 'note', reason: fault }];
  if (migration === undefined) {
    context.warnings?.add(TAKEN_LABEL_WARNING);
    return [{ level: 'note', reason: fault }];
  }
  const consent = `if all applications search by id, add ${NAME_LOSS} to the input allow_lost`;
  return [{ level: 'block', reason: `${fault}; ${RENAME} the column new-label in a list of keys; ${consent}` }];
}

interface Arriving {
  readonly old: Locator;
  readonly name: Locator;
  readonly args: Arguments;
  readonly isSuccessor: boolean;
}

/** Describes the key that has the label of the new key, or that of its public key. */
async function rivalOf(gate: Gate, { old, name, args: { like }, isSuccessor }: Arriving): Promise<string | undefined> {
  const withLabel = (label: string, id: string): string => `with the label "${labelText(label)}"${id && ` (id ${id})`}`;
  const id = await gate.foreignIdWithLabel({ old, name, hasArrived: false });
  if (id !== undefined) return `another key ${withLabel(name.label, id)}`;
  // A new label is for both halves, unless the new name has one for the public key.
  const { newName = {} } = isKeyRef(like) ? like : {};
  const chosen = newName.publicLabel ?? newName.label;
  const label = chosen === undefined ? undefined : labelHex(chosen);
  const other = await gate.foreignPublicKey({ old, serial: name.serial, label, isSuccessor });
  return other && `another public key ${withLabel(other.label, other.id)}`;
}

/** Returns undefined if only the run will know the name. */
export function arrivingName({ like, label, id }: Arguments, { description }: BoundDevice): Locator | undefined {
  if (!isKeyRef(like) || (label !== undefined && typeof label !== 'string')) return undefined;
  const { locator } = renamed(like);
  return {
    ...locator,
    serial: description.serial,
    label: label === undefined ? locator.label : labelHex(label),
    id: typeof id === 'string' ? id.toLowerCase() : locator.id,
  };
}
