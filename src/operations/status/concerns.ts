/**
 * Lists what needs attention: the problems of runs and records, and the open work. Every object that is only on its old
 * device is part of a concern, so "nothing" means that the ledger has a fact for each of them.
 */

import { type AssessedKey, assess, type Place } from '../../gate/assessment/assessed-key.ts';
import { taskAfterPlaybooks } from '../../gate/assessment/open-keys.ts';
import type { Places } from '../../gate/assessment/places.ts';
import { DAY_MS } from '../../gate/retirement/waiting-time.ts';
import { dayOf, keys, time } from '../../primitives/encoding/quantities.ts';
import { type Locator, labelText, shownName } from '../../primitives/keys/key-record.ts';
import { OBJECT_NOUNS } from '../../primitives/keys/other-object.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import { currentApprovals, isUnsigned } from '../../records/approvals/state.ts';
import type { Opener } from '../../records/ledger/folders.ts';
import { type Ledger, manifestsIn, type ReadDevice } from '../../records/ledger/ledger.ts';
import { outranks } from '../../records/order/moment.ts';
import { migrationOf } from '../../records/plans/model.ts';
import { workOf } from '../../records/plans/work.ts';
import { type Concern, form, labelsOf } from './concern.ts';
import type { KnownRuns } from './known-runs.ts';
import { PLAYBOOK_REMEDIES, type PlaybookRemedy } from './playbook-remedies.ts';
import { type RunRecord, retryable } from './run-record.ts';
import type { Standing } from './standing.ts';
import { checkOf, devicesOf, type Group, groupsOf, inputOf, PARCEL, routeOf, surveyOf } from './suggested-commands.ts';
import { needInWords, wordsOf } from './task-words.ts';
import { newTask, type TaskKind } from './tasks.ts';
import { doubtsAboutOthers } from './verdicts.ts';

export function concernsOf(runs: KnownRuns, places: Places, standing: Standing | undefined): readonly Concern[] {
  const { ledger } = runs;
  const serial = standing?.migration.old?.device.serial;
  const at = (place: Place): readonly AssessedKey[] => places.keys.filter((key) => key.place === place);
  const failed = at('needsAttention').filter(({ outcome }) => outcome?.state === 'failed');
  const failedFiles = places.files.filter(({ state }) => state === 'failed');
  const withoutCopy = at('retired').filter(({ arrival }) => arrival === null);
  return [
    ...[...runs.unreadable, ...doubtsAboutOthers(runs.ledger)].map((text) => notice(text)),
    ...unknownNeeds(places, ledger),
    ...runs.records.filter(({ isOver }) => !isOver).map((record) => unfinishedRun(record, standing?.migration.name)),
    ...failures(runs, failed.map(failedKey), 'key'),
    ...failures(runs, failedFiles, 'file'),
    ...expiringCopies(places),
    ...playbookTasks(runs, places, serial),
    ...places.unnamed.map((unnamed) => unnamedKeys(unnamed, serial)),
    ...(standing === undefined ? [] : migrationTasks(standing)),
    ...ledger.oldDevices.flatMap((old) => (old.device.serial === serial ? [] : otherObjects(old, places))),
    ...groupsOf(withoutCopy).map(onlyCopyIsOff),
    ...ledger.oldDevices.flatMap((device) => unseenObjects(device, places)),
    ...groupsOf(at('packed')).map(packedKeys),
    ...ledger.folders.openHandovers.map(openHandover),
    ...runs.records.flatMap((record) => leftWrappingKeys(record, runs)),
  ];
}

/** The next command does these tasks, or asks for them, and no object is at risk until then. */
const ROUTINE: readonly TaskKind[] = ['compare', 'unused', 'last-statement'];

/** The next command of the migration does the work, with its lists and waves, so no task names a command. */
function migrationTasks({ tasks, migration }: Standing): readonly Concern[] {
  return tasks
    .filter(({ kind }) => !ROUTINE.includes(kind))
    .map((task) => {
      const labels = task.objects.map(({ label }) => label).sort();
      return { ...notice(wordsOf(task, migration), labels), task: task.kind };
    });
}

