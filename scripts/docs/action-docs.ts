/**
 * docs/reference/actions: the actions of each adapter, from their declarations. README.md has the index and the
 * values that several actions take.
 */

import { files } from '../../src/adapters/files/adapter.ts';
import { type ActionSpec, FACTS } from '../../src/device/action-spec.ts';
import type { Adapter } from '../../src/device/adapter.ts';
import { BUILT_IN_ROLES, builtInSpecs } from '../../src/device/built-in/built-ins.ts';
import type { Field, Shape } from '../../src/primitives/schema/shape.ts';
import type { GeneratedFile } from './error-docs.ts';
import { withGeneratedParts } from './generated-parts.ts';
import { cell, nameShape, type Sections, sentence, shapeTable } from './shape-table.ts';

interface Group {
  /** The adapter, and the name of the page. */
  readonly name: string;
  readonly summary: string;
  /** By the name in the headings. */
  readonly actions: ReadonlyMap<string, ActionSpec>;
}

export function generateActionDocs(adapters: Readonly<Record<string, Adapter>>): readonly GeneratedFile[] {
  const groups = [builtIns(), ...Object.values(adapters).map(groupOf)];
  const homes = new Map<ActionSpec, string>();
  for (const { name, actions } of groups)
    for (const spec of actions.values()) if (!homes.has(spec)) homes.set(spec, name);
  const values = sharedValues([...homes.keys()]);
  const sections = new Map<Shape, string>(
    values.flatMap(({ name, shapes }) => shapes.map((shape) => [shape, `[${name}](README.md#${name})`] as const)),
  );
  const pages = groups.flatMap((group, at) => {
    const own = [...group.actions].filter(([, spec]) => homes.get(spec) === group.name);
    return own.length === 0 ? [] : [page({ ...group, summary: summaryOf(group, groups.slice(0, at)) }, own, sections)];
  });
  const index = groups.map((group, at) => `| ${group.name} | ${links(group, groups.slice(0, at), homes)} |`);
  const readme = withGeneratedParts('docs/reference/actions/README.md', {
    index: ['| adapter | actions |', '|---|---|', ...index].join('\n'),
    values: values.map(({ text }) => text).join('\n\n'),
  });
  return [readme, ...pages];
}

function builtIns(): Group {
  const actions = BUILT_IN_ROLES.flatMap((role) =>
    Object.values<{ spec?: ActionSpec } & ActionSpec>(builtInSpecs(role, files)).map(
      (spec) => [`${role}.${spec.name}`, spec] as const,
    ),
  );
  return { name: 'built-in', summary: 'These actions need no device in the playbook', actions: new Map(actions) };
}

function summaryOf(group: Group, earlier: readonly Group[]): string {
  const base = baseOf(group, earlier);
  const summary = `${sentence(group.summary)}.`;
  return base === undefined ? summary : `${summary} It also has all [actions of ${base.name}](${base.name}.md).`;
}

const groupOf = ({ name, summary, actions }: Adapter): Group => ({
  name,
  summary,
  actions: new Map(Object.entries(actions)),
});

/** An adapter that has every action of an earlier one refers to it. */
function baseOf(group: Group, earlier: readonly Group[]): Group | undefined {
  const specs = new Set(group.actions.values());
  return earlier.find(({ actions }) => [...actions.values()].every((spec) => specs.has(spec)));
}

function links(group: Group, earlier: readonly Group[], homes: ReadonlyMap<ActionSpec, string>): string {
  const base = baseOf(group, earlier);
  const inherited = new Set(base?.actions.values());
  const own = [...group.actions].filter(([, spec]) => !inherited.has(spec));
  const linked = own.map(([name, spec]) => `[${name}](${homes.get(spec)}.md#${name.replaceAll('.', '')})`).join(', ');
  if (base === undefined) return linked;
  return `all actions of [${base.name}](${base.name}.md)${own.length === 0 ? '' : `, and ${linked}`}`;
}

function page(group: Group, actions: readonly (readonly [string, ActionSpec])[], sections: Sections): GeneratedFile {
  const title = group.name === 'built-in' ? 'Built-in actions' : `Actions of ${group.name}`;
  const common = commonArguments(actions.map(([, spec]) => spec));
  const text = [
    `# ${title}`,
    '<!-- Generated from the declarations of the actions by: npm run generate -->',
    `${group.summary} [All actions](README.md#how-to-read-the-pages) explains the words on this page.`,
    ...(common.size === 0 ? [] : [commonText(common, sections)]),
    ...actions.map(([name, spec]) => actionText(name, spec, common, sections)),
  ];
  return { path: `docs/reference/actions/${group.name}.md`, text: `${text.join('\n\n')}\n` };
}

type Common = ReadonlyMap<string, readonly [name: string, field: Field]>;

/** Shorter rows are repeated, so that readers need not look for them. */
const LONG_DESCRIPTION = 40;

