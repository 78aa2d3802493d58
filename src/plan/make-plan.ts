/** Makes a plan: what a run would do with every key, and why. The planner leaves every device as it is. */

import { randomBytes } from 'node:crypto';
import type { Fact } from '../device/action-spec.ts';
import type { BoundDevice } from '../device/adapter.ts';
import type { FileStates } from '../device/built-in/file-states.ts';
import { KeyferryError } from '../errors/keyferry-error.ts';
import type { OpenFolders } from '../gate/folder-pairs.ts';
import { GroundsCounter, groundsInWords, hasGrounds } from '../gate/grounds.ts';
import type { KeyRecord } from '../keys/key-record.ts';
import { Ledger } from '../ledger/ledger.ts';
import { storedWarnings, type Warning } from '../plan-model/causes.ts';
import { digestDocument, documentDigest, type HeadWithoutDigest, hashItems, planDevice } from '../plan-model/digest.ts';
import { type CountedEffect, effectLines } from '../plan-model/effects.ts';
import type { KeyList } from '../plan-model/key-list.ts';
import { PLAN_FORMAT, type Plan, type PlanItem, type PlanStepLine, summaryOf } from '../plan-model/model.ts';
import { namingLines, workSteps } from '../plan-model/work.ts';
import { choosesMechanisms } from '../playbook/auto-mechanism.ts';
import type { Json, Playbook, Scope, Step, Template } from '../playbook/model.ts';
import { roomWarnings } from './forecast/disk-room.ts';
import { estimate, fileEstimate } from './forecast/estimate.ts';
import { leftOutSentences } from './forecast/left-out-items.ts';
import { sharedNameWarnings } from './forecast/shared-names.ts';
import { contradictionFindings, type PlanFindings, planFindings, previewAhead } from './plan-findings.ts';
import { type Limits, type PlanProgress, planItems } from './plan-items.ts';
import { lateKeyWarnings, openDataWarnings } from './retirement/open-data.ts';
import { trustStatementsIn, trustWarnings, unansweredIn } from './retirement/replaced-signers.ts';
import { switchedOffWarnings, weakBackupWarnings } from './retirement/switched-off-keys.ts';
import type { Pin } from './saved/pin.ts';
import { emptyPlanBlocks } from './selection/missed-keys.ts';
import { differencesOf, factOf, isArrivalFact } from './steps/gated-steps.ts';
import { mayRun, templateReferences } from './steps/preview-arguments.ts';
import { changesAttributes, destroysFoundKey, previewPreparedChanges } from './steps/preview-changes.ts';
import { deletesOnlyTemporaryObjects, deletesSource, effectivePlaybook, routesOf } from './steps/routes.ts';
import { sideLossBlocks } from './steps/side-losses.ts';
import { previewContext } from './steps/step-preview.ts';
import { chosenMechanisms } from './wrapping/choose-mechanism.ts';
import { moreCanaries } from './wrapping/more-canaries.ts';
import { type TrialMemory, Trials } from './wrapping/trials.ts';

