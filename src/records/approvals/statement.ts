/**
 * Requests for approval, and the statement that an approver signs. The statement names the run, the step, the digest of
 * the plan, the approver, and the nonce and expiry of the request. The digest covers the playbook, inputs, devices,
 * keys and approvers. A digest means nothing to a person, so the statement also names the action, the playbook, the
 * devices, the number of keys and some of their labels.
 */
import { createHash, randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Step } from '../../playbook/model.ts';
import { namesAndMore } from '../../primitives/encoding/wording.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { readRegularFile } from '../../primitives/storage/read-file.ts';
import { writeWholeFile } from '../../primitives/storage/write-file.ts';
import type { ApprovalSubject } from '../journal/entry.ts';
import { finalEffectSentences, lastingEffectLines } from '../plans/effects.ts';
import { finalSentences, furtherDifferences } from '../plans/final-sentences.ts';
import { fixedUsageSentences, isLostUse } from '../plans/lost-uses.ts';
import { hasOwnPlaybook, migrationOf, type PlanHead, stageOf } from '../plans/model.ts';
import { nounOf, workOf } from '../plans/work.ts';

/** A request for the approval of one step, as the journal stores it. */
export interface ApprovalRequest {
  readonly generation: number;
  readonly step: string;
  readonly quorum: number;
  /** A random value in hex, different for every request. */
  readonly nonce: string;
  /**
   * Milliseconds since the epoch, always a whole second. Signatures count, and the step may begin, only before this
   * time.
   */
  readonly expiresAt: number;
  readonly about?: ApprovalSubject;
  /** Set if the request is for the plan of a whole migration, which has this digest. It then names no run. */
  readonly migrationPlan?: string;
}

/**
 * approved: enough approvers have signed, and the step has not begun yet. granted: the step has begun and needs no
 * further approval.
 */
export type ApprovalState = 'waiting' | 'approved' | 'expired' | 'granted';

export interface ApprovalRecord {
  readonly state: ApprovalState;
  /** The latest request for this step. */
  readonly request: ApprovalRequest;
  /** Approvers who signed the request, in order. Reading the journal verifies each signature again. */
  readonly approvers: readonly string[];
  /** Earlier requests for this step, which `request` replaced. */
  readonly earlier: readonly ApprovalRequest[];
}

/** The facts about a run that are needed to check its signatures. */
export interface ApprovalGround {
  readonly run: string;
  /** Digest of the plan, hex. */
  readonly digest: string;
  /** Maps the names of approvers to the SHA-256 (hex) of the public keys that the plan pins. */
  readonly approvers: Readonly<Record<string, string>>;
}

/** Applies to steps without `valid-for:`. A day is long enough for approvers in other time zones. */
export const DEFAULT_VALID_FOR_MS = 24 * 60 * 60 * 1000;
const NONCE_BYTES = 16;

export interface RequestWish extends Omit<ApprovalRequest, 'nonce' | 'expiresAt'> {
  readonly validForMs: number;
  /** Milliseconds since the epoch. */
  readonly now: number;
}

export function newRequest(wish: RequestWish): ApprovalRequest {
  const { generation, step, quorum, about } = wish;
  return {
    ...(about === undefined ? {} : { about }),
    generation,
    step,
    quorum,
    nonce: randomBytes(NONCE_BYTES).toString('hex'),
    expiresAt: expiryAfter(wish.now, wish.validForMs),
  };
}

/** Rounds up to a second. Otherwise a request with a short validity could expire in the second of its creation. */
export const expiryAfter = (now: number, validForMs: number): number => Math.ceil((now + validForMs) / 1000) * 1000;

