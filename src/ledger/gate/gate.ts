/**
 * Plans, runs, rollbacks and `keyferry check` ask the gate before a use, a key, a copy or a file goes. The gate takes
 * that object away in thought, and proves each need in what stays. Read the files in this order:
 *
 * | file | says |
 * |---|---|
 * | questions.ts | who asks |
 * | needs.ts | which needs each kind of question asks |
 * | answers.ts | what a need can answer |
 * | what-stays.ts | what counts as a proof |
 * | going.ts, way.ts, other-ways.ts | how the gate finds a copy or successor |
 * | needs/ | what meets each need |
 *
 * If a device call fails, the gate throws the error and gives no answer.
 */

import { KeyferryError } from '../../errors/keyferry-error.ts';
import { formsOfName } from '../../keys/key-name.ts';
import { type KeyRecord, type Locator, USAGE_ATTRIBUTES } from '../../keys/key-record.ts';
import type { Ledger } from '../ledger.ts';
import { type Answer, open } from './answers.ts';
import { type Going, readGoing, renamedVersions } from './going.ts';
import { NEED_NAMES, NEEDS, type NeedName } from './needs.ts';
import { whyNoNewSuccessor } from './new-successor.ts';
import { OldKey } from './old-key.ts';
import { findWay } from './other-ways.ts';
import type { Question } from './questions.ts';
import { type GateOptions, Scene } from './scene.ts';
import { hasForeignNamesake, type NameQuestion } from './shared-names.ts';
import { ABOUT_SUBSTITUTE, type Answers, type Verdict, verdictOf } from './verdict.ts';
import type { CopyWay, Way } from './way.ts';
import { WhatStays } from './what-stays.ts';

export class Gate {
  readonly ledger: Ledger;
  readonly #scene: Scene;

  constructor(options: GateOptions) {
    this.ledger = options.ledger;
    this.#scene = new Scene(options);
  }

  /** Each need costs device calls, so the gate stops at the first one that blocks. */
  async judge(question: Question): Promise<Verdict> {
    return await askNeeds(await readGoing(this.#scene, question));
  }

  /** Returns the same verdict as `judge`, with the answers of the remaining needs too. */
  async explain(question: Question): Promise<Verdict> {
    const going = await readGoing(this.#scene, question);
    const verdict = await askNeeds(going);
    const answers = { ...verdict.answers };
    for (const name of needsOf(going)) answers[name] ??= await NEEDS[name].judge(going).catch(asUnreadable);
    return { ...verdict, answers };
  }

  /** Returns null if the key may get a new successor. That takes nothing away, so it is no question of needs. */
  whyNoNewSuccessor(record: KeyRecord): Promise<string | null> {
    return whyNoNewSuccessor(this.#scene, record);
  }

  /** Returns the usable copy of a key on the other devices, or null. */
  async findCopy(device: string, record: KeyRecord): Promise<CopyWay | null> {
    const way = await this.findWayTo(device, record);
    return way.kind === 'copy' && way.copy !== undefined ? way : null;
  }

  /** Looks for the key on the other devices, without asking what depends on it. */
  findWayTo(device: string, record: KeyRecord): Promise<Way> {
    const scene = this.#scene;
    const own = scene.indexOf(device);
    return findWay({
      old: new OldKey(own.bound, record, this.ledger.find(record), scene.options.salt),
      others: new WhatStays(scene, [device]).devices,
      renamed: renamedVersions(scene, record, own),
      // The key has arrived, whatever uses its copy lacks.
      allowedLosses: USAGE_ATTRIBUTES,
      ignoresUsers: true,
    });
  }

  /** Returns the secret and private keys of a device that have this label, or this id in hex. */
  keysNamed(device: string, name: string): Promise<readonly Locator[]> {
    return this.#scene.indexOf(device).named(formsOfName(name));
  }

  hasForeignNamesake(question: NameQuestion): Promise<boolean> {
    return hasForeignNamesake(question, this.#scene);
  }
}

function needsOf({ kind }: Going): readonly NeedName[] {
  return NEED_NAMES.filter((name) => NEEDS[name].blocks.includes(kind) || NEEDS[name].warns.includes(kind));
}

async function askNeeds(going: Going): Promise<Verdict> {
  const names = needsOf(going);
  const answers: Answers = {};
  for (const name of names) {
    const answer = await NEEDS[name].judge(going);
    answers[name] = answer;
    if (answer.state !== 'open' || !NEEDS[name].blocks.includes(going.kind)) continue;
    // The verdict about a key without a complete substitute also names a listed file that needs the key.
    if (going.what === 'key' && ABOUT_SUBSTITUTE.includes(name) && names.includes('files'))
      answers.files = await NEEDS.files.judge(going);
    return verdictOf(going, answers, name);
  }
  return verdictOf(going, answers, undefined);
}

/** The verdict is a refusal already, so a failure with this one key only leaves a further need open. */
function asUnreadable(error: unknown): Answer {
  if (!(error instanceof KeyferryError) || error.scope === 'run') throw error;
  return open('unreadable', error.message.replace(/\.$/, ''));
}
