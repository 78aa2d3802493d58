/**
 * Follows the screens of `migrate` and `check` until the old device can go. The operator leaves behind only what the
 * target cannot hold, and consents only to the loss of uses and restrictions that it does not have.
 */
import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Said } from '../support/cli/cli-in-process.ts';
import { switchOnInHsm, switchOnPublicKey } from './device-keys.ts';
import type { Fixture } from './fixture.ts';
import type { Operator } from './operator.ts';
import { editPapers, newLabelOf } from './papers.ts';
import type { Referee } from './referee.ts';
import { isToken } from './stores.ts';
import { type KeyName, labelOf, MIGRATE_ALL } from './themes.ts';

/** The longest way needs about half as many. */
const MAX_ROUNDS = 10;

export interface Habits {
  /** Takes the place of one plain `migrate` with all options, and returns what it has printed. */
  readonly migrate?: () => Promise<string>;
  /** Is called after each step that answers a screen. */
  readonly onStep?: (step: string) => void;
}

export const screenOf = ({ stdout, stderr }: Said): string => stdout + stderr;

export async function followScreens(referee: Referee, operator: Operator, habits: Habits = {}): Promise<void> {
  const { fixture } = referee;
  const migratePlainly = async () => screenOf(await operator.type('home', [...MIGRATE_ALL.split(' '), '--yes']));
  const { migrate = migratePlainly, onStep } = habits;
  let last = '';
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const migrated = await migrate();
    const checked = await operator.type('home', ['check']);
    if (checked.code === 0) return;
    const screen = migrated + screenOf(checked);
    const steps = remediesFor(referee, screen);
    if (steps.length === 0 && screen === last) break;
    last = screen;
    for (const step of steps) {
      fixture.transcript.push(step);
      if (step.startsWith('keyferry ')) await typePrinted(referee, operator, step);
      else if (BY_HAND.test(step)) {
        doByHand(fixture, step);
        referee.noteAccident();
      } else await operator.perform(step);
      onStep?.(step);
    }
  }
  referee.require('no-progress', ['The screens do not lead to a check that lets the old device go.']);
}

const BY_HAND = /^(edit|discard|enable|restore encrypt|let encrypt|let wrap|put back) (.*)/;

function doByHand(fixture: Fixture, step: string): void {
  const [, verb, subject = ''] = BY_HAND.exec(step) ?? [];
  if (verb === 'edit') editPapers(fixture, step);
  if (verb === 'discard') rmSync(subject);
  if (verb === 'enable') switchOnInHsm(fixture.path('source'), subject, subject.endsWith('ec') ? 'sign' : 'decrypt');
  if (verb === 'restore encrypt') switchOnInHsm(fixture.path('source'), subject, 'encrypt');
  if (verb === 'let encrypt') switchOnInHsm(fixture.path('target'), subject, 'encrypt');
  if (verb === 'let wrap') switchOnPublicKey(fixture.path('target'), subject);
  if (verb === 'put back') putBack(subject);
}

/** Undoes the cut-over of one file by hand. */
export function putBack(path: string): void {
  rmSync(`${path}.reencrypted.json`);
  renameSync(`${path}.original`, path);
  for (const name of readdirSync(dirname(path)).filter((each) => each.endsWith('.new'))) {
    const manifest = join(dirname(path), name);
    const rows = readFileSync(manifest, 'utf8').split('\n');
    writeFileSync(manifest, rows.filter((row) => !row.startsWith(`${basename(path)},`)).join('\n'));
  }
}

/** A rollback of files may ask the operator to enable their old key by hand. The next round repeats it. */
async function typePrinted(referee: Referee, operator: Operator, command: string): Promise<void> {
  const { fixture } = referee;
  const { stdout } = await operator.type('home', command.split(' ').slice(1));
  if (!/can no longer decrypt, so nobody could read the old file; .*with the tools of the device/.test(stdout)) return;
  fixture.transcript.push(`enable ${fixture.dataKey}`);
  switchOnInHsm(fixture.path('source'), labelOf(fixture.dataKey));
  referee.noteAccident();
}

