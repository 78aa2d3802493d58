/**
 * import-key creates a key on the device from a symmetric key in plaintext, like imSymKey of the older tools. The
 * device receives the key wrapped with RSA-OAEP, never as CKA_VALUE. keyferry compares the fingerprint of the new key
 * with that of the bytes, and never imports the same key twice.
 */

import type { ActionCall, Finding, Violation } from '../../../../device/adapter.ts';
import { block, blocksOnError, done, note, type Source } from '../../../../device/kit/action.ts';
import { attributes, optionalArtifact, optionalKey } from '../../../../device/kit/arguments.ts';
import { isLater } from '../../../../device/kit/check-arguments.ts';
import { IMPORT_KEY } from '../../../../device/kit/create-object.ts';
import { KeyferryError } from '../../../../primitives/errors/keyferry-error.ts';
import {
  CLEAR_KEY_TYPES,
  type ClearKey,
  type ClearKeyType,
  type ClearMethod,
  checkValueOfClearKey,
  fingerprintClearKey,
  isClearKey,
} from '../../../../primitives/keys/clear-key.ts';
import { inWords, type KeyAttributes, keyAttributes, labelHex } from '../../../../primitives/keys/key-record.ts';
import { addTo } from '../../../../primitives/lists-by-key.ts';
import { type LastingArgsOf, object, optional, path } from '../../../../primitives/schema/shape.ts';
import {
  lostRestrictions,
  RESTRICTION_ARGUMENTS,
  restrictionFindings,
  restrictionTemplate,
} from '../../actions/arriving-restrictions.ts';
import { keep, keptFindings, keyDifferences, protectionOf } from '../../actions/arriving-traits.ts';
import { NO_USAGE } from '../../actions/generate-key.ts';
import { bytesOf } from '../../module/attribute-codec.ts';
import { CKA } from '../../module/constants.ts';
import { nameFor, pkcs11Creation, type Target } from '../../objects/creation.ts';
import { duplicatesOn } from '../../objects/duplicates.ts';
import { differencesAfterSetting, templateOf } from '../../objects/template.ts';
import { TRANSIT_KEK } from '../../objects/wrapping-attributes.ts';
import { fingerprintKey, fingerprintMethods } from '../../operations/fingerprints.ts';
import { transportPair } from '../../operations/transport-pair.ts';
import { fipsFindings } from '../../probes/key-limits.ts';
import { pkcs11Action, type Token } from '../../token.ts';
import { importClearKey, transportIn } from './clear-transport.ts';
import { readKeyFile, requireFit } from './key-file.ts';
import { materialOn } from './material-search.ts';

const NO_TRANSPORT = 'cannot import a key in plaintext, because it cannot unwrap with RSA-OAEP';
const NOT_COMPARED =
  'with these attributes, the new key could not be compared with its bytes, so keyferry does not import it';

const input = object({
  path: optional(path('A file that contains only the bytes of the key')),
  material: optionalArtifact(isClearKey, 'The key from export-key'),
  type: optional({ kind: 'enum', values: CLEAR_KEY_TYPES, description: 'aes: 16, 24 or 32 bytes. des3: 24 bytes' }),
  bits: optional({
    kind: 'integer',
    minimum: 128,
    maximum: 256,
    description: 'The length in bits that the key must have',
  }),
  label: optional({ kind: 'string', description: 'Label of the new key' }),
  id: optional({
    kind: 'string',
    pattern: '^([0-9a-fA-F]{2}){0,64}$',
    description: 'Object id in hex. If it is empty, keyferry chooses a unique one',
  }),
  like: optionalKey('The new key gets label, id and type of this key'),
  purpose: optional({
    kind: 'enum',
    values: ['wrapping'],
    description: 'For a transit key, which can only wrap and unwrap',
  }),
  attributes,
  keep,
  ...RESTRICTION_ARGUMENTS,
});
type Args = LastingArgsOf<typeof input>;
type Call = ActionCall<Args>;

const invalid = (message: string): KeyferryError => new KeyferryError('argument-invalid', message);

/** Throws `argument-invalid` if the arguments do not go together. */
function targetOf(args: Args): Target & { readonly type: ClearKeyType } {
  const isGiven = (name: string) => Object.hasOwn(args, name);
  if (isGiven('path') === isGiven('material')) throw invalid('import-key takes either "path" or "material".');
  const like = args.like?.locator;
  const label = args.label === undefined ? like?.label : labelHex(args.label);
  if (label === undefined && !isGiven('label')) throw invalid('import-key needs "label" or "like".');
  const typeName = args.type ?? like?.type;
  if (typeName === undefined) throw invalid('import-key needs "type" or "like".');
  const type = CLEAR_KEY_TYPES.find((clearType) => clearType === typeName);
  if (type === undefined)
    throw invalid(`keys of type ${typeName} cannot be imported in plaintext, only ${CLEAR_KEY_TYPES.join(' and ')}.`);
  return { classes: ['secret'], type, label: label ?? '', id: args.id?.toLowerCase() || like?.id };
}