const escaped = (character: string): string => `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;

/** Replaces all characters that are not ASCII, so that no name from a device can pass for another one. */
export const ascii = (text: string): string => text.replace(/[^\x20-\x7e]/gu, escaped);

/** Keeps the visible letters and digits of every script. It is for the names that people give to waves. */
export const legible = (text: string): string =>
  text.replace(/[^\x20-\x7e\p{L}\p{M}\p{N}]|\p{Default_Ignorable_Code_Point}/gu, escaped);

/** A label can be very long, and some devices sign only a few kilobytes. */
const LABEL_CHARACTERS = 48;

function labelsText(labels: readonly string[], { summary, keyList }: PlanHead): string {
  const names = labels.map((label) =>
    JSON.stringify(label.length > LABEL_CHARACTERS ? `${label.slice(0, LABEL_CHARACTERS)}...` : label),
  );
  const more = summary.move - labels.length;
  return `${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}${keyList === undefined ? '' : ` (list: ${keyList})`}`;
}

/** The plan has all statements, and its digest covers them. */
const QUOTED_STATEMENTS = 10;

function quotedTrust({ trustStatements = [] }: PlanHead): readonly string[] {
  const quoted = trustStatements.slice(0, QUOTED_STATEMENTS);
  const more = trustStatements.length - quoted.length;
  return more === 0 ? quoted : [...quoted, `The plan has ${more} more of these statements.`];
}

/** Some devices sign only a few kilobytes. */
const EFFECT_CHARACTERS = 800;

/**
 * Returns the effects that the name of the playbook does not tell, or an empty text. For a shipped playbook, these are
 * the effects with users or tags.
 */
export function effectsToSign(plan: PlanHead): string {
  const effects = plan.effects?.filter(({ rights }) => hasOwnPlaybook(plan) || rights !== undefined) ?? [];
  const final = finalEffectSentences(effects.filter(({ whyFinal }) => whyFinal !== undefined));
  const others = lastingEffectLines(effects.filter(({ whyFinal }) => whyFinal === undefined));
  const text = plainAscii([...final.map((each) => `Cannot be undone: ${each}`), others.join('. ')].join(' ').trim());
  return text.length > EFFECT_CHARACTERS ? `${text.slice(0, EFFECT_CHARACTERS)}... (the plan has the rest)` : text;
}

/** Leaves out the sentences that `effectsToSign` has already for one of these plans. */
export function lossesToSign(sentences: readonly string[], plans: readonly PlanHead[]): readonly string[] {
  const effects = plans.map(effectsToSign).join(' ');
  return sentences.filter((each) => !effects.includes(plainAscii(each))).map((each) => `Cannot be undone: ${each}`);
}

/** The facts about the items of a run that the head of its plan lacks. */
export interface ItemFacts {
  /** The labels of the first items that the plan processes. */
  readonly labels: readonly string[];
  /** The waves of all items that it processes. */
  readonly waves: readonly string[];
  /** The sentences about the decisions that cover them. */
  readonly decisions: readonly string[];
}

const NAMED_WAVES = 10;

function stageText(plan: PlanHead, waves: readonly string[]): string {
  const named = `, ${waves.length === 1 ? 'wave' : 'waves'} ${namesAndMore(waves, NAMED_WAVES)}`;
  return `${migrationOf(plan)}${waves.length === 0 ? '' : named}, stage ${stageOf(plan)}`;
}

export const WHOLE_RUN = 'all steps of this run';

/** A migration makes the first step of a stage wait. That step may only read, but it releases the whole run. */
export const releasesRun = (step: string | undefined, plan: Pick<PlanHead, 'migration' | 'each'>): boolean =>
  plan.migration !== undefined && !plan.each.some(({ id, effect }) => id === step && effect !== 'read');

export function subjectOf(
  { id, target, action, approval }: Pick<Step, 'target' | 'action'> & Partial<Pick<Step, 'id' | 'approval'>>,
  plan: PlanHead,
  { labels = [], waves = [], decisions = [] }: Partial<ItemFacts> = {},
): ApprovalSubject {
  const isStage = plan.migration !== undefined;
  // The action and the effects of a single playbook already say what it destroys.
  const lasting = plan.effects?.filter(({ fate }) => fate !== 'destroyed');
  const final = isStage ? finalSentences(plan) : [...finalEffectSentences(lasting), ...fixedUsageSentences(plan)];
  const scope = { inputs: plan.inputs, steps: {} };
  const statement = approval?.statement?.map((part) =>
    typeof part === 'string' ? part : String(part.evaluate(scope)),
  );
  const own = statement?.join('').trim() || [];
  const sentences = [
    own,
    decisions,
    plan.workingKeys?.sentences ?? [],
    quotedTrust(plan),
    plan.grounds ?? [],
    lossesToSign(final, [plan]),
    furtherDifferences(plan, isStage ? undefined : (each) => each.usage !== undefined && isLostUse(each)),
  ].flat();
  const isOfFiles = nounOf(plan) === 'file';
  const devices = plan.devices.map(({ name, serial, trust }) => `${name} (serial ${serial}, ${trust})`);
  const fields = {
    action: releasesRun(id, plan) ? WHOLE_RUN : ascii(`${target}.${action}`),
    playbook: ascii(`${plan.playbook} (${plan.title})`),
    devices: ascii(devices.join(', ')) || 'none',
    keys: `${isOfFiles ? 'none; files: ' : ''}${plan.summary.move} of ${plan.summary.total} will ${workOf(plan).verbs.will}`,
    ...(labels.length === 0 ? {} : { labels: ascii(labelsText(labels, plan)) }),
  };
  const effects = effectsToSign(plan);
  const stage: Readonly<Record<string, string>> = isStage ? { migration: legible(stageText(plan, waves)) } : {};
  const lines = linesToSign({ ...stage, ...fields, ...(effects !== '' && { effects }) }, sentences);
  if (sentences.length === 0) return { ...fields, lines };
  return { ...fields, statement: sentences.map(plainAscii).join(' -- '), lines };
}

const plainAscii = (sentence: string): string => ascii(sentence.replaceAll('…', '...').replaceAll('’', "'"));

export function linesToSign(fields: Readonly<Record<string, string>>, sentences: readonly string[]): readonly string[] {
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}`);
  if (sentences.length > 0) lines.push('statement:', ...sentences.map((sentence) => `- ${plainAscii(sentence)}`));
  return lines.flatMap(folded);
}

