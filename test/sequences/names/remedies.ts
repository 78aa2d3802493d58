/** Answers the screens about names as an operator does: with the tools of the devices, and in the papers. */
import { existsSync, renameSync, rmSync } from 'node:fs';
import { type Operator, wordsOf } from '../operator.ts';
import { STATEMENT } from '../papers.ts';
import { putBack } from '../screens.ts';
import { renameOldKey } from './accidents.ts';
import { newLabelFor } from './applications.ts';
import type { Computers } from './computers.ts';
import type { Habit } from './jobs.ts';
import { changeTags, pointAlias } from './kms.ts';
import { isSameName, type Name, type NamedKey, publicLabelFor } from './named-key.ts';
import { leaveKey, listKey, stateInRow, writeManifest, writePapers } from './papers.ts';
import { hasStatement, isLeft, mayBeLeft, newStatement } from './statements.ts';
import { relabelPublicKey, switchOn } from './token.ts';
import { isCopied, isPair, type OldKey, standsFor, type World } from './world.ts';

interface Scene {
  readonly world: World;
  readonly computers: Computers;
  readonly operator: Operator;
  readonly habit: Habit;
  readonly screen: string;
}

/** A line of a screen about one old key. */
interface Complaint extends Scene {
  readonly old: OldKey;
  readonly line: string;
}

/** A remedy returns what the operator has done, or null if it has found nothing to do. */
type Remedy<Subject> = readonly [words: RegExp, act: (subject: Subject, match: RegExpExecArray) => string | null];

const ROLLBACK = /keyferry (?:rollback|cancel) \d{8}-\d{6}-[0-9a-f]{6}/;
const BY_VENDOR = /enable the key usages again with the tools of the device/;
const RETRY = /(?<=finish it with: )keyferry retry \d{8}-\d{6}-[0-9a-f]{6}/;
const ADOPTION = /adopt that key with: (keyferry run .*?prefix=(\S+))/g;

const FOR_SCREENS: readonly Remedy<Scene>[] = [
  // The job seems over while old keys remain. The manual says to update the lists after a rename.
  [/Next: keyferry evidence/, correctDecisions],
  [/Next: keyferry evidence/, correctList],
  [/keys\.csv:\d+|give it a row in keys\.csv/, correctList],
  [/changed since the decision|leave\.csv(?::\d+|.*(?:fits|names|matches) (?:no|several))/, correctDecisions],
  [/give it a new decision-reason/, repeatDispositions],
  [/its decision was withdrawn|changed since the decision/, leaveAgain],
  [/which its old key cannot; to accept that, add purpose/, acceptFormerUse],
  [BY_VENDOR, switchAllOn],
  [/that key usage must be enabled again(?!.*keyferry rollback)/, switchAllOn],
  [/give the row a label, an id and a class/, addIds],
  [/files\.csv:\d+|check that row/, correctManifest],
  [/target: \d keys have the name "(\S+)".* Rename one of them/, renameNamesakes],
  [/(\/\S+) is left from an earlier re-encryption; delete it/g, discard],
  [/(\/\S+) already exists, but is not [^;]*; rename that file/g, renameFile],
  [/delete (\/\S+) and its \.reencrypted\.json by hand/, discardResult],
  [/(?:if that run is lost,|has no record of it:) move the file [^;]* give (\/\S+)\.original its old/, undoCutOver],
  [/under "trust"|statement about trust|trust-statement/, stateTrust],
  [/in other words|[Tt]ake step 2 again|write a new statement into the input "unused"/, stateAgain],
  [/unused: confirmed/, stateAgain],
  [
    /column "?elsewhere|input "?elsewhere|statement "elsewhere"|with elsewhere under|elsewhere: none|the statement in keys/,
    stateElsewhere,
  ],
  [/correct the clock|make sure that the clock|CHECK THE CLOCK/, correctClock],
];

