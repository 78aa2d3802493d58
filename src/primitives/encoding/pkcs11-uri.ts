/** Reads and writes PKCS#11 URIs (RFC 7512), such as `pkcs11:token=prod;object=www?module-name=softhsm2`. */

/** RFC 7512 §2.3, in the order in which they are written. */
const PATH_NAMES = [
  'library-manufacturer',
  'library-description',
  'library-version',
  'slot-manufacturer',
  'slot-description',
  'slot-id',
  'model',
  'manufacturer',
  'serial',
  'token',
  'id',
  'object',
  'type',
] as const;
const QUERY_NAMES = ['module-name', 'module-path', 'pin-source'] as const;

const TYPES = ['public', 'private', 'cert', 'secret-key', 'data'];

type Texts<Name extends string> = { readonly [Each in Name]?: string | undefined };

type PathAttributes = Texts<Exclude<(typeof PATH_NAMES)[number], 'id'>> & { readonly id?: Uint8Array | undefined };
type QueryAttributes = Texts<(typeof QUERY_NAMES)[number]>;

export interface Pkcs11Uri {
  /** Selects modules, slots, tokens and objects. */
  readonly path: PathAttributes;
  /** Says how to reach them. */
  readonly query: QueryAttributes;
}

export const isPkcs11Uri = (text: string): boolean => /^\s*pkcs11:/i.test(text);

/**
 * Returns the decoded attributes, or the problem as text. A URI can contain a PIN, so a problem never repeats a value.
 * `pin-value` and the attributes of vendors are problems, because a selector that is ignored selects too much.
 */
export function parsePkcs11Uri(text: string): Pkcs11Uri | string {
  if (!isPkcs11Uri(text)) return 'a PKCS#11 URI begins with pkcs11:';
  if (/[:;?&]\s*pin-value/i.test(text)) return 'the URI has pin-value, but a PIN must not be written in a URI';
  const [pathText = '', ...queryTexts] = text.trim().slice('pkcs11:'.length).split('?');
  const path = readAttributes(pathText.split(';'), PATH_NAMES);
  if (typeof path === 'string') return path;
  const query = readAttributes(queryTexts.join('?').split('&'), QUERY_NAMES);
  if (typeof query === 'string') return query;
  if (typeof path.type === 'string' && !TYPES.includes(path.type))
    return `type in the URI must be one of ${TYPES.join(', ')}`;
  if (typeof path['slot-id'] === 'string' && !/^[0-9]{1,20}$/.test(path['slot-id']))
    return 'slot-id in the URI must be a decimal number';
  return { path, query };
}

function readAttributes(
  parts: readonly string[],
  names: readonly string[],
): Record<string, string | Uint8Array> | string {
  const attributes: Record<string, string | Uint8Array> = {};
  for (const part of parts.filter((each) => each.trim() !== '')) {
    const [, written, value] = /^\s*([\w-]+)=(.*)$/s.exec(part) ?? [];
    if (written === undefined || value === undefined) return 'each attribute of the URI must be written as name=value';
    const name = written.toLowerCase();
    if (!names.includes(name)) return whyUnknown(name);
    if (Object.hasOwn(attributes, name)) return `the URI has ${name} twice`;
    try {
      attributes[name] = name === 'id' ? decodeBytes(value) : decodeURIComponent(value);
    } catch {
      return `${name} in the URI is not percent-encoded correctly (write % as %25)`;
    }
  }
  return attributes;
}

function whyUnknown(name: string): string {
  if (QUERY_NAMES.some((each) => each === name)) return `${name} belongs after the ? of the URI`;
  if (PATH_NAMES.some((each) => each === name)) return `${name} belongs before the ? of the URI`;
  return `the URI has the unknown attribute ${name}`;
}

function decodeBytes(value: string): Uint8Array {
  const pieces = value.split(/%([0-9a-f]{2})/i);
  if (pieces.some((piece) => piece.includes('%'))) throw new URIError('incomplete escape');
  return Uint8Array.from(Buffer.concat(pieces.map((piece, at) => Buffer.from(piece, at % 2 === 1 ? 'hex' : 'utf8'))));
}

/** Writes path and query attributes as one URI, without those that are undefined. A label may be given as bytes. */
export function pkcs11Uri(
  attributes: Omit<PathAttributes, 'object'> & QueryAttributes & { readonly object?: string | Uint8Array | undefined },
): string {
  const written = (names: readonly (keyof typeof attributes)[]): string[] =>
    names.flatMap((name) => {
      const value = attributes[name];
      return value === undefined ? [] : [`${name}=${encode(value)}`];
    });
  const query = written(QUERY_NAMES).join('&').replaceAll('%2F', '/').replaceAll('%3A', ':');
  return `pkcs11:${written(PATH_NAMES).join(';')}${query === '' ? '' : `?${query}`}`;
}

/** RFC 7512 §2.3 recommends to encode every byte of an id. Texts keep only the unreserved characters of RFC 3986. */
function encode(value: string | Uint8Array): string {
  const escaped = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex').toUpperCase().replace(/../g, '%$&');
  return typeof value === 'string' ? value.replace(/[^\w.~-]+/g, (text) => escaped(Buffer.from(text))) : escaped(value);
}
