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
 * | at-risk.ts, substitute.ts, find-substitute.ts | how the gate finds a copy or successor |
 * | copy/description.ts | what the needs can ask about it |
 * | examine-copy.ts | what a receipt says about a copy at another site |
 * | needs/ | what meets each need, what foresees it, and what settles it |
 * | assessment/ | what the records alone say about a key, for screens and plans |
 *
 * If a device call fails, the gate throws the error and gives no answer.
 */

import type { ExaminedCopy } from '../device/receipts.ts';
import { failureOfKey } from '../primitives/errors/key-failure.ts';
import { formsOfName } from '../primitives/keys/key-name.ts';
import { type KeyRecord, type KeyRef, type Locator, USAGE_ATTRIBUTES } from '../primitives/keys/key-record.ts';
import { isAbility, RESTRICTION_NAMES } from '../primitives/keys/restrictions.ts';
import type { Ledger } from '../records/ledger/ledger.ts';
import { type Answer, met, open } from './answers.ts';
import { type ObjectAtRisk, readObjectAtRisk, renamedVersions } from './at-risk.ts';
import { GateContext, type GateOptions } from './context.ts';
import { describedCopies } from './copy/describe.ts';
import { valueIn } from './copy/description.ts';
import { allLabelsOn } from './names/label-lists.ts';
import { chosenName, otherOwnerOf } from './names/name-owner.ts';
import {
  canShareName,
  foreignIdWithLabel,
  foreignLabelWithId,
  foreignPublicKey,
  hasForeignNamesake,
  idsOfLabel,
  type LabelOnDevice,
  type NameQuestion,
  type PublicNameQuestion,
} from './names/shared-names.ts';
import { NEED_NAMES, NEEDS, type NeedName } from './needs.ts';
import { OldKey } from './old-key.ts';
import type { Question } from './questions.ts';
import { encryptingPublicKeys } from './retirement/encrypting-public-keys.ts';
import { findSubstitute, type SubstituteSearch } from './substitutes/find-substitute.ts';
import { whyNoNewSuccessor } from './substitutes/new-successor.ts';
import type { FoundCopy, Substitute } from './substitutes/substitute.ts';
import { ABOUT_SUBSTITUTE, type Answers, type Verdict, verdictOf } from './verdict.ts';
import { WhatStays } from './what-stays.ts';

export class Gate {
  readonly ledger: Ledger;
  readonly #context: GateContext;

  constructor(options: GateOptions) {
    this.ledger = options.ledger;
    this.#context = new GateContext(options);
  }

