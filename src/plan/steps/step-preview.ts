/** Lets the devices of a plan say what each step would do. */

import { type BoundDevice, type Device, type Finding, isNotYet } from '../../device/adapter.ts';
import { FILES, withBuiltIns } from '../../device/built-in/built-ins.ts';
import type { FileStates } from '../../device/built-in/file-states.ts';
import { inParallel, keysAtOnce } from '../../device/in-parallel.ts';
import { needsChallenge } from '../../device/proof/material.ts';
import { prove } from '../../device/proof/prove.ts';
import type { OpenFolders } from '../../gate/backups/folder-pairs.ts';
import { Gate } from '../../gate/gate.ts';
import type { GroundsCounter } from '../../gate/grounds.ts';
import { judgeRetirement } from '../../gate/retirement/waiting-time.ts';
import type { Playbook, Scope, Step } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { isKeyRef, type KeyRecord } from '../../primitives/keys/key-record.ts';
import { UNSPENT_USES } from '../../primitives/keys/restrictions.ts';
import { Ledger } from '../../records/ledger/ledger.ts';
import type { Draft } from '../draft.ts';
import { adoptOutputs } from '../selection/sources.ts';
import { ChallengedCopies } from '../target/challenged-copies.ts';
import type { Trials } from '../wrapping/trials.ts';
import type { PreparedChanges } from './changed-keys.ts';
import { comparedCopy, confirmationAdvice } from './comparisons.ts';
import { arrivalDevices, commonFingerprints, type WrappingSteps, writesReceipt } from './routes.ts';
import type { Leak } from './simulator-leaks.ts';

type Findings = readonly Finding[];

export interface PreviewContext {
  readonly playbook: Playbook;
  readonly devices: ReadonlyMap<string, BoundDevice>;
  /** Everything that steps can act on: `devices`, and the files. */
  readonly targets: ReadonlyMap<string, BoundDevice<Device>>;
  /** Salt of the fingerprints, or null if the plan has no fingerprints. */
  readonly salt: Uint8Array | null;
  readonly routes: readonly WrappingSteps[];
  /** The steps that do the work of an item. Absent if the steps are previewed only to find existing copies. */
  readonly work?: readonly Step[];
  /** Absent if the steps are previewed only to find copies that exist already. */
  readonly gate?: Gate | undefined;
  readonly challengedCopies?: ChallengedCopies;
  /** Absent if an earlier plan has tried the routes. */
  readonly trials?: Trials | undefined;
  /** See `MakePlanOptions`. */
  readonly needsTrial?: ((key: KeyRecord) => boolean) | undefined;
  /** See `MakePlanOptions`. */
  readonly isRunning?: boolean | undefined;
  /** Absent if the plan is never run. */
  readonly leaks?: readonly Leak[] | undefined;
  /** The reason with which the operator overrides the gate. */
  readonly override?: string | undefined;
  /** The name of the migration whose stage is planned. */
  readonly migration?: string | undefined;
  /** True if the plan only finds the routes of the keys for a migration. */
  readonly isSurvey?: boolean | undefined;
  /** True if a copy in a key service is unfinished as long as the ledger has no proof of its material. */
  readonly repeatsProofs?: boolean | undefined;
  /** True if the records of the items come from an earlier plan, so that their source keys may have changed or gone. */
  readonly onlyFindsCopies?: true;
  /** True if the devices are also asked which attributes will differ on the copies. */
  readonly namesDifferences?: true;
  /** Gets the warnings of the gate. */
  readonly warnings?: Set<string>;
  /** Gets the answers of the gate about each key that the plan destroys. */
  readonly grounds?: GroundsCounter;
  /** Absent if each step reads its file again. */
  readonly fileStates?: FileStates | undefined;
  /** Absent if the playbook changes no attribute, or if the steps are previewed only to find existing copies. */
  readonly prepared?: PreparedChanges | undefined;
  /** Contains only the playbook's inputs. */
  readonly planScope: Scope;
  /** The answers of devices for steps that only read. */
  readonly answers: Map<string, Findings>;
}

export interface PreviewOptions extends Omit<PreviewContext, 'answers' | 'targets' | 'gate' | 'challengedCopies'> {
  /** The gate is asked only if the ledger of the earlier runs is given. */
  readonly ledger?: Ledger | undefined;
  readonly openFolders?: OpenFolders | undefined;
  readonly escrows?: readonly BoundDevice[] | undefined;
  readonly readers?: ReadonlyMap<string, BoundDevice> | undefined;
  /** Milliseconds since the epoch. */
  readonly now?: number;
}