export interface MakePlanOptions {
  readonly playbook: Playbook;
  /** The resolved inputs, without secrets. */
  readonly inputs: Readonly<Record<string, unknown>>;
  /** Maps roles to open devices. */
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** Maps names to the SHA-256 of the approver's public key (SPKI), in hex. */
  readonly approvers: Readonly<Record<string, string>>;
  /** False: no key is used, so there are neither fingerprints nor check values (KCV). */
  readonly fingerprint: boolean;
  readonly version: string;
  /** The results of earlier runs. Default: nothing. */
  readonly ledger?: Ledger;
  /** Narrows the playbook to these keys. */
  readonly keyList?: KeyList | undefined;
  /** True if the operator has set the input `prefix`, even if to the value of its default. */
  readonly isPrefixGiven?: boolean;
  readonly migration?: string | undefined;
  /** The name of a device on which the plan must not switch off or destroy any key. */
  readonly keepsKeysOn?: string | undefined;
  /** Set if the plan may only do what a saved one has promised. */
  readonly pin?: Pin | undefined;
  readonly hold?: Limits['hold'];
  readonly certificates?: Limits['certificates'];
  /** The reason with which the operator overrides the gate. */
  readonly override?: string | undefined;
  /** Gets all keys of the source device, also those that the playbook does not select. */
  readonly onInventory?: (keys: readonly KeyRecord[]) => void;
  readonly openFolders?: OpenFolders;
  readonly escrows?: readonly BoundDevice[];
  readonly readers?: ReadonlyMap<string, BoundDevice> | undefined;
  /** Looks at devices that the playbook does not name. Default: nothing. */
  readonly lookAround?: () => Promise<PlanFindings>;
  /** The results of the trials that earlier plans of the same command have made. */
  readonly trials?: TrialMemory | undefined;
  readonly fileStates?: FileStates | undefined;
  /** True if keys will probably move, so that it pays to prepare their trials before they are known. */
  readonly expectsMoves?: boolean;
  /** True if the plan only finds the routes of the keys for a migration. */
  readonly isSurvey?: boolean;
  readonly now?: () => Date;
  /** Default: 16 random bytes. */
  readonly salt?: Uint8Array;
  readonly onProgress?: PlanProgress;
}

