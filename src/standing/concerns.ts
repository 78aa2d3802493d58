/**
 * Lists what needs attention: the problems of runs and records, and the open work. Every object that is only on its old
 * device is part of a concern, so "nothing" means that the ledger has a fact for each of them.
 */

import { currentApprovals, isUnsigned } from '../approvals/state.ts';
import { dayOf, keys } from '../encoding/quantities.ts';
import { DAY_MS } from '../gate/waiting-time.ts';
import { labelText, shownName } from '../keys/key-record.ts';
import type { Opener } from '../ledger/folders.ts';
import type { Ledger, ReadDevice } from '../ledger/ledger.ts';
import { manifestsIn } from '../ledger/ledger.ts';
import { outOfService } from '../ledger/out-of-service.ts';
import { groupBy } from '../lists-by-key.ts';
import { migrationOf } from '../plan-model/model.ts';
import { about, type Concern, form, labelsOf } from './concern.ts';
import type { KnownRuns } from './known-runs.ts';
import { outcomeOf, type Place, type PlacedKey, type Places } from './places.ts';
import { openData, playbookAdvice, serviceNeeds } from './playbook-advice.ts';
import { type RunRecord, retryable } from './run-record.ts';
import type { Standing } from './standing.ts';
import { checkOf, devicesOf, type Group, groupsOf, inputOf, PARCEL } from './suggested-commands.ts';
import { wordsOf } from './task-words.ts';
import type { TaskKind } from './tasks.ts';

export function concernsOf(runs: KnownRuns, places: Places, standing: Standing | undefined): readonly Concern[] {
  const { ledger } = runs;
  const serial = standing?.migration.old?.device.serial;
  const at = (place: Place): readonly PlacedKey[] => places.keys.filter((key) => key.place === place);
  const failed = at('needsAttention').filter(({ entry }) => outcomeOf(entry)?.state === 'failed');
  const failedFiles = [...ledger.files.states].filter(({ state }) => state === 'failed');
  const withoutCopy = at('retired').filter(({ arrival }) => arrival === null);
  return [
    ...runs.unreadable.map((text) => ({ text, keys: [], command: null, turn: 'never' as const })),
    ...unknownNeeds(places, ledger),
    ...runs.records.filter(({ isOver }) => !isOver).map((record) => unfinishedRun(record, standing?.migration.name)),
    ...failures(runs, failed.map(failedKey), 'key'),
    ...failures(runs, failedFiles, 'file'),
    ...expiringCopies(places, ledger),
    ...(standing === undefined
      ? []
      : ofMigration(
          runs,
          only(places, (each) => each === serial),
          standing,
        )),
    ...playbookAdvice(
      runs,
      only(places, (each) => each !== serial),
      (each) => each !== serial,
    ),
    ...groupsOf(withoutCopy, ledger).map(onlyCopyIsOff),
    ...ledger.oldDevices.flatMap((device) => unseenObjects(device, places)),
    ...groupsOf(at('packed'), ledger).map(packedKeys),
    ...ledger.folders.openHandovers.map(openHandover),
    ...runs.records.flatMap((record) => leftWrappingKeys(record, ledger)),
  ];
}

const only = ({ keys, objects, unnamed }: Places, isMeant: (serial: string) => boolean): Places => ({
  keys: keys.filter(({ entry }) => isMeant(entry.locator.serial)),
  objects: objects.filter(({ entry }) => isMeant(entry.serial)),
  unnamed: unnamed.filter(({ device }) => isMeant(device.device.serial)),
});

/** The next command does these tasks, or asks for them, and no object is at risk until then. */
const ROUTINE: readonly TaskKind[] = ['compare', 'unused', 'last-statement'];

/** The next command of the migration does the work, with its lists and waves. So only a rollback is named here. */
function ofMigration(runs: KnownRuns, places: Places, { tasks, migration }: Standing): readonly Concern[] {
  const { ledger } = runs;
  const withOpenData = groupsOf(
    places.keys.filter(({ place }) => place === 'openData'),
    ledger,
  );
  const rollbacks = withOpenData
    .flatMap((group) => openData(group, runs))
    .filter(({ command }) => command?.startsWith('rollback'));
  // A check turns this need into a task.
  const unchecked = serviceNeeds({ ...places, keys: places.keys.filter(({ entry }) => !entry.objection) }, ledger);
  const unnamed = places.unnamed.map(({ count: many }): Concern => {
    const text = `No run has processed ${keys(many, 'other key')} on ${migration.from.name}.`;
    return { text, keys: [], command: null, turn: 'never' };
  });
  const open = tasks
    .filter(({ kind }) => !ROUTINE.includes(kind))
    .map((task): Concern => {
      const labels = task.objects.map(({ label }) => label).sort();
      return { text: wordsOf(task, migration), keys: labels, command: null, turn: 'never', task: task.kind };
    });
  return [...rollbacks, ...unchecked, ...unnamed, ...open];
}

function onlyCopyIsOff(group: Group): Concern {
  const [is, it] = [form(group.keys, 'is', 'are'), form(group.keys, 'it', 'them')];
  const isOff = group.keys.every(({ entry }) => outOfService(entry) !== undefined);
  return about(
    group,
    `${is} ${isOff ? 'switched off' : 'being retired'}, and no other device has ${it}.`,
    null,
    'never',
  );
}

/** People get this long to import the material again. */
const EXPIRY_WARNING_MS = 30 * DAY_MS;

