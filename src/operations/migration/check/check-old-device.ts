/** Opens an old device and those that have its keys now, finds out whether it can go, and records the result. */

import type { BoundDevice } from '../../../device/adapter.ts';
import { canSwitchOffKeys } from '../../../device/migration-abilities.ts';
import { holdersOfImports } from '../../../gate/assessment/recorded.ts';
import { requireStatement } from '../../../playbook/inputs.ts';
import { requireKnownWords } from '../../../playbook/known-words.ts';
import { refuseTrustInput } from '../../../playbook/migration-file.ts';
import { KeyferryError } from '../../../primitives/errors/keyferry-error.ts';
import { lossesIn } from '../../../primitives/keys/allowed-losses.ts';
import { requireKnownHash } from '../../../primitives/keys/hmac-hash.ts';
import { type Locator, locatorName } from '../../../primitives/keys/key-record.ts';
import { replaceListing } from '../../../records/identity/listings.ts';
import { isCleared } from '../../../records/ledger/findings.ts';
import { LeaveList, readLeaveList } from '../../../records/ledger/leave-list.ts';
import type { Ledger } from '../../../records/ledger/ledger.ts';
import { recordRefutedProofs } from '../../../records/ledger/pair-proofs.ts';
import { consentIn } from '../../../records/ledger/run-facts.ts';
import { returnAdvice, runsBeforeReturn } from '../../../records/ledger/way-back.ts';
import { workingAgainNote, worksAgain } from '../../../records/ledger/working-again.ts';
import { isAtLeast } from '../../../records/order/moment.ts';
import { type Caller, type SessionOptions, withDevicePool } from '../../caller.ts';
import { folderOpener } from '../../devices/folder-checks.ts';
import { deviceOpener, namedDevice, openDevices } from '../../devices/open-devices.ts';
import { withEscrows } from '../../devices/open-escrows.ts';
import { withReaders } from '../../devices/open-readers.ts';
import { withDevicesBySerial } from '../../devices/result-devices.ts';
import { requireOtherDevices } from '../../devices/swapped-devices.ts';
import { readDevices } from '../../project/read-devices.ts';
import { ledgerIn } from '../../project/read-ledger.ts';
import type { ExplainedObject } from '../../report/documents.ts';
import type { ObstacleOf } from '../routes/obstacles.ts';
import { type CheckedDevice, type CheckedObject, checkDevice } from './check-device.ts';
import { type CheckReport, checkReport, checkRow, type LostUses, lostUsesOf } from './check-report.ts';
import { withOtherLogins } from './other-logins.ts';
import { forgottenRetirementNotes, forgottenUsesNotes, wayBackNotes, weakSuccessorNotes } from './switch-off-notes.ts';
import { withObstacles } from './with-obstacles.ts';

export interface CheckResult {
  readonly report: CheckReport;
  readonly objects: readonly CheckedObject[];
  /** The rows of the list `leave` that name no object of the device. */
  readonly unusedRows: readonly string[];
  /** Sentences that people must read before they destroy the last keys. */
  readonly lastWarnings: readonly string[];
  /** Only with `explain`. */
  readonly explained: readonly ExplainedObject[] | undefined;
}

interface Names {
  readonly old: string;
  readonly others: readonly string[];
}

type CheckOptions = SessionOptions & {
  /** The answers that the plans of `migrate` have just given. `read` asks the devices. Default: the recorded ones. */
  readonly obstacleOf?: ObstacleOf | 'read';
  readonly leave?: string | undefined;
  readonly explain?: string | undefined;
  /** The name of a computer that is gone. Its objections end with this check. */
  readonly withoutComputer?: string | undefined;
};

/** `leave` is the path of a list of objects that may stay behind. Default: that of the device's migration. */
export function checkOldDevice(caller: Caller, names: Names, options: CheckOptions): Promise<CheckResult> {
  // In a pool, each key is read once, however many questions the gate has about it.
  return withDevicePool(caller, {}, (pooled) => check(pooled, names, options));
}