/** Rejects with errors of devices and expressions. */
export async function makePlan(options: MakePlanOptions): Promise<Plan> {
  const { playbook, devices } = options;
  for (const role of Object.keys(playbook.devices)) {
    if (!devices.has(role)) {
      throw new KeyferryError('device-unknown', `no device is bound to ${role}, which the playbook needs`);
    }
  }
  const inputs = withoutSecrets(options);
  const { pin } = options;
  const salt = (pin && Buffer.from(pin.head.salt, 'hex')) ?? options.salt ?? saltOf(devices) ?? randomBytes(16);
  const { ledger = new Ledger(), override, keyList, migration } = options;
  const gateWarnings = new Set<string>();
  const counter = new GroundsCounter();
  const trials = new Trials(options.trials);
  const lines = (steps: Playbook['each']) => steps.map((step) => stepLine(step, devices, playbook, inputs));
  const general = previewContext({
    work: workSteps({ each: lines(playbook.each) }, playbook.each),
    trials,
    playbook,
    devices,
    salt: options.fingerprint ? salt : null,
    routes: routesOf(playbook),
    ledger,
    override,
    migration,
    isSurvey: options.isSurvey,
    repeatsProofs: options.ledger !== undefined,
    openFolders: options.openFolders,
    escrows: options.escrows,
    readers: options.readers,
    fileStates: options.fileStates ?? (playbook.files ?? ledger.files.adapter)?.newOwner('once'),
    warnings: gateWarnings,
    grounds: counter,
    namesDifferences: true,
    now: (options.now?.() ?? new Date()).getTime(),
    planScope: { inputs, steps: {} },
  });
  const isFollowed = changesAttributes(playbook) || destroysFoundKey(playbook);
  const context = isFollowed ? { ...general, prepared: await previewPreparedChanges(general) } : general;
  const previewItems = async (): ReturnType<typeof planItems> => {
    const pairs = options.expectsMoves === true ? trials.generateAhead(context) : undefined;
    let ahead: Promise<void> | undefined;
    try {
      return await planItems(context, options.onProgress, keyList, options, () => {
        ahead = previewAhead(context);
      });
    } finally {
      await pairs;
      await Promise.all([trials.end(), ahead]);
    }
  };
  // The inventory comes first, because it reads everything that the previews need to know about the source keys. So
  // each key is read only once.
  const {
    items,
    warnings,
    notes = [],
    differences,
    effects,
    stepCounts,
    ways,
    exposesPlaintext,
    inventory,
    present,
    leftOutByDefault = 0,
    blocks = [],
  } = await previewItems();
  if (present !== undefined) options.onInventory?.(present);
  const having = (gate: PlanItem['gate']): number =>
    items.filter((item) => item.gate === gate && item.action === 'move').length;
  const findings = await planFindings(context, options.approvers, exposesPlaintext);
  const around = await options.lookAround?.();
  const summary = summaryOf(items);
  const contradictions = contradictionFindings(context, summary.move);
  const shareOf = (step: Step): number => (stepCounts.get(step) ?? 0) / Math.max(1, summary.move);
  const pace = fileEstimate(items, playbook) ?? estimate(summary.move, playbook, context.planScope, devices, shareOf);
  const possibleLines = (steps: Playbook['each']) => lines(steps.filter((step) => mayRun(step, context.planScope)));
  const each = withPartialWork(lines(playbook.each), ways);
  const effective = effectivePlaybook(playbook, summary.move > 0 || items.some(({ fileSteps }) => fileSteps));
  const canaries = await moreCanaries(items, context);
  // A source that cannot generate the canary of the playbook may still generate those of the other kinds.
  const hasOwn = findings.canaryBlocks.length === 0 || canaries.length === 0 || !choosesMechanisms(playbook);
  const mechanisms = chosenMechanisms(items, { others: canaries, hasOwn }, context);
  const sentCanaries = mechanisms.canaryMechanisms
    ? Object.keys(mechanisms.canaryMechanisms).length
    : canaries.length + 1;
  const openSteps = [...effective.prepare, ...effective.finally].filter((step) => !findings.doneSteps.has(step));
  const trustStatements = trustStatementsIn(items);
  const stated = items.filter(({ unused }) => unused !== undefined);
  const workingKeys =
    stated.length === 0
      ? undefined
      : await (await import('./retirement/working-keys.ts')).workingKeysIn(stated, { playbook, devices, ledger });
  const unanswered = await unansweredIn(items, options, ledger);
  const countedEffects = effects.counted(openSteps, effective.canary === null ? 0 : sentCanaries);
  const notable = [
    ...notes,
    ...leftOutSentences(items, playbook),
    ...sharedNameWarnings(items, countedEffects),
    ...(workingKeys?.sentences ?? []),
    ...(await trustWarnings(items, options)),
    ...trustStatements,
    ...unanswered,
    ...(await lateKeyWarnings({ playbook, inputs, items }, ledger)),
  ];
  const head: HeadWithoutDigest = {
    format: formatFor(items, choosesMechanisms(playbook) || keyList !== undefined),
    playbook: playbook.name,
    title: playbook.title,
    inputs,
    devices: Object.keys(playbook.devices)
      .sort()
      .flatMap((role) => devices.get(role) ?? [])
      .map(planDevice),
    approvers: { ...options.approvers },
    summary,
    prepare: possibleLines(effective.prepare),
    canary: effective.canary === null ? null : stepLine(effective.canary, devices, playbook),
    ...(canaries.length === 0 ? {} : { moreCanaries: canaries }),
    ...mechanisms,
    ...(trials.results.length === 0 ? {} : { trials: trials.results }),
    each,
    afterEach: possibleLines(playbook.afterEach),
    finally: lines(effective.finally),
    exposesPlaintext,
    estimateSeconds: pace.seconds,
    salt: Buffer.from(salt).toString('hex'),
    fingerprinted: options.fingerprint,
    itemsHash: hashItems(items),
    blocks: [
      ...blocks,
      ...(exposesPlaintext && pin?.mayExpose === false ? ['it now needs plaintext, and the saved plan does not'] : []),
      ...(hasOwn ? findings.canaryBlocks : []),
      ...findings.blocks,
      ...contradictions.blocks,
      ...sideLossBlocks(context.prepared?.sideLosses ?? [], items, playbook),
      ...(options.keepsKeysOn === undefined ? [] : lossesOn(options.keepsKeysOn, countedEffects)),
      ...(around?.blocks ?? []),
      ...emptyPlanBlocks(playbook, { summary, each }),
    ],
    ...storedWarnings([
      ...(override === undefined
        ? []
        : [`the operator overrides the gate for ${having('overridden')} of these keys, and says: ${override}`]),
      ...((keyList !== undefined && 'rows' in keyList && keyList.notes) || []),
      ...gateWarnings,
      ...notable,
      ...(around?.warnings ?? []),
      ...findings.warnings,
      ...contradictions.warnings,
      ...warnings,
      ...(await roomWarnings(items, playbook)),
      ...openDataWarnings({ playbook, inputs, items }, ledger).map(
        (text): Warning => ({ text, cause: { code: 'open-data' } }),
      ),
      ...switchedOffWarnings({ each, items }, ledger),
      ...weakBackupWarnings(playbook, items),
      ...(options.fingerprint
        ? []
        : [
            'the plan has no fingerprints: only the run will find keys that are already on the target, and keys that cannot be compared',
          ]),
      ...(pace.inWords === null ? [] : [pace.inWords]),
    ]),
    ...(notable.length === 0 ? {} : { notable }),
    ...(trustStatements.length === 0 ? {} : { trustStatements }),
    ...(workingKeys === undefined ? {} : { workingKeys }),
    ...(hasGrounds(counter.grounds) && { grounds: [...groundsInWords(counter.grounds), ...unanswered] }),
    ...(differences.length === 0 ? {} : { differences }),
    effects: countedEffects,
    version: options.version,
    createdAt: (options.now?.() ?? new Date()).toISOString(),
    ...(inventory === undefined ? {} : { inventory }),
    ...(leftOutByDefault === 0 || options.isPrefixGiven ? {} : { leftOutByDefault }),
    ...(keyList === undefined ? {} : { keyList: listInWords(keyList) }),
    ...(migration === undefined ? {} : { migration }),
    ...(override === undefined ? {} : { override }),
    ...(having('only-here') === 0 ? {} : { onlyHere: having('only-here') }),
    ...(playbook.file === undefined ? {} : { playbookFile: playbook.file }),
  };
  const document = digestDocument(head, playbook.document);
  return { head: { ...head, document, digest: documentDigest(document) }, items };
}

