/**
 * The rules of the architecture, checked on a map of files (path → text): which layer may import which, where code
 * belongs, and how large a file may be. Each finding contains the reason for the rule. The functions read no files, so
 * tests can also pass wrong sources.
 */
import { posix } from 'node:path';
import { type ScannedSource, scanSource } from './source-scan.ts';

export interface Finding {
  readonly file: string;
  readonly line: number;
  readonly rule: string;
  readonly message: string;
}

/** Paths are relative to the repository, with forward slashes: `src/cli/commands/run.ts`. */
export type SourceFiles = ReadonlyMap<string, string>;

interface Layer {
  readonly may: readonly string[];
  readonly reason: string;
}

const BASE = ['answers', 'order', 'keys', 'schema', 'storage', 'encoding', 'lists', 'v8', 'errors'];

const BELOW_OPERATIONS = [
  ...[
    'workflows',
    'report',
    'status',
    'plan',
    'plans',
    'gate',
    'ledger',
    'journal',
    'journal-port',
    'playbook',
    'approvals',
  ],
  ...['adapter-registry', 'adapter-port', 'proof', 'built-in', 'hosting', ...BASE],
];

/** The layers that read what plans, runs and checks have recorded. */
const RECORDED = [
  'approvals',
  'plan',
  'gate',
  'ledger',
  'plans',
  'playbook',
  'journal',
  'journal-port',
  'adapter-port',
  ...BASE,
];

/** What devices and their simulators handle beside keys. Those above get it through the port. */
const DEVICE_DATA = ['certificates', 'encrypted-data'];

/** The folders of src, from the top to the bottom. Each imports only those below it. */
export const FOLDERS = [
  ...['cli', 'library', 'testing', 'operations', 'workflows', 'plan', 'gate', 'records', 'playbook'],
  ...['simulators', 'adapters', 'device', 'primitives'],
];

/** Folders inside a folder that are layers of their own. */
const ROOMS: Readonly<Record<string, string>> = {
  'src/playbook/answers/': 'answers',
  'src/device/names/': 'adapter-port',
  'src/device/properties/': 'adapter-port',
  'src/device/services/': 'adapter-port',
  'src/device/kit/': 'kit',
  'src/device/store/': 'store',
  'src/device/built-in/': 'built-in',
  'src/adapters/files/': 'files',
  'src/device/hosting/': 'hosting',
  'src/adapters/pkcs11/': 'pkcs11',
  'src/primitives/formats/certificates/': 'certificates',
  'src/primitives/formats/encrypted-data/': 'encrypted-data',
  'src/primitives/formats/cloud-packages/': 'cloud-packages',
  'src/operations/migration/': 'migration',
  'src/operations/report/': 'report',
  'src/operations/rehearsal/': 'rehearsal',
  'src/operations/status/': 'status',
  'src/plan/runbook/': 'runbook',
  'src/records/ledger/': 'ledger',
  'src/records/identity/': 'ledger',
  'src/records/decisions/': 'ledger',
  'src/records/order/': 'order',
  'src/records/approvals/': 'approvals',
  'src/records/journal/': 'journal',
  'src/records/plans/': 'plans',
  'src/records/upgrade/unworked-items.ts': 'journal',
  // These are readers themselves, for files that only earlier releases have written.
  'src/records/upgrade/answers/': 'ledger',
  'src/records/upgrade/': 'upgrade',
  'src/device/proof/': 'proof',
  'src/primitives/keys/': 'keys',
  'src/primitives/storage/': 'storage',
  'src/primitives/schema/': 'schema',
  'src/primitives/encoding/': 'encoding',
  'src/primitives/errors/': 'errors',
};
const ROOM_LAYERS = ['kit', 'hosting'];

/** The adapters of devices behind PKCS#11: they alone build on what such devices share. */
const PKCS11_ADAPTERS = ['src/adapters/luna-classic', 'src/adapters/cloudhsm'];

/** These adapters are written like those from outside. */
const ENTRY_ADAPTERS = ['src/adapters/vault'];
/** They share these files with AWS KMS and the engine. An adapter works without them, so they are not yet a promise. */
const BESIDE_ENTRY = ['src/device/kit/proxy.ts', 'src/device/quota-waits.ts'];

