/**
 * Puts a task into words. All screens, pages and documents use these sentences. The name of a device or a folder
 * stands in quotation marks. So does the name of an input, field or column that is an ordinary word.
 */

import { relative } from 'node:path';
import { canReencryptFiles, canSwitchOffKeys } from '../../device/migration-abilities.ts';
import { GAIN_CONSENT } from '../../device/properties/compare-keys.ts';
import { NO_WARNING, WITHOUT_SWITCH_OFF } from '../../device/properties/working-key.ts';
import type { DecisionKind } from '../../playbook/answers/decision-kinds.ts';
import { quantity } from '../../primitives/encoding/quantities.ts';
import { usersIn } from '../../primitives/keys/allowed-losses.ts';
import { explainedLosses } from '../../primitives/keys/restrictions.ts';
import { whyNotCounting } from '../../records/decisions/doubt-words.ts';
import { returnAdvice } from '../../records/ledger/way-back.ts';
import type { FollowedMigration } from './followed-migration.ts';
import { selectorOf } from './offered-decisions.ts';
import type { Task, TaskKind } from './tasks.ts';

const EXAMPLES = 3;

export const here = (path: string): string => relative('.', path) || '.';

/** Returns for example `4 keys (a, b, c, …)`. */
function which({ count, objects }: Task, noun: string, clause = ''): string {
  const labels = objects.slice(0, EXAMPLES).map(({ label }) => label);
  if (labels.length === 0) return quantity(count, noun) + clause;
  return `${quantity(count, noun)}${clause} (${labels.join(', ')}${count > labels.length ? ', …' : ''})`;
}

/** Some tasks can be about certificates and data objects too. */
const keysOrObjects = (task: Task): string =>
  which(task, task.objects.every(({ name }) => KEY_CLASSES.includes(name.class ?? 'secret')) ? 'key' : 'object');

const KEY_CLASSES: readonly string[] = ['secret', 'private', 'public'];

const oldKeys = (task: Task): string =>
  which(task, task.objects.every(({ hasArrived }) => hasArrived) ? 'replaced key' : 'old key');

const amountOf = ({ amounts }: Task): string =>
  Object.entries(amounts)
    .filter(([, many]) => many > 0)
    .map(([noun, many]) => quantity(many, noun))
    .join(' and ');

const them = ({ count }: Task): string => (count === 1 ? 'it' : 'them');

/** Says what a task is about. The way on follows, which differs between a migration and single playbooks. */
export function needInWords(task: Task, { from, to }: Record<'from' | 'to', { readonly name: string }>): string {
  switch (task.kind) {
    case 'certificates':
      if (task.isDue) return `No certificate yet for ${oldKeys(task)}.`;
      return `The successors of ${which(task, 'key pair')} will need certificates, which keyferry compares with the requests.`;
    case 'data':
      return `Data may still need ${oldKeys(task)}.`;
    case 'format':
      return `Data may still need ${which(task, task.isDue ? 'moved key' : 'key')}, because "${to.name}" cannot decrypt all that "${from.name}" can.`;
    case 'trust':
      return `Verifiers may still need signatures of ${oldKeys(task)}.`;
    default:
      return `"${from.name}" is still needed for ${which(task, task.kind === 'decision' ? 'object' : 'key')}.`;
  }
}

type Words = (task: Task, migration: FollowedMigration) => string;