function lossesOn(device: string, effects: readonly CountedEffect[]): readonly string[] {
  const losses = effects.filter((each) => each.device === device && (each.fate === 'destroyed' || each.switchesOff));
  return effectLines(losses).map(
    (line) =>
      `its playbook would switch off or destroy keys, which migrate never does (${line}); take that step out, and use keyferry retire`,
  );
}

/** Marks the work that names the plan, if some items take a way without it. */
function withPartialWork(each: readonly PlanStepLine[], ways: readonly (readonly string[])[]): readonly PlanStepLine[] {
  const naming = namingLines({ each });
  if (ways.every((way) => naming.some(({ id }) => way.includes(id)))) return each;
  return each.map((line) => (naming.includes(line) ? { ...line, isPartial: true } : line));
}

/** Returns the oldest format that can hold the plan, so that earlier releases can still run most plans. */
function formatFor(items: readonly PlanItem[], hasChoices: boolean): HeadWithoutDigest['format'] {
  if (items.some(needsNewestFormat)) return PLAN_FORMAT;
  if (items.some(({ source }) => source.kind === 'key' && source.listedUsage !== undefined)) return 3;
  return hasChoices || items.some(hasNewName) ? 2 : 1;
}

function needsNewestFormat({ source }: PlanItem): boolean {
  if (source.kind !== 'key') return false;
  const { preparedKey, recordedKey, otherHalf, record } = source;
  return (preparedKey ?? recordedKey ?? otherHalf ?? record.pkcs11Name ?? record.isMetaObject) !== undefined;
}

const hasNewName = ({ source }: PlanItem): boolean => source.kind === 'key' && source.newName !== undefined;

function listInWords(list: KeyList): string {
  if ('found' in list) return 'the keys that the migration has chosen';
  return [list.file, list.sheet && `sheet ${list.sheet}`, list.wave && `wave ${list.wave}`].filter(Boolean).join(', ');
}

/** Some devices, such as folders, have one fixed salt. Returns that salt, or undefined if no device has one. */
function saltOf(devices: MakePlanOptions['devices']): Uint8Array | undefined {
  const salts = [...devices.values()].flatMap(({ description }) => description.salt ?? []);
  return salts[0] === undefined ? undefined : new Uint8Array(Buffer.from(salts[0], 'hex'));
}

