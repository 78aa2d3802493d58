/**
 * Reads and writes plan files. The first line is the head of the plan, and each further line is one item, both as JSON.
 * After each item come the first 16 digits of the hash chain up to that item. With them, keyferry can name the item
 * that was changed. The digest in the head protects the whole plan.
 */

import { closeSync, readSync } from 'node:fs';
import type { Json } from '../../playbook/model.ts';
import { canonicalJson } from '../../primitives/encoding/canonical-json.ts';
import { quotedPath } from '../../primitives/encoding/shell-word.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { openRegularFile, readNamedFile, textFrom } from '../../primitives/storage/read-file.ts';
import { inBlocks, writeWholeFile } from '../../primitives/storage/write-file.ts';
import {
  compactItem,
  digestDocument,
  documentDigest,
  ItemsHash,
  itemLine,
  pinnedDocument,
  publicSalt,
} from '../../records/plans/digest.ts';
import { PLAN_FORMAT, type Plan, type PlanHead, type PlanItem, summaryOf } from '../../records/plans/model.ts';
import { upgradeHead, upgradeItem } from '../../records/upgrade/plans.ts';

const LINK_DIGITS = 16;
const SUFFIX = /,"link":"([0-9a-f]{16})"\}$/;
const SUFFIX_LENGTH = ',"link":""}'.length + LINK_DIGITS;

const linkOf = (hash: ItemsHash): string => hash.value.slice(0, LINK_DIGITS);

const PROBE_BYTES = 65_536;

/**
 * Distinguishes a plan file from a playbook by its content, not by its name. The first line of a plan file is a JSON
 * object with a digest. Only the beginning of the file is checked. So a damaged plan file is still recognised as a
 * plan, and is then refused.
 */
