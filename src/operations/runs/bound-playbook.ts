/** Prepares a playbook for plan, run, resume and verify: resolves its inputs and opens its devices. */

import { type AdapterSpec, type BoundDevice, type DeviceSettings, isKind } from '../../device/adapter.ts';
import type { FileStates } from '../../device/built-in/file-states.ts';
import type { MovedFiles } from '../../device/built-in/moved-files.ts';
import type { OpenFolders } from '../../gate/backups/folder-pairs.ts';
import type { PlanFindings } from '../../plan/plan-findings.ts';
import { confirmedSecrets } from '../../plan/steps/confirmed-secrets.ts';
import { deviceUses, scopeOfSource, usedObjects } from '../../plan/steps/device-use.ts';
import {
  blindlyLosingRoles,
  differencesOf,
  hasGatedStep,
  losingRoles,
  needsLedger,
} from '../../plan/steps/gated-steps.ts';
import { requireFittingInputs } from '../../plan/steps/input-arguments.ts';
import { lockedDevices, usableMechanisms } from '../../plan/steps/routes.ts';
import { type Leak, leakIn, simulatorLeaks } from '../../plan/steps/simulator-leaks.ts';
import { actionsIn, actionsOf } from '../../playbook/actions.ts';
import { bindContracts, contractRoles } from '../../playbook/bind-contracts.ts';
import { bindDevices } from '../../playbook/bind-devices.ts';
import { requireStatements, resolveInputs, type SecretsMode } from '../../playbook/inputs.ts';
import { requireKnownWords } from '../../playbook/known-words.ts';
import type { Json, Playbook } from '../../playbook/model.ts';
import { parsePlaybookDocument } from '../../playbook/parse-playbook.ts';
import { fromJson } from '../../playbook/source-tree.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { lossesIn } from '../../primitives/keys/allowed-losses.ts';
import type { KeyRecord } from '../../primitives/keys/key-record.ts';
import { hasFormerNames } from '../../records/identity/rename-records.ts';
import { type ClaimMark, claimDevices, type DeviceClaims } from '../../records/journal/device-claims.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { pinnedDocument } from '../../records/plans/digest.ts';
import type { KeyList } from '../../records/plans/key-list.ts';
import type { PlanHead, PlanItem } from '../../records/plans/model.ts';
import type { Caller, SessionOptions } from '../caller.ts';
import { folderOpener, pairFindings } from '../devices/folder-checks.ts';
import { withCopyHolders } from '../devices/open-copy-holders.ts';
import { deviceOpener, type OpenedDevices, openDevices } from '../devices/open-devices.ts';
import { withEscrows } from '../devices/open-escrows.ts';
import { withReaders } from '../devices/open-readers.ts';
import { withResultDevices } from '../devices/result-devices.ts';
import { rolesOfEarlierRuns, rolesOfMigration } from '../project/earlier-roles.ts';
import { filesNamedIn, loadFileJob } from '../project/file-job.ts';
import { hasRetiredKeys } from '../project/key-history.ts';
import { adapterNames, adaptersNamed, type DevicesSource, readDevices } from '../project/read-devices.ts';
import { emptyLedgerIn, ledgerIn } from '../project/read-ledger.ts';
import { adapterOf, namesJob } from '../project/registry.ts';

export interface BoundPlaybook {
  readonly playbook: Playbook;
  readonly inputs: Readonly<Record<string, Json>>;
  readonly secretInputs: Readonly<Record<string, unknown>>;
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** Maps the names of approvers to the SHA-256 of their public keys. */
  readonly approvers: Readonly<Record<string, string>>;
  readonly keyList: KeyList | undefined;
  /** The results of earlier runs. Empty if no step of the playbook depends on it. */
  readonly ledger: Ledger;
  /** All keys of the source device, as the newest plan has read them. `start` records and releases them. */
  readonly inventory: { keys: readonly KeyRecord[] | null };
  readonly openFolders: OpenFolders;
  /** The escrow devices of the keys that the playbook disables or destroys. */
  readonly escrows: readonly BoundDevice[];
  readonly readers?: ReadonlyMap<string, BoundDevice> | undefined;
  /** The steps that would let a simulator read a real secret. */
  readonly leaks: readonly Leak[];
  /** Looks for the key pair of a folder into which the playbook packs keys. The playbook does not name its device. */
  lookAround(): Promise<PlanFindings>;
  /**
   * Keeps other runs away from these items, and from the objects that the run will create for them. Does nothing if the
   * command moves no keys. Rejects with `target-held` if another run already works on one of them. Resolves with true
   * if another run may have changed the devices since this process opened them, so that a plan is out of date. `items`
   * is called several times. `hasReadKeys` is false if this process has not listed the keys of its devices yet, so that
   * it knows nothing that can be out of date. Default: true.
   */
  claimItems(items: () => AsyncIterable<PlanItem> | Iterable<PlanItem>, hasReadKeys?: boolean): Promise<boolean>;
  /** Closes the devices, and lets other runs use them. */
  close(): Promise<void>;
}

