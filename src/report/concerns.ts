/**
 * Finds what people still have to do for a migration, and the commands for it, with the names of this folder's devices.
 */

import { quoted } from '../encoding/shell-word.ts';
import type { ListedFile, OldData } from '../plan/data-standings.ts';
import type { OpenHandover } from '../plan/handovers.ts';
import type { PlanDevice, PlanStepLine } from '../plan/model.ts';
import { newestFiles } from './file-states.ts';
import type { ListedStanding } from './listed-standings.ts';
import type { Concern, KnownRuns, Place, PlacedKey, Turn } from './overview.ts';
import { count, keys, labelOf } from './page.ts';
import { isOver, type RunRecord, retryable, verificationsOf } from './run-record.ts';

/** The folder of a handover. It stands for the HSM at the other place, and has no keys of its own. */
const PARCEL = 'parcel';

/** The adapters that playbooks for PKCS#11 devices accept, such as those that retire keys. */
export const PKCS11_ADAPTERS: readonly string[] = ['pkcs11', 'luna-classic', 'cloudhsm', PARCEL];

type NamedDevice = Pick<PlanDevice, 'name' | 'adapter' | 'serial'>;

/** The devices between which a key moves, and the labels that the run selected. */
interface Way {
  readonly source: NamedDevice;
  readonly target: NamedDevice | undefined;
  readonly prefix: string | undefined;
}

/** Keys with the same way. One command can process them together. */
interface Group {
  readonly way: Way;
  readonly keys: readonly PlacedKey[];
}

function wayOf({ standing }: PlacedKey, runs: ReadonlyMap<string, RunRecord>): Way {
  const { devices = [], inputs = {} } = runs.get(standing.run)?.plan ?? {};
  const { item } = standing.stored;
  const serial = item.source.kind === 'key' ? item.source.record.locator.serial : '';
  const source = devices.find((device) => device.serial === serial) ?? { name: serial, adapter: '', serial };
  const target = devices.find((device) => device.serial !== serial);
  return { source, target, prefix: typeof inputs.prefix === 'string' ? inputs.prefix : undefined };
}

function groupsOf(placed: readonly PlacedKey[], { records }: KnownRuns): readonly Group[] {
  const runs = new Map(records.map((record) => [record.run, record]));
  const groups = new Map<string, { way: Way; keys: PlacedKey[] }>();
  for (const key of placed) {
    const way = wayOf(key, runs);
    const name = JSON.stringify([way.source.name, way.target?.name, way.prefix]);
    const group = groups.get(name) ?? { way, keys: [] };
    group.keys.push(key);
    groups.set(name, group);
  }
  return [...groups.values()];
}

const labelsOf = (placed: readonly PlacedKey[]): readonly string[] =>
  placed.map(({ standing }) => labelOf(standing.stored.item)).sort();

const isBetweenHsms = ({ source, target }: Way): boolean =>
  source.adapter !== PARCEL &&
  target !== undefined &&
  [source, target].every(({ adapter }) => PKCS11_ADAPTERS.includes(adapter));

/**
 * The playbooks that come with keyferry call their devices `source` and `target`, and the folder of a handover
 * `parcel`.
 */
function devicesOf({ source, target }: Way, receiver: 'target' | 'parcel' = 'target'): string {
  const roles = [
    ['source', source.name],
    [receiver, target?.name ?? receiver],
  ];
  return roles.flatMap(([role, name]) => (role === name ? [] : [` --device ${quoted(`${role}=${name}`)}`])).join('');
}

const inputOf = (name: string, value: string | undefined): string =>
  value === undefined ? '' : ` -i ${quoted(`${name}=${value}`)}`;

const surveyOf = ({ source, target }: Way): string =>
  `survey ${quoted(source.name)}${target === undefined || target.adapter === PARCEL ? '' : ` --to ${quoted(target.name)}`}`;

const playbookFor = (name: string, way: Way, more = ''): string =>
  `${name}${devicesOf(way)}${inputOf('prefix', way.prefix)}${more}`;