/** Returns the steps that answer the screen. A printed command begins with `keyferry`. */
function remediesFor({ fixture }: Referee, screen: string): readonly string[] {
  const { theme, history } = fixture;
  const { papers } = history;
  const says = (name: KeyName, words: RegExp): boolean =>
    screen.split('\n').some((line) => line.includes(labelOf(name)) && words.test(line));
  const steps = theme.keys.filter((name) => says(name, FORGOTTEN_USES)).map((name) => `enable ${labelOf(name)}`);
  for (const name of theme.keys) if (says(name, /let the old key sign/)) steps.push(`enable ${labelOf(name)}`);
  for (const name of theme.keys) if (says(name, FORGOTTEN_ENCRYPTION)) steps.push(`restore encrypt ${labelOf(name)}`);
  steps.push(...new Set(screen.match(/keyferry (rollback|cancel) \d{8}-\d{6}-[0-9a-f]{6}/g)));
  if (papers?.manifestForm === 'broken' && screen.includes('files.csv')) steps.push('edit manifest labels');
  for (const name of theme.keys) {
    if (papers?.keys?.has(name) === false) steps.push(`edit keys add ${name}`);
    else if (says(name, /simulated, so its key proves nothing|changed since the decision/))
      steps.push(`edit leave add ${name}`);
    // An exportable key of a YubiHSM moves without its certificate, which has the same name.
    else if (says(name, / other +no key on \S+ has its material/)) steps.push(`edit leave add ${name}`);
    // AWS KMS finds a successor under every name, so the operator adopts it.
    else if (says(name, /keyferry:given-up.*adopt/))
      steps.push(`run replace${name.endsWith('ec') ? '-signing' : ''}-keys`);
    else if (says(name, TAKEN_NAME)) steps.push(`edit keys rename ${name}`, `edit keys renumber ${name}`);
  }
  // The simulated clusters do not come from one backup, so the vendor's tools cannot copy their keys.
  for (const playbook of new Set(screen.match(INSTEAD_OF_CLONING))) {
    const inputs = [...(papers?.otherInputs ?? [])].map(([name, value]) => `-i ${name}=${value}`);
    steps.push(['run', playbook, ...inputs, ...(papers?.keys ? ['--keys keys.csv'] : [])].join(' '));
  }
  const losses = (screen.match(ALLOWED_LOSSES) ?? []).flatMap((list) => list.split(/, ?/));
  // A token has every use, but no place for the separate HMAC key of a Vault key.
  if (losses.length > 0 && (!isToken(fixture.kindOf('target')) || losses.every((loss) => loss === 'hmac')))
    steps.push(`edit consent add ${[...new Set([...(papers?.consent ?? []), ...losses])].join()}`);
  // The successor encrypts because a screen has asked for that, or because its device has no key that only decrypts.
  if (GAINED_ENCRYPTION.test(screen))
    steps.push(`edit consent add ${[...new Set([...(papers?.consent ?? []), 'purpose'])].join()}`);
  for (const path of new Set(screen.match(FILE_IN_THE_WAY))) steps.push(`discard ${path}`);
  if (!steps.some((step) => step.startsWith('keyferry rollback'))) {
    for (const label of new Set(screen.match(ONLY_DECRYPTS))) steps.push(`let encrypt ${label}`);
    for (const name of theme.keys)
      if (says(name, WEAK_SUCCESSOR)) steps.push(`let encrypt ${newLabelOf(papers, name)}`);
    for (const name of theme.keys) if (says(name, WEAK_PUBLIC_KEY)) steps.push(`let wrap ${newLabelOf(papers, name)}`);
    for (const path of new Set(screen.match(FILE_WITHOUT_RUN))) steps.push(`put back ${path}`);
  }
  if (/No certificate yet|remove this file from the folder/.test(screen)) steps.push('certify');
  if (/without_certificates=true|with the input without_certificates/.test(screen))
    steps.push('edit input without_certificates true');
  if (screen.includes('rsa-oaep-sha256 into the column new-algorithm')) steps.push('edit algorithm add');
  if (screen.includes('under "escrow"') && papers?.hasEscrow === false) steps.push('edit escrow add');
  if (screen.includes('elsewhere') && papers?.isStated === false) steps.push('edit statement add');
  if (screen.includes('trust-statement') && (papers?.hasTrust === false || screen.includes('in other words')))
    steps.push('edit trust add');
  // Only the owners of a file can bring it into the format of another kind of store. It then leaves the manifest.
  const isBetweenTokens = isToken(fixture.kindOf('source')) && isToken(fixture.kindOf('target'));
  for (const file of isBetweenTokens ? [] : (papers?.files ?? []))
    if (new RegExp(`${file}( still needs it|.*re-encrypts whole files only)`).test(screen))
      steps.push(`edit manifest remove ${file}`);
  // The same holds for data keys on a YubiHSM.
  for (const file of fixture.kindOf('target') === 'yubihsm' ? (papers?.deks ?? []) : [])
    if (screen.includes('cannot encrypt data keys')) steps.push(`edit deks remove ${file}`);
  for (const name of theme.objects ?? []) if (screen.includes(labelOf(name))) steps.push(`edit leave add ${name}`);
  return steps;
}

const INSTEAD_OF_CLONING = /(?<=successors instead, add your inputs to this command: keyferry run )\S+/g;
const ALLOWED_LOSSES =
  /(?<=allow[-_]lost: ")(?:(?:wrap|unwrap|modifiable|hmac|purpose),? ?)+(?=")|(?<=allow_lost=[\w,]*)modifiable/g;
const GAINED_ENCRYPTION = /its\s+successor\s+on\s+\S+\s+can\s+encrypt,\s+which/;
const FORGOTTEN_USES = /enable (these|the) key usages again with the tools of the device/;
const FORGOTTEN_ENCRYPTION = /no longer lets .*\) encrypt\b/;
const ONLY_DECRYPTS = /[\w-]+(?=" on \S+ may not encrypt; allow that)/g;
const WEAK_SUCCESSOR = /The successors of .*\) cannot encrypt\b/;
const WEAK_PUBLIC_KEY = /its public key on \S+ cannot encrypt, wrap; enable that with the tool of the device/;
const TAKEN_NAME = /is taken|has other material|another key(?! in the column)|another name/;
const FILE_WITHOUT_RUN =
  /(?<=(?:no open device has the serial|has no record of it:) .* give )\S+(?=\.original its old name)/g;
const FILE_IN_THE_WAY =
  /\/\S+(?= is left from an earlier re-encryption; delete it| already exists, but is not (?:a CSR|the public key))/g;