/** A layer may always import itself. `adapter` means the own folder of one device. */
const LAYERS: Readonly<Record<string, Layer>> = {
  main: {
    may: ['cli', 'operations', ...BASE],
    reason: 'main hands the process (argv, environment, streams) to the commands and does no work of its own',
  },
  cli: {
    may: ['migration', 'testing', 'rehearsal', 'operations', 'simulators', 'runbook', ...BELOW_OPERATIONS],
    reason: 'commands see devices through the adapter port and the registry, so that a new adapter changes no command',
  },
  migration: {
    may: ['operations', ...BELOW_OPERATIONS],
    reason: 'a migration is a loop over surveys, runs and checks, for the command line and the library alike',
  },
  library: {
    may: ['migration', 'operations', ...BELOW_OPERATIONS],
    reason: 'the library prints nothing and owns no process, so it may not know the command line',
  },
  testing: {
    may: ['playbook', 'adapter-port', 'encrypted-data', ...BASE],
    reason: 'the conformance suite must fit adapters that it has never seen, so it knows devices by the port alone',
  },
  rehearsal: {
    may: ['operations', 'simulators', 'encrypted-data', ...BELOW_OPERATIONS],
    reason: 'a rehearsal is built and tried without a terminal, and only returns what it has found',
  },
  operations: {
    may: ['kit', ...BELOW_OPERATIONS],
    reason: 'devices are opened and runs are started for any caller, so nothing here knows the command line',
  },
  approvals: {
    may: ['journal-port', 'plans', 'playbook', ...BASE],
    reason: 'who agreed is settled without a run or a device, so that others can check it too',
  },
  workflows: {
    may: [
      'built-in',
      'proof',
      'approvals',
      'plan',
      'gate',
      'ledger',
      'plans',
      'playbook',
      'journal-port',
      'adapter-port',
      ...BASE,
    ],
    reason: 'the engine knows devices and the journal as ports only, so that it runs over fakes and over other stores',
  },
  plan: {
    may: [
      'built-in',
      'proof',
      'gate',
      'ledger',
      'upgrade',
      'plans',
      'journal-port',
      'playbook',
      'adapter-port',
      ...BASE,
    ],
    reason: 'a plan is data made from reads; it must not know how it will be run or stored in a journal',
  },
  gate: {
    may: ['ledger', 'encrypted-data', 'built-in', 'proof', 'plans', 'journal-port', 'adapter-port', ...BASE],
    reason: 'the gate judges by the ledger and the devices, so that plans, runs and checks get the same answer',
  },
  ledger: {
    may: ['built-in', 'proof', 'upgrade', 'plans', 'journal-port', 'adapter-port', ...BASE],
    reason: 'plans, runs and reports all ask the ledger, so it may know none of them',
  },
  upgrade: {
    may: ['journal-port', 'plans', 'adapter-port', ...BASE],
    reason: 'it converts what a reader has verified, and only readers call it',
  },
  plans: {
    may: ['built-in', 'playbook', 'adapter-port', ...BASE],
    reason: 'the journal and the report read it too, so it may not pull in the planner',
  },
  playbook: {
    may: ['built-in', 'kit', 'adapter-port', ...BASE],
    reason: 'a playbook is checked before any device is open, from declarations alone',
  },
  answers: {
    may: ['adapter-port', ...BASE],
    reason: 'playbooks, plans and the ledger all read what people have answered, so this may know none of them',
  },
  report: {
    may: ['status', ...RECORDED],
    reason: 'a report is made from what was recorded, never from a live engine or device',
  },
  status: {
    may: RECORDED,
    reason: 'every screen and page asks where a migration stands, so the answer may know none of them',
  },
  simulators: {
    may: ['adapter', 'adapter-entry', 'pkcs11', ...ROOM_LAYERS, 'adapter-port', ...DEVICE_DATA, ...BASE],
    reason:
      'a simulator speaks the codecs and constants of the real device, and knows nothing of the engine that drives it',
  },
  runbook: {
    may: ['built-in', 'plan', 'plans', 'playbook', 'adapter-port', ...BASE],
    reason:
      'a runbook is text made from a plan: what people type into a tool is data of the adapters, and no device is open',
  },
  'journal-port': {
    may: ['plans', 'adapter-port', ...BASE],
    reason: 'the journal port is what the engine sees, so no store may leak into it',
  },
  journal: {
    may: ['journal-port', 'upgrade', 'plans', 'adapter-port', ...BASE],
    reason: 'a journal stores entries and knows nothing of how they come about',
  },
  'adapter-port': {
    may: [...DEVICE_DATA, ...BASE],
    reason: 'every layer imports the port, so it may import none of them',
  },
  'adapter-registry': {
    may: ['adapter', 'pkcs11', 'files', 'simulators', 'adapter-port', ...BASE],
    reason: 'the registry lists each adapter with its drivers, the simulated one included',
  },
  adapter: {
    may: ['store', 'pkcs11', ...ROOM_LAYERS, 'adapter-port', ...DEVICE_DATA, ...BASE],
    reason:
      'an adapter is reached through the port and stands alone: no other adapter, no simulator, nothing of the engine',
  },
  pkcs11: {
    may: [...ROOM_LAYERS, 'adapter-port', ...DEVICE_DATA, ...BASE],
    reason: 'what the PKCS#11 adapters share must not know which of them is using it',
  },
  files: {
    may: ['built-in', 'proof', 'kit', 'adapter-port', 'certificates', 'cloud-packages', 'encrypted-data', ...BASE],
    reason: 'files are an adapter, so it answers what the core asks and knows nothing of the engine',
  },
  'built-in': {
    may: ['kit', 'adapter-port', 'encrypted-data', ...BASE],
    reason: 'the core declares here what it asks about files, and only the registry knows who answers',
  },
  proof: {
    may: ['adapter-port', ...BASE],
    reason: 'plans, runs and the gate all ask whether two keys are the same, so the answer may know none of them',
  },
  hosting: {
    may: ['kit', 'adapter-port', ...BASE],
    reason: 'a device in another process is reached through the port, so this works for every adapter and knows none',
  },
  'adapter-entry': {
    may: ['store', 'kit', 'adapter-port', ...BASE],
    reason: 'the author of an adapter gets the port and its kit, and nothing of the engine',
  },
  store: {
    may: ['kit', 'adapter-port', 'certificates', ...BASE],
    reason: 'a device is derived from any key store, so this knows none of them',
  },
  kit: {
    may: ['adapter-port', ...DEVICE_DATA, ...BASE],
    reason: 'an action of any device knows no device: what differs is handed to it',
  },
  'cloud-packages': {
    may: ['keys', 'encoding'],
    reason: 'keyferry never calls these clouds, so a package is made from values alone',
  },
  certificates: {
    may: ['keys', 'encoding', 'errors'],
    reason: 'only the bytes around a signature are made here, so no device is needed',
  },
  'encrypted-data': {
    may: ['keys', 'encoding', 'errors'],
    reason: 'applications write the same formats with every device, so none is needed to read them',
  },
  keys: { may: ['encoding', 'errors', 'lists'], reason: 'the words for keys are below everything that handles keys' },
  schema: { may: ['keys', 'errors'], reason: 'shapes describe values and are below everything else' },
  storage: {
    may: ['keys', 'schema', 'encoding', 'errors'],
    reason: 'storage is files, locks and SQLite; what they hold belongs to others',
  },
  order: { may: [], reason: 'plans, journals and checks all have positions, so the order may know none of them' },
  encoding: { may: [], reason: 'how bytes and numbers become text does not depend on what they mean' },
  v8: { may: [], reason: 'the settings of V8 come before everything else' },
  lists: { may: [], reason: 'maps and lists do not depend on what they hold' },
  errors: { may: [], reason: 'errors are thrown everywhere, so they may depend on nothing' },
};

