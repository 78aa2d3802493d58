/**
 * Follows the screens of `migrate` and `check` until the old device can go. The operator leaves behind only what the
 * target cannot hold, and consents only to the loss of uses that it does not have.
 */
import { rmSync } from 'node:fs';
import { switchOnInHsm } from './device-keys.ts';
import type { Operator } from './operator.ts';
import { editPapers } from './papers.ts';
import type { Referee } from './referee.ts';
import { type KeyName, labelOf, MIGRATE_ALL } from './themes.ts';

/** The longest way needs about half as many. */
const MAX_ROUNDS = 10;

export async function followScreens(referee: Referee, operator: Operator): Promise<void> {
  const { fixture } = referee;
  let last = '';
  for (let round = 0; round < MAX_ROUNDS; round += 1) {
    const migrated = await operator.type('home', [...MIGRATE_ALL.split(' '), '--yes']);
    const checked = await operator.type('home', ['check']);
    if (checked.code === 0) return;
    const screen = [migrated, checked].map(({ stdout, stderr }) => stdout + stderr).join('');
    const steps = remediesFor(referee, screen);
    if (steps.length === 0 && screen === last) break;
    last = screen;
    for (const step of steps) {
      fixture.transcript.push(step);
      if (step.startsWith('keyferry ')) await typePrinted(referee, operator, step);
      else if (/^(edit|discard) /.test(step)) {
        if (step.startsWith('edit')) editPapers(fixture, step);
        else rmSync(step.slice('discard '.length));
        referee.noteAccident();
      } else await operator.perform(step);
    }
  }
  referee.require('no-progress', ['The screens do not lead to a check that lets the old device go.']);
}

/** A rollback of files may ask the operator to switch their old key on by hand. The next round repeats it. */
async function typePrinted(referee: Referee, operator: Operator, command: string): Promise<void> {
  const { fixture } = referee;
  const { stdout } = await operator.type('home', command.split(' ').slice(1));
  if (!/can no longer decrypt, so nobody could read the old file; .*with the tools of the device/.test(stdout)) return;
  fixture.transcript.push(`switch on ${fixture.dataKey}`);
  switchOnInHsm(fixture.path('source'), labelOf(fixture.dataKey));
  referee.noteAccident();
}

/** Returns the steps that answer the screen. A printed command begins with `keyferry`. */
function remediesFor({ fixture }: Referee, screen: string): readonly string[] {
  const { theme, history } = fixture;
  const { papers } = history;
  const says = (name: KeyName, words: RegExp): boolean =>
    screen.split('\n').some((line) => line.includes(labelOf(name)) && words.test(line));
  const steps = [...new Set(screen.match(/keyferry (rollback|cancel) \d{8}-\d{6}-[0-9a-f]{6}/g))];
  if (papers?.manifestForm === 'broken' && screen.includes('files.csv')) steps.push('edit manifest labels');
  for (const name of theme.keys) {
    if (papers?.keys?.has(name) === false) steps.push(`edit keys add ${name}`);
    else if (says(name, /simulated, so its key proves nothing|changed since the decision/))
      steps.push(`edit leave add ${name}`);
    // AWS KMS finds a successor under every name, so the operator adopts it.
    else if (says(name, /keyferry:given-up.*adopt/))
      steps.push(`run replace${name.endsWith('ec') ? '-signing' : ''}-keys`);
    else if (says(name, TAKEN_NAME)) steps.push(`edit keys rename ${name}`, `edit keys renumber ${name}`);
  }
  const [, uses] = /allow_lost: "((?:(?:un)?wrap,? ?)+)"/.exec(screen) ?? [];
  if (uses !== undefined && fixture.kindOf('target') !== 'pkcs11')
    steps.push(`edit consent add ${uses.replaceAll(' ', '')}`);
  for (const path of new Set(screen.match(FILE_IN_THE_WAY))) steps.push(`discard ${path}`);
  if (/No certificate yet|remove this file from the folder/.test(screen)) steps.push('certify');
  if (screen.includes('under escrow') && papers?.hasEscrow === false) steps.push('edit escrow add');
  if (screen.includes('elsewhere') && papers?.isStated === false) steps.push('edit statement add');
  if (screen.includes('under trust') && papers?.hasTrust === false) steps.push('edit trust add');
  // Only the owners of a file can bring it into the format of another kind of store. It then leaves the manifest.
  for (const file of fixture.kindOf('target') === 'pkcs11' ? [] : (papers?.files ?? []))
    if (screen.includes(`${file} still needs it`)) steps.push(`edit manifest remove ${file}`);
  for (const name of theme.objects ?? []) if (screen.includes(labelOf(name))) steps.push(`edit leave add ${name}`);
  return steps;
}

const TAKEN_NAME = /is taken|has other material|another key|another name/;
const FILE_IN_THE_WAY = /\/\S+(?= is left from an earlier re-encryption; delete it| already exists, but is not a CSR)/g;
