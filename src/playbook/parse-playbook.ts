/**
 * Parses a playbook and checks it. All problems are reported together as KeyferryError `playbook-invalid`. This file
 * defines the order of the checks. Most checks are in files of their own.
 */

import type { AdapterSpec } from '../device/adapter.ts';
import { requireFiles } from '../device/built-in/built-ins.ts';
import type { FilesAdapter } from '../device/built-in/files-adapter.ts';
import { KeyferryError } from '../primitives/errors/keyferry-error.ts';
import { suggestion } from '../primitives/schema/nearest.ts';
import { decodeText, readSource } from '../primitives/storage/text.ts';
import { type Roles, readAction, readRoles } from './actions.ts';
import { compileTemplate, type TemplateTools } from './arguments.ts';
import type { CanaryStep } from './canary-kinds.ts';
import { createCelEnvironment } from './cel-environment.ts';
import { checkShape } from './check-shape.ts';
import { bothHold, compileCondition } from './condition.ts';
import { readInputs } from './declared-inputs.ts';
import type { Expression, InputSpec, Json, Over, Playbook, Policy, Step } from './model.ts';
import { ACTION, ARGUMENT, CONDITION, FILE_PATTERN, MANIFEST_PATH, PLAYBOOK, STEP_OR_GROUP } from './shape.ts';
import {
  entriesOf,
  entryOf,
  fieldOf,
  fromJson,
  itemsOf,
  numberOf,
  Problems,
  type SourceNode,
  summarise,
  textOf,
  toJson,
} from './source-tree.ts';
import { BLOCKS, compileStep, draftBlock, generatedId, type StepDraft } from './steps.ts';
import { INPUTS_ONLY, type StepSymbol, type View } from './symbols.ts';
import { parseYaml } from './yaml.ts';

export type AdapterSpecs = Readonly<Record<string, AdapterSpec>>;

interface Loaded {
  readonly adapters: AdapterSpecs;
  readonly files?: FilesAdapter | undefined;
}

export const EXPRESSION_KEYS = ['when', 'where', 'stop-when'];
const PINNED = 'pinned playbook';

/** Loads a playbook from a file. Throws `file-unreadable` or `playbook-invalid`. */
export function loadPlaybook(path: string, adapters: AdapterSpecs, files?: FilesAdapter): Playbook {
  const bytes = readSource(path);
  const problems = new Problems();
  const text = decodeText(bytes, path, problems);
  if (text === undefined) throw invalidPlaybook(problems, `The playbook ${path}`);
  return parsePlaybook({ file: path, text, adapters, files });
}

export function parsePlaybook(options: { file: string; text: string } & Loaded): Playbook {
  const problems = new Problems();
  const root = parseYaml(options.text, { file: options.file, expressionKeys: EXPRESSION_KEYS }, problems);
  return compile(root, options, problems, `The playbook ${options.file}`);
}

/**
 * Parses the copy of a playbook in a plan or journal. This copy has no lines, so problems are reported for the file
 * name `pinned playbook`.
 */
export function parsePlaybookDocument(document: Json, adapters: AdapterSpecs, files?: FilesAdapter): Playbook {
  return compile(fromJson(document, PINNED), { adapters, files }, new Problems(), 'The pinned playbook');
}

function compile(root: SourceNode | undefined, loaded: Loaded, problems: Problems, what: string): Playbook {
  const playbook = root === undefined ? undefined : compileRoot(root, loaded, problems);
  if (playbook === undefined || problems.count > 0) throw invalidPlaybook(problems, what);
  return playbook;
}

function invalidPlaybook(problems: Problems, what: string): KeyferryError {
  const diagnostics = problems.list();
  return new KeyferryError('playbook-invalid', summarise(what, diagnostics), { diagnostics });
}

