/** Chooses the playbook of a stage, and has all changes that a migration makes to it. */

import { fileURLToPath } from 'node:url';
import type { DeviceSettings } from '../../../device/adapter.ts';
import { canSwitchOffKeys } from '../../../device/migration-abilities.ts';
import { deletesSource } from '../../../plan/steps/routes.ts';
import { actionsOf } from '../../../playbook/actions.ts';
import { readInputs } from '../../../playbook/declared-inputs.ts';
import type { InputSpec, Json, Playbook, Step } from '../../../playbook/model.ts';
import { parsePlaybookDocument } from '../../../playbook/parse-playbook.ts';
import { fieldOf, Problems } from '../../../playbook/source-tree.ts';
import { bringsObjects, isRetiring, STAGES, type StageName } from '../../../playbook/stages.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { editedCopies, readPlaybook } from '../../project/named-playbook.ts';
import { packagedPlaybook } from '../../project/package-files.ts';
import { adaptersNamed, treeOf } from '../../project/read-devices.ts';
import type { Work } from '../work.ts';
import type { StagePlaybook } from './stage.ts';

type Fields = Readonly<Record<string, Json>>;

const CHANGES: Readonly<Partial<Record<StageName, (work: Work, playbook: Playbook) => Promise<Playbook>>>> = {
  escrow: withExportableCopies,
  certificates: withInheritance,
};

/**
 * `usual` is the playbook of the package. An edited copy in the folder takes its place, because it may have approvals.
 */
export async function playbookOf(
  work: Work,
  stage: StageName,
  usual: string = STAGES[stage].playbook,
): Promise<StagePlaybook> {
  const { migration, options } = work;
  const written = await readPlaybook(
    migration.playbooks?.[stage] ?? (await editedCopies(usual, options))[0] ?? usual,
    options,
  );
  const playbook = (await CHANGES[stage]?.(work, written)) ?? written;
  if (!isRetiring(stage)) requireKeepsKeys(playbook);
  const isLenient = bringsObjects(stage) && playbook.file?.isShipped === true;
  return await withApproval(work, isLenient ? await withStopForMany(work, playbook) : playbook);
}

/**
 * Returns the inputs that the playbook of a stage declares. A playbook of the package is not compiled for that, because
 * its actions would load jobs that the migration may never need. A playbook of the operator is checked in full, so that
 * a mistake in it stops the migration before the first stage.
 */
export async function declaredInputsOf(
  work: Work,
  stage: StageName,
  usual: string = STAGES[stage].playbook,
): Promise<readonly (readonly [string, InputSpec])[]> {
  const isOwn = work.migration.playbooks?.[stage] !== undefined || (await editedCopies(usual, work.options)).length > 0;
  const shipped = isOwn ? undefined : treeOf(fileURLToPath(packagedPlaybook(`${usual}.yaml`)));
  if (shipped === undefined) return Object.entries((await playbookOf(work, stage, usual)).inputs);
  const inputs = [...readInputs(fieldOf(shipped, 'inputs'), new Problems())];
  return inputs.filter((input): input is [string, InputSpec] => input[1] !== null);
}

/**
 * A share of failures is no measure in a small run, such as the one that retries only the keys that have failed before.
 * Its pause would keep all later stages from the other keys.
 */
function withStopForMany(work: Work, playbook: Playbook): Promise<Playbook> {
  const document = playbook.document as Fields;
  const policy = { ...(document.policy as Fields), 'stop-when': 'failed > 10' };
  return withDocument(work, playbook, { ...document, policy });
}

/** Makes a playbook that changes a device wait for the quorum of the migration. */
async function withApproval(work: Work, playbook: Playbook): Promise<StagePlaybook> {
  const { prepare, each, afterEach } = playbook;
  const onDevices = [...prepare, ...each, ...afterEach].filter(({ target }) => Object.hasOwn(playbook.devices, target));
  const quorum = work.migration.approval?.quorum;
  if (quorum === undefined || onDevices.every(({ spec }) => spec.effect === 'read')) return playbook;
  // Approvals in `each` are requested before the canary, so the first step of the run is early enough.
  const block = prepare.length > 0 ? 'prepare' : 'each';
  if (prepare[0]?.when)
    throw new KeyferryError(
      'usage',
      `The first step of ${playbook.name} has a condition, so it cannot wait for the approval.`,
    );
  const index =
    block === 'prepare'
      ? 0
      : Math.max(
          0,
          each.findIndex(({ approval }) => approval !== null),
        );
  const approved = await withSteps(work, playbook, block, (step, at) => {
    const own = (step.approval ?? {}) as Fields;
    return at === index ? { ...step, approval: { ...own, quorum: Math.max(quorum, Number(own.quorum ?? 0)) } } : step;
  });
  const step = playbook[block][index];
  return { ...approved, approvedStep: step?.approval === null ? step.id : undefined };
}

/** The decision `extractable` takes the place of that input for its keys, but a locked escrow copy would be useless. */
function withExportableCopies(work: Work, playbook: Playbook): Promise<Playbook> {
  const value = playbook.inputs.extractable?.type === 'string' ? "'true'" : 'true';
  const fixed = (step: Fields): Fields =>
    JSON.parse(JSON.stringify(step).replaceAll(/\binputs\.extractable\b/g, value));
  return withSteps(work, playbook, 'each', fixed);
}