  /** Each need costs device calls, so the gate stops at the first one that blocks. */
  async judge(question: Question): Promise<Verdict> {
    return await askNeeds(await readObjectAtRisk(this.#context, question));
  }

  /** Returns the same verdict as `judge`, with the answers of the remaining needs too. */
  async explain(question: Question): Promise<Verdict> {
    const atRisk = await readObjectAtRisk(this.#context, question);
    const verdict = await askNeeds(atRisk);
    const answers = { ...verdict.answers };
    for (const name of needsOf(atRisk)) answers[name] ??= await answerOf(name, atRisk).catch(asUnreadable);
    return { ...verdict, answers };
  }

  /** Returns null if the key may get a new successor. That takes nothing away, so it is no question of needs. */
  whyNoNewSuccessor(record: KeyRecord): Promise<string | null> {
    return whyNoNewSuccessor(this.#context, record);
  }

  /** Returns the usable copy of a key on the other devices, or null. */
  async findCopy(device: string, record: KeyRecord): Promise<FoundCopy | null> {
    const substitute = await this.findSubstituteFor(device, record);
    return substitute.kind === 'copy' && substitute.copy !== undefined ? substitute : null;
  }

  /** Looks for the key on the other devices, without asking what depends on it. */
  findSubstituteFor(device: string, record: KeyRecord): Promise<Substitute> {
    return findSubstitute(this.#searchFor(device, record));
  }

  #searchFor(device: string, record: KeyRecord): SubstituteSearch {
    const context = this.#context;
    const own = context.indexOf(device);
    return {
      old: new OldKey(own.bound, record, this.ledger.find(record), context.options.salt),
      others: new WhatStays(context, [device]).devices,
      renamed: renamedVersions(context, record, own),
      listedName: () => chosenName(this.ledger, record),
      // The key has arrived, whatever uses its copy lacks.
      allowedLosses: [...USAGE_ATTRIBUTES, ...RESTRICTION_NAMES.filter(isAbility)],
      ignoresUsers: true,
    };
  }

  /** Returns the secret and private keys of a device that have this label, or this id in hex. */
  keysNamed(device: string, name: string): Promise<readonly Locator[]> {
    return this.#context.indexOf(device).named(formsOfName(name));
  }

  /** Returns what a receipt says about a copy. `packed` is its key in the folder of the handover. */
  async examine(packed: Locator, copy: KeyRef): Promise<ExaminedCopy> {
    return await (await import('./copy/examine-copy.ts')).examineCopy(this.#context, packed, copy);
  }

  /** True if a token has a key with this class, label and id. */
  async isNameInUse(name: Locator): Promise<boolean> {
    const index = this.#context.indexes.get(name.serial);
    if (index === undefined || !canShareName(index.bound, name)) return false;
    return (await allLabelsOn(index)).idsOf(name).has(name.id);
  }

  idsWithLabel(name: LabelOnDevice, ignored: readonly Locator[] = []): Promise<readonly string[]> {
    return idsOfLabel(name, ignored, this.#context);
  }

  hasForeignNamesake(question: NameQuestion): Promise<boolean> {
    return hasForeignNamesake(question, this.#context);
  }

  foreignIdWithLabel(question: NameQuestion): Promise<string | undefined> {
    return foreignIdWithLabel(question, this.#context);
  }

  foreignLabelWithId(question: NameQuestion): Promise<string | undefined> {
    return foreignLabelWithId(question, this.#context);
  }

  foreignPublicKey(question: PublicNameQuestion): Promise<Pick<Locator, 'id' | 'label'> | undefined> {
    return foreignPublicKey(question, this.#context);
  }

  /** True if the device with the role `to` has the material of the key only as the copy of another old key. */
  async isOnlyUnderOtherName(device: string, record: KeyRecord, to: string): Promise<boolean> {
    const context = this.#context;
    const search = { ...this.#searchFor(device, record), others: [context.indexOf(to)] };
    let isThere = false;
    for await (const copy of describedCopies(context, search)) {
      const name = valueIn(await copy.name());
      if (name === undefined || (await otherOwnerOf(context, search.old, name)) === undefined) return false;
      isThere = true;
    }
    return isThere;
  }

  /** True if step 1 of a retirement has yet to disable a public key of this private key. */
  async hasEncryptingPublicKey(device: string, record: KeyRecord): Promise<boolean> {
    const halves = await encryptingPublicKeys(this.#context.indexOf(device), record, this.#context.options.salt);
    return halves.some(({ isFixed }) => !isFixed);
  }

  /** True if a migration of the key's device accepts this loss. */
  hasConsent(key: KeyRecord, loss: string): boolean {
    return this.ledger.lossesOf(key).includes(loss);
  }
}

function needsOf({ kind }: ObjectAtRisk): readonly NeedName[] {
  return NEED_NAMES.filter((name) => [...NEEDS[name].blocks, ...NEEDS[name].warns].includes(kind));
}

function answerOf(name: NeedName, atRisk: ObjectAtRisk): Promise<Answer> {
  const discard = atRisk.what === 'key' && NEEDS[name].isAboutCopy ? atRisk.discard : undefined;
  return discard === undefined ? NEEDS[name].judge(atRisk) : Promise.resolve(met(atRisk.stays.discard(discard)));
}

async function askNeeds(atRisk: ObjectAtRisk): Promise<Verdict> {
  const names = needsOf(atRisk);
  const answers: Answers = {};
  const isLeft = atRisk.what === 'key' && atRisk.question.isLeft === true;
  let waived: NeedName | undefined;
  for (const name of names) {
    const isWaivable = isLeft && (NEEDS[name].isAboutCopy ?? NEEDS[name].isAboutStatement) === true;
    if (isWaivable && waived !== undefined) continue;
    const answer = await answerOf(name, atRisk);
    answers[name] = answer;
    if (answer.state !== 'open' || !NEEDS[name].blocks.includes(atRisk.kind)) continue;
    // A key that cannot prove who it is lacks only a compared copy.
    if (isWaivable || (isLeft && answer.finding === 'not-comparable')) {
      waived ??= name;
      continue;
    }
    // The verdict about a key without a complete substitute also names a listed file that needs the key.
    if (atRisk.what === 'key' && ABOUT_SUBSTITUTE.includes(name) && names.includes('files'))
      answers.files = await NEEDS.files.judge(atRisk);
    return verdictOf(atRisk, answers, name);
  }
  return waived === undefined
    ? verdictOf(atRisk, answers, undefined)
    : { ...verdictOf(atRisk, answers, waived), isWaived: true };
}

/** The verdict is a refusal already, so a failure with this one key only leaves a further need open. */
const asUnreadable = (error: unknown): Answer => open('unreadable', failureOfKey(error));