const WORDS: Readonly<Record<TaskKind, Words>> = {
  'way-back': ({ values }) => returnAdvice(values),
  'escrow-device': escrowDevice,
  successor: (task, migration) =>
    `"${migration.to.name}" cannot take ${which(task, 'exportable key')}, but can generate successors, which have new material. Allow that with ${task.values.map((name) => (name === 'type' ? 'the input "type"' : 'the disposition "replace"')).join(' and ')}, or give ${them(task)} the disposition "leave".`,
  usage: (task) =>
    `Choose one usage for ${which(task, 'key')}, because a KMS key has only one, and write it under kms-usage. You must then accept the loss of the other key usages with allow-lost.`,
  hash: (task) =>
    `Name the hash that the applications use with ${which(task, 'HMAC key')} under hmac-hash. A KMS key has one hash for ever.`,
  domains: (task) =>
    `Name the YubiHSM domains of ${which(task, 'key')} in the input domains. Every application in these domains can use the new keys, and nobody can change that later.`,
  'lost-certificates': (task, migration) =>
    `The certificates of ${which(task, 'key')} cannot be stored with the new keys. To keep them as files in "${here(migration.choices.certificates)}" instead, set without_certificates.`,
  'lost-restrictions': lostRestrictions,
  'other-hash': (task, { to }) =>
    `On "${to.name}", the hash of ${which(task, 'HMAC key')} is not the one that is named.`,
  'not-prepared-key': (task, { to }) =>
    `On "${to.name}", the KMS key of ${which(task, 'key')} is not the one under kms-key.`,
  'other-usage': (task, { to }) =>
    `On "${to.name}", the usage of ${which(task, 'key')} is not the one under kms-usage.`,
  'guessed-hash': (task, { to }) =>
    `The hash of ${which(task, 'HMAC key')} on "${to.name}" is a guess from the length. Name the hash that the applications use under hmac-hash.`,
  uses: lostUses,
  signatures: () => '',
  rollover: (task, { to, choices }) =>
    `The column adopt-successor of ${here(choices.keys ?? '')} names new keys for ${which(task, 'key')}. When the applications have generated them on "${to.name}", migrate adopts them.`,
  move: (task, { to }) => `migrate must still bring ${which(task, 'object')} to "${to.name}".`,
  plaintext: (task) =>
    `Give --allow-plaintext, because ${amountOf(task)} must pass through this computer in plaintext.`,
  escrow: (task, { choices }) =>
    `"${choices.escrow}" has no exportable copy of ${which(task, 'key')}. migrate makes such copies.`,
  'new-versions': (task, { from }) => `Keys were rotated meanwhile, and have ${versions(task, from.name)}.`,
  'unlisted-versions': (task, { from }) =>
    `The list names only some versions of its keys, and leaves out ${versions(task, from.name)}. Name each key by its label alone, or give these versions the disposition "leave".`,
  simulated: (task, { from, to }) =>
    `"${from.name}" is still needed for ${which(task, 'object')}, because "${to.name}" is simulated. Only a real device can take the place of "${from.name}".`,
  decision: needInWords,
  blocked: (_task, { from }) =>
    `The plan has blocked some work. Keep "${from.name}" until a new plan blocks nothing. If the migration still asks for that work, remove the cause or take the work out of the migration.`,
  certificates,
  'changed-certificates': (task) =>
    `The new certificates of ${oldKeys(task)} differ from the requests or are not valid, so keyferry rejects them.`,
  'shared-iv': ({ count }) =>
    `${quantity(count, 'listed file')} ${count === 1 ? 'shares its IV with another one' : 'share an IV'}, and the cut-over gives each a new one. An application with a built-in IV would then read wrong data. If the applications take their IVs from the new manifest, accept that with allow_lost. Otherwise let them convert these files, and remove the rows.`,
  'file-cut-over': (task, { to }) =>
    `When the applications change to "${to.name}", put ${quantity(task.amounts.file ?? 0, 're-encrypted file')} in place with --cut-over.`,
  data: oldData,
  'old-versions': (task) =>
    task.values.length > 0
      ? `The old versions of converted files may still need ${which(task, 'key')}.`
      : `Nothing will confirm the conversion of the files under ${which(task, 'key')}, so the old keys will stay. Fill in the column sha256, or accept the results with allow-lost when the applications have read them.`,
  format: otherFormat,
  trust,
  'cut-over': (task, { from, to }) =>
    `Applications can still ${task.isAboutMacs ? 'compute MACs' : 'encrypt'} with ${oldKeys(task)}, because keyferry cannot disable keys on "${from.name}". When they have changed to "${to.name}", confirm that with --cut-over.`,
  aliases: (task, { to }) =>
    `Not every alias of ${which(task, 'key')} finds a successor on "${to.name}". In AWS KMS, migrate adds those that are free. If no application needs the others, accept the loss of "name" with allow-lost.`,
  limits: (task, { from, to }) =>
    `"${to.name}" still accepts ${which(task, 'version')}, which "${from.name}" refuses. migrate sets the same limits there.`,
  rotation: (task, { to }) =>
    `"${to.name}" does not rotate ${which(task, 'key')} yet, because only one Vault may add versions. When the applications have changed to "${to.name}", start the rotation there with --cut-over.`,
  compare: (task) => `No check has seen ${which(task, 'object')} since the last run or edit. migrate ends with one.`,
  unlisted,
  'not-retired': (task, { from }) =>
    `"${from.name}" is still needed for ${which(task, 'key')}, which retire leaves alone. Repeat retire for ${them(task)} later.`,
  'working-keys': workingKeys,
  'in-use': (task, migration) => `An application may still use ${which(task, 'key')} on "${migration.from.name}".`,
  unused: (task, migration) =>
    `Nobody has said that the applications have stopped using ${keysOrObjects(task)}, which keyferry cannot disable. Step 2 records that from the statement "unused"${inList(migration)}`,
  unidentified: (task) =>
    `keyferry can neither disable ${which(task, 'key')} nor identify ${them(task)} by ${task.count === 1 ? 'its' : 'their'} material, so retire never destroys ${them(task)}. If keyferry's login may not use such a key, allow that. Otherwise give it the disposition "leave", and delete it with the tools of the device.`,
  'too-early': () => '',
  'last-statement': (task, migration) =>
    `Nobody has said what else is encrypted under ${which(task, 'key')}, so step 3 cannot destroy ${them(task)}. Say it in the statement "elsewhere"${inList(migration)}`,
  destruction: () =>
    'To destroy the old keys at the end, retire needs two approvers in the devices file, and the statement "elsewhere", in which a person says what other data the keys protect. Keys that can only sign need no statement.',
};