function compileRoot(root: SourceNode, { adapters, files }: Loaded, problems: Problems): Playbook | undefined {
  const [device] = entriesOf(fieldOf(root, 'devices'));
  if (device?.value.kind === 'map' && fieldOf(root, 'playbook') === undefined) {
    problems.add(root.place, 'this is a devices file, not a playbook; pass it with --devices');
    return undefined;
  }
  const foreign = entryOf(root, 'steps') ?? entryOf(root, 'tasks');
  if (foreign !== undefined) {
    const hint = 'write the steps for every key under each, and those that run once under prepare or finally';
    problems.add(foreign.keyPlace, `a playbook has no field ${foreign.key}`, hint);
    return undefined;
  }
  checkShape(root, PLAYBOOK, {
    problems,
    elsewhere: new Set([ACTION, ARGUMENT, STEP_OR_GROUP, CONDITION, FILE_PATTERN, MANIFEST_PATH]),
  });
  if (root.kind !== 'map') return undefined;
  const roles = { devices: readRoles(fieldOf(root, 'devices'), adapters, problems), files };
  const inputs = readInputs(fieldOf(root, 'inputs'), problems);
  const steps = new Map<string, StepSymbol>();
  const drafts = BLOCKS.map((block) => draftBlock(root, block, { roles, problems, symbols: steps }));
  const symbols = { inputs, steps };
  const tools: TemplateTools = { symbols, world: createCelEnvironment(symbols), problems, view: INPUTS_ONLY };
  const over = readOver(root, roles, tools);
  const compiled = drafts.map((block) => compileBlock(block, root, tools, roles));
  const canary = readCanary(root, roles, tools);
  const policy = readPolicy(fieldOf(root, 'policy'), tools);
  checkBlocks(root, problems);
  const [prepare, each, afterEach, last] = compiled;
  if (!prepare || !each || !afterEach || !last || policy === undefined || over === undefined || canary === undefined)
    return undefined;
  const name = textOf(fieldOf(root, 'playbook')) ?? '';
  return {
    name,
    title: textOf(fieldOf(root, 'title')) ?? name,
    devices: Object.fromEntries([...roles.devices].map(([role, adapter]) => [role, adapter?.name ?? ''])),
    inputs: Object.fromEntries([...inputs].filter((entry): entry is [string, InputSpec] => entry[1] !== null)),
    over,
    prepare,
    canary,
    each,
    afterEach,
    finally: last,
    policy,
    verify: textOf(fieldOf(root, 'verify')) === 'weak' ? 'weak' : 'strong',
    exposesPlaintext:
      [...prepare, ...each, ...afterEach, ...last].some((step) => step.exposesPlaintext) ||
      canary?.exposesPlaintext === true,
    document: toJson(root),
    files,
  };
}

function compileBlock(
  drafts: readonly StepDraft[],
  root: SourceNode,
  tools: TemplateTools,
  roles: Roles,
): Step[] | undefined {
  // The condition of a group sees what its first step sees.
  const shared = new Map<SourceNode | undefined, Expression | null | undefined>();
  const steps = drafts.map((draft, index) => {
    const own = { ...tools, view: viewOf(draft, index, root) };
    if (!shared.has(draft.groupWhen)) shared.set(draft.groupWhen, compileCondition(draft.groupWhen, own));
    const [step, when] = [compileStep(draft, own, roles), shared.get(draft.groupWhen)];
    return step && when !== undefined ? { ...step, when: bothHold(when, step.when) } : undefined;
  });
  return steps.every((step) => step !== undefined) ? steps : undefined;
}

function viewOf(draft: StepDraft, index: number, root: SourceNode): View {
  const repeats = draft.block === 'each' || draft.block === 'after-each';
  const items = fieldOf(root, 'items');
  return {
    inputs: true,
    key: repeats && items === undefined,
    item: repeats && items !== undefined && (fieldOf(items, 'manifest') === undefined ? 'file' : 'row'),
    counts: false,
    steps: { block: draft.block, index },
  };
}