/** Removes inputs that the playbook declares as secret, in case the caller passed them. */
function withoutSecrets({ inputs, playbook }: MakePlanOptions): Record<string, Json> {
  const publicInputs = Object.entries(inputs).filter(([name]) => playbook.inputs[name]?.type !== 'secret');
  return Object.fromEntries(publicInputs.map(([name, value]) => [name, value as Json]));
}

/** Describes a step for the plan. */
export function stepLine(
  step: Step,
  devices: ReadonlyMap<string, BoundDevice>,
  playbook: Pick<Playbook, 'prepare' | 'each' | 'afterEach'>,
  inputs: Scope['inputs'] = {},
): PlanStepLine {
  const object = destroyedObjects(step);
  const establishes = factOf(step, playbook);
  const work = workOf(step, playbook);
  const differs = isArrivalFact(establishes) ? differencesOf(step, { inputs, steps: {} }) : [];
  return {
    id: step.id,
    do: `${step.target}.${step.action}`,
    summary: step.name ?? step.spec.summary,
    // Steps without a device are built into keyferry.
    device: devices.get(step.target)?.settings.name ?? 'keyferry',
    effect: step.spec.effect,
    pointOfNoReturn: step.spec.pointOfNoReturn === true,
    establishes,
    ...(differs.length === 0 ? {} : { differs }),
    ...(work === undefined ? {} : { work }),
    ...(object === null ? {} : { object }),
    ...(step.spec.effect === 'destroy' ? { deletes: deletedKind(step, playbook) } : {}),
    ...(step.spec.isForPeople === true ? { isForPeople: true } : {}),
    ...(step.approval === null ? {} : { quorum: step.approval.quorum }),
  };
}

const WORKS: Readonly<Partial<Record<Fact, PlanStepLine['work']>>> = {
  successor: 'replace',
  certificate: 'certify',
  'encryption-off': 'retire',
  'decryption-off': 'retire',
  unused: 'retire',
  result: 'reencrypt',
  'result-in-place': 'commit',
  packed: 'pack',
  'object-packed': 'pack',
  trial: 'try',
  receipt: 'confirm',
  'service-material': 'rotate',
};

/**
 * The work is `destroy` only if all steps read or delete. A run that first moves the item and then deletes it counts as
 * a move.
 */
function workOf(step: Step, playbook: Pick<Playbook, 'prepare' | 'each' | 'afterEach'>): PlanStepLine['work'] {
  const { each } = playbook;
  const { establishes } = step.spec;
  const work = establishes && WORKS[establishes];
  // A run that brings keys to a device also confirms them.
  const isArriving = each.some((other) => isArrivalFact(factOf(other, playbook)));
  if (work !== undefined && !(work === 'confirm' && isArriving)) return work;
  const isOnlyDeleting = each.every(({ spec }) => spec.effect === 'read' || spec.effect === 'destroy');
  return isOnlyDeleting && deletesSource(step) ? 'destroy' : undefined;
}

function deletedKind(step: Step, playbook: Pick<Playbook, 'prepare' | 'each'>): PlanStepLine['deletes'] {
  if (deletesSource(step)) return 'source';
  return deletesOnlyTemporaryObjects(step, playbook) ? 'temporary' : 'other';
}

/**
 * Names the object that a destroying step deletes, so that the reader can tell a source key from the run's own wrapping
 * key. Returns null if the arguments name no object.
 */
function destroyedObjects(step: Step): string | null {
  if (step.spec.effect !== 'destroy') return null;
  const names = Object.values(step.with).flatMap((template) => nameOf(template));
  return names.length === 0 ? null : [...new Set(names)].join(', ');
}

const nameOf = (template: Template): string[] =>
  templateReferences(template).flatMap((reference) => {
    if (reference.kind === 'step') return [`${reference.output.replaceAll('_', ' ')} of step ${reference.step}`];
    if (reference.kind === 'key') return ['the source key itself'];
    return reference.kind === 'item' ? ['the file itself'] : [];
  });