/** Adds the files, which every playbook has, and the gate. */
export function previewContext(options: PreviewOptions): PreviewContext {
  const { playbook, devices, salt, ledger = new Ledger(), now = Date.now() } = options;
  const gating = { ledger, devices, salt: Buffer.from(salt ?? []).toString('hex'), mayUseKeys: salt !== null };
  const steps = [...playbook.prepare, ...playbook.each];
  const writer = steps.findIndex(({ spec }) => spec.leaves !== undefined);
  const lastReader = steps.findLastIndex(
    ({ target, spec }) => target === steps[writer]?.target && spec.effect === 'read',
  );
  return {
    ...options,
    gate:
      options.ledger &&
      new Gate({
        ...gating,
        openFolders: options.openFolders,
        escrows: options.escrows,
        readers: options.readers,
        fileStates: options.fileStates,
        now: () => now,
      }),
    targets: withBuiltIns(playbook.files, {
      devices,
      names: ledger.names,
      fileStates: options.fileStates,
      isWriting: writer < lastReader,
      certificateFolders: (serial) => ledger.choicesOf(serial).map(({ certificates }) => certificates),
      judgeRetirement: (key, days) => judgeRetirement(key, { ledger, days, now }),
    }),
    challengedCopies: new ChallengedCopies(devices, ledger),
    answers: new Map(),
  };
}

/**
 * Asks the device of a step what would happen to each call. `asked`: the items of the calls, if they belong to items.
 */
export async function previewCalls(
  step: Step,
  calls: readonly Readonly<Record<string, unknown>>[],
  asked: readonly Draft[],
  context: PreviewContext,
): Promise<readonly (readonly Finding[])[]> {
  const { role, isFinal } = step.spec;
  const limit = keysAtOnce(context.devices.values());
  if (role?.kind === 'compare') {
    const copy = comparedCopy(step, context.playbook);
    if (copy === undefined) return calls.map(() => []);
    return inParallel(asked.entries(), limit, ([at, draft]) => comparisonPreview(draft, calls[at]?.[copy], context));
  }
  // If a step in `each` fails, the run deletes the imported key. The file must still exist then, because it may be the
  // only other copy.
  if (isFinal === true && step.block !== 'after-each') {
    const reason = `${step.target}.${step.action} belongs into after-each, because the steps there are never undone`;
    return calls.map(() => [{ level: 'block', reason }]);
  }
  const bound = context.targets.get(step.target);
  if (bound === undefined) {
    throw new KeyferryError('device-unknown', `no device is bound to ${step.target}, which step ${step.id} needs`);
  }
  if (step.spec.effect === 'read') return await askOnce(step, calls, bound, context);
  const findings = await bound.device.preview(step.action, calls, context.salt);
  const copies = context.salt === null ? undefined : context.challengedCopies;
  if (copies === undefined) return findings;
  return await inParallel(
    findings.entries(),
    limit,
    async ([at, own]) => (await copies.findings(step, calls[at] ?? {})) ?? own,
  );
}

/**
 * Thousands of files name the same few keys. So if a step only reads and gets no data, the device is asked once, and
 * all equal calls share the answer.
 */
async function askOnce(
  step: Step,
  calls: readonly Readonly<Record<string, unknown>>[],
  { device }: BoundDevice<Device>,
  context: PreviewContext,
): Promise<readonly Findings[]> {
  const { answers } = context;
  // The keys of a plan for keys all differ, and so do the paths that the role `file` gets.
  const sharesKeys = context.playbook.over?.kind === 'files' && step.target !== FILES;
  const isCommon = (value: unknown): boolean =>
    typeof value === 'string' || (sharesKeys && (typeof value === 'boolean' || isKeyRef(value) || isNotYet(value)));
  if (!calls.every((args) => Object.values(args).every(isCommon)))
    return await device.preview(step.action, calls, context.salt);
  const names = calls.map((args) => JSON.stringify([step.id, args]));
  const open = new Map(names.flatMap((name, at) => (answers.has(name) ? [] : [[name, calls[at] ?? {}]])));
  const found = open.size === 0 ? [] : await device.preview(step.action, [...open.values()], context.salt);
  for (const [at, name] of [...open.keys()].entries()) {
    const adopted = found[at]?.map(({ outputs, ...finding }) =>
      outputs === undefined ? finding : { ...finding, outputs: adoptOutputs(outputs, step.target) },
    );
    if (adopted !== undefined) answers.set(name, adopted);
  }
  return names.flatMap((name) => [answers.get(name)].filter((answer) => answer !== undefined));
}

/**
 * If the complete key is already on the target, compares it now. Otherwise, checks that a comparison will be possible
 * after the move.
 */