/** What the engine sees of a journal. The other files of the folder store it. */
const JOURNAL_PORTS = [
  'src/records/journal/entry.ts',
  'src/records/journal/journal.ts',
  'src/records/journal/owned-run.ts',
  'src/records/journal/shared-work.ts',
];

export function layerOf(path: string): string | null {
  if (path === 'src/main.ts' || path === 'src/process.ts') return 'main';
  if (path === 'src/index.ts') return 'library';
  if (path === 'src/adapter.ts') return 'adapter-entry';
  if (path === 'src/primitives/lists-by-key.ts') return 'lists';
  if (path === 'src/primitives/v8-settings.ts') return 'v8';
  if (posix.dirname(path) === 'src/device') return 'adapter-port';
  if (path === 'src/operations/project/registry.ts' || path === 'src/operations/project/plug-ins.ts')
    return 'adapter-registry';
  if (JOURNAL_PORTS.includes(path)) return 'journal-port';
  const room = Object.keys(ROOMS).find((each) => path.startsWith(each));
  if (room !== undefined) return ROOMS[room] ?? null;
  const [, folder, inner] = path.split('/');
  if (folder === 'adapters') return inner !== undefined && path.split('/').length > 3 ? 'adapter' : null;
  return folder !== undefined && path.split('/').length > 2 && Object.hasOwn(LAYERS, folder) ? folder : null;
}

