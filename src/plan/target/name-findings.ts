/** Asks the gate, before a key moves, whether its name will lead to it. If not, the key is blocked or copied again. */
import { carriesKeys } from '../../device/abilities.ts';
import { setsAttribute } from '../../device/action-spec.ts';
import type { BoundDevice, Finding } from '../../device/adapter.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import type { Gate } from '../../gate/gate.ts';
import type { LabelOnDevice, NameQuestion } from '../../gate/names/shared-names.ts';
import type { Playbook, Step } from '../../playbook/model.ts';
import { failureOfKey } from '../../primitives/errors/key-failure.ts';
import { lossesIn, NAME_LOSS } from '../../primitives/keys/allowed-losses.ts';
import { changeIn } from '../../primitives/keys/attribute-change.ts';
import { isKeyRef, type Locator, labelHex, labelText, renamed } from '../../primitives/keys/key-record.ts';
import { isEscrow } from '../../records/plans/model.ts';
import type { Draft } from '../draft.ts';
import { factOf, stepsBefore } from '../steps/gated-steps.ts';
import { createsSecret } from '../steps/own-keys.ts';
import { deletesSource, isDeletedAgain } from '../steps/routes.ts';
import { type PreviewContext, previewCalls } from '../steps/step-preview.ts';
import { cannotCompare } from './unproven-keys.ts';

type Arguments = Readonly<Record<string, unknown>>;
type Findings = readonly Finding[];

type NameContext = Pick<PreviewContext, 'gate' | 'migration' | 'playbook' | 'devices'>;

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

  const result = [...findings];
  const suspects = [...drafts.entries()].filter(([at]) => findings[at]?.some(isRenamedCopy));
  const answers = await inParallel(suspects, keysAtOnce(devices.values()), async ([at, draft]) => {
    const { like } = calls[at] ?? {};
    if (draft.record === null || !isKeyRef(like)) return [];
    try {
      const isNameless = await gate.isOnlyUnderOtherName(like.device, draft.record, holder.role);
      return isNameless ? [{ at, draft, call: forOwnCopy(calls[at] ?? {}) }] : [];
    } catch (error) {
      result[at] = [{ level: 'block', reason: cannotCompare(failureOfKey(error)) }];
      return [];
    }
  });
  const nameless = answers.flat();
  if (nameless.length === 0) return result;

  const [ownCalls, ownDrafts] = [nameless.map(({ call }) => call), nameless.map(({ draft }) => draft)];
  const own = await previewCalls(step, ownCalls, ownDrafts, context);
  const reason = `${holder.settings.name} has its material only under the name of another key, so it gets a copy of its own`;
  for (const [index, { at }] of nameless.entries()) result[at] = [...(own[index] ?? []), { level: 'note', reason }];
  return result;
}

const RENAME = 'rename that key, or give this one another name';
const TAKEN_ID =
  'if that is its successor, give the old key that label again; otherwise choose another id with the column new-id in a list of keys';

type NamedDraft = Pick<Draft, 'record' | 'there' | 'scope' | 'changedKeys'>;

interface Call {
  readonly args: Arguments;
  readonly findings: Findings;
}

