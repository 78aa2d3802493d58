/**
 * Finds what people still have to do for a migration. Every object that is only on its old device is part of a concern,
 * so "nothing" means that the ledger has a fact for each of them.
 */

import { currentApprovals, isUnsigned } from '../approvals/state.ts';
import { count, dayOf, keys, time } from '../encoding/quantities.ts';
import { OBJECT_NOUNS } from '../keys/other-object.ts';
import { isOff, type KeyEntry } from '../ledger/entry.ts';
import type { Opener } from '../ledger/folders.ts';
import { retirementOf } from '../ledger/gate/waiting-time.ts';
import type { Ledger } from '../ledger/ledger.ts';
import type { FilePlace, ListedFile } from '../ledger/listed-files.ts';
import { groupBy } from '../lists-by-key.ts';
import type { Concern, KnownRuns } from './overview.ts';
import { outcomeOf, type Place, type PlacedKey, type Places } from './places.ts';
import { type RunRecord, retryable } from './run-record.ts';
import {
  checkOf,
  devicesOf,
  type Group,
  groupsOf,
  inputOf,
  isBetweenHsms,
  NOTHING_ELSE,
  PARCEL,
  playbookFor,
  type Route,
  routeOf,
  surveyOf,
} from './suggested-commands.ts';

const labelsOf = (placed: readonly PlacedKey[]): readonly string[] => placed.map(({ entry }) => entry.label).sort();

/** Returns the first word for one key, and the second for several. */
const form = (all: { readonly length: number }, one: string, several: string): string =>
  all.length === 1 ? one : several;

/** `rest` follows "3 keys of classic". */
const about = ({ route, keys: all }: Group, rest: string, command: string | null, turn: Concern['turn']): Concern => ({
  text: `${keys(all.length)} of ${route.source.name} ${rest}`,
  keys: labelsOf(all),
  command,
  turn,
});

/** True for the old device of the migration that decides the next command. */
type IsOwn = (serial: string) => boolean;

export function concernsOf(runs: KnownRuns, places: Places): readonly Concern[] {
  const { ledger } = runs;
  const byPlace = groupBy(places.keys, ({ place }) => place);
  const at = (place: Place, isMeant: (key: PlacedKey) => boolean = () => true): readonly Group[] =>
    groupsOf((byPlace.get(place) ?? []).filter(isMeant), ledger);
  const hasFailed = ({ entry }: PlacedKey): boolean => outcomeOf(entry)?.state === 'failed';
  const isProcessed = ({ entry }: PlacedKey): boolean => entry.outcomes.length > 0;
  const isLeaving = ({ entry }: PlacedKey): boolean => ledger.devices.get(entry.locator.serial)?.isLeaving === true;
  const own = runs.next && ledger.migrations.find(({ file }) => file === runs.next?.file);
  const isOwn = (serial: string): boolean => own !== undefined && ledger.migrationsOf(serial).includes(own);
  // The next command of the migration does this work, with its lists and waves.
  const advised = (groups: readonly Group[], concern: (group: Group) => Concern | readonly Concern[]): Concern[] =>
    groups.flatMap((group) =>
      [concern(group)]
        .flat()
        .map((each) =>
          isOwn(group.route.source.serial) && !each.command?.startsWith('rollback') ? { ...each, command: null } : each,
        ),
    );
  return [
    ...runs.unreadable.map((text) => ({ text, keys: [], command: null, turn: 'never' as const })),
    ...unknownNeeds(places, ledger),
    ...runs.records.filter(({ isOver }) => !isOver).map((record) => unfinishedRun(record, own?.name)),
    ...failures(runs, (byPlace.get('needsAttention') ?? []).filter(hasFailed).map(failedKey), 'key'),
    ...failures(
      runs,
      [...ledger.files.states].filter(({ state }) => state === 'failed'),
      'file',
    ),
    ...at('needsAttention', (key) => !hasFailed(key)).map((group) => lostKeys(group, ledger)),
    ...advised(at('toDo', isProcessed), (group) =>
      about(group, `${form(group.keys, 'is', 'are')} still to do.`, surveyOf(group.route), 'now'),
    ),
    ...advised(at('cannotLeave'), stayingKeys),
    ...advised(at('leftOut'), (group) =>
      about(group, `${form(group.keys, 'was', 'were')} left out or blocked.`, surveyOf(group.route), 'last'),
    ),
    ...advised(at('uncertified'), missingCertificates),
    ...advised(at('openData'), (group) =>
      openData(group, runs, isOwn(group.route.source.serial) ? own?.file : undefined),
    ),
    ...at('otherFormat').map(otherFormat),
    ...at('openTrust').map((group) => openTrust(group, isOwn(group.route.source.serial) ? own?.file : undefined)),
    ...at('retired', ({ arrival }) => arrival === null).map((group) =>
      about(
        group,
        `${form(group.keys, 'is', 'are')} switched off, and no other device has ${form(group.keys, 'it', 'them')}.`,
        null,
        'never',
      ),
    ),
    ...unprocessedKeys(places, ledger, isOwn),
    ...advised(at('backedUp', isLeaving), (group) =>
      about(
        group,
        `${form(group.keys, 'is', 'are')} in a backup, but on no other device.`,
        surveyOf(group.route),
        'last',
      ),
    ),
    ...otherObjects(places, ledger, isOwn),
    ...at('packed').map(packedKeys),
    ...serviceNeeds(places, ledger),
    ...ledger.folders.openHandovers.map((handover) => ({
      text: openHandoverText(handover),
      keys: [],
      command: closingOf(handover),
      turn: handover.isUnpacked ? ('last' as const) : ('never' as const),
    })),
  ];
}

