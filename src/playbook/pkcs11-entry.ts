/**
 * Rewrites the short forms of a PKCS#11 device into ordinary settings: a PKCS#11 URI, and a module without a folder.
 * A URI can contain a PIN, so no message repeats a part of it.
 */
import { isAbsolute } from 'node:path';
import { isPkcs11Uri, type Pkcs11Uri, parsePkcs11Uri } from '../primitives/encoding/pkcs11-uri.ts';
import { installedModules, modulesNamed } from '../primitives/storage/pkcs11-modules.ts';
import { requireTrustworthy } from '../primitives/storage/trusted-file.ts';
import {
  entryOf,
  fieldOf,
  fromJson,
  type JsonValue,
  type MapEntry,
  type MapNode,
  type Problems,
  type SourceNode,
  type SourcePlace,
  textOf,
} from './source-tree.ts';

/** The name of the driver that takes URIs, and of the adapter that a URI gets by default. */
export const PKCS11 = 'pkcs11';

/** Maps the attributes that select a token to the settings with the same meaning. */
const SELECTORS: Readonly<Record<string, string>> = {
  token: 'token',
  serial: 'serial',
  'slot-id': 'slot',
  manufacturer: 'manufacturer',
  model: 'model',
};

/** Returns the node with the URI of an entry: the whole entry, or its setting `uri`. */
export const uriOf = (entry: SourceNode): SourceNode | undefined =>
  isPkcs11Uri(textOf(entry) ?? '') ? entry : fieldOf(entry, 'uri');

/** Returns a broken node after reporting a problem. `isLocalFile` tests a name beside the devices file. */
export function withPlainSettings(
  entry: SourceNode,
  problems: Problems,
  isLocalFile: (name: string) => boolean,
): SourceNode {
  const driver = textOf(fieldOf(entry, 'driver'));
  const uri = uriOf(entry);
  const adapter = textOf(fieldOf(entry, 'adapter'));
  // Other adapters may have a setting `uri` of their own.
  const isOurs = driver === PKCS11 || adapter === undefined || isPkcs11Uri(textOf(uri) ?? '');
  if (uri !== undefined && isOurs) {
    const expanded = expandUri(textOf(uri) ?? '', entry, uri.place);
    if (typeof expanded !== 'string') return expanded;
    problems.add(uri.place, expanded);
    return { kind: 'broken', place: entry.place };
  }
  if (entry.kind !== 'map' || driver !== PKCS11) return entry;
  const token = fieldOf(entry, 'token');
  if (token !== undefined && isPkcs11Uri(textOf(token) ?? ''))
    problems.add(token.place, 'token is the label of a token, not a URI', 'write uri: in place of token:');
  const name = textOf(fieldOf(entry, 'module')) ?? '/';
  if (name.includes('/') || fieldOf(entry, 'host') !== undefined || isLocalFile(name)) return entry;
  // If no module has this name, only the commands that open the device fail, as with every other missing module.
  const path = onlyModule(name);
  if (path === undefined) return entry;
  const entries = entry.entries.map((each) => (each.key === 'module' ? setting('module', path, each.keyPlace) : each));
  return { ...entry, entries };
}

function expandUri(text: string, entry: SourceNode, place: SourcePlace): MapNode | string {
  const uri = parsePkcs11Uri(text);
  if (typeof uri === 'string') return uri;
  const settings = settingsOf(uri, fieldOf(entry, 'host') !== undefined);
  if (typeof settings === 'string') return settings;
  const repeated = Object.keys(settings).find((key) => entryOf(entry, key) !== undefined);
  if (repeated !== undefined) return `${repeated} is given twice, in the URI and beside it`;
  if ((textOf(fieldOf(entry, 'driver')) ?? PKCS11) !== PKCS11) return `a URI is only for the driver ${PKCS11}`;
  if (settings.module === undefined && entryOf(entry, 'module') === undefined)
    return 'the URI names no module: add ?module-path=FILE or ?module-name=NAME';
  const defaults = { adapter: PKCS11, driver: PKCS11, pin: { prompt: 'User PIN' } };
  const added = Object.entries({ ...defaults, ...settings }).filter(([key]) => entryOf(entry, key) === undefined);
  const written = entry.kind === 'map' ? entry.entries.filter(({ key }) => key !== 'uri') : [];
  const entries = [...written, ...added.map(([key, value]) => setting(key, value, place))];
  return { kind: 'map', place: entry.place, entries };
}

function settingsOf({ path, query }: Pkcs11Uri, isRemote: boolean): Record<string, JsonValue> | string {
  const settings: Record<string, JsonValue> = {};
  for (const [attribute, value] of Object.entries(path)) {
    const name = SELECTORS[attribute];
    if (name === undefined)
      return `keyferry cannot select a device by ${attribute}, only by ${Object.keys(SELECTORS).join(', ')}`;
    settings[name] = String(value);
  }
  const { 'module-path': file, 'module-name': name, 'pin-source': source } = query;
  if (file !== undefined && name !== undefined) return 'the URI needs either module-path or module-name, not both';
  if (file !== undefined && !isAbsolute(file)) return 'module-path in the URI must be an absolute path';
  if (name !== undefined && isRemote) return 'a device on another host needs module-path in place of module-name';
  const module = name === undefined ? file : onlyModule(name);
  if (name !== undefined && module === undefined) {
    const installed = installedModules().map((each) => `${each.name} (${each.path})`);
    return `module-name must name exactly one installed module; this computer has ${installed.join(', ') || 'none'}`;
  }
  if (module !== undefined) settings.module = module;
  if (source === undefined) return settings;
  // RFC 7512 §2.4. Every other text could be the PIN itself, which an error about a missing file would show.
  const [, start, location] = /^(\||file:\/\/(?=\/)|file:|)(\/(?!\/).*)$/.exec(source) ?? [];
  if (location === undefined) return 'pin-source in the URI must be file:/PATH or |/PROGRAM';
  return { ...settings, pin: start === '|' ? { command: [location] } : { file: location } };
}

/** Throws `file-unsafe` if others can change which module has this name. */
function onlyModule(name: string): string | undefined {
  const [module, ...others] = modulesNamed(name);
  if (module === undefined || others.length > 0) return undefined;
  if (module.configuration !== undefined) requireTrustworthy(module.configuration, { isSecret: false });
  return module.path;
}

const setting = (key: string, value: JsonValue, place: SourcePlace): MapEntry => ({
  key,
  keyPlace: place,
  value: { ...fromJson(value, place.file), place },
});
