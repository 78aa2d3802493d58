/** Reads and checks the fleet file. It opens no other file, because those of a migration exist only at its site. */
import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { dirname, join, normalize, resolve } from 'node:path';
import { isAlias, isMap, isNode, isScalar, LineCounter, parseDocument } from 'yaml';
import { FleetError, messageOf } from './fleet-error.ts';
import type { Job } from './protocol.ts';

/** Paths are absolute. */
export interface Entry {
  readonly job: Job;
  readonly file: string;
  readonly devices: string;
  readonly home: string;
}

export interface Fleet {
  readonly path: string;
  readonly name: string;
  readonly sites: readonly string[];
  readonly entries: readonly Entry[];
}

/** The same form as the name in a `migration.yaml`. */
const NAME = /^[a-z][a-z0-9]*([-_][a-z0-9]+)*$/;
const MAX_NAME_LENGTH = 64;
const MAX_BYTES = 4_000_000;
const MAX_PROBLEMS = 20;

export function readFleet(path: string): Fleet {
  const yaml = new CheckedYaml(path);
  const top = yaml.fields(yaml.root, 'the file', ['keyferry', 'fleet', 'sites', 'migrations'], ['heartbeat-seconds']);
  yaml.value(top.get('keyferry'), 'keyferry must be the number 1', (value) => value === 1);
  const fleet = yaml.name(top.get('fleet'));
  const heartbeatSeconds = yaml.value(
    top.get('heartbeat-seconds'),
    'heartbeat-seconds must be a whole number from 3 to 3600',
    (value): value is number => Number.isInteger(value) && Number(value) >= 3 && Number(value) <= 3600,
  );
  const homes = new Map(
    yaml
      .named(top.get('sites'), 'sites')
      .map(([site, node]) => [site, yaml.path(yaml.fields(node, `the site ${site}`, ['home']).get('home'))]),
  );
  const absolute = (name: string): string => resolve(dirname(path), name);
  const owners = new Map<string, string>();
  const entries = yaml.named(top.get('migrations'), 'migrations').map(([name, node]): Entry => {
    const fields = yaml.fields(node, `the migration ${name}`, ['site', 'file'], ['devices', 'retire']);
    const site = yaml.name(fields.get('site'));
    if (site !== '' && homes.size > 0 && !homes.has(site))
      yaml.report(fields.get('site'), `there is no site ${site}; the sites are ${[...homes.keys()].join(', ')}`);
    const file = yaml.path(fields.get('file'));
    const owner = owners.get(`${site} ${absolute(file)}`);
    if (owner !== undefined && file !== '')
      yaml.report(fields.get('file'), `${owner} has this file too; list each migration once`);
    owners.set(`${site} ${absolute(file)}`, name);
    const devices = yaml.path(fields.get('devices')) || join(dirname(file), 'devices.yaml');
    const home = homes.get(site) ?? '';
    const shouldRetire =
      yaml.value(fields.get('retire'), 'retire must be true or false', (value) => typeof value === 'boolean') ?? true;
    // The paths count as they are written, because each computer can keep the fleet file in another folder.
    const pinned = JSON.stringify([site, file, devices, home, shouldRetire]);
    const entry = createHash('sha256').update(pinned).digest('hex').slice(0, 32);
    const job = { fleet, site, name, entry, shouldRetire, heartbeatTimeoutMs: 1000 * (heartbeatSeconds ?? 60) };
    return { job, file: absolute(file), devices: absolute(devices), home: absolute(home) };
  });
  yaml.throwProblems();
  return { path, name: fleet, sites: [...homes.keys()], entries };
}

/** Collects all problems with their places. A missing node is no new problem: `fields` has reported it. */
class CheckedYaml {
  readonly #path: string;
  readonly #lines = new LineCounter();
  readonly #problems: { readonly offset: number; readonly text: string }[] = [];
  readonly #document;
  readonly root: unknown;