const FOR_KEYS: readonly Remedy<Complaint>[] = [
  [/if (?:its|all) applications search by id, add name/, consent],
  [/(alias\/\S+) on target names another key .*?point it to the key (\S+) again/, pointBack],
  [/name (\S+) in the column kms-key/, nameKmsKey],
  [/(?:key|tag) (\S+) .*keyferry:given-up/, giveUp],
  [/relabel the present key on the old device/, relabelOldKey],
  [/with the label "(\S+)"; if that is its successor, give the old key that label again/, takeLabelOfSuccessor],
  [/it may be the .* under a new name, but it cannot prove that/, clearDoubt],
  [/the (label|id) that its applications were given finds another key/, settleGivenName],
  [/new-label|column new-id/, chooseName],
  [/rename (?:that key|one of them)/, renameRivals],
  [/enable (?:these|the|its) key usages again|let it sign \(CKA_SIGN\) with the tool/, switchOnAgain],
];

/** Returns false if the screen has asked for nothing that the operator can do. */
export async function applyRemedies(scene: Scene): Promise<boolean> {
  const { world, operator, screen } = scene;
  const done = FOR_SCREENS.flatMap(([words, act]) =>
    [...screen.matchAll(new RegExp(words, 'g'))]
      .slice(0, words.global ? undefined : 1)
      .map((match) => act(scene, match)),
  );
  for (const old of world.oldKeys) done.push(answerFor({ ...scene, old }));
  const steps = done.filter((step) => step !== null);
  world.fixture.transcript.push(...steps);
  writePapers(world);
  if (steps.length > 0) return true;
  const command =
    adoptionOn(scene) ?? checkWithoutLostComputer(scene) ?? RETRY.exec(screen)?.[0] ?? ROLLBACK.exec(screen)?.[0];
  if (command === undefined) return false;
  const { stderr } = await operator.type('home', wordsOf(command).slice(1));
  const byHand = BY_VENDOR.test(stderr) ? switchAllOn(scene) : null;
  if (byHand !== null) world.fixture.transcript.push(byHand);
  return true;
}

/** A computer that has lost its state directory cannot take back its objections, so it counts as gone. */
function checkWithoutLostComputer({ world, screen }: Scene): string | undefined {
  const option = /--without-computer \S+\/home$/m.exec(screen)?.[0];
  return world.facts.hasForgotten && option !== undefined ? `keyferry check ${option}` : undefined;
}

/** The operator adopts a key only if a forgotten run has generated it as the successor. */
function adoptionOn({ world, screen }: Scene): string | undefined {
  const offers = [...screen.matchAll(ADOPTION)];
  const isOwn = (label: string | undefined): boolean =>
    world.oldKeys.some((old) => old.name.label === label && hasForgottenSuccessor(world, old));
  return offers.find(([, , label]) => isOwn(label))?.[1];
}

const hasForgottenSuccessor = (world: World, old: OldKey): boolean =>
  world.facts.hasForgotten && world.onTarget(old).some((key) => isSameName(key, old.name));

/** Takes the first remedy that a block of the plan or a row of the check offers for this key. */
function answerFor(about: Omit<Complaint, 'line'>): string | null {
  const { label, id } = about.old.name;
  const isAbout = new RegExp(`^\\s*(?:blocked +\\d+ \\w+ +(?:\\S+, )*${label}[, ]|${label} +${id} )`);
  const lines = about.screen.split('\n').filter((line) => isAbout.test(line));
  for (const [words, act] of FOR_KEYS)
    for (const line of lines) {
      const match = words.exec(line);
      const step = match && act({ ...about, line }, match);
      if (step !== null) return step;
    }
  return null;
}

/** Returns the step if it has changed the value. */
function changing(value: () => unknown, step: string, change: () => void): string | null {
  const before = JSON.stringify(value());
  change();
  return JSON.stringify(value()) === before ? null : step;
}

function correctList({ world, screen }: Scene): string | null {
  const isSuperfluous = (old: OldKey): boolean =>
    old.isDeleted || isLeft(world, old) || (screen.includes('names the same key') && !world.onSource(old));
  return changing(
    () => [...(world.facts.rows ?? [])],
    'give each key a row with its present name',
    () => {
      for (const old of world.oldKeys) if (world.onSource(old)) listKey(world, old);
      for (const old of world.facts.oldKeys) if (isSuperfluous(old)) world.facts.rows?.delete(world.indexOf(old));
    },
  );
}

