/**
 * Finds steps that cannot succeed with what earlier steps hand to them. It reads only the playbook. `validate` warns of
 * these contradictions, and a plan blocks the items that would meet them.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Playbook, Scope, Step, Template } from '../../playbook/model.ts';
import { KeyferryError } from '../../primitives/errors/keyferry-error.ts';
import { whyLeftOut } from './left-out-steps.ts';
import { createsTransportKey, isKeyOfItem, keyRemovals, type Origin, producerIn } from './own-keys.ts';
import { isExpressionKnown, isTemplateKnown, templateValue } from './preview-arguments.ts';

export interface Contradiction {
  /** The step that would fail. */
  readonly step: Step;
  /** Set if the first item succeeds, and only the later ones fail. */
  readonly sparesFirstItem?: true;
  /** Says what is wrong and what to do. Returns null if the values agree, or if they are not known yet. */
  problem(scope: Scope): string | null;
}

const stepsOf = (all: Playbook): readonly Step[] => [...all.prepare, ...all.each, ...all.afterEach, ...all.finally];

export function contradictionsIn(playbook: Playbook): readonly Contradiction[] {
  const rules = [wrongArtifacts, otherMechanisms, wrongHalf, otherWrappingKey, otherPayload, deletedKeys];
  return stepsOf(playbook).flatMap((step) => rules.flatMap((rule) => rule(step, playbook)));
}

/** Returns null if the step is left out, or if the contradiction does not arise with these values. */
export function problemOf(contradiction: Contradiction, playbook: Playbook, scope: Scope): string | null {
  const { step } = contradiction;
  try {
    const problem = whyLeftOut(step, playbook, scope) === null ? contradiction.problem(scope) : null;
    return problem && `step ${step.id} (${step.target}.${step.action}) ${problem}`;
  } catch (error) {
    // The preview of the step reports an expression that fails.
    if (error instanceof KeyferryError) return null;
    throw error;
  }
}

const always = (step: Step, problem: string): readonly Contradiction[] => [{ step, problem: () => problem }];

const nameOf = ({ step, output }: Origin): string => `steps.${step.id}.${output}`;

/** Returns the step that has wrapped the key which this step takes. */
const wrapperOf = ({ with: args }: Step, playbook: Playbook): Step | undefined =>
  producerIn(args['wrapped-key'] ?? args['wrapped-keys'] ?? args['wrapped-versions'], playbook)?.step;

/** All adapters use these names for the arguments and outputs with each kind of artifact. */
const ARTIFACTS = [
  { noun: 'a wrapped key', argument: 'wrapped-key', outputs: ['wrapped'] },
  { noun: 'a public key', argument: 'public-key', outputs: ['pem', 'public_key'] },
  { noun: 'import parameters', argument: 'parameters', outputs: ['parameters'] },
];

function wrongArtifacts(step: Step, playbook: Playbook): readonly Contradiction[] {
  return ARTIFACTS.flatMap((needed) => {
    const origin = producerIn(step.with[needed.argument], playbook);
    if (origin === undefined) return [];
    const { role } = origin.step.spec;
    const output = role?.kind === 'wrap' && role.wrapped === origin.output ? 'wrapped' : origin.output;
    const given = ARTIFACTS.find(({ outputs }) => outputs.includes(output));
    if (given === undefined || given === needed) return [];
    return always(step, `needs ${needed.noun}, but ${nameOf(origin)} has ${given.noun}; correct ${needed.argument}`);
  });
}

function otherMechanisms(step: Step, playbook: Playbook): readonly Contradiction[] {
  const wrapper = wrapperOf(step, playbook);
  // A step that wraps the key again names the mechanism of its own result.
  if (wrapper === undefined || 'wrapping-key' in step.spec.input.fields) return [];
  const expecting = producerIn(step.with.parameters, playbook)?.step ?? step;
  const [used, expected] = [wrapper.with.mechanism, expecting.with.mechanism];
  if (used === undefined || expected === undefined || isSameText(used, expected)) return [];

  const problem = (scope: Scope): string | null => {
    if (!isTemplateKnown(used, scope) || !isTemplateKnown(expected, scope)) return null;
    const [one, other] = [templateValue(used, scope), templateValue(expected, scope)];
    if (one === other) return null;
    return `gets a key that step ${wrapper.id} wraps with ${one}, but step ${expecting.id} names ${other}; give both steps the same mechanism`;
  };
  return [{ step, problem }];
}