  constructor(path: string) {
    this.#path = path;
    const options = { lineCounter: this.#lines, prettyErrors: false, uniqueKeys: false };
    const source = readText(path);
    this.#document = parseDocument(source, options);
    this.root = this.#document.contents;
    // Later errors of the parser mostly follow from the first.
    const [error] = [...this.#document.errors, ...this.#document.warnings];
    if (error === undefined) return;
    const why = error.code === 'MULTIPLE_DOCS' ? 'a second document begins here' : error.message;
    this.#problems.push({ offset: error.pos[0], text: `this is not valid YAML: ${why}` });
    // Nobody can see this character, which comes along with text from web pages and word processors.
    const offset = source.indexOf('\u00A0');
    if (offset !== -1) this.#problems.push({ offset, text: 'this is a no-break space; type a plain space' });
    this.throwProblems();
  }

  report(node: unknown, text: string): void {
    this.#problems.push({ offset: (isNode(node) && node.range?.[0]) || 0, text });
  }

  value<Value>(node: unknown, problem: string, isValid: (value: unknown) => value is Value): Value | undefined {
    if (node === undefined) return undefined;
    const scalar = this.#resolved(node);
    if (isScalar(scalar) && isValid(scalar.value)) return scalar.value;
    this.report(node, problem);
    return undefined;
  }

  name(node: unknown): string {
    const problem = `a name has up to ${MAX_NAME_LENGTH} small letters, digits and hyphens, and begins with a letter`;
    const isName = (value: unknown): value is string =>
      typeof value === 'string' && value.length <= MAX_NAME_LENGTH && NAME.test(value);
    return this.value(node, problem, isName) ?? '';
  }

  path(node: unknown): string {
    const isPath = (value: unknown): value is string => typeof value === 'string' && /^[^~\\][^\\]*$/.test(value);
    const path = this.value(node, 'a path is expected here, without ~ and with / between its folders', isPath);
    return path === undefined ? '' : normalize(path).replace(/(?<=.)\/$/, '');
  }

  /** Reads a map whose keys are names that the author has chosen. */
  named(node: unknown, what: string): readonly (readonly [string, unknown])[] {
    const pairs = this.#pairs(node, what);
    if (pairs?.length === 0) this.report(node, `${what} is empty`);
    return (pairs ?? []).map(({ key, value }) => [this.name(key), value]);
  }

  fields(node: unknown, what: string, required: readonly string[], optional: readonly string[] = []) {
    const pairs = this.#pairs(node, what);
    const known = [...required, ...optional];
    const fields = new Map<string, unknown>();
    for (const { key, value } of pairs ?? [])
      if (known.includes(String(key))) fields.set(String(key), value);
      else this.report(key, `${what} cannot have ${JSON.stringify(String(key))}; its fields are ${known.join(', ')}`);
    const missing = required.filter((name) => !fields.has(name));
    if (pairs !== undefined && missing.length > 0) this.report(node, `${what} needs ${missing.join(', ')}`);
    return fields;
  }

  throwProblems(): void {
    if (this.#problems.length === 0) return;
    const lines = this.#problems
      .toSorted((one, other) => one.offset - other.offset)
      .slice(0, MAX_PROBLEMS)
      .map(({ offset, text }) => {
        const { line, col } = this.#lines.linePos(offset);
        return `  ${this.#path}:${line}:${col}: ${text}`;
      });
    const head = `The fleet file has mistakes; nothing was changed.`;
    throw new FleetError([head, ...lines].join('\n'), 'Correct the file, then repeat the command.');
  }

  #resolved(node: unknown): unknown {
    return isAlias(node) ? node.resolve(this.#document) : node;
  }

  #pairs(node: unknown, what: string) {
    if (node === undefined) return undefined;
    const map = this.#resolved(node);
    if (!isMap(map)) {
      this.report(node, `${what} must be a map, with lines of the form "name: value"`);
      return undefined;
    }
    const seen = new Set<string>();
    for (const { key } of map.items) {
      if (seen.has(String(key))) this.report(key, `${what} has ${String(key)} twice`);
      seen.add(String(key));
    }
    return map.items;
  }
}

/** Windows programs save UTF-16 with a byte order mark. Other encodings cannot be recognised, so they are refused. */
function readText(path: string): string {
  const refuse = (why: string, hint: string): FleetError =>
    new FleetError(`The fleet file ${path} ${why}; nothing was changed.`, hint);
  let bytes: Buffer;
  try {
    const stats = statSync(path);
    if (!stats.isFile() || stats.size > MAX_BYTES) throw new Error(`it is no file of at most ${MAX_BYTES} bytes`);
    bytes = readFileSync(path);
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
    const why = isMissing ? 'does not exist' : `cannot be read (${messageOf(error)})`;
    throw refuse(why, 'Go to its folder, or name it with --fleet FILE.');
  }
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[bytes.toString('hex', 0, 2)] ?? 'utf-8';
  const text = new TextDecoder(encoding).decode(bytes).replace(/\r\n?/g, '\n');
  const bad = text.split('\n').findIndex((line) => line.includes('\0') || line.includes('\uFFFD'));
  if (bad !== -1) throw refuse(`is not UTF-8 in line ${bad + 1}`, 'Save it as UTF-8.');
  return text;
}