/** Packages that have one home; a second place would be a second way to do the same thing. */
const PACKAGE_HOMES: Readonly<Record<string, { readonly homes: readonly string[]; readonly reason: string }>> = {
  xstate: {
    homes: ['src/workflows/', 'src/records/approvals/'],
    reason: 'state machines are the engine’s inside and may be replaced there',
  },
  commander: { homes: ['src/cli/'], reason: 'only commands parse command lines' },
  ora: { homes: ['src/cli/'], reason: 'only views draw progress' },
  'get-east-asian-width': { homes: ['src/cli/terminal/'], reason: 'only tables and progress lines measure text' },
  '@exodus/bytes': { homes: ['src/primitives/storage/'], reason: 'there is one way from the bytes of a file to text' },
  yaml: { homes: ['src/playbook/'], reason: 'there is one way from YAML text to values with places' },
  '@marcbachmann/cel-js': { homes: ['src/playbook/'], reason: 'there is one way to check and run expressions' },
  '@aws-sdk/client-kms': {
    homes: ['src/adapters/kms/', 'src/simulators/kms/'],
    reason: 'one adapter talks to AWS, and loads the SDK when a device is opened',
  },
  'https-proxy-agent': {
    homes: ['src/device/kit/proxy-tunnel.ts'],
    reason: 'it is loaded only for a device with a proxy',
  },
  '@noble/curves': { homes: ['src/simulators/'], reason: 'real keys need code that runs in constant time' },
  '@noble/hashes': { homes: ['src/simulators/'], reason: 'it only completes a curve that @noble/curves lacks' },
  'node-forge': { homes: ['src/adapters/keystore/'], reason: 'it only opens the containers of keystores' },
  'bcrypt-pbkdf': { homes: ['src/adapters/keystore/'], reason: 'it only opens the key files of OpenSSH' },
  yauzl: { homes: ['src/primitives/storage/workbook/'], reason: 'it is loaded only when a workbook is read' },
  saxes: { homes: ['src/primitives/storage/workbook/'], reason: 'it is loaded only when a workbook is read' },
  numfmt: { homes: ['src/primitives/storage/workbook/'], reason: 'it is loaded only when a workbook is read' },
  'excel-builder-vanilla': {
    homes: ['src/primitives/storage/workbook/write-form.ts'],
    reason: 'it is loaded only when a workbook is written',
  },
  koffi: {
    homes: [
      'src/adapters/pkcs11/native/',

      'src/primitives/storage/koffi-settings.ts',
      'src/adapters/files/libc.ts',
    ],
    reason: 'an optional package that only the native driver and some system calls on files need',
  },
  '@photostructure/sqlite': {
    homes: ['src/primitives/storage/'],
    reason: 'whoever provides SQLite stands behind one interface',
  },
  'node:sqlite': { homes: ['src/primitives/storage/'], reason: 'whoever provides SQLite stands behind one interface' },
};

export type Exceptions = Readonly<Record<string, string>>;

/** `importer -> imported` pairs that break a layer rule on purpose, each with its reason. */
export interface ArchitectureExceptions {
  readonly imports: Exceptions;
  readonly processUse: Exceptions;
  readonly vendorNames: Exceptions;
}

interface Scanned {
  readonly path: string;
  readonly source: ScannedSource;
}

/** Every rule reads the same files, so a map of files is scanned once. */
const scans = new WeakMap<SourceFiles, readonly Scanned[]>();

function scanAll(files: SourceFiles): readonly Scanned[] {
  const known = scans.get(files) ?? [...files].map(([path, text]) => ({ path, source: scanSource(text) }));
  scans.set(files, known);
  return known;
}

export function resolveImport(from: string, specifier: string): string | null {
  return specifier.startsWith('.') ? posix.normalize(posix.join(posix.dirname(from), specifier)) : null;
}

export function checkLayers(files: SourceFiles, exceptions: Exceptions = {}): Finding[] {
  const findings: Finding[] = [];
  for (const { path, source } of scanAll(files)) {
    const layer = layerOf(path);
    if (layer === null) {
      findings.push({
        file: path,
        line: 1,
        rule: 'layer',
        message: 'belongs to no layer; put it into a folder of the architecture',
      });
      continue;
    }
    for (const use of source.imports) {
      const target = resolveImport(path, use.specifier);
      // Worker entries are .ts; `new URL` also names data that ships beside the code.
      if (target === null || use.isData) continue;
      const problem = files.has(target)
        ? layerProblem(path, layer, target)
        : 'does not exist (imports end with the file’s own name, in .ts)';
      if (problem === null || Object.hasOwn(exceptions, `${path} -> ${target}`)) continue;
      findings.push({ file: path, line: use.line, rule: 'layer', message: `imports ${target}: ${problem}` });
    }
  }
  return findings;
}

