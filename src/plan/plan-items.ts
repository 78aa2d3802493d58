/** Lists the items of a plan: every key that `where` selects, or every file. */

import { createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { isKind } from '../device/adapter.ts';
import { inParallel, keysAtOnce } from '../device/in-parallel.ts';
import { metaTargetOf } from '../device/names/meta-object.ts';
import { followRenamedKeys } from '../gate/names/renamed-keys.ts';
import { choosesMechanisms } from '../playbook/auto-mechanism.ts';
import type { Step } from '../playbook/model.ts';
import { onlyCopy } from '../primitives/keys/compact-record.ts';
import { otherHalves } from '../primitives/keys/halves.ts';
import { type KeyRecord, type Locator, locatorDigest, locatorName } from '../primitives/keys/key-record.ts';
import { whyUnrecognised } from '../records/identity/rename-notes.ts';
import { type ItemCause, NO_CAUSES, type Warning } from '../records/plans/causes.ts';
import type { KeyList, Listing } from '../records/plans/key-list.ts';
import { isLostUse } from '../records/plans/lost-uses.ts';
import { type CountedDifference, itemName, type PlanHead, type PlanItem } from '../records/plans/model.ts';
import { AMBIGUOUS, type Candidate, decideItems, exposesKeys, PREVIEW_ITEMS } from './decide-items.ts';
import type { Draft } from './draft.ts';
import { EffectCounter } from './forecast/count-effects.ts';
import { DifferenceCounter, lostUseNote } from './forecast/differences.ts';
import { missedHalves, publicKeyNotes, withPublicKeys } from './retirement/public-halves.ts';
import { type ArrivedCopy, arrivedCopyIn } from './saved/arrived-copies.ts';
import type { Pin } from './saved/pin.ts';
import { lacksNamedKey, leftOutWarnings, unselectedWarnings } from './selection/left-out-keys.ts';
import { keepsNames, listedKeys } from './selection/listed-keys.ts';
import type { Renewal } from './selection/renewal.ts';
import { sharedNameRemarks } from './selection/shared-name.ts';
import { isNamesake, itemFiles, type OverFiles, type OverKeys, readSourceKeys } from './selection/sources.ts';
import { reasonsToSkip, type Skip } from './selection/stage-files.ts';
import { hasGatedStep } from './steps/gated-steps.ts';
import { withoutMissingInputs } from './steps/missing-inputs.ts';
import type { PreviewContext } from './steps/step-preview.ts';
import { withApplicationNames } from './target/application-names.ts';
import { withoutIdsOfCopies } from './target/ids-of-copies.ts';
import { unusedColumnNotes, withListedUsages } from './target/listed-usages.ts';
import { withNamedSuccessors } from './target/named-successors.ts';
import { namesOnTarget, withDistinctNames, withNewKeys } from './target/new-names.ts';
import { withPreparedRows } from './target/prepared-rows.ts';
import { renewalStepsOf, tiesToStore } from './target/service-keys.ts';
import { withOwnIds } from './target/successor-ids.ts';
import { rulesOutMechanism } from './wrapping/choose-mechanism.ts';

/** `total` is null while the planner finds the keys or files, and their number while it checks them. */
export type PlanProgress = (count: number, total: number | null) => void;

export interface PlannedItems extends Omit<Candidates, 'candidates' | 'renewal'> {
  readonly items: readonly PlanItem[];
  readonly exposesPlaintext: boolean;
  readonly differences: readonly CountedDifference[];
  readonly effects: EffectCounter;
  /** For each step: the number of moving items for which it may run. */
  readonly stepCounts: ReadonlyMap<Step, number>;
  /** The different ways that the moving items take through the playbook, each as the ids of its steps. */
  readonly ways: readonly (readonly string[])[];
}

/** The limits that a migration sets for the plan of a stage, or a stored plan for its second one. */
export interface Limits {
  readonly pin?: Pin | undefined;
  /** The planner reads only the keys or files with the names of these stored items. */
  readonly only?: readonly PlanItem[] | undefined;
  /** Gets the key of each item whose work is done already. */
  readonly onDuplicate?: ((key: string, copy: ArrivedCopy) => void) | undefined;
  /** Blocks an item that must wait for an earlier stage. */
  readonly hold?: Pin['objection'] | undefined;
  /** For the stage that stores certificates, by the paths of their files. */
  readonly certificates?: ReadonlyMap<string, JudgedCertificate> | undefined;
}

export interface JudgedCertificate {
  /** The reason why the certificate must not be stored. */
  readonly skip?: string;
  /** The value of `item.like`. */
  readonly like?: string;
  /** The `listedName` of the old key whose successor gets the certificate. */
  readonly oldKey?: string;
}

/** These callbacks let the caller begin other work before the plan is complete. */
interface PlanCallbacks {
  /** Called for each exportable key, as soon as the source has shown it. */
  readonly onExportable?: ((key: KeyRecord) => void) | undefined;
  readonly onListed?: () => void;
}

export async function planItems(
  context: PreviewContext,
  onProgress: PlanProgress = () => undefined,
  list?: KeyList,
  limits: Limits = {},
  { onExportable, onListed }: PlanCallbacks = {},
): Promise<PlannedItems> {
  const { playbook, planScope } = context;
  const { pin, hold, onDuplicate } = limits;
  let exposesPlaintext = exposesKeys(playbook, planScope);
  const stepCounts = new Map<Step, number>();
  const effects = new EffectCounter(context);
  const onFound = (count: number): void => onProgress(count, null);
  const { candidates, renewal, ...found } = await findCandidates(context, list, limits, { onFound, onExportable });
  onListed?.();
  const items: PlanItem[] = [];
  const ways = new Map<string, readonly string[]>();
  const differences = new DifferenceCounter();
  for await (const { candidate, draft } of decideItems(candidates, context)) {
    for (const [at, reason] of draft.reasons.entries()) draft.reasons[at] = withoutMissingInputs(reason, playbook);
    noteLostUses(draft);
    const item = planItem(candidate, draft, items.at(-1));
    // The digest of any other plan covers its causes, and a saved plan must keep its digest.
    const code = context.isSurvey === true && draft.action === 'block' ? causeForSurvey(draft) : undefined;
    if (code !== undefined) Object.assign(item, { causes: [...causesOf(draft), { code }] });
    if (draft.action === 'duplicate') onDuplicate?.(item.key, arrivedCopyIn(draft, playbook));
    const objection = pin?.objection(item) ?? hold?.(item) ?? null;
    if (draft.action === 'move' && objection === null) {
      exposesPlaintext ||= exposesKeys(playbook, planScope, draft.scope);
      differences.add(draft.differences, itemName(item));
      if (context.isSurvey !== true) Object.assign(item, { effects: effects.addItem(item, draft.calls, draft.scope) });
      for (const { step } of draft.calls) stepCounts.set(step, (stepCounts.get(step) ?? 0) + 1);
      const way = draft.calls.map(({ step }) => step.id);
      ways.set(way.join(), way);
    } else if (draft.action === 'skip' && draft.fileSteps !== undefined) {
      exposesPlaintext ||= draft.calls.some(({ step }) => step.exposesPlaintext);
      const fileSteps = shared(draft.fileSteps, items.at(-1)?.fileSteps);
      Object.assign(item, { fileSteps, effects: effects.addItem(item, draft.calls, draft.scope) });
    }
    const count = items.push(objection === null ? item : { ...item, causes: NO_CAUSES, ...objection });
    if (count % PREVIEW_ITEMS === 0 || count === candidates.length) onProgress(count, candidates.length);
    // Simulated devices answer without a turn of the event loop, and Ctrl-C needs one.
    if (count % PREVIEW_ITEMS === 0) await new Promise(setImmediate);
  }
  const counted = differences.counted.map((each) => ({ ...each, reason: withoutMissingInputs(each.reason, playbook) }));
  const warnings = [...found.warnings, ...((await renewal?.warningsFor(items)) ?? [])];
  return {
    ...found,
    warnings,
    items,
    differences: counted,
    effects,
    stepCounts,
    ways: [...ways.values()],
    exposesPlaintext,
  };
}

/** The note is routine, because "Cannot be undone" sums up these losses. */
function noteLostUses(draft: Draft): void {
  const { action, differences, notes, routineNotes } = draft;
  if (action !== 'move') return;
  const lost = differences.filter(isLostUse).map(({ attribute }) => attribute);
  if (lost.length > 0) draft.lacks = [...new Set(lost)];
  const note = lostUseNote(differences);
  if (note !== undefined) routineNotes.push(notes.push(note) - 1);
}

function planItem({ key, label, problem, place, source }: Candidate, draft: Draft, previous?: PlanItem): PlanItem {
  const { action, reasons } = draft;
  const mechanism = action === 'move' ? draft.scope.key?.mechanism : undefined;
  // All candidates stay in memory until the plan is complete, so the item shares the object of its candidate.
  if (mechanism !== undefined) Object.assign(source, { mechanism });
  Object.assign(source, tiesToStore(draft));
  const index = previous === undefined ? 0 : previous.index + 1;
  const notes = shared(draft.notes, previous?.notes);
  const text = reasons.join('; ').replaceAll('.; ', '; ');
  const reason = action === 'block' && problem === undefined && place !== undefined ? `${place}: ${text}` : text;
  // A field that is added later would need more memory than one that is only filled in.
  const item = {
    index,
    key,
    label,
    action,
    reason: action === 'move' ? null : onlyCopy(reason),
    notes,
    routineNotes: notes.length === 0 ? undefined : shared(draft.routineNotes, previous?.routineNotes),
    source,
    effects: undefined,
  };
  const { gate, trust, isTrustOpen, unused, refutes, isUnproven, successor, successorType, successorName } = draft;
  const isAsked = gate !== undefined && (action === 'move' || action === 'duplicate');
  Object.assign(
    item,
    (action === 'block' || action === 'skip') && { causes: shared(causesOf(draft), previous?.causes) },
    successor && { successor },
    draft.hasSubstitute && { hasSubstitute: true },
    trust && { trust },
    isTrustOpen && { isTrustOpen },
    action === 'move' && unused && { unused },
    action === 'move' && draft.lacks && { lacks: shared(draft.lacks, previous?.lacks) },
    action === 'move' && draft.isExportable && { isExportable: true },
    successorType && { successorType },
    successorName && { successorName },
  );
  return Object.assign(item, isAsked && { gate }, refutes && { refutes }, isUnproven && { isUnproven });
}

/** Most items have the same lists as the item before them, and share them to save memory. */
const shared = <Value>(list: readonly Value[], previous: readonly Value[] | undefined): readonly Value[] =>
  previous !== undefined && isDeepStrictEqual(previous, list) ? previous : list;

function causesOf({ blocks, skipCause, hasRetiredKey }: Draft): readonly ItemCause[] {
  if (skipCause !== undefined) return [{ code: skipCause }];
  const causes = blocks.flatMap(({ cause, values }) => (cause ? { code: cause, ...(values && { values }) } : []));
  return hasRetiredKey ? [...causes, { code: 'retired-key' }] : causes;
}

function causeForSurvey({ blocks, lacksMechanism = rulesOutMechanism(blocks) }: Draft): ItemCause['code'] | undefined {
  if (lacksMechanism || blocks.some(({ isRefusedKind }) => isRefusedKind)) return 'refused-kind';
  return blocks.length > 0 && blocks.every(({ isNameTaken }) => isNameTaken) ? 'name-taken' : undefined;
}

interface Candidates {
  readonly candidates: readonly Candidate[];
  readonly warnings: readonly Warning[];
  /** Sentences that even the short form of a plan shows. */
  readonly notes?: readonly string[];
  /** The mistakes in the list of keys. */
  readonly blocks?: readonly string[];
  readonly inventory?: PlanHead['inventory'];
  /** All keys of the source device, also those that the playbook does not select. */
  readonly present?: readonly KeyRecord[];
  readonly renewal?: Renewal | undefined;
}

interface Reading extends Pick<PlanCallbacks, 'onExportable'> {
  readonly onFound?: (count: number) => void;
}

/** Reads the source, and gives each item its name and its orders. No step is previewed yet. */
export async function findCandidates(
  context: PreviewContext,
  list: KeyList | undefined,
  limits: Limits,
  reading: Reading = {},
): Promise<Candidates> {
  const { over } = context.playbook;
  if (over === null) return { candidates: [], warnings: [] };
  if (over.kind === 'keys') return await keyCandidates(context, over, list, { ...limits, ...reading });
  return await fileCandidates(context, over, list, { ...limits, ...reading });
}

async function keyCandidates(
  context: PreviewContext,
  over: OverKeys,
  list: KeyList | undefined,
  { pin, only, onFound: onProgress, onExportable }: Limits & Reading,
): Promise<Candidates> {
  const { playbook, devices, salt } = context;
  const { inputs } = context.planScope;
  const read = await readSourceKeys(over, {
    playbook,
    devices,
    inputs,
    salt,
    onProgress,
    onExportable,
    pin,
    only: only && distinctNames(only),
    listed: list !== undefined && 'found' in list ? list.found.keys() : undefined,
    ledger: context.gate?.ledger,
  });
  const keys = withPublicKeys(read, playbook, inputs);
  const device = devices.get(over.from)?.settings.name ?? over.from;
  const present = keys.map(({ record }) => record);
  const ledger = over.isObjects ? undefined : context.gate?.ledger;
  const old = devices.get(over.from);
  // Only a whole inventory shows that a name has vanished.
  if (ledger !== undefined && old !== undefined && salt !== null && only === undefined) {
    const others = [...devices.values()].filter(({ description }) => description.serial !== old.description.serial);
    // The list of a stage comes from a survey or a check, which has looked at the other devices already.
    const chosen = list !== undefined && 'found' in list ? [] : keys.flatMap((key) => (key.isChosen ? key.record : []));
    await followRenamedKeys({ ledger, old, keys: present, hasPublicKeys: true, others, chosen });
  }
  const listed = list && listedKeys(list, present, { device, names: context.gate?.ledger.names });
  const listingOf = ({ locator }: KeyRecord): Listing | undefined =>
    listed?.isOfOtherPair?.(locator) ? undefined : listed?.found.get(locatorName(locator));
  const wanted = listed === undefined ? keys : keys.filter(({ record }) => listingOf(record) !== undefined);
  const steps = only === undefined && !over.isObjects ? renewalStepsOf(playbook) : undefined;
  const renewal =
    steps &&
    (await (await import('./selection/renewal.ts')).selectRenewal({ context, steps, over, keys, list, listingOf }));
  const itemKey = itemKeys();
  const nameOf = namesOnTarget(context);
  const otherHalfOf = halvesFor(context, present);
  const missed = missedHalves(wanted, playbook);
  const sourceOf = (record: KeyRecord, key: string): PlanItem['source'] => {
    const listing = listingOf(record);
    const promised = pin?.promisedKey({ key });
    const otherHalf = only === undefined ? otherHalfOf?.(record.locator) : promised?.otherHalf;
    // A stored plan has promised the name that follows from the aliases of that time.
    const named = record.aliases && promised ? promised.record : record;
    const newName = nameOf(named, listing?.newName, otherHalf);
    // V8 gives an empty object room for four fields, so the mechanism can be added later without more memory.
    const source = Object.assign(
      {},
      { kind: 'key', record } as const,
      listing,
      newName !== listing?.newName && { newName },
    );
    const missedPublicKeys = missed.get(record.locator)?.map(({ locator: { id, label } }) => ({ id, label }));
    const { mechanism, preparedKey, recordedKey = renewal?.tieOf(record) } = promised ?? {};
    Object.assign(source, mechanism && { mechanism }, preparedKey && { preparedKey }, recordedKey && { recordedKey });
    return Object.assign(source, otherHalf && { otherHalf }, missedPublicKeys && { missedPublicKeys });
  };
  // Only the backup of a YubiHSM can wrap an object that is no key, and it names its mechanism.
  const skipsCertificates = choosesMechanisms(playbook);
  const doubtAbout = ({ locator }: KeyRecord) => (ledger && whyUnrecognised(ledger, locator)) ?? undefined;
  const remarks = old && sharedNameRemarks(present, old, { playbook, isMigration: context.migration !== undefined });
  const candidates = (renewal?.sources ?? wanted.filter(({ isChosen }) => isChosen)).map(
    ({ record, isAmbiguous, isUnclear }): Candidate => {
      const key = itemKey(locatorDigest(record.locator));
      const { problem, note } = remarks?.get(record) ?? {};
      return {
        key,
        label: record.label,
        source: sourceOf(record, key),
        // An object of an unknown type is usually no key, so the steps may skip it.
        problem: isAmbiguous
          ? AMBIGUOUS
          : (isUnclear && record.type !== 'other' && record.reason) || (problem ?? doubtAbout(record)),
        ...(note !== undefined && { note }),
        ...(skipsCertificates && record.isCertificate && { skip: 'is a certificate, and no key' }),
        ...(skipsCertificates && metaTargetOf(record.locator) && { skip: 'is a meta object with a name, and no key' }),
      };
    },
  );
  // The keys are sorted, so those with the same name are neighbours.
  const names = keys.filter(
    ({ record }, at) => record.class !== 'public' && !record.isLogin && !isNamesake(keys[at - 1]?.record, record),
  );
  const serial = devices.get(over.from)?.description.serial;
  const takesVersions = playbook.each.some(({ spec }) => spec.takesVersions === true);
  const whole = (all: typeof keys): typeof keys =>
    takesVersions ? all.filter(({ record }) => record.versionOf === undefined) : all;
  // A listed version stays behind if its key is not listed.
  const labels = new Set(takesVersions ? wanted.map(({ record }) => record.label) : []);
  const unaccompanied = takesVersions
    ? wanted.filter(({ record }) => record.versionOf === undefined || !labels.has(record.versionOf))
    : wanted;
  const warnings =
    listed === undefined
      ? leftOutWarnings({ device, keys: whole(keys), over, playbook, inputs })
      : unselectedWarnings(unaccompanied, device, whole(names).length);
  const blocks = [...(listed?.problems ?? [])];
  if (keepsNames(playbook) && candidates.some(({ source }) => source.kind === 'key' && source.newName !== undefined))
    blocks.push('this playbook cannot give new names; take them out of the list');
  if (over.isObjects) return { candidates, warnings, blocks };
  const rows = withListedUsages(withApplicationNames(candidates, context, pin), context);
  const chosen = await withPreparedRows(rows, context);
  const named = await withOwnIds(await withNamedSuccessors(chosen, context), context, { present, pin });
  return {
    blocks,
    notes: [...unusedColumnNotes(candidates, context), ...publicKeyNotes(wanted, playbook)],
    inventory:
      serial === undefined
        ? undefined
        : { serial, keys: names.length, ...(lacksNamedKey({ keys, over, inputs }) && { lacksNamedKey: true }) },
    present,
    renewal,
    candidates: withoutIdsOfCopies(withDistinctNames(named, context), context, present),
    // A renewal says itself what it leaves out.
    warnings: renewal?.sources.length ? [] : warnings,
  };
}

function distinctNames(items: readonly PlanItem[]): readonly Locator[] {
  const locators = items.flatMap(({ source }) => (source.kind === 'key' ? source.record.locator : []));
  return [...new Map(locators.map((locator) => [locatorName(locator), locator])).values()];
}

/** A successor takes the label of the old public key, and a retirement judges a public key by its private key. */
function halvesFor(
  { playbook, devices }: PreviewContext,
  keys: readonly KeyRecord[],
): ReturnType<typeof otherHalves> | null {
  const holder = devices.get(playbook.each.find(({ action }) => action === 'generate-successor-pair')?.target ?? '');
  if (holder !== undefined) return isKind(holder.settings, 'pkcs11') ? otherHalves('private', keys) : null;
  return hasGatedStep(playbook) ? otherHalves('public', keys) : null;
}

async function fileCandidates(
  context: PreviewContext,
  over: OverFiles,
  list: KeyList | undefined,
  { certificates, only, onFound: onProgress }: Limits & Reading,
): Promise<Candidates> {
  const { source, files: all } = await itemFiles(over, context.planScope, {
    onProgress,
    fileStates: context.fileStates,
  });
  const paths = only && new Set(only.map((item) => item.source.kind === 'file' && item.source.path));
  const files = paths === undefined ? all : all.filter(({ path }) => paths.has(path));
  const none = over.isManifest ? `${source} lists no file` : `no file matches ${source}`;
  const itemKey = itemKeys();
  const skipped: (Skip | undefined)[] = [];
  if (context.migration !== undefined) {
    const whySkipped = reasonsToSkip(context, list);
    for (const file of files) {
      const skip = certificates?.get(file.path)?.skip;
      skipped.push(skip === undefined ? await whySkipped(file) : { skip });
    }
  }
  const { conversionNotes, judgeByRecord } = await import('./selection/recorded-files.ts');
  const own = files.filter((_, at) => skipped[at] === undefined);
  const notes = await conversionNotes(own, source, context);
  const named = await withNewKeys(files, context);
  const verdicts = await inParallel(
    named.entries(),
    keysAtOnce(context.devices.values()),
    async ([at, file]) => skipped[at] ?? (await judgeByRecord(file, source, context)),
  );
  const likeOf = (path: string): JudgedCertificate => {
    const like = certificates?.get(path)?.like;
    return like === undefined ? {} : { like };
  };
  const candidates = named.map(
    ({ path, name, size, row, problem, place }, at): Candidate => ({
      key: itemKey(createHash('sha256').update(`file/${path}`).digest().toString('hex', 0, 8)),
      label: name,
      source: { kind: 'file', path, size, ...(row === undefined ? likeOf(path) : { row }) },
      problem,
      place,
      ...verdicts[at],
    }),
  );
  return { candidates, notes, warnings: files.length === 0 ? [none] : [] };
}

/** Returns a function that makes the `key` of an item from its digest. If a digest comes again, it gets a number. */
function itemKeys(): (digest: string) => string {
  const copies = new Map<string, number>();
  return (digest) => {
    const copy = (copies.get(digest) ?? 0) + 1;
    copies.set(digest, copy);
    return copy === 1 ? digest : `${digest}-${copy}`;
  };
}
