import { count, keys, time } from '../encoding/quantities.ts';
import { OBJECT_NOUNS } from '../keys/other-object.ts';
import { isOff, type KeyEntry } from '../ledger/entry.ts';
import type { Ledger, ReadDevice } from '../ledger/ledger.ts';
import type { FilePlace, ListedFile } from '../ledger/listed-files.ts';
import { outOfService } from '../ledger/out-of-service.ts';
import { groupBy } from '../lists-by-key.ts';
import { about, type Concern, form, labelsOf } from './concern.ts';
import type { KnownRuns } from './known-runs.ts';
import { outcomeOf, type Place, type PlacedKey, type Places } from './places.ts';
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

/** `places` has only the objects of such devices. */
export function playbookAdvice(
  runs: KnownRuns,
  places: Places,
  isAdvised: (serial: string) => boolean,
): readonly Concern[] {
  const { ledger } = runs;
  const byPlace = groupBy(places.keys, ({ place }) => place);
  const at = (place: Place, isMeant: (key: PlacedKey) => boolean = () => true): readonly Group[] =>
    groupsOf((byPlace.get(place) ?? []).filter(isMeant), ledger);
  const isProcessed = ({ entry }: PlacedKey): boolean => entry.outcomes.length > 0;
  const isLeaving = ({ entry }: PlacedKey): boolean => ledger.devices.get(entry.locator.serial)?.isLeaving === true;
  const hasNotFailed = ({ entry }: PlacedKey): boolean => outcomeOf(entry)?.state !== 'failed';
  const surveyed = (group: Group, [one, several]: readonly [string, string], turn: Concern['turn']): Concern =>
    about(group, form(group.keys, one, several), surveyOf(group.route), turn);
  const devices = ledger.oldDevices.filter(({ device }) => isAdvised(device.serial));
  return [
    ...at('needsAttention', hasNotFailed).map((group) => lostKeys(group, ledger)),
    ...at('toDo', isProcessed).map((group) => surveyed(group, ['is still to do.', 'are still to do.'], 'now')),
    ...at('cannotLeave').map(stayingKeys),
    ...at('leftOut').map((group) => surveyed(group, ['was left out or blocked.', 'were left out or blocked.'], 'last')),
    ...at('uncertified').map(missingCertificates),
    ...at('openData').flatMap((group) => openData(group, runs)),
    ...at('otherFormat').map(otherFormat),
    ...at('openTrust').map(openTrust),
    ...devices.flatMap((device) => unprocessedKeys(device, places)),
    ...at('backedUp', isLeaving).map((group) =>
      surveyed(group, ['is in a backup, but on no other device.', 'are in a backup, but on no other device.'], 'last'),
    ),
    ...devices.flatMap((device) => otherObjects(device, places)),
    ...serviceNeeds(places, ledger),
  ];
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

function openTrust(group: Group): Concern {
  const rest = `${form(group.keys, 'was', 'were')} replaced, but verifiers may know only the old public key. When nobody needs signatures of such a key any more, say so with -i trust=…`;
  return about(group, rest, null, 'never');
}

function otherFormat(group: Group): Concern {
  const { route, keys: all } = group;
  const rest = `${form(all, 'is', 'are')} on a device that cannot decrypt all that ${route.source.name} can. When no such data is left, say so with the input elsewhere.`;
  return about(group, rest, null, 'never');
}

/** Keys that no run has selected, for example because their labels begin with another text. */
function unprocessedKeys({ device, by }: ReadDevice, { keys: placed, unnamed }: Places): readonly Concern[] {
  const all = placed.filter(
    ({ place, entry }) => place === 'toDo' && entry.outcomes.length === 0 && entry.locator.serial === device.serial,
  );
  const many = all.length + (unnamed.find((each) => each.device.device.serial === device.serial)?.count ?? 0);
  if (many === 0) return [];
  const text =
    many === placed.length
      ? `${keys(many)} ${many === 1 ? 'is' : 'are'} only on ${device.name}.`
      : `No run has processed ${count(many)} other ${many === 1 ? 'key' : 'keys'} on ${device.name}.`;
  return [{ text, keys: labelsOf(all), command: surveyOf(routeOf(by, device.serial)), turn: 'last' }];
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
  return [{ text, keys: all.map(({ name }) => name).sort(), command: checkOf(device, by.devices), turn: 'never' }];
}

const HAS_ARRIVED: readonly Place[] = ['moved', 'retired'];

/** A key service gives no material back, and it may need the material again. */
export function serviceNeeds({ keys: placed }: Places, ledger: Ledger): readonly Concern[] {
  const hasOtherCopy = ({ entry }: PlacedKey): boolean =>
    entry.arrivals.some(({ kind, state }) => kind === 'copy' && state === 'holds') ||
    entry.receipt !== undefined ||
    entry.packings.some(({ state, locator }) => state === 'holds' && ledger.find({ locator })?.trial !== undefined);
  const isNeeded = (key: PlacedKey): boolean =>
    key.entry.objection !== undefined ||
    (key.place === 'moved' && key.entry.service !== undefined && !hasOtherCopy(key));
  const needed = placed.filter((key) => HAS_ARRIVED.includes(key.place) && !key.entry.decision && isNeeded(key));
  return groupsOf(needed, ledger).map((group) => {
    const { route, keys: all } = group;
    const rest =
      `${form(all, 'is', 'are')} on ${route.target?.name}, which needs the material again after a loss or an expiry. ` +
      `Keep ${route.source.name} until another HSM or a tried backup has ${form(all, 'it', 'them')}.`;
    return about(group, rest, null, 'never');
  });
}

type DataStage = 'off' | 'old' | 'ready' | 'unlisted' | 'unconfirmed';

/** Says which step is next for data that was encrypted with replaced keys. */
export function openData(
  { route, keys: all }: Group,
  { ledger, manifest = 'files.csv' }: KnownRuns,
): readonly Concern[] {
  const filesOf = ({ entry }: PlacedKey): readonly ListedFile[] => ledger.openDataOf(entry)?.files ?? [];
  const stages = groupBy(all, (key): DataStage => {
    const places = filesOf(key).map(({ place }) => place);
    const isUnused = outOfService(key.entry) !== undefined;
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
    const [rest, command] = adviceFor(stage, { route, placed, files, hasFiles, manifest, converter });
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
}

function adviceFor(
  stage: DataStage,
  { route, placed, files, hasFiles, manifest, converter }: StageKeys,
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
      const ways = `in ${manifest} and re-encrypt it, or say that there is none when you retire the keys (-i elsewhere=…)`;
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
