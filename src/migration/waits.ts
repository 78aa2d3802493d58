/**
 * Says what people must do before a migration can go on. The answer is derived from the check, so it covers every
 * object for which the old device is still needed.
 */

import { existsSync } from 'node:fs';
import { join, relative } from 'node:path';
import { isKind } from '../device/adapter.ts';
import { canReencryptFiles } from '../device/migration-abilities.ts';
import { keys as counted } from '../encoding/quantities.ts';
import { quoted } from '../encoding/shell-word.ts';
import { firstNames } from '../encoding/wording.ts';
import { labelText, locatorName } from '../keys/key-record.ts';
import type { KeyView } from '../ledger/entry.ts';
import { type Awaited, FINDINGS } from '../ledger/gate/findings.ts';
import type { Ledger } from '../ledger/ledger.ts';
import { isDataDone } from '../ledger/listed-files.ts';
import { groupBy } from '../lists-by-key.ts';
import { listedName } from '../plan/listed-keys.ts';
import { lacksCutOver } from '../plan-model/causes.ts';
import type { Listing, NamedObject } from '../plan-model/key-list.ts';
import { namedKey } from '../plan-model/key-list.ts';
import { isConverting, STAGES, trustField } from '../playbook/migration-file.ts';
import { fileName } from '../playbook/plain-label.ts';
import type { MigrationDocument, StageDocument, Wait } from '../report/documents.ts';
import { asArgument, withWave } from '../standing/next-command.ts';
import type { CheckedObject } from './check/check-device.ts';
import { type LostUses, waysToKeepMaterial } from './check/check-report.ts';
import type { SeenVersions } from './key-versions.ts';
import type { OpenMigration } from './progress.ts';
import type { Stage } from './stage.ts';

interface Situation {
  /** The objects for which the old device is still needed. */
  readonly objects: readonly CheckedObject[];
  /** Null: the migration is about all objects. */
  readonly listed: ReadonlyMap<string, Listing> | null;
  readonly versions: SeenVersions;
  readonly stages: readonly StageDocument[];
  readonly keyStages: readonly Stage[];
  readonly ledger: Ledger;
  readonly lostUses: LostUses | undefined;
  readonly allowPlaintext: boolean;
  readonly cutOver: boolean;
  /** The path of the plan file that the command runs. */
  readonly plan?: string | undefined;
}

const nameOf = (object: CheckedObject): NamedObject =>
  'key' in object ? namedKey(object.key) : { ...object.other, class: object.other.kind };

export const isListed = (object: CheckedObject, listed: { has(name: string): boolean } | null): boolean =>
  listed === null || listed.has('key' in object ? locatorName(object.key.locator) : listedName(nameOf(object)));

const versionState = (object: CheckedObject, versions: SeenVersions): ReturnType<SeenVersions['stateOf']> =>
  'key' in object ? versions.stateOf(object.key) : undefined;

/** True for a replaced key that lacks only the statement about unlisted data. */
function lacksOnlyStatement(object: CheckedObject, ledger: Ledger): boolean {
  if (object.result.finding !== 'open-data' || object.result.file !== undefined || !('key' in object)) return false;
  const data = ledger.openDataOf(ledger.find(object.key));
  return data?.elsewhere === null && isDataDone({ ...data, elsewhere: 'stated' });
}

const here = (path: string): string => relative('.', path) || '.';

export function examplesOf(objects: readonly (CheckedObject | { readonly key: KeyView })[]): string {
  const labels = objects
    .slice(0, 3)
    .map((each) => ('key' in each ? (labelText(each.key.locator.label) ?? each.key.locator.label) : each.other.name));
  return `${labels.join(', ')}${objects.length > labels.length ? ', …' : ''}`;
}