/** Reports a key from elsewhere that has the name which the step gives to a key. */
export async function takenNameFindings(
  step: Step,
  draft: NamedDraft,
  { args, findings }: Call,
  context: NameContext,
): Promise<Findings> {
  const { gate, playbook, devices } = context;
  if (gate === undefined) return [];
  const { record } = draft;
  const fact = factOf(step, playbook);
  const device = devices.get(step.target)?.settings.name;
  const isDeleted = record !== null && stepsBefore(step, playbook, draft.scope).some(deletesSource);
  const vacated = [...(draft.changedKeys?.vacatedNames() ?? []), ...(isDeleted ? [record.locator] : [])];
  const shared = findings.find(({ sharedName }) => sharedName !== undefined)?.sharedName;
  // Only that step can tell whether a key of this name has the material of a file without a fingerprint.
  const isSealed =
    record?.locator.fingerprint === null && playbook.each.some(({ action }) => action === 'compare-sealed');
  if (record !== null && shared !== undefined && fact === 'copy' && !isSealed) {
    const question = { old: record.locator, name: shared, hasArrived: false, vacated };
    if (await gate.hasForeignNamesake(question)) {
      const fault = `${device} already has a key with this label and id that is not known to be its copy`;
      const way = `${RENAME} with the columns new-label and new-id in a list of keys`;
      return [{ level: 'block', reason: `${fault}, and applications could not tell the two apart; ${way}` }];
    }
  }

  const holder = servingDevice(step, context);
  if (holder === undefined || findings.some(({ level }) => level === 'duplicate')) return [];
  const isArrival = record !== null && (fact === 'copy' || fact === 'successor');
  const name = isArrival && draft.there === null ? arrivingName(args, holder) : undefined;
  const asksForId = fact === 'successor' && !findings.some(({ isNameTaken }) => isNameTaken);
  const owner =
    record && name && asksForId && (await gate.foreignLabelWithId({ old: record.locator, name, hasArrived: false }));
  if (name !== undefined && typeof owner === 'string') {
    const fault = `id ${name.id} on ${device} belongs to another key ${withLabel(owner, '')}`;
    return [{ level: 'block', reason: `${fault}; ${TAKEN_ID}`, isNameTaken: true }];
  }
  const rival = isArrival
    ? name && (await rivalOf(gate, { old: record.locator, name, vacated, args, isSuccessor: fact === 'successor' }))
    : isLasting(step, playbook) && (await ownerOfLabel(gate, givenLabel(step, args, holder), vacated));
  if (!rival) return [];
  const fault = `${device} already has ${rival}, so applications that search by label may get the wrong one`;
  const allowed = [draft.scope.inputs.allow_lost, args['allow-lost']].flatMap(lossesIn);
  if (allowed.includes(NAME_LOSS) || (record !== null && gate.hasConsent(record, NAME_LOSS)))
    return [{ level: 'note', reason: fault }];
  const way = isArrival ? `${RENAME} with the column new-label in a list of keys` : RENAME;
  const missing = Object.hasOwn(playbook.inputs, 'allow_lost') ? '' : ', which the playbook must declare';
  const consent = `if all applications search by id, add ${NAME_LOSS} to the input allow_lost${missing}`;
  return [{ level: 'block', reason: `${fault}; ${way}; ${consent}` }];
}

const isLasting = (step: Step, { prepare, each, afterEach, finally: last }: Playbook): boolean =>
  !isDeletedAgain(step, [...prepare, ...each, ...afterEach, ...last]);

const withLabel = (label: string, id: string): string => `with the label "${labelText(label)}"${id && ` (id ${id})`}`;

/** Returns the label that a step gives to a renamed key, or to a new key that has no old key. */
function givenLabel(step: Step, args: Arguments, { description }: BoundDevice): LabelOnDevice | undefined {
  const { spec } = step;
  if (setsAttribute(spec)) {
    const { key } = args;
    const change = changeIn(args);
    if (!isKeyRef(key) || change?.name !== 'label') return undefined;
    const label = labelHex(String(change.value));
    return label === key.locator.label ? undefined : { ...key.locator, label };
  }
  const keys = Object.values(spec.outputs).filter(({ type }) => type === 'key');
  // The step that generates new material for a KMS key finds its own earlier key by the label.
  if (!createsSecret(step) || spec.role?.kind === 'renew' || typeof args.label !== 'string') return undefined;
  return { serial: description.serial, class: keys.length > 1 ? 'private' : 'secret', label: labelHex(args.label) };
}

async function ownerOfLabel(
  gate: Gate,
  name: LabelOnDevice | undefined,
  vacated: readonly Locator[],
): Promise<string | undefined> {
  const [id] = name === undefined ? [] : await gate.idsWithLabel(name, vacated);
  return name === undefined || id === undefined ? undefined : `another key ${withLabel(name.label, id)}`;
}

interface Arriving extends Omit<NameQuestion, 'hasArrived'> {
  readonly args: Arguments;
  readonly isSuccessor: boolean;
}

/** Describes the key that has the label of the new key, or that of its public key. */
async function rivalOf(gate: Gate, { old, name, vacated, args, isSuccessor }: Arriving): Promise<string | undefined> {
  const id = await gate.foreignIdWithLabel({ old, name, hasArrived: false, vacated });
  if (id !== undefined) return `another key ${withLabel(name.label, id)}`;
  // A new label is for both halves, unless the new name has one for the public key.
  const { newName = {} } = isKeyRef(args.like) ? args.like : {};
  const chosen = newName.publicLabel ?? newName.label;
  const label = chosen === undefined ? undefined : labelHex(chosen);
  const other = await gate.foreignPublicKey({ old, serial: name.serial, label, isSuccessor, vacated });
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
