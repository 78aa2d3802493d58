/**
 * The actions that move a key from Vault to Vault with all its versions. A ciphertext names its version by number, so
 * the versions must arrive in order and without gaps. Each version travels with a proof of its material.
 */
import {
  ABSENT,
  actionsIn,
  ambiguous,
  applied,
  block,
  done,
  type Finding,
  KeyferryError,
  type KeyRef,
  note,
  type OpenStore,
  object,
  optional,
  required,
  type StoreAction,
  withDefault,
} from '../../adapter.ts';
import { type Policy, type TransitKey, versionsOf } from './keys.ts';
import { nameOf, whyUnnamable } from './names.ts';
import { blobOf, IMPORT_OPTIONS, lossesOf } from './transfer.ts';
import { base64, canProduce, type Transit } from './transit.ts';

type Open = OpenStore<Transit>;

interface Proofs extends Pick<Policy, 'type' | 'derived'> {
  readonly kind: 'vault-proofs';
  /** For each version, oldest first: a public key, or the result of an operation on public data. */
  readonly proofs: readonly string[];
}

interface WrappedVersions {
  readonly kind: 'vault-versions';
  readonly versions: readonly Uint8Array[];
}

const MECHANISM = 'rsa-aes-kwp-sha256';

const key = (description: string) => required({ kind: 'opaque', type: 'key', description });
const artifact = <Value extends Proofs | WrappedVersions>(kind: Value['kind'], description: string) =>
  required({
    kind: 'opaque',
    type: 'artifact',
    accepts: (value: unknown): value is Value => Object(value).kind === kind,
    description,
  });
const PROOFS = artifact<Proofs>('vault-proofs', 'The proofs from prove-versions');
const output = <Type extends string, Lifetime extends string>(type: Type, lifetime: Lifetime, description: string) => ({
  type,
  lifetime,
  description,
});

async function proofOf(transit: Transit, version: TransitKey): Promise<string> {
  if (version.class === 'private') return base64(await transit.publicKey(version));
  if (version.policy.supports_encryption) return await transit.encryptNothing(version);
  // The only other secrets are derived Ed25519 keys, whose signatures are deterministic.
  return await transit.authenticate(version.policy.type === 'hmac' ? 'hmac' : 'sign', version);
}

async function fits(transit: Transit, version: TransitKey, proof: string): Promise<boolean> {
  if (version.class === 'secret' && version.policy.supports_encryption) return await transit.decrypts(version, proof);
  return (
    (await proofOf(transit, version)) === proof &&
    (version.class === 'secret' || (await transit.hasPrivateKey(version)))
  );
}

/** True if the versions of this key are the first versions of the source key. */
async function beginsLike(transit: Transit, policy: Policy, { type, derived, proofs }: Proofs): Promise<boolean> {
  if (policy.type !== type || policy.derived !== derived || policy.min_decryption_version > 1) return false;
  for (const version of versionsOf(policy).slice(0, proofs.length))
    if (!(await fits(transit, version, proofs[version.version - 1] ?? ''))) return false;
  return true;
}

const isCopy = async (transit: Transit, policy: Policy, proofs: Proofs): Promise<boolean> =>
  policy.latest_version >= proofs.proofs.length && (await beginsLike(transit, policy, proofs));

/** Returns null if all versions of the key can move. */
function whyHeld(first: TransitKey): string | null {
  const { policy } = first;
  if (first.version !== 1)
    return 'it is not version 1 of its key; Vault numbers imported versions from 1, so old ciphertexts would not open';
  if (first.class === 'secret' && !policy.supports_encryption && !['hmac', 'ed25519'].includes(policy.type))
    return `keyferry cannot compare keys of the type ${policy.type}`;
  if (first.class === 'secret' && !canProduce(first))
    return 'its min_encryption_version keeps keyferry from comparing the old versions; set it to 0 for the move';
  return first.reason ?? null;
}

async function versionsToMove(open: Open, ref: KeyRef): Promise<{ first: TransitKey; all: readonly TransitKey[] }> {
  const first = await open.locate(ref);
  const reason = whyHeld(first);
  if (reason !== null) throw open.fail('key-not-permitted', `"${first.label}" cannot move: ${reason}.`);
  return { first, all: versionsOf(first.policy) };
}

async function proofsOf(open: Open, ref: KeyRef): Promise<Proofs> {
  const { first, all } = await versionsToMove(open, ref);
  const proofs: string[] = [];
  for (const version of all) proofs.push(await proofOf(open.store, version));
  return { kind: 'vault-proofs', type: first.policy.type, derived: first.policy.derived, proofs };
}

const action = actionsIn<Transit>();