/** Keeps each row under `leave` that has meant one key which still exists, and gives it the present name. */
function correctDecisions({ world }: Scene): string | null {
  const { facts } = world;
  return changing(
    () => facts.decisions.map(({ label, id }) => [label, id]),
    'correct the list under leave',
    () => {
      facts.decisions = facts.decisions.flatMap(({ statement }) => {
        const [first] = statement.keys;
        const old = world.oldKeys.find((each) => world.indexOf(each) === first && world.onSource(each));
        return old === undefined ? [] : { ...old.name, statement };
      });
    },
  );
}

function repeatDispositions({ world }: Scene): string | null {
  const rows = [...(world.facts.rows?.values() ?? [])].filter(({ disposition }) => disposition !== '');
  for (const row of rows) row.reason = `confirmed in note ${world.fixture.nextNumber()}`;
  return rows.length === 0 ? null : 'give each disposition a new reason';
}

/** A decision does not follow a key through a new name and a restore at once, so the operator makes it again. */
function leaveAgain({ world, screen }: Scene): string | null {
  const isRefused = ({ name }: OldKey): boolean =>
    new RegExp(`^ *${name.label} +${name.id} .*(?:decision was withdrawn|changed since the decision)`, 'm').test(
      screen,
    );
  const left = world.oldKeys.filter((old) => isLeft(world, old) && mayBeLeft(world, old) && isRefused(old));
  for (const old of left) leaveKey(world, old);
  return left.length === 0 ? null : `decide again about ${left.map(({ name }) => name.label).join(' and ')}`;
}

function switchAllOn({ world }: Scene): string | null {
  return changing(
    () => world.keys('source').map(({ uses }) => uses),
    'enable all old keys',
    () => {
      for (const key of world.keys('source')) switchOn(world.fixture.path('source'), key);
    },
  );
}

/** A state directory that has lost step 1 cannot know that the old key once had the use of its copy. */
function acceptFormerUse({ world: { facts } }: Scene): string | null {
  if (!facts.hasForgotten || facts.allowedLosses.has('purpose')) return null;
  facts.allowedLosses.add('purpose');
  return 'add purpose to allow_lost';
}

function addIds({ world }: Scene): string | null {
  return changing(
    () => [...(world.facts.rows ?? [])],
    'give each row an id',
    () => {
      for (const old of world.oldKeys) listKey(world, old, { id: old.name.id });
    },
  );
}

/** Only the new key of the listed file keeps this label or id. */
function renameNamesakes({ world }: Scene, [, text]: RegExpExecArray): string | null {
  const old = world.facts.oldKeys[world.facts.file?.key ?? -1];
  const others = world
    .keys('target')
    .filter((key) => [key.label, key.id].includes(text ?? '') && old && !standsFor(key, old));
  for (const key of others)
    world.store('target').rename(world.fixture.path('target'), key, world.newName('payments-aside'));
  return others.length === 0 ? null : `rename the other keys with the name ${text}`;
}

function correctManifest({ world }: Scene): string | null {
  const { file, oldKeys } = world.facts;
  const old = oldKeys[file?.key ?? -1];
  if (file === null || old === undefined) return null;
  const cell = world.sharesLabel(old) ? old.name.id : old.name.label;
  if (cell === file.cell) return null;
  file.cell = cell;
  writeManifest(world);
  return `write ${cell} into the manifest`;
}

function discard(_scene: Scene, [, path = '']: RegExpExecArray): string {
  rmSync(path, { force: true });
  return `discard ${path}`;
}

function renameFile({ world }: Scene, [, path = '']: RegExpExecArray): string | null {
  if (!existsSync(path)) return null;
  renameSync(path, `${path}.${world.fixture.nextNumber()}`);
  return `rename ${path}`;
}

function discardResult(scene: Scene, match: RegExpExecArray): string {
  rmSync(`${match[1]}.json`, { force: true });
  return discard(scene, match);
}

