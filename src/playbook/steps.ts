/**
 * Compiles the steps of a playbook. First all ids and actions are read, so that expressions can use every name. Then
 * the arguments and settings are compiled.
 */

import { isContract } from '../device/kit/contracts.ts';
import { parseDuration } from '../primitives/schema/duration.ts';
import { nearest } from '../primitives/schema/nearest.ts';
import { type ActionCallSite, type Roles, readAction } from './actions.ts';
import { compileFields, compileTemplate, type TemplateTools } from './arguments.ts';
import { autoMechanism } from './auto-mechanism.ts';
import { checkShape } from './check-shape.ts';
import { compileCondition } from './condition.ts';
import type { Approval, Block, Expression, Retry, RollbackCall, Step, Template } from './model.ts';
import { ACTION, ARGUMENT, CONDITION, GROUP, STEP } from './shape.ts';
import { entryOf, fieldOf, itemsOf, numberOf, type Problems, type SourceNode, textOf } from './source-tree.ts';
import { INPUTS_ONLY, type StepSymbol, stepIdProblem } from './symbols.ts';

export interface StepDraft {
  readonly id: string;
  readonly block: Block;
  readonly node: SourceNode;
  readonly call: ActionCallSite | undefined;
  /** The condition of the group that contains the step. */
  readonly groupWhen?: SourceNode | undefined;
}

export const BLOCKS = ['prepare', 'each', 'after-each', 'finally'] as const satisfies readonly Block[];

const COMPILED_LATER = new Set([ACTION, ARGUMENT, CONDITION]);

/**
 * Reads the ids and actions of a block, with the steps of groups in their place. Adds the steps that have an id to
 * `symbols`.
 */
export function draftBlock(
  root: SourceNode,
  block: Block,
  read: { roles: Roles; problems: Problems; symbols: Map<string, StepSymbol> },
): StepDraft[] {
  const flat = itemsOf(fieldOf(root, block)).flatMap((entry) => {
    const steps = fieldOf(entry, 'steps');
    checkShape(entry, steps === undefined ? STEP : GROUP, { problems: read.problems, elsewhere: COMPILED_LATER });
    if (steps === undefined) return [{ node: entry, groupWhen: undefined }];
    if (steps.kind === 'list' && steps.items.length === 0) read.problems.add(steps.place, 'the group has no steps');
    return itemsOf(steps).map((node) => ({ node, groupWhen: fieldOf(entry, 'when') }));
  });
  return flat.map(({ node, groupWhen }, index) => {
    const call = readAction(node, read.roles, read.problems);
    const idNode = fieldOf(node, 'id');
    const ownId = textOf(idNode);
    if (ownId === undefined || idNode === undefined)
      return { id: generatedId(block, index), block, node, call, groupWhen };
    const wrong = stepIdProblem(ownId);
    if (wrong !== undefined) read.problems.add(idNode.place, wrong.message, wrong.hint);
    if (read.symbols.has(ownId)) read.problems.add(idNode.place, `there are two steps with the id ${ownId}`);
    else read.symbols.set(ownId, { block, index, outputs: wrong === undefined ? (call?.spec.outputs ?? null) : null });
    return { id: ownId, block, node, call, groupWhen };
  });
}

export const generatedId = (block: Block, index: number): string => `${block.replace('-', '_')}_${index + 1}`;

/** Returns undefined if the step has problems. They are reported here or were reported by `draftBlock`. */
export function compileStep(draft: StepDraft, tools: TemplateTools, roles: Roles): Step | undefined {
  const { node, call, block, id } = draft;
  const name = textOf(fieldOf(node, 'name'));
  const before = tools.problems.count;
  const when = compileCondition(fieldOf(node, 'when'), tools);
  if (call === undefined) return undefined;
  const args = compileArguments(node, call, tools, roles);
  const rollback = compileRollback(node, tools, roles);
  checkSettings(node, call, tools.problems);
  const approval = readApproval(fieldOf(node, 'approval'), tools);
  if (tools.problems.count > before || when === undefined || args === undefined || rollback === undefined)
    return undefined;
  return {
    id,
    ...(name === undefined ? {} : { name }),
    block,
    ...call,
    with: args,
    when,
    otherwise: textOf(fieldOf(node, 'otherwise')) === 'skip' ? 'skip' : 'fail',
    retry: readRetry(fieldOf(node, 'retry')),
    timeoutMs: parseDuration(textOf(fieldOf(node, 'timeout')) ?? '') ?? null,
    approval,
    rollback,
    exposesPlaintext: call.spec.exposes === 'plaintext',
    place: node.place,
  };
}