const proveVersions = action({
  spec: {
    name: 'prove-versions',
    summary: 'Use each version of a key on public data, so that another Vault can be compared with it',
    effect: 'read',
    input: object({ key: key('The oldest version of the key') }),
    outputs: { proofs: output('artifact', 'run', 'One proof for each version') },
  },
  async preview(open, { key: ref }, salt) {
    if (ref === undefined) return [];
    const first = await open.locate(ref);
    const reason = whyHeld(first);
    if (reason !== null) return [block(reason)];
    const { latest_version: latest } = first.policy;
    const count = note(latest === 1 ? '' : `moves with all its ${latest} versions`);
    const notes = lossesOf(first).map(note);
    return [salt === null ? count : { ...count, outputs: { proofs: await proofsOf(open, ref) } }, ...notes];
  },
  perform: async (open, { args }) => done({ proofs: await proofsOf(open, args.key) }),
});

const wrapVersions = action({
  spec: {
    name: 'wrap-versions',
    summary: 'Wrap all versions of a key under a wrapping key',
    effect: 'read',
    input: object({ key: key('The oldest version of the key'), 'wrapping-key': key('The key that encrypts them') }),
    outputs: { data: output('artifact', 'run', 'The wrapped versions') },
    role: { kind: 'wrap', payload: 'key', wrappingKey: 'wrapping-key', wrapped: 'data' },
  },
  async perform(open, { args }) {
    const wrappingKey = await open.locate(args['wrapping-key']);
    const versions: Uint8Array[] = [];
    for (const version of (await versionsToMove(open, args.key)).all)
      versions.push(await open.store.wrap(version, wrappingKey, MECHANISM));
    return done({ data: { kind: 'vault-versions', versions } satisfies WrappedVersions });
  },
});

const labelFor = ({ like, label }: { readonly like: KeyRef; readonly label?: string | undefined }): string =>
  label ?? Buffer.from(like.locator.label, 'hex').toString();

const COUNT_DIGITS = 8;

/**
 * The unique id of the reference has the number of imported versions and the proof of the first one. With these,
 * `delete-versions` deletes neither a later version nor a later key with the same name.
 */
function outputsOf(
  open: Open,
  policy: Policy,
  proofs?: Proofs,
  versions = policy.latest_version,
): { key: KeyRef; versions: number } {
  const [first] = versionsOf(policy);
  if (first === undefined) throw open.fail('reply-malformed', `${policy.name} has no version.`);
  const ref = open.ref(first);
  const uniqueId =
    versions.toString(16).padStart(COUNT_DIGITS, '0') + Buffer.from(proofs?.proofs[0] ?? '').toString('hex');
  return { key: { ...ref, locator: { ...ref.locator, uniqueId } }, versions };
}

/** Returns null if the name is free, or belongs to other material now. */
async function remaining(open: Open, ref: KeyRef): Promise<TransitKey | null> {
  const first = await open.stored(ref);
  const proof = Buffer.from(ref.locator.uniqueId?.slice(COUNT_DIGITS) ?? '', 'hex').toString();
  return first !== null && (proof === '' || (await fits(open.store, first, proof))) ? first : null;
}