function expiringCopies({ keys: placed }: Places, ledger: Ledger): readonly Concern[] {
  const now = Date.now();
  const endOf = ({ entry }: PlacedKey): number => entry.expiresAt ?? Number.POSITIVE_INFINITY;
  const expiring = placed.filter((key) => endOf(key) < now + EXPIRY_WARNING_MS);
  return groupsOf(expiring, ledger).map(({ route, keys: all }) => {
    const first = all.reduce((earliest, key) => Math.min(earliest, endOf(key)), Number.POSITIVE_INFINITY);
    const fate = first <= now ? `has expired on ${dayOf(first)}, and no longer works` : `expires on ${dayOf(first)}`;
    const which = form(all, 'the copy of 1 key', `the first of the copies of ${keys(all.length)}`);
    return {
      text: `According to the last check, ${which} on ${route.target?.name} ${fate}. Import the material again with the playbook kms-reimport, and repeat the check.`,
      keys: labelsOf(all),
      command: null,
      turn: 'never',
    };
  });
}

/** A device may have objects that it does not list, or that the login cannot see. */
function unseenObjects({ device, by, listed }: ReadDevice, { objects }: Places): readonly Concern[] {
  const concern = (text: string): Concern => ({ text, keys: [], command: checkOf(device, by.devices), turn: 'never' });
  if (listed?.isComplete === false)
    return [
      concern(`${device.name} has not listed its certificates and data objects, so keyferry has seen only its keys.`),
    ];
  return objects
    .filter(({ place, entry }) => place === 'toDo' && entry.serial === device.serial && entry.object.kind === 'hidden')
    .map(({ entry }) =>
      concern(
        `The login cannot see ${entry.object.name} of ${device.name}. Check with a login that can, or say with --leave who has decided against that.`,
      ),
    );
}

function leftWrappingKeys({ run, wrappingKeys }: RunRecord, ledger: Ledger): readonly Concern[] {
  const existing = wrappingKeys.filter((key) => ledger.find(key)?.destroyed === undefined);
  return [...groupBy(existing, ({ device }) => device)].map(([device, all]) => ({
    text: `Run ${run} has left ${keys(all.length, 'wrapping key')} on ${device}, and no later run has deleted ${form(all, 'it', 'them')}.`,
    keys: [...new Set(all.map(({ locator }) => labelText(locator.label) ?? locator.label))],
    command: all[0]?.command ?? null,
    turn: 'last',
  }));
}

const openHandover = (handover: Opener & { readonly isUnpacked: boolean }): Concern => ({
  text: openHandoverText(handover),
  keys: [],
  command: closingOf(handover),
  turn: handover.isUnpacked ? 'last' : 'never',
});

export const openHandoverText = ({ name, since }: Opener): string =>
  `The handover ${JSON.stringify(name)} has been open since ${dayOf(since)}, and its folder can still be unpacked here. When all keys have arrived, close it.`;

/** The arguments of `keyferry` that delete the key pair of the handover. */
export const closingOf = ({ name }: Opener): string => `run handover-4-close${inputOf('name', name)}`;

/** `migration` names the migration whose next command continues its own runs. */
function unfinishedRun(record: RunRecord, migration: string | null | undefined): Concern {
  const { run, state, isOwned } = record;
  const isStage = !record.isRollback && migration !== undefined && migrationOf(record.plan) === migration;
  const command = isOwned ? `status ${run} --watch` : isStage ? null : `resume ${run}`;
  return {
    text: isOwned ? `Run ${run} is still at work.` : `Run ${run} is not finished (${state}).`,
    keys: [],
    command: currentApprovals(record.approvals).some(isUnsigned) ? `approval-request ${run}` : command,
    turn: 'now',
    run,
  };
}

interface Failure {
  readonly run: string;
  readonly label: string;
}

const failedKey = ({ entry }: PlacedKey): Failure => ({ run: outcomeOf(entry)?.by.run ?? '', label: shownName(entry) });

function failures({ records }: KnownRuns, failed: readonly Failure[], noun: 'key' | 'file'): readonly Concern[] {
  return [...groupBy(failed, ({ run }) => run)].map(([run, all]) => {
    const record = records.find((each) => each.run === run);
    const canRetry = record?.isOver === true && retryable(record) > 0;
    return {
      text: `${keys(all.length, noun)} failed or ${form(all, 'is', 'are')} missing on the target. Do not rely on ${form(all, 'it', 'them')}.`,
      keys: all.map(({ label }) => label).sort(),
      command: canRetry ? `retry ${run}` : `status ${run} --items`,
      turn: 'now',
    };
  });
}

function packedKeys(group: Group): Concern {
  const { route, keys: all } = group;
  const [is, have] = [form(all, 'is', 'are'), form(all, 'it has', 'they have')];
  if (route.target?.adapter !== PARCEL)
    return about(
      group,
      `${is} packed into files, and keyferry cannot see whether ${have} arrived anywhere.`,
      null,
      'never',
    );
  const rest = `${is} packed for a handover, and no receipt says that ${have} arrived. When the folder has come back, read its receipts.`;
  return about(group, rest, `run handover-5-accept${devicesOf(route, 'parcel')}`, 'never');
}

/** A migration or a manifest that cannot be read may need any key that still exists. */
function unknownNeeds({ keys: placed }: Places, ledger: Ledger): readonly Concern[] {
  const serials = new Set(placed.flatMap(({ entry }) => (entry.destroyed === undefined ? entry.locator.serial : [])));
  const migrations = new Set([...serials].flatMap((serial) => ledger.migrationsOf(serial)));
  return [...migrations].flatMap((migration) => {
    const [mistake] = manifestsIn(migration).flatMap(({ problem }) => problem ?? []);
    const reason = migration.problem ?? (mistake && `the manifest has a mistake (${mistake}); correct it`);
    return reason ? { text: `Keep every old key: ${reason}.`, keys: [], command: null, turn: 'never' as const } : [];
  });
}