/** The example names one key, because people must think about each. */
export function trustWait({ migration }: OpenMigration, objects: readonly CheckedObject[]): Wait {
  const keys = objects.map(nameOf);
  const names = keys.map(({ label, id }) => labelText(label) || id);
  const [first = ''] = names;
  const example = names.lastIndexOf(first) > 0 ? keys[0]?.id || first : first;
  const column = migration.keys === undefined ? '' : `the column trust-statement of ${here(migration.keys)}, or `;
  return {
    what: 'trust',
    text: `Verifiers may still need signatures of ${counted(keys.length, 'replaced key')} (${firstNames(names, 3)}). keyferry check has the reasons. When nobody needs them any more, say so for each key in ${column}${migration.file}: ${trustField([example])}`,
  };
}

/**
 * Names the command that writes a missing CSR again. `migrate` does not write it unasked, because people also move the
 * file to their CA, and a run may need signatures.
 */
function lostRequests(
  { migration }: OpenMigration,
  uncertified: readonly CheckedObject[],
  listed: Situation['listed'],
): string {
  const { requests, from, to } = migration;
  const lost = uncertified
    .filter((object) => 'key' in object)
    .filter(({ key: { locator } }) => {
      const { label = labelText(locator.label) ?? '', id = locator.id } =
        listed?.get(locatorName(locator))?.newName ?? {};
      return ![fileName(label), fileName(label, id)].some((name) => existsSync(join(requests, `${name}.csr`)));
    });
  if (lost.length === 0) return '';
  const inputs = [`prefix=${examplesOf(lost.slice(0, 1))}`, `folder=${here(requests)}`].map(quoted).join(' -i ');
  const command = `keyferry run ${STAGES['replace-pairs']} --device source=${from} --device target=${to} -i ${inputs}`;
  return `. The folder ${here(requests)} has no CSR for ${examplesOf(lost)}. To write a lost CSR again, run: ${command}`;
}

/**
 * Counts the objects that are still needed and that no list names. The migration does not wait for them, because a list
 * may cover only a part of the device. Objects of other waves count as listed.
 */
export function unlistedOf(
  { migration, list, from, options }: OpenMigration,
  { objects, listed, versions, ledger }: Pick<Situation, 'objects' | 'listed' | 'versions' | 'ledger'>,
): MigrationDocument['unlisted'] {
  const others = objects.filter((object) => !isListed(object, listed) && versionState(object, versions) === undefined);
  if (list === undefined || others.length === 0) return undefined;
  // A wave and a plan file have only some rows of the list.
  const isWhole = options.wave === undefined && 'rows' in list;
  const choices = isWhole ? undefined : ledger.migrations.find(({ name }) => name === migration.migration)?.choices;
  const unlisted = others.filter((object) => choices?.whyUnlisted(nameOf(object)) !== null);
  if (unlisted.length === 0) return undefined;
  const leave = migration.leave === undefined ? `a list under leave in ${migration.file}` : here(migration.leave);
  return {
    count: unlisted.length,
    text: `${from.name} is still needed for ${counted(unlisted.length, 'object')} (${examplesOf(unlisted)}) that no list names. To take an object along, give it a row in ${here(migration.keys ?? '')}. To leave it behind, give it a row in ${leave}.${'rows' in list ? '' : ' A new row needs a new plan.'}`,
  };
}