const importVersions = action({
  spec: {
    name: 'import-versions',
    summary: 'Create a key from the wrapped versions of a key in another Vault',
    effect: 'create',
    input: object({
      'wrapped-versions': artifact<WrappedVersions>('vault-versions', 'The versions from wrap-versions'),
      'unwrapping-key': key('The key from get-wrapping-key'),
      proofs: PROOFS,
      like: key('The new key gets the name of this key'),
      label: optional({ kind: 'string', description: 'The name of the new key, in place of that of `like`' }),
      exportable: withDefault({ kind: 'boolean', description: 'Whether the new key is exportable' }, false),
    }),
    outputs: {
      key: output('key', 'permanent', 'Version 1 of the new key'),
      versions: output('int', 'permanent', 'The number of its versions'),
    },
    undo: [{ action: 'delete-versions', argument: 'key', output: 'key' }],
    establishes: 'copy',
    role: { kind: 'unwrap', wrapped: 'wrapped-versions', unwrappingKey: 'unwrapping-key', like: 'like', key: 'key' },
  },
  async preview(open, { like, label, proofs }): Promise<readonly Finding[]> {
    if (like === undefined) return [];
    const reason = whyUnnamable(labelFor({ like, label }));
    if (reason !== null) return [block(`${open.name} cannot take it: ${reason}`)];
    const policy = await open.store.policy(nameOf(labelFor({ like, label })));
    if (policy === null) return [];
    const taken = `${open.name} has a key ${policy.name} already`;
    if (proofs === undefined || !(await beginsLike(open.store, policy, proofs)))
      return [block(`${taken}, and nothing shows that it has the same versions`)];
    if (policy.latest_version < proofs.proofs.length)
      return [
        block(
          `${taken}, with only ${policy.latest_version} of ${proofs.proofs.length} versions; roll back the run that moved it`,
        ),
      ];
    return [
      {
        level: 'duplicate',
        reason: `already on ${open.name} with all its versions`,
        outputs: outputsOf(open, policy, proofs),
      },
    ];
  },
  async expect(open, { args }) {
    const name = nameOf(labelFor(args));
    const policy = await open.store.policy(name);
    const expectation = { kind: 'named', name, count: policy === null ? 0 : 1 } as const;
    if (policy === null || !(await isCopy(open.store, policy, args.proofs))) return { expectation, already: null };
    const outputs = outputsOf(open, policy, args.proofs);
    return { expectation, already: outputs.key, outputs };
  },
  async perform(open, { args }) {
    const { store } = open;
    const name = nameOf(labelFor(args));
    const { type, derived, proofs } = args.proofs;
    const [first, ...later] = args['wrapped-versions'].versions.map((bytes) => blobOf({ bytes, mechanism: MECHANISM }));
    if (later.length + 1 !== proofs.length)
      throw open.fail('key-stale', `the source of ${name} was rotated a moment ago.`);
    await store.change(`keys/${name}/import`, {
      ...IMPORT_OPTIONS,
      ...first,
      type,
      derived,
      exportable: args.exportable,
    });
    try {
      for (let imported = 1; ; imported += 1) {
        const policy = await store.read<Policy>(`keys/${name}`);
        const outputs = outputsOf(open, policy, args.proofs, imported);
        const message = `${name} has ${policy.latest_version} versions, and keyferry has imported only ${imported}`;
        if (policy.latest_version !== imported) return done(outputs, [{ code: 'verification-failed', message }]);
        const next = later[imported - 1];
        if (next === undefined) return done(outputs);
        await store.change(`keys/${name}/import_version`, next);
      }
    } catch (error) {
      // The first version has arrived, whatever the error says about its own call.
      if (!(error instanceof KeyferryError)) throw error;
      throw new KeyferryError(error.code, error.message, { ...error.toRecord(), outcome: 'unknown' });
    }
  },
  async reconcile(open, { args, expectation, wasAnswered }) {
    if (expectation?.kind !== 'named') return ambiguous('the journal does not say which key was expected');
    // Vault refuses a name that is taken.
    if (expectation.count > 0) return ABSENT;
    const policy = await open.settled(() => open.store.policy(expectation.name), wasAnswered);
    if (policy === null) return ABSENT;
    const outputs = outputsOf(open, policy, args.proofs);
    // A rollback has no proofs. It compares the number of versions with its journal, and the material with the source.
    if (wasAnswered) return applied(done(outputs));
    const { proofs } = args;
    if (
      proofs === undefined ||
      policy.latest_version > proofs.proofs.length ||
      !(await beginsLike(open.store, policy, proofs))
    )
      return ambiguous(`nothing shows that ${policy.name} has only the versions that were to arrive`);
    return policy.latest_version < proofs.proofs.length ? { state: 'unfinished', outputs } : applied(done(outputs));
  },
});

const compareVersions = action({
  spec: {
    name: 'compare-versions',
    summary: 'Prove that a key has each version of its source, under the same number',
    effect: 'read',
    input: object({ key: key('The key from import-versions'), proofs: PROOFS }),
    outputs: {
      method: output('string', 'permanent', 'The method of comparison'),
      strength: output('string', 'permanent', 'Always strong'),
    },
    role: { kind: 'prove', method: 'method', strength: 'strength' },
  },
  async perform(open, { args }) {
    const { policy } = await open.locate(args.key);
    if (await isCopy(open.store, policy, args.proofs)) return done({ method: 'all-versions', strength: 'strong' });
    throw open.fail('verification-failed', `${policy.name} does not have the versions of its source.`);
  },
});

const deleteVersions = action({
  spec: {
    name: 'delete-versions',
    summary: 'Destroy a key from import-versions, unless it has got another version since',
    effect: 'destroy',
    input: object({ key: key('The key from import-versions') }),
    outputs: {},
    establishes: 'destroyed',
    pointOfNoReturn: true,
  },
  async perform(open, { args }) {
    const first = await remaining(open, args.key);
    if (first === null) throw open.fail('key-not-found', 'there is no key with this name and material.');
    await open.store.delete(first, Number.parseInt(args.key.locator.uniqueId?.slice(0, COUNT_DIGITS) ?? '1', 16));
    return done({});
  },
  reconcile: async (open, { args }) => ((await remaining(open, args.key)) === null ? applied(done({})) : ABSENT),
});

export const VERSION_ACTIONS: readonly StoreAction<Transit>[] = [
  proveVersions,
  wrapVersions,
  importVersions,
  compareVersions,
  deleteVersions,
];