/**
 * Runs `work` with the key, which is the output of another step (`material`) or is read from a file (`path`). A key
 * from a file is wiped afterwards. Rejects with `argument-invalid`, `file-unreadable` or `file-unsafe`.
 */
async function withMaterial<T>(
  call: Call,
  work: (call: Call, key: ClearKey, notes: readonly string[]) => Promise<T>,
): Promise<T> {
  const { type } = targetOf(call.args);
  const { path: source, ...args } = call.args;
  const file = source === undefined ? undefined : await readKeyFile(source, type);
  try {
    const material = file?.key ?? args.material;
    if (material === undefined) throw invalid('The key to import does not exist yet.');
    requireFit(material, type, args.bits, source ?? 'the key');
    return await work({ ...call, args: { ...args, material } }, material, file?.notes ?? []);
  } finally {
    file?.key.wipe();
  }
}

/** The new key gets the usage of the source key if there is one. A key from a file can encrypt and decrypt. */
function attributesOf(args: Args): KeyAttributes {
  const { purpose, material, attributes: requested } = args;
  const usage = material?.usage ?? { ...NO_USAGE, encrypt: true, decrypt: true };
  const usual = purpose === 'wrapping' ? TRANSIT_KEK : { ...usage, ...protectionOf(args) };
  return { ...usual, ...keyAttributes(requested) };
}

/**
 * Returns the method that will compare the new key with its bytes. If no comparison is possible, the key is not
 * imported.
 */
function comparisonFor(token: Token, args: Args): ClearMethod | undefined {
  const supported = fingerprintMethods(token);
  const { encrypt, decrypt, wrap } = attributesOf(args);
  const candidates: readonly (readonly [ClearMethod, boolean])[] = [
    ['encrypt-ecb', encrypt === true && !(token.abilities.onlyDecryptsTripleDes && targetOf(args).type === 'des3')],
    ['decrypt-ecb', decrypt === true],
    ['wrap-kw', wrap === true && args.material?.type === 'aes'],
  ];
  return candidates.find(([method, isAllowed]) => isAllowed && supported.includes(method))?.[0];
}

/** Returns the fingerprint that the imported key must have. */
function sourceOf(token: Token, { args, salt = new Uint8Array(16) }: Call): Source {
  const method = comparisonFor(token, args);
  if (method === undefined) throw token.fail('capability-missing', `${NOT_COMPARED}.`);
  const fingerprint = args.material === undefined ? null : fingerprintClearKey(args.material, salt, method);
  return fingerprint === null ? null : { fingerprint, salt };
}

/** Finds the same key on the token or in another file of the plan, and other keys with the same id. */
async function collisions(token: Token, args: Args, key: ClearKey, salt: Uint8Array | null): Promise<Finding[]> {
  if (salt !== null) {
    const search = materialOn(token, salt);
    const existing = await search.find(key);
    if (existing !== null) return [{ level: 'duplicate', reason: `already on ${token.name} as ${inWords(existing)}` }];
    const other = search.otherFile(key, args.path ?? '');
    if (other !== null)
      return [{ level: 'duplicate', reason: `${other} contains the same key, and that file is imported` }];
  }
  const { id: wantedId } = targetOf(args);
  if (!wantedId) return [];
  const owners = await token.find('secret', [{ type: CKA.ID, value: bytesOf(wantedId) }]);
  return owners.length > 0 ? [block(`id ${wantedId} on ${token.name} belongs to another key; choose another id`)] : [];
}