export function waitsOf(work: OpenMigration, situation: Situation): readonly Wait[] {
  const { migration, from, to, options } = work;
  const { objects, listed, stages, ledger } = situation;
  const { plan: file } = situation;
  const anew = `keyferry ${withWave('migrate', options.wave)}`;
  const again = file === undefined ? anew : `keyferry migrate ${quoted(asArgument(file))}`;
  const newPlan = `${file} cannot have that work, so make a new plan: ${anew} --out FILE`;
  const afterwards = file === undefined ? `Then run: ${anew}` : newPlan;
  const waits: Wait[] = [];
  const open = stages.filter(
    ({ run, isLater, summary }) => run === undefined && (isLater === true || summary.move > 0),
  );
  // A cut-over that was planned before its files has no results if the stage that converts them was blocked.
  const isConverted = stages.some(({ stage, run, isLater }) => isConverting(stage) && (run !== undefined || isLater));
  const hasResults = ({ stage, summary }: StageDocument): boolean =>
    stage === 'cut-over' && (summary.move > 0 || isConverted);
  const exposing = open.filter(({ stage, exposesPlaintext }) => exposesPlaintext || stage === 'data');
  if (exposing.length > 0 && !situation.allowPlaintext) {
    const what = exposing
      .map(({ summary, noun, isLater }) =>
        counted(isLater ? summary.total - summary.skip - summary.duplicate : summary.move, noun),
      )
      .join(' and ');
    waits.push({
      what: 'plaintext',
      text: `${what} must pass through this computer in plaintext. To allow it, run: ${again} --allow-plaintext`,
    });
  } else if (open.some(hasResults) && !situation.cutOver)
    waits.push({
      what: 'cut-over',
      text: `The re-encrypted files lie beside the old ones. When the applications change to ${to.name}, run: ${again} --cut-over`,
    });

  // Keys that wait only for `--allow-plaintext` get no second message.
  const exposed = situation.keyStages.flatMap(({ name, playbook, keyList }) => {
    const plan = exposing.find((each) => each.stage === name && each.playbook === playbook.name);
    return plan?.summary.skip === 0 && !situation.allowPlaintext && keyList && 'found' in keyList ? keyList.found : [];
  });
  const dataWait = (object: CheckedObject): Awaited | 'cut-over' | null => {
    if (lacksOnlyStatement(object, ledger)) return 'data';
    if (lacksCutOver(object.result.reason)) return waits.some(({ what }) => what === 'cut-over') ? null : 'cut-over';
    return waits.length > 0 ? null : 'decision';
  };
  const decisionWait = (object: CheckedObject): Awaited | null => {
    const isData = 'other' in object && object.other.kind === 'data';
    return isData && exposing.some(({ stage }) => stage === 'objects') ? null : 'decision';
  };
  const kindOf = (object: CheckedObject): Awaited | 'cut-over' | null => {
    const { wait } = FINDINGS[object.result.finding];
    switch (wait) {
      case 'move':
        return exposed.some((keys) => isListed(object, keys)) ? null : decisionWait(object);
      case 'service':
        return migration.escrow === undefined ? wait : 'decision';
      case 'uses':
        return object.result.lost === undefined ? 'decision' : wait;
      case 'data':
        return dataWait(object);
      case 'decision':
        return decisionWait(object);
      // Without a default, the compiler points here when findings.ts gets a new kind of wait, which needs words below.
      case 'certificates':
      case 'format':
      case 'trust':
      case 'escrow':
      case 'simulated':
      case null:
        return wait;
    }
  };
  const groups = groupBy(
    objects.filter((object) => isListed(object, listed) && versionState(object, situation.versions) === undefined),
    kindOf,
  );
  for (const [what, group] of groups) {
    const which = `${counted(group.length, what === 'decision' ? 'object' : 'replaced key')} (${examplesOf(group)})`;
    if (what === 'trust') waits.push(trustWait(work, group));
    if (what === 'uses')
      waits.push({
        what,
        text: `${from.name} is still needed for ${counted(group.length, 'key')} (${examplesOf(group)}). ${situation.lostUses?.text}${file !== undefined && group.some(({ result }) => result.unshared !== undefined) ? `. To share the keys instead, make a new plan: ${anew} --out FILE` : ''}`,
      });
    if (what === 'cut-over')
      waits.push({
        what,
        text: `Applications can still encrypt with ${which}, because keyferry cannot switch off keys on ${from.name}. When they have changed to ${to.name}, run: ${again} --cut-over`,
      });
    if (what === 'escrow')
      waits.push({
        what,
        text: `${migration.escrow} has no exportable copy of ${counted(group.length, 'key')} (${examplesOf(group)}), so ${from.name} is still needed. Correct what keeps the copies from arriving there, and run: ${again}`,
      });
    if (what === 'service')
      waits.push({
        what: 'decision',
        text: `${from.name} is still needed for ${counted(group.length, 'key')} (${examplesOf(group)}), because ${to.name} may need their material again. ${waysToKeepMaterial(migration.file)}`,
      });
    if (what === 'simulated')
      waits.push({
        what: 'decision',
        text: `${from.name} is still needed for ${counted(group.length, 'object')} (${examplesOf(group)}), because ${to.name} is simulated. Only a real device can take the place of ${from.name}.`,
      });
    if (what === 'certificates') {
      const [skipped] = stages.find(({ stage }) => stage === 'certificates')?.skipped ?? [];
      const ignored =
        skipped === undefined ? '' : ` These files there are no certificates: ${skipped.examples.join(', ')}.`;
      waits.push({
        what,
        text: `No certificate yet for ${which}. Have the CSRs in ${here(migration.requests)} signed, and put the certificates into ${here(migration.certificates)}, in PEM or DER.${ignored} ${afterwards}${lostRequests(work, group, listed)}`,
      });
    }
    if (what === 'data' || what === 'format') {
      const needed =
        what === 'data'
          ? which
          : `${counted(group.length, 'moved key')} (${examplesOf(group)}), because ${to.name} cannot decrypt what ${from.name} has encrypted`;
      const manifests = [migration.data ?? [], migration.deks ?? []].flat().map(here);
      const fields = canReencryptFiles(from, to) ? 'data' : 'deks';
      const list =
        manifests.length === 0
          ? `List ${fields === 'data' ? 'that data' : 'its data keys (DEKs)'} in a manifest, and name it under ${fields} in ${migration.file}. If there is none,`
          : `If ${manifests.join(' and ')} ${manifests.length === 1 ? 'lists' : 'list'} all of it,`;
      const column =
        migration.keys === undefined
          ? ''
          : ` For a single key, write that text into the column elsewhere of ${here(migration.keys)}.`;
      waits.push({
        what: 'data',
        text: `Data may still need ${needed}. ${list} write this under inputs in ${migration.file}, with the name of a person who knows it: elsewhere: "nothing else, says NAME".${column}`,
      });
    }
    if (what === 'decision') {
      const left = group.filter(({ result }) => result.finding === 'only-here');
      const isBetweenTokens = canReencryptFiles(from, to);
      const jobs = [
        ...(left.some((each) => 'key' in each) && !isKind(to, 'key-generator') ? ['replaces keys'] : []),
        ...(left.some((each) => 'other' in each) && !isBetweenTokens ? ['copies other objects'] : []),
      ];
      const isBlocked = stages.some(({ summary }) => summary.block > 0);
      const blocked = isBlocked ? ' First correct what the plan has blocked, and then repeat this command.' : '';
      const lacking = jobs.length === 0 ? '' : ` From ${from.adapter} to ${to.adapter}, no stage ${jobs.join(' or ')}.`;
      waits.push({
        what,
        text: `${from.name} is still needed for ${which}.${lacking}${blocked} To leave objects behind, name a list under leave in ${migration.file}. For the reasons, run: keyferry check`,
      });
    }
  }
  for (const [state, group] of groupBy(objects, (object) => versionState(object, situation.versions))) {
    const which = `${counted(group.length, 'version')} that only ${from.name} has (${examplesOf(group)})`;
    if (state === 'new')
      waits.push({
        what: 'decision',
        text: `Keys were rotated meanwhile, and have ${which}. ${file === undefined ? `Run: ${anew}` : newPlan}`,
      });
    if (state === 'unlisted')
      waits.push({
        what: 'decision',
        text: `The list names only some versions of its keys, so there ${group.length === 1 ? 'is' : 'are'} ${which}. Name each key by its label alone, or give these versions rows in the list under leave. ${afterwards}`,
      });
  }
  return waits;
}
