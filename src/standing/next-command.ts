/**
 * Decides what comes next in a migration: `migrate`, `retire` or `evidence`, with the wave and the consent that are
 * due. It goes by the ledger and the files of the migration, and reads no device, so that all commands agree.
 */

import { existsSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { canReencryptFiles, canSwitchOffKeys } from '../device/migration-abilities.ts';
import { keys as counted, dayOf } from '../encoding/quantities.ts';
import { quoted } from '../encoding/shell-word.ts';
import type { Versioned } from '../keys/key-name.ts';
import { ENCRYPTING, type Locator } from '../keys/key-record.ts';
import type { Choices } from '../ledger/current-migration.ts';
import { isOff, type KeyEntry } from '../ledger/entry.ts';
import { DAY_MS, retirementOf, WAITING_DAYS } from '../ledger/gate/waiting-time.ts';
import type { Ledger, ReadDevice } from '../ledger/ledger.ts';
import type { ListedFile } from '../ledger/listed-files.ts';
import { runsBeforeReturn } from '../ledger/way-back.ts';
import type { NamedObject } from '../plan-model/key-list.ts';
import { namedKey } from '../plan-model/key-list.ts';
import { isRetiring } from '../playbook/migration-file.ts';
import { ROUTES } from '../playbook/shipped.ts';
import type { KnownRuns, NextCommand } from './overview.ts';
import { type PlacedKey, type Places, placesIn } from './places.ts';
import { lastWorkOf } from './run-record.ts';

export const USUAL_KEY = 'operator.pem';
export const USUAL_EVIDENCE = 'evidence';
export const NEW_KEY = 'openssl ecparam -name prime256v1 -genkey -noout -out';

export type MigrateConsent = 'allow-plaintext' | 'cut-over';

/** The facts that a command has seen on the devices, and that no ledger has. */
export interface Sighting {
  /** The name of the migration to which the run of the command belongs. */
  readonly name?: string | undefined;
  /** The path of the migration that the command names. */
  readonly file?: string | undefined;
  /** Set if `migrate` has not finished the wave that the operator has chosen. Without `wave`: the whole list. */
  readonly unfinished?:
    | { readonly wave: string | undefined; readonly consents: readonly MigrateConsent[] | undefined }
    | undefined;
  /** The plan file that the command has run. `isOpen`: it still has work. */
  readonly plan?: { readonly path: string; readonly isOpen: boolean } | undefined;
  /** True if a plan has found work for `migrate`. */
  readonly hasWork?: boolean;
  /** The keys that the old device has now. */
  readonly keys?: readonly (Locator & Versioned)[];
}

interface Situation {
  readonly known: KnownRuns;
  readonly file: string;
  readonly name: string | null;
  readonly from: string;
  readonly choices: Choices;
  /** Undefined until a run or a check has read the old device. */
  readonly old: ReadDevice | undefined;
}

/** The work that `migrate` has left in one wave. */
interface OpenWave {
  isBegun: boolean;
  readonly consents: Set<MigrateConsent>;
  readonly acts: Set<string>;
}

/**
 * Returns undefined if no migration can be read, or if all runs are about other devices. The result is never about
 * another migration than the one that the command names, because its next step could destroy the wrong keys.
 */
export function nextOfMigration(known: KnownRuns, seen: Sighting = {}, places?: Places): NextCommand | undefined {
  const { ledger } = known;
  const { oldDevices } = ledger;
  const named = namedMigration(ledger, seen);
  for (const { file, name, from, choices } of named ?? ledger.migrations) {
    if (from === null || choices === undefined) continue;
    const isChosen = (key: Locator): boolean => choices.whyLeft(key) === null && choices.whyUnlisted(key) === null;
    const rollbacks = runsBeforeReturn(ledger, { from, to: [choices.to] }, isChosen);
    if (rollbacks.length > 0) {
      const why = `The keys on ${choices.to} are retired. To use them again, roll back ${rollbacks.join(' and then ')}. If they were deleted since, migrate them back instead.`;
      return { command: `rollback ${rollbacks[0]}`, before: [why], file };
    }
    const isOwn = ({ device }: ReadDevice): boolean =>
      ledger.migrationsOf(device.serial).some((each) => each.from === from);
    const isWayBack = oldDevices.some(({ device }) => device.name === choices.to);
    const old = oldDevices.findLast(isOwn);
    if (old === undefined && oldDevices.length > 0 && named === undefined && !isWayBack) continue;
    const next = decide({ known, file, name, from, choices, old }, seen, places ?? placesIn(ledger));
    return { ...next, file };
  }
  return undefined;
}

function namedMigration({ migrations }: Ledger, { name, file }: Sighting): Ledger['migrations'] | undefined {
  if (name !== undefined) return migrations.filter((each) => each.name === name);
  if (file === undefined || !existsSync(file)) return undefined;
  return migrations.filter((each) => resolve(each.file) === resolve(file));
}

type Decision = Omit<NextCommand, 'file'>;

export const withWave = (command: string, wave: string | undefined): string =>
  wave ? `${command} --wave ${quoted(wave)}` : command;

function decide(situation: Situation, seen: Sighting, places: Places): Decision {
  const { known, choices, old, from } = situation;
  const { ledger, records } = known;
  const { waves, unlisted, arrived } = standingOf(situation, seen, places);
  const running = records.find(({ isOver, plan }) => !isOver && plan.migration?.split('/')[0] === situation.name);
  const stage = running?.plan.migration?.split('/')[1];
  const runningWave = running && known.wavesOfRuns?.get(running.run);
  if (stage !== undefined && isRetiring(stage) && seen.unfinished === undefined)
    return { command: withWave(`retire --step ${stage.at(-1)}`, runningWave) };

  const open = [...choices.waves, ''].filter((wave) => old === undefined || waves.has(wave.toLowerCase()));
  const due = runningWave ?? open.find((wave) => waves.get(wave.toLowerCase())?.isBegun) ?? open[0];
  if (seen.unfinished !== undefined || due !== undefined || running !== undefined || seen.hasWork) {
    const wave = seen.unfinished === undefined ? due : seen.unfinished.wave;
    const parts = [...waves].flatMap(([name, part]) => (!wave || name === wave.toLowerCase() ? part : []));
    const consents = seen.unfinished?.consents ?? parts.flatMap((part) => [...part.consents]);
    return migration(situation, { wave, consents, acts: parts.flatMap(({ acts }) => [...acts]), plan: seen.plan });
  }

  const rest =
    unlisted === 0
      ? []
      : [
          `${from} is still needed for ${counted(unlisted, 'object')} that no list names. Give each a row under keys or leave.`,
        ];
  const canRetire = old !== undefined && canSwitchOffKeys(old.device);
  if (canRetire && arrived.length > 0) return retirement(situation, arrived, rest);
  const check = old && ledger.checks.get(old.device.serial);
  if (check === undefined || records.some((record) => lastWorkOf(record) > check.at))
    return { command: 'migrate', before: ['The evidence needs a new check of the devices, with which migrate ends.'] };
  if (check.open + ledger.unreadable.length + ledger.unknownRecords.length > 0)
    return { command: 'migrate', before: rest };
  // If keys were replaced, the check itself has this warning.
  const clearing =
    canRetire || arrived.some(({ arrival }) => arrival?.kind === 'successor')
      ? []
      : [
          `keyferry switches off no keys on ${from}, so they still work. Repeat keyferry check just before anything is deleted there.`,
        ];
  return evidence(situation, clearing);
}

interface Standing {
  /** By the names of the waves in lower case. Objects without a wave have the empty name. */
  readonly waves: ReadonlyMap<string, OpenWave>;
  /** The number of open objects that no list names. */
  readonly unlisted: number;
  /** The keys that have a copy or a finished successor, and still exist. */
  readonly arrived: readonly KeyEntry[];
}

function standingOf({ known: { ledger }, choices, old }: Situation, seen: Sighting, places: Places): Standing {
  const waves = new Map<string, OpenWave>();
  const arrived: KeyEntry[] = [];
  const begun = new Set<string>();
  let unlisted = 0;
  const waveOf = (object: NamedObject): string | undefined =>
    choices.whyLeft(object) === null ? choices.waveOf(object)?.toLowerCase() : undefined;
  const open = (object: NamedObject): OpenWave | undefined => {
    const name = waveOf(object);
    if (name === undefined) {
      if (choices.whyLeft(object) === null) unlisted += 1;
      return undefined;
    }
    const wave = waves.get(name) ?? { isBegun: false, consents: new Set(), acts: new Set() };
    waves.set(name, wave);
    return wave;
  };
  const serial = old?.device.serial;
  const check = ledger.checks.get(serial ?? '');
  const adapter = check?.others.find(({ name }) => name === choices.to)?.adapter;
  const exposed = ROUTES.find(({ from, to, exposes }) => exposes && from === old?.device.adapter && to === adapter);
  const isBetweenTokens = old !== undefined && canReencryptFiles(old.device, { adapter: adapter ?? '' });
  for (const key of places.keys) {
    const { entry, place, arrival } = key;
    const { locator } = entry;
    if (locator.serial !== serial || entry.destroyed !== undefined || entry.decision !== undefined) continue;
    const name = waveOf(namedKey(entry));
    if (name !== undefined && (entry.arrivals.length > 0 || entry.outcomes.length > 0)) begun.add(name);
    const isCompared = (entry.arrival?.at ?? entry.receipt?.at ?? 0) <= (check?.at ?? -1);
    const isSettled = arrival !== null && isCompared && ['moved', 'replaced', 'retired'].includes(place);
    if (isSettled && !ledger.filesOf(entry).some((file) => file.place === 'ready')) {
      if (name !== undefined) arrived.push(entry);
      continue;
    }
    const wave = open(namedKey(entry));
    if (wave === undefined) continue;
    if (arrival === null && entry.exportable && locator.class === exposed?.exposes)
      wave.consents.add('allow-plaintext');
    noteNeeds(wave, key, ledger, isBetweenTokens);
  }
  for (const { entry, place } of places.objects) {
    if (entry.serial !== serial || place !== 'toDo') continue;
    const wave = open({ ...entry.object, class: entry.object.kind });
    if (entry.object.kind === 'data' && isBetweenTokens) wave?.consents.add('allow-plaintext');
  }
  for (const locator of old === undefined ? [] : (seen.keys ?? []))
    if (ledger.isCounted(locator) && ledger.find({ locator }) === undefined) open(locator);
  for (const [name, wave] of waves) wave.isBegun = begun.has(name);
  return { waves, unlisted, arrived };
}

function noteNeeds(
  { consents, acts }: OpenWave,
  { entry, place }: PlacedKey,
  ledger: Ledger,
  isBetweenTokens: boolean,
): void {
  // Nearly every HSM unwraps keys with AES key wrap and with RSA, which is also the algorithm of CMS messages.
  const staysInside = (file: ListedFile): boolean =>
    isBetweenTokens && ledger.isDataKey(file) && /^(aes-kw|rsa-|$)/.test(file.algorithm);
  const data = ledger.openDataOf(entry);
  if (place === 'uncertified') acts.add('Have the CSRs signed, and put the certificates into their folder.');
  if (place === 'openTrust') acts.add('Say under trust that nobody needs signatures of the replaced keys any more.');
  if (place === 'otherFormat') acts.add('Say with elsewhere that no data in the old format needs the moved keys.');
  if (data?.files.some((file) => file.place === 'old' && !staysInside(file))) consents.add('allow-plaintext');
  if (ledger.filesOf(entry).some((file) => file.place === 'ready')) consents.add('cut-over');
  if (data?.elsewhere && data.files.every((file) => file.place === 'in-place')) consents.add('cut-over');
  if (data?.elsewhere === null && data.files.every((file) => file.place === 'in-place'))
    acts.add('Say with elsewhere that no unlisted data needs the replaced keys.');
}

interface Due extends Pick<Sighting, 'plan'> {
  readonly wave: string | undefined;
  readonly consents: readonly MigrateConsent[];
  readonly acts: readonly string[];
}

function migration({ choices }: Situation, { wave, consents, acts, plan }: Due): Decision {
  if (plan?.isOpen === false) {
    const file = unusedName(join(dirname(plan.path), `${wave?.replaceAll(/[^\w-]+/g, '-') || 'next'}`), '.plan');
    const before = [`${plan.path} has no more work, so the rest needs a new plan.`];
    return { command: `${withWave('migrate', wave)} --out ${quoted(file)}`, before, acts: [...new Set(acts)] };
  }
  const start = plan === undefined ? withWave('migrate', wave) : `migrate ${quoted(asArgument(plan.path))}`;
  // Files are re-encrypted before they are put in place, and people decide about each of the two.
  const consent = consents.includes('allow-plaintext') ? 'allow-plaintext' : consents[0];
  const meaning =
    consent === 'cut-over'
      ? `Do this when the applications change to ${choices.to}. It puts re-encrypted files in place.`
      : 'Keys or data must pass through this computer in plaintext.';
  return {
    command: consent === undefined ? start : `${start} --${consent}`,
    acts: [...new Set(acts), ...(consent === undefined ? [] : [meaning])],
  };
}

export const asArgument = (path: string): string => (path.startsWith('-') ? `./${path}` : path);

function unusedName(stem: string, ending = ''): string {
  let number = 1;
  const name = (): string => `${stem}${number === 1 ? '' : `-${number}`}${ending}`;
  while (existsSync(name())) number += 1;
  return name();
}

/** A use that people have switched off by hand needs no step. */
function stillEncrypts({ encryption, uses, lastUses, seenAt }: KeyEntry): boolean {
  const isNewer = encryption !== undefined && encryption.at >= seenAt;
  return !(isNewer && isOff(encryption)) && (isNewer ? uses : lastUses).some((use) => ENCRYPTING.includes(use));
}

function retirement(
  { known, choices, from, old }: Situation,
  keys: readonly KeyEntry[],
  rest: readonly string[],
): Decision {
  const { ledger } = known;
  const inUse = new Set(keys.filter((key) => retirementOf(key) === undefined));
  const isEncryptingHalf = (half: KeyEntry): boolean => {
    const owner = half.locator.class === 'public' ? ledger.privateKeyOf(half.locator) : undefined;
    return owner !== undefined && inUse.has(owner) && !owner.isSwitchedOff && stillEncrypts(half);
  };
  if ([...inUse].some(stillEncrypts) || [...ledger.keys()].some(isEncryptingHalf)) {
    const when = `When the applications use ${choices.to}, stop the old keys from encrypting and signing.`;
    return { command: 'retire --step 1', before: [...rest, when] };
  }
  if (inUse.size > 0)
    return {
      command: 'retire --step 2',
      before: [...rest, 'When nothing needs the old keys any more, switch them off.'],
    };
  const since = keys.reduce((last, key) => Math.max(last, retirementOf(key)?.at ?? 0), 0);
  const end = since + (choices.waitingDays ?? WAITING_DAYS) * DAY_MS;
  const isEarly = Date.now() < end;
  const canSkip = isEarly && ledger.checks.get(old?.device.serial ?? '')?.simulated.includes(from) === true;
  const lacksStatement = keys.some((key) => (choices.statementFor(namedKey(key)) ?? choices.statement) === undefined);
  const needs = `two approvers in the devices file${lacksStatement ? ', and elsewhere under inputs, which says what else is encrypted under the keys' : ''}`;
  const skipping = canSkip ? ` ${from} is simulated, so you can skip it.` : '';
  return {
    command: `retire --step 3${canSkip ? ' --skip-wait' : ''}`,
    before: [
      ...rest,
      `Step 3 destroys the old keys for ever. It needs ${needs}.`,
      ...(isEarly ? [`The waiting time ends on ${dayOf(end)}.${skipping}`] : []),
    ],
  };
}

function evidence({ known, file }: Situation, clearing: readonly string[]): Decision {
  const inFolder = (name: string): string => relative('.', resolve(dirname(file), name));
  const [key, usual] = [inFolder(USUAL_KEY), inFolder(USUAL_EVIDENCE)];
  const lastWork = known.records.reduce((last, record) => Math.max(last, lastWorkOf(record)), 0);
  const signedAt = statSync(join(usual, 'SHA256SUMS.sig'), { throwIfNoEntry: false })?.mtimeMs ?? -1;
  if (signedAt > lastWork && existsSync(join(usual, 'overview.json'))) return { command: null };
  const signing = existsSync(key) ? [] : [`Name your key for the evidence, or create one: ${NEW_KEY} ${quoted(key)}`];
  return {
    command: `evidence --all --key ${quoted(key)} --out ${quoted(unusedName(usual))}`,
    before: [...clearing, ...signing],
  };
}