async function comparisonPreview(draft: Draft, target: unknown, context: PreviewContext): Promise<readonly Finding[]> {
  const { salt, devices } = context;
  const planned = draft.record?.locator.fingerprint ?? null;
  const isThere = draft.there !== null && draft.missing.length === 0 && isKeyRef(target);
  if (!isThere || planned === null || salt === null) return findingsIfNotComparable(draft, context);
  const proof = await prove('plan', { planned, key: target, holder: devices.get(target.device), salt });
  if (proof === null) return findingsIfNotComparable(draft, context);
  const way = draft.calls.flatMap(({ findings }) => findings.flatMap(({ wayToAnother }) => wayToAnother ?? []));
  const difference = `${draft.there}, but with different key material (${planned.method})`;
  const reason = [difference, 'find out which of the two is right', ...way].join('; ');
  return proof.isSame ? [] : [{ level: 'block', reason }];
}

/**
 * Returns a finding if the new key could not be compared with its source. A comparison needs a fingerprint method that
 * both devices and the key support.
 */
function findingsIfNotComparable(draft: Draft, context: PreviewContext): readonly Finding[] {
  if (context.salt === null || draft.record === null) return [];
  if (isComparable(draft.record, context)) return undeclaredComparison(draft.record, context);
  // That block explains the missing fingerprint, and a weaker comparison would not lift it.
  if (draft.blocks.some(({ cause }) => cause === 'unusable-key')) return [];
  if (draft.record.restrictions?.['usage-limit'] !== undefined)
    return [{ level: 'block', reason: `it cannot be compared without a use; ${UNSPENT_USES}` }];
  // Most devices find the public key of a private key only by the id that both keys of the pair share.
  const isHalfLost = draft.record.class === 'private' && draft.record.locator.fingerprint === null;
  const [why, remedy] = !isHalfLost
    ? ['no fingerprint method works for this key on both devices', '']
    : draft.record.id === ''
      ? ['the private key has no id, so its public key cannot be found', 'give both keys of the pair the same id, ']
      : [
          'its device does not show which public key belongs to it',
          'give exactly one public key or certificate there the same id, ',
        ];
  if (context.playbook.each.some(writesReceipt))
    return [{ level: 'block', reason: `the key could not be compared, so it gets no receipt: ${why}` }];
  if (context.playbook.verify === 'weak') {
    return [
      {
        level: 'note',
        reason: `${why}; the run can compare it only weakly, or not at all`,
      },
    ];
  }
  const confirmation = draft.record.class === 'secret' ? confirmationAdvice(context.playbook) : undefined;
  if (confirmation !== undefined)
    return [
      {
        level: 'block',
        reason: `the arrived key could not be compared: ${why}; remove that comparison, and ${confirmation}`,
      },
    ];
  return [
    {
      level: 'block',
      reason:
        `the arrived key could not be compared: ${why}; ` +
        // Without its public key, the steps that move a private key would fail in spite of "verify: weak".
        (isHalfLost ? `${remedy}or leave the key out` : `leave the key out, or set "verify: weak" in the playbook`),
    },
  ];
}

/** Key services often have `mac` only for HMAC keys. An adapter from outside need not declare that. */
function undeclaredComparison({ locator }: KeyRecord, { playbook, devices }: PreviewContext): readonly Finding[] {
  if (locator.fingerprint?.method !== 'mac' || locator.type === 'generic-secret') return [];
  return arrivalDevices(playbook, devices).flatMap((target): Finding[] => {
    const { settings, description } = target;
    const isKnown = description.capabilities.fingerprintsByType !== undefined || needsChallenge(locator, target);
    if (settings.plugIn === undefined || isKnown) return [];
    const reason = `may not move: the adapter of ${settings.name} does not declare whether it can compare ${locator.type} keys, so only the run will show that`;
    return [{ level: 'note', reason }];
  });
}

export function isComparable({ locator, attributes }: KeyRecord, { playbook, devices }: PreviewContext): boolean {
  const source = playbook.over?.kind === 'keys' ? devices.get(playbook.over.from) : undefined;
  if (needsChallenge(locator, source, ...arrivalDevices(playbook, devices)))
    return attributes.encrypt === true || attributes.decrypt === true;
  if (locator.fingerprint === null || source === undefined) return false;
  const common = commonFingerprints(source.description.capabilities, arrivalDevices(playbook, devices), locator.type);
  return common.includes(locator.fingerprint.method);
}

/** Returns null unless the playbook generates successors for the keys of a device. */
export function generatingDevices({
  playbook: { each, over },
  devices,
}: Pick<PreviewContext, 'playbook' | 'devices'>): {
  readonly source: BoundDevice;
  readonly target: BoundDevice;
} | null {
  const source = over?.kind === 'keys' ? devices.get(over.from) : undefined;
  const target = devices.get(each.find(({ spec }) => spec.establishes === 'successor')?.target ?? '');
  return source === undefined || target === undefined ? null : { source, target };
}