export const openHandoverText = ({ name, since }: Opener): string =>
  `The handover ${JSON.stringify(name)} has been open since ${dayOf(since)}, and its folder can still be unpacked here. When all keys have arrived, close it.`;

/** The arguments of `keyferry` that delete the key pair of the handover. */
export const closingOf = ({ name }: Opener): string => `run handover-4-close${inputOf('name', name)}`;

/** `migration` names the migration whose next command continues its own runs. */
function unfinishedRun(record: RunRecord, migration: string | null | undefined): Concern {
  const { run, state, isOwned } = record;
  const isStage = !record.isRollback && record.plan.migration?.startsWith(`${migration}/`) === true;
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

const failedKey = ({ entry }: PlacedKey): Failure => ({ run: outcomeOf(entry)?.by.run ?? '', label: entry.label });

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

/** A later plan or a check has found that the copy or successor does not hold. */
function lostKeys(group: Group, ledger: Ledger): Concern {
  const { route, keys: all } = group;
  const reason = all.find(({ entry }) => entry.objection !== undefined)?.entry.objection?.reason;
  const check = ledger.checks.get(route.source.serial);
  const found =
    reason === undefined || check === undefined
      ? ''
      : ` The check of ${time(check.at)} says about ${form(all, 'it', 'the first')}: ${reason}.`;
  const rest = `still ${form(all, 'needs', 'need')} this device, although a run has processed ${form(all, 'it', 'them')}.${found}`;
  return about(group, rest, checkOf(route.source, [route.target]), 'now');
}

function stayingKeys({ route, keys: all }: Group): Concern {
  const areSecret = all.every(({ entry }) => entry.locator.class === 'secret');
  const canReplace = isBetweenHsms(route) && route.target?.adapter !== PARCEL && areSecret;
  const remedy = canReplace ? ' A new key on the target can take the place of each.' : '';
  return {
    text: `${keys(all.length)} ${form(all, 'is', 'are')} non-exportable, and only on ${route.source.name}.${remedy}`,
    keys: labelsOf(all),
    command: canReplace ? `run ${playbookFor('replace-keys', route)}` : surveyOf(route),
    turn: canReplace ? 'now' : 'last',
  };
}

function missingCertificates(group: Group): Concern {
  const { route, keys: all } = group;
  const device =
    route.target === undefined || route.target.name === 'target' ? '' : ` --device target=${route.target.name}`;
  const rest =
    `${form(all, 'was', 'were')} replaced, and no run has stored ${form(all, 'the certificate of its successor', 'the certificates of their successors')}. ` +
    `Send the requests to your certificate authority, and put its answers into the folder certificates. Keep ${route.source.name} until then.`;
  return about(group, rest, `run store-certificates${device}${inputOf('files', 'certificates/*.pem')}`, 'compared');
}

/** `migration` is the path of the migration's file, if the keys belong to one. */
function openTrust(group: Group, migration: string | undefined): Concern {
  const place = migration === undefined ? 'with -i trust=…' : `under trust in ${migration}`;
  const rest = `${form(group.keys, 'was', 'were')} replaced, but verifiers may know only the old public key. When nobody needs signatures of such a key any more, say so ${place}`;
  return about(group, migration === undefined ? rest : `${rest}.`, null, 'never');
}

function otherFormat(group: Group): Concern {
  const { route, keys: all } = group;
  const rest = `${form(all, 'is', 'are')} in a key service that cannot decrypt what ${route.source.name} has encrypted. When no such data is left, say so with the input elsewhere.`;
  return about(group, rest, null, 'never');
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

/** Keys that no run has selected, for example because their labels begin with another text. */
function unprocessedKeys({ keys: placed, unnamed }: Places, ledger: Ledger, isOwn: IsOwn): readonly Concern[] {
  const named = groupBy(
    placed.filter(({ place, entry }) => place === 'toDo' && entry.outcomes.length === 0),
    ({ entry }) => entry.locator.serial,
  );
  return ledger.oldDevices.flatMap(({ device, by }) => {
    const all = named.get(device.serial) ?? [];
    const many = all.length + (unnamed.find((each) => each.device.device.serial === device.serial)?.count ?? 0);
    const text = `No run has processed ${count(many)} other ${many === 1 ? 'key' : 'keys'} on ${device.name}.`;
    const isFirst = many === placed.length;
    const first = `${keys(many)} ${many === 1 ? 'is' : 'are'} only on ${device.name}.`;
    return many === 0
      ? []
      : [
          {
            text: isFirst ? first : text,
            keys: labelsOf(all),
            command: isOwn(device.serial) ? null : surveyOf(routeOf(by, device.serial)),
            turn: 'last',
          },
        ];
  });
}

/** These adapters list objects that the playbook copy-objects cannot read. */
const WITHOUT_COPY_OBJECTS = ['keystore', 'yubihsm'];

function otherObjects({ objects }: Places, ledger: Ledger, isOwn: IsOwn): readonly Concern[] {
  return ledger.oldDevices.flatMap(({ device, by, listed }): Concern[] => {
    const unplaced = objects
      .filter(({ place, entry }) => place === 'toDo' && entry.serial === device.serial)
      .map(({ entry }) => entry.object);
    const command = checkOf(device, by.devices);
    if (listed?.isComplete === false)
      return [
        {
          text: `${device.name} has not listed its certificates and data objects, so keyferry has seen only its keys.`,
          keys: [],
          command,
          turn: 'never',
        },
      ];
    const hidden = unplaced
      .filter(({ kind }) => kind === 'hidden')
      .map(({ name }): Concern => {
        const text = `The login cannot see ${name} of ${device.name}. Check with a login that can, or say with --leave who has decided against that.`;
        return { text, keys: [], command, turn: 'never' };
      });
    const all = unplaced.filter(({ kind }) => kind !== 'hidden');
    const kinds = [...groupBy(all, ({ kind }) => kind)].map(([kind, { length }]) => keys(length, OBJECT_NOUNS[kind]));
    const canCopy = all.some(({ kind }) => kind !== 'other') && !WITHOUT_COPY_OBJECTS.includes(device.adapter);
    const [tool, leave] = isOwn(device.serial)
      ? ['with migrate', 'in the list under leave']
      : ['with the playbook copy-objects', 'with --leave'];
    const how = canCopy ? tool : 'with another tool';
    const text =
      `No key takes along ${kinds.join(' and ')} on ${device.name}. Copy ${form(all, 'it', 'them')} ${how}, ` +
      `or say ${leave} who has decided against that.`;
    return all.length === 0
      ? hidden
      : [...hidden, { text, keys: all.map(({ name }) => name).sort(), command, turn: 'never' }];
  });
}

/** A key service gives no material back, and it may need the material again. */
function serviceNeeds({ keys: placed }: Places, ledger: Ledger): readonly Concern[] {
  const hasOtherCopy = ({ entry }: PlacedKey): boolean =>
    entry.arrivals.some(({ kind, state }) => kind === 'copy' && state === 'holds') ||
    entry.receipt !== undefined ||
    entry.packings.some(({ state, locator }) => state === 'holds' && ledger.find({ locator })?.trial !== undefined);
  const needed = placed.filter(
    (key) => key.place === 'moved' && key.entry.service !== undefined && !key.entry.decision && !hasOtherCopy(key),
  );
  return groupsOf(needed, ledger).map((group) => {
    const { route, keys: all } = group;
    const rest =
      `${form(all, 'is', 'are')} on ${route.target?.name}, which needs the material again after a loss or an expiry. ` +
      `Keep ${route.source.name} until another HSM or a tried backup has ${form(all, 'it', 'them')}.`;
    return about(group, rest, null, 'never');
  });
}

/** A migration or a manifest that cannot be read may need any key that still exists. */
function unknownNeeds({ keys: placed }: Places, ledger: Ledger): readonly Concern[] {
  const serials = new Set(placed.flatMap(({ entry }) => (entry.destroyed === undefined ? entry.locator.serial : [])));
  const migrations = new Set([...serials].flatMap((serial) => ledger.migrationsOf(serial)));
  return [...migrations].flatMap(({ problem, manifest }) => {
    const reason = problem ?? (manifest?.problem && `the manifest has a mistake (${manifest.problem}); correct it`);
    return reason ? { text: `Keep every old key: ${reason}.`, keys: [], command: null, turn: 'never' as const } : [];
  });
}

type Stage = 'off' | 'old' | 'ready' | 'unlisted' | 'unconfirmed';

/** Says which step is next for data that was encrypted with replaced keys. */
function openData(
  { route, keys: all }: Group,
  { ledger, manifest = 'files.csv' }: KnownRuns,
  migration: string | undefined,
): readonly Concern[] {
  const filesOf = ({ entry }: PlacedKey): readonly ListedFile[] => ledger.openDataOf(entry)?.files ?? [];
  const stages = groupBy(all, (key): Stage => {
    const places = filesOf(key).map(({ place }) => place);
    const isUnused = retirementOf(key.entry) !== undefined;
    if (places.includes('old')) return isUnused ? 'off' : 'old';
    if (places.includes('ready')) return 'ready';
    return places.length === 0 && !isUnused && !ledger.files.hasLists ? 'unlisted' : 'unconfirmed';
  });
  return (['off', 'old', 'ready', 'unlisted', 'unconfirmed'] as const).flatMap((stage) => {
    const placed = stages.get(stage) ?? [];
    if (placed.length === 0) return [];
    const files = (place: FilePlace) => placed.flatMap(filesOf).filter((file) => file.place === place);
    const hasFiles = (entry: KeyEntry): boolean => ledger.filesOf(entry).length > 0;
    const [first] = files('old');
    const converter = first !== undefined && ledger.isDataKey(first) ? 'rewrap-data-keys' : 'reencrypt-data';
    const [rest, command] = adviceFor(stage, { route, placed, files, hasFiles, manifest, migration, converter });
    const text = `${form(placed, 'was', 'were')} replaced${rest} Keep ${route.source.name} until then.`;
    return [about({ route, keys: placed }, text, command, stage === 'unconfirmed' ? 'compared' : 'now')];
  });
}

interface StageKeys {
  readonly route: Route;
  readonly placed: readonly PlacedKey[];
  files(place: FilePlace): readonly ListedFile[];
  hasFiles(key: KeyEntry): boolean;
  /** The playbook for the first of the files that only an old key reads. */
  readonly converter: string;
  readonly manifest: string;
  /** The path of the migration's file, if the keys belong to one. */
  readonly migration: string | undefined;
}

function adviceFor(
  stage: Stage,
  { route, placed, files, hasFiles, manifest, migration, converter }: StageKeys,
): readonly [text: string, command: string] {
  const listOf = (place: FilePlace): string => inputOf('manifest', files(place)[0]?.manifest ?? manifest);
  const reencrypt = `run ${converter}${devicesOf(route)}${listOf('old')} --allow-plaintext`;
  const oldFiles = keys(files('old').length, 'listed file');
  switch (stage) {
    case 'off':
      return [
        ` and can no longer decrypt, but only the old ones can read ${oldFiles}. Switch them on again and re-encrypt these files.`,
        `rollback ${placed[0]?.entry.decryption?.by.run}`,
      ];
    case 'old':
      return [`, and only the old ones can read ${oldFiles}. Re-encrypt them.`, reencrypt];
    case 'ready': {
      const ready = files('ready');
      return [
        `, and ${keys(ready.length, 're-encrypted file')} ${form(ready, 'is', 'are')} not in place yet.`,
        `run commit-data${listOf('ready')}`,
      ];
    }
    case 'unlisted': {
      const ways =
        migration === undefined
          ? `in ${manifest} and re-encrypt it, or say that there is none when you retire the keys (-i elsewhere=…)`
          : `in a manifest under data in ${migration}, or say with elsewhere under inputs that there is none`;
      return [`, and data that was encrypted before needs the old ones. List this data ${ways}.`, reencrypt];
    }
    case 'unconfirmed': {
      const inPlace = files('in-place');
      const listed = form(
        inPlace,
        'their only listed file is',
        `all of their ${count(inPlace.length)} listed files are`,
      );
      const unlisted = placed.filter(({ entry }) => !hasFiles(entry)).length;
      const others =
        unlisted === 0 || inPlace.length === 0 ? '' : ` No list names data of ${count(unlisted)} of these keys.`;
      const isRetiring = placed.every(({ entry }) => isOff(entry.encryption) || isOff(entry.decryption));
      const step = isRetiring ? 'retire-keys-2-stop-decrypting' : 'retire-keys-1-stop-encrypting';
      return [
        `, and ${inPlace.length === 0 ? 'no list names their data' : `${listed} in place`}.${others} Nobody has said yet that nothing else needs the old ones.`,
        `run ${playbookFor(step, route, NOTHING_ELSE)}`,
      ];
    }
  }
}