const LINE_CHARACTERS = 100;

/** Further lines are indented, so that no label or statement can pass for a field. */
function folded(text: string): readonly string[] {
  const lines: string[] = [];
  // A short quotation stays in one piece, because people search for it.
  for (const word of text.match(/"[^"]{1,90}"\S*|\S+/g) ?? []) {
    const last = lines.pop();
    if (last === undefined) lines.push(word);
    else if (last.length + 1 + word.length <= LINE_CHARACTERS) lines.push(`${last} ${word}`);
    else lines.push(last, `  ${word}`);
  }
  return lines;
}

export const hasExpired = (request: Pick<ApprovalRequest, 'expiresAt'>, now: number): boolean =>
  now >= request.expiresAt;

export const STATEMENT_FORMAT = 'keyferry-approval-v1';
export const PLAN_STATEMENT_FORMAT = 'keyferry-plan-approval-v1';

export interface StatementFacts {
  readonly run: string;
  /** Digest of the plan, hex. */
  readonly digest: string;
  readonly approver: string;
  readonly request: Pick<ApprovalRequest, 'step' | 'nonce' | 'expiresAt' | 'about' | 'migrationPlan'>;
}

/**
 * Returns the text to sign, with each line ended by \n. No value may contain a line break, so two
 * different statements never have the same text.
 */
export function statementText({ run, digest, approver, request }: StatementFacts): string {
  if (request.migrationPlan !== undefined) return planStatementText(request.migrationPlan, approver, request);
  const { lines, ...fields }: Partial<ApprovalSubject> = request.about ?? {};
  const { step, nonce, expiresAt } = request;
  const head = { run, step, plan: digest, approver, nonce, expires: expiryText(expiresAt) };
  return textOf(STATEMENT_FORMAT, lines === undefined ? { ...head, ...fields } : head, lines);
}

/** The statement for the plan of a migration. Its first line differs, so that it never approves a step of a run. */
export function planStatementText(
  digest: string,
  approver: string,
  { nonce, expiresAt, about }: Pick<ApprovalRequest, 'nonce' | 'expiresAt' | 'about'>,
): string {
  const head = { plan: digest, approver, nonce, expires: expiryText(expiresAt) };
  if (about?.lines !== undefined) return textOf(PLAN_STATEMENT_FORMAT, head, about.lines);
  const { action = 'none', playbook = 'none', devices = 'none', keys = 'none' } = about ?? {};
  return textOf(PLAN_STATEMENT_FORMAT, { ...head, action, playbooks: playbook, devices, work: keys });
}

/** The order of the fields is signed too. */
function textOf(format: string, fields: Readonly<Record<string, string>>, lines: readonly string[] = []): string {
  const head = Object.entries(fields).map(([name, value]) => {
    if (!/^[\x20-\x7e]+$/.test(value)) throw new Error(`the ${name} of an approval is not one line of ASCII`);
    return `${name}: ${value}`;
  });
  return `${[format, ...head, ...lines.map(legible)].join('\n')}\n`;
}

/** The time in UTC, to the second, for example 2026-03-01T12:00:00Z. */
export const expiryText = (expiresAt: number): string => new Date(expiresAt).toISOString().replace('.000Z', 'Z');

/** SHA-256 of the signed bytes, hex. */
export const statementSha256 = (text: string): string => createHash('sha256').update(text).digest('hex');

/**
 * Writes the statement to a file for the approver to sign, and returns the SHA-256 of the file in hex. Replaces an
 * existing file only if it holds a statement too. Rejects with `file-unreadable`.
 */
export async function writeStatement(path: string, text: string): Promise<string> {
  try {
    await mkdir(dirname(path), { recursive: true });
    requireReplaceable(path);
    await writeWholeFile(path, text, { mode: 0o644 });
  } catch (error) {
    if (error instanceof KeyferryError || !(error instanceof Error)) throw error;
    throw new KeyferryError('file-unreadable', `${path} cannot be written: ${error.message}`, { cause: error });
  }
  return statementSha256(text);
}

function requireReplaceable(path: string): void {
  if (!existsSync(path)) return;
  const [first = ''] = readRegularFile(path, 64).toString('latin1').split('\n');
  if ([STATEMENT_FORMAT, PLAN_STATEMENT_FORMAT].includes(first)) return;
  throw new KeyferryError(
    'file-unreadable',
    `${path} is there and is not something to be signed; it was not replaced.`,
    {
      hint: 'Choose another folder with --out.',
    },
  );
}