/** A screen names the later tasks in one line, so several kinds share their words. */
const BRIEF: Readonly<Partial<Record<string, string>>> = {
  'escrow-device': 'an escrow device',
  'guessed-hash': 'HMAC hashes',
  uses: 'consents',
  aliases: 'consents',
  'shared-iv': 'consents',
  'old-versions': 'consents',
  signatures: 'approvals',
  destruction: 'approvals',
  plaintext: '--allow-plaintext',
  certificates: 'certificates',
  'file-cut-over': '--cut-over',
  'cut-over': '--cut-over',
  rotation: '--cut-over',
  data: 'statements',
  format: 'statements',
  trust: 'statements',
  'working-keys': 'statements',
} satisfies Partial<Record<TaskKind, string>>;

/** Returns undefined for a kind of task that cannot wait. */
export const briefOf = (kind: string): string | undefined => BRIEF[kind];

export function wordsOf(task: Task, migration: FollowedMigration): string {
  return [
    WORDS[task.kind](task, migration),
    doubtOf(task, migration),
    ...task.remarks,
    closingOf(task, migration),
    limitOf(task),
    withoutEntry(task, migration),
  ]
    .filter(Boolean)
    .join(' ');
}

function limitOf({ count, objects, edit }: Task): string {
  if (count <= objects.length || edit.every(({ keys }) => keys === undefined)) return '';
  return `The lines for the migration name only ${quantity(objects.length, 'key')}. To answer for more, select them by their wave or owner, fill in a column of the list of keys, or answer for all keys under "inputs".`;
}

function withoutEntry({ kind, objects, isDue }: Task, migration: FollowedMigration): string {
  const asked = isDue && (ANSWERS[kind] ?? 'trust-statement') !== 'trust-statement' ? objects : [];
  const object = asked.find((each) => each.name.id === '' && selectorOf(each, migration.sharedLabels()) === undefined);
  if (object === undefined) return '';
  return `No entry can select ${object.label}, because it has no id and shares its label, so answer for all keys under "inputs".`;
}

function closingOf({ kind, objects }: Task, migration: FollowedMigration): string {
  if (kind === 'changed-certificates')
    return `Put better ones into "${here(migration.choices.certificates)}", or accept the differences with allow_changed.`;
  if (kind !== 'decision' || migration.choices.listProblem !== undefined) return '';
  const isToDestroy = ({ name }: Task['objects'][number]): boolean =>
    migration.choices.decisions.valueFor('disposition', name) === 'destroy';
  return objects.length > 0 && objects.every(isToDestroy) ? 'keyferry check has the reasons.' : WAYS_FOR_DECISION;
}

const versions = (task: Task, device: string): string => which(task, 'version', ` that only "${device}" has`);

function escrowDevice(task: Task, { from, to }: FollowedMigration): string {
  const backup = canSwitchOffKeys(from) ? ' A backup that another HSM has tried is enough too (hsm-backup).' : '';
  return `Name a second HSM under "escrow". Such an escrow device keeps spare, exportable copies of ${which(task, 'key')}, because "${to.name}" may need their material again.${backup}`;
}

function workingKeys(task: Task, { from, choices }: FollowedMigration): string {
  const way = choices.isWithoutSwitchOff
    ? `Before retire destroys ${them(task)}, a person must say in the statement "unused" that no application uses ${them(task)}.`
    : `retire leaves ${them(task)} alone, because the migration says ${WITHOUT_SWITCH_OFF}: false. Without that line, step 2 needs the statement "unused".`;
  return `keyferry cannot disable ${which(task, 'key')} on "${from.name}", so ${NO_WARNING}. ${way}`;
}

function lostRestrictions(task: Task): string {
  const hasArrived = task.objects.every((each) => each.hasArrived);
  const words = task.values.filter((word) => word !== GAIN_CONSENT).join(', ');
  const gain = `with a new key that can do more (${GAIN_CONSENT})`;
  const how = [words && `without ${words}`, task.values.includes(GAIN_CONSENT) && gain].filter(Boolean).join(', and ');
  return `${keysOrObjects(task)} ${hasArrived ? 'arrived' : 'can move only'} ${how}. Accept that with allow-lost, or give ${them(task)} the disposition "leave".`;
}