/** Has one entry for each remedy and route. `migrated` is the serial number of the migration's old device. */
function playbookTasks(known: KnownRuns, places: Places, migrated: string | undefined): readonly Concern[] {
  const byRow = groupBy(places.keys, (key) => {
    const kind = taskAfterPlaybooks(key);
    const row = PLAYBOOK_REMEDIES.find(({ task, fits }) => task === kind && (fits?.(key) ?? true));
    const isOfMigration = key.view.locator.serial === migrated && !row?.isBeyondMigrate?.(key);
    return kind === null || isOfMigration ? 'nothing' : (row ?? 'no-remedy');
  });
  const withRemedy = PLAYBOOK_REMEDIES.flatMap((row) =>
    groupsOf(byRow.get(row) ?? []).map((group) => playbookTask(row.task, group, row.remedy(group, known))),
  );
  const others = groupsOf(byRow.get('no-remedy') ?? []).map((group) => playbookTask('decision', group));
  return [...withRemedy, ...others];
}

function playbookTask(kind: TaskKind, { route, keys: all }: Group, remedy?: PlaybookRemedy): Concern {
  const { source: from, target: to = { name: 'the target' } } = route;
  const sentences = [needInWords(newTask(kind, { count: all.length }), { from, to })];
  const { way, command = null, turn = 'never' } = remedy ?? {};
  if (way !== undefined) sentences.push(way);
  if (kind === 'data' || kind === 'certificates') sentences.push(`Keep ${from.name} until then.`);
  const key = all.find(({ objection }) => objection !== undefined);
  if (kind === 'decision' && key?.objection !== undefined)
    sentences.push(
      `The check of ${time(key.objection.at)} says about ${shownName(key.view)}: ${key.objection.reason}.`,
    );
  return { text: sentences.join(' '), keys: labelsOf(all), command, turn };
}

function unnamedKeys({ device: { device, by }, count }: Places['unnamed'][number], migrated?: string): Concern {
  const command = device.serial === migrated ? null : surveyOf(routeOf(by, device.serial));
  const text = `No run has processed ${keys(count, 'other key')} on ${device.name}.`;
  return { text, keys: [], command, turn: 'last' };
}

/** These adapters list objects that the playbook copy-objects cannot read. */
const WITHOUT_COPY_OBJECTS = ['keystore', 'yubihsm'];

function otherObjects({ device, by, listed }: ReadDevice, { objects }: Places): readonly Concern[] {
  const all = objects
    .filter(({ place, entry }) => place === 'toDo' && entry.serial === device.serial && entry.object.kind !== 'hidden')
    .map(({ entry }) => entry.object);
  if (all.length === 0 || listed?.isComplete === false) return [];
  const kinds = [...groupBy(all, ({ kind }) => kind)].map(([kind, { length }]) => keys(length, OBJECT_NOUNS[kind]));
  const canCopy = all.some(({ kind }) => kind !== 'other') && !WITHOUT_COPY_OBJECTS.includes(device.adapter);
  const text =
    `No key takes along ${kinds.join(' and ')} on ${device.name}. ` +
    `Copy ${form(all, 'it', 'them')} ${canCopy ? 'with the playbook copy-objects' : 'with another tool'}, ` +
    'or say with --leave who has decided against that.';
  return [notice(text, all.map(({ name }) => name).sort(), checkOf(device, by.devices))];
}

/** Returns a concern whose command never becomes the next one. */
function notice(text: string, labels: readonly string[] = [], command: string | null = null): Concern {
  return { text, keys: labels, command, turn: 'never' };
}

/** `rest` follows "3 keys of classic". */
const about = ({ route, keys: all }: Group, rest: string, command?: string): Concern =>
  notice(`${keys(all.length)} of ${route.source.name} ${rest}`, labelsOf(all), command);

function onlyCopyIsOff(group: Group): Concern {
  const [is, it] = [form(group.keys, 'is', 'are'), form(group.keys, 'it', 'them')];
  const isOff = group.keys.every(({ retirement }) => retirement.since !== undefined);
  return about(group, `${is} ${isOff ? 'disabled' : 'being retired'}, and no other device has ${it}.`);
}

/** People get this long to import the material again. */
const EXPIRY_WARNING_MS = 30 * DAY_MS;

function expiringCopies({ keys: placed }: Places): readonly Concern[] {
  const now = Date.now();
  const expiring = placed.filter((key) => key.expiresAt < now + EXPIRY_WARNING_MS);
  return groupsOf(expiring).map(({ route, keys: all }) => {
    const first = all.reduce((earliest, key) => Math.min(earliest, key.expiresAt), Number.POSITIVE_INFINITY);
    const fate = first <= now ? `has expired on ${dayOf(first)}, and no longer works` : `expires on ${dayOf(first)}`;
    const which = form(all, 'the copy of 1 key', `the first of the copies of ${keys(all.length)}`);
    const text = `According to the last check, ${which} on ${route.target?.name} ${fate}. Import the material again with the playbook kms-reimport, and repeat the check.`;
    return notice(text, labelsOf(all));
  });
}

