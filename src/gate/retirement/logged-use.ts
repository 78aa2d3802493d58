/**
 * Asks the audit log of a device about a key, from the first step 2 on that device. A logged use stays open until the
 * gate has reported it, and a person has then written a new statement. Repeating a command therefore settles nothing.
 */
import type { LoggedStatement, UnusedStatement } from '../../records/ledger/facts.ts';
import { type RecordedUse, type UsageRecord, useAmong, usesSinceStep2 } from '../../records/ledger/usage-record.ts';
import { type Answer, met, type Open, open } from '../answers.ts';
import type { KeyAtRisk } from '../at-risk.ts';

const NEW_STATEMENT = 'write a new statement into the input "unused"';
const STEP_2 = 'take step 2 of the retirement again, which starts a new waiting time';
const MISSING = 'the record of what the audit log has shown since step 2 is missing, so it may have been used';

/**
 * Returns undefined if the log says nothing about the key. `stated` is the recorded statement that covers the key, and
 * is left out for a step that is about to record a new one.
 */
export async function answerOfLog(key: KeyAtRisk, stated: UnusedStatement | undefined): Promise<Answer | undefined> {
  const { context, old } = key;
  const steps = context.ledger.loggedStatementsOf(old.record.locator.serial);
  const record = await context.ledger.project.readUsage(old.bound.device);
  if (record === null) return undefined;
  const use = await useOfKey(key, usesSinceStep2(record, steps));
  const ofUse = use && (await judgeUse(key, use, stated));
  if (ofUse?.state === 'open' || key.question.unused !== undefined) return ofUse;

  if (stated !== undefined) return isOfRecord(stated, record) ? ofUse : open('in-use', `${MISSING}; ${STEP_2}`);
  if (steps.some((step) => isOfRecord(step, record))) return ofUse;
  // Step 2 may have no key left to take, so a new statement is enough for a key that it has never covered.
  const text = presentStatements(key).find((each) => steps.every((step) => step.text !== each));
  if (text !== undefined) return met(key.stays.statement(text));
  return open('in-use', `${MISSING}; ${STEP_2}, or ${NEW_STATEMENT}`);
}

/** False if the record has begun again since step 2, because somebody has deleted it. */
function isOfRecord({ logPosition = 0, logStart }: LoggedStatement, { start }: UsageRecord): boolean {
  return logStart === undefined ? start <= logPosition : start === logStart;
}

async function useOfKey({ context, old }: KeyAtRisk, uses: readonly RecordedUse[]): Promise<RecordedUse | undefined> {
  if (uses.length === 0) return undefined;
  // The records of a plan have no handle.
  const { handle } = await old.bound.device.read(old.ref, { kcv: false });
  return useAmong(uses, handle, context.ledger.names.allNames(old.record.locator));
}

function presentStatements({ context, question, old }: KeyAtRisk): readonly string[] {
  if (question.unused !== undefined) return [question.unused];
  const { ledger } = context;
  const migrations = ledger.consentsOf(old.record.locator.serial);
  return migrations.flatMap((choices) => ledger.statements.of('unused', old.record, choices) ?? []);
}

async function judgeUse(key: KeyAtRisk, use: RecordedUse, stated: UnusedStatement | undefined): Promise<Answer> {
  const isNew = (text: string): boolean => use.outdated !== undefined && !use.outdated.includes(text);
  const isStatedLater = stated !== undefined && (stated.logPosition ?? 0) >= use.position;
  // Version 0.4.0 has recorded no start of the log, and has asked for no new text.
  if (isStatedLater && (stated.logStart === undefined || isNew(stated.text)))
    return met(key.stays.statement(stated.text));

  const fact = `the audit log shows that ${use.text} since step 2`;
  const text = presentStatements(key).find(isNew);
  if (text === undefined) return await reportUse(key, use, fact);
  return stated === undefined ? met(key.stays.statement(text)) : open('in-use', `${fact}; ${STEP_2}`);
}

/** Every statement that exists at the first report was written without knowledge of the use. */
async function reportUse(key: KeyAtRisk, use: RecordedUse, fact: string): Promise<Open> {
  const { context, old } = key;
  if (use.outdated === undefined) {
    const recorded = context.ledger.loggedStatementsOf(old.record.locator.serial).map(({ text }) => text);
    const outdated = [...new Set([...recorded, ...presentStatements(key)])];
    await context.ledger.project.readUsage(old.bound.device, { ...use, outdated });
  }
  const reason = `${fact}; stop that application, ${NEW_STATEMENT}, and ${STEP_2}`;
  return { ...open('in-use', reason), needsNewStatement: true };
}