function lostUses(task: Task): string {
  const sharing =
    usersIn(task.values).length === 0
      ? ''
      : ' If the new cluster has such a user, a new plan of migrate shares the keys.';
  const lack = `Copies ${task.isDue ? 'lack' : 'will lack'} ${explainedLosses(task.values)}.`;
  return `${lack} That concerns ${keysOrObjects(task)}.${sharing} If no application needs it, accept the loss with allow-lost.`;
}

function certificates(task: Task, migration: FollowedMigration): string {
  const { choices } = migration;
  const folder = here(choices.requests);
  const order = task.hasNoRequests
    ? `Have the public keys in "${folder}" certified`
    : `Have the CSRs in "${folder}" signed`;
  return `${needInWords(task, migration)} ${order}, and put the certificates into "${here(choices.certificates)}", in PEM or DER.`;
}

function oldData(task: Task, migration: FollowedMigration): string {
  if (task.isAboutMacs) {
    const need = `Stored MACs may still need ${oldKeys(task)}.`;
    return `${need} When none does, say so in the statement "elsewhere"${inList(migration)}`;
  }
  const isUnlisted = !task.isDue && migration.manifests.length === 0;
  const options = isUnlisted ? ' Listed data will need --allow-plaintext and --cut-over.' : '';
  return `${needInWords(task, migration)} ${waysForData(migration)}${options}`;
}

function otherFormat(task: Task, migration: FollowedMigration): string {
  const ways = task.isDue
    ? waysForData(migration)
    : 'A spare copy on a second HSM (an escrow device) can. Without one, say in the statement "elsewhere" that no such data exists.';
  return `${needInWords(task, migration)} ${ways}`;
}

function waysForData(migration: FollowedMigration): string {
  const { from, to, manifests } = migration;
  if (manifests.length > 0) {
    const lists = `${manifests.map(here).join(' and ')} ${manifests.length === 1 ? 'lists' : 'list'}`;
    return `If ${lists} all of it, say so in the statement "elsewhere"${inList(migration)}`;
  }
  const listing = canReencryptFiles(from, to)
    ? 'that data in a manifest (the field "data")'
    : 'its data keys (DEKs) in a manifest (the field "deks")';
  return `List ${listing}. Then say in the statement "elsewhere" that there is no other data.`;
}

/** Returns the end of a sentence about a statement. The list of keys has a column for it. */
const inList = ({ choices: { keys } }: FollowedMigration): string =>
  keys === undefined ? '.' : ` (a column of ${here(keys)}).`;

/** The kind of decision that settles each task. */
const ANSWERS: Readonly<Partial<Record<TaskKind, DecisionKind>>> = {
  data: 'elsewhere',
  format: 'elsewhere',
  'last-statement': 'elsewhere',
  trust: 'trust-statement',
  unused: 'unused',
  'in-use': 'unused',
  uses: 'allow-lost',
  aliases: 'allow-lost',
  'lost-restrictions': 'allow-lost',
  'old-versions': 'allow-lost',
  'guessed-hash': 'hmac-hash',
};

/** Says why an answer that is written down already does not count. */
function doubtOf({ kind: task, objects, isDue }: Task, migration: FollowedMigration): string {
  const kind = ANSWERS[task];
  if (kind === undefined) return '';
  for (const { name, label } of objects) {
    const [doubt] = migration.doubtsAbout(name, [kind]);
    if (doubt !== undefined) return `For ${label}, ${whyNotCounting(doubt)}.`;
  }
  const isVoid =
    task === 'trust' &&
    isDue &&
    objects.some(({ name }) => migration.choices.decisions.of('trust-statement', name).length > 0);
  return isVoid
    ? 'A statement is ignored if it was made for another key or successor. Write it again with the date of today.'
    : '';
}

function trust(task: Task, migration: FollowedMigration): string {
  return `${needInWords(task, migration)} When none does, say so in the statement "trust-statement"${inList(migration)}`;
}

const WAYS_FOR_DECISION =
  'To leave an object behind, give it the disposition "leave". A key that nobody needs can get the disposition "destroy". keyferry check has the reasons.';

function unlisted(task: Task, migration: FollowedMigration): string {
  const { from, choices } = migration;
  return `"${from.name}" is still needed for ${which(task, 'object')} that no list names. To take an object along, give it a row in ${here(choices.keys ?? '')}. To leave it behind, give it the disposition "leave".`;
}