const formOf = (name: string, field: Field): string => `${name} ${JSON.stringify(field)}`;

/** Optional arguments that several actions of a page take with the same meaning. The first meaning of a name counts. */
function commonArguments(actions: readonly ActionSpec[]): Common {
  const uses = new Map<string, { readonly name: string; readonly field: Field; count: number }>();
  for (const [name, field] of actions.flatMap(({ input }) => Object.entries(input.fields))) {
    if (field.required === true || (field.shape.description ?? '').length < LONG_DESCRIPTION) continue;
    const use = uses.get(formOf(name, field)) ?? { name, field, count: 0 };
    uses.set(formOf(name, field), use);
    use.count += 1;
  }
  const names = new Set<string>();
  const repeated = [...uses].filter(([, { name, count }]) => count > 1 && !names.has(name) && names.add(name));
  return new Map(repeated.map(([form, { name, field }]) => [form, [name, field]]));
}

function commonText(common: Common, sections: Sections): string {
  const table = shapeTable({ kind: 'object', fields: Object.fromEntries(common.values()) }, sections, 'argument');
  return `## Common arguments\n\nSeveral actions take these arguments, and name them below their own:\n\n${table}`;
}

function actionText(name: string, action: ActionSpec, common: Common, sections: Sections): string {
  const inputs = Object.entries(action.input.fields);
  const own = inputs.filter(([argument, field]) => !common.has(formOf(argument, field)));
  const others = inputs.filter(([argument, field]) => common.has(formOf(argument, field)));
  return [
    `## ${name}`,
    `${sentence(action.summary)}. ${factsOf(action).join(' ')}`,
    ...(own.length === 0
      ? []
      : [shapeTable({ kind: 'object', fields: Object.fromEntries(own) }, sections, 'argument')]),
    ...(others.length === 0
      ? []
      : [`[Common arguments](#common-arguments): ${others.map(([argument]) => `\`${argument}\``).join(', ')}`]),
    ...outputText(action.outputs),
  ].join('\n\n');
}

const factsOf = (action: ActionSpec): string[] =>
  [
    `Effect: ${action.effect}.`,
    action.establishes === undefined
      ? ''
      : `Tells the [ledger](../../start/how-it-works.md#the-state-directory): ${FACTS[action.establishes]}.`,
    action.role?.kind === 'check' ? 'Check.' : '',
    action.exposes === undefined ? '' : `**Exposes keys${action.isForPeople === true ? ' to people' : ''}.**`,
    action.pointOfNoReturn === true ? '**Cannot be undone.**' : '',
    (action.undo ?? []).length === 0 ? '' : 'Undone if the key fails.',
    action.isFinal === true ? 'Only in `after-each`.' : '',
  ].filter((text) => text !== '');

function outputText(outputs: ActionSpec['outputs']): string[] {
  const all = Object.entries(outputs);
  const attributes = all.filter(([name, { description }]) => description === `Attribute ${name.replaceAll('_', '-')}`);
  const names = attributes.map(([name]) => `\`${name}\``).join(', ');
  const lines = [
    ...all
      .filter((output) => !attributes.includes(output))
      .map(([name, { type, description }]) => `- \`${name}\` (${type}): ${cell(description)}`),
    ...(attributes.length === 0 ? [] : [`- the attributes (bool): ${names}`]),
  ];
  return lines.length === 0 ? [] : [`Outputs:\n${lines.join('\n')}`];
}

interface SharedValue {
  readonly name: string;
  readonly shapes: readonly Shape[];
  /** All values. */
  readonly words: string;
  /** The section that describes them. */
  readonly text: string;
}

/** Values with so many characters are described once if several actions take them. */
const LONG = 110;

function sharedValues(actions: readonly ActionSpec[]): SharedValue[] {
  const uses = new Map<string, { readonly name: string; readonly shapes: Shape[] }>();
  for (const { input } of actions) {
    for (const [name, { shape }] of Object.entries(input.fields)) {
      const form = JSON.stringify(shape, (field, value) => (field === 'description' ? undefined : value));
      const use = uses.get(form) ?? { name, shapes: [] };
      uses.set(form, use);
      use.shapes.push(shape);
    }
  }
  const values: SharedValue[] = [];
  for (const { name, shapes } of uses.values()) {
    const [shape, ...others] = shapes;
    const words = shape === undefined ? '' : nameShape(shape);
    if (others.length === 0 || words.length <= LONG) continue;
    const title = TITLES[name] ?? name;
    const known = values.find((other) => words.startsWith(`${other.words}, `));
    const text =
      known === undefined
        ? words
        : `the values of [${known.name}](#${known.name})${words.slice(known.words.length).replace(', ', ' and ')}`;
    values.push({ name: title, shapes, words, text: `### ${title}\n\n${cell(sentence(text))}.` });
  }
  return values;
}

/** Arguments whose own name would not say as a heading what the values are. */
const TITLES: Readonly<Record<string, string>> = { name: 'attribute-names' };