const runOf = (playbook: string, way: Way, more?: string): string => `run ${playbookFor(playbook, way, more)}`;

/** The operator replaces NAME. Nobody can confirm this by accident, because the plan shows the sentence. */
const NOTHING_ELSE = inputOf('elsewhere', 'nothing, says NAME');

export function concernsOf(runs: KnownRuns, placed: readonly PlacedKey[]): readonly Concern[] {
  const at = (place: Place): readonly Group[] =>
    groupsOf(
      placed.filter((key) => key.place === place),
      runs,
    );
  return [
    ...runs.unreadable.map((text) => ({ text, keys: [], command: null, turn: 'never' as const })),
    ...runs.records.filter(({ state }) => !isOver(state)).map(unfinishedRun),
    ...failures(
      runs,
      placed.flatMap(({ place, standing }) => (place === 'needsAttention' ? [standing] : [])),
      'key',
    ),
    ...failures(
      runs,
      newestFiles(runs.known).filter(({ state }) => state === 'needs-attention'),
      'file',
    ),
    ...at('toDo').map(({ way, keys: all }) => ({
      text: `${keys(all.length)} of ${way.source.name} ${all.length === 1 ? 'is' : 'are'} still to do.`,
      keys: labelsOf(all),
      command: surveyOf(way),
      turn: 'now' as const,
    })),
    ...at('cannotLeave').map(stayingKeys),
    ...at('leftOut').map(({ way, keys: all }) => ({
      text: `${keys(all.length)} of ${way.source.name} ${all.length === 1 ? 'was' : 'were'} left out or blocked.`,
      keys: labelsOf(all),
      command: surveyOf(way),
      turn: 'last' as const,
    })),
    ...at('openData').flatMap((group) => openData(group, runs)),
    ...unprocessedKeys(runs, placed),
    ...at('packed').map(({ way, keys: all }) => ({
      text: `${keys(all.length)} of ${way.source.name} ${all.length === 1 ? 'is' : 'are'} packed for a handover, and no receipt says that ${all.length === 1 ? 'it has' : 'they have'} arrived. When the folder has come back, read its receipts.`,
      keys: labelsOf(all),
      command: `run handover-5-accept${devicesOf(way, 'parcel')}`,
      turn: 'never' as const,
    })),
    ...runs.known.handovers.open.map((handover) => ({
      text: openHandoverText(handover),
      keys: [],
      command: closingOf(handover),
      turn: handover.isUnpacked ? ('last' as const) : ('never' as const),
    })),
  ];
}

export function openHandoverText({ name, since }: OpenHandover): string {
  const day = new Date(since).toISOString().slice(0, 10);
  return `The handover ${JSON.stringify(name)} has been open since ${day}, and its folder can still be unpacked here. When all keys have arrived, close it.`;
}

/** The arguments of `keyferry` that delete the key pair of the handover. */
export const closingOf = ({ name }: OpenHandover): string => `run handover-4-close${inputOf('name', name)}`;

const unfinishedRun = ({ run, state, isOwned }: RunRecord): Concern => ({
  text: isOwned ? `Run ${run} is still at work.` : `Run ${run} is not finished (${state}).`,
  keys: [],
  command: isOwned ? `status ${run} --watch` : `resume ${run}`,
  turn: 'now',
  run,
});

function failures({ records }: KnownRuns, failed: readonly ListedStanding[], noun: 'key' | 'file'): readonly Concern[] {
  return [...new Set(failed.map(({ run }) => run))].map((run) => {
    const all = failed.filter((standing) => standing.run === run);
    const record = records.find((each) => each.run === run);
    const canRetry = record !== undefined && isOver(record.state) && retryable(record) > 0;
    const [is, them] = all.length === 1 ? ['is', 'it'] : ['are', 'them'];
    return {
      text: `${keys(all.length, noun)} failed or ${is} missing on the target. Do not rely on ${them}.`,
      keys: all.map(({ stored }) => labelOf(stored.item)).sort(),
      command: canRetry ? `retry ${run}` : `status ${run} --items`,
      turn: 'now',
    };
  });
}