export interface BindOptions {
  /** `hasNewNames`: a copy may have a name that its old key lacks, because of the list or because that key is gone. */
  readonly options: SessionOptions & { readonly hasNewNames?: boolean; readonly migration?: string | undefined };
  /** The value of `--concurrency`, or null to use the playbook's. */
  readonly concurrency: number | null;
  /**
   * Set if the command uses a plan file or continues a recorded run. The devices and inputs are then taken from this
   * plan. A role that it lacks gets no device.
   */
  readonly plan?: PlanHead | undefined;
  readonly moved?: MovedFiles | undefined;
  /** Default: `needed`. */
  readonly secrets?: SecretsMode;
  /**
   * Set if this command will change devices. They are claimed before they are read. Rejects with `target-held` if
   * another run needs one of them for itself.
   */
  readonly run?: string;
  /** Set if the run relies on a reading from before its claims. See `markClaims`. */
  readonly since?: ClaimMark | undefined;
  /** True for a rollback. No other run may change the devices of the keys then. Default: the playbook decides. */
  readonly isAlone?: boolean;
  /** Narrows the playbook to these keys. The input `prefix` is then optional, and its default does not apply. */
  readonly keyList?: KeyList | undefined;
  /** Set if the command has read the ledger already. */
  readonly ledger?: Ledger | undefined;
  /** Set if earlier plans of the command have read the listed files. Never set for a run. */
  readonly fileStates?: FileStates | undefined;
  /** Set if an earlier plan has found the devices that prove the listed files. */
  readonly serials?: ReadonlySet<string> | undefined;
}

/** Parses the copy of the playbook that the plan contains. */
export async function pinnedPlaybook(plan: PlanHead, source: DevicesSource): Promise<Playbook> {
  const document = pinnedDocument(plan);
  const tree = fromJson(document, 'pinned playbook');
  const names = [...adapterNames(tree), ...plan.devices.map(({ adapter }) => adapter)];
  const adapters = await adaptersNamed(names, source, actionsIn(tree));
  const playbook = parsePlaybookDocument(document, adapters, await filesNamedIn(tree));
  const planned = plan.devices.filter(({ role }) => contractRoles(playbook).includes(role));
  const real = planned.map(
    ({ role, adapter }) => [role, adapters[adapter] ?? missingAdapter(adapter, source)] as const,
  );
  return bindContracts(playbook, new Map(real), plan.inputs);
}

function missingAdapter(name: string, { devices }: DevicesSource): never {
  throw new KeyferryError(
    'adapter-not-loaded',
    `The plan needs the adapter ${name}, and ${devices} does not name it.`,
    {
      hint: 'Name the devices file of the plan with -d FILE.',
    },
  );
}

/** Returns the playbook with the actions of these devices in place of the contracts. `devices` has all roles. */
export async function playbookFor(
  playbook: Playbook,
  devices: ReadonlyMap<string, DeviceSettings>,
  inputs: Readonly<Record<string, Json>>,
): Promise<Playbook> {
  const adapters = new Map<string, AdapterSpec>();
  for (const [role, settings] of devices)
    if (contractRoles(playbook).includes(role)) adapters.set(role, await adapterOf(settings, actionsOf(playbook)));
  return bindContracts(playbook, adapters, inputs);
}