async function check(caller: Caller, names: Names, options: CheckOptions): Promise<CheckResult> {
  const file = await readDevices(options);
  const settings = new Map([names.old, ...names.others].map((name) => [name, namedDevice(file, name)]));
  if (options.migrationFile !== undefined) refuseTrustInput(options.input, options.migrationFile);
  for (const name of ['elsewhere', 'trust']) requireStatement(name, options.input[name]);
  requireKnownWords(options.input);
  requireKnownHash(options.input);
  const ledger = await ledgerIn(options.home, options);
  if (options.withoutComputer !== undefined && ledger.others === undefined)
    throw new KeyferryError('usage', 'Without --journal, keyferry knows no other computer; nothing was done.');
  const migration = ledger.migrations.find(({ from, choices }) => from === names.old && choices !== undefined);
  const list = options.leave ?? migration?.choices?.leave;
  const { decisions } = migration?.choices ?? {};
  const listed = list === undefined ? null : readLeaveList(list, ledger.names);
  const leave = decisions?.hasDispositions ? decisions.addTo(listed ?? new LeaveList([])) : listed;
  const allowed = migration?.choices?.allowedLosses ?? lossesIn(options.input.allow_lost);
  const acceptedLosses = { device: names.old, names: [...allowed, ...lossesIn(options.input.allow_lost)] };
  const open = await deviceOpener(caller, { options, acceptedLosses, order: Object.keys(file.devices) });
  let opened = await openDevices(caller, settings, open);
  try {
    const [old, ...others] = [names.old, ...new Set(names.others)].flatMap((name) => opened.devices.get(name) ?? []);
    if (old === undefined) throw new Error(`device "${names.old}" was opened and is not there`);
    requireOtherDevices(old, others);
    ledger.others?.beginCheck(ledger, old.description.serial, options.withoutComputer);
    const fileStates = ledger.files.adapter?.newOwner('once', ledger.names);
    const request = { old: [old], ledger, known: file.devices, open, fileStates };
    const { escrows, readers, ...all } = await withReaders(caller, await withEscrows(caller, opened, request), request);
    opened = all;
    const isOfMigration = migration?.choices !== undefined && names.others.join() === migration.choices.to;
    // The runs of a migration open only the devices that it names, so its check must not rely on another one.
    const serials = isOfMigration ? new Set<string>() : sparesOf(old, ledger, escrows);
    opened = await withDevicesBySerial(caller, opened, { serials, known: file.devices, open });
    const spares = [...opened.devices.values()].filter(({ role }) => !settings.has(role));
    // Only the decisions of --leave are remembered. Those of a migration end when it no longer names their list.
    const hadLeaveOfMigration = ledger.checks.get(old.description.serial)?.hasLeaveOfMigration === true;
    const isWithdrawn = migration !== undefined && hadLeaveOfMigration;
    const display = await caller.showReading('keys');
    const openFolders = folderOpener({ caller, known: file.devices, open });
    const seen = await checkDevice({
      openFolders,
      old,
      others,
      spares,
      escrows,
      readers,
      fileStates,
      ledger,
      leave: leave ?? (isWithdrawn ? new LeaveList([]) : null),
      isLeaveTyped: options.leave !== undefined,
      choices: migration?.choices,
      home: options.home,
      consent: consentIn(options.input),
      explain: options.explain,
      onProgress: display.show,
    }).finally(display.stop);
    const judged = await withOtherLogins(seen, { old, home: options.home, ledger });
    // The routes need the devices for themselves.
    const { close } = opened;
    opened = { ...opened, close: async () => undefined };
    await close();
    // A check under another name of the device repeats the decisions of the migration, which can still withdraw them.
    const isRepeating = migration === undefined && leave === null && hadLeaveOfMigration;
    const hasLeaveOfMigration =
      (list !== undefined && options.leave === undefined) || decisions?.hasDispositions === true || isRepeating;
    const record = async ({ head, objects: lines }: CheckedDevice): Promise<void> => {
      // This check would replace the record that it does not understand, or a check that has understood it.
      if (ledger.unknownRecords.length > 0) return;
      const keys = lines.flatMap((object) => ('key' in object ? object.key : []));
      await replaceListing(options.home, hasLeaveOfMigration ? { ...head, hasLeaveOfMigration } : head, {
        keys,
        lines,
      });
    };
    const own = await withObstacles(caller, judged, {
      ...options,
      ledger,
      file: isOfMigration ? migration.file : undefined,
      record: () => record(judged),
    });
    if (migration !== undefined) refuseEmptyStandIn(own, ledger.formerSerials(old, others), ledger);
    const checked = { ...own, ...(await ledger.others?.endCheck(ledger, own.head, own.objects)) };
    await record(checked);
    await recordRefutedProofs({ ...own.head, home: options.home }, ledger, own.objects);
    await ledger.others?.publish();
    const results = checked.objects.map(({ result }) => result);
    const consent = { allowed, migration: migration?.file };
    const switchedOff = switchedOffUses(checked, ledger, allowed);
    const lostUses = switchedOff ?? lostUsesOf(results, consent);
    const lostUsesIn = ({ result }: CheckedObject) =>
      switchedOff ?? lostUsesOf([{ ...result, finding: 'lost-use' }], consent);
    const report = checkReport(checked.head, checked.objects.map(checkRow), ledger);
    return {
      report: {
        ...report,
        notes: [
          ...report.notes,
          ...(leave?.notes ?? []),
          ...(isBlank(checked) ? ledger.formerSerials(old, others).map((serial) => otherSerial(checked, serial)) : []),
          ...workingAgainNotes(checked, ledger),
          ...wayBackNotes(checked, ledger),
          ...(canSwitchOffKeys(old.settings) ? forgottenRetirementNotes(checked, ledger) : []),
          ...judged.trustNotes,
          ...forgottenUsesNotes(checked, ledger),
          ...weakSuccessorNotes(checked, ledger),
        ],
        lostUses,
      },
      objects: checked.objects,
      unusedRows: leave?.unused ?? [],
      lastWarnings: old.description.lastWarnings ?? [],
      explained: options.explain === undefined ? undefined : await explainedIn(checked, ledger, lostUsesIn),
    };
  } finally {
    await opened.close();
  }
}

