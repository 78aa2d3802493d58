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
  changes,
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
import { BACKUP_AND_RESTORE, rotationNotes } from './key-settings.ts';
import { type Policy, type TransitKey, versionsOf } from './keys.ts';
import { nameOf, whyUnnamable } from './names.ts';
import { blobOf, IMPORT_OPTIONS } from './transfer.ts';
import type { Transit } from './transit.ts';
import { fits, type Likeness, latestOf, likenessOf, type Proofs, proofsOf, whyHeld } from './version-proofs.ts';

type Open = OpenStore<Transit>;

interface WrappedVersions {
  readonly kind: 'vault-versions';
  /** The number of the oldest version. */
  readonly first: number;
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
const WRAPPED = artifact<WrappedVersions>('vault-versions', 'The versions from wrap-versions');
const output = <Type extends string, Lifetime extends string>(type: Type, lifetime: Lifetime, description: string) => ({
  type,
  lifetime,
  description,
});

async function oldestToMove(open: Open, ref: KeyRef): Promise<TransitKey> {
  const first = await open.locate(ref);
  const reason = whyHeld(first);
  if (reason !== null) throw open.fail('key-not-permitted', `"${first.label}" cannot move: ${reason}.`);
  return first;
}

const action = actionsIn<Transit>();

const PUBLIC_ONLY =
  'Vault has only its public key, which keyferry does not move; import that with the program vault, and list the key under "leave"';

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
    if (
      salt !== null &&
      first.class === 'private' &&
      first.policy.imported_key &&
      !(await open.store.hasPrivateKey(first))
    )
      return [block(PUBLIC_ONLY)];
    const count = note(first.policy.latest_version === first.version ? '' : 'it moves with all its versions');
    return [salt === null ? count : { ...count, outputs: { proofs: await proofsOf(open.store, first) } }];
  },
  perform: async (open, { args }) => done({ proofs: await proofsOf(open.store, await oldestToMove(open, args.key)) }),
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
  preview: ({ store: { whyNoExport } }) => (whyNoExport === null ? [] : [block(whyNoExport)]),
  async perform(open, { args }) {
    const wrappingKey = await open.locate(args['wrapping-key']);
    const { policy, version: first } = await oldestToMove(open, args.key);
    const versions: Uint8Array[] = [];
    for (const version of versionsOf(policy)) versions.push(await open.store.wrap(version, wrappingKey, MECHANISM));
    return done({ data: { kind: 'vault-versions', first, versions } satisfies WrappedVersions });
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

const countIn = ({ locator }: KeyRef): number => Number.parseInt(locator.uniqueId?.slice(0, COUNT_DIGITS) ?? '1', 16);

/** The source may have got a version between its proofs and its export. That version waits for the next run. */
function blobFor(open: Open, { first, versions }: WrappedVersions, version: number): object {
  const bytes = versions[version - first];
  if (bytes === undefined) throw open.fail('key-stale', `the source no longer has version ${version}.`);
  return blobOf({ bytes, mechanism: MECHANISM });
}

/** Returns null if an import gives the key its numbers and its derivation. */
function whyNoImport({ name, store }: Open, { first, derived, kdf }: Proofs): string | null {
  if (first !== 1)
    return `it is trimmed, and Vault numbers imported versions from 1, so old ciphertexts would not open; ${BACKUP_AND_RESTORE}`;
  return derived && (store.importedKdf ?? kdf) !== kdf
    ? `it derives with ${kdf}, but ${name} derives with ${store.importedKdf} from imported keys, so old ciphertexts would not open; ${BACKUP_AND_RESTORE}`
    : null;
}

/** True if older versions of the copy still protect new data, and those of its source do not. */
const lacksMinimum = (copy: Policy, source: Proofs): boolean =>
  source.min_encryption_version > Math.max(1, copy.min_encryption_version);

async function raiseMinimum(store: Transit, copy: Policy, source: Proofs): Promise<void> {
  if (lacksMinimum(copy, source))
    await store.change(`keys/${copy.name}/config`, { min_encryption_version: source.min_encryption_version });
}

const RENAME = 'give the key another name with the column new-label in a list of keys';

/** Returns null if the key on the target is the copy, or can become it. */
function whyTaken({ name }: Open, policy: Policy, likeness: Likeness): string | null {
  const taken = `${name} has a key ${policy.name} already`;
  if (likeness.state === 'other') return `${taken}, and nothing shows that it has the same versions; ${RENAME}`;
  if (likeness.state === 'hidden')
    return `${taken}, but does not use its version ${likeness.version}; lower min_decryption_version and min_encryption_version there, or restore a soft-deleted key; if it is trimmed, ${RENAME}`;
  if (likeness.state === 'diverged')
    return `both Vaults have rotated it, so its version ${likeness.version} on ${name} is another key; ${RENAME}, so that its ciphertexts open under that name`;
  return likeness.state === 'earlier' && policy.imported_key !== true
    ? `${taken} with the first versions, but Vault adds versions only to a key that was imported and not rotated since; ${RENAME}`
    : null;
}

const importVersions = action({
  spec: {
    name: 'import-versions',
    summary: 'Create a key from the wrapped versions of a key in another Vault',
    effect: 'create',
    input: object({
      'wrapped-versions': WRAPPED,
      'unwrapping-key': key('The key from get-wrapping-key'),
      proofs: PROOFS,
      like: key('The new key gets the name of this key'),
      label: optional({ kind: 'string', description: 'The name of the new key, in place of that of `like`' }),
      exportable: withDefault({ kind: 'boolean', description: 'Whether the new key is exportable' }, false),
      'accept-earlier': withDefault(
        { kind: 'boolean', description: 'Accepts a key that has only the first versions. add-versions must follow' },
        false,
      ),
    }),
    outputs: {
      key: output('key', 'permanent', 'Version 1 of the new key'),
      versions: output('int', 'permanent', 'The number of its versions'),
    },
    undo: [{ action: 'delete-versions', argument: 'key', output: 'key' }],
    establishes: 'copy',
    takesVersions: true,
    role: { kind: 'unwrap', wrapped: 'wrapped-versions', unwrappingKey: 'unwrapping-key', like: 'like', key: 'key' },
  },
  async preview(open, { like, label, proofs, 'accept-earlier': acceptsEarlier }): Promise<readonly Finding[]> {
    if (like === undefined) return [];
    const reason = whyUnnamable(labelFor({ like, label }));
    if (reason !== null) return [block(`${open.name} cannot take it: ${reason}`)];
    const policy = await open.store.policy(nameOf(labelFor({ like, label })));
    if (policy === null) {
      const isUnknown = proofs?.derived === true && open.store.importedKdf === null;
      const doubt = isUnknown
        ? [note(`only the run can show whether ${open.name} derives from it as its source does`)]
        : [];
      const refusal = proofs === undefined ? null : whyNoImport(open, proofs);
      return refusal === null ? [...doubt, ...rotationNotes(like.record?.restrictions).map(note)] : [block(refusal)];
    }
    const likeness =
      proofs === undefined ? ({ state: 'other' } as const) : await likenessOf(open.store, policy, proofs);
    const refusal = whyTaken(open, policy, likeness);
    if (refusal !== null) return [block(refusal)];
    if (likeness.state === 'earlier' && acceptsEarlier !== true)
      return [
        block(`${open.name} has only its first versions; the playbook vault-to-vault of this keyferry adds the others`),
      ];
    const extent = likeness.state === 'copy' ? 'all its versions' : 'its first versions';
    return [
      {
        level: 'duplicate',
        reason: `already on ${open.name} with ${extent}`,
        outputs: outputsOf(open, policy, proofs),
      },
    ];
  },
  async expect(open, { args }) {
    const name = nameOf(labelFor(args));
    const policy = await open.store.policy(name);
    const expectation = { kind: 'named', name, count: policy === null ? 0 : 1 } as const;
    if (policy === null) return { expectation, already: null };
    const likeness = await likenessOf(open.store, policy, args.proofs);
    const refusal = whyTaken(open, policy, likeness);
    if (refusal !== null) throw open.fail('key-not-permitted', `${refusal}.`);
    if (likeness.state === 'earlier' && !args['accept-earlier']) return { expectation, already: null };
    const outputs = outputsOf(open, policy, args.proofs);
    return { expectation, already: outputs.key, outputs };
  },
  async perform(open, { args }) {
    const { store } = open;
    const name = nameOf(labelFor(args));
    const { proofs, 'wrapped-versions': wrapped, exportable } = args;
    const { type, derived, kdf } = proofs;
    const refusal = whyNoImport(open, proofs);
    if (refusal !== null) throw open.fail('capability-missing', `${name} cannot arrive: ${refusal}.`);
    await store.change(`keys/${name}/import`, {
      ...IMPORT_OPTIONS,
      ...blobFor(open, wrapped, 1),
      type,
      derived,
      exportable,
    });
    try {
      for (let imported = 1; ; imported += 1) {
        const policy = await store.read<Policy>(`keys/${name}`);
        const outputs = outputsOf(open, policy, proofs, imported);
        const failed = (message: string) => done(outputs, [{ code: 'verification-failed', message }]);
        if (policy.latest_version !== imported)
          return failed(`${name} has ${policy.latest_version} versions, and keyferry has imported only ${imported}`);
        if (policy.kdf !== kdf)
          return failed(
            `${open.name} derives from ${name} with ${policy.kdf}, and its source with ${kdf}; ${BACKUP_AND_RESTORE}`,
          );
        if (imported === latestOf(proofs)) {
          await raiseMinimum(store, policy, proofs);
          return done(outputs);
        }
        await store.change(`keys/${name}/import_version`, blobFor(open, wrapped, imported + 1));
      }
    } catch (error) {
      throw afterChange(error);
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
    const { state } = proofs === undefined ? { state: 'other' } : await likenessOf(open.store, policy, proofs);
    if (proofs === undefined || policy.latest_version > latestOf(proofs) || !['copy', 'earlier'].includes(state))
      return ambiguous(`nothing shows that ${policy.name} has only the versions that were to arrive`);
    return state === 'earlier' || lacksMinimum(policy, proofs)
      ? { state: 'unfinished', outputs }
      : applied(done(outputs));
  },
});

/** A version has arrived, whatever the error says about its own call. */
const afterChange = (error: unknown): unknown =>
  error instanceof KeyferryError
    ? new KeyferryError(error.code, error.message, { ...error.toRecord(), outcome: 'unknown' })
    : error;

const NO_SINGLE_DELETION = 'Vault deletes no single version';

const addVersions = action({
  spec: {
    name: 'add-versions',
    summary: 'Give a key the versions that its source has got since the key arrived. Vault cannot remove them again',
    predict: ({ key: ref }, { isMissing }) =>
      isMissing ? [{ ...changes('key', ref, 'Add its later versions'), whyFinal: NO_SINGLE_DELETION }] : [],
    effect: 'change',
    input: object({
      key: key('The key from import-versions'),
      'wrapped-versions': WRAPPED,
      proofs: PROOFS,
    }),
    outputs: {},
  },
  async preview(open, { key: ref, proofs }): Promise<readonly Finding[]> {
    if (ref === undefined || proofs === undefined || countIn(ref) >= latestOf(proofs)) return [];
    const final = `adding versions to the key on ${open.name} cannot be undone, because Vault deletes no single version`;
    return [{ level: 'missing', reason: 'its later versions are missing' }, note(final)];
  },
  async perform(open, { args: { key: ref, proofs, 'wrapped-versions': wrapped } }) {
    const { store } = open;
    if (countIn(ref) >= latestOf(proofs)) return done({});
    let { policy } = await open.locate(ref);
    const { name, latest_version: before } = policy;
    const refusal = whyTaken(open, policy, await likenessOf(store, policy, proofs));
    if (refusal !== null) throw open.fail('key-stale', `${refusal}.`);
    try {
      for (let next = before + 1; next <= latestOf(proofs); next += 1) {
        await store.change(`keys/${name}/import_version`, blobFor(open, wrapped, next));
        policy = await store.read<Policy>(`keys/${name}`);
        const message = `${name} has ${policy.latest_version} versions, and keyferry has imported version ${next}`;
        if (policy.latest_version !== next) return done({}, [{ code: 'verification-failed', message }]);
      }
      await raiseMinimum(store, policy, proofs);
    } catch (error) {
      throw afterChange(error);
    }
    return done({});
  },
  /** A second call compares the versions that are there, and goes on behind them. */
  async reconcile(open, { args: { key: ref, proofs }, wasAnswered }) {
    if (proofs !== undefined && countIn(ref) >= latestOf(proofs)) return applied(done({}));
    // Without proofs, the run is being cancelled. The call then had its effect if any version has arrived.
    const wanted = proofs === undefined ? countIn(ref) + 1 : latestOf(proofs);
    const look = async (): Promise<true | null> =>
      ((await open.stored(ref))?.policy.latest_version ?? 0) >= wanted || null;
    return (await open.settled(look, wasAnswered)) ? applied(done({})) : ABSENT;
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
    const { state } = await likenessOf(open.store, policy, args.proofs);
    if (state === 'copy') return done({ method: 'all-versions', strength: 'strong' });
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
    await open.store.delete(first, countIn(args.key));
    return done({});
  },
  reconcile: async (open, { args }) => ((await remaining(open, args.key)) === null ? applied(done({})) : ABSENT),
});

export const VERSION_ACTIONS: readonly StoreAction<Transit>[] = [
  proveVersions,
  wrapVersions,
  importVersions,
  addVersions,
  compareVersions,
  deleteVersions,
];