export async function bindPlaybook(caller: Caller, written: Playbook, bind: BindOptions): Promise<BoundPlaybook> {
  const { options, plan, keyList } = bind;
  // The stage of a wave takes the rows of a manifest that name its keys.
  if (keyList !== undefined && 'rows' in keyList && written.over?.kind !== 'keys')
    throw new KeyferryError(
      'usage',
      `The playbook ${written.name} does not work on keys, so it takes no list of keys.`,
    );
  const general = withConcurrency(written, bind.concurrency);
  const planned = Object.fromEntries((plan?.devices ?? []).map((device) => [device.role, device.name]));
  const { inputs, secrets } = await resolveInputs({
    playbook: general,
    given: keyList !== undefined && 'prefix' in general.inputs ? { prefix: '', ...options.input } : options.input,
    ...(plan === undefined ? {} : { pinned: plan.inputs }),
    secrets: bind.secrets,
    confirmed: confirmedSecrets(general),
    ports: { env: caller.env, prompt: caller.askSecret },
  });
  // These values are references such as env:VAR. `resolveInputs` has refused all others.
  const references = Object.entries(options.input).filter(([name]) => general.inputs[name]?.type === 'secret');
  caller.onSecretInputs(Object.fromEntries(references));
  if (plan === undefined) requireStatements(general, inputs, options.migration === undefined);
  else requirePlannedInputs(plan, inputs);
  const file = await readDevices(options);
  // An AES key in Vault has no fingerprint, so only the ledger can lead to a copy that has got another name.
  const hasVault = Object.values(file.devices).some((device) => isKind(device, 'vault'));
  // Only the ledger knows for which old key a copy has got its name, if the two names differ.
  const hasRenamedKeys = async () => options.hasNewNames === true || (await hasFormerNames(options.home));
  const isAsking = async () =>
    bind.isAlone === true ||
    hasVault ||
    needsLedger(general) ||
    (await hasRenamedKeys()) ||
    (await hasRetiredKeys(options.home));
  const ledger =
    bind.ledger ?? (await ((await isAsking()) ? ledgerIn(options.home, options) : emptyLedgerIn(options.home)));
  const earlier =
    plan === undefined
      ? {
          ...rolesOfMigration(general, file, options),
          ...(await rolesOfEarlierRuns(caller, general, { file, options })),
        }
      : {};
  const isLeftOut = (role: string): boolean => plan !== undefined && role in general.devices && !(role in planned);
  const needed = (byRole: Readonly<Record<string, string>>) =>
    Object.fromEntries(Object.entries(byRole).filter(([role]) => !isLeftOut(role)));
  const overrides = needed({ ...earlier, ...planned, ...options.device });
  const bound = bindDevices({ playbook: { devices: needed(general.devices) }, file, overrides });
  const playbook = await playbookFor(general, bound, inputs);
  // A run that has begun is not checked again, so that it can be finished.
  if (plan === undefined) {
    requireKnownWords(inputs);
    requireFittingInputs(playbook, inputs);
  }
  // A migration can get a manifest while a run waits. So the gate gets the adapter before the first intent.
  const needsFiles = playbook.files !== undefined || hasGatedStep(playbook);
  if (needsFiles) ledger.files.adapter = (await loadFileJob()).files;
  const withoutJobs = await Promise.all([...bound.values()].map((settings) => adapterOf(settings, [])));
  const order = Object.keys(file.devices);
  const open = await deviceOpener(caller, {
    options,
    sessions: playbook.policy.concurrency,
    wrapMechanisms: usableMechanisms(playbook, inputs),
    needsJobs: needsFiles || withoutJobs.some((adapter) => namesJob(adapter, actionsOf(playbook))),
    order,
    acceptedLosses: {
      device: playbook.over?.kind === 'keys' ? bound.get(playbook.over.from)?.name : undefined,
      names: [
        ...lossesIn(inputs.allow_lost),
        ...playbook.each.flatMap((step) => differencesOf(step, { inputs, steps: {} })),
      ],
    },
    plannedSerials: plan?.devices.map(({ serial }) => serial),
  });
  const declared = await openDevices(caller, bound, open);
  const blind = bind.isAlone === true ? [] : blindlyLosingRoles(playbook, inputs);
  const holding = await withCopyHolders(caller, declared, {
    old: blind.flatMap((role) => declared.devices.get(role) ?? []),
    ledger,
    known: file.devices,
    open,
  });
  const proving = await withResultDevices(caller, holding, {
    playbook,
    inputs: bind.moved?.valuesToday(inputs) ?? inputs,
    known: file.devices,
    open,
    isRollback: bind.isAlone === true,
    needsManifest: bind.plan !== undefined && bind.run !== undefined,
    fileStates: bind.fileStates,
    names: ledger.names,
    serials: bind.serials,
  });
  // A rollback enables uses again, which needs no escrow copy.
  const losing = bind.isAlone === true ? [] : losingRoles(playbook).flatMap((role) => proving.devices.get(role) ?? []);
  const request = { old: losing, ledger, known: file.devices, open };
  const opened = await withReaders(caller, await withEscrows(caller, proving, request), request);
  const { devices, escrows, readers } = opened;
  const claims = await claimUntilClose(caller, { opened, playbook, inputs }, bind);
  const approvers = Object.fromEntries(
    Object.entries(file.approvers).map(([name, approver]) => [name, approver.spkiSha256]),
  );
  const around = { caller, home: options.home, devices, known: file.devices, open };
  const folders = { openFolders: folderOpener(around), lookAround: () => pairFindings(playbook, around) };
  return {
    playbook,
    inputs,
    secretInputs: secrets,
    devices,
    approvers,
    keyList,
    escrows,
    readers,
    ledger,
    leaks: simulatorLeaks(playbook, devices, file.devices),
    inventory: { keys: null },
    ...folders,
    ...claims,
  };
}

