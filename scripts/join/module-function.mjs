/**
 * Turns a compiled module into a function that gets the modules that it imports, and returns its exports. Only the
 * statements `import` and `export` change, and every line stays in its place. This is enough because the modules of
 * keyferry import each other in no circle, and export no variable that changes.
 */
import { posix } from 'node:path';
import { initSync, parse } from 'es-module-lexer';

initSync();

/** The values of `d` with which the lexer marks an import that is no call of `import()`. */
const STATEMENT = -1;
const META = -2;

/**
 * `name` is the path of the module in dist/. Returns the text of the function, and the names of the modules for its
 * parameters. The first parameter is a `JoinedModule` (src/primitives/storage/joined/load-joined.ts).
 */
export function moduleFunction(name, source) {
  const [found, exported] = parse(source, name);
  const nameOf = (specifier) => (specifier.startsWith('.') ? posix.join(posix.dirname(name), specifier) : specifier);
  const imports = [];
  const exports = [];
  const edits = source.startsWith('#!') ? [{ start: 0, end: 2, text: '//' }] : [];
  for (const { d: kind, n: specifier, ss: start, se: end, s, e } of found) {
    if (kind === META) edits.push({ start, end, text: '$module.meta' });
    else if (kind !== STATEMENT) {
      edits.push({ start, end: start + 'import'.length, text: '$module.import' });
      if (specifier !== undefined) edits.push({ start: s, end: e, text: `'${nameOf(specifier)}'` });
    } else {
      const parameter = `$${imports.push(nameOf(specifier))}`;
      const [, keyword, clause] = /^(import|export) (?:(.+) from )?['"]/.exec(source.slice(start, end)) ?? [];
      if (keyword === 'export') exports.push(...pairsOf(clause).map(([own, as]) => `${as}: ${parameter}.${own}`));
      edits.push({ start, end, text: keyword === 'export' ? '' : declaration(clause, parameter) });
    }
  }
  for (const { n: as, ln: own, s: at } of exported.filter(({ ln }) => ln !== undefined)) {
    const start = source.lastIndexOf('\n', at) + 1;
    const line = source.slice(start, source.indexOf('\n', at));
    if (!/^export (?:const \w|class |function|async function|\{)/.test(line))
      throw new Error(`${name} cannot be joined, because it has the line: ${line}`);
    exports.push(own === as ? own : `${as}: ${own}`);
    const end = start + (line.startsWith('export {') ? line.length : 'export '.length);
    if (!edits.some((edit) => edit.start === start)) edits.push({ start, end, text: '' });
  }
  const parameters = ['$module', ...imports.map((_, index) => `$${index + 1}`)].join(', ');
  const body = edited(source, edits).replace(/^export \{\};$/m, '');
  return { imports, text: `async function (${parameters}) {\n${body}return { ${exports.join(', ')} };\n}` };
}

/** Returns the names in `{ a, b as c }`, each with the name that it gets. */
function pairsOf(clause) {
  if (!clause.startsWith('{')) throw new Error(`Name what is exported, in place of: export ${clause} from`);
  return [...clause.matchAll(/([\w$]+)(?: as ([\w$]+))?/g)].map(([, own, as = own]) => [own, as]);
}

function declaration(clause, parameter) {
  if (clause === undefined) return '';
  if (clause.startsWith('* as ')) return `const ${clause.slice('* as '.length)} = ${parameter}`;
  // Node's own modules are their own default export.
  if (!clause.startsWith('{')) return `const ${clause} = ${parameter}.default ?? ${parameter}`;
  return `const ${clause.replaceAll(' as ', ': ')} = ${parameter}`;
}

function edited(source, edits) {
  let text = '';
  let at = 0;
  for (const edit of edits.toSorted((one, other) => one.start - other.start)) {
    text += source.slice(at, edit.start) + edit.text;
    at = edit.end;
  }
  return text + source.slice(at);
}