function layerProblem(path: string, layer: string, target: string): string | null {
  const other = layerOf(target);
  if (other === null) return 'it belongs to no layer';
  if (layer === 'adapter' && other === 'adapter') {
    return adapterFolder(path) === adapterFolder(target)
      ? null
      : 'no adapter imports another: what they share belongs into the port or into a room of all adapters';
  }
  if (layer === 'adapter' && ENTRY_ADAPTERS.includes(adapterFolder(path)))
    return other === 'adapter-entry' || BESIDE_ENTRY.includes(target)
      ? null
      : 'this adapter shows that keyferry/adapter is enough, so it has only that';
  if (layer === 'adapter' && other === 'pkcs11' && !PKCS11_ADAPTERS.includes(adapterFolder(path)))
    return `only adapters of devices behind PKCS#11 build on it: what every device shares is in src/device/kit/`;
  if (layer === 'adapter-registry' && other === 'adapter' && !target.endsWith('/adapter.ts'))
    return 'the registry takes each adapter by its adapter.ts';
  if (layer === 'adapter-registry' && other === 'simulators' && !target.endsWith('/driver.ts'))
    return 'the registry takes each simulator by its driver.ts';
  if (layer === 'workflows' && other === 'workflows' && engineLevel(target) > engineLevel(path))
    return 'a lower part of the engine declares an interface for what it needs, and knows no part above it';
  if (layer === other) return null;
  const rule = LAYERS[layer];
  if (rule?.may.includes(other) !== true)
    return `${layer} may not import ${other}, because ${rule?.reason ?? 'it is no layer'}`;
  const [own = -1, imported = -1] = [path, target].map((each) => FOLDERS.indexOf(each.split('/')[1] ?? ''));
  return imported !== -1 && imported < own ? 'a folder imports only the folders below it' : null;
}

/** The parts of src/workflows, from the bottom to the top. */
const ENGINE_PARTS = ['clock.ts', 'calls', 'step', 'checks', 'cleanup', 'run', 'engine.ts'];

const engineLevel = (path: string): number => ENGINE_PARTS.indexOf(path.split('/')[2] ?? '');

const adapterFolder = (path: string): string => path.split('/').slice(0, 3).join('/');

export function checkPackageHomes(files: SourceFiles): Finding[] {
  const findings: Finding[] = [];
  for (const { path, source } of scanAll(files)) {
    for (const use of source.imports) {
      const name = Object.keys(PACKAGE_HOMES).find(
        (known) => use.specifier === known || use.specifier.startsWith(`${known}/`),
      );
      const home = name === undefined ? undefined : PACKAGE_HOMES[name];
      if (home === undefined || home.homes.some((place) => path.startsWith(place))) continue;
      findings.push({
        file: path,
        line: use.line,
        rule: 'package',
        message: `imports ${use.specifier}, which belongs to ${home.homes.join(' and ')}: ${home.reason}`,
      });
    }
  }
  return findings;
}

/** Returns each import cycle once, from its first file. Type-only imports count too. */
export function findCycles(files: SourceFiles): string[][] {
  const edges = new Map<string, string[]>();
  for (const { path, source } of scanAll(files)) {
    const targets = source.imports.flatMap((use) => {
      const target = resolveImport(path, use.specifier);
      return target ?? [];
    });
    edges.set(
      path,
      [...new Set(targets)].filter((target) => files.has(target)),
    );
  }
  const cycles = new Map<string, string[]>();
  const done = new Set<string>();
  const trail: string[] = [];
  const visit = (path: string): void => {
    const seenAt = trail.indexOf(path);
    if (seenAt !== -1) {
      const cycle = trail.slice(seenAt);
      cycles.set([...cycle].sort().join(' '), [...cycle, path]);
      return;
    }
    if (done.has(path)) return;
    trail.push(path);
    for (const target of edges.get(path) ?? []) visit(target);
    trail.pop();
    done.add(path);
  };
  for (const path of [...edges.keys()].sort()) visit(path);
  return [...cycles.values()];
}

