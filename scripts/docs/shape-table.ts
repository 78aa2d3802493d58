/** A shape as the rows of a Markdown table: one row for each field, nested ones by their dotted path. */
import { describeShape } from '../../src/primitives/schema/describe-shape.ts';
import type { Field, ObjectShape, Shape } from '../../src/primitives/schema/shape.ts';

/** Shapes that have a section of their own: rows link to it instead of repeating it. */
export type Sections = ReadonlyMap<Shape, string>;

export function shapeTable(shape: ObjectShape, sections: Sections = new Map(), heading = 'name'): string {
  const rows = mergeEqualRows(fieldRows(shape, '', sections));
  return [`| ${heading} | value | |`, '|---|---|---|', ...rows].join('\n');
}

/** Neighbours that differ only in their names share one row. */
function mergeEqualRows(rows: readonly string[]): readonly string[] {
  const groups: { names: string[]; rest: string }[] = [];
  for (const row of rows) {
    const [, name = '', rest = ''] = /^\| (`[^`]*`) (.*)$/.exec(row) ?? [];
    const last = groups.at(-1);
    if (last?.rest === rest) last.names.push(name);
    else groups.push({ names: [name], rest });
  }
  return groups.map(({ names, rest }) => `| ${names.join(', ')} ${rest}`);
}

function fieldRows(shape: ObjectShape, prefix: string, sections: Sections): string[] {
  return Object.entries(shape.fields).flatMap(([name, field]) => fieldRow(`${prefix}${name}`, field, sections));
}

function fieldRow(path: string, field: Field, sections: Sections): string[] {
  const { shape } = field;
  const words = [presence(field), sentence(shape.description ?? '')].filter((text) => text !== '').join(' ');
  const row = `| \`${path}\` | ${cell(nameShape(shape, sections))} | ${cell(words)} |`;
  return [row, ...nested(path, shape, sections)];
}

function presence(field: Field): string {
  if (field.required === true) return '**Required.**';
  if (field.default === undefined) return '';
  return field.default === '' ? 'Default: empty.' : `Default: \`${field.default}\`.`;
}

export function nameShape(shape: Shape, sections: Sections = new Map()): string {
  const section = sections.get(shape);
  if (section !== undefined) return section;
  if (shape.kind === 'list') return `a list of: ${nameShape(shape.of, sections)}`;
  if (shape.kind === 'map') return `a map: name to ${nameShape(shape.of, sections)}`;
  if (shape.kind === 'object' && isPlain(shape)) return plainMap(shape);
  return shape.kind === 'duration' ? 'a duration' : describeShape(shape);
}

function nested(path: string, shape: Shape, sections: Sections): string[] {
  if (sections.has(shape)) return [];
  if (shape.kind === 'object') return isPlain(shape) ? [] : fieldRows(shape, `${path}.`, sections);
  if (shape.kind === 'list') return nested(`${path}[]`, shape.of, sections);
  return shape.kind === 'map' ? nested(`${path}.NAME`, shape.of, sections) : [];
}

/** True for objects whose fields need no rows of their own: the names of the fields say everything. */
const isPlain = ({ fields }: ObjectShape): boolean =>
  Object.values(fields).every(
    ({ shape: { kind, description }, default: usual }) =>
      usual === undefined && (kind === 'opaque' || (kind !== 'enum' && description === undefined)),
  );

function plainMap({ fields }: ObjectShape): string {
  const names = Object.keys(fields).map((name) => `\`${name}\``);
  const areFlags = Object.values(fields).every(({ shape }) => shape.kind === 'boolean');
  return `a map with ${names.join(', ')}${areFlags ? ', each true or false' : ''}`;
}

/**
 * Declarations begin with a small letter or a capital one. In a table, they all begin with a capital one, except for a
 * value with its meaning, such as `false: …`.
 */
export const sentence = (text: string): string =>
  /^[\w-]+:/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1);

/** Inside a table a bar ends the cell, and an angle bracket would begin a tag. */
export const cell = (text: string): string => text.replaceAll('|', '\\|').replaceAll('<', '&lt;');