/** A device may have objects that it does not list, or that the login cannot see. */
function unseenObjects({ device, by, listed }: ReadDevice, { objects }: Places): readonly Concern[] {
  const concern = (text: string): Concern => notice(text, [], checkOf(device, by.devices));
  if (listed?.isComplete === false)
    return [
      concern(`${device.name} has not listed its certificates and data objects, so keyferry has seen only its keys.`),
    ];
  return objects
    .filter(({ place, entry }) => place === 'toDo' && entry.serial === device.serial && entry.object.kind === 'hidden')
    .map(({ entry }) =>
      concern(
        `The login cannot see ${entry.object.name} of ${device.name}. ${entry.object.remedy ?? 'Check with a login that can'}, or say with --leave who has decided against that.`,
      ),
    );
}

/** A plan that has looked for such a key in vain ends the concern, because the vendor's tool leaves no record. */
function leftWrappingKeys({ run, wrappingKeys, moments }: RunRecord, known: KnownRuns): readonly Concern[] {
  const labelOf = ({ label }: Locator): string => labelText(label) ?? label;
  const isAbsent = (key: Locator): boolean =>
    known.records.some(({ plan: { inventory, inputs }, moments: { planned } }) => {
      const isAboutKey = inventory?.serial === key.serial && inputs.label === labelOf(key) && inputs.id === key.id;
      return isAboutKey && inventory.lacksNamedKey && outranks(planned, moments.started);
    });
  const existing = wrappingKeys.filter((key) => !assess(known.ledger, key)?.isDestroyed && !isAbsent(key.locator));
  return [...groupBy(existing, ({ device }) => device)].map(([device, all]) => {
    const { command = null, search = null } = all[0] ?? {};
    const them = form(all, 'it', 'them');
    const way =
      search === null ? '' : ` Delete ${them} with the vendor's tool, and then let keyferry look for ${them}.`;
    return {
      text: `Run ${run} has left ${keys(all.length, 'wrapping key')} on ${device}, and no later run has deleted ${them}.${way}`,
      keys: [...new Set(all.map(({ locator }) => labelOf(locator)))],
      command: command ?? search,
      turn: command === null ? 'never' : 'last',
    };
  });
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
    command: currentApprovals(record.approvals).some(isUnsigned) ? `approve ${run}` : command,
    turn: 'now',
    run,
  };
}

interface Failure {
  readonly run: string;
  readonly label: string;
}

const failedKey = ({ view, outcome }: AssessedKey): Failure => ({ run: outcome?.by.run ?? '', label: shownName(view) });

function failures({ records }: KnownRuns, failed: readonly Failure[], noun: 'key' | 'file'): readonly Concern[] {
  return [...groupBy(failed, ({ run }) => run)].map(([run, all]) => {
    const record = records.find((each) => each.run === run);
    const canRetry = record?.isOver === true && retryable(record) > 0;
    const work = record && workOf(record.plan);
    return {
      text:
        work?.undoes === 'usage'
          ? `${keys(all.length)} could not be ${work.verbs.not}.`
          : `${keys(all.length, noun)} failed or ${form(all, 'is', 'are')} missing on the target. Do not rely on ${form(all, 'it', 'them')}.`,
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
    return about(group, `${is} packed into files, and keyferry cannot see whether ${have} arrived anywhere.`);
  const rest = `${is} packed for a handover, and no receipt says that ${have} arrived. When the folder has come back, read its receipts.`;
  return about(group, rest, `run handover-5-accept${devicesOf(route, 'parcel')}`);
}

/** A migration or a manifest that cannot be read may need any key that still exists. */
function unknownNeeds({ keys: placed }: Places, ledger: Ledger): readonly Concern[] {
  const serials = new Set(placed.flatMap(({ view, isDestroyed }) => (isDestroyed ? [] : view.locator.serial)));
  const migrations = new Set([...serials].flatMap((serial) => ledger.migrationsOf(serial)));
  return [...migrations].flatMap((migration) => {
    const [mistake] = manifestsIn(migration).flatMap(({ problem }) => problem ?? []);
    const reason = migration.problem ?? (mistake && `the manifest has a mistake (${mistake}); correct it`);
    return reason ? notice(`Keep every old key: ${reason}.`) : [];
  });
}