const isSameText = (one: Template, other: Template): boolean =>
  one.kind === 'expression' && other.kind === 'expression'
    ? one.expression.source === other.expression.source
    : isDeepStrictEqual(one, other);

const HALVES = [
  { argument: 'wrapping-key', wrong: 'private_key', right: 'public' },
  { argument: 'unwrapping-key', wrong: 'public_key', right: 'private' },
];

function wrongHalf(step: Step, playbook: Playbook): readonly Contradiction[] {
  return HALVES.flatMap(({ argument, wrong, right }) => {
    const origin = producerIn(step.with[argument], playbook);
    // Some devices keep a pair as one object, which both outputs name.
    if (origin?.output !== wrong || keyRemovals(origin.step).length < 2) return [];
    return always(step, `has ${nameOf(origin)} as its ${argument}; use the ${right} key of that pair`);
  });
}

/**
 * Follows a wrapping key back through the export and import of its public key. Returns the step that has generated it,
 * `key` for the key of the item, or undefined if the playbook does not show where it comes from.
 */
function generatorOf(template: Template | undefined, playbook: Playbook): Step | 'key' | undefined {
  if (isKeyOfItem(template)) return 'key';
  const origin = producerIn(template, playbook);
  if (origin === undefined) return undefined;
  const { step, output } = origin;
  const { effect, outputs, role } = step.spec;
  if (outputs[output]?.lifetime === 'once') return step;
  if (effect === 'create' && role === undefined && 'private_key' in outputs) return step;
  if (effect === 'create') return generatorOf(step.with['public-key'], playbook);
  return output === 'pem' ? generatorOf(step.with.key, playbook) : undefined;
}

function otherWrappingKey(step: Step, playbook: Playbook): readonly Contradiction[] {
  const wrapper = wrapperOf(step, playbook);
  if (wrapper === undefined) return [];
  const used = generatorOf(wrapper.with['wrapping-key'] ?? wrapper.with['public-key'], playbook);
  const expected = generatorOf(step.with.parameters ?? step.with['unwrapping-key'], playbook);
  if (used === undefined || expected === undefined || used === expected) return [];
  const [one, other] = [used, expected].map((key) => (key === 'key' ? 'the source key' : `the key of step ${key.id}`));
  return always(step, `unwraps with ${other}, but step ${wrapper.id} wraps under ${one}; use one pair in both steps`);
}

function otherPayload(step: Step, playbook: Playbook): readonly Contradiction[] {
  const wrapper = wrapperOf(step, playbook);
  const payload = producerIn(wrapper?.with.key, playbook);
  if (payload === undefined || !isKeyOfItem(step.with.like) || !createsTransportKey(payload.step, playbook)) return [];
  return always(
    step,
    `expects the source key, but step ${wrapper?.id} wraps the wrapping key ${nameOf(payload)}; give that step "\${{ key }}" as its key`,
  );
}

const isForItems = ({ block }: Step): boolean => block === 'each' || block === 'after-each';

function deletedKeys(step: Step, playbook: Playbook): readonly Contradiction[] {
  if (step.spec.effect === 'destroy') return [];
  const steps = stepsOf(playbook);
  // The argument `like` only describes a key, which need not exist any more.
  const { like: _like, ...args } = step.with;
  const used = Object.values(args).flatMap((template) => producerIn(template, playbook) ?? []);

  return steps.flatMap((deletion) => {
    const { spec, when } = deletion;
    const key = spec.establishes === 'destroyed' && producerIn(deletion.with.key ?? deletion.with.object, playbook);
    if (!key || !used.some((each) => nameOf(each) === nameOf(key))) return [];
    const ifDeleted = (text: string) => (scope: Scope) =>
      when === null || (isExpressionKnown(when, scope) && when.evaluate(scope) === true)
        ? `needs ${nameOf(key)}, but step ${deletion.id} ${text}`
        : null;
    if (steps.indexOf(deletion) < steps.indexOf(step))
      return { step, problem: ifDeleted('has deleted that key; delete it after its last use') };
    if (!isForItems(step) || !isForItems(deletion) || key.step.block !== 'prepare') return [];
    const problem = ifDeleted('deletes that key after the first item; move the deletion to finally');
    return { step, sparesFirstItem: true, problem };
  });
}
