/**
 * Reads and writes the plan of a migration. Each line is JSON. After the head come the stages, each with the lines of
 * an ordinary plan file, then the rows of the list, and then the other objects.
 */
import { existsSync, statSync } from 'node:fs';
import type { Json } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { documentDigest, ItemsHash } from '../../records/plans/digest.ts';
import type { KeyRow } from '../../records/plans/key-list.ts';
import {
  MIGRATION_PLAN_FORMAT,
  type MigrationPlan,
  type MigrationPlanHead,
  type OtherObject,
  type SavedStage,
} from '../../records/plans/migration-plan.ts';
import type { Plan } from '../../records/plans/model.ts';
import { altered, type Line, planLines, readPlan, withLinesOf, writePlanLines } from './plan-file.ts';

type Body = Omit<MigrationPlan, 'head'>;
type Facts = Omit<MigrationPlanHead, 'kind' | 'format' | 'digest' | 'bodyHash'>;

interface BodyLine {
  readonly stage?: Omit<SavedStage, 'plan'>;
  readonly row?: KeyRow;
  readonly other?: OtherObject;
}

function* bodyLines({ stages, rows, others }: Body): Iterable<string> {
  for (const { plan, ...stage } of stages) {
    yield JSON.stringify({ stage });
    yield* planLines(plan);
  }
  for (const row of rows) yield JSON.stringify({ row });
  for (const other of others) yield JSON.stringify({ other });
}

const digestOf = (head: Omit<MigrationPlanHead, 'digest'>): string =>
  documentDigest(JSON.parse(JSON.stringify({ ...head, digest: undefined })) as Json);

export function sealedPlan({ migration, ...facts }: Facts, body: Body): MigrationPlan {
  const hash = new ItemsHash();
  for (const line of bodyLines(body)) hash.add(line);
  const start = { kind: 'migration', format: MIGRATION_PLAN_FORMAT, migration } as const;
  const rest = { ...facts, bodyHash: hash.value };
  return { head: { ...start, digest: digestOf({ ...start, ...rest }), ...rest }, ...body };
}

export const plansOf = ({ stages }: MigrationPlan): readonly Plan[] => stages.map(({ plan }) => plan);

/** Rejects like `writePlanFile`. */
export function writeMigrationPlan(path: string, plan: MigrationPlan, force: boolean): Promise<void> {
  function* lines(): Iterable<string> {
    yield JSON.stringify(plan.head);
    yield* bodyLines(plan);
  }
  return writePlanLines(path, lines(), force);
}

/** Rejects with `plan-altered` if anything was changed or is missing, and with `plan-format` for another file. */
export async function readMigrationPlan(path: string): Promise<MigrationPlan> {
  if (!existsSync(path))
    throw new KeyferryError('file-unreadable', `There is no plan ${path}.`, {
      hint: 'Check the name, or write a plan with: keyferry migrate --out FILE',
    });
  return withLinesOf(path, (all) => {
    const head = parseHead(all.next().value ?? undefined, path);
    const hash = new ItemsHash();
    const next = (): IteratorResult<Line, void> => {
      const line = all.next();
      if (line.done !== true) hash.add(line.value.text);
      return line;
    };
    const [stages, rows, others] = [[] as SavedStage[], [] as KeyRow[], [] as OtherObject[]];
    for (let line = next(); line.done !== true; line = next()) {
      const { stage, row, other } = (parsed(line.value) ?? {}) as BodyLine;
      if (stage !== undefined) stages.push({ ...stage, plan: readPlan({ next }, path) });
      else if (row !== undefined) rows.push(row);
      else if (other !== undefined) others.push(other);
      else throw altered(path, `line ${line.value.number} is cut off, or is no part of a plan`);
    }
    if (hash.value !== head.bodyHash) throw altered(path, 'lines after the first were changed, added or removed');
    return { head, stages, rows, others };
  });
}

/** Reads only the first line, and verifies it. */
export const readMigrationHead = (path: string): MigrationPlanHead =>
  withLinesOf(path, (all) => parseHead(all.next().value ?? undefined, path));

/** For arguments that name a run or a plan. Returns null for a name that can be a run. */
export const namedMigrationPlan = async (name: string | undefined): Promise<MigrationPlan | null> =>
  name !== undefined && (name.endsWith('.plan') || statSync(name, { throwIfNoEntry: false })?.isFile())
    ? await readMigrationPlan(name)
    : null;

function parsed(line: Line | undefined): unknown {
  try {
    return JSON.parse(line?.text ?? '');
  } catch {
    return null;
  }
}

function parseHead(line: Line | undefined, path: string): MigrationPlanHead {
  const head = parsed(line) as MigrationPlanHead | null;
  if (head?.kind !== 'migration')
    throw new KeyferryError('plan-format', `${path} is not the plan of a migration, or its first line is damaged`, {
      hint: 'Write a plan with: keyferry migrate --out FILE. The plan of a single playbook runs with: keyferry run FILE',
    });
  if (head.format !== MIGRATION_PLAN_FORMAT)
    throw new KeyferryError(
      'plan-format',
      `${path} has format ${head.format}, but this version of keyferry reads only format ${MIGRATION_PLAN_FORMAT}`,
      { hint: 'Use the version of keyferry that made it, or a newer one.' },
    );
  try {
    if (digestOf(head) === head.digest) return head;
  } catch (error) {
    // canonicalJson throws a TypeError for values that keyferry never writes.
    if (!(error instanceof TypeError)) throw error;
  }
  throw altered(path, 'its first line does not match its digest');
}