/** Gives each certificate the label and chain of the old one, also in a playbook of the operator. */
function withInheritance(work: Work, playbook: Playbook): Promise<Playbook> {
  return withSteps(work, playbook, 'each', (step, at) => {
    const { spec, with: args } = playbook.each[at] ?? {};
    const storesItem = spec?.role?.kind === 'certify' && args?.path?.kind === 'expression';
    if (!storesItem || !Object.hasOwn(spec.input.fields, 'like')) return step;
    return { ...step, with: { like: `\${{ item.like }}`, ...(step.with as Fields) } };
  });
}

type Retirement = Work & { readonly from: DeviceSettings };

/** Keys that cannot be disabled take the usual playbooks, so an edited quorum or waiting time counts for them. */
export async function retiringPlaybookOf(
  work: Retirement,
  stage: StageName,
  { statesUnused, onlyStates, skipWait }: Readonly<Record<'statesUnused' | 'onlyStates' | 'skipWait', boolean>>,
): Promise<StagePlaybook> {
  const general = await playbookOf(work, stage);
  const playbook = await forOldDevice(work, statesUnused ? await withStatement(work, general, onlyStates) : general);
  if (!skipWait) return playbook;
  return await withSteps(work, playbook, 'each', (step, at) => (playbook.each[at]?.spec.asksRuns ? null : step));
}

const isStating = ({ spec }: Step): boolean => spec.establishes === 'unused';
const isSwitching = (step: Step): boolean => step.spec.role?.kind === 'retire' && !isStating(step);

/** Throws `usage` for a copy of step 2 from a release that did not know such keys. */
async function withStatement(work: Retirement, playbook: Playbook, onlyStates: boolean): Promise<Playbook> {
  const { each, name, file, document } = playbook;
  if (!each.some(isStating))
    throw new KeyferryError(
      'usage',
      `${file ?? name} has no step record-unused for the keys that cannot be disabled; nothing was done.`,
      { hint: 'Copy that step and the input "unused" from the playbook of step 2 that comes with keyferry.' },
    );
  // The canary tests the disabling, which a device may refuse although no key needs it.
  const { canary: _canary, ...withoutCanary } = document as Fields;
  const fields = onlyStates ? withoutCanary : (document as Fields);
  // The usual title says that the keys can no longer decrypt, and reports show it.
  return await withDocument(work, playbook, { ...fields, title: 'Retire old keys, step 2 of 3' });
}

/** On a device that can disable no key, the playbook loses that step and its canary. */
async function forOldDevice(work: Retirement, playbook: Playbook): Promise<Playbook> {
  const { over, each } = playbook;
  if (canSwitchOffKeys(work.from) || over?.kind !== 'keys') return playbook;
  let approval: Fields[string] | undefined;
  const withoutSwitch = await withSteps(work, playbook, 'each', (step, at) => {
    if (!each.slice(at, at + 1).some(isSwitching)) return step;
    approval ??= step.approval;
    return null;
  });
  const stating = await withSteps(work, withoutSwitch, 'each', (step, at) => {
    if (!withoutSwitch.each.slice(at, at + 1).some(isStating)) return step;
    const { when: _when, ...always } = step;
    // The people who would have approved the disabling approve the statement instead.
    return approval === undefined ? always : { approval, ...always };
  });
  const { canary: _canary, ...document } = stating.document as Fields;
  return await withDocument(work, stating, {
    ...document,
    devices: { ...stating.devices, [over.from]: work.from.adapter },
  });
}

/** Refuses the actions that can do nothing else, before any stage runs. The plan of a stage blocks all other losses. */
export function requireKeepsKeys({ name, each, afterEach, over }: Playbook): void {
  const isDeleting = over?.kind === 'keys' && [...each, ...afterEach].some(deletesSource);
  if (isDeleting || each.some(({ spec }) => spec.role?.kind === 'retire'))
    throw new KeyferryError('usage', `The playbook ${name} disables or destroys keys, which migrate never does.`);
}

/** Changes the steps in the playbook's document, which the plan pins and a resume reads again. Null removes a step. */
async function withSteps(
  work: Work,
  playbook: Playbook,
  block: 'prepare' | 'each',
  change: (step: Fields, index: number) => Fields | null,
): Promise<Playbook> {
  let index = -1;
  const changed = (steps: Json | undefined): Json[] =>
    (steps as readonly Fields[]).flatMap((entry) => {
      if (entry.steps !== undefined) return [{ ...entry, steps: changed(entry.steps) }];
      index += 1;
      return change(entry, index) ?? [];
    });
  const document = playbook.document as Fields;
  return await withDocument(work, playbook, { ...document, [block]: changed(document[block]) });
}

/** Returns the playbook with another document. The new document must name no further actions. */
async function withDocument({ options }: Work, playbook: Playbook, document: Fields): Promise<Playbook> {
  const names = Object.values((document.devices ?? {}) as Readonly<Record<string, string>>);
  const adapters = await adaptersNamed(names, options, actionsOf(playbook));
  return { ...parsePlaybookDocument(document, adapters, playbook.files), file: playbook.file };
}