/** As wide as the code. Only a word that is longer, such as an address, may be wider. */
const COMMENT_WIDTH = 120;
const WIDE_COMMENT = new RegExp(`^(?=.{${COMMENT_WIDTH + 1}})\\s*(?:/\\*\\*|\\*|//) (?!biome-ignore)\\S+ .*$`, 'gmu');

export function checkCommentWidths(files: SourceFiles): Finding[] {
  return [...files].flatMap(([file, text]) =>
    [...text.matchAll(WIDE_COMMENT)].map((match) => ({
      file,
      line: lineOf(text, match.index),
      rule: 'comment-width',
      message: `has a comment of more than ${COMMENT_WIDTH} columns, which an editor cuts`,
    })),
  );
}

/** A comment between two empty lines introduces everything below it, as the header of a file does. */
const SECOND_HEADER = /(?<=\n\n)(?:\/\/.*\n)+(?=\n)/g;

export function checkHeaders(files: SourceFiles): Finding[] {
  return [...files].flatMap(([file, text]) =>
    [...text.matchAll(SECOND_HEADER)].map((match) => ({
      file,
      line: lineOf(text, match.index),
      rule: 'second-header',
      message: 'has a header in its middle: what follows belongs into a file that has its name',
    })),
  );
}

function lineOf(text: string, at: number): number {
  return text.slice(0, at).split('\n').length;
}

export function checkProcessUse(files: SourceFiles, exceptions: Exceptions = {}): Finding[] {
  const findings: Finding[] = [];
  for (const { path, source } of scanAll(files)) {
    if (Object.hasOwn(exceptions, path)) continue;
    for (const match of source.bare.matchAll(/\bprocess\s*\??\.\s*(exit|env|argv)\b/g)) {
      findings.push({
        file: path,
        line: lineOf(source.bare, match.index),
        rule: 'process',
        message: `uses process.${match[1]}: only src/process.ts does, everything else gets values passed in and stays testable`,
      });
    }
  }
  return findings;
}

const VENDOR_NAMES = /luna|cloudhsm|yubihsm|kms|softhsm/gi;
const VENDOR_FREE = [
  'src/workflows/',
  'src/plan/',
  'src/cli/',
  'src/operations/devices/',
  'src/operations/project/',
  'src/operations/runs/',
  'src/operations/migration/survey/',
  'src/operations/migration/check/',
  'src/operations/rehearsal/',
];

export function checkVendorNames(files: SourceFiles, exceptions: Exceptions = {}): Finding[] {
  const findings: Finding[] = [];
  for (const { path, source } of scanAll(files)) {
    if (!VENDOR_FREE.some((folder) => path.startsWith(folder)) || Object.hasOwn(exceptions, path)) continue;
    for (const match of source.withoutComments.matchAll(VENDOR_NAMES)) {
      findings.push({
        file: path,
        line: lineOf(source.withoutComments, match.index),
        rule: 'vendor',
        message: `names ${match[0]}: what differs between devices is data of their adapters, so that a new one changes nothing here`,
      });
    }
  }
  return findings;
}

export function checkHabits(files: SourceFiles): Finding[] {
  const findings: Finding[] = [];
  for (const { path, source } of scanAll(files)) {
    for (const match of source.bare.matchAll(/\bexport\s+default\b|\bexport\s*\{[^}]*\bas\s+default\b/g)) {
      findings.push({
        file: path,
        line: lineOf(source.bare, match.index),
        rule: 'default-export',
        message: 'has a default export: a name is the same in every file that imports it',
      });
    }
    if (path.split('/').some((part) => /^(?:utils?|helpers?|common)(?:\.|$)/i.test(part))) {
      findings.push({
        file: path,
        line: 1,
        rule: 'file-name',
        message: 'is named after nothing: name the file by the one concept in it',
      });
    }
  }
  return findings;
}

/**
 * An exception that no file needs any more is a hole in the fence. `needed` gives the findings there would be without
 * exceptions.
 */
export function unusedExceptions(exceptions: Exceptions, needed: readonly Finding[]): string[] {
  return Object.keys(exceptions).filter((key) => {
    const [file, target] = key.split(' -> ');
    return !needed.some(
      (finding) => finding.file === file && (target === undefined || finding.message.startsWith(`imports ${target}:`)),
    );
  });
}

export const formatFindings = (findings: readonly Finding[]): string =>
  findings.map((finding) => `${finding.file}:${finding.line}: [${finding.rule}] ${finding.message}`).join('\n');