/** With its state directory, the operator would roll the run back instead. */
function undoCutOver({ world }: Scene, [, path = '']: RegExpExecArray): string | null {
  if (!world.facts.hasForgotten || !existsSync(`${path}.original`)) return null;
  putBack(path);
  return `put back ${path}`;
}

function stateTrust(scene: Scene): string | null {
  const { world } = scene;
  const replaced = world.oldKeys.filter((old) => isPair(old) && !isCopied(old));
  return changing(
    () => world.facts.trusted,
    'name each replaced pair under trust',
    () => {
      world.facts.trusted = replaced.map((old) => (world.sharesLabel(old) ? old.name.id : old.name.label));
    },
  );
}

function stateAgain({ world }: Scene): string {
  world.facts.ticket += 1;
  return 'make the statements again';
}

function stateElsewhere({ world, screen }: Scene): string | null {
  const { facts, fixture } = world;
  // A database remembers what a statement has covered, also if the state directory has forgotten it.
  const isRefused = (old: OldKey): boolean =>
    new RegExp(
      `^ *${old.name.label} +${old.name.id} .*(?:that statement does not cover it|the statement (?:in|under) )`,
      'm',
    ).test(screen);
  const lacksCell = (old: OldKey): boolean => facts.elsewhere === null && world.rowOf(old)?.statement === null;
  const unstated = world.oldKeys.filter((old) => !hasStatement(world, old) || lacksCell(old) || isRefused(old));
  if (unstated.length === 0) return null;
  // A key that is to stay behind gets no row, so its decision must count again.
  const left = screen.includes('write a new reason') ? unstated.filter((old) => isLeft(world, old)) : [];
  for (const old of left) leaveKey(world, old);
  if (left.length > 0) return `decide again about ${left.map(({ name }) => name.label).join(' and ')}`;
  if (facts.elsewhere === null) for (const old of unstated) stateInRow(world, old);
  else facts.elsewhere = newStatement(`${STATEMENT} in note ${fixture.nextNumber()}`);
  return `make a statement about the other data of ${unstated.map(({ name }) => name.label).join(' and ')}`;
}

function correctClock({ computers }: Scene): string | null {
  if (computers.shift === 0) return null;
  computers.shift = 0;
  return 'correct the clock';
}

function consent({ world, habit }: Complaint): string | null {
  if (habit !== 'consent' || world.searchesById) return null;
  world.facts.allowedLosses.add('name');
  return 'add name to allow_lost';
}

function pointBack({ world }: Complaint, [, alias = '', id = '']: RegExpExecArray): string {
  pointAlias(world.fixture.path('target'), alias, id);
  return `point ${alias} to ${id}`;
}

function nameKmsKey({ world, old }: Complaint, [, id = '']: RegExpExecArray): string | null {
  if (!world.onTarget(old).some((key) => key.id === id) || world.rowOf(old)?.kmsKey === id) return null;
  listKey(world, old, { kmsKey: id });
  return `name ${id} as the KMS key of ${old.name.label}`;
}

function giveUp({ world, line }: Complaint): string | null {
  const key = world.keys('target').find(({ id }) => line.includes(id));
  if (key === undefined || world.oldKeys.some((old) => standsFor(key, old))) return null;
  changeTags(world.fixture.path('target'), key.id, (tags) => [...tags, ['keyferry:given-up', 'yes']]);
  return `give up ${key.id}`;
}

function relabelOldKey({ world, old }: Complaint): string {
  const { label } = world.newName('payments-other');
  const step = `relabel ${old.name.label} on the source to ${label}`;
  renameOldKey(world, old, { ...old.name, label });
  return step;
}

/** The listed file may be under that successor already, so the operator does not ask for a second one. */
function takeLabelOfSuccessor({ world, old }: Complaint, [, label = '']: RegExpExecArray): string | null {
  const hasFile = world.facts.file?.key === world.indexOf(old);
  if (!hasFile || !world.onTarget(old).some((key) => key.label === label)) return null;
  const step = `relabel ${old.name.label} on the source to ${label}`;
  // A key that has taken the label gets the other one in exchange.
  for (const other of world.oldKeys.filter(({ name }) => name.label === label))
    renameOldKey(world, other, { ...other.name, label: old.name.label });
  renameOldKey(world, old, { ...old.name, label });
  return step;
}