function stayingKeys({ way, keys: all }: Group): Concern {
  const secrets = all.filter(({ standing: { stored } }) => {
    const { source } = stored.item;
    return source.kind === 'key' && source.record.class === 'secret';
  });
  const canReplace = isBetweenHsms(way) && way.target?.adapter !== PARCEL && secrets.length === all.length;
  const remedy = canReplace ? ' A new key on the target can take the place of each.' : '';
  return {
    text: `${keys(all.length)} cannot leave ${way.source.name}, and ${all.length === 1 ? 'is' : 'are'} only there.${remedy}`,
    keys: labelsOf(all),
    command: canReplace ? runOf('replace-keys', way) : surveyOf(way),
    turn: canReplace ? 'now' : 'last',
  };
}

/** Keys that no run has selected, for example because their labels begin with another text. */
function unprocessedKeys({ known, records }: KnownRuns, placed: readonly PlacedKey[]): readonly Concern[] {
  return [...known.unprocessed].flatMap(([serial, many]) => {
    const plan = records.findLast(({ plan: { inventory } }) => inventory?.serial === serial)?.plan;
    const source = plan?.devices.find((device) => device.serial === serial);
    if (many === 0 || source === undefined || placed.length === 0) return [];
    const target = plan?.devices.find((device) => device.serial !== serial);
    const text = `No run has processed ${count(many)} other ${many === 1 ? 'key' : 'keys'} on ${source.name}.`;
    return [{ text, keys: [], command: surveyOf({ source, target, prefix: undefined }), turn: 'last' }];
  });
}

/** Says which step is next for data that was encrypted with replaced keys. */
function openData({ way, keys: all }: Group, { known }: KnownRuns): readonly Concern[] {
  const withData = all.flatMap((key): { key: PlacedKey; data: OldData }[] => {
    const { source } = key.standing.stored.item;
    const data = source.kind === 'key' ? known.openDataOf(source.record.locator) : null;
    return data === null ? [] : [{ key, data }];
  });
  const stages: Record<'off' | 'old' | 'ready' | 'unlisted' | 'unconfirmed', typeof withData> = {
    off: [],
    old: [],
    ready: [],
    unlisted: [],
    unconfirmed: [],
  };
  const retirement = (key: PlacedKey): string | undefined => {
    const { source } = key.standing.stored.item;
    return source.kind === 'key' ? known.retirementOf(source.record.locator)?.run : undefined;
  };
  for (const each of withData) {
    const places = each.data.files.map(({ place }) => place);
    const isOff = retirement(each.key) !== undefined;
    if (places.includes('old')) stages[isOff ? 'off' : 'old'].push(each);
    else if (places.includes('ready')) stages.ready.push(each);
    else stages[places.length === 0 && !isOff ? 'unlisted' : 'unconfirmed'].push(each);
  }
  const filesOf = (stage: keyof typeof stages, place: ListedFile['place']): readonly ListedFile[] =>
    stages[stage].flatMap(({ data }) => data.files.filter((file) => file.place === place));
  const concern = (stage: keyof typeof stages, text: string, command: string): Concern[] => {
    const turn = stage === 'unconfirmed' ? 'compared' : 'now';
    const labels = labelsOf(stages[stage].map(({ key }) => key));
    return labels.length === 0 ? [] : [{ text, keys: labels, command, turn }];
  };
  const of = (stage: keyof typeof stages): string =>
    `${keys(stages[stage].length)} of ${way.source.name} ${stages[stage].length === 1 ? 'was' : 'were'} replaced`;
  const [old, ready] = [filesOf('old', 'old'), filesOf('ready', 'ready')];
  const reencrypt = (manifest: string): string =>
    `run reencrypt-data${devicesOf(way)}${inputOf('manifest', manifest)} --allow-plaintext`;
  const keep = `Keep ${way.source.name} until then.`;
  const off = filesOf('off', 'old');
  const inPlace = filesOf('unconfirmed', 'in-place').length;
  const [firstOff] = stages.off;
  const isRetiring = stages.unconfirmed.some(({ key }) => key.standing.state === 'retired');
  const retire = isRetiring ? 'retire-keys-2-stop-decrypting' : 'retire-keys-1-stop-encrypting';
  return [
    ...concern(
      'off',
      `${of('off')} and can no longer decrypt, but only the old ones can read ${keys(off.length, 'listed file')}. Switch them on again and encrypt these files again. ${keep}`,
      `rollback ${firstOff === undefined ? '' : retirement(firstOff.key)}`,
    ),
    ...concern(
      'old',
      `${of('old')}, and only the old ones can read ${keys(old.length, 'listed file')}. Encrypt them again. ${keep}`,
      reencrypt(old[0]?.manifest ?? 'files.csv'),
    ),
    ...concern(
      'ready',
      `${of('ready')}, and ${keys(ready.length, 'file')} encrypted again ${ready.length === 1 ? 'is' : 'are'} not in place yet. ${keep}`,
      `run commit-data${inputOf('manifest', ready[0]?.manifest ?? 'files.csv')}`,
    ),
    ...concern(
      'unlisted',
      `${of('unlisted')}, and data that was encrypted before needs the old ones. List this data in files.csv and encrypt it again, or say that there is none when you retire the keys (-i elsewhere=…). ${keep}`,
      reencrypt('files.csv'),
    ),
    ...concern(
      'unconfirmed',
      `${of('unconfirmed')}, and ${inPlace === 0 ? 'no list names their data' : `${inPlace === 1 ? 'their only listed file is' : `all of their ${count(inPlace)} listed files are`} in place`}. Nobody has said yet that nothing else needs the old ones. ${keep}`,
      runOf(retire, way, NOTHING_ELSE),
    ),
  ];
}