function readOver(root: SourceNode, roles: Roles, tools: TemplateTools): Over | null | undefined {
  const keys = entryOf(root, 'keys');
  const items = entryOf(root, 'items');
  if (keys !== undefined && items !== undefined) {
    tools.problems.add(items.keyPlace, 'a playbook repeats over keys or over items, not both');
    return undefined;
  }
  if (items !== undefined) {
    const manifest = fieldOf(items.value, 'manifest');
    const node = manifest ?? fieldOf(items.value, 'files');
    if (items.value.kind === 'map' && entriesOf(items.value).length !== 1)
      tools.problems.add(items.keyPlace, 'items needs either files or manifest');
    const files = node === undefined ? undefined : compileTemplate(node, { kind: 'string' }, tools);
    return files === undefined
      ? undefined
      : {
          kind: 'files',
          adapter: requireFiles(roles.files),
          files,
          isManifest: manifest !== undefined,
          place: items.keyPlace,
        };
  }
  if (keys === undefined) return null;
  const fromNode = fieldOf(keys.value, 'from');
  const from = textOf(fromNode);
  if (from !== undefined && fromNode !== undefined && !roles.devices.has(from)) {
    tools.problems.add(fromNode.place, `the playbook has no device ${from}`, suggestion(from, roles.devices.keys()));
  }
  const where = compileCondition(fieldOf(keys.value, 'where'), { ...tools, view: { ...INPUTS_ONLY, key: true } });
  if (from === undefined || where === undefined) return undefined;
  const objects = fieldOf(keys.value, 'objects');
  const isObjects = objects?.kind === 'scalar' && objects.value === true;
  return { kind: 'keys', from, where, ...(isObjects ? { isObjects } : {}), place: keys.keyPlace };
}

/**
 * The canary is an action that creates a key on the source device. In `each`, its output `key` takes the place of a
 * real key.
 */
function readCanary(root: SourceNode, roles: Roles, tools: TemplateTools): CanaryStep | null | undefined {
  const entry = entryOf(root, 'canary');
  if (entry === undefined) return null;
  const view: View = { ...INPUTS_ONLY, steps: { block: 'canary', index: 0 } };
  const draft: StepDraft = {
    id: generatedId('canary', 0),
    block: 'canary',
    node: entry.value,
    call: readAction(entry.value, roles, tools.problems),
  };
  if (entryOf(root, 'keys') === undefined)
    tools.problems.add(entry.keyPlace, 'a canary needs keys, because it tests the steps of each with a throw-away key');
  if (draft.call !== undefined) {
    const { spec, target, action } = draft.call;
    const place = entryOf(entry.value, 'do')?.value.place ?? entry.keyPlace;
    if (spec.effect !== 'create' || spec.outputs.key?.type !== 'key') {
      tools.problems.add(place, `${target}.${action} does not create a key`, 'use an action such as generate-key');
    }
    const from = textOf(fieldOf(fieldOf(root, 'keys'), 'from'));
    if (from !== undefined && from !== target)
      tools.problems.add(place, `the canary must be created on ${from}, where the keys come from`);
  }
  const step = compileStep(draft, { ...tools, view }, roles);
  return step && { ...step, deviceActions: roles.devices.get(step.target)?.actions };
}

function checkBlocks(root: SourceNode, problems: Problems): void {
  const over = entryOf(root, 'keys') ?? entryOf(root, 'items');
  const each = entryOf(root, 'each');
  const afterEach = entryOf(root, 'after-each');
  if (over !== undefined && each === undefined)
    problems.add(over.keyPlace, `${over.key} needs each, because without it nothing happens to them`);
  if (over === undefined && each !== undefined) problems.add(each.keyPlace, 'each needs keys or items to repeat over');
  if (each === undefined && afterEach !== undefined) problems.add(afterEach.keyPlace, 'after-each needs each');
  if (each === undefined && entryOf(root, 'prepare') === undefined)
    problems.add(root.place, 'the playbook has no steps', 'add prepare, or keys and each');
}

const DEFAULT_CONCURRENCY = 16;

/**
 * Reads the policy. `checkShape` has already checked the types of its values. Returns undefined if `stop-when` has
 * problems.
 */
function readPolicy(node: SourceNode | undefined, tools: TemplateTools): Policy | undefined {
  const stopWhen = compileCondition(fieldOf(node, 'stop-when'), {
    ...tools,
    view: { inputs: true, key: false, item: false, counts: true },
  });
  if (stopWhen === undefined) return undefined;
  const ramp = itemsOf(fieldOf(node, 'ramp')).map(readStage);
  return {
    concurrency: numberOf(fieldOf(node, 'concurrency')) ?? DEFAULT_CONCURRENCY,
    ramp: ramp.length === 0 ? [{ share: 1 }] : ramp,
    stopWhen,
  };
}

function readStage(node: SourceNode): { readonly count: number } | { readonly share: number } {
  const value = node.kind === 'scalar' ? node.value : null;
  return typeof value === 'number' ? { count: value } : { share: Number.parseInt(String(value), 10) / 100 };
}