/** Rejects with `plan-blocked`. A stored plan may be older than the devices file, and a leak stops all of it. */
export async function requireNoLeak(
  { playbook, inputs, leaks }: BoundPlaybook,
  items: AsyncIterable<PlanItem> | Iterable<PlanItem>,
): Promise<void> {
  if (leaks.length === 0) return;
  const requireSafe = (source?: PlanItem['source']): void => {
    const leak = leakIn(leaks, scopeOfSource(playbook, inputs, source));
    if (leak === undefined) return;
    throw new KeyferryError('plan-blocked', `Nothing was done, because ${leak}.`, {
      hint: 'Repeat this command after you have added that line. With another device, make a new plan.',
    });
  };
  requireSafe();
  for await (const { action, fileSteps, source } of items)
    if (action === 'move' || fileSteps !== undefined) requireSafe(source);
}

interface Claimant extends Pick<BoundPlaybook, 'playbook' | 'inputs'> {
  readonly opened: OpenedDevices;
}

/** If `run` is set, claims the devices that the run changes. After the devices are closed, other runs can use them. */
async function claimUntilClose(
  caller: Caller,
  { opened, playbook, inputs }: Claimant,
  { options, run, since, isAlone = false }: BindOptions,
): Promise<Pick<BoundPlaybook, 'claimItems' | 'close'>> {
  const { devices, close } = opened;
  if (run === undefined) return { claimItems: async () => false, close };
  const uses = isAlone
    ? lockedDevices(playbook, devices).map((device) => ({ device, isExclusive: true }))
    : deviceUses(playbook, devices, inputs);
  const notice = caller.notice;
  let claims: DeviceClaims;
  try {
    claims = await claimDevices({ home: options.home, run, notice, journal: options.journal, since }, uses);
  } catch (error) {
    await close();
    throw error;
  }
  const { pool } = caller;
  const release = (): Promise<void> => {
    pool?.endRun();
    return close().finally(() => claims.release());
  };
  try {
    // Without a mark, nothing shows what other runs have done between an earlier reading and this claim.
    if (since === undefined) await pool?.dropCaches();
  } catch (error) {
    await release();
    throw error;
  }
  return {
    claimItems: async (items, hasReadKeys = true) => {
      await pool?.beginRun();
      if (isAlone) return false;
      const hasChanged = await claims.add(async function* () {
        yield* usedObjects(playbook, devices, inputs, null);
        for await (const item of items())
          if (item.action === 'move') yield* usedObjects(playbook, devices, inputs, item);
      });
      if (hasChanged) await pool?.dropCaches();
      // Devices remember the keys that they have read. The search for a mark reads those that are new.
      if (hasChanged && hasReadKeys)
        for (const { device } of uses) await device.device.marked(run).catch(ignoreMissingPermission);
      return hasChanged;
    },
    close: release,
  };
}

/** The plan names permissions that are missing, and blocks. */
function ignoreMissingPermission(error: unknown): void {
  if (!(error instanceof KeyferryError) || error.code !== 'permission-missing') throw error;
}

/**
 * Writes the value of `--concurrency` into the playbook's policy. The number of device sessions and the checks of the
 * plan both depend on the policy.
 */
const withConcurrency = (playbook: Playbook, concurrency: number | null): Playbook =>
  concurrency === null ? playbook : { ...playbook, policy: { ...playbook.policy, concurrency } };

/** Rejects with `input-invalid` if an input on the command line differs from the plan's. */
function requirePlannedInputs(plan: PlanHead, inputs: Readonly<Record<string, Json>>): void {
  const changed = Object.keys(plan.inputs).filter(
    (name) => JSON.stringify(inputs[name]) !== JSON.stringify(plan.inputs[name]),
  );
  if (changed.length === 0) return;
  const was = changed.map((name) => `${name}=${JSON.stringify(plan.inputs[name])}`).join(', ');
  throw new KeyferryError('input-invalid', `The plan was made with ${was}; nothing was done.`, {
    hint: 'Leave these inputs out, or make a new plan with the new values.',
  });
}