/** The newest run that moved keys and that nobody has verified. */
function unverifiedRun({ records }: KnownRuns, placed: readonly PlacedKey[]): string | null {
  const moving = records.findLast(({ counts, plan }) => counts.migrated > 0 && plan.each.every(isMoving));
  const isCompared = moving === undefined || verificationsOf(moving).length > 0;
  return isCompared || !placed.some(({ place }) => place === 'moved') ? null : moving.run;
}

const isMoving = ({ work }: PlanStepLine): boolean => work === undefined;

/** Returns the most useful command. Old keys are retired only after somebody has compared the copies. */
export function nextStep(runs: KnownRuns, placed: readonly PlacedKey[], concerns: readonly Concern[]): string | null {
  const commandAt = (turn: Turn): string | undefined =>
    concerns.find((concern) => concern.turn === turn && concern.command !== null)?.command ?? undefined;
  const urgent = commandAt('now');
  if (urgent !== undefined) return urgent;
  const unverified = unverifiedRun(runs, placed);
  if (unverified !== null) return `verify ${unverified}`;
  const later = commandAt('compared') ?? commandAt('last');
  if (later !== undefined) return later;
  const { known } = runs;
  const old = placed.filter(({ place }) => ['moved', 'replaced', 'retired'].includes(place));
  const [group] = groupsOf(old, runs).filter(({ way }) => isBetweenHsms(way));
  if (group === undefined) return null;
  const isRetired = ({ standing }: PlacedKey): boolean => {
    const { source } = standing.stored.item;
    return source.kind === 'key' && known.retirementOf(source.record.locator) !== undefined;
  };
  if (group.keys.some(({ place }) => place !== 'retired')) return runOf('retire-keys-1-stop-encrypting', group.way);
  if (!group.keys.every(isRetired)) return runOf('retire-keys-2-stop-decrypting', group.way);
  // The plan says when the waiting time ends and who has to sign. Until then, a run would destroy nothing.
  return `plan ${playbookFor('retire-keys-3-destroy', group.way, NOTHING_ELSE)}`;
}