export async function isPlanFile(path: string): Promise<boolean> {
  const start = textFrom(readNamedFile(path, 'The file', PROBE_BYTES));
  return /^\s*\{/.test(start) && /"(digest|itemsHash)"\s*:/.test(start);
}

/** Like `isPlanFile`, for the plan of a migration. */
export const isMigrationPlan = (path: string): boolean =>
  /^\s*\{\s*"kind"\s*:\s*"migration"/.test(textFrom(readNamedFile(path, 'The file', PROBE_BYTES)));

/**
 * Writes the whole file with mode 0600, or nothing. Rejects with `disk-full`, or with `file-unreadable` if the file
 * exists and `force` is not set.
 */
export const writePlanFile = (path: string, plan: Plan, options: { readonly force?: boolean } = {}): Promise<void> =>
  writePlanLines(path, planLines(plan), options.force === true);

export async function writePlanLines(path: string, lines: Iterable<string>, replace: boolean): Promise<void> {
  try {
    await writeWholeFile(path, inBlocks(lines), { replace });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') {
      throw new KeyferryError('file-unreadable', `${path} already exists and was left as it is`, {
        hint: 'Choose another name, or pass --force to replace it.',
      });
    }
    throw fileError(error, `cannot write the plan to ${path}`);
  }
}

export function* planLines({ head, items }: Plan): Iterable<string> {
  // These fields come first, because they help people who open the file.
  const { format, playbook, title, digest, ...rest } = head;
  yield JSON.stringify({ format, playbook, title, digest, ...rest, salt: publicSalt(head) });
  const hash = new ItemsHash();
  for (const item of items) {
    const line = itemLine(item);
    hash.add(line);
    yield `${line.slice(0, -1)},"link":"${linkOf(hash)}"}`;
  }
}

/**
 * Reads and checks a plan file. Rejects with `plan-altered` if anything was changed or whole lines are missing, and
 * with `plan-format` if the file is not a plan, has a newer format or ends in the middle of a line.
 */
export async function readPlanFile(path: string): Promise<Plan> {
  return withLinesOf(path, (lines) => {
    const plan = readPlan(lines, path);
    if (lines.next().done !== true) throw altered(path, `there are extra lines after the ${plan.items.length} items`);
    return plan;
  });
}

type Lines = Iterator<Line, void>;

export function withLinesOf<Result>(path: string, read: (lines: Lines) => Result): Result {
  const lines = linesOf(path);
  try {
    return read(lines);
  } catch (error) {
    throw fileError(error, `cannot read the plan ${path}`, MAKE_A_PLAN);
  } finally {
    lines.return();
  }
}

/** Takes the lines of one plan, and leaves the rest. */
export function readPlan(lines: Lines, path: string): Plan {
  const first = lines.next();
  if (first.done === true) throw new KeyferryError('plan-format', `${path} is empty, so it is not a plan`);
  const head = parseHead(first.value.text, path);
  checkHead(head, path);
  return { head: upgradeHead(head), items: readItems(lines, head, path) };
}

function readItems(lines: Lines, head: PlanHead, path: string): PlanItem[] {
  const { total } = head.summary;
  const items: PlanItem[] = [];
  const hash = new ItemsHash();
  for (let index = 0; index < total; index += 1) {
    const { done, value: line } = lines.next();
    if (done === true) break;
    const item = parseItem(line, index, path, items.at(-1));
    hash.add(`${line.text.slice(0, -SUFFIX_LENGTH)}}`);
    if (SUFFIX.exec(line.text)?.[1] !== linkOf(hash) || item.index !== index) {
      throw altered(path, `item ${index} differs (line ${line.number})`);
    }
    items.push(item);
  }
  if (items.length < total) {
    throw altered(path, `items are missing: the head counts ${total}, the file has ${items.length}`);
  }
  if (hash.value !== head.itemsHash) {
    throw altered(path, 'the items do not belong to this head');
  }
  const counts = summaryOf(items);
  if (COUNTS.some((name) => counts[name] !== head.summary[name])) {
    throw altered(path, 'the summary in the head does not match the items');
  }
  return items;
}

function parseItem(line: Line, index: number, path: string, previous: PlanItem | undefined): PlanItem {
  try {
    const { link: _link, ...item } = JSON.parse(line.text) as PlanItem & { link: unknown };
    if (
      ACTIONS.has(item.action) &&
      typeof item.key === 'string' &&
      typeof item.source === 'object' &&
      item.source !== null
    )
      return compactItem(upgradeItem({ ...item }), previous);
  } catch (error) {
    if (!(error instanceof SyntaxError) && !(error instanceof TypeError)) {
      throw error;
    }
  }
  if (line.isLast) {
    throw new KeyferryError('plan-format', `${path} is cut off in the middle of item ${index} (line ${line.number})`);
  }
  throw altered(path, `line ${line.number} is not an item (expected item ${index})`);
}

const ACTIONS: ReadonlySet<unknown> = new Set<PlanItem['action']>(['move', 'skip', 'block', 'duplicate']);

export const altered = (path: string, what: string): KeyferryError =>
  new KeyferryError('plan-altered', `${path} was altered: ${what}`);

export interface Line {
  readonly text: string;
  /** Starts at 1, and does not count empty lines. */
  readonly number: number;
  /** True if the line has no line end. Then the file may be cut off here. */
  readonly isLast: boolean;
}

/** keyferry writes much shorter lines. The limit prevents a file without line ends from filling the memory. */
const MAX_LINE_BYTES = 64 * 1024 * 1024;
const BLOCK_BYTES = 1024 * 1024;
const NEWLINE = 0x0a;

/**
 * Leaves out empty lines, carriage returns and a byte order mark, which editors and mail programs add. Does not use
 * node:readline, because that also ends lines at U+2028, which can be part of a label.
 */
function* linesOf(path: string): Generator<Line, void, undefined> {
  const fd = openRegularFile(path);
  try {
    const block = Buffer.allocUnsafe(BLOCK_BYTES);
    let rest = Buffer.alloc(0);
    let number = 0;
    for (let length = readSync(fd, block); length > 0; length = readSync(fd, block)) {
      const bytes = Buffer.concat([rest, block.subarray(0, length)]);
      let start = 0;
      for (let end = bytes.indexOf(NEWLINE); end !== -1; end = bytes.indexOf(NEWLINE, start)) {
        const text = lineText(bytes.subarray(start, end));
        if (text !== '') yield { text, number: ++number, isLast: false };
        start = end + 1;
      }
      rest = bytes.subarray(start);
      if (rest.length > MAX_LINE_BYTES) {
        throw new KeyferryError('plan-format', `${path} is not a plan: its lines are too long`);
      }
    }
    const text = lineText(rest);
    if (text !== '') yield { text, number: number + 1, isLast: true };
  } finally {
    closeSync(fd);
  }
}

const lineText = (bytes: Uint8Array): string => new TextDecoder().decode(bytes).trim();

/** Turns an error of the file system into a KeyferryError. Returns any other error unchanged. */
function fileError(cause: unknown, what: string, hintIfMissing?: string): unknown {
  if (!(cause instanceof Error) || !('syscall' in cause)) {
    return cause;
  }
  const name = String((cause as NodeJS.ErrnoException).code ?? 'unknown');
  const code = name === 'ENOSPC' || name === 'EDQUOT' ? 'disk-full' : 'file-unreadable';
  const hint = name === 'ENOENT' ? hintIfMissing : undefined;
  return new KeyferryError(code, `${what}: ${name}`, { native: { name }, cause, hint });
}

const MAKE_A_PLAN = 'Make a plan first: keyferry plan PLAYBOOK --out FILE';

type FieldKind = 'string' | 'number' | 'boolean' | 'object' | 'list';

/** Fields that the head must have, with their types. */
const FIELDS: Readonly<Record<string, FieldKind>> = {
  playbook: 'string',
  title: 'string',
  digest: 'string',
  document: 'object',
  inputs: 'object',
  devices: 'list',
  approvers: 'object',
  summary: 'object',
  prepare: 'list',
  each: 'list',
  finally: 'list',
  exposesPlaintext: 'boolean',
  estimateSeconds: 'number',
  salt: 'string',
  fingerprinted: 'boolean',
  itemsHash: 'string',
  blocks: 'list',
  warnings: 'list',
  version: 'string',
  createdAt: 'string',
};

const COUNTS = ['total', 'move', 'skip', 'block', 'duplicate'] as const;

function kindOf(value: unknown): string {
  if (Array.isArray(value)) {
    return 'list';
  }
  return value === null ? 'null' : typeof value;
}

/** Throws `plan-format` if the line is not the head of a plan or has a newer format. */
function parseHead(text: string, path: string): PlanHead {
  const refuse = (why: string, hint?: string): KeyferryError =>
    new KeyferryError('plan-format', `${path} is not a plan: ${why}`, { hint });
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    if (text.includes('{\0"'))
      throw refuse('it is UTF-16, and plans are UTF-8', 'Save it as UTF-8, or copy the original file.');
    throw refuse('its first line is not JSON, or is cut off', MAKE_A_PLAN);
  }
  if (kindOf(value) !== 'object') {
    throw refuse('its first line is not the head of a plan');
  }
  const head = value as Readonly<Record<string, unknown>>;
  if (head.kind === 'migration')
    throw new KeyferryError('plan-format', `${path} is the plan of a whole migration, and not of one playbook`, {
      hint: `Run it with: keyferry migrate ${quotedPath(path)}`,
    });
  const format = head.format;
  if (typeof format === 'number' && format > PLAN_FORMAT) {
    throw new KeyferryError(
      'plan-format',
      `${path} is a plan in format ${format}, but this version of keyferry reads only formats up to ${PLAN_FORMAT}`,
      { hint: 'Use the version of keyferry that made it, or a newer one.' },
    );
  }
  if (format !== 1 && format !== 2 && format !== 3 && format !== 4 && format !== PLAN_FORMAT) {
    throw refuse('its first line has no format that this version knows');
  }
  for (const [name, kind] of Object.entries(FIELDS)) {
    if (kindOf(head[name]) !== kind) {
      throw refuse(`its head has no ${name}`);
    }
  }
  const summary = head.summary as Readonly<Record<string, unknown>>;
  for (const name of COUNTS) {
    if (!Number.isSafeInteger(summary[name])) {
      throw refuse(`its head has no summary.${name}`);
    }
  }
  return value as PlanHead;
}

/** Checks the head against its digest. Throws `plan-altered` with the name of the first field that was changed. */
function checkHead(head: PlanHead, path: string): void {
  try {
    const stated = head.document as { readonly [name: string]: Json };
    const actual = digestDocument(head, pinnedDocument(head)) as { readonly [name: string]: Json };
    for (const name of Object.keys({ ...stated, ...actual })) {
      if (canonicalJson(stated[name] ?? null) !== canonicalJson(actual[name] ?? null)) {
        throw altered(path, `the head differs: ${name === 'items' ? 'itemsHash' : name}`);
      }
    }
    if ([stated, actual].some((document) => documentDigest(document) !== head.digest)) {
      throw altered(path, 'the head differs: digest');
    }
  } catch (error) {
    // canonicalJson throws a TypeError for lone surrogates and very deep nesting. keyferry never writes such a head.
    throw error instanceof TypeError ? altered(path, 'the head contains values that no plan has') : error;
  }
}