/** keyferry cannot tell whether a key is a recorded one, but the operator knows it. */
function clearDoubt({ world, habit, old, line }: Complaint): string | null {
  const former = old.formerNames.find(({ label, id }) => line.includes(`"${label}" (id ${id})`));
  const isFree = !world.oldKeys.some((other) => former !== undefined && isSameName(other.name, former));
  if (former !== undefined && (habit !== 'rename' || !isFree) && ROLLBACK.test(line)) return null;
  const name = former ?? world.newName('payments-other');
  const step = `rename ${old.name.label} on the source to ${name.label} (id ${name.id})`;
  renameOldKey(world, old, name);
  return step;
}

/** Gives the name back to the copy or successor, or changes the applications to its present one. */
function settleGivenName({ world, habit, old, line }: Complaint, [, part]: RegExpExecArray): string | null {
  const { givenName } = old;
  const keys = world.onTarget(old);
  const isOfOther = (key: NamedKey): boolean =>
    world.oldKeys.some((other) => other !== old && other.givenName && isSameName(key, other.givenName));
  const free = keys.filter((key) => !isOfOther(key));
  const own = free.find(({ label, id }) => line.includes(`changed to "${label}" (id ${id})`)) ?? free[0];
  if (own === undefined) return null;
  if (habit !== 'rename' || givenName === undefined) {
    old.keepsPublicLabel ||= !world.rowOf(old)?.newLabel;
    listKey(world, old, { newLabel: own.label, newId: own.id });
    old.givenName = { label: own.label, id: own.id };
    return `change the applications of ${old.name.label} to ${own.label} (id ${own.id})`;
  }
  const [store, dir, field] = [world.store('target'), world.fixture.path('target'), part as keyof Name];
  for (const key of world.keys('target').filter((each) => each[field] === givenName[field] && !standsFor(each, old)))
    store.rename(dir, key, { ...key, [field]: world.newName('payments-aside')[field] });
  store.rename(dir, own, { ...own, [field]: givenName[field] });
  return `give the ${field} ${givenName[field]} back on the target`;
}

function chooseName(complaint: Complaint): string | null {
  const { world, habit, old, line } = complaint;
  if (line.includes('adopt that key') && hasForgottenSuccessor(world, old)) return null;
  if (habit === 'rename' && line.includes('rename that key')) return null;
  // A block names only labels, which several old keys may share.
  if (world.onTarget(old).length > 0 && world.sharesLabel(old)) return null;
  const { label, id } = world.newName('payments-new');
  listKey(world, old, { newLabel: label, newId: world.hasKms ? '' : id });
  old.givenName = undefined;
  return `give ${old.name.label} the new label ${label}`;
}

/** Renames each key that is in the way of the copy or successor, together with its public key. */
function renameRivals({ world, old }: Complaint): string | null {
  const [own] = world.onTarget(old);
  const wanted = own?.label ?? (world.rowOf(old)?.newLabel || old.name.label);
  const publicRivals = world.publicKeys('target').filter(({ label }) => label === old.publicLabel);
  const hasPublicLabel = ({ publicKey }: NamedKey): boolean => publicRivals.some(({ key }) => publicKey?.equals(key));
  const hasLabel = ({ label, publicKey }: NamedKey): boolean =>
    label === newLabelFor(world, wanted) && (publicKey !== null) === isPair(old);
  const rivals = world.keys('target').filter((key) => !standsFor(key, old) && (hasLabel(key) || hasPublicLabel(key)));
  const dir = world.fixture.path('target');
  for (const key of rivals) {
    const name = world.newName('payments-aside');
    if (hasPublicLabel(key)) relabelPublicKey(dir, key, publicLabelFor(name.label));
    world.store('target').rename(dir, key, name);
  }
  return rivals.length === 0 ? null : `rename what has the name of ${old.name.label} on the target`;
}

function switchOnAgain({ world, old }: Complaint): string | null {
  const key = world.onSource(old);
  if (key === undefined) return null;
  switchOn(world.fixture.path('source'), key);
  return `enable ${key.label}`;
}