const creation = pkcs11Creation({
  spec: { ...IMPORT_KEY, input },
  /** Looks at one call after the other, because only the first of two equal files is imported. */
  async previewAll(token, calls, salt) {
    const findings: (readonly Finding[])[] = [];
    const filesById = new Map<string, Partial<Args>[]>();
    for (const args of calls) if (args.id && args.path !== undefined) addTo(filesById, args.id.toLowerCase(), args);
    for (const args of calls) {
      const { length } = filesById.get(args.id?.toLowerCase() ?? '') ?? [];
      const shared = `${length} files would get the id ${args.id}; import one file at a time, or give no id`;
      const ofId = length > 1 ? [block(shared)] : [];
      findings.push([...ofId, ...(await blocksOnError(() => lookAt(token, args, salt)))]);
    }
    return findings;
  },
  differences: (token, args) => token.guard('reading', 'test attributes', () => keyDifferences(token, args)),
  target: (_token, args) => targetOf(args),
  source: sourceOf,
  async create(token, call, target) {
    const { material } = call.args;
    const transport = transportIn(token);
    if (transport === undefined) throw token.fail('capability-missing', `it ${NO_TRANSPORT}.`);
    if (material === undefined || sourceOf(token, call) === null)
      throw token.fail('capability-missing', `${NOT_COMPARED}.`);
    const name = nameFor(target);
    const restrictions = await token.guard('reading', 'check the restrictions of the key', () =>
      restrictionTemplate(token, name, call.args, call.mark),
    );
    const template = templateOf(token, { ...name, attributes: attributesOf(call.args), restrictions });
    await token.guard('reading', 'generate a session key pair', () => transportPair(token));
    const handle = await token.guard(
      'changing',
      () => `import the ${inWords(name)}`,
      () => importClearKey(token, transport, material, template),
    );
    return [handle];
  },
  async compare(token, { args, mark }, { name, handles: [handle] }, source) {
    const { material } = args;
    if (source === null || material === undefined) throw token.fail('capability-missing', `${NOT_COMPARED}.`);
    const { fingerprint, salt } = source;
    const actual = await fingerprintKey(token, await token.facts(handle, 'secret'), salt, [fingerprint.method]);
    const isSame = actual?.value === fingerprint.value;
    const other: Violation = {
      code: 'verification-failed',
      message: `${token.name} did not store the given key, but another one (${fingerprint.method}).`,
    };
    const { label } = targetOf(args);
    return done(
      {
        key: token.ref(name, isSame ? fingerprint : null),
        kcv: checkValueOfClearKey(material),
        method: fingerprint.method,
      },
      [
        ...(isSame ? [] : [other]),
        ...(await differencesAfterSetting(
          token,
          handle,
          templateOf(token, { ...name, label, attributes: attributesOf(args) }),
        )),
        ...(await lostRestrictions(token, handle, name, args, mark)),
      ],
    );
  },
});

async function lookAt(token: Token, args: Partial<Args>, salt: Uint8Array | null): Promise<readonly Finding[]> {
  if (isLater(args, 'like')) return [];
  const target = targetOf(args);
  if (transportIn(token) === undefined) return [block(`${token.name} ${NO_TRANSPORT}`)];
  return await token.guard('reading', 'check the keys to import', async () => {
    await token.ensureIndexed();
    // For a key from another device, the plan knows the fingerprint although it does not have the bytes.
    const arriving = nameFor({ ...target, id: target.id ?? '' });
    const [duplicates = []] =
      args.like === undefined
        ? []
        : await duplicatesOn(token, salt).findings([{ locator: args.like.locator, arriving }]);
    const losses =
      duplicates.length > 0
        ? []
        : [
            ...(await restrictionFindings(token, arriving, args)),
            ...(await keptFindings(token, args)),
            ...fipsFindings(token, {
              type: target.type,
              attributes: args.like?.record?.attributes ?? { encrypt: true },
            }),
          ];
    if (args.path === undefined && args.material === undefined) return [...duplicates, ...losses];
    const findings = await withMaterial({ action: 'import-key', args }, async (call, key, notes) =>
      comparisonFor(token, call.args) === undefined
        ? [block(NOT_COMPARED)]
        : [...(await collisions(token, args, key, salt)), ...notes.map(note)],
    );
    return [...duplicates, ...losses, ...findings];
  });
}

export const importKey = pkcs11Action({
  ...creation,
  expect: (token, request) =>
    withMaterial(request, async (call, key) => {
      const forecast = await creation.expect(token, call, null);
      const fingerprint = sourceOf(token, call)?.fingerprint ?? null;
      const existing =
        forecast.already === null && call.salt !== undefined
          ? await token.guard('reading', 'look for the key to import', () =>
              materialOn(token, call.salt ?? new Uint8Array(16)).find(key),
            )
          : null;
      const already = existing === null ? forecast.already : token.ref(existing, fingerprint);
      if (already === null) return forecast;
      return { ...forecast, already, outputs: { key: already, method: fingerprint?.method } };
    }),
  perform: (token, request) => withMaterial(request, (call) => creation.perform(token, call)),
  reconcile: (token, request) => withMaterial(request, (call) => creation.reconcile(token, call, null)),
});