function compileArguments(
  node: SourceNode,
  call: ActionCallSite,
  tools: TemplateTools,
  roles: Roles,
): Readonly<Record<string, Template>> | undefined {
  const argumentsNode = fieldOf(node, 'with');
  if (argumentsNode?.kind === 'broken') return undefined;
  if (argumentsNode !== undefined && argumentsNode.kind !== 'map') return undefined;
  const place = entryOf(node, 'do')?.value.place ?? node.place;
  const map = argumentsNode ?? { kind: 'map', place, entries: [] };
  const { input } = call.spec;
  const kind = roles.devices.get(call.target)?.name;
  const lacking = map.entries.find(({ key }) => !(key in input.fields) && !nearest(key, Object.keys(input.fields)));
  if (isContract(kind) && lacking !== undefined) {
    tools.problems.add(
      lacking.keyPlace,
      `${call.target} has the contract ${kind}, in which ${call.action} has no argument ${lacking.key}`,
      `under devices, name an adapter such as pkcs11; keyferry help ${call.action} shows which adapters have the argument`,
    );
    return undefined;
  }
  const auto =
    input.fields.mechanism && map.entries.find(({ key, value }) => key === 'mechanism' && textOf(value) === 'auto');
  if (auto === undefined) return compileFields(map, input, tools)?.entries;
  if (!tools.view.key)
    tools.problems.add(
      auto.value.place,
      'auto is chosen for each key, so it works only in each and after-each of a playbook with keys',
      'name a mechanism',
    );
  const { mechanism: _, ...fields } = input.fields;
  const others = compileFields(
    { ...map, entries: map.entries.filter((each) => each !== auto) },
    { ...input, fields },
    tools,
  );
  return others && { ...others.entries, mechanism: autoMechanism(auto.value.place) };
}

function readApproval(node: SourceNode | undefined, tools: TemplateTools): Approval | null {
  const quorum = numberOf(fieldOf(node, 'quorum'));
  if (quorum === undefined) return null;
  const validForMs = parseDuration(textOf(fieldOf(node, 'valid-for')) ?? '');
  const text = fieldOf(node, 'statement');
  const statement = text && compileTemplate(text, { kind: 'string' }, { ...tools, view: INPUTS_ONLY });
  return { quorum, validForMs, ...(statement === undefined ? {} : { statement: partsOf(statement) }) };
}

function partsOf(text: Template): readonly (string | Expression)[] {
  if (text.kind === 'text') return text.parts;
  if (text.kind === 'expression') return [text.expression];
  return text.kind === 'literal' ? [String(text.value)] : [];
}

function compileRollback(node: SourceNode, tools: TemplateTools, roles: Roles): RollbackCall | null | undefined {
  const rollback = fieldOf(node, 'rollback');
  if (rollback === undefined) return null;
  const call = readAction(rollback, roles, tools.problems);
  if (call === undefined) return undefined;
  // A rollback undoes the step, so it can use the outputs of that step too.
  const { steps } = tools.view;
  const view = steps === undefined ? tools.view : { ...tools.view, steps: { ...steps, index: steps.index + 1 } };
  const args = compileArguments(rollback, call, { ...tools, view }, roles);
  return args === undefined ? undefined : { ...call, with: args };
}

function checkSettings(node: SourceNode, { target, action, spec }: ActionCallSite, problems: Problems): void {
  const otherwise = entryOf(node, 'otherwise');
  const isComparison = spec.role?.kind === 'compare';
  if (otherwise !== undefined && spec.role?.kind !== 'check' && !isComparison) {
    problems.add(otherwise.keyPlace, `${target}.${action} is not a check, so it cannot have otherwise`);
  } else if (otherwise !== undefined && isComparison && textOf(otherwise.value) === 'skip') {
    problems.add(
      otherwise.value.place,
      'a key that arrived but does not match its source is never skipped',
      'remove otherwise; then the item fails',
    );
  }
  const exposes = entryOf(node, 'exposes');
  if (spec.exposes === 'plaintext' && exposes === undefined) {
    problems.add(
      entryOf(node, 'do')?.value.place ?? node.place,
      `${target}.${action} exposes key bytes to this computer`,
      'if you want this, add: exposes: plaintext',
    );
  } else if (spec.exposes === undefined && exposes !== undefined) {
    problems.add(exposes.keyPlace, `${target}.${action} exposes nothing`, 'remove the line');
  }
}

function readRetry(node: SourceNode | undefined): Retry {
  return {
    attempts: numberOf(fieldOf(node, 'attempts')) ?? null,
    backoff: textOf(fieldOf(node, 'backoff')) === 'fixed' ? 'fixed' : 'exponential',
    delayMs: parseDuration(textOf(fieldOf(node, 'delay')) ?? '') ?? 1000,
  };
}