const isBlank = ({ head }: CheckedDevice): boolean => head.total === 0 && head.hasRemains !== true;

const otherSerial = ({ head: { device } }: CheckedDevice, former: string): string =>
  `${device.name} shows no object, and has the serial number ${device.serial}. Earlier, this name stood for the device ${former}.`;

/**
 * A changed slot or label can lead to an empty token, which would "go" in the name of the real one. A restored HSM has
 * another serial number too, but it has the keys. A device that was checked after the former one has taken over the
 * name, and is empty once its own keys are destroyed.
 */
function refuseEmptyStandIn(checked: CheckedDevice, formerSerials: readonly string[], ledger: Ledger): void {
  const hasKeys = (serial: string): boolean =>
    [...ledger.whereabouts.keys()].some(
      ({ locator, destroyed }) => locator.serial === serial && ledger.isCounted(locator) && destroyed === undefined,
    );
  const own = ledger.checks.get(checked.head.device.serial);
  const isNeeded = (serial: string): boolean => {
    const last = ledger.checks.get(serial);
    return last !== undefined && last.open > 0 && !isAtLeast(own, last) && hasKeys(serial);
  };
  const needed = isBlank(checked) ? formerSerials.find(isNeeded) : undefined;
  if (needed === undefined) return;
  const { name } = checked.head.device;
  const message = `${otherSerial(checked, needed)} That device was still needed at its last check, so this check gives no verdict.`;
  throw new KeyferryError('usage', message, {
    device: name,
    hint: `Correct the token or slot of ${name} in the devices file. If you mean the empty device, give it another name.`,
  });
}

async function explainedIn(
  { head, objects, explained }: CheckedDevice,
  ledger: Ledger,
  lostUsesIn: (object: CheckedObject) => LostUses | undefined,
): Promise<readonly ExplainedObject[]> {
  const { decisionsAbout, explainedObject } = await import('./explanation.ts');
  return objects
    .filter((object) => explained.has(object))
    .map((object) => {
      const decisions = decisionsAbout(object, head.device.serial, ledger);
      return explainedObject({ object, answers: explained.get(object), decisions }, lostUsesIn(object));
    });
}

/** On the way back, copies lack the uses that a retirement has disabled. Nobody should consent to that loss. */
function switchedOffUses(checked: CheckedDevice, ledger: Ledger, allowed: readonly string[]): LostUses | undefined {
  const weak = new Set<string>();
  for (const object of checked.objects)
    if ('key' in object && object.result.finding === 'lost-use' && !isCleared(object.result))
      weak.add(locatorName(object.key.locator));
  if (weak.size === 0) return undefined;
  const devices = { from: checked.head.device.name, to: checked.head.others.map(({ name }) => name) };
  const runs = runsBeforeReturn(ledger, devices, (key: Locator) => weak.has(locatorName(key)));
  return runs.length === 0 ? undefined : { allowLost: allowed.join(','), text: returnAdvice(runs) };
}

function workingAgainNotes({ head, objects }: CheckedDevice, ledger: Ledger): readonly string[] {
  const working = objects.flatMap((object) => ('key' in object && worksAgain(object.key, ledger) ? object.key : []));
  return working.length === 0 ? [] : [workingAgainNote(head.device.name, working)];
}

/** Returns the serial numbers of the HSMs that have a second copy of material which a key service may need again. */
function sparesOf({ description }: BoundDevice, ledger: Ledger, escrows: readonly BoundDevice[]): ReadonlySet<string> {
  const serials = holdersOfImports(ledger, description.serial);
  for (const escrow of escrows) serials.delete(escrow.description.serial);
  return serials;
}
